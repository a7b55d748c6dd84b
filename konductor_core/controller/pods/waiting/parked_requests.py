"""Permits of unscheduled pods: the controller asks in their names, and keeps the grants until the pods go on.

A pod with `wait-mode: schedule` asks once its waits have ended and no other scheduling gate holds it back. Redis has
the state of its request, so that another replica continues it. One call sends the heartbeats of many pods. A grant is
renewed until the pod's own acquire container continues the lease. If the pod is not scheduled in time, or its node
does not start it, its permits go to others, and that container queues.

A pod without a sidecar has no such container. Its grant is bound to it, and it is forgotten here with its gate.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.pods.stopping.start_timeout import judge_with_events
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import InvalidInput, KonductorError, LeaseLost, NotShared, Superseded, Unavailable
from konductor_core.flows.acquisition import binding, parked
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
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.flows.acquisition.parked import ParkedState
    from konductor_core.flows.acquisition.permits import AcquireRequest
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.pods.grants import BoundLease
    from konductor_core.values.identity import ObjectRef

__all__ = ["BOUND", "TAKEN", "ParkedRequestManager"]

log = logging.getLogger(__name__)

HEARTBEAT: Final = durations.HEARTBEAT / SECOND
TOGETHER: Final = 5.0
"""Heartbeats that are due within this many seconds are sent with the first one."""
HEARTBEATS_AT_ONCE: Final = 100
CALLS_AT_ONCE: Final = 200
"""Pods of a namespace for which the controller asks or cancels before it sends heartbeats again."""
SAME_HOLDER: Final = 2.0
"""Seconds until the next attempt while another request of the same holder is first."""
REFUSED: Final = 60.0
"""Seconds until the next attempt after a refusal, such as that of a semaphore with too few permits."""
UNSCHEDULED: Final = MINUTE
"""Time after a grant in which a pod is usually scheduled, in ms."""
TAKEN: Final = "taken"
"""State of a pod that has continued its lease, or will ask by itself."""
BOUND: Final = "bound"
"""State of a pod whose leases are bound to it. Redis has no request for it any more."""
UNBOUND_TTL: Final = MINUTE
"""Time in ms for which the grant of a pod without a sidecar waits for a controller to bind it."""


@dataclass(slots=True, eq=False)
class _ParkedPod:
    """An unscheduled pod that acquires permits.

    `state` is that of its request as of the last heartbeat, empty until the first. `due` is when to send the next one,
    or to ask if Redis has no request, by the clock of the event loop. `is_ready` once all waits have ended. `order` is
    that in which the pods were created. `reported` has the messages of its Events. `scheduled_at` is when it was first
    seen with its grant and a node, and `has_pulled` is true once an Event has shown a pull of one of its images.
    """

    pod: Pod
    request: AcquireRequest
    order: tuple[int, int, str]
    state: str = ""
    due: float = 0.0
    is_ready: bool = False
    scheduled_at: float | None = None
    has_pulled: bool = False
    is_refused: bool = False
    """True once the API server has refused to remove its scheduling gate."""
    reported: set[str] = field(default_factory=set)

    @property
    def namespace(self) -> str:
        """The namespace of its objects."""
        return self.request.objects[0].namespace


class ParkedRequestManager:
    """Asks for unscheduled pods, in the order in which they were created.

    `on_news` is called with the key of a pod that has its permits, and of one that would ask if its waits had ended.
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
    ) -> None:
        self._cache = cache
        self._api = api
        self._nodes = nodes
        self._store = store
        self._recorder = recorder
        self._on_news = on_news
        self._parked_pods: defaultdict[str, dict[str, _ParkedPod]] = defaultdict(dict)
        """The pods that ask in each namespace, by their UIDs."""
        self._asks_in: dict[str, str] = {}
        """The namespace in which each pod asks, by its UID."""
        self._left: defaultdict[str, list[AcquireRequest]] = defaultdict(list)
        """Requests of pods that have ended."""
        self._queue: WorkQueue[str] = WorkQueue(
            self._work, workers=4, spacing=0.02, longest_spacing=0.05, group=str, outages=(Unavailable,)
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
        """Queue the request of a pod, because all its waits have ended."""
        if (parked_pod := self._parked_pod(uid)) and parked_pod.state == Code.ABSENT:
            parked_pod.is_ready = True
            self._look(parked_pod)

    async def bind(self, uid: str) -> list[BoundLease]:
        """Bind the grant of a pod without a sidecar, and return its leases. Without any, the pod must keep its gate."""
        if (parked_pod := self._parked_pod(uid)) is None:
            return []
        request, leases = parked_pod.request, []
        if self._is_invited(parked_pod):
            owner = Owner(parked_pod.pod.key.name, uid, installation=self._cache.installation)
            flow = binding.bind(request.objects, request.holder, owner, parked_pod.pod.grace_ms, request.request)
            leases = await self._store.run(flow)
        if leases:
            parked_pod.state, parked_pod.due = BOUND, inf
        elif parked_pod.state in {Code.GRANTED, BOUND}:
            parked_pod.state, parked_pod.is_ready, parked_pod.due = Code.ABSENT, True, self._now() + SAME_HOLDER
            self._queue.add(parked_pod.namespace)
        return leases

    def note_refusal(self, uid: str) -> None:
        """Apply `schedule-timeout` to the grant of a pod whose scheduling gate cannot be removed."""
        if (parked_pod := self._parked_pod(uid)) and parked_pod.state == Code.GRANTED and not parked_pod.is_refused:
            parked_pod.is_refused = True
            self._look(parked_pod)

    def hear(self, namespace: str, uid: str) -> None:
        """Look at the request of a pod, because a message names it. Any pod of the namespace can send one."""
        parked_pod = self._parked_pod(uid)
        if (
            parked_pod
            and parked_pod.namespace == namespace
            and parked_pod.state != TAKEN
            and (parked_pod.is_ready or not _asks(parked_pod))
        ):
            self._look(parked_pod)

    def look_at_all(self) -> None:
        """Look at all requests, because messages may have been lost."""
        for namespace, parked_pods in self._parked_pods.items():
            for uid in parked_pods:
                self.hear(namespace, uid)

    def _parked_pod(self, uid: str) -> _ParkedPod | None:
        return self._parked_pods[self._asks_in[uid]][uid] if uid in self._asks_in else None

    def _look(self, parked_pod: _ParkedPod) -> None:
        parked_pod.due = 0.0
        self._queue.add(parked_pod.namespace)

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if before is not None and (parked_pod := self._parked_pod(before.uid)):
            if after is None or after.uid != before.uid or not after.is_active:
                self._forget(
                    parked_pod,
                    cancels=self._is_invited(parked_pod) or parked_pod.state in {Code.QUEUED, Code.GRANTED, BOUND},
                )
            elif parked_pod.pod.is_bound and SCHEDULING_GATE not in after.gates:
                self._forget(parked_pod, cancels=not after.bound_leases)  # without grants, a user has removed the gate
            elif after.phase == "Running":
                self._forget(parked_pod, cancels=False)
            else:
                parked_pod.pod = replace(
                    after, annotations=parked_pod.pod.annotations
                )  # a later edit changes no request
                if (before.gates, before.node) != (after.gates, after.node):  # it may ask, or has a new time limit
                    self.hear(parked_pod.namespace, after.uid)
                    if parked_pod.is_ready:
                        self.ask(after.uid)
        if (
            after is not None
            and after.uid not in self._asks_in
            and (parked_pod := _parked_pod_for(after, self._cache.installation))
        ):
            self._parked_pods[parked_pod.namespace][after.uid], self._asks_in[after.uid] = (
                parked_pod,
                parked_pod.namespace,
            )
            self._queue.add(parked_pod.namespace)

    def _node_changed(self, name: str, *_: object) -> None:
        for parked_pods in self._parked_pods.values():
            for parked_pod in parked_pods.values():
                if parked_pod.pod.node == name and parked_pod.state == Code.GRANTED:
                    self._look(parked_pod)

    def _forget(self, parked_pod: _ParkedPod, *, cancels: bool) -> None:
        del self._parked_pods[parked_pod.namespace][parked_pod.pod.uid], self._asks_in[parked_pod.pod.uid]
        if cancels:
            self._left[parked_pod.namespace].append(parked_pod.request)
            self._queue.add(parked_pod.namespace)

    def _is_invited(self, parked_pod: _ParkedPod) -> bool:
        """Tell if the controller may use its own rights for a pod, whose annotations can change after admission."""
        return self._cache.invites(parked_pod.namespace, parked_pod.pod.key.namespace)

    async def _work(self, namespace: str) -> float | None:
        """Cancel, ask and send heartbeats for the pods of a namespace; return the seconds until the next of them."""
        left, parked_pods = self._left[namespace], self._parked_pods[namespace]
        for request in left[:CALLS_AT_ONCE]:
            await self._store.run(parked.cancel(request, "abandoned"))
            left.remove(request)
        now = self._now()
        asking = [parked_pod for parked_pod in parked_pods.values() if _asks(parked_pod) and parked_pod.due <= now]
        for parked_pod in sorted(asking, key=lambda parked_pod: parked_pod.order)[:CALLS_AT_ONCE]:
            await self._ask(parked_pod)
        beating = [each for each in parked_pods.values() if not _asks(each)]
        if any(each.due <= now for each in beating):
            due = [each for each in beating if each.due <= now + TOGETHER]
            for at in range(0, len(due), HEARTBEATS_AT_ONCE):
                await self._send_heartbeats(namespace, due[at : at + HEARTBEATS_AT_ONCE])
        if not parked_pods and not left:
            self._queue.forget(namespace)
            del self._left[namespace], self._parked_pods[namespace]
            return None
        due_at = 0.0 if left else min(each.due for each in parked_pods.values())
        return None if due_at == inf else max(0.0, due_at - self._now())

    async def _ask(self, parked_pod: _ParkedPod) -> None:
        """Send the request of a pod, unless another controller still keeps the pod from being scheduled."""
        if set(parked_pod.pod.gates) - {SCHEDULING_GATE}:
            parked_pod.due = inf
            return
        try:
            if not self._is_invited(parked_pod):
                raise not_shared(parked_pod.namespace, parked_pod.pod.key.namespace)
            code = await self._store.run(parked.ask(parked_pod.request))
        except NotShared as error:
            parked_pod.due = self._now() + TOGETHER
            await self._report(
                parked_pod, "AcquireFailed", f"cannot acquire {parked_pod.request.what}: {error}; {error.hint}"
            )
            return
        except Unavailable:
            raise
        except (Superseded, LeaseLost) as error:
            await self._give_up(parked_pod, error)
            return
        except KonductorError as error:
            parked_pod.due = self._now() + REFUSED
            await self._report(parked_pod, "AcquireFailed", f"cannot acquire {parked_pod.request.what}: {error}")
            return
        if code in {Code.QUEUED, Code.ABSENT}:
            parked_pod.state, parked_pod.due = Code.QUEUED, 0.0
        elif code == Code.GRANTED:
            parked_pod.state, parked_pod.due = Code.GRANTED, self._now() + TOGETHER
            self._on_news(parked_pod.pod.key)
        else:
            parked_pod.due = self._now() + SAME_HOLDER

    async def _give_up(self, parked_pod: _ParkedPod, error: KonductorError) -> None:
        """Stop asking for a pod that has lost to other work."""
        if not parked_pod.pod.is_bound:  # its own container ends with the exit code for that
            await self._store.run(parked.cancel(parked_pod.request, "abandoned"))
            parked_pod.state, parked_pod.due = TAKEN, inf
        else:
            pod = parked_pod.pod
            await self._recorder.emit(pod.key, pod.uid, SUPERSEDED, error.message, identity="gated", is_normal=True)
            if pod.can_fail:
                parked_pod.state, parked_pod.due = Code.SUPERSEDED, inf
            else:  # it asks again, as its restarted container would
                parked_pod.due = self._now() + REFUSED
        self._on_news(parked_pod.pod.key)

    async def _send_heartbeats(self, namespace: str, parked_pods: list[_ParkedPod]) -> None:
        for parked_pod in parked_pods:
            parked_pod.due = inf  # a message that arrives during the call makes it due again
        try:
            standings = await self._store.run(
                parked.heartbeat(namespace, [each.request.request for each in parked_pods])
            )
        except BaseException:
            for parked_pod in parked_pods:
                parked_pod.due = 0.0
            raise
        for parked_pod, parked_state in zip(parked_pods, standings, strict=True):
            if parked_pod.state in {BOUND, Code.SUPERSEDED}:  # only its scheduling gate is left to deal with
                parked_pod.due = inf
                continue
            look = parked_state.look_ms / SECOND if parked_state.look_ms >= 0 else HEARTBEAT
            parked_pod.due = min(parked_pod.due, self._now() + min(HEARTBEAT, look))
            await self._follow(parked_pod, parked_state)

    async def _follow(self, parked_pod: _ParkedPod, parked_state: ParkedState) -> None:
        """React to the state of a request."""
        is_gated, before = SCHEDULING_GATE in parked_pod.pod.gates, parked_pod.state
        parked_pod.state = parked_state.state
        if parked_state.state == Code.GRANTED:
            if before != Code.GRANTED:
                self._on_news(parked_pod.pod.key)
            if parked_pod.pod.node or not is_gated or parked_pod.is_refused:
                await self._limit_start(parked_pod, parked_state.age_ms)
        elif parked_state.state == Code.LOST:
            parked_pod.state, parked_pod.is_ready, parked_pod.due = Code.ABSENT, True, 0.0
        elif parked_state.state == Code.ABSENT and not is_gated:
            parked_pod.state, parked_pod.due = TAKEN, inf
        elif parked_state.state == Code.ABSENT and parked_pod.is_ready:
            parked_pod.due = 0.0
        elif parked_state.state == Code.ABSENT:
            parked_pod.due = inf
            self._on_news(parked_pod.pod.key)
        elif (
            timeout_ms := parked_pod.pod.requested.acquire_timeout_ms
        ) is not None and parked_state.age_ms >= timeout_ms:
            message = f"has waited {about(timeout_ms)} for {parked_pod.request.what}, and waits on"
            await self._report(parked_pod, "AcquireTimedOut", message)

    async def _limit_start(self, parked_pod: _ParkedPod, age_ms: int) -> None:
        """Give the permits of a pod back if it gets no node in time, or its node does not start it."""
        pod, what, waited = parked_pod.pod, parked_pod.request.what, age_ms / SECOND
        if pod.node:
            parked_pod.scheduled_at = parked_pod.scheduled_at or self._now()
            waited = self._now() - parked_pod.scheduled_at
        start = FailedStart(pod, "", 0.0, has_pulled=parked_pod.has_pulled)
        start, verdict = await judge_with_events(
            self._api, start, (), waited, is_node_ready=pod.node not in self._nodes
        )
        parked_pod.has_pulled = start.has_pulled
        if verdict.action == "give back":
            await self._store.run(parked.cancel(parked_pod.request, "unscheduled"))
            parked_pod.state, parked_pod.due = TAKEN, inf
            message = f"{verdict.cause}: {what} went to others; it queues when it starts"
            await self._report(parked_pod, "PermitsReturned", message)
            return
        parked_pod.due = min(parked_pod.due, self._now() + (verdict.left or inf))
        if not pod.node and age_ms < UNSCHEDULED:
            parked_pod.due = min(parked_pod.due, self._now() + (UNSCHEDULED - age_ms) / SECOND)
        elif not pod.node:
            timeout = about(pod.requested.schedule_timeout_ms)
            message = f"holds {what} and is not scheduled: after {timeout} the permits go to others"
            await self._report(parked_pod, "NotScheduled", message)

    async def _report(self, parked_pod: _ParkedPod, reason: str, message: str) -> None:
        if message not in parked_pod.reported:
            await self._recorder.emit(parked_pod.pod.key, parked_pod.pod.uid, reason, message)
            parked_pod.reported.add(message)

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()


def _parked_pod_for(pod: Pod, installation: str) -> _ParkedPod | None:
    """Return the asker for a pod, or None if the pod acquires nothing before it is scheduled, or has run already."""
    is_asking = SCHEDULING_GATE in pod.gates if pod.is_bound else pod.plan.custody is Custody.PARKED
    if not is_asking or pod.phase not in {"", "Pending"} or not pod.is_active:
        return None
    requested, home = pod.requested, pod.key.namespace
    try:
        hold = requested.hold_holder(pod.job, pod.job_uid)
        request = parked.request_for(
            tuple(keys_of(each.ref(home)) for each in requested.acquires),
            tuple(each.permits for each in requested.acquires),
            holder_in(pod.lock_namespace, home, hold or requested.holder_of(pod.key.name, pod.uid)),
            pod=pod.key.name,
            uid=pod.uid,
            ttl_ms=UNBOUND_TTL if pod.is_bound else requested.ttl_ms,
            priority=requested.priority,
            job=pod.stamp.for_annotations(pod.uid, is_final=pod.can_fail or not pod.is_bound),
            is_hold=bool(hold),
            role=pod.role,
            installation=installation,
        )
    except InvalidInput as error:
        log.warning("%s: cannot be scheduled: %s", pod.key, error)
        return None
    order = pod.created_ms, len(pod.version), pod.version
    return _ParkedPod(pod, request, order, is_ready=not (requested.conditions or requested.waits))


def _asks(parked_pod: _ParkedPod) -> bool:
    """Tell if Redis has no request of the pod."""
    return parked_pod.state == Code.ABSENT
