"""Writes an Event about each pod that has waited for long, with the cause that `koncli explain` gives.

A wait for an object that does not exist is reported sooner, and also in the metrics, because the name may be misspelt.

While Redis refuses writes, pods cannot even queue. The pods that have not started yet then get an Event that says so.

A *gated* pod is one that a scheduling gate keeps unscheduled. A *snapshot* (`status`) is the state of an object, as
read from Redis. The `notes` of a namespace are what Redis has about waits besides the snapshots, such as the unmet
conditions of gated pods.
"""

import asyncio
import logging
from collections import defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Unavailable
from konductor_core.explain.live import sentences
from konductor_core.explain.live.causes import Diagnosis
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.flows.reading.namespace_snapshots import (
    NamespaceSnapshot,
    read_namespace_snapshot,
    read_wait_notes,
    read_with_hosts,
)
from konductor_core.pods.annotations import ACQUIRES, ENABLED_LABEL, WAITS
from konductor_core.values.durations import HOUR, SECOND
from konductor_core.values.identity import ObjectRef, as_written

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.dependencies import RedisCheck
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.observability.stalls import StallDetector
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.explain.live.causes import Cause
    from konductor_core.explain.live.waits import Wait
    from konductor_core.flows.reading.namespace_snapshots import WaitNotes

__all__ = ["LongWaitReporter"]

log = logging.getLogger(__name__)

INTERVAL: Final = 30.0
"""Seconds between two checks."""
LONG: Final = 600.0
"""Seconds after which a wait is reported."""
LONG_IF_UNDEFINED: Final = 60.0
"""Seconds after which a wait for an object that does not exist is reported."""
REPEAT: Final = HOUR
"""Time in ms after which a wait is reported again: clusters keep Events for an hour."""
EVENTS_AT_ONCE: Final = 50
"""The most Events of one sort that one check writes in one namespace. The longest waits come first."""

_WAIT_AND_ACQUIRE_ANNOTATIONS: Final = frozenset({*WAITS.values(), *ACQUIRES.values()})


class LongWaitReporter:
    """Checks the namespaces in use for long waits. `stalls` knows from the snapshots which objects have waiters."""

    def __init__(
        self,
        cache: ClusterCache,
        store: RedisStore,
        error_reporter: ErrorReporter,
        recorder: EventRecorder,
        *,
        stalls: StallDetector,
        redis: RedisCheck,
    ) -> None:
        self._cache = cache
        self._store = store
        self._error_reporter = error_reporter
        self._recorder = recorder
        self._stalls = stalls
        self._redis = redis
        self._reported_waits: defaultdict[str, set[tuple[str, int]]] = defaultdict(set)
        """By namespace, the waits that have an Event: each as its request ID and the whole hours it had waited."""
        self._uids_told_of_refusal: set[str] = set()
        """The pods that have an Event about the present refusal of writes."""

    async def run(self) -> None:
        """Check until cancelled."""
        while True:
            in_use = self._cache.namespaces_in_use(ENABLED_LABEL)
            # No check will find that the waits of another namespace have ended, so its alert would fire for ever.
            self._stalls.keep_undefined(in_use)
            for namespace in self._reported_waits.keys() - in_use:
                del self._reported_waits[namespace]
            try:
                for namespace in await self._with_waits(in_use):
                    async with self._error_reporter.contained(namespace, "cannot read what waits"):
                        await self._check(namespace)
                        await self._report_refusal(namespace)
            except Unavailable as error:
                log.debug("cannot read what waits: %s", error)
            if not self._redis.refusal:
                self._uids_told_of_refusal.clear()
            await asyncio.sleep(INTERVAL)

    async def _with_waits(self, namespaces: set[str]) -> set[str]:
        """Return those of the namespaces that may have something to report."""
        # One call shows whether any namespace has waits for missing objects, so quiet namespaces cost no reads.
        if self._redis.refusal or self._stalls.undefined() or await self._store.has_awaited(namespaces):
            return namespaces
        pods = self._cache.pods.items
        with_gated_pods = {ref.namespace for ref, pod in pods.items() if pod.gates and pod.requested.conditions}
        return namespaces & (with_gated_pods | self._stalls.namespaces(LONG))

    async def _check(self, namespace: str) -> None:
        """Read the long waits of a namespace, update the metric of missing objects, and write the Events."""
        notes = await self._store.run(read_wait_notes(namespace))
        statuses = []
        for ref in self._stalls.waited_for(namespace, LONG):
            status = await self._store.read(ref)
            self._stalls.note(ref, status)  # Redis announces no change when a killed waiter expires
            if status is not None:
                statuses.append(status)
        graph = WaitGraph(NamespaceSnapshot(namespace, tuple(statuses), notes))
        self._stalls.note_undefined(namespace, _waits_for_missing_objects(graph, notes))
        await self._report(graph)

    async def _report(self, graph: WaitGraph) -> None:
        """Write an Event about each pod that has waited for long, unless it has one for the same hour of its wait."""
        reported_before = self._reported_waits.pop(graph.namespace, set())
        reported_now = self._reported_waits[graph.namespace]
        events_left = EVENTS_AT_ONCE
        diagnoses: dict[object, Diagnosis] = {}
        for wait in sorted(graph.waits(), key=lambda wait: wait.since_ms):
            seconds = _seconds_waited(graph, wait)
            # With `wait-for`, the pod has had an Event about a missing object from the start, so there is no hurry.
            is_defined = bool(wait.condition) or wait.ref in graph.statuses
            threshold = LONG if is_defined else LONG_IF_UNDEFINED
            pod = self._pod_of(wait)
            if pod is None or seconds < threshold:
                continue
            report_id = wait.request, int(seconds * SECOND // REPEAT)
            if report_id not in reported_before:
                if not events_left:
                    continue
                events_left -= 1
                text = await self._explain(graph, wait, diagnoses)
                await self._recorder.emit(pod.key, pod.uid, "LongWait", text, identity=f"{report_id}")
            reported_now.add(report_id)

    async def _explain(self, graph: WaitGraph, wait: Wait, diagnoses: dict[object, Diagnosis]) -> str:
        """Return the text of a wait's Event. `diagnoses` caches the reads of one check, by the flow that has read."""
        # A guest from another namespace may not see the shared namespaces that this namespace itself uses.
        # Only a guest's wait has a `namespace`. `read_with_hosts` also reads those shared namespaces.
        is_guest = bool(wait.namespace)
        read = read_namespace_snapshot if is_guest else read_with_hosts
        if read not in diagnoses:
            diagnoses[read] = Diagnosis(WaitGraph(await self._store.run(read(graph.namespace))))
        text = _describe_with_cause(graph, wait, diagnoses[read].causes([wait]))
        return sentences.elsewhere(graph.namespace, text) if is_guest else text

    def _pod_of(self, wait: Wait) -> Pod | None:
        """Return the pod that waits, or None.

        A holder name can claim any namespace, so a guest counts only if the lock's namespace is shared with the
        guest's.
        """
        if wait.namespace and not self._cache.invites(wait.ref.namespace, wait.namespace):
            return None
        return self._cache.pod(ObjectRef("Pod", wait.namespace or wait.ref.namespace, wait.pod))

    async def _report_refusal(self, namespace: str) -> None:
        """While Redis refuses writes, write an Event about each pod that cannot start because of that."""
        if not self._redis.refusal:
            return
        waiting = [
            pod
            for pod in self._cache.pods_of(namespace)
            if _is_starting(pod) and pod.uid not in self._uids_told_of_refusal
        ]
        for pod in waiting[:EVENTS_AT_ONCE]:
            self._uids_told_of_refusal.add(pod.uid)
            await self._recorder.emit(pod.key, pod.uid, "Refused", f"cannot wait or acquire: {self._redis.refusal}")


def _waits_for_missing_objects(graph: WaitGraph, notes: WaitNotes) -> dict[ObjectRef, float]:
    """Return for each object that does not exist the seconds of the longest wait for it."""
    longest_waits = {ref: max(_seconds_waited(graph, wait) for wait in graph.waiting_for(ref)) for ref in graph.absent}
    # Add the objects that `wait-for` names, except for pods that may rightly never start: those that wait for a
    # failure, or for superseded work, which a mutex's `onConflict` has cancelled in favour of another Job.
    excused_pods = {pod.name for pod in notes.gated if any(unmet.may_stay_unmet for unmet in pod.unmet)}
    for wait in graph.waits():
        if wait.condition and wait.condition.outlook == "absent" and wait.pod not in excused_pods:
            ref = as_written(wait.ref)
            longest_waits[ref] = max(longest_waits.get(ref, 0.0), _seconds_waited(graph, wait))
    return longest_waits


def _describe_with_cause(graph: WaitGraph, wait: Wait, causes: Sequence[Cause]) -> str:
    """Describe a wait with its first cause. An Event is too short to explain risks, so it names no risky remedy."""
    if not causes:
        return sentences.waiting(graph, wait)
    cause = causes[0]
    safe_remedies = [remedy for remedy in cause.remedies if remedy.command and not remedy.risk][:2]
    advice = "; ".join(
        f"{remedy.text if remedy.is_partial else remedy.type}: {remedy.command}" for remedy in safe_remedies
    )
    if cause.type == "node":
        advice = "bring the node back, or switch it off and then delete the Node"
    elif cause.type == "absent":
        first_remedy = cause.remedies[0]
        if not first_remedy.command:  # it names an object with a similar name
            advice = f"{first_remedy.type}: {first_remedy.text}"
    suffix = f" ({advice})" if advice else ""
    return f"Cause: {cause.text}{suffix}. {sentences.waiting(graph, wait)}"


def _seconds_waited(graph: WaitGraph, wait: Wait) -> float:
    """Return for how long a request has waited."""
    return max(0, graph.now_ms - wait.since_ms) / SECOND


def _is_starting(pod: Pod) -> bool:
    """Return whether a pod has not started yet, and waits or acquires before it does."""
    return pod.phase == "Pending" and not _WAIT_AND_ACQUIRE_ANNOTATIONS.isdisjoint(pod.annotations)
