"""Answers which conditions of `wait-for` and of gates the manifests cannot meet, or do not decide.

Each condition is compared with the manifest of the object that it names, whatever the order of events. For example, a
condition that asks for five completions of a Job with `completions: 3` is impossible. One that asks for a locked mutex
is doubtful if no manifest acquires that mutex. A *waiter* is the workload or gate that has the condition.

The module also finds *keys* that cannot exist, such as `orders` in `mutex/table/orders` if `table` is not keyed.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.findings import finding
from konductor_core.check.latches import VERBS, awaited_objects, generated_name
from konductor_core.conditions.evaluate import GATES_FROM, reference_of
from konductor_core.conditions.exclusions import exclude_each_other
from konductor_core.explain.live.sentences import counted
from konductor_core.models import BarrierSpec, GateSpec, SemaphoreSpec
from konductor_core.models.wait_conditions import FINISHED, JobSelector, StatusField, is_in_redis
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.typo_warnings import kind_doubt
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.check.documents import Document
    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

__all__ = ["contradictory", "doubtful", "impossible", "keys_of_unkeyed"]

_STATES_OF_USE: Final = frozenset({"Held", "Locked", "ReadLocked", "WriteLocked", "Full", "Running", "Waiting", "Done"})
"""A lock, a Once or a wait group has these states only if something uses it."""


class _PlacedCondition(NamedTuple):
    """A condition, with its waiter and its place in the manifests."""

    waiter: ObjectRef
    document: Document
    anchors: tuple[str, ...]
    """The texts by which the condition's line is found in the waiter's `document`."""
    ref: ObjectRef
    """The object that the condition names."""
    condition: Condition
    is_placed: bool
    """False if the waiter's namespace is a guess."""

    @property
    def name(self) -> str:
        return self.ref.relative_to(self.waiter.namespace)


def keys_of_unkeyed(search: Search) -> Iterator[Finding]:
    """Find steps that name a key of an object that has no keys. Redis refuses them."""
    pipeline = search.pipeline
    for workload in pipeline.workloads:
        for step in workload.steps:
            if step.verb not in VERBS or step.condition:  # `impossible` checks conditions
                continue
            for ref in step.objects:
                if why := _key_flaw(pipeline, ref):
                    search.explained.add(ref)
                    text = f"{workload.ref.id} {VERBS[step.verb]} {workload.name_of(ref)}, but {why}"
                    # A script may never get to its call, and a refused arrival at the end does not fail the pod.
                    if step.is_unconditional and not step.on:
                        yield finding(workload.document, step.anchors_for(ref), text)
                    else:
                        pipeline.warn(workload.document, step.anchors_for(ref)[0], [text])


def impossible(search: Search) -> Iterator[Finding]:
    """Find conditions that their object cannot meet, as its manifest defines it."""
    pipeline = search.pipeline
    needed = {ref.parent for ref in awaited_objects(pipeline)}
    for wanted in _conditions(pipeline):
        if why := _why_impossible(pipeline, wanted):
            search.explained.add(wanted.ref)
            text = f"{wanted.waiter.id} waits for {wanted.name}, but {why}"
            if wanted.waiter.kind != Kind.GATE or wanted.waiter in needed:  # a gate that no pod awaits stops nothing
                yield finding(wanted.document, wanted.anchors, text)
            else:
                pipeline.warn(wanted.document, wanted.anchors[-1], [text])


def doubtful(search: Search) -> None:
    """Warn of conditions that only something outside the manifests can meet."""
    pipeline = search.pipeline
    steps = (step for workload in pipeline.workloads for step in workload.steps if step.verb != "wait")
    used = {ref.parent for step in steps for ref in step.objects}
    for wanted in _conditions(pipeline):
        if wanted.ref in search.explained or (wanted.waiter, wanted.ref) in pipeline.selections.cron_jobs:
            continue
        if wanted.waiter.kind != Kind.GATE and kind_doubt(wanted.condition):
            continue  # the webhook's review already warns of this condition's kind, with the remedy
        if why := _outside_help_needed(pipeline, wanted, used):
            pipeline.warn(
                wanted.document, wanted.anchors[-1], [f"{wanted.waiter.id} waits for {wanted.name}, but {why}"]
            )
        elif why := _why_unjudged(pipeline, wanted):
            text = f"cannot judge {wanted.name}, for which {wanted.waiter.id} waits: {why}"
            pipeline.warn(wanted.document, wanted.anchors[-1], [text])


def contradictory(search: Search) -> None:
    """Warn of two conditions of one pod or gate that cannot be met at the same time."""
    earlier: dict[tuple[int, ObjectRef], list[Condition]] = defaultdict(list)
    for wanted in _conditions(search.pipeline):
        # Tell waiters apart by document, not by name: two hooks may share a name, as do a custom resource's templates.
        others = earlier[id(wanted.document), wanted.ref]
        for other in others:
            if exclude_each_other(other, wanted.condition):
                text = (
                    f"{wanted.waiter.id} waits for {wanted.name} to be both {other.wanted} and "
                    f"{wanted.condition.wanted}, which exclude each other: keep one of them"
                )
                if wanted.ref.kind == "Job" and wanted.waiter.kind != Kind.GATE:
                    text += f", or write ={FINISHED} for any end"
                search.pipeline.warn(wanted.document, wanted.anchors[-1], [text])
        others.append(wanted.condition)


def _conditions(pipeline: Pipeline) -> Iterator[_PlacedCondition]:
    """Yield the conditions of all gates and of all `wait-for`. Skip a gate's keys, which repeat its conditions."""
    for gate, spec in pipeline.objects.items():
        if not isinstance(spec, GateSpec) or gate.key:
            continue
        for condition in spec.conditions:
            ref = reference_of(condition, gate.namespace)
            document = pipeline.documents[gate]
            yield _PlacedCondition(gate, document, ("name", ref.name), ref, condition, bool(document.namespace))
    for workload in pipeline.workloads:
        for ref, condition in workload.conditions:
            yield _PlacedCondition(
                workload.ref, workload.document, (Annotation.WAIT_FOR,), ref, condition, workload.placed
            )


def _why_impossible(pipeline: Pipeline, wanted: _PlacedCondition) -> str:
    """Return why a condition can never be met, with the remedy, or ""."""
    ref, condition = wanted.ref, wanted.condition
    if isinstance(condition, JobSelector | StatusField):
        return ""
    if is_in_redis(condition):
        return _key_flaw(pipeline, ref) or _missing_key(pipeline, wanted) or _too_high(pipeline, wanted)
    if ref in pipeline.services and pipeline.services[ref].spec.get("type") == "ExternalName":
        return "an ExternalName never has endpoints: wait for a Job that connects to its address"
    if ref.kind == "Service" or ref not in pipeline.numbers:
        return ""
    workloads = [pipeline.workloads[index] for index in pipeline.numbers[ref]]
    if all(workload.document.is_generated for workload in workloads):
        return generated_name(ref)
    most_pods = max(workload.pods for workload in workloads)
    if ref.kind == "Job" and most_pods < (condition.value or 0):
        return f"that has {counted(most_pods, 'completion')}, not {condition.value}: lower the number, or leave it out"
    if (ref.kind, condition.wanted) == ("Pod", "Succeeded") and all(workload.endless for workload in workloads):
        return "a pod with restartPolicy Always never succeeds: use Never or OnFailure"
    return ""


def _key_flaw(pipeline: Pipeline, ref: ObjectRef) -> str:
    """Return a message if `ref` has a key although its object is not keyed. Else ""."""
    spec = pipeline.objects.get(ref.parent)
    if ref.key and spec is not None and not spec.keyed:
        return f"{ref.parent.id} is not keyed: leave out the key, or set keyed: true"
    return ""


def _missing_key(pipeline: Pipeline, wanted: _PlacedCondition) -> str:
    """Return a message if a gate's condition names a keyed object without a key. Else "".

    `runs.without_key` checks the keys of pods. A keyed gate passes its own key on to objects that open.
    """
    gate, spec = pipeline.objects.get(wanted.waiter), pipeline.objects.get(wanted.ref)
    if gate is None or spec is None or not spec.keyed or wanted.ref.key:
        return ""
    return "" if gate.keyed and Kind(wanted.ref.kind).opens else "that is keyed: give the condition a key"


def _too_high(pipeline: Pipeline, wanted: _PlacedCondition) -> str:
    """Return a message if a condition's number is more than its barrier or semaphore can count. Else ""."""
    spec, value = pipeline.objects.get(wanted.ref), wanted.condition.value or 0
    if isinstance(spec, BarrierSpec) and value > spec.expected:
        return f"that counts at most {counted(spec.expected, 'arrival')}, not {value}: lower the number"
    if isinstance(spec, BarrierSpec) and spec.cyclic and value == spec.expected:
        return f"that is cyclic, and counts from zero again at {value}: leave out the number"
    if isinstance(spec, SemaphoreSpec) and 0 < spec.permits < value:
        return f"that has {counted(spec.permits, 'permit')}, not {value}: lower the number"
    return ""


def _outside_help_needed(pipeline: Pipeline, wanted: _PlacedCondition, used: set[ObjectRef]) -> str:
    """Return what a person or a program outside the manifests must do for a condition; or nothing."""
    ref, state = wanted.ref, wanted.condition.wanted
    home = wanted.waiter.namespace
    if wanted.is_placed and pipeline.forbids_conditions(ref.namespace, home):
        return f"namespace {ref.namespace} does not allow that: add {home} to its annotation {GATES_FROM}"
    spec = pipeline.objects.get(ref)
    if isinstance(spec, SemaphoreSpec) and not spec.permits and state != "Paused":
        return "that has no permits: give it some"
    # `latches` checks barriers and gates. A program with unknown steps may use any object.
    if spec is None or isinstance(spec, BarrierSpec | GateSpec) or pipeline.opaque:
        return ""
    if state in _STATES_OF_USE and ref.parent not in used:
        return f"none of these manifests uses it, so it does not become {state}: add its user, or name another state"
    return ""


def _why_unjudged(pipeline: Pipeline, wanted: _PlacedCondition) -> str:
    """Return why the manifests do not show whether a condition can be met, or ""."""
    ref, minimum = wanted.ref, wanted.condition.value or 0
    if why := pipeline.selections.gaps.get((wanted.waiter, ref)) or pipeline.why_unjudged(ref):
        return why
    if isinstance(wanted.condition, StatusField):
        return "only a cluster has its status"
    if not minimum:
        return ""
    workloads = (pipeline.workloads[index] for index in pipeline.numbers.get(ref, ()))
    servers = [workload for workload in workloads if workload.endless]
    if servers and sum(server.pods for server in servers) < minimum:
        return f"these manifests do not give it {minimum} pods"
    return ""
