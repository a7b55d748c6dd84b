"""`start-timeout` and `schedule-timeout`: gathers the facts for `judge_start`, and deletes the pods that it names."""

import asyncio
import logging
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from typing import Final

from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.observability.events import EventRecorder
from konductor_core.controller.pods.stopping.stopping import delete_unchanged_pod, stop_pod
from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import InvalidInput
from konductor_core.flows import holds
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.kube_client import ApiError, KubernetesClient, Scope
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.pods.grants import BoundLease
from konductor_core.rules.lifecycle import decisions
from konductor_core.rules.lifecycle.decisions import START_TIMED_OUT, FailedStart, StartVerdict, held_by, judge_start
from konductor_core.values.identity import ObjectRef
from konductor_core.values.members import MEMBERS_LIMIT

__all__ = ["StuckPodChecker", "UnstartedHolderChecker", "judge_with_events"]

log = logging.getLogger(__name__)

INTERVAL: Final = 5.0
"""Seconds between two looks for waiters, once a pod is past its timeout."""


class UnstartedHolderChecker:
    """Follows the pods with bound leases that have no node or no sandbox yet."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, store: RedisStore, recorder: EventRecorder) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._recorder = recorder
        self._starts: dict[ObjectRef, FailedStart] = {}
        self._queue = object_queue(self._work, workers=2)
        self.run = self._queue.run
        cache.pods.event_handlers.append(self._pod_changed)

    def note(self, pod: Pod, _leases: Sequence[BoundLease]) -> None:
        """Start the `schedule-timeout` of a pod that has its leases. The API server may refuse to remove its gate."""
        present = self._cache.pod(pod.key)
        if present and present.uid == pod.uid and present.is_active and pod.key not in self._starts:
            self._starts[pod.key] = FailedStart(pod, "", _now())
            self._queue.add(pod.key)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        known = self._starts.get(key)
        if known and after and after.uid == known.pod.uid and after.is_active and SCHEDULING_GATE in after.gates:
            return
        if after is None or not _holds_without_sandbox(after):
            if self._starts.pop(key, None):
                self._queue.forget(key)
        elif known is None or (known.pod.uid, known.pod.node) != (after.uid, after.node):
            self._starts[key] = FailedStart(after, "", _now())
            self._queue.add(key)

    async def _work(self, key: ObjectRef) -> float | None:
        if (start := self._starts.get(key)) is None:
            self._queue.forget(key)
            return None
        _, verdict = judge_start(start, (), _now())
        if verdict.left != 0:  # Redis is not read before the timeout
            return verdict.left
        held = await self._held_by(start.pod)
        judged, verdict = await judge_with_events(self._api, start, held, _now())
        if self._starts.get(key) is start:  # else it has made progress meanwhile
            self._starts[key] = judged
            if verdict.action == "delete":
                await _delete(self._api, self._recorder, start.pod, _message(held, verdict))
        return None if verdict.left is None else INTERVAL

    async def _held_by(self, pod: Pod) -> list[PermitStatus]:
        """Return the objects that the end of a pod would free. A start in a window ends by itself."""
        held = []
        for ref in pod.acquires:
            status = (
                await self._store.read_summary(ref) if self._cache.invites(ref.namespace, pod.key.namespace) else None
            )
            if isinstance(status, PermitStatus) and not getattr(status.spec, "window_ms", None):
                held.append(status)
        return held


def _holds_without_sandbox(pod: Pod) -> bool:
    # After the reboot of its node, a pod that has released may lack a sandbox again.
    return bool(pod.bound_leases) and pod.relies_on_leases and pod.is_active and not pod.containers.has_sandbox


class StuckPodChecker:
    """Follows the pods with a container that fails to start. `on_news` is called with the namespace of each."""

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
        self._unstarted: defaultdict[str, deque[Pod]] = defaultdict(lambda: deque(maxlen=MEMBERS_LIMIT))
        """Pods of holds that have ended without a start, until Redis knows that."""
        cache.pods.event_handlers.append(self._pod_changed)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        known = self._stuck[key.namespace].pop(before.uid, None) if before and key.namespace in self._stuck else None
        if after and (start := decisions.follow_start(known, after, _now())):
            self._stuck[key.namespace][after.uid] = start
            if after.containers.stuck:
                self._on_news(key.namespace)
        elif known and after and after.uid == known.pod.uid and after.deleting and decisions.has_never_run(after):
            self._unstarted[key.namespace].append(after)
            self._on_news(key.namespace)

    @property
    def namespaces(self) -> list[str]:
        """The namespaces with such pods."""
        return [namespace for namespace, pods in self._stuck.items() if pods or namespace in self._unstarted]

    async def check(self, namespace: str) -> list[Obstacle]:
        """Return why pods of a namespace cannot start, those with permits first. Delete those whose time is up."""
        for pod in tuple(self._unstarted.get(namespace, ())):
            locks = [ref for ref in pod.acquires if self._cache.invites(ref.namespace, namespace)]
            await self._store.run(holds.note_unstarted(locks, pod.hold, pod.uid))
            self._unstarted[namespace].popleft()
        if not self._unstarted[namespace]:
            del self._unstarted[namespace]
        statuses: dict[ObjectRef, PermitStatus | None] = {}
        obstacles = []
        for pod in [start.pod for start in self._stuck.get(namespace, {}).values() if start.pod.containers.stuck]:
            held = await self._held_by(pod, statuses)
            if not pod.containers.runs_again:  # else `explain` would say that a migrating pod cannot start
                obstacles.append((not held, Obstacle(pod.key.name, pod.containers.reason)))
            await self._limit_start(pod, held)
        return [obstacle for _, obstacle in sorted(obstacles)]

    async def _held_by(self, pod: Pod, statuses: dict[ObjectRef, PermitStatus | None]) -> list[PermitStatus]:
        """Return the objects of its annotations that a pod holds. `statuses` has those that were read already."""
        try:
            for ref in set(pod.acquires) - statuses.keys():
                status = await self._store.read(ref)
                statuses[ref] = status if isinstance(status, PermitStatus) else None
        except InvalidInput:  # it names a key of an object that has none
            return []
        return held_by(pod, filter(None, map(statuses.get, pod.acquires)))

    async def _limit_start(self, pod: Pod, held: list[PermitStatus]) -> None:
        """Delete a pod that has been stuck for too long, if others wait for its permits or were refused them."""
        starts = self._stuck[pod.key.namespace]
        if pod.uid not in starts:  # it has started or ended while Redis was read
            return
        starts[pod.uid], verdict = judge_start(starts[pod.uid], held, _now())
        if verdict.action == "delete":
            message = f"{_message(held, verdict)}: {pod.containers.reason}"
            for doomed in [start.pod for start in starts.values() if decisions.goes_with(pod, start.pod)]:
                await self._delete_stuck_pod(doomed, message)

    async def _delete_stuck_pod(self, pod: Pod, message: str) -> None:
        if not pod.lease_use.awaits_readiness:
            await _delete(self._api, self._recorder, pod, message)
            return
        # The watch may lag behind the next run of a crashed container. If so, its event brings a new verdict.
        if await delete_unchanged_pod(self._api, pod):
            await _tell(self._recorder, pod, message)


async def judge_with_events(
    api: KubernetesClient, start: FailedStart, held: Sequence[PermitStatus], now: float, *, is_node_ready: bool = True
) -> tuple[FailedStart, StartVerdict]:
    """Judge a pod without a sandbox. Its Events are read only if a pull of its image would change the verdict."""
    judged, verdict = judge_start(start, held, now, is_node_ready=is_node_ready)
    if_pulling = judge_start(start._replace(has_pulled=True), held, now, is_node_ready=is_node_ready)
    if if_pulling[1].action != verdict.action and await _has_pulled(api, start.pod):
        return if_pulling
    return judged, verdict


async def _has_pulled(api: KubernetesClient, pod: Pod) -> bool:
    """Tell if the kubelet has begun to pull an image. During the first pull, it does not update the status."""
    scope = Scope("Event", pod.key.namespace, fields=f"involvedObject.uid={pod.uid},reason=Pulling")
    try:
        reasons, _ = await api.snapshot(scope, lambda event: event.get("reason"))
    except ApiError as error:
        log.warning("%s: cannot read its Events: %s", pod.key, error)
        return False
    return "Pulling" in reasons


def _message(held: Sequence[PermitStatus], verdict: StartVerdict) -> str:
    names = ", ".join(status.ref.id for status in held)
    return f"holds {names}, which others need, and {verdict.cause}, so it is being deleted"


async def _delete(api: KubernetesClient, recorder: EventRecorder, pod: Pod, message: str) -> None:
    await _tell(recorder, pod, message)
    await stop_pod(api, pod, START_TIMED_OUT)


async def _tell(recorder: EventRecorder, pod: Pod, message: str) -> None:
    await recorder.emit(pod.key, pod.uid, START_TIMED_OUT.reason, message, identity="once")


def _now() -> float:
    return asyncio.get_running_loop().time()
