"""The start of the current epoch of a barrier or a wait group. Pods that ended before it worked for an earlier one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.controller.datastore.store import keys_of
from konductor_core.flows.protocol import objects
from konductor_core.values.durations import SECOND
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.flows.maintenance.object_metadata import Epoch
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.rules.arrivals.attempts import Attempt
    from konductor_core.values.identity import ObjectRef

__all__ = ["EpochCache", "EpochStart"]

CLOCK_SKEW: Final = 5 * SECOND
"""Maximum difference in ms between the clocks of nodes, API server and Redis."""
HISTORY: Final = 1_000
FIRST_EVENTS: Final = frozenset({"created", "replaced", "reset", "restored"})
"""Types of the history events that start an epoch."""


class EpochStart(NamedTuple):
    """The start of an epoch in ms since 1970, and whether a reset began it."""

    at_ms: int
    is_reset: bool = False

    def includes(self, pod: Attempt) -> bool:
        """Tell if a pod ended in this epoch. Clocks may differ, unless a user has discarded it or its arrival."""
        skew = 0 if self.is_reset or pod.gone else CLOCK_SKEW
        return not 0 < (pod.ended_ms if pod.ended else pod.created_ms) < self.at_ms - skew


class EpochCache:
    """Looks up each epoch once."""

    def __init__(self, api: KubernetesClient, store: RedisStore) -> None:
        self._api = api
        self._store = store
        self._known: dict[ObjectRef, tuple[str, EpochStart]] = {}

    async def start(self, target: ObjectRef, own: Epoch | None, parent: Epoch) -> EpochStart:
        """Return from when pods count at an object, or at a key that need not exist.

        The first arrival creates a key, so that its own beginning says nothing unless it was reset. A pod that ended
        longer ago than the key is kept has arrived in its time.
        """
        start = await self._look_up(target.parent, parent)
        if not target.key:
            return start
        if own is not None and (found := await self._look_up(target, own)).is_reset:
            return found
        return max(start, EpochStart(await self._store.now_ms(target.namespace) - parent.key_ttl_ms))

    def forget(self, target: ObjectRef) -> None:
        """Forget an object at which no pod arrives any more."""
        self._known.pop(target, None)
        self._known.pop(target.parent, None)

    async def _look_up(self, target: ObjectRef, epoch: Epoch) -> EpochStart:
        known, start = self._known.get(target, ("", EpochStart(0)))
        if known != epoch.id:
            start = await self._read(target, epoch)
            self._known[target] = epoch.id, start
        return start

    async def _read(self, target: ObjectRef, epoch: Epoch) -> EpochStart:
        """The epoch of a custom resource starts with its creation: pods may succeed before a controller defines it."""
        events = await self._store.run(objects.events(keys_of(target), HISTORY, None))
        first = next((event for event in reversed(events) if event.type in FIRST_EVENTS), None)
        if first and first.type == "reset":
            return EpochStart(epoch.created_ms, is_reset=True)
        at_ms = epoch.created_ms // SECOND * SECOND  # as exact as the times of Kubernetes
        if first and first.detail == f"by {epoch.owner}" and not target.key:
            body = await self._api.get(target)
            if body is not None and f"cr/{body['metadata']['uid']}" == epoch.owner:
                at_ms = min(at_ms, KubeObject(body).created_ms or at_ms)
        return EpochStart(at_ms)
