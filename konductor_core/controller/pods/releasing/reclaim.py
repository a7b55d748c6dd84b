"""Releases the leases of ended pods, and of pods that record their own release.

A lease records the uid of its pod. A pod that has ended, was deleted, or was replaced by another of the same name holds
nothing, once its keeper has stopped. Only known pods of this cluster count: all other leases last for their TTL.

A bound lease has neither a TTL nor a keeper. It ends when the kubelet reports that the containers have stopped, or a
grace period after the pod has vanished without that report. With `early-release: ready`, it ends as soon as
`ReadinessRecorder` has recorded the release on the pod.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import replace
from itertools import chain, islice
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.pods.releasing.known_pods import KnownPods
from konductor_core.controller.pods.releasing.lease_index import LeaseIndex, LeaseOrRequest, is_complete
from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Unavailable
from konductor_core.flows.acquisition.binding import SHORTEST_GRACE, release_when_ready
from konductor_core.flows.maintenance import presence, reclaiming
from konductor_core.kube_client import ApiUnavailable
from konductor_core.models import PermitStatus
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["LeaseReclaimer"]

log = logging.getLogger(__name__)

SWEEP_INTERVAL: Final = 15.0
"""Seconds between checks of everything that is held, for changes without an event."""
SETTLE: Final = 1.0
"""Seconds for which leases of unknown pods are collected, since checking them lists all pods."""
ASKED_AGAIN: Final = 20
"""Pods without a watch of which the API is asked again in one check, in turn. Others have to wait for their TTL."""
LONGEST_SPACING: Final = 15.0
"""Seconds between calls of the API for a name that holders outside the watched pods use again and again."""
ALL_HOLDERS: Final = 20_000
"""Holders of one object that a check reads. Other snapshots have fewer."""


class LeaseReclaimer:
    """Ends the leases and queued requests of ended pods. `note` must be called with every snapshot."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        error_reporter: ErrorReporter,
        *,
        sweep_interval: float = SWEEP_INTERVAL,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._error_reporter = error_reporter
        self._sweep_interval = sweep_interval
        self._known = KnownPods(cache, store, lambda pod: bool(self._lease_index.of(pod)))
        self._lease_index: LeaseIndex = LeaseIndex(self._known.places, cache.is_shared)
        self._strangers: set[str] = set()
        """The uids of holders that are no pods of this cluster. A pod exists before it acquires, so that is final."""
        self._unwatched: dict[ObjectRef, str] = {}
        """Pods that are not in the cache: the uid that the API had for each when it was asked, the latest last."""
        self._vanished: dict[str, float] = {}
        """When each pod with a bound lease was found to have ended without its kubelet's report, by its uid."""
        self._recorded: dict[ObjectRef, set[LeaseOrRequest]] = {}
        """The leases in the annotations of pods that have ended or released, maybe before any snapshot listed them."""
        self._is_running = False
        self._incomplete: set[ObjectRef] = set()
        self._wanted = asyncio.Event()
        self._queue = object_queue(self._work, workers=4, longest_spacing=LONGEST_SPACING)
        cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Reclaim until cancelled."""
        self._is_running = True
        try:
            await self._run()
        finally:  # a standby would collect ended pods without end
            self._is_running = False

    async def _run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._queue.run())
            tasks.create_task(self._known.run())
            while True:
                try:
                    await self._sweep()
                except (Unavailable, ApiUnavailable) as error:
                    log.warning(
                        "cannot check the leases of ended pods: %s; retrying in %g s", error, self._sweep_interval
                    )
                with suppress(TimeoutError):
                    async with asyncio.timeout(self._sweep_interval):
                        await self._wanted.wait()
                        await asyncio.sleep(SETTLE)
                self._wanted.clear()

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Apply a snapshot of an object, or None if it was deleted."""
        new = self._lease_index.update(key, status)
        if isinstance(status, PermitStatus) and not is_complete(status):
            self._incomplete.add(key)
        else:
            self._incomplete.discard(key)
        for holding in new:
            self._known.keep_noted(key.namespace, holding.uid)
            if not holding.pod.name and self._is_unplaced(holding):
                self._wanted.set()
            elif (holding.pod.name or holding.uid) and not self._is_alive(holding):
                self._queue.add(holding.pod)  # it has ended, or is not watched, or there is none

    def repeat(self, namespace: str) -> None:
        """Note again which pods are of this cluster, after Redis has lost a namespace."""
        for holding in self._lease_index:
            if holding.key.namespace == namespace:
                self._known.keep_noted(namespace, holding.uid, again=True)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        replaced = before is not None and after is not None and before.uid != after.uid
        had_released = before is not None and before.lease_use.is_release_recorded
        has_just_released = after is not None and after.lease_use.is_release_recorded and not had_released
        if after is not None and not (after.ended or replaced or has_just_released):
            return
        if self._is_running and before and before.bound_leases and not before.ended and not had_released:
            self._recorded.setdefault(key, set()).update(self._recorded_by(before))
        if self._lease_index.of(key) or key in self._recorded:
            self._queue.add(key)

    def _recorded_by(self, pod: Pod) -> Iterator[LeaseOrRequest]:
        grace_ms = max(pod.grace_ms, SHORTEST_GRACE)
        for ref, grant in zip(pod.acquires, pod.bound_leases, strict=True):
            if self._cache.invites(ref.namespace, pod.key.namespace):
                yield LeaseOrRequest(ref, pod.names[ref.namespace], pod.key, pod.uid, grant.token, grace_ms=grace_ms)

    def _is_alive(self, holding: LeaseOrRequest) -> bool:
        """Tell if the holding's pod runs and needs it, as far as is known; without a uid, any pod of its name."""
        pod = self._cache.pod(holding.pod)
        if pod is not None:
            return not pod.ended and holding.uid in {"", pod.uid} and not _is_released(holding, pod)
        uid = self._unwatched.get(holding.pod)
        return uid is not None and holding.uid in {"", uid}

    def _is_placed(self, holding: LeaseOrRequest) -> bool:
        """Tell if the holding is of a known pod, and listed under its name. Only then does the API's answer count."""
        return self._known.places.get(holding.uid) == holding.pod

    def _is_unplaced(self, holding: LeaseOrRequest) -> bool:
        """Tell if the holding has the uid of a pod that may be anywhere in this cluster."""
        is_stranger = holding.uid in self._strangers and holding.uid not in self._known.places
        return bool(holding.uid) and not is_stranger and not self._is_placed(holding)

    async def _sweep(self) -> None:
        """Check everything that is held."""
        for key in tuple(self._incomplete):
            await self._read_again(key)
        uids = {holding.uid for holding in chain(self._lease_index, *self._recorded.values())}
        self._strangers &= uids
        self._vanished = {uid: moment for uid, moment in self._vanished.items() if uid in uids}
        if unplaced := list(filter(self._is_unplaced, self._lease_index)):
            await self._place(unplaced)
        for holding in filter(self._is_placed, self._lease_index):
            self._known.keep_noted(holding.key.namespace, holding.uid)
            if not self._is_alive(holding):
                self._queue.add(holding.pod)
        for pod in tuple(islice(self._unwatched, ASKED_AGAIN)):
            self._queue.add(pod)

    async def _read_again(self, key: ObjectRef) -> None:
        async with self._error_reporter.contained(key.namespace, f"cannot read the holders of {key.id}"):
            self.note(key, await self._store.read(key, holders=ALL_HOLDERS))

    async def _place(self, lease_index: list[LeaseOrRequest]) -> None:
        """Find the pods of holdings by their uids. One that no namespace has is gone, or of another cluster."""
        places = self._known.places
        if unknown := {holding.uid for holding in lease_index} - places.keys():
            for pod in await self._api.list("Pod", Pod.of):
                if pod.uid in unknown:
                    self._known.add(pod.uid, pod.key)
        gone = unknown - places.keys()
        for holding in lease_index:
            async with self._error_reporter.contained(
                holding.key.namespace, f"cannot check a lease of {holding.key.id}"
            ):
                if holding.uid in gone and await self._is_of_this_cluster(holding):
                    self._known.add(holding.uid, holding.pod)
        self._strangers |= gone - places.keys()
        for key in {holding.key for holding in filter(self._is_unplaced, lease_index)}:
            await self._read_again(key)  # which lists the holding under the name of its pod

    async def _is_of_this_cluster(self, holding: LeaseOrRequest) -> bool:
        """A bound lease names its cluster itself. It would last for ever once Redis has lost the note of its pod."""
        if holding.installation == self._cache.installation:
            return True
        return await self._known.is_noted(holding.key.namespace, holding.uid)

    async def _work(self, name: ObjectRef) -> float | None:
        """End what earlier pods of this name still hold. If one of them still works, return when to look again."""
        recorded = set(self._recorded.get(name, ()))
        # A snapshot may be older than the binding of a lease, which would then end without its grace period.
        bound = {(lease.key, lease.token) for lease in recorded}
        held = [*recorded, *(each for each in self._lease_index.of(name) if (each.key, each.token) not in bound)]
        self._unwatched.pop(name, None)
        if not held:
            self._queue.forget(name)
            return None
        pod = self._cache.pod(name)
        if name.name and not all(_is_settled(holding, pod) for holding in held):
            body = await self._api.get(name)
            pod = None if body is None else Pod.of(body)
        if pod is not None:
            self._known.add(pod.uid, name)
        if pod is not None and not pod.ended and self._cache.pod(name) is None:
            self._unwatched[name] = pod.uid
        later = [await self._end_if_due(holding, pod) for holding in held]
        if not any(later) and self._recorded.get(name) == recorded:
            del self._recorded[name]
        return min(filter(None, later), default=None)

    async def _end_if_due(self, holding: LeaseOrRequest, pod: Pod | None) -> float:
        """End a lease or a request that its pod no longer needs. Return the seconds until another look, or 0."""
        if self._is_unplaced(holding):
            self._wanted.set()
        elif holding.request:
            await self._end_wait(holding, pod)
        elif self._is_over(holding, pod):
            return await self._end_lease(holding, pod)
        elif _is_released(holding, pod):
            await self._release(holding)
        else:
            self._known.keep_noted(holding.key.namespace, holding.uid)
        return 0.0

    def _is_over(self, holding: LeaseOrRequest, pod: Pod | None) -> bool:
        """Tell if the pod of a holding is of this cluster and has ended. `pod` is the one that has its name now."""
        if not self._is_placed(holding):
            return False
        if pod is None or pod.ended:
            return True
        return holding.uid != pod.uid and not holding.is_shared_name

    async def _end_lease(self, lease: LeaseOrRequest, pod: Pod | None) -> float:
        """End a lease, unless its pod may still work. Return the seconds after which to look again then.

        Only a kubelet knows that containers have stopped. A deletion by force, and the end of the pods of a lost node,
        are decided without it.
        """
        if pod is not None and pod.uid != lease.uid:
            pod = None
        if lease.grace_ms:
            has_stopped = pod.has_stopped if pod else lease.uid in self._known.stopped
            if not has_stopped and (left := self._grace_left(lease)):
                return left
        else:
            has_stopped = pod is not None and not pod.containers.keeper_runs
        if not has_stopped:
            left = await self._store.run(presence.lives_for(lease.key.namespace, lease.uid))
            if left:
                await self._store.run(presence.note_gone(lease.key.namespace, lease.uid))
                return min(left, presence.LINGER / 1000)
        if await self._store.run(reclaiming.reclaim(keys_of(lease.key), lease.holder, lease.token, lease.uid)):
            log.info("%s: released the lease of %s, because its pod has ended", lease.key, lease.holder)
        return 0.0

    async def _release(self, lease: LeaseOrRequest) -> None:
        owner = Owner(lease.pod.name, lease.uid)
        if await self._store.run(release_when_ready(keys_of(lease.key), lease.holder, lease.token, owner)):
            log.info("%s: released the lease of %s, because its pod is ready", lease.key, lease.holder)

    def _grace_left(self, lease: LeaseOrRequest) -> float:
        """Return for how many more seconds the vanished pod of a bound lease may be shutting down."""
        now = asyncio.get_running_loop().time()
        return max(0.0, self._vanished.setdefault(lease.uid, now) + lease.grace_ms / 1000 - now)

    async def _end_wait(self, wait: LeaseOrRequest, pod: Pod | None) -> None:
        uid = await self._store.run(reclaiming.waiter_uid(wait.key.namespace, wait.request))
        if self._is_over(replace(wait, uid=uid), pod):
            await self._store.run(reclaiming.abandon(keys_of(wait.key), wait.holder, wait.request))


def _is_released(holding: LeaseOrRequest, pod: Pod | None) -> bool:
    if pod is None or holding.is_of_program:
        return False
    return pod.records_release(holding.key, holding.uid, holding.token)


def _is_settled(holding: LeaseOrRequest, pod: Pod | None) -> bool:
    """Tell if the API can add nothing about a lease: neither the end of its pod nor a release is ever taken back."""
    if pod is None or not holding.token or holding.uid != pod.uid:
        return False
    return pod.ended or _is_released(holding, pod)
