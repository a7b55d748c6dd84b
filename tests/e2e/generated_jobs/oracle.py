"""What a barrier or wait group may and must show, by docs/arrivals.md and docs/guarantees.md.

The Job's own status is the truth. Two things count besides: a pod that has succeeded before anything interrupted it,
which its Job is bound to count, and an arrival that a pod has made itself. This module imports nothing of Konductor.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple, Self

from tests.e2e.generated_jobs import jobs
from tests.e2e.generated_jobs.scenarios import Arrival, Shape

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.e2e.cluster import Document
    from tests.e2e.generated_jobs.scenarios import Scenario


class Observation(NamedTuple):
    """The status of a barrier, or that of a wait group in the same terms."""

    phase: str
    arrived: int
    failures: list[Document]

    @classmethod
    def of(cls, status: Document) -> Self:
        arrived = status["added"] - status["counter"] if "counter" in status else status["arrived"]
        return cls({"Done": "Open"}.get(status["phase"], status["phase"]), arrived, status.get("failures") or [])

    def __str__(self) -> str:
        reasons = "".join(f"; {failure.get('name')} failed: {failure.get('reason')}" for failure in self.failures)
        return f"{self.phase}, {self.arrived} arrived{reasons}"


@dataclass
class Oracle:
    scenario: Scenario
    _succeeded: set[str | int | None] = field(default_factory=set)
    _called: set[str | int | None] = field(default_factory=set)
    _acknowledged: set[str | int | None] = field(default_factory=set)
    before_deletion: Document | None = None
    """A Job as it was when it was deleted in mid-work. What it counts while its pods are stopped proves nothing."""

    @property
    def is_deleted_in_mid_work(self) -> bool:
        return self.before_deletion is not None

    def record_exit(self, pod: Document) -> None:
        """Take note of a pod as the API server has stored it with its final status."""
        if pod["status"]["phase"] == "Succeeded" and jobs.is_tracked(pod) and not jobs.is_deleted(pod):
            self._succeeded.add(self._participant(pod))

    def record_call(self, pod: Document, *, acknowledged: bool) -> None:
        """Take note of a pod's own arrival."""
        self._called.add(self._participant(pod))
        if acknowledged:
            self._acknowledged.add(self._participant(pod))

    def violations(self, job: Document, seen: Observation) -> Iterator[str]:
        """Yield what is wrong at any time. The Job has settled, and was read after `seen`."""
        if seen.arrived > (most := self._most_arrivals(job)):
            fault = "opened early" if seen.phase == "Open" else "counted too many"
            yield f"{fault}: {seen.arrived} arrived, but the Job justifies {most}"
        if (seen.phase == "Open") != (seen.arrived >= self.scenario.expected) and seen.phase != "Failed":
            yield f"wrong phase: {seen.phase} with {seen.arrived} of {self.scenario.expected} arrivals"
        if (seen.failures or seen.phase == "Failed") and not self._may_have_lost_arrivals(job):
            yield "false alarm: it reports a failure, but no participant has finally ended without its arrival"
        if seen.phase == "Failed" and self.scenario.on_failure != "Fail":
            yield "wrong phase: Failed without onFailure: Fail"

    def omissions(self, job: Document, target: Document) -> Iterator[str]:
        """Yield what the custom resource has yet to show, after the Job and all its pods have ended."""
        seen = Observation.of(target["status"])
        if seen.arrived < (fewest := self._fewest_arrivals(job)):
            yield f"arrival lost: {seen.arrived} arrived, but the Job proves {fewest}"
        elif seen.phase != "Open" and seen.arrived < self._fewest_participants():
            if not any(failure.get("job") == self.scenario.name for failure in seen.failures):
                yield "silent wait: it cannot open, and status.failures does not name the Job"
            elif "ParticipantFailed" not in jobs.conditions(target):
                yield "silent wait: it cannot open, and lacks the condition ParticipantFailed"
            elif self.scenario.on_failure == "Fail" and not self.is_deleted_in_mid_work and seen.phase != "Failed":
                yield "not failed: it cannot open, and has onFailure: Fail"
        elif seen.arrived >= self.scenario.participants and "Complete" in jobs.conditions(job) and seen.failures:
            yield "false alarm: it reports a failure of a complete Job whose participants have all arrived"

    def _participant(self, pod: Document) -> str | int | None:
        """Return what the table of participants counts a pod as: its Job, its index, or itself."""
        if self.scenario.shape in {Shape.ONE_POD, Shape.INDEXED}:
            return jobs.index_of(pod)
        return pod["metadata"]["uid"]

    def _fewest_participants(self) -> int:
        """The manual leaves open whether a work queue is one participant, or each of its pods."""
        return 1 if self.scenario.shape is Shape.WORK_QUEUE else self.scenario.participants

    def _most_arrivals(self, job: Document) -> int:
        scenario = self.scenario
        if scenario.arrival in {Arrival.KONCLI, Arrival.START}:
            return len(self._called)
        on_completion = scenario.arrival is Arrival.COMPLETION
        if on_completion and (jobs.is_decided(job) or jobs.is_deleted(job)):
            return scenario.participants
        job = self.before_deletion or job
        if scenario.shape is Shape.INDEXED:
            failed = jobs.indexes(job, "failedIndexes") if on_completion else set()
            return len(jobs.indexes(job, "completedIndexes") | self._succeeded | failed)
        return min(scenario.participants, max(jobs.succeeded(job), len(self._succeeded)))

    def _fewest_arrivals(self, job: Document) -> int:
        scenario, job = self.scenario, self.before_deletion or job
        if scenario.arrival in {Arrival.KONCLI, Arrival.START}:
            # Without indexes, the pod that replaces a failed one arrives in its place.
            has_names = scenario.shape in {Shape.ONE_POD, Shape.INDEXED}
            proven = len(self._acknowledged if has_names else self._acknowledged & self._succeeded)
        elif scenario.arrival is Arrival.SUCCESS:
            proven = jobs.succeeded(job)
        elif not self.is_deleted_in_mid_work:
            proven = scenario.participants
        else:  # the others may arrive, or be reported
            proven = jobs.succeeded(job) + len(jobs.indexes(job, "failedIndexes"))
        return min(proven, self._fewest_participants())

    def _may_have_lost_arrivals(self, job: Document) -> bool:
        scenario = self.scenario
        if scenario.arrival is Arrival.COMPLETION:
            return self.is_deleted_in_mid_work
        if scenario.shape in {Shape.ONE_POD, Shape.INDEXED} and len(self._acknowledged) == scenario.participants:
            return False
        if jobs.succeeded(self.before_deletion or job) >= scenario.participants:
            return False
        return jobs.is_decided(job) or jobs.is_deleted(job) or bool(jobs.indexes(job, "failedIndexes"))
