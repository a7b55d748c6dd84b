"""Groups the pods of one Job, or one pod without a Job, into participants, and words the report of each failure.

A *participant* is what a barrier or wait group counts: a Job, an index of a Job, or a single pod. A *pool* is a Job
with several completions and no indexes, whose pods cannot be told apart. A *template* or *stand-in* is no real pod, and
takes the place of pods that do not exist yet or were never seen.

To *arrive* is to be counted. A pod arrives by itself, on its start or with koncli, or the controller arrives for the
pod when it ends. The pods of a *gang* arrive on start and wait at the same barrier. A pod is *superseded* if a mutex's
`onConflict` has skipped or cancelled it. Does no I/O.
"""

from collections import defaultdict
from dataclasses import dataclass, replace
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.models.failures import Failure
from konductor_core.rules.arrivals.attempts import UNKNOWN, Exit
from konductor_core.values.index_ranges import is_within
from konductor_core.values.participants import Participant, participant_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from konductor_core.rules.arrivals.attempts import ArrivalTarget, Attempt
    from konductor_core.rules.arrivals.jobs import Job

__all__ = ["Entry", "EntryGroup"]

MAX_POD_PREFIX_CHARS: Final = 57
"""The longest name of a Job that the generated names of its pods contain whole."""


class Entry(NamedTuple):
    """A pod at one barrier or wait group, and the participant that the pod is there."""

    pod: Attempt
    target: ArrivalTarget
    participant: Participant

    @property
    def is_by_controller(self) -> bool:
        """True if the controller arrives for the pod when it ends, and the pod does not arrive by itself."""
        return self.target.on in {"success", "completion"}

    @property
    def leaves(self) -> bool:
        """True if the pod's own arrival is withdrawn when the pod fails or is stopped.

        The pod that replaces it arrives again, and both would count.
        """
        if self.target.on == "gang":
            return True
        arrives_by_itself = self.target.on in {"command", "start"} and not self.target.arrival
        # A Job's pod without the annotation `work` arrives under its uid, unless it has an `arrival-id` (`given`).
        is_job_pod_without_id = self.pod.job_uid and not self.pod.work and not self.pod.given
        arrives_under_pod_uid = self.participant.pool or is_job_pod_without_id
        return arrives_by_itself and bool(arrives_under_pod_uid)

    @property
    def withdraws_earlier(self) -> bool:
        """True if the pod repeats the work of an earlier arrival under its ID, which then no longer counts.

        A pod that first waits for the same object repeats nothing: it works for the object's next opening.
        """
        if self.target.on == "start" or self.target.arrival == UNKNOWN:
            return False
        return self.target.on == "gang" or self.target.object not in self.pod.awaited

    @classmethod
    def of(cls, pod: Attempt, target: ArrivalTarget, job: Job | None) -> Entry:
        """Return the entry of a pod at `target`.

        A pod without the webhook's annotation `work` gets the name of its work from its Job.
        """
        if job is not None and not pod.work:
            completions = job.size if pod.is_template else job.completions
            pod = replace(pod, is_pool=not pod.index and completions != 1)
        participant = participant_of(
            (pod.name, pod.uid),
            (pod.job, pod.job_uid),
            work=pod.work or (job.work if job else pod.job),
            index=pod.index,
            is_pool=pod.is_pool,
            given=pod.chosen_id(target),
        )
        return cls(pod, target, participant)


@dataclass(frozen=True, slots=True)
class EntryGroup:
    """A Job, or a pod without a Job, at one barrier or wait group."""

    job: Job | None
    entries: Sequence[Entry]
    """The pods, the oldest first, and the Job's templates."""

    @property
    def pods(self) -> list[Entry]:
        """The pods that exist, or have existed."""
        return [entry for entry in self.entries if not entry.pod.is_template]

    @property
    def model(self) -> Entry:
        """The entry that shows where and under which ID the Job's pods arrive: the newest pod, else a template."""
        return next((entry for entry in reversed(self.entries) if not entry.pod.is_template), self.entries[0])

    @property
    def created_ms(self) -> int:
        """When the Job was created, or else the first pod."""
        return (self.job and self.job.created_ms) or self.entries[0].pod.created_ms

    @property
    def arrives_on_completion(self) -> bool:
        """True if the group's failures count as arrivals too, because of `arrive-on: completion`."""
        if self.model.target.on != "completion":
            return False
        # A superseded pod has `on="success"`. Check all participants, because that pod need not be the Job's newest:
        # its failure fails the Job, which then stops its other pods.
        return all(attempts[-1].target.on == "completion" for attempts in self.by_participant().values())

    @property
    def is_status_enough(self) -> bool:
        """True if a success in the Job's status counts although its pod was never seen.

        It does not count if Konductor may have stopped that pod, or if Redis may already have the pod's arrival under a
        name that does not show its Job.
        """
        pod, _, participant = self.model
        name_shows_job = not participant.pool or (participant.pool == pod.job and len(pod.job) <= MAX_POD_PREFIX_CHARS)
        return not pod.stops_on_loss and name_shows_job

    def by_participant(self) -> dict[str, list[Entry]]:
        """Return the pods of each participant that has had one, by index. Each pod of a pool is alone, by its uid."""
        groups = defaultdict(list)
        for entry in self.pods:
            groups[entry.pod.uid if entry.pod.is_pool else entry.pod.index].append(entry)
        return groups

    def without_pods(self, *, with_completed: bool) -> Iterator[Entry]:
        """Yield a stand-in for each index of which no pod is known, or for the Job if it has no indexes and no pod."""
        job = self.job
        known_indexes = {entry.pod.index for entry in self.pods}
        model = self.model
        # `job.kept` are the indexes that an earlier Job has completed, and that `koncli rerun` does not repeat.
        if job is None or not model.pod.index:
            if not known_indexes:
                yield model
        elif job.by_index:  # each index has a template of its own
            left_out = job.kept if with_completed else job.kept + job.completed
            for entry in self.entries:
                if entry.pod.index not in known_indexes and not is_within(entry.pod.index, left_out):
                    yield entry
        else:
            indexes = (index for index in job.indexes(with_completed=with_completed) if index not in known_indexes)
            # If all indexes arrive under one ID, they are one participant.
            has_one_id = bool(model.pod.given) or model.target.arrival not in {"", UNKNOWN}
            for index in islice(indexes, 1 if has_one_id else None):
                yield Entry.of(self.stand_in(index=index), model.target, job)

    def stand_in(self, index: str = "") -> Attempt:
        """Return a stand-in for an unknown pod of the Job. It has the annotations of the Job's other pods."""
        pod = self.model.pod
        blank = replace(pod, phase="", finished=False, stopped="", lost_lease=False, exit=Exit(), ended_ms=0, gone=True)
        return replace(blank, name=pod.job, uid=pod.job_uid, index=index)

    def failure(self, pod: Attempt, participant: Participant, lost: int) -> Failure:
        """Return the report of a failed participant.

        `pod` shows the cause. `lost` is the number of arrivals that are missing because of the failure.
        """
        job = self.job
        has_logs = not pod.gone and not pod.is_template
        is_past_deadline = bool(job and job.reason == "DeadlineExceeded")
        failure = Failure(
            id=participant.id,
            name=participant.name,
            reason=pod.why or "the pod has failed",
            at_ms=pod.over_ms,
            pod=pod.name if has_logs or job is None else "",
            container=pod.exit.container,
            exit_code=pod.exit.code,
            is_superseded=pod.is_superseded,
            has_tries_left=not pod.is_last_try,
            waited_for=" ".join(pod.failed_waits(is_cut_short=is_past_deadline)),
            locks=" ".join(pod.locks),
            hold=pod.hold,
            step=(pod.work or job.work) if job else (pod.given or pod.work),
        )
        if job is None:
            if pod.is_gone_unstarted:
                failure = replace(failure, reason=f"{pod.why or 'the pod was deleted'} before it started")
            return replace(failure, is_pod_gone=pod.gone)
        return replace(
            failure,
            reason=f"{pod.why}, {_ending(job, pod)}" if pod.why else _ending(job, pod),
            at_ms=job.ended_ms or pod.ended_ms or job.created_ms,
            short_reason=pod.why if job.outcome == "Failed" and not pod.is_false_success else "",
            lost=lost if pod.is_last_try else 0,
            job=job.name,
            job_state=_job_state(job),
            is_managed=job.is_controlled,
            job_time_ms=job.time_ms,
            cron_job=job.cron_job,
            scheduled=job.scheduled,
        )


def _job_state(job: Job) -> str:
    """Return the `job_state` of a `Failure`, which is empty for a Job that exists and is not complete."""
    if job.gone:
        return "deleted"
    return "complete" if job.outcome == "Complete" else ""


def _ending(job: Job, pod: Attempt) -> str:
    """Return how a Job has dealt with the failure of its pod, for the reason in a report."""
    if pod.is_false_success:
        return f"job/{job.name} counts that as a success"
    if job.outcome == "Complete":
        return f"job/{job.name} is complete without its arrival" + (f" ({job.reason})" if job.reason else "")
    if job.outcome:
        return f"job/{job.name} ended with {job.reason or 'a failure'}"
    return f"job/{job.name} was deleted" if job.gone else f"job/{job.name} does not retry it"
