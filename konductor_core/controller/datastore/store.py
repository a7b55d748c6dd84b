"""The controller's access to the objects in Redis, for all namespaces over one set of connections.

Most methods run a *flow*, a generator from `konductor_core.flows` that yields Redis calls. A *snapshot* is the state of
one object, read atomically. A *nudge* is the Pub/Sub message with which Redis announces that an object has changed.

A *keyed* object has many independent copies, its *keys*, such as `orders` in `mutex/table/orders`. Those are no Redis
keys. An *epoch* lasts until an object is reset or created again.
"""

import asyncio
import logging
import random
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final, Self, cast

from redis.exceptions import RedisError
from redis.exceptions import TimeoutError as RedisTimeoutError

from konductor_core.drivers._async.driver import AsyncDriver
from konductor_core.drivers.failures import is_unsupported
from konductor_core.drivers.topology.pools import PROBE_INTERVAL
from konductor_core.errors import InvalidInput, NotFound, Unreadable
from konductor_core.flows.acquisition import parked
from konductor_core.flows.maintenance import dirty_set, namespace_markers
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.flows.protocol.steps import Command
from konductor_core.flows.reading import snapshots
from konductor_core.models import SPECS
from konductor_core.pods.annotations import SYSTEM_NAMESPACE
from konductor_core.storage import keys as layout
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

__all__ = ["RedisStore"]

log = logging.getLogger(__name__)


FIRST_BACKOFF: Final = 0.05
"""Seconds. The pause before a lost subscription is reopened doubles from here, up to `LONGEST_BACKOFF`."""
LONGEST_BACKOFF: Final = 2.0
BUSY_KEYS: Final = 200
"""How many busy keys of a keyed object are read at a time."""
LATEST_KEYS: Final = 20
"""How many of the keys that were used last are read along with those."""
KEY_ITEMS: Final = 1_000
"""How many holders or arrivals are read of each key."""
MOST_OBJECTS: Final = 50_000
"""The objects of a namespace are listed at once. A namespace with more than this many counts as unreadable."""
MESSAGES_IN_TURN: Final = 50
"""How many messages are read before other tasks get to run. A namespace may send messages without end."""
SCANNED: Final = 5_000
"""The COUNT of one SCAN."""
POLL_INTERVAL: Final = 30.0
"""Seconds between two checks for changed objects, if Redis does not let the controller subscribe."""


class RedisStore:
    """Runs flows against Redis. `system` is the controller's own namespace.

    Every method raises `Unavailable` if Redis does not answer. `nudges` reconnects instead. With `namespaces`, it
    follows only those, so that a user of Redis without the controller's rights can subscribe.
    """

    namespaces: Collection[str] = ()

    def __init__(self, settings: Settings, namespaces: Collection[str] = ()) -> None:
        self.namespaces = namespaces
        self.driver = AsyncDriver(settings)
        self.system = settings.namespace
        self._is_cluster = settings.redis.topology == "cluster"

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close all connections."""
        await self.driver.close()

    async def run[T](self, flow: Flow[T]) -> T:
        """Run a flow and return its result. Raises what the flow raises."""
        return await self.driver.run(flow)

    async def define(
        self, key: ObjectRef, spec: Spec, labels: Mapping[str, str], owner: str, bound: Sequence[Record] = ()
    ) -> Defined:
        """Create or update an object.

        `owner` is `cr/<uid>` for a custom resource, or `cli`. A new UID starts a new epoch. `bound` are the leases that
        running pods without a sidecar have of the object.
        """
        return await self.run(objects.define(keys_of(key), cast("Any", spec), labels, owner, bound))

    async def read(self, key: ObjectRef, holders: int = snapshots.HOLDERS_SHOWN) -> Status | None:
        """Return a consistent snapshot with at most this many holders, or None if the object does not exist."""
        with suppress(NotFound):
            if key.kind in LEASED:
                return await self.run(snapshots.read_permits(keys_of(key), holders))
            return cast("Status", await self.run(snapshots.READERS[Kind(key.kind)](keys_of(key))))
        return None

    async def keys(self, key: ObjectRef, skip: int = 0) -> KeysStatus:
        """Read a page of a keyed object's busy keys, after the first `skip`. The first page adds the keys used last."""
        latest = 0 if skip else LATEST_KEYS
        return await self.run(snapshots.read_keys(keys_of(key), BUSY_KEYS, latest, skip, items=KEY_ITEMS))

    async def read_summary(self, key: ObjectRef) -> Status | None:
        """Return a snapshot with at most one holder and short lists, or None if the object does not exist."""
        with suppress(NotFound):
            return cast("Status", await self.run(snapshots.read_summary(keys_of(key))))
        return None

    async def resolve(self, ref: ObjectRef, run: str) -> ObjectRef:
        """Return the object, or the key of a keyed object, that `ref` means for a pod of the pipeline run `run`.

        A *run* names one execution of a pipeline, such as tonight's date.
        """
        return await self.run(objects.resolve(ref, run))

    async def delete(self, key: ObjectRef, owner: str, *, is_mirror: bool = False) -> bool:
        """Delete an object of this owner as `objects.delete` does; return False if there is none. Raises `Owned`."""
        return await self.run(objects.delete(keys_of(key), owner, is_mirror=is_mirror))

    async def objects(self, namespace: str) -> list[ObjectRef]:
        """Return every object of a namespace, except kinds that this version does not know. Raises `Unreadable`."""
        count = await self.run(dirty_set.listed(namespace))
        if count > MOST_OBJECTS:
            raise Unreadable(f"it lists {count:,} objects in Redis, and {MOST_OBJECTS:,} is the limit")
        kinds_and_names = await self.run(objects.list_objects(namespace, None))
        return [ObjectRef(kind, namespace, name) for kind, name in kinds_and_names if kind in SPECS]

    async def scan(self, pattern: str) -> set[str]:
        """Return the Redis keys of all masters that match a pattern; none if Redis does not let this user search."""
        matches: set[str] = set()
        try:
            for server in await self.driver.servers.masters():
                cursor = ""
                while cursor != "0":
                    step = Command(("SCAN", cursor or "0", "MATCH", pattern, "COUNT", SCANNED))
                    cursor, names = (await server.perform(step)).reply
                    matches.update(names)
        except (RedisError, OSError) as error:
            if not is_unsupported(error):
                raise self.driver.failure(error) from None
        return matches

    async def now_ms(self, namespace: str = "") -> int:
        """Return the time of the server that has this namespace, by default the controller's own."""
        return await self.run(dirty_set.now_ms(namespace or self.system))

    async def is_marked(self, namespace: str) -> bool:
        """Return whether a namespace has its marker key. It lacks the key from a loss of data until its restore."""
        return await self.run(namespace_markers.is_marked(namespace))

    async def are_marked(self, namespaces: Collection[str]) -> bool:
        """Return whether all these namespaces have their marker key, which shows that Redis has not lost their data.

        Redis Cluster takes one call for each namespace.
        """
        if self._is_cluster:
            return all([await self.is_marked(namespace) for namespace in namespaces])
        return not namespaces or await self.run(namespace_markers.are_marked(namespaces))

    async def has_awaited(self, namespaces: Collection[str]) -> bool:
        """Return whether a request waits for an absent object in any of these namespaces.

        Redis Cluster takes one call for each namespace.
        """
        if self._is_cluster:
            return any([await self.run(namespace_markers.has_awaited([namespace])) for namespace in namespaces])
        return bool(namespaces) and await self.run(namespace_markers.has_awaited(namespaces))

    async def changed(self, namespace: str) -> list[ObjectRef]:
        """Return the objects that have changed since a controller last reconciled them."""
        object_ids = await self.run(dirty_set.changed(namespace))
        refs = [_parsed(object_id, namespace) for object_id in object_ids]
        return [ref for ref in refs if ref and ref.kind in SPECS]

    async def reconciled(self, namespace: str, moments: Mapping[ObjectRef, int]) -> None:
        """Record that objects of a namespace were reconciled, each with the `now_ms` of its snapshot."""
        await self.run(dirty_set.clean(namespace, {keys_of(ref).id: moment for ref, moment in moments.items()}))

    async def nudges(self) -> AsyncIterator[ObjectRef | None]:
        """Yield each object of any namespace as it changes, and None after each gap in the messages.

        None also comes first. After None, the caller must call `changed` to find what it has missed. A reference of the
        kind `Pod` has the pod's UID as its name. It announces news of the *parked* request, which the controller has
        made for that unscheduled pod.

        In Redis Cluster every server forwards the messages of the others, so one connection is enough. A lost
        connection is reopened with backoff.
        """
        failures = 0
        while True:
            try:
                async for ref in self._subscription():
                    failures = 0
                    yield ref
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
        channels = [layout.nudge(namespace) for namespace in self.namespaces]
        channel = channels[0] if channels else layout.nudge(SYSTEM_NAMESPACE)
        server = await self.driver.servers.owner(channel)
        connection: AsyncConnection | None = None
        received_count = 0
        try:
            connection = await server.pool.borrow_for_wait(inf, shared=True)
            master_identity = server.pool.master_identity
            await connection.send(("SUBSCRIBE", *channels) if channels else ("PSUBSCRIBE", layout.ALL_NUDGES))
            while True:
                try:
                    reply = await connection.read(PROBE_INTERVAL)
                except RedisTimeoutError:
                    # Silence is normal, but check that the server is alive and still the master.
                    await server.probe(channel, PROBE_INTERVAL)
                    if server.pool.master_identity != master_identity:
                        raise ConnectionError("it does not answer as the master") from None
                    continue
                received_count += 1
                if received_count % MESSAGES_IN_TURN == 0:
                    await asyncio.sleep(0)  # reading buffered messages never yields, and other tasks need their turn
                message_type, *_, message_channel, text = reply
                if message_type in {"psubscribe", "subscribe"}:
                    yield None
                elif message_type in {"pmessage", "message"}:
                    ref = _parsed(text, layout.namespace_of(message_channel))
                    if ref:
                        yield ref
        except RedisError, OSError:
            self.driver.servers.lost(server)
            raise
        finally:
            if connection is not None:
                server.pool.drop(connection)


def _parsed(text: str, namespace: str) -> ObjectRef | None:
    """Return the object that a text like `semaphore/x` names, or the pod of `pod/<uid>`.

    Return None if the text is invalid, or names an object of another namespace.
    """
    try:
        if uid := parked.pod_of(text):
            return ObjectRef("Pod", namespace, check_name(uid))
        ref = ObjectRef.parse(text, namespace)
        check_name(ref.name)
    except InvalidInput:
        return None
    return ref if ref.namespace == namespace else None
