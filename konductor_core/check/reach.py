"""The steps that each workload can reach, as a fixed point: steps are only ever added, in the best of all orders.

Programs are assumed to succeed. A lock is free for each workload in turn, unless the caller says that it is `taken`.
What cannot be reached even so can never be reached.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import reference_of
from konductor_core.models import BarrierSpec, GateSpec, SemaphoreSpec
from konductor_core.models.gate import STATES
from konductor_core.models.wait_conditions import FINISHED
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import COUNT_MAX

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.steps import PodStep
    from konductor_core.models import Condition

__all__ = ["Assumptions", "Reach", "cap", "capacity", "largest", "share"]

_MANUAL: Final = frozenset({Kind.GATE, Kind.ONCE, Kind.WAITGROUP})
"""Latches that something outside the manifests may open."""
_ENDS_AND_STARTS: Final = {"Job": {FINISHED, "Failed", "Running"}, "Pod": {"Succeeded", "Failed", "Running"}}
"""The states of Jobs and pods, besides the default."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Assumptions:
    """The assumptions of one computation.

    `opened` objects never make a pod wait. At most `passing[workload, step]` pods of a workload get past that step.
    Only the workload `taken[0]` and its `partners` have permits of `taken[1]`. With `certain`, only steps count that
    are sure to happen. `absent` objects, Services and workloads have not been created.
    """

    opened: Collection[ObjectRef] = ()
    passing: Mapping[int, tuple[int, int]] = field(default_factory=dict)
    taken: tuple[int, Mapping[ObjectRef, int]] | None = None
    partners: Collection[int] = ()
    certain: bool = False
    absent: Collection[ObjectRef] = ()


def capacity(pipeline: Pipeline, ref: ObjectRef) -> int:
    """Return the permits that can be held at the same time, the most possible if the object's spec is unknown.

    Those of a semaphore with a window are not held.
    """
    spec = pipeline.objects.get(ref)
    if isinstance(spec, SemaphoreSpec):
        return COUNT_MAX if spec.window_ms else spec.permits
    return 1 if ref.kind in {Kind.LEASE, Kind.MUTEX} else COUNT_MAX


def cap(pipeline: Pipeline, ref: ObjectRef) -> int | None:
    """Return the `maxPerNamespace` of an object, if that is less than its permits."""
    spec = pipeline.objects.get(ref)
    if isinstance(spec, SemaphoreSpec) and spec.max_per_namespace and spec.max_per_namespace < spec.permits:
        return spec.max_per_namespace
    return None


def largest(pipeline: Pipeline, ref: ObjectRef) -> int:
    """Return the most permits that one request can get."""
    spec = pipeline.objects.get(ref)
    return cap(pipeline, ref) or (spec.permits if isinstance(spec, SemaphoreSpec) else capacity(pipeline, ref))


def share(pipeline: Pipeline, ref: ObjectRef) -> int:
    """Return the part of the `capacity` that the pods of one namespace can hold."""
    total = capacity(pipeline, ref)
    return total if total == COUNT_MAX else largest(pipeline, ref)


class Reach:
    """The number of steps that each workload can do, and the latches that can open."""

    def __init__(self, pipeline: Pipeline, assumptions: Assumptions | None = None) -> None:
        self.pipeline = pipeline
        self.assumptions = assumptions or Assumptions()
        self.done = [0] * len(pipeline.workloads)
        self.opened = set(self.assumptions.opened)
        self.numbers: dict[ObjectRef, list[int]] = defaultdict(list)
        """The workloads that the name of a workload or a Service stands for."""
        self._watched = {ref for each in pipeline.workloads for ref, _ in each.conditions if ref.kind != Kind.GATE}
        """Objects that can meet a condition of `wait-for` without opening, such as Jobs."""
        self._affected: dict[int | ObjectRef, list[int | ObjectRef]] = defaultdict(list)
        for at, workload in enumerate(pipeline.workloads):
            self.numbers[workload.ref].append(at)
        for service in pipeline.services:
            self.numbers[service] = pipeline.behind(service)
        self._absent = {at for at, workload in enumerate(pipeline.workloads) if workload.ref in self.assumptions.absent}
        self._advance()

    def _advance(self) -> None:
        """Let each workload go on whenever an object opens that it names, and look at the latches that this affects.

        Latches with few causes come first, so that one with a thousand is not counted again after each of them.
        """
        causes = self._causes()
        affected = self._affected
        for latch, its_causes in causes.items():
            for cause in its_causes:
                affected[cause].append(latch)
        for at, workload in enumerate(self.pipeline.workloads):
            for ref in {ref for step in workload.steps for ref in step.objects}:
                affected[ref].append(at)
        due: dict[int, dict[int | ObjectRef, None]] = defaultdict(dict)
        due[0] = dict.fromkeys(range(len(self.done)))
        for latch, its_causes in causes.items():
            due[len(its_causes) + 1][latch] = None
        while due:
            rank = min(due)
            for each in due.pop(rank):
                for other in affected[each] if self._moves(each) else ():
                    due[0 if isinstance(other, int) else len(causes[other]) + 1][other] = None

    def affected_by(self, workloads: Iterable[int]) -> set[int | ObjectRef]:
        """Return the awaited latches that depend on these workloads, the workloads that name those, and so on."""
        found: set[int | ObjectRef] = set()
        pending: list[int | ObjectRef] = [*workloads]
        while pending:
            more = {*self._affected.get(pending.pop(), ())} - found
            found |= more
            pending += more
        return found

    def _moves(self, which: int | ObjectRef) -> bool:
        """Let a workload do its next steps, or open a latch, and return whether that has changed anything."""
        if not isinstance(which, int):
            opens = which not in self.opened and self._opens(which)
            self.opened.update([which] if opens else ())
            return opens or which in self._watched
        steps, before = self.pipeline.workloads[which].steps, self.done[which]
        while self.done[which] < len(steps) and self._passes(which, steps[self.done[which]]):
            self.done[which] += 1
        return self.done[which] > before

    def _causes(self) -> dict[ObjectRef, set[int | ObjectRef]]:
        """Map each object that is waited for to the workloads and objects on which it depends whether it opens."""
        pipeline = self.pipeline
        gates = {
            ref: [reference_of(condition, ref.namespace) for condition in spec.conditions]
            for ref, spec in pipeline.objects.items()
            if isinstance(spec, GateSpec)
        }
        waited = {step.ref for each in pipeline.workloads for step in each.steps if step.verb == "wait"}
        causes: dict[ObjectRef, set[int | ObjectRef]] = {}
        for latch in waited.union(*gates.values()):
            named = gates.get(latch, [])
            arriving = {at for each in (latch, *named) for at, _ in pipeline.sources.get(each, ())}
            running = {at for each in (latch, *named) for at in self.numbers.get(each, ())}
            causes[latch] = {*named, *arriving, *running}
        return causes

    def is_up(self, at: int) -> bool:
        """Return whether a workload can complete or, if it is endless, can have all the pods that it needs."""
        workload = self.pipeline.workloads[at]
        limit = self.assumptions.passing.get(at)
        if at in self._absent:
            return False
        if self.done[at] < workload.ready or (limit and limit[0] < workload.ready and limit[1] < workload.pods):
            return False
        return not workload.endless or self._together(at, workload.ready) >= workload.needed

    def _passes(self, at: int, step: PodStep) -> bool:
        limit = self.assumptions.passing.get(at)
        if limit == (self.done[at], 0) or at in self._absent:
            return False
        if self.assumptions.certain and step.blocks and (not step.is_unconditional or step.shared):
            return False
        if not step.is_unconditional:
            return True
        if step.condition:
            return step.ref in self.assumptions.opened or self._is_met(step.condition, step.ref)
        if step.verb == "wait":
            return step.ref in self.opened
        if step.verb == "arrive" and not step.on:  # it would wait for the object, and then fail
            return self._exists(step.ref) or step.ref in self.opened
        if step.verb == "acquire":
            return all(
                ref in self.opened or (self._exists(ref) and permits <= self._free(at, ref))
                for ref, permits in step.objects.items()
            )
        return True

    def _exists(self, ref: ObjectRef) -> bool:
        return ref in self.pipeline.objects and not self._is_absent(ref)

    def _is_absent(self, ref: ObjectRef) -> bool:
        return bool(self.assumptions.absent) and ref.parent in self.assumptions.absent

    def _free(self, at: int, ref: ObjectRef) -> int:
        own, taken, workloads = share(self.pipeline, ref), self.assumptions.taken, self.pipeline.workloads
        if taken is None or taken[0] == at or at in self.assumptions.partners:
            return own
        is_neighbour = workloads[taken[0]].ref.namespace == workloads[at].ref.namespace
        return min(own, (own if is_neighbour else capacity(self.pipeline, ref)) - taken[1].get(ref, 0))

    # ------------------------------------------------------------------------------------- pods and their arrivals

    def pods(self, at: int, number: int) -> int:
        """Return how many pods of a workload can do one of its steps."""
        workload = self.pipeline.workloads[at]
        if self.done[at] <= number or at in self._absent:
            return 0
        if not workload.endless and self.done[at] == len(workload.steps):
            found = workload.pods
        elif workload.endless and self.done[at] >= workload.ready:
            found = self._together(at, number)
        else:
            found = min(workload.at_once, self._together(at, number))
            if (
                workload.renewed
                and workload.steps[self.done[at]].timeout_ms is not None
                and not self.assumptions.certain
            ):
                found = COUNT_MAX  # pods that time out are replaced, and the new ones arrive, too
        if self.assumptions.certain and workload.pods == COUNT_MAX:
            found = min(found, 1)  # their number is unknown
        limit = self.assumptions.passing.get(at)
        return min(found, limit[1]) if limit and number >= limit[0] else found

    def _together(self, at: int, number: int) -> int:
        """Return how many pods can have done a step at the same time, with what they acquired before it.

        A lock sets no limit if the pods get as far as its release, because they then take turns.
        """
        workload = self.pipeline.workloads[at]
        found, reached = workload.pods, min(self.done[at], workload.ready)
        for place, step in enumerate(workload.steps[: number + 1]):
            if step.verb != "acquire" or not step.is_unconditional or step.shared:
                continue
            for ref, permits in step.objects.items():
                if not workload.releases(ref, place, reached, surely=self.assumptions.certain):
                    found = min(found, share(self.pipeline, ref) // max(permits, 1))
        return found

    def arrivals(self, barrier: ObjectRef) -> int:
        """Return how many distinct arrivals a barrier can get."""
        own: dict[int, int] = {}
        named: set[str] = set()
        for at, number in self.pipeline.sources.get(barrier, ()):
            step = self.pipeline.workloads[at].steps[number]
            if self.assumptions.certain and not step.is_unconditional:
                continue
            count = self.pods(at, number)
            if not count and step.on == "completion" and self._can_fail(at) and not self.assumptions.certain:
                count = COUNT_MAX
            if count and step.arrival == "*":
                count = 0 if self.assumptions.certain else COUNT_MAX
            if count and step.arrival not in {"", "*"}:
                named.add(step.arrival)
            else:
                own[at] = max(own.get(at, 0), count)
        return sum(own.values()) + len(named)

    def _can_fail(self, at: int) -> bool:
        """Return whether a deadline, or the timeout of the step at which a workload stands, can end its pods."""
        workload = self.pipeline.workloads[at]
        if not workload.pods:  # as with `completions: 0`
            return False
        if workload.deadline_ms is not None:
            return True
        steps_left = workload.steps[self.done[at] :]
        return bool(steps_left) and steps_left[0].timeout_ms is not None

    # ----------------------------------------------------------------------------------------------------- latches

    def _opens(self, ref: ObjectRef) -> bool:
        if not self._exists(ref):
            return False
        spec = self.pipeline.objects[ref]
        if spec is None or self.pipeline.names(ref):
            return not self.assumptions.certain
        if isinstance(spec, BarrierSpec):
            return self.arrivals(ref) >= spec.needed and not (self.assumptions.certain and spec.cyclic)
        if isinstance(spec, GateSpec) and spec.conditions:
            return all(self.meets(condition, ref.namespace) for condition in spec.conditions)
        if ref.kind not in _MANUAL:
            return True
        if self.assumptions.certain:
            return ref.kind == Kind.ONCE and any(
                self.done[at] > number and self.pipeline.workloads[at].steps[number].is_unconditional
                for at, number in self.pipeline.sources.get(ref, ())
            )
        if ref.kind == Kind.GATE or self.pipeline.opaque:
            return True
        return any(
            self.done[at] > number and self.pipeline.workloads[at].steps[number].verb == "open"
            for at, number in self.pipeline.sources.get(ref, ())
        )

    def meets(self, condition: Condition, namespace: str) -> bool:
        """Return whether the condition of a gate in this namespace can be met."""
        return self._is_met(condition, reference_of(condition, namespace))

    def _is_met(self, condition: Condition, ref: ObjectRef) -> bool:
        if self._is_absent(ref):
            return False
        if condition.wanted in _ENDS_AND_STARTS.get(condition.type, ()) and not self.pipeline.why_unjudged(ref):
            return any(self._comes_to(at, condition.wanted) for at in self.numbers.get(ref, ()))
        if self.pipeline.why_unjudged(ref) or condition.wanted != STATES[condition.type][0]:
            return not self.assumptions.certain
        if ref.kind == Kind.BARRIER and condition.value is not None:
            return ref in self.pipeline.objects and self.arrivals(ref) >= condition.value
        if ref.kind in {Kind.BARRIER, *_MANUAL}:
            return ref in self.opened
        if ref.kind in set(Kind):
            return ref in self.pipeline.objects and not self.assumptions.certain
        return self._has_pods(condition, ref)

    def _comes_to(self, at: int, state: str) -> bool:
        """Tell if a Job or pod can start or end. Behind its `wait-for`, only a deadline ends it."""
        workload = self.pipeline.workloads[at]
        if self.assumptions.certain:
            return state == FINISHED and self.is_up(at)
        if state in {FINISHED, "Failed"} and workload.deadline_ms is not None:
            return True
        return self.done[at] >= len(workload.conditions)

    def _has_pods(self, condition: Condition, ref: ObjectRef) -> bool:
        found = self.numbers.get(ref, ())
        if ref.kind == "Service":
            return sum(map(self._endpoints, found)) >= (condition.value or 1)
        if condition.value is not None:
            return any(self.pods(at, self.pipeline.workloads[at].ready - 1) >= condition.value for at in found)
        return any(map(self.is_up, found))

    def _endpoints(self, at: int) -> int:
        """Return how many pods of a workload can be ready. Those of a Job are so only for a time."""
        workload = self.pipeline.workloads[at]
        if workload.endless:
            return self.pods(at, workload.ready - 1)
        return 0 if self.assumptions.certain or at in self._absent else workload.at_once
