"""Computes the *share* of an object for its progress bar, such as 2 of 5 permits in use, or 3 of 4 arrivals."""

from typing import TYPE_CHECKING, NamedTuple, cast

from koncli.output.tables import phase_of
from konductor_core.explain.live.sentences import counted
from konductor_core.models import (
    BarrierStatus,
    GateStatus,
    OnceStatus,
    PermitStatus,
    RWMutexStatus,
    SemaphoreStatus,
    WaitGroupStatus,
)
from konductor_core.values.programs import program_of

if TYPE_CHECKING:
    from koncli.ui.state import State
    from konductor_core.models import Status

__all__ = ["Share", "glance", "share_of"]


class Share(NamedTuple):
    """A part of a whole, in numbers and in words."""

    part: int
    whole: int
    text: str
    opens: bool = False
    """True if the whole is the aim, as at a barrier. False if it is a limit, as of a semaphore."""
    holder: str = ""
    """The holder that the text names, if any."""

    @property
    def percent(self) -> float:
        """The length of its bar, from 0 to 100."""
        return round(100 * min(self.part, self.whole) / self.whole, 1) if self.whole else 0.0


def glance(state: State, status: Status) -> tuple[str, Share]:
    """Return the phase and the share of an object. For a keyed one, the share only counts the keys in use."""
    if status.spec.keyed and not status.ref.key:
        phase = "Paused" if getattr(status, "pauses", ()) else "Keyed"
        return phase, Share(0, 0, f"{counted(state.snapshot.busy_keys.get(status.ref, 0), 'key')} in use")
    return phase_of(status), share_of(status)


def share_of(status: Status) -> Share:
    """Return the share of an object of any kind."""
    match status:
        case SemaphoreStatus():
            verb = "started" if status.spec.window_ms is not None else "in use"
            return Share(status.in_use, status.spec.permits, f"{status.in_use} of {status.spec.permits} {verb}")
        case BarrierStatus():
            needed = status.spec.needed
            return Share(status.arrived, needed, f"{status.arrived} of {needed} arrived", opens=True)
        case WaitGroupStatus():
            done = status.added - status.counter
            return Share(done, status.added, f"{done} of {status.added} done", opens=True)
        case GateStatus():
            return Share(status.met, status.total, f"{status.met} of {status.total} met", opens=True)
        case OnceStatus():
            is_done = status.phase == "Done"
            without_executor = f"{counted(status.failures, 'run')} failed" if status.failures else "not run yet"
            executor = program_of(status.executor)
            text = f"by {executor}" if executor else without_executor
            return Share(int(is_done), 1, text, opens=True, holder=executor)
        case RWMutexStatus() if status.readers:
            noun = "reader" if status.readers == 1 else "readers"
            return Share(1, 1, f"{status.readers} {noun}")
    # What remains is a lock with at most one holder.
    first_lease = cast("PermitStatus", status).first
    if not first_lease:
        return Share(0, 1, "free")
    holder = program_of(first_lease.holder, {first_lease.pod}, first_lease.process)
    return Share(1, 1, f"held by {holder}", holder=holder)
