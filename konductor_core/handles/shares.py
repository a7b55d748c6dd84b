"""Tracks the acquires of one client that share a lease under a named holder. Each such acquire is a *share*.

Two threads that both call `mutex.lock(holder="etl")` get the same lease in Redis, and one `release()` ends it for both.
Redis would tell the other thread only at its next renewal, when a rival may have the lock already. So the release sets
`lost` on the other shares at once.
"""

import logging
import os
import threading
import weakref
from math import inf
from typing import TYPE_CHECKING, Final, Protocol

from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.flows.acquisition.permits import LeaseState
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["Share", "Shares", "shares_of"]

REASON: Final = "its client has released the lease of their common holder"


class Share(Protocol):
    """What a release needs of the other leases that it ends."""

    _state: LeaseState
    _shares: Shares | None
    _is_given_up: bool
    _is_ended_by_retry: bool
    _released: bool

    @property
    def _taker(self) -> object:
        """The thread or task that has acquired the lease."""

    @property
    def token(self) -> int:
        """The fencing token."""

    @property
    def expires_in(self) -> float:
        """Seconds until the lease may expire; 0 once it is released or lost."""

    @property
    def is_start(self) -> bool:
        """True if it only counts in the window of a semaphore."""

    def _give_up(self) -> None: ...

    def _lose_from_any_thread(self, reason: str) -> None: ...


class Shares:
    """The leases that one client has of one object under one holder."""

    def __init__(self, keys: ObjectKeys, holder: str) -> None:
        self._keys = keys
        self._holder = holder
        self._leases: set[weakref.ref[Share]] = set()
        self._last_release = (0, -inf)
        """The greatest token that was released, and the moment of that release by the boot clock."""

    def join(self, lease: Share, asked_at: float) -> None:
        """Add a lease that was requested at `asked_at`. It is lost if a release has overtaken its grant's reply."""
        if lease.is_start:
            return  # it only counts in the window of a semaphore: nothing is held, so no release can end it
        lease._shares = self  # noqa: SLF001 - our own
        self._leases.add(weakref.ref(lease, self._leases.discard))
        token, released_at = self._last_release
        if lease.token <= token and asked_at < released_at:
            self._mark_lost([lease])

    @property
    def newest_token(self) -> int:
        """The greatest token of the leases; 0 without any."""
        return max((lease.token for lease in self._live_leases()), default=0)

    def with_token(self, token: int) -> list[Share]:
        """Return the leases that have this token."""
        return [lease for lease in self._live_leases() if lease.token == token]

    def end(self, token: int, *, spared: object = None) -> list[Share]:
        """Set `lost` on the leases with a token, except those of the thread or task `spared`.

        Call it before a release, which may grant the lock to a rival, and after it, for those that joined meanwhile.
        Returns all leases with that token.
        """
        self._last_release = max(self._last_release, (token, boottime()))
        ended = self.with_token(token)
        self._mark_lost(lease for lease in ended if lease._taker is not spared)  # noqa: SLF001 - our own
        return ended

    def end_in_doubt(self, token: int) -> None:
        """Set `lost` on the leases with a token after a release without an answer, which may have ended them.

        Requests that still wait for Redis are spared: most are granted long after the release has given up.
        """
        self._mark_lost(self.with_token(token))

    def forget(self, leases: Iterable[Share]) -> None:
        """Remove leases whose release Redis has answered. Each later release would otherwise walk them."""
        for lease in leases:
            self._leases.discard(weakref.ref(lease))

    def _live_leases(self) -> list[Share]:
        """Return the leases that have not been garbage-collected."""
        return [lease for reference in list(self._leases) if (lease := reference())]

    def _mark_lost(self, leases: Iterable[Share]) -> None:
        """Set `lost` on the leases that are still in use, and warn once."""
        in_use = [lease for lease in leases if lease.expires_in and not lease._is_given_up]  # noqa: SLF001 - our own
        for lease in in_use:
            lease._lose_from_any_thread(REASON)  # noqa: SLF001 - our own
        if in_use:
            logging.getLogger("konductor_core").warning(
                "a release of %s ends all acquires of this client as %s, so its other leases (%d) are lost. "
                "Use `with` blocks: each ends only its own share",
                self._keys.id,
                self._holder,
                len(in_use),
            )


class _Registry:
    """The shares of this process. Each lasts while a lease or a request refers to it."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.shares: weakref.WeakValueDictionary[tuple[str, str, str], Shares] = weakref.WeakValueDictionary()
        self.lock = threading.RLock()  # a signal handler may acquire during an acquire


_REGISTRY: Final = _Registry()
os.register_at_fork(after_in_child=_REGISTRY.reset)


def shares_of(client: str, keys: ObjectKeys, holder: str) -> Shares:
    """Return the shares that the client with this ID has of an object under a holder. Create them if needed."""
    with _REGISTRY.lock:
        return _REGISTRY.shares.setdefault((client, keys.meta, holder), Shares(keys, holder))
