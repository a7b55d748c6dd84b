"""Records whether a pod's *keeper*, the sidecar that renews its leases, still runs.

After `kubectl delete --force` the API no longer has a pod, although its containers may still work. So the controller
looks for this sign of life before it gives the pod's permits to another.
"""

from typing import Final

from konductor_core.flows.protocol.steps import Command, Flow, Sleep
from konductor_core.storage import keys as layout

__all__ = ["LINGER", "is_gone", "leave", "linger", "lives_for", "note_gone", "show"]

PRESENCE_TTL: Final = 15_000
"""Time in ms for which a keeper counts as alive. It shows itself at least every eight seconds."""
LINGER: Final = 3_000
"""Time in ms for which an app may outlive its keeper after a deletion by force. The kubelet kills both within 2 s."""
NOTICE: Final = 0.2
"""Seconds that the controller gets to note a deletion, of which it learns at the same moment as the kubelet."""


def show(namespace: str, uid: str) -> Flow[bool]:
    """Note that the keeper of a pod runs. Return whether the pod has released a lease since the last such note."""
    previous = yield Command(("SET", layout.alive(namespace, uid), "1", "PX", PRESENCE_TTL, "GET"))
    return bool(previous == "released")  # `lua/lib/early_releases.lua` writes that


def leave(namespace: str, uid: str) -> Flow[None]:
    """Note that the keeper of a pod has stopped."""
    yield Command(("UNLINK", layout.alive(namespace, uid)))


def linger(namespace: str, uid: str) -> Flow[None]:
    """Note that the keeper of a pod has stopped, but let it count as alive for `LINGER`: the app may still run."""
    yield Command(("SET", layout.alive(namespace, uid), "1", "PX", LINGER))


def note_gone(namespace: str, uid: str) -> Flow[None]:
    """Note that a pod has ended for the API, while its keeper runs."""
    yield Command(("SET", layout.gone(namespace, uid), "1", "PX", PRESENCE_TTL))


def is_gone(namespace: str, uid: str) -> Flow[bool]:
    """Return whether `note_gone` was called for a pod, after giving the controller `NOTICE` to do so."""
    yield Sleep(NOTICE)
    return bool((yield Command(("GET", layout.gone(namespace, uid)))))


def lives_for(namespace: str, uid: str) -> Flow[float]:
    """Return for how many seconds the keeper of a pod still counts as alive; 0 if it does not."""
    left_ms = int((yield Command(("PTTL", layout.alive(namespace, uid)))))
    # PTTL is negative for a key that is missing or has no expiry. No keeper sets more than `PRESENCE_TTL`.
    return left_ms / 1000 if 0 < left_ms <= PRESENCE_TTL else 0.0
