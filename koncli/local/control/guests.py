"""Tells the Redis of a local run which namespaces may use the locks of another one.

Such a namespace is a *guest*, and the namespace with the locks is its *host*. Redis grants permits only to the guests
that the host's Namespace document lists. `koncli explain`, `top` and the web UI look for a guest's waits in its hosts.
"""

import asyncio
import contextlib
from collections import defaultdict
from typing import TYPE_CHECKING

from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance.guests import note_guests, note_hosts
from konductor_core.values.durations import HEARTBEAT, SECOND
from konductor_core.values.guests import listed

if TYPE_CHECKING:
    from koncli.local.manifests.documents import Documents
    from konductor_core import AsyncKonductor


class GuestLists:
    """Keeps the lists of guests and of hosts in Redis. Without `documents`, it writes nothing.

    A namespace without a Namespace document counts as shared with all pods that acquire there.
    """

    def __init__(self, k: AsyncKonductor, documents: Documents | None) -> None:
        self._k = k
        self._declared = documents.namespaces.declared if documents else {}
        self._pods = documents.pod_specs if documents else []

    async def note(self) -> None:
        """Write the lists. Raises `Unavailable` without Redis."""
        hosts_by_guest: defaultdict[str, set[str]] = defaultdict(set)
        for host, document in self._declared.items():
            guests = listed(document.shared_with)
            await self._k.driver.run(note_guests(host, guests))
            for guest in guests - {host}:
                hosts_by_guest[guest].add(host)
        for pod in self._pods:
            host = pod.requested.acquire_namespace
            if pod.is_guest and host not in self._declared:
                hosts_by_guest[pod.namespace].add(host)
        for guest, hosts in hosts_by_guest.items():
            await self._k.driver.run(note_hosts(guest, hosts))

    async def run(self) -> None:
        """Write the lists again before they expire, until cancelled."""
        while True:
            await asyncio.sleep(HEARTBEAT / SECOND)
            with contextlib.suppress(Unavailable):  # the run reports that elsewhere
                await self.note()
