"""Enforces `start-timeout` and `schedule-timeout`: deletes pods that hold permits, do not start, and block others.

For example, a pod has acquired `mutex/db`, but its image cannot be pulled, and other pods wait for that mutex. The pure
function `judge_start` decides about such a pod. This module gathers its inputs, and deletes the pod if it says so:

- `UnstartedHolderChecker` covers pods without a sidecar that get no node or no sandbox.
- `StuckPodChecker` covers pods with a container that fails to start.

A *sandbox* is what the kubelet sets up for a pod before its first container. The leases of a pod without a sidecar are
*bound*: they have no TTL, and last until the pod ends. A *hold* is a lock with `hold-until`, which a Job keeps between
its pods. A `status` is the state of a lock, as read from Redis.
"""

import asyncio
import logging
from collections import defaultdict, deque
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.stopping.stopping import delete_unchanged_pod, stop_pod
from konductor_core.controller.work_queue import MAX_RETRY_SECONDS, object_queue
from konductor_core.errors import InvalidInput
from konductor_core.flows import holds
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.kube_client import ApiError, KubernetesClient, Scope
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.rules.lifecycle import decisions
from konductor_core.rules.lifecycle.decisions import START_TIMED_OUT, FailedStart, StartVerdict, held_by, judge_start
from konductor_core.values.members import MEMBERS_LIMIT

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.pods.grants import BoundLease
    from konductor_core.values.identity import ObjectRef

__all__ = ["StuckPodChecker", "UnstartedHolderChecker", "judge_with_events"]

log = logging.getLogger(__name__)

RECHECK_INTERVAL_S: Final = 5.0
"""Seconds between two checks whether others need the permits of a pod that is past its timeout."""
_PULL_REASONS: Final = frozenset({"Pulling", "Pulled"})
"""The reasons of the kubelet's Events about an image. An image that is already on the node gets only `Pulled`."""


class UnstartedHolderChecker:
    """Deletes a pod without a sidecar that gets no node or no sandbox in time, if others need its permits."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, store: RedisStore, recorder: EventRecorder) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._recorder = recorder
        self._starts: dict[ObjectRef, FailedStart] = {}
        """Each such pod, with the time since which it has waited for a node, or for a sandbox on its node."""
        self._queue = object_queue(self._check, workers=2)
        self.run = self._queue.run
        cache.pods.event_handlers.append(self._pod_changed)

    def note(self, pod: Pod, _leases: Sequence[BoundLease]) -> None:
        """Start the `schedule-timeout` of a pod whose leases have just been bound.

        This cannot wait until the pod records the leases, because the API server may refuse the patch that writes them
        and removes the scheduling gate.
        """
        cached_pod = self._cache.pod(pod.key)
        if cached_pod and cached_pod.uid == pod.uid and cached_pod.is_active and pod.key not in self._starts:
            self._starts[pod.key] = FailedStart(pod, "", _now())
            self._queue.add(pod.key)

    def _pod_changed(self, pod_ref: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        start = self._starts.get(pod_ref)
        if start and after and after.uid == start.pod.uid and after.is_active and SCHEDULING_GATE in after.gates:
            return  # `note` has started the timeout, and the pod does not record its leases yet
        if after is None or not _holds_without_sandbox(after):
            if self._starts.pop(pod_ref, None):
                self._queue.forget(pod_ref)
        elif start is None or (start.pod.uid, start.pod.node) != (after.uid, after.node):
            # The time starts anew when the pod gets a node: `start-timeout` follows `schedule-timeout`.
            self._starts[pod_ref] = FailedStart(after, "", _now())
            self._queue.add(pod_ref)

    async def _check(self, pod_ref: ObjectRef) -> float | None:
        """Judge one pod, and delete it if that is the verdict. Return the seconds until its next check, or None."""
        if (start := self._starts.get(pod_ref)) is None:
            self._queue.forget(pod_ref)
            return None
        # `verdict.left` is the seconds until the timeout, or None if no timeout runs.
        _, verdict = judge_start(start, (), _now())
        if verdict.left != 0:  # Redis is not read before the timeout
            return verdict.left
        held_objects = await self._held_by(start.pod)
        next_start, verdict = await judge_with_events(self._api, start, held_objects, _now())
        if self._starts.get(pod_ref) is start:  # else it has made progress meanwhile
            self._starts[pod_ref] = next_start
            if verdict.action == "delete":
                await _emit_and_delete(self._api, self._recorder, start.pod, _timeout_message(held_objects, verdict))
        return None if verdict.left is None else RECHECK_INTERVAL_S

    async def _held_by(self, pod: Pod) -> list[PermitStatus]:
        """Return the objects at which the end of a pod would free permits.

        Rate limits are left out, because their permits come back only when their `window` has passed.
        """
        statuses = []
        for ref in pod.acquires:
            if not self._cache.invites(ref.namespace, pod.key.namespace):
                continue
            status = await self._store.read_summary(ref)
            if isinstance(status, PermitStatus) and not getattr(status.spec, "window_ms", None):
                statuses.append(status)
        return statuses


def _holds_without_sandbox(pod: Pod) -> bool:
    """Return whether an active pod without a sidecar has its leases, and no sandbox yet."""
    # After the reboot of its node, a pod that has released may lack a sandbox again.
    return bool(pod.bound_leases) and pod.relies_on_leases and pod.is_active and not pod.containers.has_sandbox


class StuckPodChecker:
    """Tracks the pods with a container that fails to start, and deletes those that block others for too long.

    It has no loop of its own. It calls `on_news` with the namespace of such a pod, and the caller then calls `check`.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        on_news: Callable[[str], None],
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._recorder = recorder
        self._on_news = on_news
        self._stuck: defaultdict[str, dict[str, FailedStart]] = defaultdict(dict)
        """The pods that have failed to start and have not started since, by namespace and then by UID."""
        self._unstarted: defaultdict[str, deque[Pod]] = defaultdict(lambda: deque(maxlen=MEMBERS_LIMIT))
        """By namespace, the pods of `hold-until` locks that were deleted before their app ran. Each stays here until
        Redis has recorded that, because a hold that has had only such pods gives way to others.
        """
        self._retry_at: dict[str, float] = {}
        """By UID, when the deletion of each pod may be tried again after a refusal. By the clock of the event loop."""
        cache.pods.event_handlers.append(self._pod_changed)

    def _pod_changed(self, pod_ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        namespace = pod_ref.namespace
        old_start = None
        if before and namespace in self._stuck:
            old_start = self._stuck[namespace].pop(before.uid, None)
        if after is None:
            return
        # `follow_start` returns the pod's failed start as of this change, or None if the pod has none.
        if start := decisions.follow_start(old_start, after, _now()):
            self._stuck[namespace][after.uid] = start
            if after.containers.stuck:
                self._on_news(namespace)
        elif old_start and after.uid == old_start.pod.uid and after.deleting and decisions.has_never_run(after):
            self._unstarted[namespace].append(after)
            self._on_news(namespace)

    @property
    def namespaces(self) -> list[str]:
        """The namespaces that need a `check`."""
        return [namespace for namespace, pods in self._stuck.items() if pods or namespace in self._unstarted]

    async def check(self, namespace: str) -> list[Obstacle]:
        """Return why pods of a namespace cannot start, those with permits first. Delete those whose time is up."""
        await self._record_unstarted(namespace)
        statuses: dict[ObjectRef, PermitStatus | None] = {}
        obstacles = []
        stuck_pods = [start.pod for start in self._stuck.get(namespace, {}).values() if start.pod.containers.stuck]
        for pod in stuck_pods:
            held_objects = await self._held_by(pod, statuses)
            # Leave out a pod whose crashed container runs again. Else `explain` would say that a pod cannot start
            # while it is running a migration.
            if not pod.containers.runs_again:
                holds_nothing = not held_objects
                obstacles.append((holds_nothing, Obstacle(pod.key.name, pod.containers.reason)))
            await self._enforce_timeout(pod, held_objects)
        return [obstacle for _, obstacle in sorted(obstacles)]

    async def _record_unstarted(self, namespace: str) -> None:
        """Write to Redis which pods of holds were deleted before their app ran."""
        for pod in tuple(self._unstarted.get(namespace, ())):
            locks = [ref for ref in pod.acquires if self._cache.invites(ref.namespace, namespace)]
            await self._store.run(holds.note_unstarted(locks, pod.hold, pod.uid))
            self._unstarted[namespace].popleft()
        if not self._unstarted[namespace]:
            del self._unstarted[namespace]

    async def _held_by(self, pod: Pod, statuses: dict[ObjectRef, PermitStatus | None]) -> list[PermitStatus]:
        """Return the objects that a pod's annotations acquire, and of which the pod has a lease.

        `statuses` caches the reads of one check, and this call adds to it.
        """
        try:
            for ref in set(pod.acquires) - statuses.keys():
                status = await self._store.read(ref)
                statuses[ref] = status if isinstance(status, PermitStatus) else None
        except InvalidInput:  # the pod names a key of an object that is not keyed
            return []
        pod_statuses = (statuses.get(ref) for ref in pod.acquires)
        return held_by(pod, (status for status in pod_statuses if status))

    async def _enforce_timeout(self, pod: Pod, held: list[PermitStatus]) -> None:
        """Delete a pod that has been stuck for too long, if others wait for its permits or were refused them."""
        starts = self._stuck[pod.key.namespace]
        if pod.uid not in starts:  # it has started or ended while Redis was read
            return
        starts[pod.uid], verdict = judge_start(starts[pod.uid], held, _now())
        if verdict.action == "delete":
            message = f"{_timeout_message(held, verdict)}: {pod.containers.reason}"
            # Also delete the other pods of the same hold that cannot start. If they went one at a time, the next such
            # pod would keep the lock each time.
            pods_to_delete = [start.pod for start in starts.values() if decisions.goes_with(pod, start.pod)]
            for pod_to_delete in pods_to_delete:
                await self._delete_unless_refused(pod_to_delete, message)

    async def _delete_unless_refused(self, pod: Pod, message: str) -> None:
        """Delete a stuck pod. A policy may protect only this pod, so a refusal delays only its own next attempt."""
        self._retry_at = {uid: moment for uid, moment in self._retry_at.items() if moment > _now()}
        if pod.uid in self._retry_at:
            return
        try:
            await self._delete_stuck_pod(pod, message)
        except ApiError as error:
            if not error.is_refusal:
                raise
            log.warning("%s: %s; retrying in %g s", pod.key, error, MAX_RETRY_SECONDS)
            self._retry_at[pod.uid] = _now() + MAX_RETRY_SECONDS

    async def _delete_stuck_pod(self, pod: Pod, message: str) -> None:
        if not pod.lease_use.awaits_readiness:
            await _emit_and_delete(self._api, self._recorder, pod, message)
            return
        # With `early-release: ready`, a crashed container may already run again while the watch lags. So the pod is
        # deleted only if it is unchanged. Otherwise the watch's next event brings a new verdict.
        if await delete_unchanged_pod(self._api, pod):
            await _emit_timeout(self._recorder, pod, message)


async def judge_with_events(
    api: KubernetesClient, start: FailedStart, held: Sequence[PermitStatus], now: float, *, is_node_ready: bool = True
) -> tuple[FailedStart, StartVerdict]:
    """Return `judge_start` for a pod without a sandbox, counting a pull of its image as progress.

    Only the pod's Events show such a pull. They are read only if a pull would change the verdict.
    """
    next_start, verdict = judge_start(start, held, now, is_node_ready=is_node_ready)
    start_if_pulling, verdict_if_pulling = judge_start(
        start._replace(has_pulled=True), held, now, is_node_ready=is_node_ready
    )
    if verdict_if_pulling.action != verdict.action and await _has_pulled(api, start.pod):
        return start_if_pulling, verdict_if_pulling
    return next_start, verdict


async def _has_pulled(api: KubernetesClient, pod: Pod) -> bool:
    """Return whether an Event shows that the kubelet has begun to pull one of the pod's images, or has found it.

    The pod's status cannot show that, because the kubelet does not update it during the first pull, nor until the
    `postStart` hooks of the first containers have returned.
    """
    # A field selector cannot ask for one of two reasons.
    scope = Scope("Event", pod.key.namespace, fields=f"involvedObject.uid={pod.uid}")
    try:
        reasons, _ = await api.snapshot(scope, lambda event: event.get("reason"))
    except ApiError as error:
        log.warning("%s: cannot read its Events: %s", pod.key, error)
        return False
    return not _PULL_REASONS.isdisjoint(reasons)


def _timeout_message(held: Sequence[PermitStatus], verdict: StartVerdict) -> str:
    names = ", ".join(status.ref.id for status in held)
    return f"holds {names}, which others need, and {verdict.cause}, so it is being deleted"


async def _emit_and_delete(api: KubernetesClient, recorder: EventRecorder, pod: Pod, message: str) -> None:
    await _emit_timeout(recorder, pod, message)
    await stop_pod(api, pod, START_TIMED_OUT)


async def _emit_timeout(recorder: EventRecorder, pod: Pod, message: str) -> None:
    await recorder.emit(pod.key, pod.uid, START_TIMED_OUT.reason, message, identity="once")


def _now() -> float:
    return asyncio.get_running_loop().time()
