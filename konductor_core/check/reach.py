"""Answers how far each workload can get: how many of its steps its pods can do, and which latches can open.

A *step* is one thing that a pod does with an object, such as a wait, an acquire or an arrival. A *latch* is an object
that opens: a barrier, gate, wait group or Once. Workloads are identified by their index in `Pipeline.workloads`.

The method is a fixed point. Each workload does steps until one would block. Each latch opens if the steps so far allow
it, and the workloads that wait for it go on. This repeats until nothing changes. Steps are only ever added, so the
result is that of the best of all orders of events. Programs are assumed to succeed, and a lock is free for each
workload in turn unless the caller says that it is `taken`. What cannot be reached even so can never be reached.

For example, Job `extract` arrives at barrier `ready`, which expects one arrival, and Job `load` waits for it. First
`extract` does its step, then `ready` opens, and then `load` does its step. If `extract` also waited for `ready`, both
Jobs would stay at zero steps.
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

_OPENED_BY_CALLS: Final = frozenset({Kind.GATE, Kind.ONCE, Kind.WAITGROUP})
"""The kinds of latches that something outside the manifests may open."""
_START_AND_END_STATES: Final = {"Job": {FINISHED, "Failed", "Running"}, "Pod": {"Succeeded", "Failed", "Running"}}
"""The states that a condition can ask of a Job or pod, besides the defaults `Complete` and `Ready`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Assumptions:
    """The assumptions of one computation. The defaults describe the best order of events."""

    opened: Collection[ObjectRef] = ()
    """Objects that never make a pod wait."""
    passing: Mapping[int, tuple[int, int]] = field(default_factory=dict)
    """For a workload, the index of a step and the most pods that get past it. `{3: (1, 0)}` stops workload 3 before its
    second step."""
    taken: tuple[int, Mapping[ObjectRef, int]] | None = None
    """A workload, and the permits of each lock that it holds. These permits are not free for other workloads."""
    partners: Collection[int] = ()
    """Workloads that share the `taken` permits, because their `hold-until` names the same barrier."""
    certain: bool = False
    """If true, only what is sure to happen counts, as in the worst order of events. Else all that may happen counts."""
    absent: Collection[ObjectRef] = ()
    """Objects, Services and workloads that have not been created."""


def capacity(pipeline: Pipeline, ref: ObjectRef) -> int:
    """Return how many permits can be held at the same time, or `COUNT_MAX` if there is no known limit.

    There is none if a semaphore's spec is unknown, or if it has a window, whose permits nobody holds. An RWMutex has
    `COUNT_MAX` permits, of which a reader takes one and a writer all.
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
    """The number of steps that each workload can do, and the latches that can open. The constructor computes both."""

    def __init__(self, pipeline: Pipeline, assumptions: Assumptions | None = None) -> None:
        self.pipeline = pipeline
        self.assumptions = assumptions or Assumptions()
        self.done = [0] * len(pipeline.workloads)
        """For each workload, how many steps it can do. That is also the index of the step at which it is stuck."""
        self.opened = set(self.assumptions.opened)
        self.numbers: dict[ObjectRef, list[int]] = defaultdict(list)
        """The indexes of the workloads that the name of a workload or a Service stands for."""
        self._awaited_without_opening = {
            ref for each in pipeline.workloads for ref, _ in each.conditions if ref.kind != Kind.GATE
        }
        """Objects that can meet a condition of `wait-for` without opening, such as Jobs."""
        self._affected: dict[int | ObjectRef, list[int | ObjectRef]] = defaultdict(list)
        """For each workload or object, the latches and workloads to look at again when it makes progress."""
        for index, workload in enumerate(pipeline.workloads):
            self.numbers[workload.ref].append(index)
        for service in pipeline.services:
            self.numbers[service] = pipeline.behind(service)
        self._absent_workloads = {
            index for index, workload in enumerate(pipeline.workloads) if workload.ref in self.assumptions.absent
        }
        self._advance()

    def _advance(self) -> None:
        """Compute the fixed point: after each progress of a workload or latch, look again at all that it affects.

        Latches with few causes come first, so that one with a thousand is not counted again after each of them.
        """
        causes = self._causes()
        affected = self._affected
        for latch, its_causes in causes.items():
            for cause in its_causes:
                affected[cause].append(latch)
        for index, workload in enumerate(self.pipeline.workloads):
            for ref in {ref for step in workload.steps for ref in step.objects}:
                affected[ref].append(index)
        due: dict[int, dict[int | ObjectRef, None]] = defaultdict(dict)
        due[0] = dict.fromkeys(range(len(self.done)))
        for latch, its_causes in causes.items():
            due[len(its_causes) + 1][latch] = None
        while due:
            rank = min(due)
            for each in due.pop(rank):
                for other in affected[each] if self._make_progress(each) else ():
                    due[0 if isinstance(other, int) else len(causes[other]) + 1][other] = None

    def affected_by(self, workloads: Iterable[int]) -> set[int | ObjectRef]:
        """Return the awaited latches that depend on these workloads, the workloads that name those, and so on."""
        affected: set[int | ObjectRef] = set()
        pending: list[int | ObjectRef] = [*workloads]
        while pending:
            new_nodes = {*self._affected.get(pending.pop(), ())} - affected
            affected |= new_nodes
            pending += new_nodes
        return affected

    def _make_progress(self, which: int | ObjectRef) -> bool:
        """Let a workload do its next steps, or open a latch, and return whether that has changed anything."""
        if not isinstance(which, int):
            opens = which not in self.opened and self._can_open(which)
            self.opened.update([which] if opens else ())
            return opens or which in self._awaited_without_opening
        steps, before = self.pipeline.workloads[which].steps, self.done[which]
        while self.done[which] < len(steps) and self._can_do(which, steps[self.done[which]]):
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
        waited = {step.ref for node in pipeline.workloads for step in node.steps if step.verb == "wait"}
        causes: dict[ObjectRef, set[int | ObjectRef]] = {}
        for latch in waited.union(*gates.values()):
            in_conditions = gates.get(latch, [])
            arriving = {index for node in (latch, *in_conditions) for index, _ in pipeline.sources.get(node, ())}
            running = {index for node in (latch, *in_conditions) for index in self.numbers.get(node, ())}
            causes[latch] = {*in_conditions, *arriving, *running}
        return causes

    def is_up(self, index: int) -> bool:
        """Return whether a workload can complete or, if it is endless, can have all the pods that it needs."""
        workload = self.pipeline.workloads[index]
        limit = self.assumptions.passing.get(index)
        if index in self._absent_workloads:
            return False
        if self.done[index] < workload.ready or (limit and limit[0] < workload.ready and limit[1] < workload.pods):
            return False
        return not workload.endless or self._pods_together(index, workload.ready) >= workload.needed

    def _can_do(self, index: int, step: PodStep) -> bool:
        """Return whether a workload gets past `step`, which is its next one."""
        limit = self.assumptions.passing.get(index)
        if limit == (self.done[index], 0) or index in self._absent_workloads:
            return False
        if self.assumptions.certain and step.blocks and (not step.is_unconditional or step.shared):
            return False
        if not step.is_unconditional:
            return True
        if step.condition:
            return step.ref in self.assumptions.opened or self._is_met(step.condition, step.ref)
        if step.verb == "wait":
            return step.ref in self.opened
        if step.verb == "arrive" and not step.on:  # the pod waits for a missing object, and then fails
            return self._exists(step.ref) or step.ref in self.opened
        if step.verb == "acquire":
            return all(
                ref in self.opened or (self._exists(ref) and permits <= self._free_permits(index, ref))
                for ref, permits in step.objects.items()
            )
        return True

    def _exists(self, ref: ObjectRef) -> bool:
        return ref in self.pipeline.objects and not self._is_absent(ref)

    def _is_absent(self, ref: ObjectRef) -> bool:
        return bool(self.assumptions.absent) and ref.parent in self.assumptions.absent

    def _free_permits(self, index: int, ref: ObjectRef) -> int:
        """Return how many permits of a lock a workload can get, beside those that are assumed to be `taken`."""
        namespace_share, taken, workloads = share(self.pipeline, ref), self.assumptions.taken, self.pipeline.workloads
        if taken is None or taken[0] == index or index in self.assumptions.partners:
            return namespace_share
        is_neighbour = workloads[taken[0]].ref.namespace == workloads[index].ref.namespace
        return min(
            namespace_share, (namespace_share if is_neighbour else capacity(self.pipeline, ref)) - taken[1].get(ref, 0)
        )

    # ------------------------------------------------------------------------------------- pods and their arrivals

    def pods(self, index: int, step_index: int) -> int:
        """Return how many pods of a workload can do one of its steps."""
        workload = self.pipeline.workloads[index]
        if self.done[index] <= step_index or index in self._absent_workloads:
            return 0
        if not workload.endless and self.done[index] == len(workload.steps):
            found = workload.pods
        elif workload.endless and self.done[index] >= workload.ready:
            found = self._pods_together(index, step_index)
        else:
            found = min(workload.at_once, self._pods_together(index, step_index))
            if (
                workload.renewed
                and workload.steps[self.done[index]].timeout_ms is not None
                and not self.assumptions.certain
            ):
                found = COUNT_MAX  # pods that time out are replaced, and the new ones arrive, too
        if self.assumptions.certain and workload.pods == COUNT_MAX:
            found = min(found, 1)  # their number is unknown
        limit = self.assumptions.passing.get(index)
        return min(found, limit[1]) if limit and step_index >= limit[0] else found

    def _pods_together(self, index: int, step_index: int) -> int:
        """Return how many pods can have done a step at the same time, given the locks that they acquire up to it.

        A lock sets no limit if the pods get as far as its release, because they then take turns.
        """
        workload = self.pipeline.workloads[index]
        count, reached = workload.pods, min(self.done[index], workload.ready)
        for acquire_index, step in enumerate(workload.steps[: step_index + 1]):
            if step.verb != "acquire" or not step.is_unconditional or step.shared:
                continue
            for ref, permits in step.objects.items():
                if not workload.releases(ref, acquire_index, reached, surely=self.assumptions.certain):
                    count = min(count, share(self.pipeline, ref) // max(permits, 1))
        return count

    def arrivals(self, barrier: ObjectRef) -> int:
        """Return how many distinct arrivals a barrier can get."""
        own: dict[int, int] = {}
        named: set[str] = set()
        for index, step_index in self.pipeline.sources.get(barrier, ()):
            step = self.pipeline.workloads[index].steps[step_index]
            if self.assumptions.certain and not step.is_unconditional:
                continue
            count = self.pods(index, step_index)
            if not count and step.on == "completion" and self._can_fail(index) and not self.assumptions.certain:
                count = COUNT_MAX
            if count and step.arrival == "*":
                count = 0 if self.assumptions.certain else COUNT_MAX
            if count and step.arrival not in {"", "*"}:
                named.add(step.arrival)
            else:
                own[index] = max(own.get(index, 0), count)
        return sum(own.values()) + len(named)

    def _can_fail(self, index: int) -> bool:
        """Return whether a deadline, or the timeout of the step at which a workload stands, can end its pods."""
        workload = self.pipeline.workloads[index]
        if not workload.pods:  # as with `completions: 0`
            return False
        if workload.deadline_ms is not None:
            return True
        steps_left = workload.steps[self.done[index] :]
        return bool(steps_left) and steps_left[0].timeout_ms is not None

    # ----------------------------------------------------------------------------------------------------- latches

    def _can_open(self, ref: ObjectRef) -> bool:
        if not self._exists(ref):
            return False
        spec = self.pipeline.objects[ref]
        if spec is None or self.pipeline.names(ref):
            return not self.assumptions.certain
        if isinstance(spec, BarrierSpec):
            return self.arrivals(ref) >= spec.needed and not (self.assumptions.certain and spec.cyclic)
        if isinstance(spec, GateSpec) and spec.conditions:
            return all(self.meets(condition, ref.namespace) for condition in spec.conditions)
        if ref.kind not in _OPENED_BY_CALLS:
            return True
        if self.assumptions.certain:
            return ref.kind == Kind.ONCE and any(
                self.done[index] > step_index and self.pipeline.workloads[index].steps[step_index].is_unconditional
                for index, step_index in self.pipeline.sources.get(ref, ())
            )
        if ref.kind == Kind.GATE or self.pipeline.opaque:
            return True
        return any(
            self.done[index] > step_index and self.pipeline.workloads[index].steps[step_index].verb == "open"
            for index, step_index in self.pipeline.sources.get(ref, ())
        )

    def meets(self, condition: Condition, namespace: str) -> bool:
        """Return whether the condition of a gate in this namespace can be met."""
        return self._is_met(condition, reference_of(condition, namespace))

    def _is_met(self, condition: Condition, ref: ObjectRef) -> bool:
        if self._is_absent(ref):
            return False
        if condition.wanted in _START_AND_END_STATES.get(condition.type, ()) and not self.pipeline.why_unjudged(ref):
            return any(self._can_reach_state(index, condition.wanted) for index in self.numbers.get(ref, ()))
        if self.pipeline.why_unjudged(ref) or condition.wanted != STATES[condition.type][0]:
            return not self.assumptions.certain
        if ref.kind == Kind.BARRIER and condition.value is not None:
            return ref in self.pipeline.objects and self.arrivals(ref) >= condition.value
        if ref.kind in {Kind.BARRIER, *_OPENED_BY_CALLS}:
            return ref in self.opened
        if ref.kind in set(Kind):
            return ref in self.pipeline.objects and not self.assumptions.certain
        return self._has_ready_pods(condition, ref)

    def _can_reach_state(self, index: int, state: str) -> bool:
        """Return whether a Job or pod can start or end. While it is behind its `wait-for`, only a deadline ends it."""
        workload = self.pipeline.workloads[index]
        if self.assumptions.certain:
            return state == FINISHED and self.is_up(index)
        if state in {FINISHED, "Failed"} and workload.deadline_ms is not None:
            return True
        return self.done[index] >= len(workload.conditions)

    def _has_ready_pods(self, condition: Condition, ref: ObjectRef) -> bool:
        """Return whether a workload or Service can have as many ready or succeeded pods as a condition asks for."""
        indexes = self.numbers.get(ref, ())
        if ref.kind == "Service":
            return sum(map(self._ready_endpoints, indexes)) >= (condition.value or 1)
        if condition.value is not None:
            return any(
                self.pods(index, self.pipeline.workloads[index].ready - 1) >= condition.value for index in indexes
            )
        return any(map(self.is_up, indexes))

    def _ready_endpoints(self, index: int) -> int:
        """Return how many pods of a workload can be ready. A Job's pods are ready only for a time, so never surely."""
        workload = self.pipeline.workloads[index]
        if workload.endless:
            return self.pods(index, workload.ready - 1)
        return 0 if self.assumptions.certain or index in self._absent_workloads else workload.at_once
