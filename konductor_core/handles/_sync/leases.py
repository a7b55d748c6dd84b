# Made from konductor_core/handles/_async/leases.py by `make generate`: edit that file.
"""Leases of several objects that were acquired together."""

from __future__ import annotations

import threading
from contextlib import ExitStack
from typing import TYPE_CHECKING, Self

from konductor_core.errors import KonductorError, LeaseLost
from konductor_core.handles.lease import Lease, even_if_interrupted
from konductor_core.handles.lease_base import LeasesBase

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from types import TracebackType

    from konductor_core.drivers._sync.driver import Driver
    from konductor_core.flows.acquisition.permits import LeaseState, Released
    from konductor_core.values.durations import Duration

__all__ = ["Leases"]


class Leases(LeasesBase[Lease]):
    """A lease of each object, sorted by name. `lost` is set once one of them is lost.

    A block releases all at its end. It raises `LeaseLost` there if one was lost.
    """

    def __init__(self, leases: Iterable[Lease], lost: threading.Event | None = None) -> None:
        super().__init__(leases)
        self._lost = lost or threading.Event()

    @classmethod
    def of(
        cls,
        driver: Driver,
        holds: Iterable[LeaseState],
        *,
        renewing: bool | None,
        on_lost: Callable[[Lease], object] | None,
    ) -> Self:
        """Return a lease for each state in `holds`, renewed in the background if `renewing`; for None, in a block."""
        leases = cls([Lease(driver, state, renewing=renewing, on_lost=on_lost) for state in holds])
        for lease in leases:
            lease._group_lost = leases._lost  # noqa: SLF001 - our own
        return leases

    @property
    def lost(self) -> threading.Event:
        """Set once one of the leases is lost."""
        if any(lease.lost.is_set() for lease in self):
            self._lost.set()
        return self._lost

    @property
    def superseded(self) -> threading.Event:
        """Set once a newer request has asked the holder of one of them to stop."""
        event: threading.Event = self.__dict__.setdefault("_superseded", threading.Event())
        for lease in self:
            lease._group_superseded = event  # noqa: SLF001 - our own
            if lease.superseded.is_set():
                event.set()
        return event

    @property
    def overdue(self) -> threading.Event:
        """Set once one of the leases has exceeded its object's `max_hold`."""
        event: threading.Event = self.__dict__.setdefault("_overdue", threading.Event())
        for lease in self:
            lease._group_overdue = event  # noqa: SLF001 - our own
            if lease.overdue.is_set():
                event.set()
        return event

    def renew(self, ttl: Duration | None = None) -> Self:
        """Renew each lease. Raises `LeaseLost` if one is lost, or `Unavailable`, after all were tried."""
        errors = []
        for lease in self:
            try:
                lease.renew(ttl)
            except KonductorError as error:
                errors.append(error)
        losses = [error for error in errors if isinstance(error, LeaseLost)]
        if losses:
            self._lost.set()
        if errors:
            raise (losses or errors)[0]
        return self

    @even_if_interrupted
    def release(self) -> list[Released]:
        """Release each lease, and return what each was. Raises `Unavailable` after all were tried."""
        outcomes, errors = [], []
        for lease in self:
            lease.limit = min(lease.limit, self.limit)
            try:
                outcomes.append(lease.release())
            except KonductorError as error:
                errors.append(error)
        if errors:
            raise errors[0]
        return outcomes

    def __enter__(self) -> Self:
        try:
            for lease in self._leases:
                lease._begin_block()  # noqa: SLF001 - our own
        except BaseException as error:  # a signal's exception, after which Python does not end the block
            self.__exit__(type(error), error, None)
            raise
        return self

    @even_if_interrupted
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        # End the leases as nested blocks would, so that each is released even if another raises.
        exit_stack = ExitStack()
        for lease in self:
            lease.limit = min(lease.limit, self.limit)
            exit_stack.push(lease)
        exit_stack.__exit__(kind, error, trace)
