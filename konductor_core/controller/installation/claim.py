"""Checks that Redis belongs to this *installation*, which is Konductor in one cluster.

A controller deletes the objects whose custom resources it cannot find. If two clusters used one Redis by mistake, each
would delete the other's locks. So the first controller *claims* Redis by storing a *mark* with its installation's ID.
Every replica checks the mark, and writes to Redis only while the claim *stands*.
"""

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

CHECK_INTERVAL_SECONDS: Final = 1.0
"""How often the mark is read."""
SEARCH_INTERVAL_SECONDS: Final = 30.0
"""How often a Redis that has no mark, and was refused, is searched again for proof that it is this cluster's."""
EVENT_INTERVAL_SECONDS: Final = 1_800
"""How often a lasting refusal gets a new Event. Clusters keep Events for an hour."""


class RedisOwnership:
    """Claims Redis, checks the claim at intervals, and stops other work while Redis is another installation's.

    The cluster cache must be synced before `run` starts. During an outage of Redis, the last result stays in force.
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
        """False if all namespaces share the controller's Redis user."""
        self._checking = asyncio.Lock()
        self._granted = asyncio.Event()
        self._refused = asyncio.Event()
        self._next_search_at = 0.0
        self._reported_ms = 0
        self._reported_refusal = self._logged_outage = ""
        self.refusal = ""
        """Why this installation may not use Redis. Empty if it may, or if Redis has not answered yet."""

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
            await asyncio.sleep(CHECK_INTERVAL_SECONDS)

    async def while_it_stands(self, work: Callable[[], Coroutine[None, None, None]]) -> None:
        """Run `work` once the claim stands. Cancel it during a refusal, and start it again afterwards."""
        await self._granted.wait()
        await self.unless_refused(work)

    async def unless_refused(self, work: Callable[[], Coroutine[None, None, None]]) -> None:
        """Run `work` at once, even before Redis has answered. Cancel it during a refusal, and restart it afterwards."""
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
            await asyncio.sleep(CHECK_INTERVAL_SECONDS)

    async def _check(self) -> bool:
        """Compare the mark with this installation; return False if Redis does not answer."""
        try:
            async with self._checking:
                mark = await self._store.run(installation.read_mark())
                refusal = await self._claim() if mark is None else mark.refusal(self._cache.installation)
                self._decide(refusal)
        except Unavailable as error:
            if error.message != self._logged_outage:
                log.warning("cannot check which installation Redis belongs to: %s", error.message)
            self._logged_outage = error.message
            return False
        self._logged_outage = ""
        return True

    async def _claim(self) -> str:
        """Write the mark into a Redis that has none, if it is this cluster's or nobody's.

        Return the refusal, or empty text if this installation may use Redis.
        """
        own_id = self._cache.installation
        is_proven = self.stands  # if the claim stood before, Redis has lost its data, or was too full for the mark
        if not is_proven:
            now = asyncio.get_running_loop().time()
            if now < self._next_search_at:
                return self.refusal
            is_proven, refusal = await self._search_for_proof()
            if refusal:
                self._next_search_at = now + SEARCH_INTERVAL_SECONDS
                return refusal
        try:
            mark = await self._store.run(installation.claim(own_id))
        except Unavailable:
            if not is_proven:
                raise
            return ""  # a full Redis needs its controller; the next check tries again
        return (mark or InstallationMarker(own_id)).refusal(own_id)

    async def _search_for_proof(self) -> tuple[bool, str]:
        """Find out whose a Redis without a mark is. Return whether it is proven to be this cluster's, and a refusal.

        The refusal is empty if this installation may claim Redis, as it may an unused one.
        """
        own_id = self._cache.installation

        # Redis users outlast a loss of data, and each one names the installation that has made it.
        makers: set[str] = set()
        if self._has_users:
            with suppress(NoRights):
                makers = await self._users.makers()
        if own_id in makers:
            return True, ""
        if makers:
            return False, InstallationMarker(min(makers)).refusal(own_id)

        # Without such users, look for this cluster's UIDs in the data.
        records = await RecordedNamespaces.read(self._store)
        if not records.namespaces:
            # Redis is empty. A refusal stays, because the installation that had this Redis is about to restore it.
            return False, self.refusal
        if not await records.are_of(self._cache, self._store):
            return False, UNMARKED
        if self._has_users:
            with suppress(NoRights):
                await self._users.adopt(records.users)
        return True, ""

    def _decide(self, refusal: str) -> None:
        """Record the result of a check, which starts or stops the work that depends on it. Empty text is no refusal."""
        if self.refusal and not refusal:
            log.info("Redis now belongs to this installation")
            self._reported_refusal = ""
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
        if self.refusal != self._reported_refusal or now_ms > self._reported_ms + EVENT_INTERVAL_SECONDS * SECOND:
            self._reported_refusal = self.refusal
            self._reported_ms = now_ms
            about = ObjectRef(Kind.SEMAPHORE, self._store.system, CONTROLLER)
            await self._recorder.emit(about, "", FOREIGN_REDIS, f"{self.refusal}; {GUIDE}", identity=str(now_ms))
