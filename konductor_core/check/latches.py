"""Answers which waits never end: those for missing objects, for too few arrivals, and in a circle.

A *latch* is an object that opens: a barrier, gate, wait group or Once. A *step* is one thing that a pod does with an
object. A search adds the objects that it reports to `search.explained`, and later searches leave them out. A *key* is
one of the independent copies of a keyed object. An *opaque* program has unknown steps, and so may use any object.

- Missing objects: each name in a step or a gate is looked up in the manifests.
- Too few arrivals: they are counted as if no pod ever had to wait. A barrier with `expected: 3`, where only a Job with
  two completions arrives, cannot open even then.
- Circles: `Reach` shows where each workload is stuck, which gives a graph of what waits for what. If Job `a` waits for
  barrier `x`, where only `b` arrives, and `b` waits for `job/a`, that graph has the cycle a, x, b, a.
"""

from collections import defaultdict
from functools import cache
from typing import TYPE_CHECKING, Final

from konductor_core.check.commands import PROGRAM
from konductor_core.check.dependencies import awaited_by_pods
from konductor_core.check.findings import cycle_from, finding, only_cycles
from konductor_core.check.reach import cap, share
from konductor_core.conditions.evaluate import reference_of, references
from konductor_core.explain.live.sentences import counted, named
from konductor_core.models import BarrierSpec, GateSpec
from konductor_core.pods.annotations import Annotation
from konductor_core.values.identity import Kind
from konductor_core.values.similar import kind_advice, similar_object

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.reach import Reach
    from konductor_core.check.steps import PodStep
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "VERBS",
    "awaited_objects",
    "cycles",
    "generated_name",
    "missing_graph",
    "refused",
    "too_few_arrivals",
    "undefined",
    "unopened",
]

VERBS: Final = {
    "wait": "waits for",
    "acquire": "acquires",
    "arrive": "arrives at",
    "open": "uses",
    "pause": "pauses",
    "delay": "pauses",
    "resume": "resumes",
}
"""The words for each verb of a step in a message. Steps with other verbs are not checked for missing objects."""
_MAX_GUESSED_NAMES = 20
"""The most unknown names for which a similar one is looked for. Each takes a comparison with all names."""


def refused(search: Search) -> Iterator[Finding]:
    """Find calls that koncli refuses, and keys with a typo."""
    yield from (finding(document, (anchor,), text) for document, anchor, text in search.pipeline.typos)
    for workload in search.pipeline.workloads:
        for step in workload.steps:
            if step.verb == "refused":
                text = f"koncli refuses a call of {workload.ref.id}: {step.reason}"
                yield finding(workload.document, (PROGRAM,), text, certain=step.is_unconditional)


def undefined(search: Search) -> Iterator[Finding]:
    """Find names of objects that no manifest defines."""
    pipeline = search.pipeline
    known = pipeline.known | pipeline.services.keys()
    reported_earlier = set(search.explained)
    awaited = awaited_objects(pipeline)
    generated = {workload.ref for workload in pipeline.workloads if workload.document.is_generated}
    namespaces_by_name = _namespaces_by_name(pipeline)

    @cache  # many pods may use one missing object
    def describe_undefined(ref: ObjectRef, home: str, *, with_guess: bool) -> str:
        return _describe_undefined(ref, home, known if with_guess else (), generated)

    def describe(ref: ObjectRef, home: str, *, is_acquired: bool = False) -> str:
        hosts = namespaces_by_name.get(ref.parent._replace(namespace=""))
        if is_acquired and hosts:
            return _describe_in_other_namespace(ref, home, hosts)
        return describe_undefined(ref, home, with_guess=len(search.explained) <= _MAX_GUESSED_NAMES)

    # The names in the steps of pods.
    for workload in pipeline.workloads:
        for step, ref in _used_objects(workload):
            if _is_missing(pipeline, ref, known) and ref not in reported_earlier:
                search.explained.add(ref)
                description = describe(ref, workload.ref.namespace, is_acquired=step.verb == "acquire")
                text = f"{workload.ref.id} {VERBS[step.verb]} {description}"
                # A script may skip its call, and an arrival at the pod's end does not hold the pod up.
                stops_pod = step.is_unconditional and not step.on
                yield finding(workload.document, step.anchors_for(ref), text, certain=stops_pod)

    # The names in the conditions of gates.
    gates = {ref: spec for ref, spec in pipeline.objects.items() if isinstance(spec, GateSpec)}
    for gate, spec in gates.items():
        for ref in references(spec, gate.namespace):
            # A pod may exist without a manifest of its name, because a Job's pods get random names.
            if _is_missing(pipeline, ref, known) and ref.kind != "Pod":
                search.explained |= {ref, gate}
                text = f"{gate.id} waits for {describe(ref, gate.namespace)}"
                yield finding(pipeline.documents[gate], ("name", ref.name), text, certain=gate in awaited)


def _namespaces_by_name(pipeline: Pipeline) -> dict[ObjectRef, list[str]]:
    """Map each reference without its namespace to the namespaces in which the manifests define such an object."""
    namespaces: dict[ObjectRef, list[str]] = defaultdict(list)
    for ref in pipeline.known:
        namespaces[ref._replace(namespace="")].append(ref.namespace)
    return namespaces


def _used_objects(workload: Workload) -> Iterator[tuple[PodStep, ObjectRef]]:
    """Yield each step that needs existing objects, with each of those objects."""
    for step in workload.steps:
        if step.verb in VERBS:
            for ref in step.objects:
                yield step, ref


def generated_name(ref: ObjectRef) -> str:
    """Return why no condition can name a workload that has only a `generateName`, and the remedy."""
    selector = ", or select it in wait-for as in job[LABEL=VALUE]:1" if ref.kind == "Job" else ""
    return f"generateName gives that another name: use metadata.name{selector}"


def _is_missing(pipeline: Pipeline, ref: ObjectRef, known: Collection[ObjectRef]) -> bool:
    """Return whether the manifests should define an object, but do not. They need not for a foreign namespace."""
    return ref.parent not in known and ref.namespace in pipeline.known_namespaces and not pipeline.why_unjudged(ref)


def _describe_undefined(ref: ObjectRef, home: str, known: Collection[ObjectRef], generated: set[ObjectRef]) -> str:
    """Return the end of a finding about a missing object: `mutex/x, which no manifest defines: add its manifest`.

    Names are given as seen from the namespace `home`. `generated` has the workloads with only a `generateName`.
    """
    if ref._replace(name=f"{ref.name}-") in generated:
        return f"{ref.relative_to(home)}, but {generated_name(ref)}"
    if advice := kind_advice(ref):
        return f"{ref.relative_to(home)}, which no manifest defines: {advice}"
    is_konductor_kind = ref.kind in set(Kind)  # a gate may also name workloads
    guess = similar_object(ref, [other for other in known if (other.kind in set(Kind)) == is_konductor_kind])
    remedy = f"did you mean {guess.relative_to(home)}?" if guess else "add its manifest"
    if ref.kind == "Job" and guess and guess.kind == "CronJob":
        remedy = f"the Jobs of {guess.relative_to(home)} have other names, so write {guess.relative_to(home)}"
    return f"{ref.relative_to(home)}, which no manifest defines: {remedy}"


def _describe_in_other_namespace(ref: ObjectRef, home: str, hosts: list[str]) -> str:
    """Return the end of a finding about a lock that only the namespaces `hosts` define."""
    remedy = f"name that with {Annotation.ACQUIRE_NAMESPACE}, or with -n"
    return f"{ref.relative_to(home)}, which no manifest defines there: it is in namespace {min(hosts)}: {remedy}"


def awaited_objects(pipeline: Pipeline) -> set[ObjectRef]:
    """Return the objects that pods wait for, directly or through gates."""
    awaited = awaited_by_pods(pipeline)
    pending = list(awaited)
    while pending:
        gate = pending.pop()
        spec = pipeline.objects.get(gate)
        new_refs = {*references(spec, gate.namespace)} - awaited if isinstance(spec, GateSpec) else set()
        awaited |= new_refs
        pending += new_refs
    return awaited


def too_few_arrivals(search: Search) -> Iterator[Finding]:
    """Find barriers that expect more arrivals than all workloads together can bring."""
    pipeline = search.pipeline
    awaited = awaited_objects(pipeline)
    without_waits = search.reach(opened={*pipeline.objects, *awaited})
    wrong_keys = _WrongKeys(pipeline)
    for ref, spec in pipeline.objects.items():
        # A program with unknown steps that is given the barrier's name may arrive any number of times.
        if not isinstance(spec, BarrierSpec) or ref in search.explained or pipeline.names(ref):
            continue
        count = without_waits.arrivals(ref)
        is_unused = not count and ref not in awaited
        if count >= spec.needed or is_unused:
            continue
        search.explained.add(ref)
        pods_by_name = {
            pipeline.workloads[index].ref.relative_to(ref.namespace): without_waits.pods(index, step_index)
            for index, step_index in pipeline.sources[ref]
        }
        names = named([f"{name} ({pods})" if pods > 1 else name for name, pods in pods_by_name.items()])
        brought = f"{count} can arrive: {names}" if count else "none of these manifests arrives there"
        may_get_unseen_arrivals = not count and bool(pipeline.opaque)
        certain = ref in awaited and not may_get_unseen_arrivals
        wrong_key = wrong_keys.finding(ref, certain=certain) if ref.key and not count else None
        if wrong_key:
            yield wrong_key
            continue
        yield finding(
            pipeline.documents[ref],
            ("expected",),
            f"{ref.id} expects {counted(spec.needed, 'arrival')}, and {brought}",
            certain=certain,
        )


class _WrongKeys:
    """Finds waits for a key of a barrier, when all arrivals are at other keys.

    If a pod waits for `barrier/b/eu`, and all arrive at `barrier/b/us`, the mistake is in the key, not in `expected`.
    """

    def __init__(self, pipeline: Pipeline) -> None:
        self._used = {key for key, sources in pipeline.sources.items() if sources}
        self._used_by_barrier: dict[ObjectRef, list[str]] = defaultdict(list)
        for key in sorted(self._used, key=lambda key: key.id):
            self._used_by_barrier[key.parent].append(key.id)
        self._first_waits: dict[ObjectRef, tuple[Workload, PodStep]] = {}
        for workload in pipeline.workloads:
            for step in workload.steps:
                if step.verb == "wait":
                    self._first_waits.setdefault(step.ref, (workload, step))

    def finding(self, ref: ObjectRef, *, certain: bool) -> Finding | None:
        """Return a finding at the first wait for a key, if that key is wrong. Else None."""
        used_keys = self._used_by_barrier.get(ref.parent)
        if not used_keys or ref in self._used or ref not in self._first_waits:
            return None
        workload, step = self._first_waits[ref]
        text = f"{workload.ref.id} waits for {workload.name_of(ref)}, and none of these manifests arrives there"
        text += f": they arrive at {named(used_keys)}"
        return finding(workload.document, step.anchors_for(ref), text, certain=certain)


def unopened(search: Search) -> Iterator[Finding]:
    """Find wait groups that get no member, and Once objects that are never run."""
    pipeline = search.pipeline
    onces_and_groups = {ref for ref in pipeline.objects if ref.kind in {Kind.ONCE, Kind.WAITGROUP}}
    without_waits = search.reach(opened={*pipeline.objects, *awaited_objects(pipeline)} - onces_and_groups)
    for workload in pipeline.workloads:
        for step in workload.steps:
            if step.condition and step.condition.wanted != "Done":  # no other state needs the object to open
                continue
            if step.verb == "wait" and step.ref not in without_waits.opened and step.ref not in search.explained:
                search.explained.add(step.ref)
                what = "runs it" if step.ref.kind == Kind.ONCE else "adds a member to it"
                text = f"{workload.ref.id} waits for {workload.name_of(step.ref)}, and none of these manifests {what}"
                yield finding(workload.document, (step.anchor,), text, certain=step.is_unconditional)


def cycles(search: Search) -> Iterator[Finding]:
    """Find workloads that wait for each other or for themselves."""
    reach = search.reach()
    graph = only_cycles(missing_graph(search.pipeline, reach))
    reported: set[ObjectRef] = set()
    for index, workload in enumerate(search.pipeline.workloads):
        is_stuck = reach.done[index] < workload.ready
        if not is_stuck or reported.issuperset(graph.get(workload.ref, ())):
            continue
        cycle = cycle_from(workload.ref, graph).cycle  # it begins and ends with the workload
        if not cycle or reported & {*cycle}:
            continue
        reported |= {*cycle}
        step = reach.stuck_at(index)
        text = f"{workload.ref.id} waits for " + ", which waits for ".join(map(workload.name_of, cycle[1:]))
        spec = search.pipeline.objects.get(step.ref)
        if len(cycle) == 3 and isinstance(spec, BarrierSpec):  # the workload, a barrier, and the workload again
            possible = f"{reach.arrivals(step.ref)} can arrive before it opens: {workload.ref.id} waits for it itself"
            text = f"{workload.name_of(step.ref)} expects {counted(spec.needed, 'arrival')}, and {possible}"
            text += _namespace_limit_remedy(search.pipeline, workload, reach.done[index])
        yield finding(workload.document, (step.anchor,), text)


def _namespace_limit_remedy(pipeline: Pipeline, workload: Workload, step_index: int) -> str:
    """Return `and holds semaphore/s, which has 2 for each namespace: raise maxPerNamespace`, to end a finding.

    Return "" unless a semaphore's `maxPerNamespace` keeps some of the pods from getting to the step.
    """
    for step in workload.steps[:step_index]:
        for ref, permits in step.acquired.items():
            limit = cap(pipeline, ref)
            if limit and share(pipeline, ref) < workload.at_once * permits:
                lock = workload.name_of(ref)
                return f" and holds {lock}, which has {limit} for each namespace: raise maxPerNamespace"
    return ""


def missing_graph(pipeline: Pipeline, reach: Reach) -> dict[ObjectRef, list[ObjectRef]]:
    """Map each workload that is stuck to what it waits for, and each closed latch to what it misses."""
    graph: dict[ObjectRef, list[ObjectRef]] = defaultdict(list)
    for index, workload in enumerate(pipeline.workloads):
        if reach.done[index] < workload.ready:
            graph[workload.ref] += [ref for ref in reach.stuck_at(index).objects if ref not in reach.opened]
            for step_index, step in enumerate(workload.steps):
                if step.verb in {"arrive", "open"} and reach.pods(index, step_index) < workload.pods:
                    graph[step.ref].append(workload.ref)
    for ref, spec in pipeline.objects.items():
        if isinstance(spec, GateSpec):
            graph[ref] += [
                reference_of(condition, ref.namespace)
                for condition in spec.conditions
                if not reach.meets(condition, ref.namespace)
            ]
    for service in pipeline.services:
        graph[service] += [pipeline.workloads[index].ref for index in pipeline.behind(service)]
    return graph
