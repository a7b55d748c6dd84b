"""The claim of Redis by this installation. Every replica checks it, and writes to Redis only while it stands."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.redis_users import NoRights
from konductor_core.controller.installation.recorded_namespaces import RecordedNamespaces
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance import installation
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.installation import FOREIGN_REDIS, GUIDE, UNMARKED, InstallationMarker

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from konductor_core.controller.datastore.redis_users import RedisUserManager
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache

__all__ = ["RedisOwnership"]

log = logging.getLogger(__name__)

INTERVAL: Final = 1.0
"""Seconds between two looks at the mark."""
SEARCH_INTERVAL: Final = 30.0
"""Seconds between two searches of a refused Redis without a mark for proof that it is this cluster's."""
EVENT_INTERVAL: Final = 1_800
"""Seconds after which a refusal gets a new Event. Clusters keep Events for an hour."""


class RedisOwnership:
    """Needs a cache that is synced. `refusal` is why this installation may not use Redis; else it is empty.

    An outage changes nothing. `has_users` is false if all namespaces share the controller's Redis user.
    """

    def __init__(
        self,
        cache: ClusterCache,
        store: RedisStore,
        users: RedisUserManager,
        recorder: EventRecorder,
        *,
        has_users: bool,
    ) -> None:
        self._cache = cache
        self._store = store
        self._users = users
        self._recorder = recorder
        self._has_users = has_users
        self._checking = asyncio.Lock()
        self._granted, self._refused = asyncio.Event(), asyncio.Event()
        self._next_search = 0.0
        self._reported_ms = 0
        self._reported = self._outage = ""
        self.refusal = ""

    @property
    def stands(self) -> bool:
        """True if Redis belonged to this installation at the last check."""
        return self._granted.is_set()

    async def run(self) -> None:
        """Check until cancelled."""
        while True:
            await self._check()
            if self.refusal:
                await self._report()
            await asyncio.sleep(INTERVAL)

    async def while_it_stands(self, work: Callable[[], Coroutine[None, None, None]]) -> None:
        """Run `work` whenever the claim stands, and cancel it when another installation has Redis."""
        await self._granted.wait()
        await self.unless_refused(work)

    async def unless_refused(self, work: Callable[[], Coroutine[None, None, None]]) -> None:
        """Run `work` also before Redis has answered, and not while another installation is known to have Redis."""
        while True:
            async with asyncio.TaskGroup() as tasks:
                task = tasks.create_task(work())
                await self._refused.wait()
                task.cancel()
            await self._granted.wait()

    async def confirm(self) -> None:
        """Return once a new check has found that the claim stands.

        A takeover first replaces the mark, and then acquires the leader's permit. So no takeover can go on between a
        new leader's confirmation and the end of its lease.
        """
        while not (await self._check() and self.stands):  # noqa: ASYNC110 - each check asks Redis
            await asyncio.sleep(INTERVAL)

    async def _check(self) -> bool:
        """Compare the mark with this installation; return False if Redis does not answer."""
        try:
            async with self._checking:
                mark = await self._store.run(installation.read_mark())
                self._decide(await self._claim() if mark is None else mark.refusal(self._cache.installation))
        except Unavailable as error:
            if error.message != self._outage:
                log.warning("cannot check which installation Redis belongs to: %s", error.message)
            self._outage = error.message
            return False
        self._outage = ""
        return True

    async def _claim(self) -> str:
        """Mark a Redis that has no mark, if it is this cluster's or nobody's. Else return the refusal."""
        own = self._cache.installation
        is_proven = self.stands  # then Redis has lost its data, or was too full for the mark
        if not is_proven:
            now = asyncio.get_running_loop().time()
            if now < self._next_search:
                return self.refusal
            is_proven, refusal = await self._search()
            if refusal:
                self._next_search = now + SEARCH_INTERVAL
                return refusal
        try:
            mark = await self._store.run(installation.claim(own))
        except Unavailable:
            if not is_proven:
                raise
            return ""  # a full Redis needs its controller; the next check tries again
        return (mark or InstallationMarker(own)).refusal(own)

    async def _search(self) -> tuple[bool, str]:
        """Return whether a Redis without a mark is proven to be this cluster's, and the refusal if it is another's."""
        own, makers = self._cache.installation, set()
        with suppress(NoRights):
            makers = await self._users.makers() if self._has_users else set()  # users outlast a loss of data
        if own in makers:
            return True, ""
        if makers:
            return False, InstallationMarker(min(makers)).refusal(own)
        records = await RecordedNamespaces.read(self._store)
        if not records.namespaces:
            return False, self.refusal  # the installation that had this Redis is about to restore its data
        if not await records.are_of(self._cache, self._store):
            return False, UNMARKED
        if self._has_users:
            with suppress(NoRights):
                await self._users.adopt(records.users)
        return True, ""

    def _decide(self, refusal: str) -> None:
        if self.refusal and not refusal:
            log.info("Redis now belongs to this installation")
            self._reported = ""
        self.refusal = refusal
        if refusal:
            self._granted.clear()
            self._refused.set()
        else:
            self._refused.clear()
            self._granted.set()

    async def _report(self) -> None:
        """Write the refusal to the log and as an Event, where `koncli doctor` finds it. That needs no Redis."""
        now_ms = wall_clock_ms()
        if self.refusal != self._reported or now_ms > self._reported_ms + EVENT_INTERVAL * SECOND:
            self._reported, self._reported_ms = self.refusal, now_ms
            about = ObjectRef(Kind.SEMAPHORE, self._store.system, CONTROLLER)
            await self._recorder.emit(about, "", FOREIGN_REDIS, f"{self.refusal}; {GUIDE}", identity=str(now_ms))
