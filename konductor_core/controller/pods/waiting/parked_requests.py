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

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.controller.watches.view import Pod, View
    from konductor_core.flows.acquisition.parked import Standing
    from konductor_core.flows.acquisition.permits import AcquireRequest
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.pods.grants import BoundLease
    from konductor_core.values.identity import ObjectRef

__all__ = ["BOUND", "TAKEN", "ParkedRequests"]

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
class _Asker:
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


class ParkedRequests:
    """Asks for unscheduled pods, in the order in which they were created.

    `on_news` is called with the key of a pod that has its permits, and of one that would ask if its waits had ended.
    """

    def __init__(
        self,
        view: View,
        api: KubernetesClient,
        store: Store,
        notices: Notices,
        on_news: Callable[[ObjectRef], None],
        *,
        nodes: UnreadyNodes,
    ) -> None:
        self._view = view
        self._api = api
        self._nodes = nodes
        self._store = store
        self._notices = notices
        self._on_news = on_news
        self._askers: defaultdict[str, dict[str, _Asker]] = defaultdict(dict)
        """The pods that ask in each namespace, by their UIDs."""
        self._asks_in: dict[str, str] = {}
        """The namespace in which each pod asks, by its UID."""
        self._left: defaultdict[str, list[AcquireRequest]] = defaultdict(list)
        """Requests of pods that have ended."""
        self._queue: WorkQueue[str] = WorkQueue(
            self._work, workers=4, spacing=0.02, longest_spacing=0.05, group=str, outages=(Unavailable,)
        )
        nodes.listeners.append(self._node_changed)

    async def run(self) -> None:
        """Ask and send heartbeats until cancelled, first for the pods of the replica that was active before."""
        self._askers.clear()
        self._asks_in.clear()
        self._left.clear()
        with self._view.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def state(self, uid: str) -> str:
        """Return the state of a pod's request as of the last heartbeat; empty if it is not known yet."""
        asker = self._asker(uid)
        return asker.state if asker else ""

    def ask(self, uid: str) -> None:
        """Queue the request of a pod, because all its waits have ended."""
        if (asker := self._asker(uid)) and asker.state == Code.ABSENT:
            asker.is_ready = True
            self._look(asker)

    async def bind(self, uid: str) -> list[BoundLease]:
        """Bind the grant of a pod without a sidecar, and return its leases. Without any, the pod must keep its gate."""
        if (asker := self._asker(uid)) is None:
            return []
        request, leases = asker.request, []
        if self._is_invited(asker):
            owner = Owner(asker.pod.key.name, uid, installation=self._view.installation)
            flow = binding.bind(request.objects, request.holder, owner, asker.pod.grace_ms, request.request)
            leases = await self._store.run(flow)
        if leases:
            asker.state, asker.due = BOUND, inf
        elif asker.state in {Code.GRANTED, BOUND}:
            asker.state, asker.is_ready, asker.due = Code.ABSENT, True, self._now() + SAME_HOLDER
            self._queue.add(asker.namespace)
        return leases

    def note_refusal(self, uid: str) -> None:
        """Apply `schedule-timeout` to the grant of a pod whose scheduling gate cannot be removed."""
        if (asker := self._asker(uid)) and asker.state == Code.GRANTED and not asker.is_refused:
            asker.is_refused = True
            self._look(asker)

    def hear(self, namespace: str, uid: str) -> None:
        """Look at the request of a pod, because a message names it. Any pod of the namespace can send one."""
        asker = self._asker(uid)
        if asker and asker.namespace == namespace and asker.state != TAKEN and (asker.is_ready or not _asks(asker)):
            self._look(asker)

    def look_at_all(self) -> None:
        """Look at all requests, because messages may have been lost."""
        for namespace, askers in self._askers.items():
            for uid in askers:
                self.hear(namespace, uid)

    def _asker(self, uid: str) -> _Asker | None:
        return self._askers[self._asks_in[uid]][uid] if uid in self._asks_in else None

    def _look(self, asker: _Asker) -> None:
        asker.due = 0.0
        self._queue.add(asker.namespace)

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if before is not None and (asker := self._asker(before.uid)):
            if after is None or after.uid != before.uid or not after.is_active:
                self._forget(
                    asker, cancels=self._is_invited(asker) or asker.state in {Code.QUEUED, Code.GRANTED, BOUND}
                )
            elif asker.pod.is_bound and SCHEDULING_GATE not in after.gates:
                self._forget(asker, cancels=not after.bound_leases)  # without grants, a user has removed the gate
            elif after.phase == "Running":
                self._forget(asker, cancels=False)
            else:
                asker.pod = replace(after, annotations=asker.pod.annotations)  # a later edit changes no request
                if (before.gates, before.node) != (after.gates, after.node):  # it may ask, or has a new time limit
                    self.hear(asker.namespace, after.uid)
                    if asker.is_ready:
                        self.ask(after.uid)
        if (
            after is not None
            and after.uid not in self._asks_in
            and (asker := _asker_for(after, self._view.installation))
        ):
            self._askers[asker.namespace][after.uid], self._asks_in[after.uid] = asker, asker.namespace
            self._queue.add(asker.namespace)

    def _node_changed(self, name: str, *_: object) -> None:
        for askers in self._askers.values():
            for asker in askers.values():
                if asker.pod.node == name and asker.state == Code.GRANTED:
                    self._look(asker)

    def _forget(self, asker: _Asker, *, cancels: bool) -> None:
        del self._askers[asker.namespace][asker.pod.uid], self._asks_in[asker.pod.uid]
        if cancels:
            self._left[asker.namespace].append(asker.request)
            self._queue.add(asker.namespace)

    def _is_invited(self, asker: _Asker) -> bool:
        """Tell if the controller may use its own rights for a pod, whose annotations can change after admission."""
        return self._view.invites(asker.namespace, asker.pod.key.namespace)

    async def _work(self, namespace: str) -> float | None:
        """Cancel, ask and send heartbeats for the pods of a namespace; return the seconds until the next of them."""
        left, askers = self._left[namespace], self._askers[namespace]
        for request in left[:CALLS_AT_ONCE]:
            await self._store.run(parked.cancel(request, "abandoned"))
            left.remove(request)
        now = self._now()
        asking = [asker for asker in askers.values() if _asks(asker) and asker.due <= now]
        for asker in sorted(asking, key=lambda asker: asker.order)[:CALLS_AT_ONCE]:
            await self._ask(asker)
        beating = [each for each in askers.values() if not _asks(each)]
        if any(each.due <= now for each in beating):
            due = [each for each in beating if each.due <= now + TOGETHER]
            for at in range(0, len(due), HEARTBEATS_AT_ONCE):
                await self._send_heartbeats(namespace, due[at : at + HEARTBEATS_AT_ONCE])
        if not askers and not left:
            self._queue.forget(namespace)
            del self._left[namespace], self._askers[namespace]
            return None
        due_at = 0.0 if left else min(each.due for each in askers.values())
        return None if due_at == inf else max(0.0, due_at - self._now())

    async def _ask(self, asker: _Asker) -> None:
        """Send the request of a pod, unless another controller still keeps the pod from being scheduled."""
        if set(asker.pod.gates) - {SCHEDULING_GATE}:
            asker.due = inf
            return
        try:
            if not self._is_invited(asker):
                raise not_shared(asker.namespace, asker.pod.key.namespace)
            code = await self._store.run(parked.ask(asker.request))
        except NotShared as error:
            asker.due = self._now() + TOGETHER
            await self._report(asker, "AcquireFailed", f"cannot acquire {asker.request.what}: {error}; {error.hint}")
            return
        except Unavailable:
            raise
        except (Superseded, LeaseLost) as error:
            await self._give_up(asker, error)
            return
        except KonductorError as error:
            asker.due = self._now() + REFUSED
            await self._report(asker, "AcquireFailed", f"cannot acquire {asker.request.what}: {error}")
            return
        if code in {Code.QUEUED, Code.ABSENT}:
            asker.state, asker.due = Code.QUEUED, 0.0
        elif code == Code.GRANTED:
            asker.state, asker.due = Code.GRANTED, self._now() + TOGETHER
            self._on_news(asker.pod.key)
        else:
            asker.due = self._now() + SAME_HOLDER

    async def _give_up(self, asker: _Asker, error: KonductorError) -> None:
        """Stop asking for a pod that has lost to other work."""
        if not asker.pod.is_bound:  # its own container ends with the exit code for that
            await self._store.run(parked.cancel(asker.request, "abandoned"))
            asker.state, asker.due = TAKEN, inf
        else:
            pod = asker.pod
            await self._notices.tell(pod.key, pod.uid, SUPERSEDED, error.message, identity="gated", is_normal=True)
            if pod.can_fail:
                asker.state, asker.due = Code.SUPERSEDED, inf
            else:  # it asks again, as its restarted container would
                asker.due = self._now() + REFUSED
        self._on_news(asker.pod.key)

    async def _send_heartbeats(self, namespace: str, askers: list[_Asker]) -> None:
        for asker in askers:
            asker.due = inf  # a message that arrives during the call makes it due again
        try:
            standings = await self._store.run(parked.heartbeat(namespace, [each.request.request for each in askers]))
        except BaseException:
            for asker in askers:
                asker.due = 0.0
            raise
        for asker, standing in zip(askers, standings, strict=True):
            if asker.state in {BOUND, Code.SUPERSEDED}:  # only its scheduling gate is left to deal with
                asker.due = inf
                continue
            look = standing.look_ms / SECOND if standing.look_ms >= 0 else HEARTBEAT
            asker.due = min(asker.due, self._now() + min(HEARTBEAT, look))
            await self._follow(asker, standing)

    async def _follow(self, asker: _Asker, standing: Standing) -> None:
        """React to the state of a request."""
        is_gated, before = SCHEDULING_GATE in asker.pod.gates, asker.state
        asker.state = standing.state
        if standing.state == Code.GRANTED:
            if before != Code.GRANTED:
                self._on_news(asker.pod.key)
            if asker.pod.node or not is_gated or asker.is_refused:
                await self._limit_start(asker, standing.age_ms)
        elif standing.state == Code.LOST:
            asker.state, asker.is_ready, asker.due = Code.ABSENT, True, 0.0
        elif standing.state == Code.ABSENT and not is_gated:
            asker.state, asker.due = TAKEN, inf
        elif standing.state == Code.ABSENT and asker.is_ready:
            asker.due = 0.0
        elif standing.state == Code.ABSENT:
            asker.due = inf
            self._on_news(asker.pod.key)
        elif (timeout_ms := asker.pod.wanted.acquire_timeout_ms) is not None and standing.age_ms >= timeout_ms:
            message = f"has waited {about(timeout_ms)} for {asker.request.what}, and waits on"
            await self._report(asker, "AcquireTimedOut", message)

    async def _limit_start(self, asker: _Asker, age_ms: int) -> None:
        """Give the permits of a pod back if it gets no node in time, or its node does not start it."""
        pod, what, waited = asker.pod, asker.request.what, age_ms / SECOND
        if pod.node:
            asker.scheduled_at = asker.scheduled_at or self._now()
            waited = self._now() - asker.scheduled_at
        start = FailedStart(pod, "", 0.0, has_pulled=asker.has_pulled)
        start, verdict = await judge_with_events(
            self._api, start, (), waited, is_node_ready=pod.node not in self._nodes
        )
        asker.has_pulled = start.has_pulled
        if verdict.action == "give back":
            await self._store.run(parked.cancel(asker.request, "unscheduled"))
            asker.state, asker.due = TAKEN, inf
            message = f"{verdict.cause}: {what} went to others; it queues when it starts"
            await self._report(asker, "PermitsReturned", message)
            return
        asker.due = min(asker.due, self._now() + (verdict.left or inf))
        if not pod.node and age_ms < UNSCHEDULED:
            asker.due = min(asker.due, self._now() + (UNSCHEDULED - age_ms) / SECOND)
        elif not pod.node:
            timeout = about(pod.wanted.schedule_timeout_ms)
            message = f"holds {what} and is not scheduled: after {timeout} the permits go to others"
            await self._report(asker, "NotScheduled", message)

    async def _report(self, asker: _Asker, reason: str, message: str) -> None:
        if message not in asker.reported:
            await self._notices.tell(asker.pod.key, asker.pod.uid, reason, message)
            asker.reported.add(message)

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()


def _asker_for(pod: Pod, installation: str) -> _Asker | None:
    """Return the asker for a pod, or None if the pod acquires nothing before it is scheduled, or has run already."""
    is_asking = SCHEDULING_GATE in pod.gates if pod.is_bound else pod.plan.custody is Custody.PARKED
    if not is_asking or pod.phase not in {"", "Pending"} or not pod.is_active:
        return None
    wanted, home = pod.wanted, pod.key.namespace
    try:
        hold = wanted.hold_holder(pod.job, pod.job_uid)
        request = parked.request_for(
            tuple(keys_of(each.ref(home)) for each in wanted.acquires),
            tuple(each.permits for each in wanted.acquires),
            holder_in(pod.lock_namespace, home, hold or wanted.holder_of(pod.key.name, pod.uid)),
            pod=pod.key.name,
            uid=pod.uid,
            ttl_ms=UNBOUND_TTL if pod.is_bound else wanted.ttl_ms,
            priority=wanted.priority,
            job=pod.stamp.for_annotations(pod.uid, is_final=pod.can_fail or not pod.is_bound),
            is_hold=bool(hold),
            role=pod.role,
            installation=installation,
        )
    except InvalidInput as error:
        log.warning("%s: cannot be scheduled: %s", pod.key, error)
        return None
    order = pod.created_ms, len(pod.version), pod.version
    return _Asker(pod, request, order, is_ready=not (wanted.conditions or wanted.waits))


def _asks(asker: _Asker) -> bool:
    """Tell if Redis has no request of the pod."""
    return asker.state == Code.ABSENT
