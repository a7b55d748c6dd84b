"""Waits until replicas have a write, so that a failover does not lose it, and give a lock a second holder.

A failover may promote any replica, and the others go on acknowledging the writes of the former master for a moment. So
the client waits for all replicas. If one does not acknowledge, either it is dead or it has replaced this master. The
first must stop no work, and the second must fail the call. So the client asks the *witnesses*: the Sentinels, or the
masters of a cluster. A server behind a plain URL has none, so its client waits for one replica, and goes on without.
If the URL lacks some Sentinels, the client also asks the replicas themselves: see `promotions.py`.

With a number in `min_replicas`, a call also fails unless so many replicas acknowledge it.
"""

from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import RedisError, ResponseError

from konductor_core.drivers._async.promotions import is_replaced
from konductor_core.drivers.failures import UnacknowledgedError, UnconfirmedError, is_lasting_refusal
from konductor_core.flows.protocol.steps import BEHIND_SENTINELS, CONFIGURED
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers._async.pool import AsyncConnectionPool
    from konductor_core.drivers._async.sentinels import AsyncSentinels
    from konductor_core.drivers._async.survey import AsyncSurvey
    from konductor_core.drivers.asyncio_runtime.connection import AsyncConnection
    from konductor_core.drivers.options import Target
    from konductor_core.flows.protocol.steps import Call

__all__ = ["AsyncReplicaWait"]

WAIT_MS: Final = 1000
"""How long a client waits for the replicas that `min_replicas` does not require."""
SHORT_WAIT_MS: Final = 20
"""How long it waits for a replica that has missed the last call, or is not online. An idle server may add 100 ms."""
FORBIDDEN_PAUSE: Final = 60.0
"""Seconds for which a client without `min_replicas` sends no WAIT after the server has forbidden one."""


class AsyncReplicaWait:
    """Waits for the replicas of one server.

    In a cluster, `cluster_confirms(server, key, until)` returns whether a majority of masters say that the server has
    the key.
    """

    def __init__(
        self,
        pool: AsyncConnectionPool,
        survey: AsyncSurvey,
        cluster_confirms: Callable[[Target, str, float], Any] | None,
    ) -> None:
        self._pool = pool
        self._survey = survey
        self._cluster_confirms = cluster_confirms
        self._responsive_count: int | None = None
        """How many replicas have acknowledged the last call. None if all that are online have."""
        self._forbidden_until = 0.0

    @property
    def is_needed(self) -> bool:
        """True if writes may have to wait for a replica."""
        wanted = self._pool.options.replicas
        if wanted is None:
            # A master no longer reports a replica that was promoted, so behind Sentinels its report does not count.
            return bool(self._survey.replica_count) or self._pool.sentinels is not None
        return wanted > 0

    @property
    def is_lenient_with_renewals(self) -> bool:
        """True if a renewal may pass on a former master where an acquire fails: see `_ask_replicas`."""
        sentinels = self._pool.sentinels
        return sentinels is not None and sentinels.has_unlisted

    async def wait(self, connection: AsyncConnection, call: Call, until: float) -> tuple[int, int]:
        """Wait for the replicas after a call. Return how many have acknowledged it, and how many had to.

        Raises `UnacknowledgedError` if the call must be repeated, perhaps at another master, and other `RedisError`s.
        """
        if call.replicas == BEHIND_SENTINELS and not self._pool.sentinels:
            return 0, 0
        wanted = self._pool.options.replicas  # as of now: the deployment may change during a wait
        if wanted is None:
            await self._wait_by_default(connection, call, until)
            return 0, 0
        known_count = self._count_known()
        acks = await self._wait_for_all(connection, known_count, until) if known_count > wanted else 0
        if acks < wanted:
            # WAIT gets at most 80 % of the time left, in ms, so that its reply comes before the deadline.
            acks = await self._count_acks(connection, wanted, (until - boottime()) * 800, until)
        if wanted <= acks < known_count:
            await self._ask_witnesses(connection.target, call, acks, until)
        # Behind Sentinels, a master without replicas may be about to be replaced. Elsewhere the flow of a `REPORTED`
        # call decides what too few mean.
        if acks < wanted and (call.replicas == CONFIGURED or self._pool.sentinels):
            raise UnacknowledgedError(f"{acks} of {wanted} replicas acknowledged it")
        return acks, wanted

    async def _wait_by_default(self, connection: AsyncConnection, call: Call, until: float) -> None:
        """Return when the replicas have the call, or when the witnesses confirm that the server is still the master."""
        sentinels = self._pool.sentinels
        if boottime() < self._forbidden_until:
            return
        if sentinels and not self._survey.replica_count and await sentinels.know_no_replica(until):
            return
        known_count = self._count_known()
        try:
            acks = await self._wait_for_all(connection, known_count, until)
        except ResponseError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            if not is_lasting_refusal(error):
                raise
            self._forbidden_until = boottime() + FORBIDDEN_PAUSE
            return
        if acks < known_count:
            await self._ask_witnesses(connection.target, call, acks, until)

    def _count_known(self) -> int:
        """Return how many replicas must acknowledge a call so that no witness is asked. That is at least one."""
        reported_count = self._survey.replica_count or 0
        if sentinels := self._pool.sentinels:
            # The master reports a new replica before the Sentinels do, and stops reporting one that was promoted. So
            # its report only raises their count.
            sentinels.replica_count = max(sentinels.replica_count, reported_count)
            return max(1, sentinels.replica_count)
        return max(1, reported_count) if self._cluster_confirms else 1

    async def _wait_for_all(self, connection: AsyncConnection, known_count: int, until: float) -> int:
        """Wait for those of the known replicas that are online, and return how many have acknowledged the call."""
        reported_count = self._survey.replica_count
        online_count = known_count if reported_count is None else min(known_count, reported_count)
        expected_count = online_count if self._responsive_count is None else min(online_count, self._responsive_count)
        awaited_count = max(1, online_count)
        long_ms = min(WAIT_MS, (until - boottime()) * 500)  # the other half of the time is for the witnesses
        if expected_count == awaited_count:
            acks = await self._count_acks(connection, awaited_count, long_ms, until)
        else:
            # A dead replica must not cost each call the whole time, and a live one must still get it.
            acks = await self._count_acks(connection, awaited_count, min(SHORT_WAIT_MS, long_ms), until)
            if acks < expected_count:
                acks = await self._count_acks(connection, expected_count, long_ms, until)
        self._responsive_count = acks if acks < online_count else None
        return acks

    async def _ask_witnesses(self, server: Target, call: Call, acks: int, until: float) -> None:
        """Raise `UnconfirmedError` unless the witnesses, if there are any, confirm that `server` is the master."""
        sentinels = self._pool.sentinels
        problem = "not all replicas acknowledged it" if acks else "no replica acknowledged it"
        if sentinels and not await sentinels.confirm(server, until, has_replica=acks > 0):
            raise UnconfirmedError(f"{problem}, and the Sentinels do not confirm this master")
        if sentinels and sentinels.has_unlisted:
            await self._ask_replicas(sentinels, server, call, acks, until)
        if self._cluster_confirms and not await self._cluster_confirms(server, call.key, until):
            raise UnconfirmedError(f"{problem}, and the cluster does not confirm this master")

    async def _ask_replicas(
        self, sentinels: AsyncSentinels, server: Target, call: Call, acks: int, until: float
    ) -> None:
        """Raise `UnconfirmedError` if a replica has replaced `server`, or may have and the call is no renewal."""
        try:
            has_successor = await is_replaced(server, acks, sentinels, self._pool.options, until)
        except RedisError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            self._responsive_count = None  # a replica that is only slow gets its full time at the next attempt
            # After each planned failover, a user without INFO cannot tell for some ten seconds. That must not stop a
            # holder with a short TTL. If the renewal is lost, the new master has the lease with its previous expiry.
            if call.function == FUNCTIONS["permit_renew"]:
                return
            raise UnconfirmedError(
                f"the URL does not list all Sentinels, and a replica may have replaced this master: {error}"
            ) from None
        if has_successor:
            raise UnconfirmedError("a replica has replaced this master")

    async def _count_acks(self, connection: AsyncConnection, wanted: int, limit_ms: float, until: float) -> int:
        """Send WAIT, and return the number of replicas that have the connection's writes."""
        wait_ms = max(1, int(min(self._pool.options.wait_ms, limit_ms)))
        acks: int = await connection.exchange(("WAIT", wanted, wait_ms), self._pool.timeout(until))
        return acks
