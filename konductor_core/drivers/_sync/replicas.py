# Made from konductor_core/drivers/_async/replicas.py by `make generate`: edit that file.
"""Waits until replicas have a write, so that a failover does not lose it, and give a lock a second holder.

With a number in `min_replicas`, a call fails unless so many replicas acknowledge it. Without a number, the client waits
for one replica if there is one. If none acknowledges, either the replica is dead or this master is being replaced. The
first must stop no work, and the second must fail the call. So the client asks the *witnesses*: the Sentinels, or the
masters of a cluster. A server behind a plain URL has none, and its client goes on.
"""

from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import ResponseError

from konductor_core.drivers.failures import UnacknowledgedError, UnconfirmedError, is_lasting_refusal
from konductor_core.flows.protocol.steps import BEHIND_SENTINELS, CONFIGURED
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers._sync.pool import ConnectionPool
    from konductor_core.drivers._sync.survey import Survey
    from konductor_core.drivers.options import Target
    from konductor_core.drivers.thread_runtime.connection import Connection
    from konductor_core.flows.protocol.steps import Call

__all__ = ["ReplicaWait"]

WAIT_MS: Final = 1000
"""How long a client without `min_replicas` waits for a replica."""
SHORT_WAIT_MS: Final = 20
"""The same after it has gone on without a replica, until one acknowledges again. An idle server may add 100 ms."""
FORBIDDEN_PAUSE: Final = 60.0
"""Seconds for which a client without `min_replicas` sends no WAIT after the server has forbidden one."""


class ReplicaWait:
    """Waits for the replicas of one server.

    In a cluster, `cluster_confirms(server, key, until)` returns whether a majority of masters say that the server has
    the key.
    """

    def __init__(
        self,
        pool: ConnectionPool,
        survey: Survey,
        cluster_confirms: Callable[[Target, str, float], Any] | None,
    ) -> None:
        self._pool = pool
        self._survey = survey
        self._cluster_confirms = cluster_confirms
        self._is_alone = False
        """True if the last call has gone on without a replica."""
        self._forbidden_until = 0.0

    @property
    def is_needed(self) -> bool:
        """True if writes may have to wait for a replica."""
        wanted = self._pool.options.replicas
        if wanted is None:
            # A master no longer reports a replica that was promoted, so behind Sentinels its report does not count.
            return self._survey.has_replica or self._pool.sentinels is not None
        return wanted > 0

    def wait(self, connection: Connection, call: Call, until: float) -> tuple[int, int]:
        """Wait for the replicas after a call. Return how many have acknowledged it, and how many had to.

        Raises `UnacknowledgedError` if the call must be repeated, perhaps at another master, and other `RedisError`s.
        """
        if call.replicas == BEHIND_SENTINELS and not self._pool.sentinels:
            return 0, 0
        wanted = self._pool.options.replicas  # as of now: the deployment may change during a wait
        if wanted is None:
            self._wait_for_any(connection, call, until)
            return 0, 0
        # WAIT gets at most 80 % of the time left, in ms, so that its reply comes before the deadline.
        acks = self._count_acks(connection, wanted, (until - boottime()) * 800, until)
        # Behind Sentinels, a master without replicas may be about to be replaced. Elsewhere the flow of a `REPORTED`
        # call decides what too few mean.
        if acks < wanted and (call.replicas == CONFIGURED or self._pool.sentinels):
            raise UnacknowledgedError(f"{acks} of {wanted} replicas acknowledged it")
        return acks, wanted

    def _wait_for_any(self, connection: Connection, call: Call, until: float) -> None:
        """Return when one replica has the call, or when the witnesses confirm that the server is still the master."""
        sentinels = self._pool.sentinels
        if boottime() < self._forbidden_until:
            return
        if sentinels and not self._survey.has_replica and sentinels.know_no_replica(until):
            return
        half_left_ms = (until - boottime()) * 500  # the other half is for the witnesses
        limit_ms = min(SHORT_WAIT_MS if self._is_alone else WAIT_MS, half_left_ms)
        try:
            acks = self._count_acks(connection, 1, limit_ms, until)
        except ResponseError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            if not is_lasting_refusal(error):
                raise
            self._forbidden_until = boottime() + FORBIDDEN_PAUSE
            return
        if not acks:
            self._ask_witnesses(connection.target, call.key, until)
        self._is_alone = not acks

    def _ask_witnesses(self, server: Target, key: str, until: float) -> None:
        """Raise `UnconfirmedError` unless the witnesses, if there are any, confirm that `server` is the master."""
        sentinels = self._pool.sentinels
        if sentinels and not sentinels.confirm(server, until):
            raise UnconfirmedError("no replica acknowledged it, and the Sentinels do not confirm this master")
        if self._cluster_confirms and not self._cluster_confirms(server, key, until):
            raise UnconfirmedError("no replica acknowledged it, and the cluster does not confirm this master")

    def _count_acks(self, connection: Connection, wanted: int, limit_ms: float, until: float) -> int:
        """Send WAIT, and return the number of replicas that have the connection's writes."""
        wait_ms = max(1, int(min(self._pool.options.wait_ms, limit_ms)))
        acks: int = connection.exchange(("WAIT", wanted, wait_ms), self._pool.timeout(until))
        return acks
