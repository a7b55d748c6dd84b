"""Redis as the controller uses it: objects of all namespaces over one set of connections, and their change messages."""

from __future__ import annotations

import asyncio
import logging
import random
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final, Self, TypeVar, cast

from redis.exceptions import RedisError
from redis.exceptions import TimeoutError as RedisTimeoutError

from konductor_core.drivers._async.driver import AsyncDriver
from konductor_core.drivers.failures import is_unsupported
from konductor_core.drivers.topology.pools import PROBE_INTERVAL
from konductor_core.errors import InvalidInput, NotFound, Unreadable
from konductor_core.flows.acquisition import parked
from konductor_core.flows.maintenance import dirty_set, namespace_markers
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.steps import Command
from konductor_core.flows.reading import snapshots
from konductor_core.models import SPECS
from konductor_core.pods.annotations import SYSTEM_NAMESPACE
from konductor_core.storage import keys as layout
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.amounts import LEASED
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import check_name

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Collection, Mapping, Sequence

    from konductor_core.drivers.asyncio_runtime.connection import AsyncConnection
    from konductor_core.flows.protocol.objects import Defined
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models import Spec
    from konductor_core.models.objects import Status
    from konductor_core.models.storing import Record
    from konductor_core.settings.config import Settings

__all__ = ["RedisStore", "keys_of"]

log = logging.getLogger(__name__)

T = TypeVar("T")

FIRST_BACKOFF: Final = 0.05
LONGEST_BACKOFF: Final = 2.0
BUSY_KEYS: Final = 200
LATEST_KEYS: Final = 20
KEY_ITEMS: Final = 1_000
"""Limits of the keys that are read of an object at a time, and of the holders or arrivals of each."""
MOST_OBJECTS: Final = 50_000
"""The limit for objects of a namespace, which are listed at once."""
MESSAGES_IN_TURN: Final = 50
"""Messages that are read before other tasks run. A namespace may send them without end."""
SCANNED: Final = 5_000
"""Keys that one SCAN looks at."""
POLL_INTERVAL: Final = 30.0
"""Seconds between complete checks where the server does not let the controller subscribe."""


def keys_of(key: ObjectRef) -> ObjectKeys:
    """Return the Redis keys of an object, or of one key of a keyed object."""
    return ObjectKeys(key.namespace, Kind(key.kind), key.name, key.key)


class RedisStore:
    """Runs flows against Redis. `system` is the controller's own namespace.

    Every method raises `Unavailable` if Redis does not answer. `nudges` reconnects instead.
    """

    def __init__(self, settings: Settings) -> None:
        self.driver = AsyncDriver(settings)
        self.system = settings.namespace
        self._is_cluster = settings.redis.topology == "cluster"

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close all connections."""
        await self.driver.close()

    async def run(self, flow: Flow[T]) -> T:
        """Run a flow and return its result. Raises what the flow raises."""
        return await self.driver.run(flow)

    async def define(
        self, key: ObjectRef, spec: Spec, labels: Mapping[str, str], owner: str, bound: Sequence[Record] = ()
    ) -> Defined:
        """Create or update an object. `owner` is `cr/<uid>` or `cli`; a new uid starts a new epoch."""
        return await self.run(objects.define(keys_of(key), cast("Any", spec), labels, owner, bound))

    async def read(self, key: ObjectRef, holders: int = snapshots.HOLDERS_SHOWN) -> Status | None:
        """Return a consistent snapshot with at most this many holders, or None if the object does not exist."""
        with suppress(NotFound):
            if key.kind in LEASED:
                return await self.run(snapshots.read_permits(keys_of(key), holders))
            return cast("Status", await self.run(snapshots.READERS[Kind(key.kind)](keys_of(key))))
        return None

    async def keys(self, key: ObjectRef, skip: int = 0) -> KeysStatus:
        """Return the busiest keys of a keyed object after the first `skip`, and without it also those used last."""
        latest = 0 if skip else LATEST_KEYS
        return await self.run(snapshots.read_keys(keys_of(key), BUSY_KEYS, latest, skip, items=KEY_ITEMS))

    async def read_summary(self, key: ObjectRef) -> Status | None:
        """Return a snapshot with at most one holder and short lists, or None if the object does not exist."""
        with suppress(NotFound):
            return cast("Status", await self.run(snapshots.read_summary(keys_of(key))))
        return None

    async def resolve(self, ref: ObjectRef, run: str) -> ObjectRef:
        """Return the object that a pod of a run means by a name."""
        return await self.run(objects.resolve(ref, run))

    async def delete(self, key: ObjectRef, owner: str) -> bool:
        """Delete an object of this owner; return False if it does not exist. Raises `Owned`."""
        return await self.run(objects.delete(keys_of(key), owner))

    async def objects(self, namespace: str) -> list[ObjectRef]:
        """Return every object of a namespace, except kinds that this version does not know. Raises `Unreadable`."""
        count = await self.run(dirty_set.listed(namespace))
        if count > MOST_OBJECTS:
            raise Unreadable(f"it lists {count:,} objects in Redis, and {MOST_OBJECTS:,} is the limit")
        found = await self.run(objects.list_objects(namespace, None))
        return [ObjectRef(kind, namespace, name) for kind, name in found if kind in SPECS]

    async def scan(self, pattern: str) -> set[str]:
        """Return the keys of all masters that match a pattern; none if Redis does not let this user search."""
        found: set[str] = set()
        try:
            for server in await self.driver.servers.masters():
                cursor = ""
                while cursor != "0":
                    step = Command(("SCAN", cursor or "0", "MATCH", pattern, "COUNT", SCANNED))
                    cursor, names = (await server.perform(step)).reply
                    found.update(names)
        except (RedisError, OSError) as error:
            if not is_unsupported(error):
                raise self.driver.failure(error) from None
        return found

    async def now_ms(self, namespace: str = "") -> int:
        """Return the time of the server that has this namespace, by default the controller's own."""
        return await self.run(dirty_set.now_ms(namespace or self.system))

    async def are_marked(self, namespaces: Collection[str]) -> bool:
        """Tell if Redis still has the data of all these namespaces. A cluster is asked for each of them."""
        if self._is_cluster:
            return all([await self.run(namespace_markers.is_marked(each)) for each in namespaces])
        return not namespaces or await self.run(namespace_markers.are_marked(namespaces))

    async def has_awaited(self, namespaces: Collection[str]) -> bool:
        """Tell if a request waits for an absent object in any of these namespaces. A cluster is asked for each."""
        if self._is_cluster:
            return any([await self.run(namespace_markers.has_awaited([each])) for each in namespaces])
        return bool(namespaces) and await self.run(namespace_markers.has_awaited(namespaces))

    async def changed(self, namespace: str) -> list[ObjectRef]:
        """Return the objects that have changed since a controller last reconciled them."""
        found = await self.run(dirty_set.changed(namespace))
        return [key for each in found if (key := _parsed(each, namespace)) and key.kind in SPECS]

    async def reconciled(self, namespace: str, moments: Mapping[ObjectRef, int]) -> None:
        """Record that objects of a namespace were reconciled, each with the `now_ms` of its snapshot."""
        await self.run(dirty_set.clean(namespace, {keys_of(key).id: moment for key, moment in moments.items()}))

    async def nudges(self) -> AsyncIterator[ObjectRef | None]:
        """Yield each object of any namespace as it changes, and None after each gap in the messages.

        A reference to a `Pod` has its UID as name, and says that there is news of the request that is parked for it.

        None also comes first. After None the caller must check `changed`. In Redis Cluster every server forwards the
        messages of the others, so one connection is enough. A lost connection is reopened with backoff.
        """
        failures = 0
        while True:
            try:
                async for key in self._subscription():
                    failures = 0
                    yield key
            except (RedisError, OSError) as error:
                if is_unsupported(error):
                    if not failures:
                        pattern = layout.ALL_NUDGES
                        log.warning("Redis does not let this user subscribe to %s: changes are noticed late", pattern)
                    failures += 1
                    yield None
                    await asyncio.sleep(POLL_INTERVAL)
                    continue
                if not failures:
                    log.warning("%s: reconnecting", self.driver.failure(error))
                failures += 1
                pause = min(LONGEST_BACKOFF, FIRST_BACKOFF * 2 ** min(failures, 10))
                await asyncio.sleep(pause * random.uniform(0.5, 1.0))

    async def _subscription(self) -> AsyncIterator[ObjectRef | None]:
        """Yield None once subscribed, then the object of each message. Raises `OSError`, `RedisError`."""
        channel = layout.nudge(SYSTEM_NAMESPACE)
        server = await self.driver.servers.owner(channel)
        connection: AsyncConnection | None = None
        received = 0
        try:
            connection = await server.pool.borrow_for_wait(inf, shared=True)
            place = server.pool.master_identity
            await connection.send(("PSUBSCRIBE", layout.ALL_NUDGES))
            while True:
                try:
                    reply = await connection.read(PROBE_INTERVAL)
                except RedisTimeoutError:
                    await server.probe(channel, PROBE_INTERVAL)
                    if server.pool.master_identity != place:
                        raise ConnectionError("it does not answer as the master") from None
                    continue
                received += 1
                if received % MESSAGES_IN_TURN == 0:
                    await asyncio.sleep(0)  # to read what has arrived takes no wait, and other tasks need their turn
                kind, _, about, *data = reply
                if kind == "psubscribe":
                    yield None
                elif kind == "pmessage" and (key := _parsed(data[0], layout.namespace_of(about))):
                    yield key
        except (RedisError, OSError):
            self.driver.servers.lost(server)
            raise
        finally:
            if connection is not None:
                server.pool.drop(connection)


def _parsed(text: str, namespace: str) -> ObjectRef | None:
    """Return the object that `semaphore/x` names, or the pod of `pod/<uid>`; None if there can be neither."""
    try:
        if uid := parked.pod_of(text):
            return ObjectRef("Pod", namespace, check_name(uid))
        found = ObjectRef.parse(text, namespace)
        check_name(found.name)
    except InvalidInput:
        return None
    return found if found.namespace == namespace else None
