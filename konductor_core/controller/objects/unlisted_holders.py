"""Keeps a restored lock from getting a second holder beside a pod that its status did not list.

A status can be old, as after an outage of the controller, and even a fresh one lacks the grants of its last moments. So
a restore also asks the pods in the cluster cache:

- A pod whose status shows that it works under the lock gets a *placeholder*, unless it has a lease. That is a lease
  without a TTL, which `LeaseReclaimer` releases when the pod has ended or released.
- A pod whose status does not show that yet may have started a moment ago. The lock is then paused until the kubelet
  has had time to report the start. While the API does not answer, no kubelet can report, so the pause goes on.

A *keyed* object has many independent copies, its *keys*, such as `orders` in `mutex/table/orders`.
"""

import asyncio
import logging
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.errors import Unavailable
from konductor_core.flows.acquisition import pauses
from konductor_core.flows.acquisition.binding import SHORTEST_GRACE
from konductor_core.flows.maintenance import restore as recovery
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.kube_client import ApiError
from konductor_core.rules.lifecycle.placeholders import (
    holder_names,
    may_need_leases,
    placeholder_name,
    works_under_leases,
)
from konductor_core.values.durations import SECOND

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.objects.status_writer import StatusWriter
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.storing import Record
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "PAUSED_BY",
    "PAUSE_MS",
    "PAUSE_REASON",
    "PossibleHolder",
    "UnlistedHolderGuard",
    "count_unlisted",
    "describe_placeholders",
]

log = logging.getLogger(__name__)

PAUSE_MS: Final = 10 * SECOND
"""How long a restored lock waits for the kubelets' reports. Those usually take two or three seconds."""
OUTAGE_PAUSE_MS: Final = 30 * SECOND
"""The pause while the API does not answer. It is renewed after `PAUSE_MS`, so that at least 20 s are left afterwards,
in which kubelets and watches reconnect."""
PAUSED_BY: Final = "the controller"
PAUSE_REASON: Final = "Redis has lost its data, and a pod may have started with this lock"
CHECK_INTERVAL_S: Final = 0.5
"""Seconds between two looks at the pods in the cache."""
PROBE_INTERVAL_S: Final = 2.0
"""Seconds between two calls that show whether the API answers, and the timeout of each."""
MAX_PLACEHOLDERS_PER_CALL: Final = 200


class PossibleHolder(NamedTuple):
    """A pod with a sidecar that may have had a lease when Redis lost its data."""

    pod: Pod
    lock: ObjectRef
    """The object, or the key of a keyed object."""
    permits: int


@dataclass(slots=True)
class _Watch:
    """The pods that may still need a placeholder at one object or its keys."""

    holders: list[PossibleHolder]
    paused_until: float
    """When the object's pause ends, and the watch with it, by the event loop's clock."""

    @property
    def pause_left_ms(self) -> float:
        return (self.paused_until - asyncio.get_running_loop().time()) * SECOND


class UnlistedHolderGuard:
    """Finds the possible holders for a restore, and gives placeholders to those that turn out to have started."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        error_reporter: ErrorReporter,
        *,
        is_gone: Callable[[str, ObjectRef], bool],
        has_ended: Callable[[str, ObjectRef], bool],
        statuses: StatusWriter,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._error_reporter = error_reporter
        self._is_gone = is_gone
        """Returns whether the pod with a UID is known to have lost or released its lease of an object."""
        self._has_ended = has_ended
        """Returns whether the pod with a UID is known to have had a lease of an object, and to have it no longer."""
        self._statuses = statuses
        self._watches: dict[ObjectRef, _Watch] = {}
        self._has_watches = asyncio.Event()

    def possible_holders(self, namespace: str) -> dict[ObjectRef, list[PossibleHolder]]:
        """Return the pods that may hold the objects of a namespace or their keys, by object."""
        holders = defaultdict(list)
        for pod in self._cache.pods.items.values():
            # Users can write annotations, and the controller's own rights reach every namespace.
            is_allowed = pod.lock_namespace == namespace and self._cache.invites(namespace, pod.key.namespace)
            if not is_allowed or not may_need_leases(pod):
                continue
            for acquire, lock in zip(pod.requested.acquires, pod.acquires, strict=True):
                # A pod that has not started acquires again when its lease has ended.
                has_released = works_under_leases(pod) and self._has_ended(pod.uid, lock)
                if not has_released and not self._is_gone(pod.uid, lock):
                    holders[lock.parent].append(PossibleHolder(pod, lock, acquire.permits))
        return holders

    def placeholders(self, holders: Iterable[PossibleHolder]) -> list[Record]:
        """Return the placeholders of the pods that have started, in the form that `lua/lib/placeholders.lua` takes."""
        return [self._record(holder) for holder in holders if works_under_leases(holder.pod)]

    def _record(self, holder: PossibleHolder) -> Record:
        pod = holder.pod
        return {
            "object": keys_of(holder.lock).id,
            "holder": placeholder_name(pod),
            "names": "\n".join(holder_names(pod)),
            "pod": pod.key.name,
            "uid": pod.uid,
            "node": pod.node,
            "permits": holder.permits,
            # If the pod vanishes without its kubelet's report, it may still run. The lease then lasts this much longer.
            "grace": max(pod.grace_ms, SHORTEST_GRACE),
            "installation": self._cache.installation,
        }

    def watch(self, ref: ObjectRef, holders: Sequence[PossibleHolder], *, is_paused: bool) -> None:
        """Give these pods placeholders if they have started, or start while the object `is_paused` for them."""
        if holders:
            pause_s = PAUSE_MS / SECOND if is_paused else 0.0
            self._watches[ref] = _Watch(list(holders), asyncio.get_running_loop().time() + pause_s)
            self._has_watches.set()

    def is_watched(self, uid: str, lock: ObjectRef) -> bool:
        """Return whether the pod with a UID gets a placeholder at a lock as soon as it is seen to have started."""
        watch = self._watches.get(lock.parent)
        return watch is not None and any((holder.pod.uid, holder.lock) == (uid, lock) for holder in watch.holders)

    async def run(self) -> None:
        """Follow the watched pods until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._check_pods())
            tasks.create_task(self._prolong_pauses())

    async def _check_pods(self) -> None:
        while await self._has_watches.wait():
            try:
                for ref, watch in tuple(self._watches.items()):
                    await self._check(ref, watch)
            except Unavailable as error:
                log.debug("cannot add placeholders: %s", error)
            if not self._watches:
                self._has_watches.clear()
            await asyncio.sleep(CHECK_INTERVAL_S)

    async def _check(self, ref: ObjectRef, watch: _Watch) -> None:
        """Add the placeholders of an object's pods that have started. End the watch if the pause is over."""
        is_last_check = watch.pause_left_ms <= 0
        started, unstarted = [], []
        for holder in watch.holders:
            pod = self._cache.pod(holder.pod.key)
            if pod is None or pod.uid != holder.pod.uid or not may_need_leases(pod):
                continue
            if works_under_leases(pod):
                started.append(holder._replace(pod=pod))
            else:
                unstarted.append(holder)
        async with self._error_reporter.contained(ref.namespace, f"cannot keep the permits of {ref.id} for its pods"):
            await self._add_placeholders(ref, started)
        watch.holders = unstarted
        is_over = is_last_check or not unstarted
        if is_over and self._watches.get(ref) is watch:  # else a further restore has replaced the watch
            del self._watches[ref]

    async def _add_placeholders(self, ref: ObjectRef, holders: list[PossibleHolder]) -> None:
        records = self.placeholders(holders)
        added_count = 0
        for first in range(0, len(records), MAX_PLACEHOLDERS_PER_CALL):
            batch = records[first : first + MAX_PLACEHOLDERS_PER_CALL]
            added_count += await self._store.run(recovery.add_placeholders(keys_of(ref), batch))
        if added_count:
            self._statuses.report_loss(ref, f"Redis had lost it, and {describe_placeholders(added_count)}")

    async def _prolong_pauses(self) -> None:
        """Keep the watched objects paused while the API does not answer."""
        while await self._has_watches.wait():
            try:
                paused_refs = [ref for ref, watch in self._watches.items() if watch.pause_left_ms > 0]
                if paused_refs and not await self._api_answers(paused_refs[0]):
                    for ref, watch in tuple(self._watches.items()):
                        await self._prolong(ref, watch)
            except Unavailable as error:
                log.debug("cannot prolong a pause: %s", error)
            await asyncio.sleep(PROBE_INTERVAL_S)

    async def _api_answers(self, ref: ObjectRef) -> bool:
        try:
            async with asyncio.timeout(PROBE_INTERVAL_S):
                await self._api.get(ref)
        except ApiError, TimeoutError:
            return False
        return True

    async def _prolong(self, ref: ObjectRef, watch: _Watch) -> None:
        now = asyncio.get_running_loop().time()
        is_due = 0 < watch.pause_left_ms <= OUTAGE_PAUSE_MS - PAUSE_MS
        if not is_due or self._watches.get(ref) is not watch:
            return
        async with self._error_reporter.contained(ref.namespace, f"cannot pause {ref.id}"):
            await self._store.run(pauses.pause(keys_of(ref), OUTAGE_PAUSE_MS, PAUSED_BY, PAUSE_REASON))
            watch.paused_until = now + OUTAGE_PAUSE_MS / SECOND


def count_unlisted(holders: Sequence[PossibleHolder], status: Mapping[str, Any]) -> tuple[int, int]:
    """Count the possible holders that the status of an object or key does not list: started ones, and the others."""
    listed = set()
    for row in status.get("keys") or [status]:
        for lease in row.get("holders") or []:
            for member in lease.get("members") or [lease]:
                listed.add((row.get("key", ""), member.get("uid")))
    pods = [holder.pod for holder in holders if (holder.lock.key, holder.pod.uid) not in listed]
    started_count = sum(works_under_leases(pod) for pod in pods)
    return started_count, len(pods) - started_count


def describe_placeholders(count: int) -> str:
    """Return the phrase of the Event `Degraded` about pods that have got placeholders."""
    return f"its status did not list {count} of its running pods: placeholders keep their permits until they stop"
