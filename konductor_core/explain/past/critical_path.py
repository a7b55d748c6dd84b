"""The chain of waits and work that decided when a run ended, or what holds it up now, in sentences. Pure."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from konductor_core.explain.live.participants import Absent
from konductor_core.explain.past.activity_text import activity_text
from konductor_core.explain.past.runs import end_of, of_jobs
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.gate import WORKLOADS, GateStatus
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.past.activities import Activity
    from konductor_core.explain.past.history import History
    from konductor_core.explain.past.runs import Run
    from konductor_core.values.identity import ObjectRef

__all__ = ["PathStep", "critical_path"]

LINKS_MOST: Final = 30
LEAST_SHARE: Final = 0.01
"""A wait that took a smaller part of the run did not decide its end."""


@dataclass(frozen=True, slots=True)
class PathStep:
    """One activity of the chain, in a sentence without its actor. The next step is the reason for its end."""

    activity: Activity
    text: str


def critical_path(run: Run, past: History, graph: WaitGraph) -> list[PathStep]:
    """Return the chain, from what ended last back to the beginning. Other runs may have links in it."""
    return list(_Search(run, past, graph).links())


class _Search:
    def __init__(self, run: Run, past: History, graph: WaitGraph) -> None:
        self._run = run
        self._graph = graph
        self._now_ms = past.now_ms
        self._all = past.activities
        self._refs: set[ObjectRef] = set()
        """The objects of the chain so far."""
        self._waits: dict[str, list[Activity]] = defaultdict(list)
        for each in past.activities:
            if each.kind == "waited":
                self._waits[each.actor].append(each)
        self._work = {each.actor: each for each in past.activities if each.kind == "worked"}
        self._holds = past.holds
        self._least_ms = LEAST_SHARE * (self._until(run.end_ms) - run.start_ms)

    def _until(self, end_ms: int | None) -> int:
        return self._now_ms if end_ms is None else end_ms

    def links(self) -> Iterator[PathStep]:
        """Yield the links."""
        seen: set[int] = set()
        each: Activity | None = self._last()
        while each and id(each) not in seen and len(seen) < LINKS_MOST:
            seen.add(id(each))
            self._refs.add(each.ref)
            was_last = len(seen) == 1 and each.kind != "waited" and each.end_ms is not None
            yield PathStep(each, f"{'was the last: it ' if was_last else ''}{activity_text(self._graph, each)}")
            each = self._before(each)

    def _before(self, each: Activity) -> Activity | None:
        """Return the wait or work that decided when an activity ended, or None at the beginning."""
        if each.kind == "worked":  # its end is rounded down to seconds
            return self._last_wait(each.actor, self._until(each.end_ms) + SECOND)
        if each.kind != "waited":
            return self._last_wait(each.actor, self._until(end_of(each)))
        if each.is_condition and each.ref.kind not in set(Kind):
            return self._of_workload(each)
        if each.end_ms is None:
            return self._last_wait(self._blocker(each), self._now_ms)
        if each.cause is None:
            return None
        actor, at_ms = each.cause.actor or self._opener(each), each.cause.at_ms
        wait, work = self._last_wait(actor, at_ms), self._work.get(actor)
        is_working = work and work.start_ms < at_ms and not (wait and wait.start_ms > work.start_ms)
        return work if is_working else wait

    def _last(self) -> Activity:
        """Return what ended last. Of a run that has not ended, return the longest wait, else the longest lease."""
        jobs = of_jobs(self._run.activities, self._graph.origins)
        if self._run.end_ms is None:
            return min(
                (each for each in jobs if end_of(each) is None), key=lambda each: (each.kind != "waited", each.start_ms)
            )
        jobs = [each for each in jobs if each.actor not in self._holds] or jobs  # a hold ends after its last step
        return max(jobs, key=lambda each: (end_of(each) or 0, each.start_ms))

    def _holds_of(self, actor: str) -> Iterator[str]:
        """Yield the holds that have waited on behalf of a pod or a step. Other runs may have steps of the same name."""
        names = {actor, self._graph.origins.of(actor).name} - {""}
        for holder, hold in self._holds.items():
            is_step = holder in self._run.actors and any(names & {step.job, step.name} for step in hold.steps)
            if is_step or any(pod.name == actor for pod in hold.pods):
                yield holder

    def _last_wait(self, actor: str, at_ms: int) -> Activity | None:
        """Return the last wait of an actor that ended by then, or lasts still. Of several, the last cause counts."""
        ended = [
            each
            for name in (actor, *self._holds_of(actor))
            for each in self._waits.get(name, ())
            if self._run.start_ms < self._until(each.end_ms) <= at_ms
            and (each.end_ms is None or each.end_ms - each.start_ms >= self._least_ms)
        ]
        return max(
            ended,
            key=lambda each: (self._until(each.end_ms), each.cause.at_ms if each.cause else 0, -each.start_ms),
            default=None,
        )

    # ------------------------------------------------------------------- the reason

    def _blocker(self, wait: Activity) -> str:
        """Return an actor for which a wait lasts still, one that waits itself if there is one; else nothing."""
        active = [each for each in self._all if each.end_ms is None]
        status = self._graph.statuses.get(wait.ref)
        blocking = {each.actor for each in active if each.kind == "held" and each.ref == wait.ref}
        if isinstance(status, BarrierStatus):
            absent, here = Absent(status, self._graph.origins), {each.actor for each in active if each.ref == wait.ref}
            # What waits for the next objects of a pipeline will not arrive at this one.
            later = {each.actor for each in active if each.kind == "waited" and each.ref in self._refs}
            blocking = {each.actor for each in active if absent.has(each.actor)} - here - later
        waiting = {each.actor for each in active if each.kind == "waited"}
        return min(blocking, key=lambda actor: (actor not in waiting, actor), default="")

    def _of_workload(self, wait: Activity) -> Activity | None:
        """Return the last work or wait of the Job or other workload for which a pod has waited."""
        origins, until_ms = self._graph.origins, self._until(wait.end_ms)
        found = []
        for each in self._all if wait.outcome != "cancelled" else ():
            origin = origins.pods.get(each.actor)
            is_awaited = origin and ((origin.kind, origin.name) == ("Job", wait.job) or wait.ref.id in origin.owners)
            is_during = each.start_ms <= until_ms and self._until(each.end_ms) + SECOND >= wait.start_ms
            if is_awaited and is_during and each.kind in {"worked", "waited"}:
                found.append(each)
        # A pod works after its waits, although the rounded end of its work may seem earlier.
        return max(found, key=lambda each: self._until(each.end_ms) + SECOND * (each.kind == "worked"), default=None)

    def _opener(self, wait: Activity) -> str:
        """Return the actor that has met the last condition of a gate, or a condition of `wait-for`; or nothing."""
        status, at_ms = self._graph.statuses.get(wait.ref), self._until(wait.end_ms)
        if isinstance(status, GateStatus):
            refs = {each.ref for each in status.checks}
        else:
            refs = {wait.ref} if wait.is_condition else set()
        origin_of = self._graph.origins.of
        names = {ref.name for ref in refs if ref.kind in WORKLOADS}
        found = [
            each
            for each in self._all
            if self._until(end_of(each)) <= at_ms
            and ((each.ref in refs and each.kind != "waited") or names & {each.actor, origin_of(each.actor).name})
        ]
        return max(found, key=lambda each: self._until(end_of(each))).actor if found else ""
