"""Removes a pod's scheduling gate after the steps in its plan: conditions, latches, permits.

Until then the pod uses no resources. No kubelet can fail such a pod, so the controller does when a wait fails, unless
the pod always restarts. After a timeout it fails only the pod of a CronJob, which would hold up all later runs.

Only the active replica checks the pods whose steps need Redis. Every replica checks the other pods, so that those start
without Redis and without a leader. Each write is safe to repeat: it names the version of the pod.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.pods.stopping.stopping import fail_gated_pod
from konductor_core.controller.pods.waiting.parked_requests import BOUND, TAKEN, ParkedRequestManager
from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import InvalidInput
from konductor_core.flows.maintenance import gated_waiters
from konductor_core.kube_client import ApiError, Conflict, ObjectMissing
from konductor_core.models import BarrierStatus, GateStatus, OnceStatus, WaitGroupStatus
from konductor_core.pods.annotations import SCHEDULING_GATE, SUPERSEDED
from konductor_core.pods.grants import BoundLease, grant_annotations
from konductor_core.pods.plan import Plan, SchedulingGateSteps
from konductor_core.rule_flows.superseded import are_superseded
from konductor_core.rules.schedules import cron_job_of
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import SECOND, about
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Sequence

    from prometheus_client import Histogram

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.waiting.wait_for.tracker import WaitForTracker
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["SchedulingGateController"]

log = logging.getLogger(__name__)

CHECK_INTERVAL: Final = 45.0
"""Maximum seconds between checks of a waiting pod: fewer than for which it counts as a waiter after each."""
RESYNC_INTERVAL: Final = 600.0
"""The same for a pod that waits only for conditions. The watches report their changes."""
STANDBY_DELAY: Final = 1.0
"""Seconds by which a standby follows the active replica, which has usually removed the scheduling gate by then."""


@dataclass(slots=True)
class _WaitingPod:
    """A pod with Konductor's scheduling gate. Its annotations count as they were when it was `first_seen`."""

    uid: str
    first_seen: Pod
    scheduling_gate: SchedulingGateSteps
    is_inherited: bool = False
    """True for a pod without a sidecar whose leases an earlier leader may have bound."""
    cycles: dict[ObjectRef, int] = field(default_factory=dict)
    """The last opened cycle of each barrier at the first check."""
    reported: set[str] = field(default_factory=set)
    counted_at: set[ObjectRef] = field(default_factory=set)
    """The latches that may count the pod as a waiter."""


class _Pending(NamedTuple):
    """A latch, or all unmet conditions. The `text` continues "has waited 5m for"."""

    target: ObjectRef
    text: str
    timeout_ms: int | None


class _Phase(NamedTuple):
    """The part of a snapshot that changes when waits may end."""

    epoch: str
    name: str
    cycle: int | None = None


def _phase_of(status: Status | None) -> _Phase | None:
    match status:
        case BarrierStatus():
            return _Phase(status.epoch, status.phase, status.last_opened_cycle)
        case WaitGroupStatus():
            return _Phase(status.epoch, status.phase, status.round)
        case OnceStatus() | GateStatus():
            return _Phase(status.epoch, status.phase)
    return None


class SchedulingGateController:
    """Removes the scheduling gates. `note` must be called with every snapshot of an object, `note_keys` with its keys.

    Each function in `binding` is called with a pod and its bound leases, before the pod's gate is removed.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        waited: Histogram,
        *,
        nodes: UnreadyNodes,
        conditions: WaitForTracker,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._recorder = recorder
        self._waited = waited
        # With one queue, the checks that wait for a frozen Redis would use up the workers.
        self._queue = object_queue(self._check_with_redis, workers=8, spacing=0.02)
        self._queue_without_redis = object_queue(self._check_without_redis, workers=8, spacing=0.02)
        self._leads = False
        self._conditions = conditions
        conditions.event_handlers.append(self._add)
        self.permits = ParkedRequestManager(cache, api, store, recorder, self._queue.add, nodes=nodes)
        self.binding: list[Callable[[Pod, Sequence[BoundLease]], None]] = []
        self._waiting: dict[ObjectRef, _WaitingPod] = {}
        self._left: dict[ObjectRef, list[_WaitingPod]] = {}
        """Pods that have stopped waiting since the last check of their name."""
        self._phases: dict[ObjectRef, _Phase] = {}
        self._key_phases: dict[ObjectRef, dict[str, _Phase | None]] = {}
        self._unchanged_keys: dict[ObjectRef, set[str]] = {}
        for key, pod in cache.pods.items.items():
            self._pod_changed(key, None, pod)
        cache.pods.event_handlers.append(self._pod_changed)

    @property
    def waiting(self) -> int:
        """The number of pods with Konductor's scheduling gate."""
        return len(self._waiting)

    async def run(self) -> None:
        """Remove the gates of pods that need Redis, until cancelled. Only the active replica does."""
        for key, pod in self._waiting.items():
            pod.is_inherited = pod.first_seen.is_bound
            self._queue.add(key)
        self._leads = True
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self.permits.run())
                tasks.create_task(self._conditions.publish_notes())
                tasks.create_task(self._queue.run())
        finally:
            self._leads = False

    async def run_without_redis(self) -> None:
        """Remove the gates of all other pods, until cancelled."""
        await self._queue_without_redis.run()

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Queue the pods that wait for an object if it may have opened or failed."""
        if status and status.spec.keyed and status.kind.opens:
            # Any key may have changed, except those that were just seen unchanged.
            self._queue_waiters(key, self._unchanged_keys.pop(key, ()))
            return
        self._key_phases.pop(key, None)
        phase = _phase_of(status)
        if phase is None:
            self._phases.pop(key, None)
        elif self._phases.get(key) != phase:
            self._phases[key] = phase
            self._queue_waiters(key)

    def note_keys(self, key: ObjectRef, keys: KeysStatus) -> None:
        """Record which keys of an object have kept their phase, for the `note` of the object that follows."""
        if not Kind(key.kind).opens:
            return
        before = self._key_phases.get(key, {})
        phases = self._key_phases[key] = {status.key: _phase_of(status) for status in keys.statuses}
        self._unchanged_keys[key] = {name for name, phase in phases.items() if before.get(name) == phase}

    def _queue_waiters(self, parent: ObjectRef, unchanged: Container[str] = ()) -> None:
        for pod, waiting in self._waiting.items():
            for wait in waiting.scheduling_gate.waits:
                target = wait.ref(pod.namespace)
                if target.parent == parent and (target.key or waiting.first_seen.requested.run) not in unchanged:
                    self._queue.add(pod)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        if after is None or SCHEDULING_GATE not in after.gates or not after.is_active:
            self._end_wait(key)
        elif key not in self._waiting or self._waiting[key].uid != after.uid:
            self._end_wait(key)
            try:
                gate = Plan.of(after.parsed_annotations, is_gated=True).scheduling_gate
            except InvalidInput as error:
                log.warning("%s: cannot be scheduled: %s", key, error)
                return
            self._waiting[key] = _WaitingPod(after.uid, after, gate)
            self._add(key)
            if gate.in_redis and gate.conditions:
                self._add_without_redis(key)
        elif (pod := self._waiting[key]).first_seen.revision != after.revision:  # it was adopted or orphaned
            pod.first_seen = replace(pod.first_seen, revision=after.revision)
            self._add(key)

    def _add(self, key: ObjectRef, delay: float = 0.0) -> None:
        pod = self._waiting.get(key)
        if pod and pod.scheduling_gate.in_redis:
            self._queue.add(key, delay)
        elif pod:
            self._add_without_redis(key, delay)

    def _add_without_redis(self, key: ObjectRef, delay: float = 0.0) -> None:
        self._queue_without_redis.add(key, delay if self._leads else delay + STANDBY_DELAY)

    def _end_wait(self, key: ObjectRef) -> None:
        pod = self._waiting.pop(key, None)
        self._conditions.forget(key)
        self._queue_without_redis.forget(key)
        if pod and pod.counted_at:
            # In the queue this follows a check that is under way, which could count the pod again.
            self._left.setdefault(key, []).append(pod)
            self._queue.add(key)
        elif pod and key not in self._left:
            self._queue.forget(key)

    async def _drop_waiters(self, key: ObjectRef) -> None:
        """Try once. After an error, the rest drops out at the end of `WAITER_TTL`."""
        for pod in self._left.pop(key, ()):
            for target in pod.counted_at:
                await self._store.run(gated_waiters.drop_waiter(keys_of(target), pod.uid))

    async def _check_with_redis(self, key: ObjectRef) -> float | None:
        await self._drop_waiters(key)
        pod = self._waiting.get(key)
        if pod is None or not pod.scheduling_gate.in_redis:
            self._queue.forget(key)
            return None
        return await self._check(key, pod)

    async def _check_without_redis(self, key: ObjectRef) -> float | None:
        pod = self._waiting.get(key)
        if pod is None:
            self._queue_without_redis.forget(key)
        elif pod.scheduling_gate.in_redis:
            await self._conditions.record_jobs(pod.first_seen, lambda: self._waiting.get(key) is pod)
        else:
            return await self._check(key, pod)
        return None

    async def _check(self, key: ObjectRef, pod: _WaitingPod) -> float | None:
        """Take one pod through its steps; return the seconds until the next check, or None."""
        request = self.permits.state(pod.uid)
        # Steps 1 and 2 run only while the pod surely has no request and no leases: its barrier may close again later.
        if not pod.scheduling_gate.acquires or (request == Code.ABSENT and not pod.is_inherited):
            # 1. Conditions.
            unmet = await self._unmet_conditions(pod)
            # 2. Latches. They count the pod as a waiter, and may fail it, also while conditions are unmet.
            closed = await self._closed_latches(key, pod)
            if unmet or closed:
                delay = CHECK_INTERVAL if closed else RESYNC_INTERVAL
                return min(delay, await self._enforce_timeouts(key, pod, [*closed, *unmet]))
        await self._report_other_gates(key, pod)
        # 3. Permits. None means that the pod must wait for them.
        leases = await self._secure_permits(key, pod, request)
        # 4. The scheduling gate.
        if leases is not None and await self._remove_gate(key, pod, leases):
            self._record_wait(key, pod)
        return None

    async def _unmet_conditions(self, pod: _WaitingPod) -> list[_Pending]:
        unmet = await self._conditions.unmet(pod.first_seen) if pod.scheduling_gate.conditions else []
        if unmet is None:
            return [_Pending(pod.first_seen.key, "the list of its Jobs", timeout_ms=None)]
        if not unmet:
            return []
        names = ", ".join(condition.check.ref.relative_to(pod.first_seen.key.namespace) for condition in unmet)
        return [_Pending(unmet[0].check.ref, names, pod.first_seen.requested.conditions_timeout_ms)]

    async def _closed_latches(self, key: ObjectRef, pod: _WaitingPod) -> list[_Pending]:
        closed = []
        for wait in pod.scheduling_gate.waits:
            target = await self._store.resolve(wait.ref(key.namespace), pod.first_seen.requested.run)
            if not await self._is_open(key, pod, target):
                closed.append(_Pending(target, f"{target.id}, which has not opened", wait.timeout_ms))
        return closed

    async def _is_open(self, key: ObjectRef, pod: _WaitingPod, target: ObjectRef) -> bool:
        latch = await self._store.run(gated_waiters.latch(keys_of(target)))
        if latch is not None and latch.phase == "Failed":
            await self._report(key, pod, target, "WaitFailed", f"{target.id} has failed: {latch.reason}", fails=True)
        if latch and latch.is_open(pod.first_seen.created_ms, pod.cycles.setdefault(target, latch.last_cycle)):
            pod.counted_at.discard(target)  # opening has ended all its waits
            return True
        if self._waiting.get(key) is pod:  # else it has ended during this check
            pod.counted_at.add(target)
            await self._store.run(gated_waiters.count_waiter(keys_of(target), key.name, pod.uid))
        return False

    async def _report_other_gates(self, key: ObjectRef, pod: _WaitingPod) -> None:
        found = self._cache.pod(key)
        if others := [gate for gate in found.gates if gate != SCHEDULING_GATE] if found else []:
            message = f"waits for another tool to remove the scheduling gate {', '.join(others)}"
            if pod.scheduling_gate.acquires:
                message += (
                    f", and only then asks for {', '.join(acquire.id for acquire in pod.scheduling_gate.acquires)}"
                )
            await self._tell_once(key, pod, "WaitingForOtherGate", message, is_normal=True)

    async def _secure_permits(self, key: ObjectRef, pod: _WaitingPod, request: str) -> Sequence[BoundLease] | None:
        """Return None while the pod lacks its permits, and else the leases that are bound to it, if any."""
        if not pod.scheduling_gate.acquires:
            return ()
        if request == Code.SUPERSEDED:
            await self._fail(key, pod, SUPERSEDED, "the onConflict of a mutex has ended its request")
        elif request == Code.ABSENT and not pod.is_inherited:
            self.permits.ask(pod.uid)
        elif not pod.first_seen.is_bound:
            return () if request in {Code.GRANTED, TAKEN} else None  # its acquire container has the last word
        elif request in {Code.GRANTED, BOUND, Code.ABSENT}:
            return await self._bind(key, pod)
        return None

    async def _bind(self, key: ObjectRef, pod: _WaitingPod) -> Sequence[BoundLease] | None:
        """Let Redis confirm the leases of a pod without a sidecar: only its scheduling gate holds that pod back."""
        if leases := await self.permits.bind(pod.uid):
            for listener in self.binding:
                listener(pod.first_seen, leases)
            return leases
        if pod.is_inherited:  # it had no leases, so it begins with step 1
            pod.is_inherited = False
            self._queue.add(key)
        return None

    async def _remove_gate(self, key: ObjectRef, pod: _WaitingPod, leases: Sequence[BoundLease]) -> bool:
        """Remove Konductor's scheduling gate and record the `leases`; return whether that was done. Needs no Redis."""
        found = self._cache.pod(key)
        if found is None or found.uid != pod.uid or SCHEDULING_GATE not in found.gates:
            return False
        others = [{"name": gate} for gate in found.gates if gate != SCHEDULING_GATE]
        patch: dict[str, Any] = {"spec": {"schedulingGates": others}}
        if leases:
            patch["metadata"] = {"annotations": grant_annotations(leases)}
        try:
            body = await self._api.patch(key, patch, version=found.version)
        except ObjectMissing:
            return False
        except Conflict:  # the pod has changed since the cache saw it
            present = await self._api.get(key)
            self._cache.pods.put_reply(key, None if present is None else Pod.of(present), earlier=found)
            self._add(key)
            return False
        except ApiError as error:
            if error.is_refusal:
                self.permits.note_refusal(pod.uid)
                message = f"has finished waiting, but the API server refuses to remove its scheduling gate: {error}"
                await self._tell_once(key, pod, "GateRemovalRefused", message)
            raise
        self._cache.pods.put_reply(key, Pod.of(body), earlier=found)
        return True

    def _record_wait(self, key: ObjectRef, pod: _WaitingPod) -> None:
        waited_ms = wall_clock_ms() - pod.first_seen.created_ms
        self._waited.observe(max(0, waited_ms) / SECOND)
        objects = [target.id for target in (*pod.scheduling_gate.waits, *pod.scheduling_gate.acquires)]
        ended = ", ".join([*map(str, pod.scheduling_gate.conditions), *objects])
        log.info("%s: scheduling gate removed after %s: it has waited for %s", key, about(waited_ms), ended)

    async def _enforce_timeouts(self, key: ObjectRef, pod: _WaitingPod, pending: Sequence[_Pending]) -> float:
        """Report the waits that have passed their timeout; return the seconds until the next timeout."""
        left = inf
        for target, text, timeout_ms in pending:
            if timeout_ms is None:
                continue
            left_ms = pod.first_seen.created_ms + timeout_ms - wall_clock_ms()
            if left_ms > 0:
                left = min(left, left_ms / SECOND)
                continue
            message = f"has waited {about(timeout_ms)} for {text}"
            await self._report(key, pod, target, "WaitTimedOut", message, fails=await self._is_of_cron_job(key))
        return left

    async def _is_of_cron_job(self, key: ObjectRef) -> bool:
        found = self._cache.pod(key)
        job = await self._api.get(key._replace(kind="Job", name=found.job)) if found and found.job else None
        return job is not None and bool(cron_job_of(job["metadata"]))

    async def _fail(self, key: ObjectRef, pod: _WaitingPod, reason: str, message: str) -> None:
        """Fail a pod that can fail, so that its Job counts that. Raises `Conflict` if it has changed meanwhile."""
        found = self._cache.pod(key)
        if found is None or found.uid != pod.uid or found.ended or not found.can_fail:
            return
        with suppress(ObjectMissing):
            failed = await fail_gated_pod(self._api, found, reason, message, wall_clock_ms())
            self._cache.pods.put_reply(key, failed, earlier=found)

    async def _report(
        self, key: ObjectRef, pod: _WaitingPod, target: ObjectRef, reason: str, message: str, *, fails: bool
    ) -> None:
        """Write an Event about a wait, once. If the wait `fails` the pod, do that too."""
        # A pod that stays would wait for ever, so its Event is a warning even after superseded work.
        is_normal = False
        if message not in pod.reported and fails and pod.first_seen.can_fail and pod.scheduling_gate.in_redis:
            is_normal = await self._store.run(are_superseded(key.namespace, [target.id]))
        await self._tell_once(key, pod, reason, message, is_normal=is_normal)
        if fails:
            await self._fail(key, pod, reason, message)

    async def _tell_once(
        self, key: ObjectRef, pod: _WaitingPod, reason: str, message: str, *, is_normal: bool = False
    ) -> None:
        if message not in pod.reported:
            await self._recorder.emit(key, pod.uid, reason, message, is_normal=is_normal)
            pod.reported.add(message)
