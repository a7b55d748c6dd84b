"""Leader election with Konductor's own semaphore: the replica that holds its one permit is active.

The other replicas wait in the semaphore's queue. The next one takes over when the leader releases the permit, or when
the leader's lease expires. Two leaders at once would do no harm, since every call of Redis and every patch may be
repeated. The election only saves work.
"""

import asyncio
import logging
import os
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.election_semaphore import ElectionSemaphore
from konductor_core.errors import KonductorError, NotFound, Owned, WaitTimeout
from konductor_core.handles.caller import Caller
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.flows.protocol.steps import Progress
    from konductor_core.handles.async_lease import AsyncLease
    from konductor_core.settings.config import Settings

__all__ = ["Leader"]

log = logging.getLogger(__name__)

TTL: Final = 15.0
"""Seconds after which another replica takes over from a dead leader. The lease is renewed after a third of it."""
EXPIRY_MARGIN_SECONDS: Final = 3.0
"""If the lease cannot be renewed, the leader stops its work this long before the lease expires."""
RETRY_SECONDS: Final = 2.0
"""The pause after an attempt to acquire the permit has failed with an error."""
RELEASE_TIMEOUT_SECONDS: Final = 2.0
"""How long a leader tries to release the permit. Without a release, the lease ends with its TTL."""


class Leader:
    """Runs `work` while this replica leads, and cancels it when the lease is lost.

    `name` is the name of the semaphore in the settings' namespace. `ttl` is in seconds.
    """

    def __init__(
        self,
        store: RedisStore,
        settings: Settings,
        work: Callable[[], Awaitable[None]],
        *,
        name: str = CONTROLLER,
        ttl: float = TTL,
    ) -> None:
        # A restarted container takes over the lease of its pod. Outside pods each process has a holder name of its own.
        caller = Caller.of(settings, os.environ.get("POD_NAME") or None)
        keys = ObjectKeys(settings.namespace, Kind.SEMAPHORE, name)
        self._semaphore = ElectionSemaphore(store.driver, caller, keys)
        self._work = work
        self._ttl = ttl
        self._margin = min(EXPIRY_MARGIN_SECONDS, ttl / 5)
        self._last_message = ""
        self.leads = False
        self.token = 0
        """The fencing token of the last time that this replica was the leader."""

    async def run(self) -> None:
        """Lead whenever possible, until cancelled. Raises what `work` raises. Releases the permit at the end."""
        while True:
            lease = await self._acquire()
            try:
                self.leads = True
                self.token = lease.token
                log.info("leading, with token %d", lease.token)
                await self._lead(lease)
            finally:
                self.leads = False
                await self._release(lease)

    async def _acquire(self) -> AsyncLease:
        """Wait for the leader's permit and return its lease. Retries while Redis is unavailable."""
        acquire = partial(self._semaphore.acquire, ttl=self._ttl, renew=True, on_progress=self._log_waiting)
        while True:
            try:
                with suppress(Owned):  # a custom resource defines the semaphore
                    await self._semaphore.define(1, ttl=self._ttl)
                with suppress(NotFound):
                    return await acquire(must_exist=True)
                # Redis has lost the semaphore, and the former leader may still work for one TTL. So wait that long for
                # a restore before the next round defines the semaphore again.
                with suppress(WaitTimeout):
                    return await acquire(timeout=self._ttl)
            except KonductorError as error:
                self._log(f"cannot elect a leader: {error.message}", logging.WARNING)
                await asyncio.sleep(RETRY_SECONDS)

    def _log_waiting(self, progress: Progress) -> None:
        self._log(f"standing by: {progress.text}", logging.INFO)

    def _log(self, text: str, level: int) -> None:
        """Log a message unless it repeats the last one."""
        if text != self._last_message:
            self._last_message = text
            log.log(level, "%s", text)

    async def _lead(self, lease: AsyncLease) -> None:
        """Run `work` until it ends, or cancel it when the lease is lost or about to expire."""
        work = asyncio.ensure_future(self._work())
        lost = asyncio.create_task(self._until_lost(lease))
        try:
            await asyncio.wait({work, lost}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            lost.cancel()
            if not work.done():
                work.cancel()
                await asyncio.wait({work})
        if not work.cancelled():
            work.result()
            return
        self._log("no longer leading: the lease could not be renewed", logging.WARNING)

    async def _until_lost(self, lease: AsyncLease) -> None:
        """Return when the lease is lost, or when only the safety margin of its TTL is left."""
        while (seconds_left := lease.expires_in - self._margin) > 0:
            with suppress(TimeoutError):
                async with asyncio.timeout(seconds_left):
                    await lease.lost.wait()

    async def _release(self, lease: AsyncLease) -> None:
        """Release the permit, so that another replica can lead at once."""
        with suppress(KonductorError, TimeoutError):
            async with asyncio.timeout(RELEASE_TIMEOUT_SECONDS):
                await lease.release()
