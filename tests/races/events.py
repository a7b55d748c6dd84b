"""Events made by hand, for the tests of the checker."""

from tests.support.history import Event


def created(permits: int = 1) -> Event:
    return Event(0, "created", permits=permits, detail="by cli")


def queued(at: int, holder: str, seq: int, priority: int = 0, permits: int = 1) -> Event:
    return Event(at, "queued", holder, permits=permits, detail=f"seq={seq} priority={priority}")


LATER = 10**9
"""Microseconds: the tokens of these histories are later than all their moments, as after a clock that went back."""


def granted(at: int, holder: str, token: int, permits: int = 1) -> Event:
    return Event(at, "granted", holder, LATER + token, permits)


def released(at: int, holder: str, token: int) -> Event:
    return Event(at, "released", holder, LATER + token)


def ended(at: int, holder: str, expiry: int, kind: str = "expired") -> Event:
    return Event(at, kind, holder, detail=str(expiry))
