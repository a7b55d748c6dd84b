"""Moves a running client to another server, or to other options, when its mounted connection Secret changes."""

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from konductor_core.errors import InvalidInput
from konductor_core.settings.connection import ConnectionFiles

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers.options import Options
    from konductor_core.drivers.topology.pools import PoolState
    from konductor_core.settings.config import Settings

__all__ = ["ConnectionReloader"]


class ConnectionReloader:
    """Applies changes of the mounted Secret to a pool.

    `adopt` takes the new settings, and returns the pool's new options and target.
    """

    def __init__(self, settings: Settings, adopt: Callable[[Settings], tuple[Options, Any]]) -> None:
        self._files = ConnectionFiles(settings)
        self._adopt = adopt
        self.invalidate = self._files.doubt

    def apply(self, pool: PoolState[Any]) -> None:
        """Repoint the pool if the mounted Secret has changed."""
        settings = self._files.changed()
        if settings is None or settings.redis.topology not in {"standalone", "sentinel"}:
            return
        with suppress(InvalidInput):  # a certificate that was changed by hand: the controller repairs it
            pool.move(*self._adopt(settings))
