"""Invitations in a local run: Redis grants permits only to the guests that a Namespace document lists."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING

from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance.guests import note_guests
from konductor_core.values.durations import HEARTBEAT, SECOND
from konductor_core.values.guests import listed

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core import AsyncKonductor
    from konductor_core.check.documents import Document


class GuestLists:
    """Keeps the guests of the `declared` namespaces in Redis."""

    def __init__(self, k: AsyncKonductor, declared: Mapping[str, Document]) -> None:
        self._k = k
        self._declared = declared

    async def note(self) -> None:
        """Write the lists. Raises `Unavailable` without Redis."""
        for host, part in self._declared.items():
            await self._k.driver.run(note_guests(host, listed(part.shared_with)))

    async def run(self) -> None:
        """Write the lists again before they expire, until cancelled."""
        while True:
            await asyncio.sleep(HEARTBEAT / SECOND)
            with contextlib.suppress(Unavailable):  # the run says so
                await self.note()
