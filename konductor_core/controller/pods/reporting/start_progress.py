"""Tells `StallDetector` what only pods show: which objects wait for their holders to be ready, and when they are."""

from konductor_core.controller.observability.stalls import StallDetector
from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
from konductor_core.models import Holder, PermitStatus, Status
from konductor_core.values.identity import ObjectRef

__all__ = ["StartProgressTracker"]


class StartProgressTracker:
    """`note` must be called with every snapshot, and passes it on."""

    def __init__(self, cache: ClusterCache, stalls: StallDetector) -> None:
        self._cache = cache
        self._stalls = stalls
        cache.pods.event_handlers.append(self._pod_changed)

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Apply a snapshot of an object, or None if it was deleted."""
        holders = status.holders if isinstance(status, PermitStatus) else ()
        awaits_readiness = bool(holders) and all(self._releases_when_ready(key, holder) for holder in holders)
        self._stalls.note(key, status, awaits_readiness=awaits_readiness)

    def _releases_when_ready(self, key: ObjectRef, holder: Holder) -> bool:
        pod = self._cache.pod(ObjectRef("Pod", holder.namespace or key.namespace, holder.pod))
        if pod is None or pod.uid != holder.uid or holder.client:  # a program in the pod releases by itself
            return False
        return pod.requested.releases_when_ready and key in pod.acquires

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if (
            before
            and after
            and after.requested.releases_when_ready
            and _has_started(after)
            and not _has_started(before)
        ):
            for ref in after.acquires:
                self._stalls.note_ready(ref)


def _has_started(pod: Pod) -> bool:
    """A short Job may complete before a probe finds it ready. A deleted pod succeeds if it exits with 0 on SIGTERM."""
    return pod.lease_use.is_release_recorded or (pod.phase == "Succeeded" and not pod.deleting)
