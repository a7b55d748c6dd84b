"""Follow the connection of a container to another server, or to other options, while the program runs."""

from __future__ import annotations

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
    """Watches the mounted Secret. `adopt` takes new settings, and returns the options and the target of a pool."""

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
