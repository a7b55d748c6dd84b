"""Writes an Event about each pod whose wait or arrival has failed.

The init container's log has the cause too, but tools such as Airflow show a pod's Events, and not that log.

An *arrival* is the counting of a pod at a barrier or wait group. *Superseded* means cancelled in favour of another Job
by a mutex's `onConflict`.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Failed, InvalidInput, Superseded, WaitTimeout, WouldBlock
from konductor_core.pods.annotations import ARRIVES
from konductor_core.rule_flows.superseded import are_superseded
from konductor_core.values import termination_messages

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.values.identity import ObjectRef

__all__ = ["PodFailureReporter"]

EVENTS_BY_EXIT_CODE: Final = {
    WaitTimeout.exit_code: ("WaitTimedOut", "its wait has timed out"),
    WouldBlock.exit_code: ("WaitFailed", "its request was refused"),
    Failed.exit_code: ("WaitFailed", "what it waits for has failed"),
    Superseded.exit_code: ("Superseded", "the onConflict of a mutex has ended its request"),
}
"""The Event's reason for each exit code of an init container, and its text if the container has left no message."""


class PodFailureReporter:
    """Writes one Event for each pod and cause."""

    def __init__(self, cache: ClusterCache, store: RedisStore, recorder: EventRecorder) -> None:
        self._store = store
        self._cache = cache
        self._recorder = recorder
        self._queue = object_queue(self._emit_pending, workers=2)
        self._pending_events: dict[ObjectRef, tuple[Pod, str, str]] = {}
        """For each pod that needs an Event: the pod, the Event's reason, and its text."""

    async def run(self) -> None:
        """Write Events until cancelled, first for the pods that exist."""
        with self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        event = _event_for(after) if after else None
        if after is None or event is None:
            return
        is_new = before is None or before.uid != after.uid or _event_for(before) != event
        if is_new:
            reason, text = event
            self._pending_events[ref] = after, reason, text
            self._queue.add(ref)

    async def _emit_pending(self, ref: ObjectRef) -> None:
        if pending_event := self._pending_events.get(ref):
            pod, reason, text = pending_event
            is_normal = await self._is_normal(pod)
            await self._recorder.emit(
                ref, pod.uid, reason, text, identity=pod.failed_wait.container, is_normal=is_normal
            )
            if self._pending_events[ref] is pending_event:  # else a newer one has come meanwhile
                del self._pending_events[ref]
        self._queue.forget(ref)

    async def _is_normal(self, pod: Pod) -> bool:
        """Return whether a pod's failure needs no action: it was superseded, or it has waited for superseded work.

        The latter does not excuse a pod that always restarts, because that pod would wait for ever.
        """
        if pod.failed_wait.code == Superseded.exit_code:
            return True
        # The init container's termination message names the object for which it has waited.
        wait = termination_messages.object_in(pod.failed_wait.message)
        return pod.can_fail and await self._store.run(are_superseded(pod.key.namespace, [wait]))


def _event_for(pod: Pod) -> tuple[str, str] | None:
    """Return the reason and the text of the Event that a pod should have, or None."""
    container, code, _, message = pod.failed_wait
    if code in EVENTS_BY_EXIT_CODE:
        reason, text = EVENTS_BY_EXIT_CODE[code]
        return reason, message or f"{text}: kubectl -n {pod.key.namespace} logs pod/{pod.key.name} -c {container}"
    # A pod that should arrive is not counted if its annotations are malformed. Parse them to get the error.
    # Such a pod has no `attempt`, which would describe its arrivals.
    if pod.ended and pod.attempt is None and any(annotation in pod.annotations for annotation in ARRIVES.values()):
        try:
            _ = pod.parsed_annotations
        except InvalidInput as error:
            return "NotCounted", str(error)
    if pod.exit_code_warning:
        return "UnreliableExitCode", pod.exit_code_warning
    return None
