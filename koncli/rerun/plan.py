"""Chooses what a repair reopens and starts again."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from konductor_core.explain.graph import failures, unmet
from konductor_core.models import GateStatus

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Sequence

    from koncli.rerun.stages import Stage
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef


@dataclass(slots=True)
class Plan:
    """The objects to `reopen`, the Jobs to `start` with their complete indexes, and why other Jobs are `left` alone."""

    reopen: list[Status] = field(default_factory=list)
    start: list[tuple[Stage, set[int]]] = field(default_factory=list)
    left: dict[str, str] = field(default_factory=dict)
    at_risk: list[Status] = field(default_factory=list)
    """Objects with `onFailure: Fail` that have not failed yet: the controller may be about to report a failed Job."""


class Planner:
    """Plans with all Jobs and gates of a namespace. `read` returns what a name means in a run, if that exists."""

    def __init__(
        self, stages: Sequence[Stage], gates: Sequence[GateStatus], read: Callable[[ObjectRef, str], Status | None]
    ) -> None:
        self._stages = stages
        self._gates = gates
        self._read = read

    def plan(self, chosen: Iterable[Stage], objects: Iterable[Status], *, all_indexes: bool) -> Plan:
        """Return the repair of these Jobs and objects, and of all that has failed because of them."""
        stages, found = self._with_victims(chosen)
        found |= {each.ref: each for each in objects}
        plan = Plan()
        for stage in stages.values():
            if why := self._why_not(stage):
                plan.left[stage.job.name] = why
            else:
                plan.start.append((stage, set() if all_indexes else self._counted_indexes(stage)))
            if not why or stage.job.is_active:
                found |= self._statuses(stage.waits, stage.run)
        for failure in (each for status in found.values() for each in failures(status)):
            if failure.job and failure.job not in stages:
                plan.left[failure.job] = "has failed too, and needs a rerun of its own"
        due = [each for each in found.values() if getattr(each, "phase", "") == "Failed"]
        plan.reopen = sorted(due, key=lambda each: isinstance(each, GateStatus))  # gates depend on the others
        eager = (each for each in found.values() if getattr(each.spec, "on_failure", "") == "Fail")
        plan.at_risk = [each for each in eager if getattr(each, "phase", "") == "Waiting"]
        return plan

    def _statuses(self, refs: Collection[ObjectRef], run: str) -> dict[ObjectRef, Status]:
        return {status.ref: status for ref in sorted(refs) if (status := self._read(ref, run))}

    def _with_victims(self, chosen: Iterable[Stage]) -> tuple[dict[str, Stage], dict[ObjectRef, Status]]:
        """Return the Jobs with all that wait for them, directly or not, and the closed objects in between."""
        stages, closed = {each.job.name: each for each in chosen}, dict["ObjectRef", "Status"]()
        while True:
            size = len(stages) + len(closed)
            for stage in stages.values():
                found = self._statuses(stage.arrives, stage.run).items()
                closed |= {ref: each for ref, each in found if getattr(each, "phase", "") not in {"Open", "Done"}}
            causes = {*closed, *(each.job.key for each in stages.values())}
            closed |= {gate.ref: gate for gate in self._gates if any(each.object in causes for each in unmet(gate))}
            for stage in self._stages:
                if stage.job.outcome != "Complete" and closed.keys() & self._statuses(stage.waits, stage.run):
                    stages.setdefault(stage.job.name, stage)
            if size == len(stages) + len(closed):
                return stages, closed

    def _why_not(self, stage: Stage) -> str:
        """Return why a Job is not started again, or nothing."""
        if not stage.is_due:
            return "is complete" if stage.job.outcome else "has not ended"
        if stage.owner:
            return f"has failed, and belongs to {stage.owner}: run that again"
        last = max(
            (stage, *(each for each in self._stages if (each.work, each.run) == (stage.work, stage.run))), key=_rank
        )
        return "" if last is stage else f"was repeated by job/{last.job.name}"

    def _counted_indexes(self, stage: Stage) -> set[int]:
        """Return the complete indexes whose arrivals still count. A gang needs all its workers."""
        found = set() if stage.waits & stage.arrives else stage.complete_indexes
        counted: dict[ObjectRef, set[str]] = {ref.parent: set() for ref in stage.arrives}
        for ref, status in self._statuses(stage.arrives, stage.run).items():
            for each in getattr(status, "arrivals", ()) or getattr(status, "finished", ()):
                counted[ref.parent] |= {each.id, each.name}
        return {
            at
            for at in found
            if all({f"{stage.work}/{at}", f"{stage.job.name}-{at}"} & ids for ids in counted.values())
        }


def _rank(stage: Stage) -> tuple[bool, str, bool, str]:
    """Order the attempts at one work: one that still runs comes last, else the newest."""
    is_running = stage.job.is_active and not stage.is_due
    return is_running, stage.body["metadata"].get("creationTimestamp", ""), not stage.is_due, stage.job.name
