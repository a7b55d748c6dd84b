"""Reads latches for the pods behind the scheduling gate, and counts those pods as waiters.

A *latch* is an object that lets all its waiters continue when it opens: a barrier, wait group, gate or Once. A *cyclic*
latch closes again after it has opened, and numbers these *cycles*. A pod behind Kubernetes' scheduling gate runs no
container yet, so the controller waits in its place.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.flows.opening.latches import LEAVE, waiter_name
from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["Latch", "count_waiter", "drop_waiter", "latch"]


class Latch(NamedTuple):
    """The state of a barrier, wait group, gate or Once."""

    phase: str
    """A finished wait group and a Once that is done are also `Open`."""
    last_cycle: int
    """The last cycle that opened, or 0."""
    opened_ms: int
    """When that cycle opened."""
    reason: str
    """Why the latch has failed."""
    cyclic: bool

    def is_open(self, since_ms: int, cycle_then: int) -> bool:
        """Return whether a pod may pass that has waited since `since_ms`, when `cycle_then` was the last open cycle.

        A cyclic latch may have opened and begun its next cycle since the controller last looked. That also counts.
        """
        if self.phase == "Open":
            return True
        if not self.cyclic:
            return False
        # The first test finds an opening since the controller's first check for this pod. The second also finds one
        # between the pod's creation and that check. A `since_ms` of 0 is no real time, and proves nothing.
        return self.last_cycle > cycle_then or 0 < since_ms <= self.opened_ms


@reads
def latch(keys: ObjectKeys) -> Flow[Latch | None]:
    """Return the state of a latch, or None if it does not exist. A deadline that has passed may not be applied yet."""
    if keys.kind is Kind.ONCE:
        epoch, done = yield Command(("HMGET", keys.meta, "epoch", "done"))
        return Latch("Open" if done else "Waiting", 0, int(done or 0), "", cyclic=False) if epoch else None
    if keys.kind is Kind.WAITGROUP:
        phase, cycle, done, reason = yield Command(("HMGET", keys.meta, "phase", "lastcycle", "done", "reason"))
        shown = {"Done": "Open", "Idle": "Waiting"}.get(phase, phase)
        return Latch(shown, int(cycle or 0), int(done or 0), reason or "", cyclic=True) if phase else None
    row = yield Command(("HMGET", keys.meta, "phase", "lastcycle", "opened", "reason", "cyclic", "failed"))
    phase, cycle, opened, reason, cyclic, failed = row
    if keys.kind is Kind.GATE and failed:  # the reason describes other objects, which may have changed since
        reason = f"{reason} (decided at {rfc3339(int(failed))})"
    return Latch(phase, int(cycle or 0), int(opened or 0), reason or "", cyclic == "1") if phase else None


def count_waiter(keys: ObjectKeys, pod: str, uid: str) -> Flow[None]:
    """Count a pod that is not scheduled yet as a waiter of a latch, until `WAITER_TTL` has passed.

    A keyed latch has an independent copy for each *key*, such as tonight's date. As with any wait, this creates the
    copy if it is missing, so that the copy's timeout begins and, for a gate, its conditions are evaluated.
    """
    # A barrier's function also takes a holder, a cycle and an epoch; a wait group's, a round and `allow_idle`.
    neutral_arguments: dict[Kind, tuple[str | int, ...]] = {Kind.BARRIER: ("", 0, ""), Kind.WAITGROUP: (0, 0)}
    # A waiter is stored as a holder name and the place where that runs. Here the pod's name serves as both.
    arguments = (*neutral_arguments.get(keys.kind, ()), waiter_name(pod, pod))
    yield Call(FUNCTIONS[f"{keys.kind.key}_wait"], keys.meta, (f"pod/{uid}", *arguments))


def drop_waiter(keys: ObjectKeys, uid: str) -> Flow[None]:
    """Undo `count_waiter`."""
    yield Call(LEAVE, keys.meta, (f"pod/{uid}",))
