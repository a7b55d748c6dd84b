"""Answers which requests for a lock are never granted, or are not granted in some order of events.

A *step* is one thing that a pod does with an object, such as an acquire. An *endless* workload, such as a Deployment,
has pods that never end. Workloads are identified by their index in `Pipeline.workloads`. A search adds the objects that
it reports to `search.explained`, and later searches leave them out. There are three methods:

- Count permits. A StatefulSet with two replicas that keep `mutex/db` needs two permits, and the mutex has one.
- Try one order of events with `Search.trial`. Job `a` holds `mutex/db` while it waits for a barrier, where Job `b`
  arrives after it has had `mutex/db`. If `a` gets the mutex first, neither finishes.
- Look for a cycle in the order of acquires. One pod takes `mutex/x` and then `mutex/y`, and another does the reverse.

The module also finds waits that `activeDeadlineSeconds` cuts short.

A lock's `capacity` is the number of permits that can be held at once, its `cap` is its `maxPerNamespace`, and its
`share` is what one namespace can hold. A workload's `ready` is the number of steps that a pod must do: those before its
app starts if it is endless, else all. Its `needed` is the number of ready pods with which it is available.
"""

from collections import defaultdict
from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.check.documents import items_in
from konductor_core.check.findings import cycle_from, finding, only_cycles
from konductor_core.check.holds import members_of_holds, orders_in_holds
from konductor_core.check.reach import cap, capacity, largest, share
from konductor_core.explain.live.sentences import named
from konductor_core.models import SemaphoreSpec
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.parsed_annotations import WHEN_READY
from konductor_core.values.durations import to_text
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from konductor_core.check.dependencies import Node
    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.steps import PodStep
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "cut_short",
    "held_forever",
    "held_in_other_orders",
    "held_while_waiting",
    "never_resumed",
    "standby_replicas",
    "too_few_permits",
    "unfinished_rollouts",
    "unlimited_starts",
]


class _Request(NamedTuple):
    """An acquire of one lock by the pods of the workload at `workload_index`."""

    workload_index: int
    step_index: int
    step: PodStep
    permits: int


def too_few_permits(search: Search) -> Iterator[Finding]:
    """Find requests for more permits than the object has, in all or for each namespace."""
    for workload in search.pipeline.workloads:
        for _, step, ref, permits in _acquires(workload):
            most = largest(search.pipeline, ref)
            if ref not in search.explained and permits > most:
                search.explained.add(ref)
                has = f"has {most}" if most else "is paused: it has no permits"
                if cap(search.pipeline, ref):
                    has += " for each namespace: ask for fewer, or raise maxPerNamespace"
                wants = f"{permits} permits" if permits > 1 else "a permit"
                text = f"{workload.ref.id} asks for {wants} of {workload.name_of(ref)}, which {has}"
                yield finding(workload.document, step.anchors_for(ref), text, certain=step.is_unconditional)


def never_resumed(search: Search) -> Iterator[Finding]:
    """Find pauses without an end of objects that pods acquire, if no pod resumes them."""
    workloads = search.pipeline.workloads
    steps = [(workload, step) for workload in workloads for step in workload.steps if step.verb in {"pause", "resume"}]
    if not steps:
        return
    resumed = {step.ref for _, step in steps if step.verb == "resume"}
    acquired = {ref for workload in workloads for _, _, ref, _ in _acquires(workload)}
    acquired |= {ref.parent for ref in acquired}  # a pause of a keyed object stops all its keys
    for workload, step in steps:
        if step.ref in acquired and step.ref not in resumed:  # so this step is a pause
            text = f"{workload.ref.id} pauses {workload.name_of(step.ref)}, and no pod resumes it: add --for"
            yield finding(workload.document, ("pause",), text, certain=False)


def _acquires(workload: Workload) -> Iterator[tuple[int, PodStep, ObjectRef, int]]:
    """Yield the step's index, the step, the object and the permits for each object that the pods acquire."""
    for step_index, step in enumerate(workload.steps):
        for ref, permits in step.acquired.items():
            yield step_index, step, ref, permits


def held_forever(search: Search) -> Iterator[Finding]:
    """Find permits that an endless workload holds, and that others need."""
    holders_by_lock: dict[ObjectRef, list[_Request]] = defaultdict(list)
    requests: dict[ObjectRef, list[_Request]] = defaultdict(list)
    workloads = search.pipeline.workloads
    for index, workload in enumerate(workloads):
        for step_index, step, ref, permits in _acquires(workload):
            requests[ref].append(_Request(index, step_index, step, permits))
            if _each_pod_keeps(workload, step_index, step, ref) and ref not in search.explained:
                holders_by_lock[ref].append(_Request(index, step_index, step, permits))
    for ref, holders in holders_by_lock.items():
        needed = {index: permits for index, step_index, _, permits in holders if step_index < workloads[index].ready}
        if findings := list(_more_holders_than_permits(search, ref, needed)):
            search.explained.add(ref)
            yield from findings
            continue
        for index, permits in needed.items():
            yield from _kept_from_new_pods(search, ref, workloads[index], permits)
        most_asked = max(request.permits for request in requests[ref])
        for holder in holders:
            if most_asked > share(search.pipeline, ref) - _taken(search.pipeline, ref, holder):
                yield from _kept_from_others(search, ref, holder, requests[ref])


def _taken(pipeline: Pipeline, ref: ObjectRef, holder: _Request) -> int:
    """Return how many permits of a lock all pods of an endless workload take."""
    pods = pipeline.workloads[holder.workload_index].pods
    return min(pods, share(pipeline, ref) // holder.permits) * holder.permits


def _each_pod_keeps(workload: Workload, step_index: int, step: PodStep, ref: ObjectRef) -> bool:
    """Return whether each pod surely takes permits of its own in a step, and keeps them while its app runs."""
    return workload.keeps(ref, step_index) and step.is_unconditional and not step.shared


def _more_holders_than_permits(search: Search, ref: ObjectRef, needed: Mapping[int, int]) -> Iterator[Finding]:
    """Find workloads that need more permits to be available than there are, in all or for their namespace.

    `needed` has the permits that each pod of a workload takes.
    """
    pipeline = search.pipeline
    holders = [(pipeline.workloads[index], permits) for index, permits in needed.items()]
    # Each limit has the holders that count against it, its permits, and the end of the finding.
    limits = [(holders, capacity(pipeline, ref), "it cannot be granted to all of them")]
    if max_per_namespace := cap(pipeline, ref):
        why = f"it has {max_per_namespace} for each namespace: run fewer, or raise maxPerNamespace"
        groups: dict[str, list[tuple[Workload, int]]] = defaultdict(list)
        for workload, permits in holders:
            groups[workload.ref.namespace].append((workload, permits))
        limits += [(group, share(pipeline, ref), why) for group in groups.values()]
    for group, limit, why in limits:
        if sum(workload.needed * permits for workload, permits in group) > limit:
            workloads = [workload for workload, _ in group]
            first = workloads[0]
            names = " and ".join(_describe_needed_pods(workload, first.name_of(workload.ref)) for workload in workloads)
            text = f"{names} hold {first.name_of(ref)} as long as they run, and {why}"
            if ref.kind == Kind.LEASE:
                text += f"; to elect a leader, {_exec_remedy(ref)}"
            yield finding(first.document, first.anchors_for(ref), text + _scope_remedy(ref, *workloads))


def unfinished_rollouts(search: Search) -> None:
    """Warn of Deployments that are available although some replicas wait for a lock for ever."""
    for workload, step, text in standby_replicas(search.pipeline):
        search.pipeline.warn(workload.document, step.anchor, [text])


def unlimited_starts(search: Search) -> None:
    """Warn of a lock that a pod which never becomes ready would keep for ever."""
    for workload in search.pipeline.workloads:
        if not workload.requested.releases_when_ready:
            continue
        for acquire in workload.requested.acquires:
            ref = acquire.ref(workload.ref.namespace).parent
            spec = search.pipeline.objects.get(ref)
            if isinstance(spec, SemaphoreSpec) and spec.window_ms:  # its permits come back after the window
                continue
            if spec is not None and not getattr(spec, "max_hold_ms", None):
                text = (
                    f"{workload.ref.id} holds {workload.name_of(ref)} until it is ready, so a pod that hangs keeps "
                    f"others from starting: give {workload.name_of(ref)} a maxHold"
                )
                search.pipeline.warn(workload.document, Annotation.EARLY_RELEASE, [text])


def standby_replicas(pipeline: Pipeline) -> Iterator[tuple[Workload, PodStep, str]]:
    """Find each Deployment that is available although some replicas wait for ever. Yield it, its step and a warning.

    `held_forever` reports a Deployment that does not even become available.
    """
    for workload in pipeline.workloads:
        for step_index, step, ref, permits in _acquires(workload):
            is_before_app = step_index < workload.ready
            if not is_before_app or not _each_pod_keeps(workload, step_index, step, ref):
                continue
            together = share(pipeline, ref) // permits
            if workload.ref.kind == "Deployment" and together and workload.needed <= together < workload.pods:
                text = (
                    f"the rollout of {workload.ref.id} never completes, because only {together} of its {workload.pods} "
                    f"replicas can get {workload.name_of(ref)} and become ready: {_exec_remedy(ref, permits)}"
                )
                yield workload, step, text


def _exec_remedy(ref: ObjectRef, permits: int = 1) -> str:
    """Return the advice to use `koncli exec`, with which replicas can be ready while they wait."""
    amount = f"={permits}" if ref.kind == Kind.SEMAPHORE else ""
    return f"run the app under `koncli exec --{ref.kind.lower()} {ref.target}{amount}` instead"


def _scope_remedy(ref: ObjectRef, *holders: Workload) -> str:
    """Return the advice to release a lock once the pod has started, as the end of a finding.

    Return "" unless a holder takes the lock by annotations, and has init containers or a readiness probe.
    """
    for holder in holders:
        if all(lock.ref(holder.ref.namespace) != ref for lock in holder.requested.acquires):
            continue
        if holder.has_init_work:
            also = "" if holder.requested.sidecar else f", and leave out {Annotation.SIDECAR}"
            return f"; if only init containers need it, list just those in {Annotation.ACQUIRE_FOR}{also}"
        # This asks whether to recommend a release at readiness, and does so only for an app with a readinessProbe.
        # The webhook's `_has_probe` asks whether a pod that already releases then needs a warning. It also accepts an
        # app's startupProbe or a native sidecar's readinessProbe, so following this advice never causes that warning.
        apps = items_in(holder.pod_spec, "containers")
        if ref.kind != Kind.LEASE and any(app.get("readinessProbe") for app in apps):  # a Lease elects a leader
            return f"; if only the start needs it, add {Annotation.EARLY_RELEASE}: {WHEN_READY}"
    return ""


def _describe_needed_pods(workload: Workload, name: str) -> str:
    return f"{workload.needed} pods of {name}" if workload.needed > 1 else name


def _kept_from_new_pods(search: Search, ref: ObjectRef, workload: Workload, permits: int) -> Iterator[Finding]:
    """Find a Deployment whose updates stand still: its old pods hold all permits until new ones are ready."""
    together = share(search.pipeline, ref) // permits
    if workload.overlapping and together <= workload.needed:
        text = (
            f"{workload.ref.id} cannot be updated: its new pods wait for {workload.name_of(ref)}, which the old ones "
            f"hold until new ones are ready: set maxUnavailable to {workload.pods - together + 1}"
        )
        yield finding(workload.document, workload.anchors_for(ref), text + _scope_remedy(ref, workload), certain=False)


def _kept_from_others(
    search: Search, ref: ObjectRef, held: _Request, requests: Sequence[_Request]
) -> Iterator[Finding]:
    """Find the workloads whose `requests` for a lock get no permit once an endless workload has what is `held`."""
    index, step_index, _, permits = held
    holder = search.pipeline.workloads[index]
    total = capacity(search.pipeline, ref)
    namespace_share = share(search.pipeline, ref)
    taken = _taken(search.pipeline, ref, held)

    def describe_holder(seen_by: Workload) -> str:
        return f"{seen_by.name_of(holder.ref)} holds {seen_by.name_of(ref)} as long as it runs"

    racing: list[Workload] = []  # these get their permits only if they ask before the holder's pods
    for other, other_step_index, step, asked in requests:
        workload = search.pipeline.workloads[other]
        limit = namespace_share if workload.ref.namespace == holder.ref.namespace else total
        if other == index or asked <= limit - taken:
            continue
        if _stops_before(search, index, step_index, other, (other_step_index, workload.pods - 1)):
            continue  # the holder starts only when all of these pods have had their turn
        # If one pod of the holder leaves too little, and this workload can ask only after that pod, it never wins.
        if asked > limit - permits and _stops_before(search, other, other_step_index, index, (step_index, 0)):
            text = f"{describe_holder(workload)}, and {workload.ref.id} needs it after that has started"
            text += _scope_remedy(ref, holder)
            yield finding(workload.document, workload.anchors_for(ref), text, certain=step.is_unconditional)
        else:
            racing.append(workload)
    if racing:
        first = racing[0]
        names = list(dict.fromkeys(first.name_of(workload.ref) for workload in racing))
        verb = "needs" if len(names) == 1 else "need"
        text = f"{describe_holder(first)}, and {named(names)} {verb} it, too"
        yield finding(first.document, first.anchors_for(ref), text + _scope_remedy(ref, holder), certain=False)


def _stops_before(search: Search, index: int, step_index: int, other: int, passing: tuple[int, int]) -> bool:
    """Return whether a workload cannot get to a step while the workload `other` is held back.

    `passing` is the index of a step of `other`, and the most pods that get past that step.
    """
    # Trials are limited, so none is spent on a first step, or on a workload that does not depend on the other.
    if step_index == 0:
        return False
    may_depend = index in search.dependents(other)
    reach = search.trial(passing={other: passing}) if may_depend else search.unhindered
    return reach.done[index] < step_index


def held_while_waiting(search: Search) -> Iterator[Finding]:
    """Find permits that pods hold while they wait for others that need them first."""
    best_order = search.unhindered
    # For each lock and each number of permits, the workloads that ask for that many.
    acquirers: dict[ObjectRef, dict[int, set[int]]] = defaultdict(lambda: defaultdict(set))
    for index, workload in enumerate(search.pipeline.workloads):
        for _, _, ref, permits in _acquires(workload):
            acquirers[ref][permits].add(index)

    @cache
    def dependents_of_acquirers(lock: ObjectRef, asked: int) -> set[Node]:
        return search.dependencies.affected_by(acquirers[lock][asked])

    def is_in_the_way(index: int, awaited: ObjectRef, lock: ObjectRef, held_permits: int) -> bool:
        """Return whether the held permits may stop another workload on which the awaited object depends."""
        permits_left = share(search.pipeline, lock) - held_permits
        return any(
            asked > permits_left and indexes != {index} and awaited in dependents_of_acquirers(lock, asked)
            for asked, indexes in acquirers[lock].items()
        )

    # Workloads with the same barrier in `hold-until` share their permits, and do not keep them from each other.
    partners = {index: members.keys() for members in members_of_holds(search.pipeline).values() for index in members}
    for index, workload in enumerate(search.pipeline.workloads):
        for step_index, step, held in _steps_while_holding(workload):
            in_the_way = (is_in_the_way(index, step.ref, lock, permits) for lock, permits in held.items())
            if step.verb != "wait" or not any(in_the_way):
                continue
            if best_order.done[index] <= step_index:  # it is stuck in any order, for another reason
                continue
            while_held = search.trial(taken=(index, held), partners=partners.get(index, ()))
            if while_held.done[index] <= step_index:
                names = " and ".join(map(workload.name_of, held))
                awaited = workload.name_of(step.ref)
                text = f"{workload.ref.id} holds {names} while it waits for {awaited}, for which others need it"
                yield finding(workload.document, (step.anchor,), text, certain=False)


def held_in_other_orders(search: Search) -> Iterator[Finding]:
    """Find locks that workloads acquire one after the other, in different orders."""
    # Build a graph from each lock to those that are acquired while it is held.
    acquired_after: dict[ObjectRef, list[ObjectRef]] = defaultdict(list)
    first_places: dict[ObjectRef, tuple[Workload, PodStep]] = {}
    workloads = search.pipeline.workloads
    orders_in_pods = (
        (index, step, held)
        for index, workload in enumerate(workloads)
        for _, step, held in _steps_while_holding(workload)
    )
    for index, step, held in (*orders_in_pods, *orders_in_holds(search)):
        if step.verb != "acquire":
            continue
        for ref in held:
            acquired_after[ref] += [lock for lock in step.objects if lock not in held]
            first_places.setdefault(ref, (workloads[index], step))

    # Report each cycle once.
    graph = only_cycles(acquired_after)
    reported = set(search.explained)
    for ref, (workload, step) in first_places.items():
        cycle = cycle_from(ref, graph).cycle  # it begins and ends with `ref`
        if cycle and not reported & {*cycle}:
            reported |= {*cycle}
            names = ", then ".join(map(workload.name_of, cycle[:-1]))
            text = f"{workload.ref.id} acquires {names}, and another workload does so in another order"
            yield finding(workload.document, (step.anchor,), text, certain=False)


def _steps_while_holding(workload: Workload) -> Iterator[tuple[int, PodStep, dict[ObjectRef, int]]]:
    """Yield each step that may block while the pod holds permits: its index, the step, and the held permits."""
    held: dict[ObjectRef, int] = {}
    for step_index, step in enumerate(workload.steps[: workload.ready]):
        if step.verb == "release":
            held = {ref: permits for ref, permits in held.items() if ref not in step.objects}
        elif step.blocks and step.is_unconditional:
            if held:
                yield step_index, step, held
            if step.verb == "acquire":
                held = {**held, **step.objects}


def cut_short(search: Search) -> Iterator[Finding]:
    """Find waits whose timeouts add up to more than the deadline of the pod or its Job."""
    for workload in search.pipeline.workloads:
        waits = [
            step
            for step in workload.steps[: workload.ready]
            if step.blocks and step.is_unconditional and step.timeout_ms
        ]
        # Leave out `wait-for`: a pod's deadline does not run during it, and its timeout ends only a CronJob's pod.
        waits = [step for step in waits if not step.condition]
        total = sum(step.timeout_ms or 0 for step in waits)
        if workload.deadline_ms is not None and total > workload.deadline_ms:
            names = ", ".join(workload.name_of(ref) for step in waits for ref in step.objects)
            limit = f"activeDeadlineSeconds ends it after {to_text(workload.deadline_ms)}"
            text = f"{workload.ref.id} may wait {to_text(total)} for {names}, but {limit}"
            yield finding(workload.document, ("activeDeadlineSeconds",), text, certain=False)
