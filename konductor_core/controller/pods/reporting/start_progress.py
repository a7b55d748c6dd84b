"""Gives `StallDetector` the progress of pods with `early-release: ready`, which Redis does not show.

Such a pod holds its locks until it is ready. The detector needs to know which objects wait only for their holders to
become ready, and when a holder does.

A *snapshot* (`status`) is the state of an object, as read from Redis.
"""

from typing import TYPE_CHECKING

from konductor_core.models import Holder, PermitStatus, Status
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.controller.observability.stalls import StallDetector
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod

__all__ = ["StartProgressTracker"]


class StartProgressTracker:
    """Passes snapshots on to `StallDetector`, together with what the holders' pods show.

    The caller must pass every snapshot to `note`.
    """

    def __init__(self, cache: ClusterCache, stalls: StallDetector) -> None:
        self._cache = cache
        self._stalls = stalls
        cache.pods.event_handlers.append(self._pod_changed)

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Apply a snapshot of an object, or None if it was deleted."""
        holders = status.holders if isinstance(status, PermitStatus) else ()
        awaits_readiness = bool(holders) and all(self._releases_when_ready(ref, holder) for holder in holders)
        self._stalls.note(ref, status, awaits_readiness=awaits_readiness)

    def _releases_when_ready(self, ref: ObjectRef, holder: Holder) -> bool:
        pod = self._cache.pod(ObjectRef("Pod", holder.namespace or ref.namespace, holder.pod))
        if pod is None or pod.uid != holder.uid or holder.client:  # a program in the pod releases by itself
            return False
        return pod.requested.releases_when_ready and ref in pod.acquires

    def _pod_changed(self, _ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Report progress at each lock of a pod with `early-release: ready` that has just started."""
        if before is None or after is None or not after.requested.releases_when_ready:
            return
        if _has_started(after) and not _has_started(before):
            for lock_ref in after.acquires:
                self._stalls.note_ready(lock_ref)


def _has_started(pod: Pod) -> bool:
    """Return whether a pod has been ready, or has succeeded.

    A short Job may complete before a probe finds it ready. The success of a deleted pod does not count, because its app
    may just have exited with 0 on SIGTERM.
    """
    return pod.lease_use.is_release_recorded or (pod.phase == "Succeeded" and not pod.deleting)
