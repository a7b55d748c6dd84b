"""Events on pods whose wait or arrival has failed. Tools such as Airflow show a pod's Events, and no init container."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Failed, InvalidInput, Superseded, WaitTimeout, WouldBlock
from konductor_core.pods.annotations import ARRIVES
from konductor_core.rule_flows.superseded import are_superseded
from konductor_core.values import legacy

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.values.identity import ObjectRef

__all__ = ["PodFailureReporter"]

REASONS: Final = {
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
        self._queue = object_queue(self._work, workers=2)
        self._due: dict[ObjectRef, tuple[Pod, str, str]] = {}

    async def run(self) -> None:
        """Write Events until cancelled, first for the pods that exist."""
        with self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        event = _event(after) if after else None
        if after and event and (before is None or before.uid != after.uid or _event(before) != event):
            self._due[key] = after, *event
            self._queue.add(key)

    async def _work(self, key: ObjectRef) -> None:
        if due := self._due.get(key):
            pod, reason, text = due
            is_normal = await self._is_normal(pod)
            await self._recorder.emit(
                key, pod.uid, reason, text, identity=pod.failed_wait.container, is_normal=is_normal
            )
            if self._due[key] is due:
                del self._due[key]
        self._queue.forget(key)

    async def _is_normal(self, pod: Pod) -> bool:
        """Tell if a pod was superseded, or ends in a wait for superseded work. One that cannot fail waits for ever."""
        if pod.failed_wait.code == Superseded.exit_code:
            return True
        wait = legacy.object_in(pod.failed_wait.message)
        return pod.can_fail and await self._store.run(are_superseded(pod.key.namespace, [wait]))


def _event(pod: Pod) -> tuple[str, str] | None:
    """Return reason and text of the Event that a pod should have."""
    container, code, _, message = pod.failed_wait
    if code in REASONS:
        reason, text = REASONS[code]
        return reason, message or f"{text}: kubectl -n {pod.key.namespace} logs pod/{pod.key.name} -c {container}"
    if pod.ended and pod.attempt is None and any(each in pod.annotations for each in ARRIVES.values()):
        try:
            _ = pod.parsed_annotations
        except InvalidInput as error:
            return "NotCounted", str(error)
    if pod.exit_code_warning:
        return "UnreliableExitCode", pod.exit_code_warning
    return None
