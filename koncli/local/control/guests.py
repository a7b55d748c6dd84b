"""Tells the Redis of a local run which namespaces may use the locks of another one.

Such a namespace is a *guest*, and the namespace with the locks is its *host*. Redis grants permits only to the guests
that the host's Namespace document lists. `koncli explain`, `top` and the web UI look for a guest's waits in its hosts.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from typing import TYPE_CHECKING

from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance.guests import note_guests, note_hosts
from konductor_core.values.durations import HEARTBEAT, SECOND
from konductor_core.values.guests import listed

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core import AsyncKonductor
    from konductor_core.check.documents import Document


class GuestLists:
    """Keeps the lists of guests and of hosts in Redis. `declared` has the Namespace document of each host."""

    def __init__(self, k: AsyncKonductor, declared: Mapping[str, Document]) -> None:
        self._k = k
        self._declared = declared

    async def note(self) -> None:
        """Write the lists. Raises `Unavailable` without Redis."""
        hosts_by_guest: defaultdict[str, set[str]] = defaultdict(set)
        for host, document in self._declared.items():
            guests = listed(document.shared_with)
            await self._k.driver.run(note_guests(host, guests))
            for guest in guests - {host}:
                hosts_by_guest[guest].add(host)
        for guest, hosts in hosts_by_guest.items():
            await self._k.driver.run(note_hosts(guest, hosts))

    async def run(self) -> None:
        """Write the lists again before they expire, until cancelled."""
        while True:
            await asyncio.sleep(HEARTBEAT / SECOND)
            with contextlib.suppress(Unavailable):  # the run reports that elsewhere
                await self.note()
