"""Answers how far each workload can get: how many of its steps its pods can do, and which latches can open.

A *step* is one thing that a pod does with an object, such as a wait, an acquire or an arrival. A *latch* is an object
that opens: a barrier, gate, wait group or Once. Workloads are identified by their index in `Pipeline.workloads`. An
*endless* workload, such as a Deployment, has pods that never end. A workload's `ready` is the number of steps that a
pod must do: those before its app starts if it is endless, else all. An *opaque* program has unknown steps.

The method is a fixed point. Each workload does steps until one would block. Each latch opens if the steps so far allow
it, and the workloads that wait for it go on. This repeats until nothing changes. Steps are only ever added, so the
result is that of the best of all orders of events. Programs are assumed to succeed, and a lock is free for each
workload in turn unless the caller says that it is `taken`. What cannot be reached even so can never be reached.

For example, Job `extract` arrives at barrier `ready`, which expects one arrival, and Job `load` waits for it. First
`extract` does its step, then `ready` opens, and then `load` does its step. If `extract` first waited for `ready`, both
Jobs would stay at zero steps.
"""

from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from konductor_core.check.steps import SelectedJobs
from konductor_core.conditions.evaluate import reference_of
from konductor_core.models import BarrierSpec, GateSpec, SemaphoreSpec
from konductor_core.models.gate import STATES
from konductor_core.models.wait_conditions import FINISHED
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import COUNT_MAX

if TYPE_CHECKING:
    from collections.abc import Collection, Container, Iterator, Mapping

    from konductor_core.check.dependencies import Dependencies, Node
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
    absent: Container[ObjectRef] = ()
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

    def __init__(self, pipeline: Pipeline, dependencies: Dependencies, assumptions: Assumptions) -> None:
        self.pipeline = pipeline
        self.assumptions = assumptions
        self.done = [0] * len(pipeline.workloads)
        """For each workload, how many steps it can do. That is also the index of the step at which it is stuck."""
        self.opened = set(assumptions.opened)
        self._dependencies = dependencies
        self._met_jobs: dict[SelectedJobs, int] = {}
        """For the Jobs of a selector, how many from the first on are known to meet its condition."""
        self._counts: dict[Node, int] = {}
        """The arrivals of barriers and the endpoints of Services. `_advance` drops the counts that may have changed."""
        self._absent_workloads = {
            index for index, workload in enumerate(pipeline.workloads) if workload.ref in assumptions.absent
        }
        self._advance()

    def _advance(self) -> None:
        """Compute the fixed point: after each progress of a workload or latch, look again at all that it affects.

        Latches with few causes come first, so that one with a thousand is not counted again after each of them.
        """
        causes, affected = self._dependencies.causes, self._dependencies.affected
        # The nodes to look at, as an ordered set for each rank. All but latches have rank 0, and so come first.
        due: dict[int, dict[Node, None]] = defaultdict(dict)
        due[0] = dict.fromkeys(range(len(self.done)))
        for latch, its_causes in causes.items():
            due[len(its_causes) + 1][latch] = None
        while due:
            dependents: list[Node] = []
            for node in due.pop(min(due)):
                if self._make_progress(node):
                    dependents += affected.get(node, ())
            for dependent in dependents:
                self._counts.pop(dependent, None)
                rank = len(causes[dependent]) + 1 if isinstance(dependent, ObjectRef) else 0
                due[rank][dependent] = None

    def _make_progress(self, node: Node) -> bool:
        """Let a workload do its next steps, or open a latch. Return whether that may help what waits for it."""
        if isinstance(node, SelectedJobs):
            return self._count_met(node) == len(node.refs)
        if isinstance(node, ObjectRef):
            opens_now = node not in self.opened and self._can_open(node)
            if opens_now:
                self.opened.add(node)
            return opens_now or node in self._dependencies.met_without_opening
        steps = self.pipeline.workloads[node].steps
        done_before = self.done[node]
        while self.done[node] < len(steps) and self._can_do(node, steps[self.done[node]]):
            self.done[node] += 1
        return self.done[node] > done_before

    def _count_met(self, selected: SelectedJobs) -> int:
        """Return how many Jobs of a selector meet its condition, before the first that does not."""
        count = self._met_jobs.get(selected, 0)
        while count < len(selected.refs) and self._can_pass(selected.condition, selected.refs[count]):
            count += 1
        self._met_jobs[selected] = count
        return count

    def progress(self, index: int) -> tuple[int, int]:
        """Return how many steps a workload can do, and how many Jobs of a selector it gets past in the next step."""
        steps, done = self.pipeline.workloads[index].steps, self.done[index]
        selected = steps[done].selected if done < len(steps) else None
        if selected is None or self._is_stopped(index):
            return done, 0
        return done, self._count_met(selected)

    def stuck_at(self, index: int) -> PodStep:
        """Return the step at which a workload is stuck. A wait for several Jobs is narrowed to the first unmet one."""
        done, met_jobs = self.progress(index)
        step = self.pipeline.workloads[index].steps[done]
        return replace(step, objects={step.selected.refs[met_jobs]: 0}, selected=None) if step.selected else step

    def is_up(self, index: int) -> bool:
        """Return whether a workload can complete or, if its pods never end, can have all the pods that it needs."""
        workload = self.pipeline.workloads[index]
        if index in self._absent_workloads or self.done[index] < workload.ready:
            return False
        if limit := self.assumptions.passing.get(index):
            limited_step, most_pods = limit
            if limited_step < workload.ready and most_pods < workload.pods:
                return False
        return not workload.endless or self._pods_together(index, workload.ready) >= workload.needed

    def _can_do(self, index: int, step: PodStep) -> bool:
        """Return whether a workload gets past `step`, which is its next one."""
        if self._is_stopped(index):
            return False
        # Nothing is sure about a wait or an acquire that a script may make, or about a lease that pods share.
        if self.assumptions.certain and step.blocks and (not step.is_unconditional or step.shared):
            return False
        if not step.is_unconditional:  # the script may skip it
            return True
        if step.verb == "wait":
            return self._can_end_wait(step)
        # Without `on`, the pod arrives by itself, rather than the controller at the pod's end. If the object is
        # missing, the pod waits for it, and then fails.
        if step.verb == "arrive" and not step.on:
            return self._exists(step.ref) or step.ref in self.opened
        if step.verb == "acquire":
            return all(
                ref in self.opened or (self._exists(ref) and permits <= self._free_permits(index, ref))
                for ref, permits in step.objects.items()
            )
        return True

    def _is_stopped(self, index: int) -> bool:
        """Return whether the assumptions keep a workload from its next step."""
        return self.assumptions.passing.get(index) == (self.done[index], 0) or index in self._absent_workloads

    def _can_end_wait(self, step: PodStep) -> bool:
        if step.selected:
            return self._count_met(step.selected) == len(step.selected.refs)
        return self._can_pass(step.condition, step.ref) if step.condition else step.ref in self.opened

    def _can_pass(self, condition: Condition, ref: ObjectRef) -> bool:
        """Return whether a pod gets past a condition of `wait-for` on the object `ref`."""
        return ref in self.assumptions.opened or self._is_met(condition, ref)

    def _exists(self, ref: ObjectRef) -> bool:
        return ref in self.pipeline.objects and not self._is_absent(ref)

    def _is_absent(self, ref: ObjectRef) -> bool:
        return bool(self.assumptions.absent) and ref.parent in self.assumptions.absent

    def _free_permits(self, index: int, ref: ObjectRef) -> int:
        """Return how many permits of a lock a workload can get, beside those that are assumed to be `taken`."""
        namespace_share = share(self.pipeline, ref)
        if self.assumptions.taken is None:
            return namespace_share
        holder_index, held_permits = self.assumptions.taken
        if holder_index == index or index in self.assumptions.partners:
            return namespace_share
        workloads = self.pipeline.workloads
        is_same_namespace = workloads[holder_index].ref.namespace == workloads[index].ref.namespace
        common_limit = namespace_share if is_same_namespace else capacity(self.pipeline, ref)
        return min(namespace_share, common_limit - held_permits.get(ref, 0))

    # ------------------------------------------------------------------------------------- pods and their arrivals

    def pods(self, index: int, step_index: int) -> int:
        """Return how many pods of a workload can do one of its steps. `COUNT_MAX` stands for any number."""
        workload, done = self.pipeline.workloads[index], self.done[index]
        if done <= step_index or index in self._absent_workloads:
            return 0
        if not workload.endless and done == len(workload.steps):
            count = workload.pods  # each pod ends, and makes room for the next
        elif workload.endless and done >= workload.ready:
            count = self._pods_together(index, step_index)
        else:  # the first pods are stuck, so no further ones start
            count = min(workload.at_once, self._pods_together(index, step_index))
            if workload.renewed and workload.steps[done].timeout_ms is not None and not self.assumptions.certain:
                count = COUNT_MAX  # pods that time out are replaced, and the new ones arrive, too
        if self.assumptions.certain and workload.pods == COUNT_MAX:
            count = min(count, 1)  # the number of pods is unknown, as for a DaemonSet, so rely on one at most
        if limit := self.assumptions.passing.get(index):
            limited_step, most_pods = limit
            if step_index >= limited_step:
                return min(count, most_pods)
        return count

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
        if barrier not in self._counts:
            self._counts[barrier] = self._count_arrivals(barrier)
        return self._counts[barrier]

    def _count_arrivals(self, barrier: ObjectRef) -> int:
        # A pod with the default arrival ID counts once, however often it arrives. A given ID counts once for all pods.
        pods_by_workload: dict[int, int] = {}
        given_ids: set[str] = set()
        for index, step_index in self.pipeline.sources.get(barrier, ()):
            step = self.pipeline.workloads[index].steps[step_index]
            if self.assumptions.certain and not step.is_unconditional:
                continue
            count = self.pods(index, step_index)
            if not count and step.on == "completion" and self._can_fail(index) and not self.assumptions.certain:
                count = COUNT_MAX  # with `arrive-on: completion`, a failure arrives too
            if count and step.arrival == "*":  # only the pods know their arrival IDs, so any number may be distinct
                count = 0 if self.assumptions.certain else COUNT_MAX
            if count and step.arrival not in {"", "*"}:
                given_ids.add(step.arrival)
            else:
                pods_by_workload[index] = max(pods_by_workload.get(index, 0), count)
        return sum(pods_by_workload.values()) + len(given_ids)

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
        """Return whether the steps that are done so far let a latch open."""
        if not self._exists(ref):
            return False
        spec = self.pipeline.objects[ref]
        # An object with an unknown spec may open, and so may one whose name a program with unknown steps is given.
        if spec is None or self.pipeline.names(ref):
            return not self.assumptions.certain
        if isinstance(spec, BarrierSpec):
            return self.arrivals(ref) >= spec.needed and not (self.assumptions.certain and spec.cyclic)
        if isinstance(spec, GateSpec) and spec.conditions:
            return all(self.meets(condition, ref.namespace) for condition in spec.conditions)
        if ref.kind not in _OPENED_BY_CALLS:  # a lock
            return True
        # What is left is a Once, a wait group, or a gate without conditions.
        if self.assumptions.certain:
            return ref.kind == Kind.ONCE and any(step.is_unconditional for step in self._done_sources(ref))
        if ref.kind == Kind.GATE or self.pipeline.opaque:  # a person or a program with unknown steps may open it
            return True
        return any(step.verb == "open" for step in self._done_sources(ref))

    def _done_sources(self, ref: ObjectRef) -> Iterator[PodStep]:
        """Yield the steps that arrive at an object or open it, and that their workloads can do."""
        for index, step_index in self.pipeline.sources.get(ref, ()):
            if self.done[index] > step_index:
                yield self.pipeline.workloads[index].steps[step_index]

    def meets(self, condition: Condition, namespace: str) -> bool:
        """Return whether the condition of a gate in this namespace can be met."""
        return self._is_met(condition, reference_of(condition, namespace))

    def _is_met(self, condition: Condition, ref: ObjectRef) -> bool:
        """Return whether the steps that are done so far can meet a condition on the object `ref`."""
        if self._is_absent(ref):
            return False
        is_start_or_end = condition.wanted in _START_AND_END_STATES.get(condition.type, ())
        if is_start_or_end and not self.pipeline.why_unjudged(ref):
            return any(self._can_reach_state(index, condition.wanted) for index in self.pipeline.numbers.get(ref, ()))
        # Apart from those states, only a kind's default state is computed, which is the first in `STATES`.
        # Any other may come about, and so may a condition that the manifests do not decide.
        if self.pipeline.why_unjudged(ref) or condition.wanted != STATES[condition.type][0]:
            return not self.assumptions.certain
        if ref.kind == Kind.BARRIER and condition.value is not None:
            return ref in self.pipeline.objects and self.arrivals(ref) >= condition.value
        if ref.kind in {Kind.BARRIER, *_OPENED_BY_CALLS}:
            return ref in self.opened
        if ref.kind in Kind:  # a lock, whose state depends on the order of events
            return ref in self.pipeline.objects and not self.assumptions.certain
        return self._has_ready_pods(condition, ref)

    def _can_reach_state(self, index: int, state: str) -> bool:
        """Return whether a Job or pod can start or end. While it is behind its `wait-for`, only a deadline ends it."""
        workload = self.pipeline.workloads[index]
        if self.assumptions.certain:
            return state == FINISHED and self.is_up(index)
        if state in {FINISHED, "Failed"} and workload.deadline_ms is not None:
            return True
        # The conditions of `wait-for` are the first steps, so this tells whether the pod gets past all of them.
        done = self.done[index]
        return done == len(workload.steps) or workload.steps[done].condition is None

    def _has_ready_pods(self, condition: Condition, ref: ObjectRef) -> bool:
        """Return whether a workload or Service can have as many ready or succeeded pods as a condition asks for."""
        indexes = self.pipeline.numbers.get(ref, ())
        if ref.kind == "Service":
            if ref not in self._counts:
                self._counts[ref] = sum(map(self._ready_endpoints, indexes))
            return self._counts[ref] >= (condition.value or 1)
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
