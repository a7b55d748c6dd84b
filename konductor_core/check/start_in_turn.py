"""Answers whether pods that start in turn can keep a lock from an app that they need. Does no I/O.

Pods *start in turn* if each holds a lock until it is ready. `web` has `early-release: ready` and
`wait-for: service/api`, and both apps take one mutex. When both restart, the new pod of `web` passes `wait-for` because
the old `api` still serves, and takes the mutex. The new `api` queues behind it. If `web` becomes ready only while `api`
serves, both stay down.

The method follows `wait-for` from each such workload to the apps that it needs, and notes the locks that they share. It
then adds up the permits that the waiting workloads can ask for, and tests whether enough are left for one pod of the
app. A workload's *number* is its index in `Pipeline.workloads`.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.check.documents import mapping_in, whole_in
from konductor_core.check.findings import finding
from konductor_core.check.reach import capacity, share
from konductor_core.pods.annotations import Annotation
from konductor_core.values.identity import Kind
from konductor_core.values.names import COUNT_MAX

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["locks_of_awaited_apps"]


class _Rival(NamedTuple):
    """A workload that starts in turn under the lock of an app that it waits for."""

    workload: Workload
    awaited: ObjectRef
    """The Service or workload in its `wait-for` that leads to the app."""
    permits: int
    """The permits that each of its pods takes."""
    pods: int
    """How many of its pods can ask for the lock at the same time."""


def locks_of_awaited_apps(search: Search) -> Iterator[Finding]:
    """Warn of pods that can take all permits that an awaited app needs. In a whole release, that is a finding."""
    pipeline = search.pipeline
    for (app_number, lock), rivals in _rivals_by_app_and_lock(search).items():
        app = pipeline.workloads[app_number]
        if not _can_lock_out(pipeline, rivals, app, lock):
            continue
        for waiter, awaited, *_ in rivals:
            text = (
                f"{waiter.ref.id} holds {waiter.name_of(lock)} until it is ready, and waits for "
                f"{waiter.name_of(awaited)}, but the pods of {waiter.name_of(app.ref)} need that lock to start, so "
                "after a restart of both, each may wait for the other: give each app a lock of its own"
            )
            if pipeline.is_whole:
                yield finding(waiter.document, (Annotation.WAIT_FOR,), text, certain=False)
            else:
                pipeline.warn(waiter.document, Annotation.WAIT_FOR, [text])


def _rivals_by_app_and_lock(search: Search) -> dict[tuple[int, ObjectRef], list[_Rival]]:
    """Return the rivals of each app, by the number of the app's workload and by the lock."""
    workloads = search.pipeline.workloads
    starters = _starters(search.pipeline)
    scarce_locks = _scarce_locks(search.pipeline, starters) - search.explained
    rivals = defaultdict(list)
    for number, requests in starters.items():
        if all(lock not in scarce_locks for lock, _ in requests):
            continue
        for app_number, awaited in _awaited_apps(search, workloads[number]).items():
            if app_number == number:  # `latches.cycles` reports that
                continue
            app_permits = _permits_to_start(workloads[app_number])
            for lock, starter in requests:
                if lock in app_permits and lock in scarce_locks:
                    rivals[app_number, lock].append(starter._replace(awaited=awaited))
    return rivals


def _starters(pipeline: Pipeline) -> dict[int, list[tuple[ObjectRef, _Rival]]]:
    """Return the number of each workload that starts in turn, with each of its locks and itself as a rival for it."""
    most_replicas = _autoscaled_replicas(pipeline)
    starters = {}
    for number, workload in enumerate(pipeline.workloads):
        if workload.requested.releases_when_ready and workload.at_once:
            pods = _starting_pods(workload, most_replicas)
            starters[number] = [
                (acquire.ref(workload.ref.namespace), _Rival(workload, workload.ref, acquire.permits, pods))
                for acquire in workload.requested.acquires
            ]
    return starters


def _scarce_locks(pipeline: Pipeline, starters: Mapping[int, list[tuple[ObjectRef, _Rival]]]) -> set[ObjectRef]:
    """Return the locks that all `starters` together can keep from another app, whatever they wait for."""
    rivals_by_lock: dict[ObjectRef, list[_Rival]] = defaultdict(list)
    for requests in starters.values():
        for lock, rival in requests:
            rivals_by_lock[lock].append(rival)
    # Apps of one namespace that need the same permits of a lock have the same answer.
    apps: dict[tuple[ObjectRef, str, int], Workload] = {}
    for app in pipeline.workloads:
        for lock, permits in _permits_to_start(app).items():
            if app.endless and any(rival.workload is not app for rival in rivals_by_lock[lock]):
                apps[lock, app.ref.namespace, permits] = app
    return {lock for (lock, *_), app in apps.items() if _can_lock_out(pipeline, rivals_by_lock[lock], app, lock)}


def _awaited_apps(search: Search, waiter: Workload) -> dict[int, ObjectRef]:
    """Return the number of each app that a workload waits for, also through other apps, with the awaited name.

    An awaited Job is left out, because it has ended and needs no lock again.
    """
    workloads, numbers = search.pipeline.workloads, search.pipeline.numbers
    apps: dict[int, ObjectRef] = {}
    for awaited, _ in waiter.conditions:
        pending = [awaited]
        while pending:
            for number in numbers.get(pending.pop(), ()):
                if number not in apps and workloads[number].endless:
                    apps[number] = awaited
                    pending += [ref for ref, _ in workloads[number].conditions]
    return apps


def _permits_to_start(app: Workload) -> dict[ObjectRef, int]:
    """Return the permits of each lock that a pod takes before it is ready."""
    acquires = [step for step in app.steps[: app.ready] if step.verb == "acquire"]
    return {lock: permits for step in acquires for lock, permits in step.objects.items()}


def _can_lock_out(pipeline: Pipeline, rivals: Sequence[_Rival], app: Workload, lock: ObjectRef) -> bool:
    """Return whether the rivals' pods can leave too few permits for one pod of the app.

    A pod that only queues counts like a holder, because the app's pod does not overtake it.
    """
    needed = _permits_to_start(app)[lock]
    if capacity(pipeline, lock) == COUNT_MAX:
        # Readers never run out of permits. Neither do the users of a window, or of a semaphore of unknown size.
        has_writer = COUNT_MAX in {needed, *(rival.permits for rival in rivals)}
        return lock.kind == Kind.RWMUTEX and has_writer
    asked_by_namespace: defaultdict[str, int] = defaultdict(int)
    for rival in rivals:
        asked_by_namespace[rival.workload.ref.namespace] += rival.pods * rival.permits
    namespace_limit = share(pipeline, lock)
    if asked_by_namespace[app.ref.namespace] + needed > namespace_limit:
        return True
    taken = sum(min(asked, namespace_limit) for asked in asked_by_namespace.values())
    return taken + needed > capacity(pipeline, lock)


def _starting_pods(workload: Workload, most_replicas: Mapping[ObjectRef, int]) -> int:
    """Return how many pods of a workload can ask for a lock at the same time. An autoscaler may raise that number."""
    is_ordered = workload.ref.kind == "StatefulSet" and workload.document.spec.get("podManagementPolicy") != "Parallel"
    return workload.at_once if is_ordered else max(workload.at_once, most_replicas.get(workload.ref, 0))


def _autoscaled_replicas(pipeline: Pipeline) -> dict[ObjectRef, int]:
    """Return the `maxReplicas` of each workload that has a HorizontalPodAutoscaler."""
    most_replicas: dict[ObjectRef, int] = {}
    for ref, document in pipeline.definitions:
        if ref.kind == "HorizontalPodAutoscaler":
            target = mapping_in(document.spec, "scaleTargetRef")
            workload = ref._replace(kind=str(target.get("kind", "")), name=str(target.get("name", "")))
            most_replicas.setdefault(workload, whole_in(document.spec, "maxReplicas", 0))
    return most_replicas
