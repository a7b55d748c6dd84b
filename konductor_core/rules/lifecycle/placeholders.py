"""Decides which pods need a placeholder after Redis has lost its data. Does no I/O.

A pod may work under a lock that the restored status does not list. Only the pod's sidecar has the fencing token, so
the pod's own lease cannot be restored. A *placeholder* is a lease under another holder name, without a TTL, that keeps
the pod's permits from others for as long as the pod works under them.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.values.guests import holder_in

if TYPE_CHECKING:
    from konductor_core.rules.lifecycle.pods import Pod

__all__ = ["holder_names", "may_need_leases", "placeholder_name", "works_under_leases"]

MAX_POD_NAME_CHARS: Final = 200
"""The longest part of a pod's name that fits into the holder name of its placeholders."""


def holder_names(pod: Pod) -> list[str]:
    """Return the holder names under which a pod's annotations may have leases, in the namespace of its locks.

    A pod with `hold-until` uses the name of its hold, and its own name once the hold has ended.
    """
    name = pod.requested.holder_of(pod.key.name, pod.uid, pod.node)
    own_name = holder_in(pod.lock_namespace, pod.key.namespace, name)
    return [pod.hold, own_name] if pod.hold else [own_name]


def placeholder_name(pod: Pod) -> str:
    """Return the holder name of a pod's placeholders, in the namespace of its locks."""
    name = f"{pod.key.name[:MAX_POD_NAME_CHARS]}/placeholder-{pod.uid[-8:]}"
    return holder_in(pod.lock_namespace, pod.key.namespace, name)


def may_need_leases(pod: Pod) -> bool:
    """Return whether a pod is on a node, has a sidecar for the locks in its annotations, and has not released them.

    A pod without a sidecar needs no placeholder, because its annotations have its tokens.
    """
    has_sidecar = pod.labelled and bool(pod.requested.acquires) and not pod.is_bound
    return has_sidecar and bool(pod.node) and not pod.is_over and not pod.has_released_early


def works_under_leases(pod: Pod) -> bool:
    """Return whether the status of a pod with a sidecar shows that it has acquired, and has not released."""
    # After a reboot of its node, a pod that has run acquires again.
    return may_need_leases(pod) and pod.relies_on_leases and not pod.containers.acquirer_runs
