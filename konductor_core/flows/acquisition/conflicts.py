"""`onConflict: Replace`: the holder of a mutex learns that a newer request has asked it to stop."""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows.protocol.steps import Clock, Command, Flow, Sleep
from konductor_core.values.durations import HEARTBEAT

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.permits import LeaseState

__all__ = ["Newest", "await_winner", "deferred_stop"]

LOOK: Final = 1.0
"""Seconds between two reads of a mutex with `Replace`. Any other mutex is read rarely, in case its spec changes."""


class Newest(NamedTuple):
    """The newest request of a mutex, as `lua/lib/newest.lua` stores it."""

    time_ms: int = 0
    work: str = ""
    """What competes: the request's hold, Job, task or pod."""
    stops: str = ""
    """The token of the lease that the request has asked to stop."""
    holder: str = ""

    def __str__(self) -> str:
        return " ".join(map(str, self)) if self.time_ms else ""

    @classmethod
    def parse(cls, text: str | None) -> Newest:
        """Return the request in the field `latest`; an empty one for any other text."""
        time, *rest = (text or "").split(" ", 3)
        return cls(int(time), *rest) if len(rest) == 3 and time.isdecimal() and len(time) < 15 else cls()


def deferred_stop(token: int) -> str:
    """Return the value of a mutex's field `latest` for an outdated lease that is not asked to stop yet.

    The stored format has no flag for that, so a leading zero marks the lease's token.
    """
    return f"0{token}"


def await_winner(lease: LeaseState) -> Flow[str]:
    """Wait until a newer request asks a lease to stop, and return that request's holder.

    Return "" when the flow is told to stop, or once the lease has ended.
    """
    pause = 0.0
    # `Sleep` returns True if the flow was told to stop. `lease.reason` is set once the lease counts as lost.
    while not (yield Sleep(pause)) and not lease.reason and not lease.has_expired((yield Clock())):
        try:
            on_conflict, latest = yield Command(("HMGET", lease.keys.meta, "conflict", "latest"))
        except KonductorError as error:
            if not (isinstance(error, Unavailable) and error.is_transient):
                break
            pause = LOOK
            continue
        newest = Newest.parse(latest)
        if on_conflict == "Replace" and newest.stops == str(lease.token):
            return newest.holder
        lease.may_be_replaced |= on_conflict == "Replace"
        pause = LOOK if lease.may_be_replaced else HEARTBEAT / 1000
    return ""
