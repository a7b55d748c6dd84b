"""What the keeper, the pod's sidecar, does at once when a lease is lost: it logs, and may signal the app."""

import signal
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from koncli.output.formats import message
from konductor_core.values.termination_messages import LEASE_LOST
from konductor_sidecar.processes import UNKNOWN, send

if TYPE_CHECKING:
    from konductor_sidecar.volume import Grant

__all__ = ["react"]

TERMINATION_LOG: Final = "/dev/termination-log"
GUARD: Final = "konductor-guard"
"""The name of the thread that runs `_guard`."""
GUARD_INTERVAL: Final = 0.05
"""Seconds between two searches for containers that the kubelet has started after the loss."""


def react(on_lost: str, pod_uid: str, grant: Grant, reason: str) -> None:
    """Do immediately what the pod's annotation `on-lost` asks for. The next check reports the loss to Redis."""
    message(f"{grant.object}: the lease of {grant.holder} is lost: {reason}")
    if on_lost == "signal":
        signalled = send(pod_uid, signal.SIGTERM) if pod_uid else []
        if signalled:
            _leave_message(f"{LEASE_LOST}: sent TERM to the pod's processes after the loss of {grant.object}")
            message(f"sent TERM to {len(signalled)} of the pod's processes")
        else:
            message("found no process of the pod to send TERM to: it needs shareProcessNamespace and one runAsUser")
        if pod_uid and not any(thread.name == GUARD for thread in threading.enumerate()):
            threading.Thread(target=_guard, args=(pod_uid, {UNKNOWN, *signalled}), name=GUARD, daemon=True).start()
    elif on_lost == "delete-pod":
        message("the controller stops this pod, unless the lock turns out to be kept for it")


def _leave_message(text: str) -> None:
    """Write the keeper's termination message. It tells the controller that the app's exit code 0 is no success."""
    # Only a kubelet creates the file.
    with suppress(OSError), open(TERMINATION_LOG, "r+", encoding="utf-8") as file:  # noqa: PTH123 - pathlib is slow to import
        file.write(text)


def _guard(pod_uid: str, ending: set[str]) -> None:
    """Kill each container that starts from now on, because it would run without the lease.

    The controller replaces the pod, but may be out of reach. The containers in `ending` are spared: they have had their
    SIGTERM, or cannot be identified.
    """
    never = threading.Event()
    while not never.wait(GUARD_INTERVAL):
        for container in set(send(pod_uid, signal.SIGKILL, lambda name: name not in ending)):
            message(f"killed container {container.partition('/')[0]}, which has started without the lease")
