"""Finds when the current epoch of a barrier or wait group began.

An *epoch* lasts until the object is reset or created again. A pod that ended before the epoch began has worked for an
earlier one, and must not count: the pods of last night's run may still exist when the barrier is reset for tonight's.

A *key* is one copy of a keyed object, such as `v2` in `barrier/ready/v2`, and has an epoch of its own.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.values.durations import SECOND
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.flows.maintenance.object_metadata import Epoch
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.rules.arrivals.attempts import Attempt
    from konductor_core.values.identity import ObjectRef

__all__ = ["EpochCache", "EpochStart"]

MAX_CLOCK_SKEW_MS: Final = 5 * SECOND
"""Maximum difference in ms between the clocks of nodes, API server and Redis."""
MAX_HISTORY_EVENTS: Final = 1_000
"""The most events of an object's history that are searched for the start of its epoch."""
EPOCH_START_EVENTS: Final = frozenset({"created", "replaced", "reset", "restored"})
"""Types of the history events that start an epoch."""


class EpochStart(NamedTuple):
    """The start of an epoch."""

    at_ms: int
    """In ms since 1970."""
    is_reset: bool = False
    """True if a reset began the epoch."""

    def includes(self, pod: Attempt) -> bool:
        """Return whether a pod ended in this epoch. For a pod that has not ended, its creation counts instead."""
        # Allow for differing clocks, so that a pod that seems to end just before the epoch still counts. Do not if a
        # user has deleted the pod or reset the object, and so has discarded the pod's arrival on purpose.
        skew_ms = 0 if self.is_reset or pod.gone else MAX_CLOCK_SKEW_MS
        pod_ms = pod.ended_ms if pod.ended else pod.created_ms
        # A time of 0 is unknown, and such a pod counts.
        is_earlier = 0 < pod_ms < self.at_ms - skew_ms
        return not is_earlier


class EpochCache:
    """Finds the start of each epoch, and reads it from Redis and the API only once."""

    def __init__(self, api: KubernetesClient, store: RedisStore) -> None:
        self._api = api
        self._store = store
        self._starts: dict[ObjectRef, tuple[str, EpochStart]] = {}
        """The ID and the start of the last known epoch of each object or key."""

    async def start(self, target: ObjectRef, own: Epoch | None, parent: Epoch) -> EpochStart:
        """Return from when pods count at an object, or at one of its keys.

        `parent` is the epoch of the object. `own` is that of the key, or None if the key does not exist.
        """
        object_start = await self._look_up(target.parent, parent)
        if not target.key:
            return object_start
        # The first arrival creates a key, so the start of the key's own epoch matters only after a reset.
        if own is not None:
            key_start = await self._look_up(target, own)
            if key_start.is_reset:
                return key_start
        # A pod that ended more than a `keyTTL` ago has arrived back then, at a key that may have expired since.
        now_ms = await self._store.now_ms(target.namespace)
        return max(object_start, EpochStart(now_ms - parent.key_ttl_ms))

    def forget(self, target: ObjectRef) -> None:
        """Forget an object at which no pod arrives any more."""
        self._starts.pop(target, None)
        self._starts.pop(target.parent, None)

    async def _look_up(self, target: ObjectRef, epoch: Epoch) -> EpochStart:
        cached_epoch_id, start = self._starts.get(target, ("", EpochStart(0)))
        if cached_epoch_id != epoch.id:
            start = await self._read(target, epoch)
            self._starts[target] = epoch.id, start
        return start

    async def _read(self, target: ObjectRef, epoch: Epoch) -> EpochStart:
        """Return the start of an epoch, from the object's history and from its custom resource."""
        events = await self._store.run(objects.events(keys_of(target), MAX_HISTORY_EVENTS, None))
        start_event = next((event for event in reversed(events) if event.type in EPOCH_START_EVENTS), None)
        if start_event and start_event.type == "reset":
            return EpochStart(epoch.created_ms, is_reset=True)
        at_ms = epoch.created_ms // SECOND * SECOND  # as exact as the times of Kubernetes
        # The epoch of a custom resource starts with the resource's creation, because pods may succeed before a
        # controller has defined the object in Redis.
        if start_event and start_event.detail == f"by {epoch.owner}" and not target.key:
            body = await self._api.get(target)
            if body is not None and f"cr/{body['metadata']['uid']}" == epoch.owner:
                at_ms = min(at_ms, KubeObject(body).created_ms or at_ms)
        return EpochStart(at_ms)
