# Made from konductor_core/drivers/_async/survey.py by `make generate`: edit that file.
"""Finds out how a server can lose a write: by evicting keys, or in a failover to a replica.

Most servers do neither, and their calls must not get slower. So a survey follows a write only every few seconds. The
exception is a grant by a server whose policy evicts: a lease may have been evicted just before it, so each such grant
is followed by a look at the count of evicted keys. Nor is there a pause between surveys while INFO shows a replica that
copies the data, because it may be ready to take over at any moment. ROLE does not show such a replica.
"""

from math import inf
from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import ResponseError

from konductor_core.drivers.eviction import eviction_in, info_fields, warn_of_eviction
from konductor_core.drivers.failures import is_lasting_refusal
from konductor_core.drivers.topology.slots import SLOTS, slot_row
from konductor_core.flows.protocol.steps import REPORTED, Lane
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from konductor_core.drivers._sync.pool import ConnectionPool
    from konductor_core.drivers.thread_runtime.connection import Connection
    from konductor_core.flows.protocol.steps import Call, Eviction, Words

__all__ = ["GRANTING", "Survey"]

GRANTING: Final = frozenset({FUNCTIONS["permit_acquire"], FUNCTIONS["permit_heartbeat"]})
"""The functions whose reply can tell of a new grant."""
MAX_AGE: Final = 5.0
"""Seconds after which the next acquire, arrival or similar call repeats the survey."""
MAX_AGE_FOR_ROUTINE: Final = 60.0
"""The same for renewals and heartbeats. They are seconds apart, so with `MAX_AGE` each would need a survey."""


class Survey:
    """What a client knows of one server. What the server does not tell this user counts as harmless."""

    def __init__(self, pool: ConnectionPool, *, is_in_cluster: bool) -> None:
        self._pool = pool
        self._is_in_cluster = is_in_cluster
        self.eviction: Eviction | None = None
        """None if the server's policy evicts no keys, or the user allows that."""
        self.replica_count: int | None = None
        """How many replicas the server, or else its cluster, has reported as online. None if it does not tell."""

    def is_due(self, call: Call, reply: list[Any]) -> bool:
        """Return whether a survey must follow this reply to a call."""
        age = boottime() - self._pool.surveyed_at
        if age < MAX_AGE and not self.eviction:
            return False
        if call.function in GRANTING and Code.GRANTED in reply:
            return True
        is_routine = call.replicas != REPORTED or call.lane is Lane.WAITING
        return age >= (MAX_AGE_FOR_ROUTINE if is_routine else MAX_AGE)

    def repeat(self, connection: Connection, key: str, until: float) -> Eviction | None:
        """Ask the server, which has `key`, on a borrowed connection. Raises `RedisError`.

        Return the new `eviction`, because a concurrent survey may overwrite that attribute with an earlier count.
        """
        began = boottime()
        options = self._pool.options
        fields = info_fields(self._ask(connection, ("INFO",), until) or "")
        if not options.allows_eviction:
            warn_of_eviction(connection.target, fields)
        self.eviction = eviction = None if options.allows_eviction else eviction_in(fields)
        is_copying = False
        if options.replicas != 0:
            self.replica_count = self._count_replicas(connection, key, fields, until)
            is_copying = not all(_online_flags(fields))
        self._pool.surveyed_at = -inf if is_copying else began
        return eviction

    def _count_replicas(self, connection: Connection, key: str, info: dict[str, str], until: float) -> int | None:
        """Return how many replicas could take over, or None if that is hidden. `info` has the fields of INFO."""
        if self._is_in_cluster:
            row = slot_row(self._ask(connection, SLOTS.words, until) or [], key)
            return len(row) - 3 if row else None  # the replicas follow the two slots and the master
        if "connected_slaves" in info:
            return sum(_online_flags(info))
        role = self._ask(connection, ("ROLE",), until)  # of a master: "master", its offset, its replicas
        return len(role[2]) if role and role[0] == "master" else None

    def _ask(self, connection: Connection, words: Words, until: float) -> Any:  # noqa: ANN401 - any reply
        """Return the reply to a command, or None if the server does not offer it to this user."""
        try:
            return connection.exchange(words, self._pool.timeout(until))
        except ResponseError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            if not is_lasting_refusal(error):
                raise
            return None


def _online_flags(info: dict[str, str]) -> list[bool]:
    """Return for each replica in the fields of INFO whether it is online, and not still copying the data."""
    # A replica has a field such as "slave0:ip=10.0.0.7,port=6379,state=online,…".
    return ["state=online" in value for name, value in info.items() if name.removeprefix("slave").isdigit()]
