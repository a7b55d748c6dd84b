"""Requests permits in the names of unscheduled pods, and keeps the grants alive until the pods start.

A pod with `wait-mode: schedule` has no container that could wait in a queue. So the controller queues a *parked*
request for it: one for which no connection waits, and which the controller keeps alive with heartbeats. It does so once
the pod's other waits have ended and no other tool's scheduling gate is left. Redis has the state of each request, so
another replica can continue it. One call sends the heartbeats of many pods.

Heartbeats also renew a grant, until the pod's init container `konductor-acquire` takes over the lease. If the pod is
not scheduled in time, or its node does not start it, the permits go to others, and `konductor-acquire` queues again.

A pod without a sidecar has no such container. Its grant becomes a *bound* lease, which has no TTL and lasts until the
pod ends. This module forgets such a pod when its scheduling gate is removed.

The other waits are the conditions of `wait-for`, and the *latches*: objects that must open, such as barriers. A request
is *superseded* if a mutex's `onConflict` has cancelled it in favour of another Job.
"""

import asyncio
import logging
from collections import defaultdict
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.reporting.obstacles.denials import RefusedStep, remedy_for
from konductor_core.controller.pods.stopping.start_timeout import judge_with_events
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import (
    Denied,
    InvalidInput,
    KonductorError,
    LeaseLost,
    NotShared,
    Superseded,
    Unavailable,
)
from konductor_core.flows.acquisition import binding, parked
from konductor_core.flows.acquisition.refusals import evicted
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.pods.annotations import SCHEDULING_GATE, SUPERSEDED
from konductor_core.pods.plan import Custody
from konductor_core.rules.lifecycle.decisions import FailedStart
from konductor_core.storage.reply_codes import Code
from konductor_core.values import durations
from konductor_core.values.durations import MINUTE, SECOND, about
from konductor_core.values.guests import holder_in, not_shared
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.reporting.obstacles.denials import DenialTracker
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.flows.acquisition.parked import ParkedState
    from konductor_core.flows.acquisition.permits import AcquireRequest
    from konductor_core.flows.protocol.steps import Eviction
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.pods.grants import BoundLease
    from konductor_core.values.identity import ObjectRef

__all__ = ["BOUND", "TAKEN", "ParkedRequestManager"]

log = logging.getLogger(__name__)

HEARTBEAT: Final = durations.HEARTBEAT / SECOND
"""Maximum seconds between two heartbeats of a request."""
TOGETHER: Final = 5.0
"""Heartbeats that are due within this many seconds are sent with the first one. Also the seconds until the first
heartbeat of an immediate grant, and until the next attempt in a namespace that is not shared with the pod's.
"""
HEARTBEATS_AT_ONCE: Final = 100
"""The most heartbeats in one call to Redis."""
CALLS_AT_ONCE: Final = 200
"""The most requests of a namespace that are cancelled, and the most that are sent, before its heartbeats get a turn."""
SAME_HOLDER: Final = 2.0
"""Seconds until the next attempt while another request of the same holder is first."""
REFUSED: Final = 60.0
"""Seconds until the next attempt after a refusal, such as that of a semaphore with too few permits."""
UNSCHEDULED: Final = MINUTE
"""Time in ms after its grant at which a pod that still has no node gets the Event `NotScheduled`."""
TAKEN: Final = "taken"
"""The state of a request once the pod's acquire container has taken over the lease, or will queue by itself."""
BOUND: Final = "bound"
"""The state of a request whose grant has become bound leases. Redis no longer has the request."""
UNBOUND_TTL: Final = MINUTE
"""Time in ms for which the grant of a pod without a sidecar waits for a controller to bind it."""


@dataclass(slots=True, eq=False)
class _ParkedPod:
    """An unscheduled pod that acquires permits, with its request."""

    pod: Pod
    request: AcquireRequest
    creation_order: tuple[int, int, str]
    """Sorts the pods by their creation time, and within one second by their `resourceVersion` as a number."""
    state: str = ""
    """The last known state of the request: a reply `Code`, `TAKEN` or `BOUND`. Empty until the first heartbeat."""
    due_at: float = 0.0
    """When to send the next heartbeat, or the request if Redis lacks it. By the clock of the event loop.

    0 means at once. `inf` means that no call is planned.
    """
    is_ready: bool = False
    """True once the pod's conditions are met and its latches are open."""
    scheduled_at: float | None = None
    """When the pod was first seen with both its grant and a node. By the clock of the event loop."""
    has_pulled: bool = False
    """True once an Event has shown that the kubelet pulls one of the pod's images."""
    is_gate_removal_refused: bool = False
    """True once the API server has refused to remove its scheduling gate."""
    reported_messages: set[str] = field(default_factory=set)
    """The messages of the Events that were written about the pod."""

    @property
    def namespace(self) -> str:
        """The namespace of the pod's locks. For a guest of a shared namespace, that is not the pod's own."""
        return self.request.objects[0].namespace


class ParkedRequestManager:
    """Sends the requests of unscheduled pods, oldest pod first, and keeps them alive.

    It calls `on_news` with a pod that needs another check of its scheduling gate: the pod has got its permits, has been
    superseded, or has no request yet and needs `ask` once its other waits have ended.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        on_news: Callable[[ObjectRef], None],
        *,
        nodes: UnreadyNodes,
        denials: DenialTracker,
    ) -> None:
        self._cache = cache
        self._api = api
        self._nodes = nodes
        self._denials = denials
        self._store = store
        self._recorder = recorder
        self._on_news = on_news
        self._parked_pods: defaultdict[str, dict[str, _ParkedPod]] = defaultdict(dict)
        """The pods by the namespace of their locks, and then by their UID."""
        self._asks_in: dict[str, str] = {}
        """The namespace of each pod's locks, by the pod's UID."""
        self._left: defaultdict[str, list[AcquireRequest]] = defaultdict(list)
        """The requests that must be cancelled because their pods no longer need them, by the namespace of the locks."""
        self._queue: WorkQueue[str] = WorkQueue(
            self._serve_namespace, workers=4, spacing=0.02, longest_spacing=0.05, group=str, outages=(Unavailable,)
        )
        nodes.event_handlers.append(self._node_changed)

    async def run(self) -> None:
        """Ask and send heartbeats until cancelled, first for the pods of the replica that was active before."""
        self._parked_pods.clear()
        self._asks_in.clear()
        self._left.clear()
        with self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def state(self, uid: str) -> str:
        """Return the state of a pod's request as of the last heartbeat; empty if it is not known yet."""
        parked_pod = self._parked_pod(uid)
        return parked_pod.state if parked_pod else ""

    def ask(self, uid: str) -> None:
        """Have a pod's request sent, unless Redis has it. Call this when the pod's other waits have ended."""
        parked_pod = self._parked_pod(uid)
        if parked_pod and parked_pod.state == Code.ABSENT:
            parked_pod.is_ready = True
            self._make_due(parked_pod)

    async def bind(self, uid: str) -> list[BoundLease]:
        """Turn the grant of a pod without a sidecar into bound leases, and return them.

        If the list is empty, the pod has no permits, and must keep its scheduling gate.
        """
        parked_pod = self._parked_pod(uid)
        if parked_pod is None:
            return []
        request = parked_pod.request
        leases = []
        if self._is_invited(parked_pod):
            owner = Owner(parked_pod.pod.key.name, uid, installation=self._cache.installation)
            flow = binding.bind(request.objects, request.holder, owner, parked_pod.pod.grace_ms, request.request)
            leases = await self._store.run(flow)
        if leases:
            parked_pod.state = BOUND
            parked_pod.due_at = inf
        elif parked_pod.state in {Code.GRANTED, BOUND}:  # the grant could not be bound, so the pod asks again
            parked_pod.state = Code.ABSENT
            parked_pod.is_ready = True
            parked_pod.due_at = self._now() + SAME_HOLDER
            self._queue.add(parked_pod.namespace)
        return leases

    def note_refusal(self, uid: str) -> None:
        """Apply `schedule-timeout` to the grant of a pod whose scheduling gate cannot be removed."""
        parked_pod = self._parked_pod(uid)
        if parked_pod and parked_pod.state == Code.GRANTED and not parked_pod.is_gate_removal_refused:
            parked_pod.is_gate_removal_refused = True
            self._make_due(parked_pod)

    def hear(self, namespace: str, uid: str) -> None:
        """Check a pod's request now, because a message on the namespace's Pub/Sub channel `nudge` names the pod.

        Any pod of the namespace can publish such a message, so it must not make a pod ask before its waits have ended.
        """
        parked_pod = self._parked_pod(uid)
        if parked_pod is None or parked_pod.namespace != namespace or parked_pod.state == TAKEN:
            return
        if parked_pod.is_ready or not _lacks_request(parked_pod):
            self._make_due(parked_pod)

    def look_at_all(self) -> None:
        """Check all requests now. Call this when messages from Redis may have been lost."""
        for namespace, parked_pods in self._parked_pods.items():
            for uid in parked_pods:
                self.hear(namespace, uid)

    def _parked_pod(self, uid: str) -> _ParkedPod | None:
        return self._parked_pods[self._asks_in[uid]][uid] if uid in self._asks_in else None

    def _make_due(self, parked_pod: _ParkedPod) -> None:
        parked_pod.due_at = 0.0
        self._queue.add(parked_pod.namespace)

    def _pod_changed(self, _ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if before is not None:
            self._update_or_forget(before, after)
        if after is not None and after.uid not in self._asks_in:
            self._add(after)

    def _update_or_forget(self, before: Pod, after: Pod | None) -> None:
        """Apply the change of a pod, if that pod is parked."""
        parked_pod = self._parked_pod(before.uid)
        if parked_pod is None:
            return
        if after is None or after.uid != before.uid or not after.is_active:
            # The pod has ended. Cancel its request, unless it cannot have one because it may not use the namespace.
            is_known_to_redis = parked_pod.state in {Code.QUEUED, Code.GRANTED, BOUND}
            self._forget(parked_pod, cancels=self._is_invited(parked_pod) or is_known_to_redis)
        elif parked_pod.pod.is_bound and SCHEDULING_GATE not in after.gates:
            # If the pod records no leases, a user has removed the scheduling gate by hand.
            self._forget(parked_pod, cancels=not after.bound_leases)
        elif after.phase == "Running":  # its acquire container has finished, and so has taken over
            self._forget(parked_pod, cancels=False)
        else:
            # Keep the first annotations, because a later edit does not change the request.
            parked_pod.pod = replace(after, annotations=parked_pod.pod.annotations)
            # Once another tool's scheduling gate is removed, the pod may ask. Once the pod has a node, `start-timeout`
            # applies in place of `schedule-timeout`.
            if (before.gates, before.node) != (after.gates, after.node):
                self.hear(parked_pod.namespace, after.uid)
                if parked_pod.is_ready:
                    self.ask(after.uid)

    def _add(self, pod: Pod) -> None:
        """Start to look after a pod, if it needs a parked request."""
        try:
            parked_pod = _parked_pod_for(pod, self._cache.installation)
        except InvalidInput as error:
            log.warning("%s: cannot be scheduled: %s", pod.key, error)
            self._denials.note_malformed(pod, error)
            return
        if parked_pod:
            self._parked_pods[parked_pod.namespace][pod.uid] = parked_pod
            self._asks_in[pod.uid] = parked_pod.namespace
            self._queue.add(parked_pod.namespace)

    def _node_changed(self, name: str, *_: object) -> None:
        """Check the granted pods of a node now, because their timeout depends on whether the node is ready."""
        for parked_pods in self._parked_pods.values():
            for parked_pod in parked_pods.values():
                if parked_pod.pod.node == name and parked_pod.state == Code.GRANTED:
                    self._make_due(parked_pod)

    def _forget(self, parked_pod: _ParkedPod, *, cancels: bool) -> None:
        """Stop looking after a pod. With `cancels`, also have its request cancelled in Redis."""
        del self._parked_pods[parked_pod.namespace][parked_pod.pod.uid]
        del self._asks_in[parked_pod.pod.uid]
        if cancels:
            self._left[parked_pod.namespace].append(parked_pod.request)
            self._queue.add(parked_pod.namespace)

    def _is_invited(self, parked_pod: _ParkedPod) -> bool:
        """Return whether the pod's locks are in its own namespace, or in one that is shared with it.

        The controller's rights reach every namespace, and a user can change the pod's annotations after admission.
        """
        return self._cache.invites(parked_pod.namespace, parked_pod.pod.key.namespace)

    async def _serve_namespace(self, namespace: str) -> float | None:
        """Make the calls that are due in a namespace. Return the seconds until the next is due, or None."""
        to_cancel = self._left[namespace]
        parked_pods = self._parked_pods[namespace]

        # 1. Cancel the requests that are no longer needed.
        for request in to_cancel[:CALLS_AT_ONCE]:
            await self._store.run(parked.cancel(request, "abandoned"))
            to_cancel.remove(request)

        # 2. Send new requests, oldest pod first.
        now = self._now()
        to_ask = [pod for pod in parked_pods.values() if _lacks_request(pod) and pod.due_at <= now]
        for parked_pod in sorted(to_ask, key=lambda pod: pod.creation_order)[:CALLS_AT_ONCE]:
            await self._ask(parked_pod)

        # 3. If any heartbeat is due, send it together with those that are due soon.
        pods_with_request = [pod for pod in parked_pods.values() if not _lacks_request(pod)]
        if any(pod.due_at <= now for pod in pods_with_request):
            due_pods = [pod for pod in pods_with_request if pod.due_at <= now + TOGETHER]
            for start in range(0, len(due_pods), HEARTBEATS_AT_ONCE):
                await self._send_heartbeats(namespace, due_pods[start : start + HEARTBEATS_AT_ONCE])

        if not parked_pods and not to_cancel:
            self._queue.forget(namespace)
            del self._left[namespace], self._parked_pods[namespace]
            return None
        due_at = 0.0 if to_cancel else min(pod.due_at for pod in parked_pods.values())
        return None if due_at == inf else max(0.0, due_at - self._now())

    async def _ask(self, parked_pod: _ParkedPod) -> None:
        """Send the request of a pod, unless the pod still has the scheduling gate of another tool."""
        other_gates = set(parked_pod.pod.gates) - {SCHEDULING_GATE}
        if other_gates:
            parked_pod.due_at = inf
            return
        try:
            if not self._is_invited(parked_pod):
                raise not_shared(parked_pod.namespace, parked_pod.pod.key.namespace)
            code, eviction = await self._store.run(parked.ask(parked_pod.request))
        except NotShared as error:
            parked_pod.due_at = self._now() + TOGETHER
            self._note_denial(parked_pod, error)
            await self._emit_once(
                parked_pod, "AcquireFailed", f"cannot acquire {parked_pod.request.what}: {error}; {error.hint}"
            )
            return
        except Unavailable:
            raise
        except (Superseded, LeaseLost) as error:
            await self._give_up(parked_pod, error)
            return
        except KonductorError as error:
            parked_pod.due_at = self._now() + REFUSED
            self._note_denial(parked_pod, error)
            # Waiting may never end a denial, such as that at the limit of keys.
            remedy = f"; {error.hint}" if isinstance(error, Denied) and error.hint else ""
            message = f"cannot acquire {parked_pod.request.what}: {error}{remedy}"
            await self._emit_once(parked_pod, "AcquireFailed", message)
            return
        self._denials.clear(parked_pod.pod.key, "acquire")
        if code in {Code.QUEUED, Code.ABSENT}:
            # A request for an object that does not exist (`ABSENT`) also waits, until the object is created.
            # The heartbeat is due at once, because only its reply shows whether the queue has granted the request.
            parked_pod.state, parked_pod.due_at = Code.QUEUED, 0.0
        elif code == Code.GRANTED and eviction and _awaits_grant(parked_pod):
            await self._give_back(parked_pod, eviction)
        elif code == Code.GRANTED:
            parked_pod.state, parked_pod.due_at = Code.GRANTED, self._now() + TOGETHER
            self._on_news(parked_pod.pod.key)
        else:  # another request with the same holder name is first
            parked_pod.due_at = self._now() + SAME_HOLDER

    def _note_denial(self, parked_pod: _ParkedPod, error: KonductorError) -> None:
        """Record why a pod that stands in no queue stays gated."""
        refusal = RefusedStep(
            "acquire",
            f"cannot acquire {parked_pod.request.what}: {error}",
            tuple(parked_pod.pod.acquires),
            remedy_for(error, "acquire"),
            is_intended=isinstance(error, Superseded),
        )
        self._denials.note(parked_pod.pod, refusal)

    async def _give_back(self, parked_pod: _ParkedPod, eviction: Eviction) -> None:
        """Return a gated pod's grant, because Redis has evicted keys. The pod asks again later."""
        await self._store.run(parked.cancel(parked_pod.request, "cancelled"))
        parked_pod.state = Code.ABSENT
        parked_pod.is_ready = True
        parked_pod.due_at = self._now() + REFUSED
        error = evicted(parked_pod.request.what, eviction)
        self._note_denial(parked_pod, error)
        await self._emit_once(parked_pod, "AcquireFailed", f"{error}; {error.hint}")

    async def _give_up(self, parked_pod: _ParkedPod, error: KonductorError) -> None:
        """Handle a request that has lost to other work: Redis has answered with `Superseded` or `LeaseLost`."""
        if not parked_pod.pod.is_bound:
            # The pod has an acquire container. Let the pod start: that container will exit with the error's code.
            await self._store.run(parked.cancel(parked_pod.request, "abandoned"))
            parked_pod.state, parked_pod.due_at = TAKEN, inf
        else:
            pod = parked_pod.pod
            await self._recorder.emit(pod.key, pod.uid, SUPERSEDED, error.message, identity="gated", is_normal=True)
            if pod.can_fail:
                parked_pod.state, parked_pod.due_at = Code.SUPERSEDED, inf
            else:  # the pod always restarts, so ask again, as a restarted acquire container would
                parked_pod.due_at = self._now() + REFUSED
                self._note_denial(parked_pod, error)
                return  # a check of its scheduling gate would make it ask again at once
        self._on_news(parked_pod.pod.key)

    async def _send_heartbeats(self, namespace: str, parked_pods: list[_ParkedPod]) -> None:
        """Send the heartbeats of these pods in one call, and react to the states in the reply."""
        for parked_pod in parked_pods:
            parked_pod.due_at = inf  # before the call, so that a message during the call makes it due again
        done_count = 0
        try:
            parked_states = await self._store.run(
                parked.heartbeat(namespace, [pod.request.request for pod in parked_pods])
            )
            for parked_pod, parked_state in zip(parked_pods, parked_states, strict=True):
                if parked_state.state == Code.GRANTED and parked_state.eviction and _awaits_grant(parked_pod):
                    await self._give_back(parked_pod, parked_state.eviction)
                else:
                    await self._apply_state(parked_pod, parked_state)
                done_count += 1
        finally:
            # After a failure or a cancellation, no further call would be planned for the remaining pods.
            for parked_pod in parked_pods[done_count:]:
                parked_pod.due_at = 0.0

    async def _apply_state(self, parked_pod: _ParkedPod, parked_state: ParkedState) -> None:
        """React to the state that a heartbeat has returned for a pod's request, and plan its next call."""
        if parked_pod.state in {BOUND, Code.SUPERSEDED}:  # only its scheduling gate is left to deal with
            parked_pod.due_at = inf
            return
        # `look_ms` is the time after which Redis wants the next heartbeat. Negative means the regular interval.
        next_heartbeat_s = parked_state.look_ms / SECOND if parked_state.look_ms >= 0 else HEARTBEAT
        parked_pod.due_at = min(parked_pod.due_at, self._now() + min(HEARTBEAT, next_heartbeat_s))

        is_gated = SCHEDULING_GATE in parked_pod.pod.gates
        was_granted = parked_pod.state == Code.GRANTED
        parked_pod.state = parked_state.state
        if parked_state.state == Code.GRANTED:
            if not was_granted:
                self._on_news(parked_pod.pod.key)
            # No timeout runs while the removal of the scheduling gate is still to come.
            if parked_pod.pod.node or not is_gated or parked_pod.is_gate_removal_refused:
                await self._enforce_start_timeouts(parked_pod, parked_state.age_ms)
        elif parked_state.state == Code.LOST:
            # The request must be sent again to return to its place in the queue.
            parked_pod.state = Code.ABSENT
            parked_pod.is_ready = True
            parked_pod.due_at = 0.0
        elif parked_state.state == Code.ABSENT and not is_gated:
            # The pod's acquire container has taken over the lease, or will queue by itself.
            parked_pod.state, parked_pod.due_at = TAKEN, inf
        elif parked_state.state == Code.ABSENT and parked_pod.is_ready:
            parked_pod.due_at = 0.0
        elif parked_state.state == Code.ABSENT:
            # The pod's conditions and latches come first. `ask` is called when those waits have ended.
            parked_pod.due_at = inf
            self._on_news(parked_pod.pod.key)
        else:  # the request is queued
            timeout_ms = parked_pod.pod.requested.acquire_timeout_ms
            if timeout_ms is not None and parked_state.age_ms >= timeout_ms:
                message = f"has waited {about(timeout_ms)} for {parked_pod.request.what}, and waits on"
                await self._emit_once(parked_pod, "AcquireTimedOut", message)

    async def _enforce_start_timeouts(self, parked_pod: _ParkedPod, age_ms: int) -> None:
        """Give a pod's permits back if it gets no node in time, or if its node does not start it in time.

        `age_ms` is the time since the grant.
        """
        pod = parked_pod.pod
        what = parked_pod.request.what
        # `schedule-timeout` counts from the grant, and `start-timeout` from when the pod also has a node.
        waited_s = age_ms / SECOND
        if pod.node:
            parked_pod.scheduled_at = parked_pod.scheduled_at or self._now()
            waited_s = self._now() - parked_pod.scheduled_at
        # Use the rule for pods whose containers do not start. No container has begun here, and a start at the time 0
        # makes `now` the time that the pod has waited.
        start = FailedStart(pod, container="", since=0.0, has_pulled=parked_pod.has_pulled)
        is_node_ready = pod.node not in self._nodes
        start, verdict = await judge_with_events(self._api, start, held=(), now=waited_s, is_node_ready=is_node_ready)
        parked_pod.has_pulled = start.has_pulled
        if verdict.action == "give back":
            await self._store.run(parked.cancel(parked_pod.request, "unscheduled"))
            parked_pod.state, parked_pod.due_at = TAKEN, inf
            message = f"{verdict.cause}: {what} went to others; it queues when it starts"
            await self._emit_once(parked_pod, "PermitsReturned", message)
            return
        parked_pod.due_at = min(parked_pod.due_at, self._now() + (verdict.left or inf))
        if not pod.node and age_ms < UNSCHEDULED:
            parked_pod.due_at = min(parked_pod.due_at, self._now() + (UNSCHEDULED - age_ms) / SECOND)
        elif not pod.node:
            timeout = about(pod.requested.schedule_timeout_ms)
            message = f"holds {what} and is not scheduled: after {timeout} the permits go to others"
            await self._emit_once(parked_pod, "NotScheduled", message)

    async def _emit_once(self, parked_pod: _ParkedPod, reason: str, message: str) -> None:
        if message not in parked_pod.reported_messages:
            await self._recorder.emit(parked_pod.pod.key, parked_pod.pod.uid, reason, message)
            parked_pod.reported_messages.add(message)

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()


def _parked_pod_for(pod: Pod, installation: str) -> _ParkedPod | None:
    """Return a pod with its request; None if it acquires nothing before it is scheduled, or has run already.

    Raises `InvalidInput`.
    """
    # A pod without a sidecar (`is_bound`) needs the request until its scheduling gate is removed. A pod with a sidecar
    # needs it if its plan is that the controller queues for it.
    needs_request = SCHEDULING_GATE in pod.gates if pod.is_bound else pod.plan.custody is Custody.PARKED
    if not needs_request or pod.phase not in {"", "Pending"} or not pod.is_active:
        return None
    requested, home = pod.requested, pod.key.namespace
    # With `hold-until`, the lock belongs to the pod's Job or pipeline, under a holder name of its own.
    hold_holder = requested.hold_holder(pod.job, pod.job_uid)
    request = parked.request_for(
        tuple(keys_of(acquire.ref(home)) for acquire in requested.acquires),
        tuple(acquire.permits for acquire in requested.acquires),
        holder_in(pod.lock_namespace, home, hold_holder or requested.holder_of(pod.key.name, pod.uid)),
        pod=pod.key.name,
        uid=pod.uid,
        ttl_ms=UNBOUND_TTL if pod.is_bound else requested.ttl_ms,
        priority=requested.priority,
        # The stamp tells a mutex with `onConflict` which of two Jobs is newer.
        job=pod.stamp.for_annotations(pod.uid, is_final=pod.can_fail or not pod.is_bound),
        is_hold=bool(hold_holder),
        role=pod.role,
        installation=installation,
    )
    creation_order = pod.created_ms, len(pod.version), pod.version
    return _ParkedPod(pod, request, creation_order, is_ready=not (requested.conditions or requested.waits))


def _awaits_grant(parked_pod: _ParkedPod) -> bool:
    """Return whether the pod is gated, and no grant was passed on to those who remove its scheduling gate."""
    return SCHEDULING_GATE in parked_pod.pod.gates and parked_pod.state not in {Code.GRANTED, BOUND, Code.SUPERSEDED}


def _lacks_request(parked_pod: _ParkedPod) -> bool:
    """Return whether Redis is known to have no request for the pod."""
    return parked_pod.state == Code.ABSENT
