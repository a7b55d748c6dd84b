"""Reports in Events that clients or pods of an unsupported release still call Redis.

Their Redis Functions stay loaded, because running pods would otherwise lose their locks. But this release's functions
are not made to work beside them, so an administrator must learn of them.
"""

import asyncio
from typing import TYPE_CHECKING, Final

from konductor_core.storage.old_clients import REMEDY, OldCall
from konductor_core.values.durations import HOUR

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

__all__ = ["OldClientReporter"]

UNSUPPORTED_CLIENT: Final = "UnsupportedClient"
REPORT_PERIOD_MS: Final = HOUR
"""The calls of one release in one such period get one Event. Clusters keep Events for an hour."""


class OldClientReporter:
    """Writes a Warning Event for each hour in which an unsupported release has called Redis.

    `warn` takes the Event's reason, its message, and an identity that is the same on all replicas.
    """

    def __init__(self, warn: Callable[[str, str, str], Awaitable[None]]) -> None:
        self._warn = warn
        self._last_periods: dict[str, int] = {}
        """By release, the number of the last period for which a call was queued."""
        self._unreported: asyncio.Queue[OldCall] = asyncio.Queue()

    def note(self, call: OldCall) -> None:
        """Queue a report, unless the call's period has one. This does not wait, so a slow API delays no caller."""
        period = call.at_ms // REPORT_PERIOD_MS
        if period > self._last_periods.get(call.release, -1):
            self._last_periods[call.release] = period
            self._unreported.put_nowait(call)

    async def run(self) -> None:
        """Write the Events until cancelled."""
        while True:
            call = await self._unreported.get()
            await self._warn(
                UNSUPPORTED_CLIENT, f"{call}: {REMEDY}", f"{call.release} {call.at_ms // REPORT_PERIOD_MS}"
            )
