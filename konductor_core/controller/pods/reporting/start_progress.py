"""Tells `Stalls` what only pods show: which objects wait for the readiness of their holders, and when that comes."""

from konductor_core.controller.observability.stalls import Stalls
from konductor_core.controller.watches.view import Pod, View
from konductor_core.models import Holder, PermitStatus, Status
from konductor_core.values.identity import ObjectRef

__all__ = ["StartProgress"]


class StartProgress:
    """`note` must be called with every snapshot, and passes it on."""

    def __init__(self, view: View, stalls: Stalls) -> None:
        self._view = view
        self._stalls = stalls
        view.pods.listeners.append(self._pod_changed)

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Apply a snapshot of an object, or None if it was deleted."""
        holders = status.holders if isinstance(status, PermitStatus) else ()
        awaits_readiness = bool(holders) and all(self._releases_when_ready(key, holder) for holder in holders)
        self._stalls.note(key, status, awaits_readiness=awaits_readiness)

    def _releases_when_ready(self, key: ObjectRef, holder: Holder) -> bool:
        pod = self._view.pod(ObjectRef("Pod", holder.namespace or key.namespace, holder.pod))
        if pod is None or pod.uid != holder.uid or holder.client:  # a program in the pod releases by itself
            return False
        return pod.wanted.releases_when_ready and key in pod.acquires

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if before and after and after.wanted.releases_when_ready and _has_started(after) and not _has_started(before):
            for ref in after.acquires:
                self._stalls.note_ready(ref)


def _has_started(pod: Pod) -> bool:
    """A short Job may complete before a probe finds it ready. A deleted pod succeeds if it exits with 0 on SIGTERM."""
    return pod.lease_use.is_release_recorded or (pod.phase == "Succeeded" and not pod.deleting)
