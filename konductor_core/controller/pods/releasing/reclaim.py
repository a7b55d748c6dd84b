"""Releases the leases of pods that have ended, and of pods that have recorded their own release.

Normally a pod's sidecar (its *keeper*) releases its leases. This module steps in when it has not, as after a crash. A
lease records the UID of its pod. Once that pod has ended, was deleted, or was replaced by another of the same name, and
its keeper has stopped, the lease is released. That applies only to pods known to be of this cluster: all other leases
last for their TTL. The queued requests of ended pods are cancelled too. A *holding* is a lease or such a request.
A force-deleted pod counts as deleted even while a finalizer keeps its object, as a Job with a `podFailurePolicy` does.

A *bound* lease has neither a TTL nor a keeper. It ends when the kubelet reports that the containers have stopped, or
one termination grace period after the pod has vanished without that report. With `early-release: ready`, it ends as
soon as `ReadinessRecorder` has recorded the release on the pod. A *placeholder* is a bound lease that stands for one
that could not be restored after data loss. It also ends when its pod no longer works under the lock. So does a lease
that `LeaseGuard` has bound, because the keeper that has failed to renew it may also fail to release it.

A *snapshot* (`status`) is the state of a lock or semaphore, as read from Redis. A holding's `key` is the `ObjectRef` of
that object. A *note* in Redis says that a pod is of this cluster, for a replica that starts after the pod has gone.
"""

import asyncio
import logging
from contextlib import suppress
from dataclasses import replace
from itertools import chain, islice
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.releasing.known_pods import KnownPods
from konductor_core.controller.pods.releasing.lease_index import LeaseIndex, LeaseOrRequest, is_complete
from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Unavailable
from konductor_core.flows.acquisition.binding import SHORTEST_GRACE, release_early
from konductor_core.flows.maintenance import presence, reclaiming
from konductor_core.flows.maintenance.restore import release_placeholder
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.kube_client import ApiUnavailable
from konductor_core.models import PermitStatus
from konductor_core.rules.lifecycle.placeholders import holder_names, placeholder_name, works_under_leases
from konductor_core.values.process import Owner
from konductor_core.values.results import SUCCEEDED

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
"""Seconds between two sweeps, which check all holdings for changes that no watch has reported."""
SETTLE: Final = 1.0
"""Seconds by which a requested sweep is delayed to collect more leases of unknown pods, because it lists all pods."""
ASKED_AGAIN: Final = 20
"""The most unwatched pods that one sweep reads again from the API. They take turns, so a lease of another such pod may
have to wait for its TTL.
"""
LONGEST_SPACING: Final = 15.0
"""The longest backoff in seconds between API calls for one pod name, which unwatched holders may use again and again.
"""
ALL_HOLDERS: Final = 20_000
"""The most holders of one object that a sweep reads. Ordinary snapshots list fewer."""


class LeaseReclaimer:
    """Ends the leases and queued requests of ended pods. The caller must pass every snapshot to `note`."""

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
        self._known_pods = KnownPods(cache, store, lambda pod: bool(self._lease_index.of(pod)))
        self._lease_index: LeaseIndex = LeaseIndex(self._known_pods.refs_by_uid, cache.is_shared)
        self._foreign_uids: set[str] = set()
        """The UIDs of holders that are not pods of this cluster. That is final, as a pod exists before it acquires."""
        self._unwatched: dict[ObjectRef, str] = {}
        """The UID that the API has returned for each live pod outside the cluster cache, oldest answer first."""
        self._vanished_at: dict[str, float] = {}
        """When each pod with a bound lease was found to have ended without its kubelet's report, by its UID."""
        self._annotated_leases: dict[ObjectRef, set[LeaseOrRequest]] = {}
        """The bound leases in the annotations of pods that have ended or released. Snapshots may have missed them."""
        self._is_running = False
        self._partly_listed: set[ObjectRef] = set()
        """The objects whose last snapshot did not list all holders."""
        self._sweep_requested = asyncio.Event()
        self._queue = object_queue(self._check_pod_name, workers=4, longest_spacing=LONGEST_SPACING)
        cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Reclaim until cancelled."""
        self._is_running = True
        try:
            await self._run()
        finally:  # else a standby would keep adding to `_annotated_leases`, which only the active replica empties
            self._is_running = False

    async def _run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._queue.run())
            tasks.create_task(self._known_pods.run())
            while True:
                try:
                    await self._sweep()
                except (Unavailable, ApiUnavailable) as error:
                    log.warning(
                        "cannot check the leases of ended pods: %s; retrying in %g s", error, self._sweep_interval
                    )
                # Wait for the interval, or for a request.
                with suppress(TimeoutError):
                    async with asyncio.timeout(self._sweep_interval):
                        await self._sweep_requested.wait()
                        await asyncio.sleep(SETTLE)
                self._sweep_requested.clear()

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Apply a snapshot of an object, or None if it was deleted."""
        new_holdings = self._lease_index.update(ref, status)
        if isinstance(status, PermitStatus) and not is_complete(status):
            self._partly_listed.add(ref)
        else:
            self._partly_listed.discard(ref)
        for holding in new_holdings:
            self._known_pods.keep_noted(ref.namespace, holding.uid)
            # Without a name, only the sweep's list of all pods can find the pod.
            if not holding.pod.name and self._needs_locating(holding):
                self._sweep_requested.set()
            elif (holding.pod.name or holding.uid) and not self._is_alive(holding):
                self._queue.add(holding.pod)  # the pod has ended, is not watched, or does not exist

    def repeat(self, namespace: str) -> None:
        """Write the notes again that say which pods are of this cluster, after Redis has lost a namespace's data."""
        for holding in self._lease_index:
            if holding.key.namespace == namespace:
                self._known_pods.keep_noted(namespace, holding.uid, again=True)

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Queue a pod with holdings that has ended, is gone, was replaced, or has just released."""
        is_replaced = before is not None and after is not None and before.uid != after.uid
        had_released = before is not None and before.lease_use.is_release_recorded
        has_just_released = after is not None and after.lease_use.is_release_recorded and not had_released
        if after is not None and not (after.is_over or is_replaced or has_just_released):
            if any(_is_needless(holding, after) for holding in self._lease_index.of(ref)):
                self._queue.add(ref)
            return
        # The pod has ended, is gone, or has released. If it had bound leases until now, keep them for the check.
        if self._is_running and before and before.bound_leases and not before.is_over and not had_released:
            self._annotated_leases.setdefault(ref, set()).update(self._leases_in_annotations(before))
        if self._lease_index.of(ref) or ref in self._annotated_leases:
            self._queue.add(ref)

    def _leases_in_annotations(self, pod: Pod) -> Iterator[LeaseOrRequest]:
        """Yield the bound leases that a pod's annotations list, except in namespaces that the pod may not use."""
        grace_ms = max(pod.grace_ms, SHORTEST_GRACE)
        for ref, grant in zip(pod.acquires, pod.bound_leases, strict=True):
            if self._cache.invites(ref.namespace, pod.key.namespace):
                yield LeaseOrRequest(ref, pod.names[ref.namespace], pod.key, pod.uid, grant.token, grace_ms=grace_ms)

    def _is_alive(self, holding: LeaseOrRequest) -> bool:
        """Return whether, as far as is known, the holding's pod runs and still needs it.

        For a holding without a UID, any pod of that name counts.
        """
        pod = self._cache.pod(holding.pod)
        if pod is not None:
            is_needless = _is_released(holding, pod) or _is_needless(holding, pod)
            return not pod.is_over and holding.uid in {"", pod.uid} and not is_needless
        uid = self._unwatched.get(holding.pod)
        return uid is not None and holding.uid in {"", uid}

    def _is_located(self, holding: LeaseOrRequest) -> bool:
        """Return whether the holding's UID is that of a known pod, and the holding is indexed under that pod's name.

        Only then does the API's answer for that name show whether the holding's pod has ended.
        """
        return self._known_pods.refs_by_uid.get(holding.uid) == holding.pod

    def _needs_locating(self, holding: LeaseOrRequest) -> bool:
        """Return whether the holding has the UID of a pod that may be anywhere in this cluster."""
        is_foreign = holding.uid in self._foreign_uids and holding.uid not in self._known_pods.refs_by_uid
        return bool(holding.uid) and not is_foreign and not self._is_located(holding)

    async def _sweep(self) -> None:
        """Check all holdings, and queue the pods that may have ended."""
        # Complete the index.
        for ref in tuple(self._partly_listed):
            await self._read_again(ref)

        # Forget the pods that no longer have holdings.
        uids = {holding.uid for holding in chain(self._lease_index, *self._annotated_leases.values())}
        self._foreign_uids &= uids
        self._vanished_at = {uid: moment for uid, moment in self._vanished_at.items() if uid in uids}

        # Search the cluster for the pods of which only the UID is certain.
        holdings_to_locate = [holding for holding in self._lease_index if self._needs_locating(holding)]
        if holdings_to_locate:
            await self._locate_pods(holdings_to_locate)

        # Queue the pods that are not known to be alive, and some of those whose end no watch would report.
        for holding in filter(self._is_located, self._lease_index):
            self._known_pods.keep_noted(holding.key.namespace, holding.uid)
            if not self._is_alive(holding):
                self._queue.add(holding.pod)
        for pod_ref in tuple(islice(self._unwatched, ASKED_AGAIN)):
            self._queue.add(pod_ref)

    async def _read_again(self, ref: ObjectRef) -> None:
        """Apply a new snapshot of an object, with up to `ALL_HOLDERS` holders."""
        async with self._error_reporter.contained(ref.namespace, f"cannot read the holders of {ref.id}"):
            self.note(ref, await self._store.read(ref, holders=ALL_HOLDERS))

    async def _locate_pods(self, holdings: list[LeaseOrRequest]) -> None:
        """Find the pods of holdings by their UIDs, in a list of all pods."""
        known_refs = self._known_pods.refs_by_uid
        unknown_uids = {holding.uid for holding in holdings} - known_refs.keys()
        if unknown_uids:
            for pod in await self._api.list("Pod", Pod.of):
                if pod.uid in unknown_uids:
                    self._known_pods.add(pod.uid, pod.key)

        # A pod that no namespace has is either gone, or of another cluster.
        absent_uids = unknown_uids - known_refs.keys()
        for holding in holdings:
            lock_ref = holding.key
            async with self._error_reporter.contained(lock_ref.namespace, f"cannot check a lease of {lock_ref.id}"):
                if holding.uid in absent_uids and await self._is_of_this_cluster(holding):
                    self._known_pods.add(holding.uid, holding.pod)
        self._foreign_uids |= absent_uids - known_refs.keys()

        # A new snapshot indexes each holding under the name of the pod that was found.
        for ref in {holding.key for holding in holdings if self._needs_locating(holding)}:
            await self._read_again(ref)

    async def _is_of_this_cluster(self, holding: LeaseOrRequest) -> bool:
        """Return whether the vanished pod of a holding was of this cluster."""
        # A bound lease has the ID of its cluster as `installation`. Without that, it would last for ever if Redis lost
        # the note of its pod.
        if holding.installation == self._cache.installation:
            return True
        return await self._known_pods.is_noted(holding.key.namespace, holding.uid)

    async def _check_pod_name(self, pod_ref: ObjectRef) -> float | None:
        """End the holdings that the present and earlier pods of one name no longer need.

        If an ended pod may still be working, return the seconds until the next check.
        """
        # Prefer the leases in the pod's annotations. A snapshot from before a lease was bound lacks its `grace_ms`, so
        # the lease would end while the pod may still be shutting down.
        annotated_leases = set(self._annotated_leases.get(pod_ref, ()))
        annotated_ids = {(lease.key, lease.token) for lease in annotated_leases}
        indexed_holdings = self._lease_index.of(pod_ref)
        other_holdings = [holding for holding in indexed_holdings if (holding.key, holding.token) not in annotated_ids]
        holdings = [*annotated_leases, *other_holdings]
        self._unwatched.pop(pod_ref, None)
        if not holdings:
            self._queue.forget(pod_ref)
            return None

        # Find the pod that has the name now. The cache may lag, and has only the pods that concern Konductor.
        pod = self._cache.pod(pod_ref)
        if pod_ref.name and not all(_is_cache_conclusive(holding, pod) for holding in holdings):
            body = await self._api.get(pod_ref)
            pod = None if body is None else Pod.of(body)
        if pod is not None:
            self._known_pods.add(pod.uid, pod_ref)
            if not pod.is_over and self._cache.pod(pod_ref) is None:
                self._unwatched[pod_ref] = pod.uid

        delays = [await self._end_if_due(holding, pod) for holding in holdings]
        # Keep the annotated leases if one must be checked again, or if more have come during this check.
        if not any(delays) and self._annotated_leases.get(pod_ref) == annotated_leases:
            del self._annotated_leases[pod_ref]
        return min((delay for delay in delays if delay), default=None)

    async def _end_if_due(self, holding: LeaseOrRequest, pod: Pod | None) -> float:
        """End a holding if its pod no longer needs it. Return the seconds until another check, or 0 for none.

        `pod` is the pod that now has the name of the holding's pod.
        """
        if self._needs_locating(holding):
            self._sweep_requested.set()
        elif holding.request:  # only a queued request has a request ID
            await self._end_request(holding, pod)
        elif self._has_pod_ended(holding, pod):
            return await self._end_lease(holding, pod)
        elif _is_released(holding, pod):
            await self._release(holding, Owner(holding.pod.name, holding.uid), "its pod is ready", SUCCEEDED)
        elif pod and _is_left_by_keeper(holding, pod):
            result = SUCCEEDED if pod.lease_use.has_released else pod.origin.result.state
            await self._release(holding, Owner(pod.key.name, pod.uid, pod.node), "its pod no longer needs it", result)
        elif _is_needless_placeholder(holding, pod):
            await self._store.run(release_placeholder(keys_of(holding.key), holding.holder, holding.token))
        else:
            self._known_pods.keep_noted(holding.key.namespace, holding.uid)
        return 0.0

    def _has_pod_ended(self, holding: LeaseOrRequest, pod: Pod | None) -> bool:
        """Return whether the holding's pod is of this cluster and has ended. `pod` is the one that has its name now.

        A pod that was replaced does not count as ended if its successor takes over the lease under the same holder
        name.
        """
        if not self._is_located(holding):
            return False
        if pod is None or pod.is_over:
            return True
        return holding.uid != pod.uid and not holding.is_shared_name

    async def _end_lease(self, lease: LeaseOrRequest, pod: Pod | None) -> float:
        """End the lease of an ended pod and return 0. If its app may still run, return the seconds to wait instead.

        Only the kubelet knows whether the containers have stopped. A deletion by force, and the end of the pods of a
        lost node, happen in the API without it.
        """
        if pod is not None and pod.uid != lease.uid:
            pod = None  # this is a later pod of the same name
        is_bound = bool(lease.grace_ms)
        if is_bound:
            has_stopped = pod.has_stopped if pod else lease.uid in self._known_pods.stopped
            if not has_stopped:
                grace_left_s = self._grace_left(lease, pod)
                if grace_left_s:
                    return grace_left_s
        else:
            has_stopped = pod is not None and pod.ended and not pod.containers.keeper_runs
        if not has_stopped:
            # Wait while the keeper shows signs of life in Redis, and leave it a note that its pod is gone.
            keeper_alive_s = await self._store.run(presence.lives_for(lease.key.namespace, lease.uid))
            if keeper_alive_s:
                await self._store.run(presence.note_gone(lease.key.namespace, lease.uid))
                return min(keeper_alive_s, presence.LINGER / 1000)
        if await self._store.run(reclaiming.reclaim(keys_of(lease.key), lease.holder, lease.token, lease.uid)):
            log.info("%s: released the lease of %s, because its pod has ended", lease.key, lease.holder)
        return 0.0

    async def _release(self, lease: LeaseOrRequest, owner: Owner, reason: str, result: str) -> None:
        """Release the bound lease of a pod that runs on without it. `reason` and `result` go into the history."""
        flow = release_early(keys_of(lease.key), lease.holder, lease.token, owner, reason=reason, result=result)
        if await self._store.run(flow):
            log.info("%s: released the lease of %s, because %s", lease.key, lease.holder, reason)

    def _grace_left(self, lease: LeaseOrRequest, pod: Pod | None) -> float:
        """Return for how many more seconds the vanished pod of a bound lease may be shutting down."""
        now = asyncio.get_running_loop().time()
        # koncli does not know the grace period of its pod, and records the default.
        pod_grace_ms = pod.grace_ms if pod else self._known_pods.grace_ms.get(lease.uid, 0)
        grace_s = max(lease.grace_ms, pod_grace_ms) / 1000
        return max(0.0, self._vanished_at.setdefault(lease.uid, now) + grace_s - now)

    async def _end_request(self, wait: LeaseOrRequest, pod: Pod | None) -> None:
        """Cancel a queued request if its pod has ended. The pod's UID comes from the request's record in Redis."""
        uid = await self._store.run(reclaiming.waiter_uid(wait.key.namespace, wait.request))
        if self._has_pod_ended(replace(wait, uid=uid), pod):
            await self._store.run(reclaiming.abandon(keys_of(wait.key), wait.holder, wait.request))


def _is_released(holding: LeaseOrRequest, pod: Pod | None) -> bool:
    """Return whether the pod's annotations record the release of this lease. They never cover a program's lease."""
    if pod is None or holding.is_of_program:
        return False
    return pod.records_release(holding.key, holding.uid, holding.token)


def _is_needless(holding: LeaseOrRequest, pod: Pod) -> bool:
    """Return whether a holding is a bound lease of a pod with a keeper, and that pod runs on without needing it."""
    return _is_left_by_keeper(holding, pod) or _is_needless_placeholder(holding, pod)


def _is_left_by_keeper(holding: LeaseOrRequest, pod: Pod) -> bool:
    """Return whether a holding is a bound lease of a pod's annotations, which the pod's keeper should have released."""
    if holding.uid != pod.uid or not holding.grace_ms or holding.is_of_program or pod.is_bound:
        return False
    return pod.has_released_early and holding.key in pod.acquires and holding.holder in holder_names(pod)


def _is_needless_placeholder(holding: LeaseOrRequest, pod: Pod | None) -> bool:
    """Return whether a holding is the placeholder of a pod that has released its locks, or acquires them again."""
    if pod is None or holding.uid != pod.uid or not holding.grace_ms:
        return False
    return holding.holder == placeholder_name(pod) and not works_under_leases(pod)


def _is_cache_conclusive(holding: LeaseOrRequest, pod: Pod | None) -> bool:
    """Return whether the cached `pod` decides about a lease, so that the API need not be asked.

    It does if it shows the pod's end or the lease's release, because neither is ever taken back.
    """
    is_request = not holding.token  # only a lease has a fencing token
    if pod is None or is_request or holding.uid != pod.uid:
        return False
    return pod.is_over or _is_released(holding, pod)
