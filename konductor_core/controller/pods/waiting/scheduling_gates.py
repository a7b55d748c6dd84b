"""Scheduling gates: a pod with `wait-mode: schedule` is scheduled when everything has opened and it has its permits.

Until then it uses no resources. No kubelet can fail such a pod, so the controller does when a wait fails, unless the
pod always restarts. After a timeout it fails only the pod of a CronJob, which would hold up all later runs.

In either mode, the conditions of `wait-for` must be met before the pod asks for permits or is scheduled.

A pod without a sidecar starts as soon as its gate is gone. So only leases that are bound to it remove that gate.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.pods.waiting.parked_requests import TAKEN, ParkedRequests
from konductor_core.controller.watches.view import Pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import InvalidInput, Superseded
from konductor_core.flows.maintenance import upkeep
from konductor_core.kube_client import Conflict, Missing
from konductor_core.models import BarrierStatus, GateStatus, OnceStatus, WaitGroupStatus
from konductor_core.pods.annotations import SCHEDULING_GATE, SUPERSEDED
from konductor_core.pods.grants import BoundLease, grant_annotations
from konductor_core.pods.plan import Plan
from konductor_core.storage.reply_codes import Code
from konductor_core.supervision.superseded import are_superseded
from konductor_core.values.durations import SECOND, about, rfc3339
from konductor_core.values.identity import Kind
from konductor_core.work.arrivals.schedules import cron_job_of

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Sequence

    from prometheus_client import Histogram

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.pods.waiting.wait_for.conditions import PodConditions
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.controller.watches.view import View
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.pods.coordination import Coordination, Wait
    from konductor_core.values.identity import ObjectRef

__all__ = ["SchedulingGates"]

log = logging.getLogger(__name__)

CHECK_INTERVAL: Final = 45.0
"""Maximum seconds between checks of a waiting pod: fewer than for which it counts as a waiter after each."""
RESYNC_INTERVAL: Final = 600.0
"""The same for a pod that waits only for conditions. The watches report their changes."""


@dataclass(slots=True)
class _WaitingPod:
    """A pod with Konductor's scheduling gate.

    `since_ms` is its creation. `cycles` has the last opened cycle of each barrier at the first check. `reported` has
    the messages of its Events. `counted_at` has the objects that may count it as a waiter. The annotations count
    as they were when the pod was `first_seen`. One that `may_be_bound` has waited under an earlier leader.
    """

    uid: str
    wanted: Coordination
    since_ms: int
    first_seen: Pod
    may_be_bound: bool = False
    cycles: dict[ObjectRef, int] = field(default_factory=dict)
    reported: set[str] = field(default_factory=set)
    counted_at: set[ObjectRef] = field(default_factory=set)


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


class SchedulingGates:
    """Removes the scheduling gates. `note` must be called with every snapshot of an object, `note_keys` with its keys.

    Each function in `binding` is called with a pod and its bound leases, before the pod's gate is removed.
    """

    def __init__(
        self,
        view: View,
        api: KubernetesClient,
        store: Store,
        notices: Notices,
        waited: Histogram,
        *,
        nodes: UnreadyNodes,
        conditions: PodConditions,
    ) -> None:
        self._view = view
        self._api = api
        self._store = store
        self._notices = notices
        self._waited = waited
        self._queue = object_queue(self._work, workers=8, spacing=0.02)
        self._conditions = conditions
        conditions.listeners.append(self._queue.add)
        self.permits = ParkedRequests(view, api, store, notices, self._queue.add, nodes=nodes)
        self.binding: list[Callable[[Pod, Sequence[BoundLease]], None]] = []
        self._waiting: dict[ObjectRef, _WaitingPod] = {}
        self._left: dict[ObjectRef, list[_WaitingPod]] = {}
        """Pods that have stopped waiting since the last check of their name."""
        self._phases: dict[ObjectRef, _Phase] = {}
        self._key_phases: dict[ObjectRef, dict[str, _Phase | None]] = {}
        self._unchanged_keys: dict[ObjectRef, set[str]] = {}
        for key, pod in view.pods.items.items():
            self._pod_changed(key, None, pod)
        view.pods.listeners.append(self._pod_changed)

    @property
    def waiting(self) -> int:
        """The number of pods with Konductor's scheduling gate."""
        return len(self._waiting)

    async def run(self) -> None:
        """Remove gates until cancelled."""
        for key, pod in self._waiting.items():
            pod.may_be_bound = pod.first_seen.is_bound
            self._queue.add(key)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.permits.run())
            tasks.create_task(self._conditions.run())
            tasks.create_task(self._queue.run())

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
            for wait in waiting.wanted.waits:
                target = wait.ref(pod.namespace)
                if target.parent == parent and (target.key or waiting.wanted.run) not in unchanged:
                    self._queue.add(pod)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        if after is None or SCHEDULING_GATE not in after.gates or not after.is_active:
            self._end_wait(key)
        elif key not in self._waiting or self._waiting[key].uid != after.uid:
            self._end_wait(key)
            try:
                gate = Plan.of(after.coordination, is_gated=True).gate
                wanted = replace(after.wanted, waits=gate.waits, acquires=gate.acquires)
                self._waiting[key] = _WaitingPod(after.uid, wanted, after.created_ms, after)
            except InvalidInput as error:
                log.warning("%s: cannot be scheduled: %s", key, error)
                return
            self._queue.add(key)

    def _end_wait(self, key: ObjectRef) -> None:
        pod = self._waiting.pop(key, None)
        self._conditions.forget(key)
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
                await self._store.run(upkeep.drop_waiter(keys_of(target), pod.uid))

    async def _work(self, key: ObjectRef) -> float | None:
        """Check one pod; return the seconds until the next check, or None."""
        await self._drop_waiters(key)
        pod = self._waiting.get(key)
        if pod is None:
            self._queue.forget(key)
            return None
        acquires, state = bool(pod.wanted.acquires), self.permits.state(pod.uid)
        if state == Code.SUPERSEDED:
            await self._fail(key, pod, SUPERSEDED, "the onConflict of a mutex has ended its request")
        elif pod.first_seen.is_bound and (state == Code.GRANTED or (state == Code.ABSENT and pod.may_be_bound)):
            await self._bind(key, pod)
        elif not acquires or state == Code.ABSENT:  # else the waits had ended before the pod asked
            closed = [wait for wait in pod.wanted.waits if not await self._is_open(key, pod, wait)]
            delays = [await self._report_late(key, pod, closed)] if closed else []
            if (delay := await self._await_conditions(key, pod)) is not None:
                delays.append(delay)
            if delays:
                return min(delays)
            self.permits.ask(pod.uid)
        if not acquires or (not pod.first_seen.is_bound and state in {Code.GRANTED, TAKEN}):
            await self._remove_gate(key, pod)
        return None

    async def _bind(self, key: ObjectRef, pod: _WaitingPod) -> None:
        """Remove the gate of a pod without a sidecar, if Redis confirms at this moment that the pod has its leases."""
        leases = await self.permits.bind(pod.uid)
        if leases:
            for listener in self.binding:
                listener(pod.first_seen, leases)
            await self._remove_gate(key, pod, leases)
        elif pod.may_be_bound:
            pod.may_be_bound = False
            self._queue.add(key)

    async def _await_conditions(self, key: ObjectRef, pod: _WaitingPod) -> float | None:
        """Return the seconds until the next check of a pod's `wait-for`, or None if the pod has passed it."""
        if not pod.wanted.conditions:
            return None
        if self._waiting.get(key) is not pod:  # it has ended during this check
            return 0.0
        unmet = await self._conditions.unmet(pod.first_seen)
        if not unmet:
            return None
        if (timeout_ms := pod.wanted.conditions_timeout_ms) is None:
            return RESYNC_INTERVAL
        left_ms = pod.since_ms + timeout_ms - await self._store.now_ms(key.namespace)
        if left_ms > 0:
            return min(RESYNC_INTERVAL, left_ms / SECOND)
        names = ", ".join(condition.check.ref.relative_to(key.namespace) for condition in unmet)
        await self._time_out(key, pod, unmet[0].check.ref, f"has waited {about(timeout_ms)} for {names}")
        return RESYNC_INTERVAL

    async def _is_open(self, key: ObjectRef, pod: _WaitingPod, wait: Wait) -> bool:
        target = await self._store.resolve(wait.ref(key.namespace), pod.wanted.run)
        latch = await self._store.run(upkeep.latch(keys_of(target)))
        if latch is not None and latch.phase == "Failed":
            message = f"{target.id} has failed: {latch.reason}"
            await self._report(key, pod, target, "WaitFailed", message)
            await self._fail(key, pod, "WaitFailed", message)
        if latch is not None and latch.is_open(pod.since_ms, pod.cycles.setdefault(target, latch.last_cycle)):
            pod.counted_at.discard(target)  # opening has ended all its waits
            return True
        if self._waiting.get(key) is pod:  # else it has ended during this check
            pod.counted_at.add(target)
            await self._store.run(upkeep.count_waiter(keys_of(target), key.name, pod.uid))
        return False

    async def _report_late(self, key: ObjectRef, pod: _WaitingPod, closed: list[Wait]) -> float:
        """Report the waits that have passed their timeout; return the seconds until the next check."""
        waited = await self._store.now_ms(key.namespace) - pod.since_ms
        left = CHECK_INTERVAL
        for wait in closed:
            if wait.timeout_ms is None:
                continue
            if waited < wait.timeout_ms:
                left = min(left, (wait.timeout_ms - waited) / SECOND)
                continue
            target = await self._store.resolve(wait.ref(key.namespace), pod.wanted.run)
            message = f"has waited {about(wait.timeout_ms)} for {target.id}, which has not opened"
            await self._time_out(key, pod, target, message)
        return left

    async def _time_out(self, key: ObjectRef, pod: _WaitingPod, target: ObjectRef, message: str) -> None:
        await self._report(key, pod, target, "WaitTimedOut", message)
        if await self._is_of_cron_job(key):
            await self._fail(key, pod, "WaitTimedOut", message)

    async def _is_of_cron_job(self, key: ObjectRef) -> bool:
        found = self._view.pod(key)
        job = await self._api.get(key._replace(kind="Job", name=found.job)) if found and found.job else None
        return job is not None and bool(cron_job_of(job["metadata"]))

    async def _fail(self, key: ObjectRef, pod: _WaitingPod, reason: str, message: str) -> None:
        """Fail a pod that can fail, so that its Job counts that. Raises `Conflict` if it has changed meanwhile."""
        found = self._view.pod(key)
        if found is None or found.uid != pod.uid or found.ended or not found.can_fail:
            return
        why = {"reason": reason, "message": message[:1_000]}
        now = rfc3339(await self._store.now_ms(key.namespace))
        condition = {"type": "PodScheduled", "status": "False", "lastTransitionTime": now, **why}  # kubectl shows it
        status: dict[str, Any] = {"phase": "Failed", "conditions": [condition], **why}
        if reason == SUPERSEDED:
            # With this exit code, the Job's `podFailurePolicy` treats the pod as it would with a sidecar.
            end = {"terminated": {"exitCode": Superseded.exit_code, "finishedAt": now, **why}}
            status["containerStatuses"] = [{"name": found.first_container, "state": end, "started": False}]
        with suppress(Missing):
            body = await self._api.patch(key, {"status": status}, version=found.version, part="status")
            self._view.pods.put_reply(key, Pod.of(body), earlier=found)

    async def _remove_gate(self, key: ObjectRef, pod: _WaitingPod, leases: Sequence[BoundLease] = ()) -> None:
        """Remove Konductor's scheduling gate and record the `leases`, unless the pod was replaced or has none."""
        found = self._view.pod(key)
        if found is None or found.uid != pod.uid or SCHEDULING_GATE not in found.gates:
            return
        others = [{"name": gate} for gate in found.gates if gate != SCHEDULING_GATE]
        patch: dict[str, Any] = {"spec": {"schedulingGates": others}}
        if leases:
            patch["metadata"] = {"annotations": grant_annotations(leases)}
        try:
            body = await self._api.patch(key, patch, version=found.version)
        except Missing:
            return
        except Conflict:  # the pod has changed since the view saw it
            present = await self._api.get(key)
            self._view.pods.put_reply(key, None if present is None else Pod.of(present), earlier=found)
            self._queue.add(key)
            return
        self._view.pods.put_reply(key, Pod.of(body), earlier=found)
        waited_ms = await self._store.now_ms(key.namespace) - pod.since_ms
        self._waited.observe(max(0, waited_ms) / SECOND)
        objects = [target.id for target in (*pod.wanted.waits, *pod.wanted.acquires)]
        ended = ", ".join([*map(str, pod.wanted.conditions), *objects])
        log.info("%s: scheduling gate removed after %s: it has waited for %s", key, about(waited_ms), ended)

    async def _report(self, key: ObjectRef, pod: _WaitingPod, target: ObjectRef, reason: str, message: str) -> None:
        if message not in pod.reported:
            found = self._view.pod(key)
            # A pod that stays would wait for ever.
            ends = bool(found and found.can_fail) and (reason == "WaitFailed" or await self._is_of_cron_job(key))
            is_normal = ends and await self._store.run(are_superseded(key.namespace, [target.id]))
            await self._notices.tell(key, pod.uid, reason, message, is_normal=is_normal)
            pod.reported.add(message)
