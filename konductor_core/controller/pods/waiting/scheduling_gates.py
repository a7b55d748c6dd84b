"""Removes Konductor's scheduling gate from a pod once the pod has nothing left to wait for.

A gated pod is not scheduled, and so uses no resources while it waits. It waits for these steps, in this order:

1. The conditions of its `wait-for`, such as `job/migrate`.
2. Its *latches*: the barriers, wait groups, Gates and Once resources that must open first.
3. Its permits, which `ParkedRequestManager` requests in the pod's name.

No kubelet can fail an unscheduled pod. So when a wait fails, the controller fails the pod, unless its `restartPolicy`
is `Always`. After a timeout it fails only the pod of a CronJob, which would hold up all later runs.

Only the active replica checks the pods whose steps need Redis. Every replica checks the other pods, so that those start
without Redis and without a leader. Each write to a pod is safe to repeat, because it names the `resourceVersion`.

Other terms:

- A *snapshot* (`status`) is the state of an object, as read from Redis.
- A *key* is one copy of a keyed latch. By default a pod uses the key of its *run*, such as tonight's date.
- A pod without a sidecar (`is_bound`) gets *bound* leases, which have no TTL and last until the pod ends.
- *Superseded* means cancelled in favour of another Job by a mutex's `onConflict`.
- A Job's *outcome* is its last state, stored so that `wait-for` can be met after the Job is deleted.
"""

import asyncio
import logging
from contextlib import suppress
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.pods.reporting.obstacles.denials import DenialTracker, RefusedStep, remedy_for
from konductor_core.controller.pods.stopping.stopping import fail_gated_pod
from konductor_core.controller.pods.waiting.parked_requests import BOUND, TAKEN, ParkedRequestManager
from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Denied, InvalidInput, Unreadable
from konductor_core.flows.maintenance import gated_waiters
from konductor_core.flows.protocol.objects import keys_of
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
"""Maximum seconds between two checks of a pod that waits for a latch. Each check makes the latch count the pod as a
waiter for `WAITER_TTL`, so this must be shorter.
"""
RESYNC_INTERVAL: Final = 600.0
"""Maximum seconds between two checks of a pod that waits only for conditions. The watches report their changes."""
STANDBY_DELAY: Final = 1.0
"""Seconds by which a standby follows the active replica, which has usually removed the scheduling gate by then."""


@dataclass(slots=True)
class _WaitingPod:
    """A pod that has Konductor's scheduling gate."""

    uid: str
    first_seen: Pod
    """The pod as this replica first saw it, so that later edits of its annotations have no effect."""
    scheduling_gate: SchedulingGateSteps
    """The conditions, latches and permits that the pod waits for."""
    is_inherited: bool = False
    """True for a pod without a sidecar whose leases an earlier leader may have bound."""
    cycles: dict[ObjectRef, int] = field(default_factory=dict)
    """For each latch, the last cycle that had opened at the pod's first check. A cyclic barrier closes again after each
    opening, so the pod may go as soon as a later cycle has opened."""
    reported_messages: set[str] = field(default_factory=set)
    """The messages of the Events that were written about the pod."""
    counted_at: set[ObjectRef] = field(default_factory=set)
    """The latches that may count the pod as a waiter."""


class _PendingWait(NamedTuple):
    """A wait that has not ended: for one latch, or for all unmet conditions together."""

    target: ObjectRef
    """The latch, or the object of the first unmet condition. The pod itself while its Jobs are being listed."""
    text: str
    """The end of the sentence "has waited 5m for …"."""
    timeout_ms: int | None
    """Counts from the creation of the pod. None if the wait has no timeout."""


class _LatchState(NamedTuple):
    """The part of a latch's snapshot that changes when waits for the latch may end."""

    epoch: str
    """Changes when the latch is reset, or deleted and created again."""
    phase: str
    cycle: int | None = None
    """The last opened cycle of a barrier, or the round of a wait group."""


def _latch_state_of(status: Status | None) -> _LatchState | None:
    match status:
        case BarrierStatus():
            return _LatchState(status.epoch, status.phase, status.last_opened_cycle)
        case WaitGroupStatus():
            return _LatchState(status.epoch, status.phase, status.round)
        case OnceStatus() | GateStatus():
            return _LatchState(status.epoch, status.phase)
    return None


class SchedulingGateController:
    """Checks each gated pod whenever its wait may have ended, and removes its scheduling gate.

    The caller must pass every snapshot of an object to `note`, and the snapshot of its keys to `note_keys`.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        observe_wait: Callable[[float], None],
        *,
        nodes: UnreadyNodes,
        conditions: WaitForTracker,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._recorder = recorder
        self._observe_wait = observe_wait
        # With one queue, the checks that wait for a frozen Redis would use up the workers.
        self._queue = object_queue(self._check_with_redis, workers=8, spacing=0.02)
        self._queue_without_redis = object_queue(self._check_without_redis, workers=8, spacing=0.02)
        self._leads = False
        """True while this replica is the active one."""
        self._conditions = conditions
        conditions.event_handlers.append(self._enqueue)
        self.denials = DenialTracker(cache)
        self.permits = ParkedRequestManager(
            cache, api, store, recorder, self._queue.add, nodes=nodes, denials=self.denials
        )
        self.binding: list[Callable[[Pod, Sequence[BoundLease]], None]] = []
        """Handlers that get a pod without a sidecar and its bound leases, before its scheduling gate is removed."""
        self._waiting: dict[ObjectRef, _WaitingPod] = {}
        self._former_waiters: dict[ObjectRef, list[_WaitingPod]] = {}
        """Pods that have stopped waiting, and that latches may still count as waiters. By the pod's name."""
        self._latch_states: dict[ObjectRef, _LatchState] = {}
        """The last known state of each latch without keys."""
        self._key_states: dict[ObjectRef, dict[str, _LatchState | None]] = {}
        """The last known state of each key, by its keyed latch."""
        self._unchanged_keys: dict[ObjectRef, set[str]] = {}
        """The keys that `note_keys` has found unchanged, until the next `note` of their latch."""
        for ref, pod in cache.pods.items.items():
            self._pod_changed(ref, None, pod)
        cache.pods.event_handlers.append(self._pod_changed)

    @property
    def waiting(self) -> int:
        """The number of pods with Konductor's scheduling gate."""
        return len(self._waiting)

    async def run(self) -> None:
        """Remove the scheduling gates of pods that need Redis, until cancelled. For the active replica only."""
        for ref, pod in self._waiting.items():
            pod.is_inherited = pod.first_seen.is_bound
            # Another leader may have got the pod past a step that was refused when this replica last led.
            self.denials.clear(ref, "wait")
            self.denials.clear(ref, "acquire")
            self._queue.add(ref)
        self._leads = True
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self.permits.run())
                tasks.create_task(self._conditions.publish_notes())
                tasks.create_task(self._queue.run())
        finally:
            self._leads = False

    async def run_without_redis(self) -> None:
        """Remove the scheduling gates of pods that do not need Redis, until cancelled. For every replica."""
        await self._queue_without_redis.run()

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Queue the pods that wait for an object, if its snapshot shows that it may have opened or failed."""
        # A kind that `opens` is a latch.
        if status and status.spec.keyed and status.kind.opens:
            # Any key may have changed, except those that were just seen unchanged.
            self._queue_waiters(ref, self._unchanged_keys.pop(ref, ()))
            return
        self._key_states.pop(ref, None)
        state = _latch_state_of(status)
        if state is None:
            self._latch_states.pop(ref, None)
        elif self._latch_states.get(ref) != state:
            self._latch_states[ref] = state
            self._queue_waiters(ref)

    def note_keys(self, ref: ObjectRef, keys: KeysStatus) -> None:
        """Record which keys of a latch are unchanged, so that the next `note` of the latch skips their waiters."""
        is_latch = Kind(ref.kind).opens
        if not is_latch:
            return
        old_states = self._key_states.get(ref, {})
        new_states = {status.key: _latch_state_of(status) for status in keys.statuses}
        self._key_states[ref] = new_states
        self._unchanged_keys[ref] = {key for key, state in new_states.items() if old_states.get(key) == state}

    def _queue_waiters(self, parent: ObjectRef, unchanged_keys: Container[str] = ()) -> None:
        """Queue the pods that wait for the latch `parent`, or for one of its keys that may have changed."""
        for pod_ref, pod in self._waiting.items():
            for wait in pod.scheduling_gate.waits:
                target = wait.ref(pod_ref.namespace)
                if target.parent != parent:
                    continue
                if target.in_run(pod.first_seen.requested.run).key not in unchanged_keys:
                    self._queue.add(pod_ref)

    def _pod_changed(self, ref: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        """Begin or end the wait of a pod, as it gets or loses Konductor's scheduling gate, or ends."""
        pod = self._waiting.get(ref)
        if after is None or SCHEDULING_GATE not in after.gates or not after.is_active:
            self._end_wait(ref)
        elif pod is None or pod.uid != after.uid:
            self._end_wait(ref)  # of an earlier pod with this name
            self._begin_wait(ref, after)
        elif pod.first_seen.revision != after.revision:  # a workload has adopted or orphaned the pod
            pod.first_seen = replace(pod.first_seen, revision=after.revision)
            self._enqueue(ref)

    def _begin_wait(self, ref: ObjectRef, pod: Pod) -> None:
        try:
            steps = Plan.of(pod.parsed_annotations, is_gated=True).scheduling_gate
        except InvalidInput as error:
            log.warning("%s: cannot be scheduled: %s", ref, error)
            self.denials.note_malformed(pod, error)
            return
        self.denials.clear(ref, "annotations")
        self._waiting[ref] = _WaitingPod(pod.uid, pod, steps)
        self._enqueue(ref)
        if steps.in_redis and steps.conditions:
            self._enqueue_without_redis(ref)  # to record the outcomes of its Jobs, even while Redis is away

    def _enqueue(self, ref: ObjectRef, delay: float = 0.0) -> None:
        """Queue a check of a waiting pod, in the queue that matches whether the pod needs Redis."""
        pod = self._waiting.get(ref)
        if pod and pod.scheduling_gate.in_redis:
            self._queue.add(ref, delay)
        elif pod:
            self._enqueue_without_redis(ref, delay)

    def _enqueue_without_redis(self, ref: ObjectRef, delay: float = 0.0) -> None:
        self._queue_without_redis.add(ref, delay if self._leads else delay + STANDBY_DELAY)

    def _end_wait(self, ref: ObjectRef) -> None:
        """Forget a waiting pod, and arrange that its latches stop counting it as a waiter."""
        pod = self._waiting.pop(ref, None)
        self._conditions.forget(ref)
        self._queue_without_redis.forget(ref)
        if pod and pod.counted_at:
            # Go through the queue, to come after a check that is under way and could count the pod again.
            self._former_waiters.setdefault(ref, []).append(pod)
            self._queue.add(ref)
        elif pod and ref not in self._former_waiters:
            self._queue.forget(ref)

    async def _drop_waiters(self, ref: ObjectRef) -> None:
        """Remove the former waiters with a pod's name from their latches.

        This is tried only once. After an error, the remaining ones expire at the end of `WAITER_TTL`.
        """
        for pod in self._former_waiters.pop(ref, ()):
            for target in pod.counted_at:
                await self._store.run(gated_waiters.drop_waiter(keys_of(target), pod.uid))

    async def _check_with_redis(self, ref: ObjectRef) -> float | None:
        """Check a pod that needs Redis. Return the seconds until the next check, or None."""
        await self._drop_waiters(ref)
        pod = self._waiting.get(ref)
        if pod is None or not pod.scheduling_gate.in_redis:
            self._queue.forget(ref)
            return None
        return await self._check(ref, pod)

    async def _check_without_redis(self, ref: ObjectRef) -> float | None:
        """Check a pod that does not need Redis. Of a pod that does, only record the outcomes of its Jobs."""
        pod = self._waiting.get(ref)
        if pod is None:
            self._queue_without_redis.forget(ref)
        elif pod.scheduling_gate.in_redis:
            await self._conditions.record_jobs(pod.first_seen, lambda: self._waiting.get(ref) is pod)
        else:
            return await self._check(ref, pod)
        return None

    async def _check(self, ref: ObjectRef, pod: _WaitingPod) -> float | None:
        """Take one pod through its steps; return the seconds until the next check, or None."""
        # `ABSENT` means that Redis has no request of the pod. The state is empty until Redis has been asked.
        request_state = self.permits.state(pod.uid)
        # A pod that has a request or leases has passed steps 1 and 2. It must not repeat them, because its barrier may
        # have closed again since.
        surely_has_not_asked = request_state == Code.ABSENT and not pod.is_inherited
        if not pod.scheduling_gate.acquires or surely_has_not_asked:
            # 1. Conditions.
            unmet = await self._unmet_conditions(pod)
            # 2. Latches. They count the pod as a waiter, and may fail it, also while conditions are unmet.
            closed = await self._closed_latches(ref, pod)
            if unmet or closed:
                delay = CHECK_INTERVAL if closed else RESYNC_INTERVAL
                return min(delay, await self._enforce_timeouts(ref, pod, [*closed, *unmet]))
        await self._report_other_gates(ref, pod)
        # 3. Permits. None means that the pod must wait for them.
        leases = await self._secure_permits(ref, pod, request_state)
        # 4. The scheduling gate.
        if leases is not None and await self._remove_gate(ref, pod, leases):
            self._record_wait(ref, pod)
        return None

    async def _unmet_conditions(self, pod: _WaitingPod) -> list[_PendingWait]:
        """Return one wait that stands for all unmet conditions of a pod, or an empty list if all are met."""
        unmet = await self._conditions.unmet(pod.first_seen) if pod.scheduling_gate.conditions else []
        # None means that the pod's Jobs are still being listed.
        if unmet is None:
            return [_PendingWait(pod.first_seen.key, "the list of its Jobs", timeout_ms=None)]
        if not unmet:
            return []
        names = ", ".join(condition.check.ref.relative_to(pod.first_seen.key.namespace) for condition in unmet)
        return [_PendingWait(unmet[0].check.ref, names, pod.first_seen.requested.conditions_timeout_ms)]

    async def _closed_latches(self, ref: ObjectRef, pod: _WaitingPod) -> list[_PendingWait]:
        """Return a wait for each latch that is not open for the pod, and count the pod as a waiter there."""
        closed = []
        refusals = []
        for wait in pod.scheduling_gate.waits:
            target = wait.ref(ref.namespace)
            try:
                target = await self._store.resolve(target, pod.first_seen.requested.run)
                if await self._is_open(ref, pod, target):
                    continue
            except (Denied, InvalidInput, Unreadable) as error:  # as for a keyed barrier, if the pod has no run
                pod.counted_at.discard(target)
                text = f"cannot wait for {target.id}: {error}"
                refusals.append(RefusedStep("wait", text, (target,), remedy_for(error, "wait")))
            closed.append(_PendingWait(target, f"{target.id}, which has not opened", wait.timeout_ms))
        if refusals:
            self.denials.note(pod.first_seen, refusals[0])
            await self._emit_once(ref, pod, "WaitBlocked", refusals[0].text)
        else:
            self.denials.clear(ref, "wait")
        return closed

    async def _is_open(self, ref: ObjectRef, pod: _WaitingPod, target: ObjectRef) -> bool:
        """Return whether a latch is open for a pod. If it is not, count the pod as its waiter.

        A latch that has failed also fails the pod, unless the pod always restarts.
        """
        latch = await self._store.run(gated_waiters.latch(keys_of(target)))
        if latch is not None:
            if latch.phase == "Failed":
                message = f"{target.id} has failed: {latch.reason}"
                await self._report_wait(ref, pod, target, "WaitFailed", message, fails=True)
            cycle_at_first_check = pod.cycles.setdefault(target, latch.last_cycle)
            if latch.is_open(pod.first_seen.created_ms, cycle_at_first_check):
                pod.counted_at.discard(target)  # an opening removes all waiters of the latch
                return True
        if self._waiting.get(ref) is pod:  # else the pod has stopped waiting during this check
            pod.counted_at.add(target)
            await self._store.run(gated_waiters.count_waiter(keys_of(target), ref.name, pod.uid))
        return False

    async def _report_other_gates(self, ref: ObjectRef, pod: _WaitingPod) -> None:
        """Write an Event if the pod also has the scheduling gate of another tool, such as Kueue."""
        cached_pod = self._cache.pod(ref)
        if cached_pod is None:
            return
        other_gates = [gate for gate in cached_pod.gates if gate != SCHEDULING_GATE]
        if not other_gates:
            return
        message = f"waits for another tool to remove the scheduling gate {', '.join(other_gates)}"
        if acquires := pod.scheduling_gate.acquires:
            message += f", and only then asks for {', '.join(acquire.id for acquire in acquires)}"
        await self._emit_once(ref, pod, "WaitingForOtherGate", message, is_normal=True)

    async def _secure_permits(
        self, ref: ObjectRef, pod: _WaitingPod, request_state: str
    ) -> Sequence[BoundLease] | None:
        """Take the next step towards a pod's permits. Return None if the pod must still wait for them.

        Otherwise return the pod's bound leases. Only a pod without a sidecar has any.
        """
        if not pod.scheduling_gate.acquires:
            return ()
        if request_state == Code.SUPERSEDED:
            await self._fail(ref, pod, SUPERSEDED, "the onConflict of a mutex has ended its request")
        elif request_state == Code.ABSENT and not pod.is_inherited:
            self.permits.ask(pod.uid)
        elif not pod.first_seen.is_bound:
            # The pod's acquire container holds the app back until it has the permits, so nothing is confirmed here.
            return () if request_state in {Code.GRANTED, TAKEN} else None
        elif request_state in {Code.GRANTED, BOUND, Code.ABSENT}:
            return await self._bind(ref, pod)
        return None

    async def _bind(self, ref: ObjectRef, pod: _WaitingPod) -> Sequence[BoundLease] | None:
        """Bind the leases of a pod without a sidecar, and return them. Return None if Redis has none for the pod.

        Redis must confirm the leases now, because nothing but the scheduling gate holds such a pod back.
        """
        if leases := await self.permits.bind(pod.uid):
            for handler in self.binding:
                handler(pod.first_seen, leases)
            return leases
        if pod.is_inherited:  # no earlier leader has bound any leases, so the pod begins with step 1
            pod.is_inherited = False
            self._queue.add(ref)
        return None

    async def _remove_gate(self, ref: ObjectRef, pod: _WaitingPod, leases: Sequence[BoundLease]) -> bool:
        """Remove Konductor's scheduling gate, and write `leases` to the pod's annotations in the same patch.

        Return whether this call has removed the scheduling gate. Needs no Redis.
        """
        cached_pod = self._cache.pod(ref)
        if cached_pod is None or cached_pod.uid != pod.uid or SCHEDULING_GATE not in cached_pod.gates:
            return False
        other_gates = [{"name": gate} for gate in cached_pod.gates if gate != SCHEDULING_GATE]
        patch: dict[str, Any] = {"spec": {"schedulingGates": other_gates}}
        if leases:
            patch["metadata"] = {"annotations": grant_annotations(leases)}
        try:
            body = await self._api.patch(ref, patch, version=cached_pod.version)
        except ObjectMissing:
            return False
        except Conflict:  # the pod has changed since the cache saw it
            current_body = await self._api.get(ref)
            self._cache.pods.put_reply(ref, None if current_body is None else Pod.of(current_body), earlier=cached_pod)
            self._enqueue(ref)
            return False
        except ApiError as error:
            if error.is_refusal:
                self.permits.note_refusal(pod.uid)
                # Only the Event quotes the API server, because the guests of a shared namespace can read its obstacles.
                text = "has finished waiting, but the API server refuses to remove its scheduling gate"
                remedy = "remove the cause that its Event GateRemovalRefused quotes"
                self.denials.note(pod.first_seen, RefusedStep("removal", text, remedy=remedy))
                await self._emit_once(ref, pod, "GateRemovalRefused", f"{text}: {error}")
            raise
        self._cache.pods.put_reply(ref, Pod.of(body), earlier=cached_pod)
        return True

    def _record_wait(self, ref: ObjectRef, pod: _WaitingPod) -> None:
        """Record in the metric and in the log for how long a pod has waited."""
        waited_ms = wall_clock_ms() - pod.first_seen.created_ms
        self._observe_wait(max(0, waited_ms) / SECOND)
        steps = pod.scheduling_gate
        conditions = [str(condition) for condition in steps.conditions]
        objects = [target.id for target in (*steps.waits, *steps.acquires)]
        awaited = ", ".join(conditions + objects)
        log.info("%s: scheduling gate removed after %s: it has waited for %s", ref, about(waited_ms), awaited)

    async def _enforce_timeouts(self, ref: ObjectRef, pod: _WaitingPod, pending: Sequence[_PendingWait]) -> float:
        """Report the waits that have timed out, which fails a CronJob's pod. Return the seconds to the next timeout."""
        next_timeout_s = inf
        for target, text, timeout_ms in pending:
            if timeout_ms is None:
                continue
            left_ms = pod.first_seen.created_ms + timeout_ms - wall_clock_ms()
            if left_ms > 0:
                next_timeout_s = min(next_timeout_s, left_ms / SECOND)
                continue
            message = f"has waited {about(timeout_ms)} for {text}"
            await self._report_wait(ref, pod, target, "WaitTimedOut", message, fails=await self._is_of_cron_job(ref))
        return next_timeout_s

    async def _is_of_cron_job(self, ref: ObjectRef) -> bool:
        cached_pod = self._cache.pod(ref)
        if cached_pod is None or not cached_pod.job:
            return False
        job = await self._api.get(ref._replace(kind="Job", name=cached_pod.job))
        return job is not None and bool(cron_job_of(job["metadata"]))

    async def _fail(self, ref: ObjectRef, pod: _WaitingPod, reason: str, message: str) -> None:
        """Set a pod's phase to `Failed`, so that its Job counts the failure. A pod that always restarts is left alone.

        Raises `Conflict` if the pod has changed meanwhile.
        """
        cached_pod = self._cache.pod(ref)
        if cached_pod is None or cached_pod.uid != pod.uid or cached_pod.ended or not cached_pod.can_fail:
            return
        with suppress(ObjectMissing):
            failed_pod = await fail_gated_pod(self._api, cached_pod, reason, message, wall_clock_ms())
            self._cache.pods.put_reply(ref, failed_pod, earlier=cached_pod)

    async def _report_wait(
        self, ref: ObjectRef, pod: _WaitingPod, target: ObjectRef, reason: str, message: str, *, fails: bool
    ) -> None:
        """Write an Event about the wait for `target`, once. With `fails`, also fail the pod."""
        # A failure that only follows from superseded work needs no action, so its Event is no warning. But a pod that
        # is not failed here would wait for ever, and always gets a warning.
        is_normal = False
        will_fail = fails and pod.first_seen.can_fail
        if message not in pod.reported_messages and will_fail and pod.scheduling_gate.in_redis:
            is_normal = await self._store.run(are_superseded(ref.namespace, [target.id]))
        await self._emit_once(ref, pod, reason, message, is_normal=is_normal)
        if fails:
            await self._fail(ref, pod, reason, message)

    async def _emit_once(
        self, ref: ObjectRef, pod: _WaitingPod, reason: str, message: str, *, is_normal: bool = False
    ) -> None:
        if message not in pod.reported_messages:
            await self._recorder.emit(ref, pod.uid, reason, message, is_normal=is_normal)
            pod.reported_messages.add(message)
