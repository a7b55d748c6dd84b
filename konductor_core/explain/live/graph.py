"""The wait graph of a namespace: leases, waits, and the last known state of each object."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from konductor_core.explain.live.caps import Cap, cap_of, lets_pass
from konductor_core.explain.live.participants import Absent, counted_as
from konductor_core.explain.live.statuses import (
    failures,
    fits,
    has_failed,
    is_superseded,
    needs_repair,
    outstanding,
    unmet,
)
from konductor_core.explain.live.waits import (
    Held,
    Participation,
    Vanished,
    Wait,
    qualified,
    sharing_pods,
    without_suffix,
)
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.failures import Failure
from konductor_core.models.gate import GateStatus
from konductor_core.models.once import OnceStatus
from konductor_core.models.permits import PermitStatus
from konductor_core.models.semaphore import SemaphoreStatus
from konductor_core.values.guests import guest_of, holder_in, split_guest
from konductor_core.values.holds import HoldEnd
from konductor_core.values.origins import Origin, Origins

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.flows.reading.gated_pods import GatedPod
    from konductor_core.flows.reading.idle import FinishedPod, SuspendedJob
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
    from konductor_core.flows.reading.obstacles import Obstacle
    from konductor_core.flows.reading.shortages import Shortage
    from konductor_core.models import Listener, Status, Waiter
    from konductor_core.models.holds import Hold
    from konductor_core.models.objects import Named
    from konductor_core.values.identity import ObjectRef

__all__ = ["WaitGraph"]


class WaitGraph:
    """Leases and waits of a namespace. Objects that are waited for but do not exist have no status."""

    def __init__(self, snapshot: NamespaceSnapshot) -> None:
        self.namespace = snapshot.namespace
        self.unread = snapshot.unread
        self.missing_controller = snapshot.missing_controller
        self.failed_waits = snapshot.failed_waits
        self.awaited_pods = snapshot.awaited_pods
        self.cluster_names = snapshot.cluster_names
        self.hosts = [WaitGraph(host) for host in snapshot.hosts]
        self._unknown_pods = snapshot.unknown_pods
        self.obstacles = {each.who: each for each in snapshot.notes.obstacles}
        self.suspended = {job.name: job for job in snapshot.notes.idle.jobs}
        self._finished = {pod.name: pod for pod in snapshot.notes.idle.pods}
        self.statuses: dict[ObjectRef, Status] = {each.ref: each for each in snapshot.statuses}
        self.now_ms = max([snapshot.notes.now_ms, *(each.now_ms for each in snapshot.statuses)])
        self.held: dict[ObjectRef, list[Held]] = {}
        self.queues: dict[ObjectRef, list[Wait]] = {}
        self.listeners: dict[ObjectRef, list[Wait]] = {}
        self.caps: dict[ObjectRef, Cap] = {}
        self.holds: list[Hold] = []
        for ref, status in self.statuses.items():
            self._add(ref, status)
        self._add_awaited(snapshot.notes)
        self._by_name: dict[str, list[Wait]] = defaultdict(list)
        self._by_request: dict[str, list[Wait]] = defaultdict(list)
        self._by_pod: dict[str, list[Wait]] = defaultdict(list)
        self._held_by: dict[str, list[Held]] = defaultdict(list)
        for wait in self.waits():
            for name in {wait.holder, wait.root}:
                self._by_name[name].append(wait)
            self._by_request[wait.request].append(wait)
            self._by_pod[wait.actor].append(wait)
        for each in self.leases():
            for name in {each.holder, each.root}:
                self._held_by[name].append(each)
        self.origins = self._origins(snapshot)
        self.jobs = {pod: origin.name for pod, origin in snapshot.origins.items() if origin.kind == "Job"}
        """The Jobs that the controller has recorded for pods. Unlike `origins`, it has no guesses."""
        self.awaits = {pod: origin.awaits for pod, origin in snapshot.origins.items() if origin.awaits}
        """What the `wait-for` of each pod names, also after its wait."""
        newest = max(snapshot.origins.values(), key=lambda origin: origin.created_ms, default=None)
        self.is_local = bool(newest and newest.is_local)
        """True for the namespace of a local run. No remedy may send its user to a cluster."""
        self.member_of = self._members()
        """The holder of each pod that shares a lease, or that waits while its Job has one."""
        self.shortages = self._standing_still(snapshot.notes.shortages)
        """What keeps each hold from going on that has a lease, lacks room, and has no pod at work."""
        self.crashed_runners = self._crashed_runners()
        """By Once that is neither running nor done: the pod whose run failed last, while that pod cannot start."""

    def _crashed_runners(self) -> dict[ObjectRef, str]:
        runners = {}
        for ref, status in self.statuses.items():
            if isinstance(status, OnceStatus) and status.phase == "Pending" and status.failed_by:
                for pod in self.origins.aliases(status.failed_by) & self.obstacles.keys():
                    runners[ref] = pod
        return runners

    def _standing_still(self, shortages: Sequence[Shortage]) -> dict[str, Shortage]:
        # With `wait-mode: schedule`, a pod is a member before it has a node.
        unscheduled = {(shortage.holder, shortage.name) for shortage in shortages}
        by_holder: dict[str, Shortage] = {}
        for shortage in shortages:
            leases = self.held_by(shortage.holder)
            members = {(held.holder, member.pod) for held in leases for member in held.lease.members}
            if leases and members <= unscheduled:
                by_holder.setdefault(shortage.holder, shortage)
        return by_holder

    def queued_behind(self, holder: str) -> list[Wait]:
        """Return the waits for a hold's locks that the holds with `shortages` block, whatever other holders do."""
        waits: list[Wait] = []
        for ref in sorted({held.ref for held in self.held_by(holder)}):
            status, is_blocked = self.statuses[ref], False
            kept = sum(held.lease.permits for held in self.held[ref] if held.holder in self.shortages)
            for wait in self.queues.get(ref, ()):
                if isinstance(status, PermitStatus) and wait.place and wait.holder != holder:
                    is_short = not fits(status, wait.place.permits, kept)
                    if is_short or is_blocked:
                        waits.append(wait)
                    is_blocked |= is_short and not lets_pass(status, wait.since_ms)
        return waits

    def _origins(self, snapshot: NamespaceSnapshot) -> Origins:
        """Join the stored origins with what participants say of themselves, and with the names of pods in hosts."""
        known = {}
        for part in self.parts():
            who, index = part.who, part.who.id.rpartition("/")[2]
            if index.isdecimal() and who.shown.endswith(f"-{index}"):  # see `participant_of`
                known[who.shown] = Origin("Job", who.shown.removesuffix(f"-{index}"), index)
            elif isinstance(who, Failure) and who.job == who.shown:
                known[who.job] = Origin("Job", who.job)
        for host in snapshot.hosts:
            for pod, origin in host.origins.items():
                home = guest_of(pod, host.namespace) or host.namespace
                known[qualified(home, pod)] = origin._replace(name=qualified(home, origin.name), arrivals=(), owners=())
        return Origins(known | snapshot.origins)

    def _names_of(self, ref: ObjectRef, who: Named) -> set[str]:
        """Return the names of a participant, and that of its Job."""
        names = counted_as(ref, [who]) | {self.origins.of(who.shown).name}
        return (names | {who.job, who.pod}) - {""} if isinstance(who, Failure) else names

    def _members(self) -> dict[str, str]:
        ends = ((each, each.end) for each in self.leases())
        jobs = {qualified(each.lease.namespace, end.ref.name): each.holder for each, end in ends if end and end.uid}
        pods = {wait.actor for wait in self.waits() if wait.pod} if jobs else set()
        waiting = {pod: jobs[name] for pod in sorted(pods) for name in self.origins.names(pod)[:2] if name in jobs}
        return waiting | {pod: each.holder for each in self.leases() for pod in each.pods}

    def is_unused_key(self, ref: ObjectRef) -> bool:
        """Tell if only the key is missing, of a keyed object that exists. Its first use will create it."""
        parent = self.statuses.get(ref.parent)
        return parent is not None and parent.spec.keyed and ref not in self.statuses

    def barrier_of(self, held: Held) -> BarrierStatus | None:
        """Return the barrier of this namespace that a hold waits for."""
        end = held.end
        status = (self.statuses.get(end.ref) or self.statuses.get(end.ref.parent)) if end else None
        if isinstance(status, BarrierStatus) and status.phase == "Waiting" and status.spec.keyed == bool(status.key):
            return status
        return None

    def records_of(self, holder: str) -> list[Hold]:
        """Return the records of a hold of this namespace, one for each lock, also those in its hosts."""
        records = []
        for graph in (self, *self.hosts) if holder else ():
            name = holder_in(graph.namespace, self.namespace, holder)
            records += [hold for hold in graph.holds if hold.holder == name]
        return records

    def interruption_of(self, failure: Failure) -> Hold | None:
        """Return the record of a lock that the hold of a failure has lost, or that another holder has had since."""
        records = self.records_of(failure.hold)
        overtaken = [hold for hold in records if hold.overtaken_by and hold.state != "superseded"]
        return next(iter(overtaken or [hold for hold in records if hold.state == "lost"]), None)

    def superseded_record(self, holder: str) -> Hold | None:
        """Return the record of a mutex at which a hold of this namespace is superseded."""
        return next((hold for hold in self.records_of(holder) if hold.state == "superseded"), None)

    def holds_with(self, name: str) -> list[Hold]:
        """Return the records in which a name is the holder, a step or a pod, except those of holds that are done."""
        records = []
        for hold in self.holds:
            guest, holder = split_guest(hold.holder)
            names = {holder, *(pod.name for pod in hold.pods), *(step.job or step.name for step in hold.steps)}
            if not hold.is_done and name in {qualified(guest, own) for own in names}:
                records.append(hold)
        return records

    def _add(self, ref: ObjectRef, status: Status) -> None:
        if isinstance(status, PermitStatus):
            self.held[ref] = [
                Held(ref, lease, any(user.uid in self._unknown_pods for user in lease.users))
                for lease in status.holders
            ]
            self.holds += status.holds
            self._queue(ref, status.waiters)
            if isinstance(status, SemaphoreStatus) and status.spec.permits and (cap := cap_of(status)):
                self.caps[ref] = Cap(status, cap)
            self._listen(ref, status.listeners if isinstance(status, OnceStatus) else ())
        else:
            self._listen(ref, getattr(status, "waiters", ()))

    def _queue(self, ref: ObjectRef, waiters: Iterable[Waiter]) -> None:
        for each in waiters:
            wait = Wait(ref, each.holder, each.pod, each.since_ms, each.request, each, each.within, each.namespace)
            self.queues.setdefault(ref, []).append(wait)

    def _listen(self, ref: ObjectRef, listeners: Iterable[Listener]) -> None:
        for each in listeners:
            guest = guest_of(each.holder, ref.namespace)
            wait = Wait(ref, each.holder, each.pod, each.since_ms, each.request, None, each.within, guest)
            self.listeners.setdefault(ref, []).append(wait)

    def _add_awaited(self, awaited: WaitNotes) -> None:
        for ref, queue in awaited.waiters.items():
            if ref not in self.statuses:  # else it was created or deleted between two reads
                self._queue(ref, queue)
        for ref, listeners in awaited.listeners.items():
            if ref not in self.statuses:
                self._listen(ref, listeners)
        for pod in awaited.gated:
            self._add_gated(pod)

    def _add_gated(self, pod: GatedPod) -> None:
        for index, condition in enumerate(pod.unmet):
            ref = condition.check.ref
            if ref.namespace != self.namespace:
                # A wait belongs to the graph of its `ref`. So this one stays here, and reads `team-b/job/migrate`.
                ref = ref._replace(kind=f"{ref.namespace}/{ref.kind}", namespace=self.namespace)
            wait = Wait(ref, pod.name, pod.name, pod.since_ms, f"{pod.name} {index}", condition=condition)
            self.listeners.setdefault(ref, []).append(wait)

    # ------------------------------------------------------------------ queries

    @property
    def awaited(self) -> set[ObjectRef]:
        """Objects that are waited for. Only they are in `queues` and `listeners`."""
        return self.queues.keys() | self.listeners.keys()

    @property
    def absent(self) -> list[ObjectRef]:
        """Objects that are waited for but do not exist."""
        return [ref for ref in self.awaited if ref not in self.statuses and not self.condition_on(ref)]

    def condition_on(self, ref: ObjectRef) -> Unmet | None:
        """Return the state of an object of which only the conditions of `wait-for` tell, such as a Job."""
        waits = self.waiting_for(ref)
        if ref in self.statuses or not waits or not all(wait.condition for wait in waits):
            return None
        return waits[0].condition

    @property
    def failed(self) -> list[ObjectRef]:
        """Objects that have failed, or have a participant that has."""
        return [ref for ref, status in self.statuses.items() if has_failed(status)]

    @property
    def superseded(self) -> list[ObjectRef]:
        """Objects that superseded work has left behind: nothing waits for them, and nothing else has failed there."""
        refs = []
        for ref, status in self.statuses.items():
            if (is_superseded(status) or has_failed(status)) and not needs_repair(status) and not self.waiting(ref):
                refs.append(ref)
        return sorted(refs)

    def failures_of(self, name: str) -> list[tuple[ObjectRef, Failure]]:
        """Return the failures of a Job, an index or a pod, each with its object."""
        found = ((ref, failure) for ref in self.failed for failure in failures(self.statuses[ref]))
        return [(ref, failure) for ref, failure in found if name in self._names_of(ref, failure)]

    def waits(self) -> list[Wait]:
        """Return all waits, those of a queue in its order."""
        return [wait for found in (self.queues, self.listeners) for each in found.values() for wait in each]

    def leases(self) -> list[Held]:
        """Return all leases."""
        return [held for each in self.held.values() for held in each]

    def waiting_for(self, ref: ObjectRef) -> list[Wait]:
        """Return the waits for an object, queued ones first."""
        return [*self.queues.get(ref, ()), *self.listeners.get(ref, ())]

    def waiting(self, ref: ObjectRef) -> int:
        """Return the number of waits for an object, including those beyond the limit and those without a name."""
        status = self.statuses.get(ref)
        counted = int(getattr(status, "waiting", 0)) + int(getattr(status, "listening", 0))
        return max(counted, len(self.waiting_for(ref)))

    def waits_of(self, holder: str) -> list[Wait]:
        """Return a holder's waits, and those of commands that it runs."""
        return self._by_name.get(holder, [])

    def waits_of_pod(self, pod: str) -> list[Wait]:
        """Return the waits of a pod, under any holder's name."""
        return self._by_pod.get(pod, [])

    def held_by(self, holder: str) -> list[Held]:
        """Return a holder's leases, and those of commands that it runs."""
        return self._held_by.get(holder, [])

    def together(self, wait: Wait) -> list[Wait]:
        """Return all waits of the request that a wait belongs to; a request may name several objects."""
        return self._by_request.get(wait.request, [wait])

    def members_of(self, held: Held) -> list[str]:
        """Return the pods that share a lease, or that wait while their Job has it."""
        return [pod for pod, holder in self.member_of.items() if holder == held.holder]

    def maybe_missing(self, barrier: BarrierStatus) -> list[str]:
        """Return the holders and waiters that may be the arrivals that a barrier misses, except its own waiters."""
        others = {wait.root for wait in self.waits()} | {held.root for held in self.leases()}
        others -= {wait.root for wait in self.waiting_for(barrier.ref)}
        for hold in self.holds:  # a hold stands for its run, which is no arrival at the barrier that ends it
            if (end := HoldEnd.of(hold.holder, self.namespace)) and end.ref.parent == barrier.ref.parent:
                others.discard(hold.holder)
        return sorted(filter(Absent(barrier, self.origins).has, others))

    def is_capped(self, wait: Wait) -> bool:
        """True if the cap of its namespace leaves too few permits for a wait."""
        return wait.ref in self.caps and wait.place is not None and self.caps[wait.ref].is_exceeded_by(wait.place)

    def is_passed(self, wait: Wait) -> bool:
        """True if other namespaces pass a wait: it is capped, or stands behind one of its namespace that is."""
        return wait.ref in self.caps and wait.place is not None and wait.place.position in self.caps[wait.ref].passed

    def ahead_of(self, wait: Wait) -> Iterator[Wait]:
        """Yield the waits before this one in its queue that it may not pass."""
        status = self.statuses.get(wait.ref)
        if wait.place is None or not isinstance(status, PermitStatus):
            return
        for earlier in self.queues[wait.ref][: wait.place.position - 1]:
            competes = earlier.namespace == wait.namespace or not self.is_passed(earlier)
            if competes and not lets_pass(status, earlier.since_ms):
                yield earlier

    def held_in(self, ref: ObjectRef, namespace: str) -> list[Held]:
        """Return the leases that a guest has of an object; without a namespace, those of the object's own."""
        return [each for each in self.held[ref] if each.lease.namespace == namespace]

    def names(self) -> dict[str, set[str]]:
        """Map each name that can be explained to its holders: a holder with or without suffix, a pod, or a Job."""
        found: dict[str, set[str]] = defaultdict(set)
        known: list[Wait | Held] = [*self.waits(), *self.leases()]
        for each in known:
            own = {each.holder, each.root, each.actor, without_suffix(each.holder), *sharing_pods(each)}
            for pod in (each.actor, *sharing_pods(each)):
                if self.origins.of(pod).kind != "Pod":
                    own.update(self.origins.names(pod))
                own.update(self.origins.owners(pod))
            for name in own - {""}:
                found[name].add(each.holder)
        return found

    def guests_called(self, name: str) -> set[str]:
        """Return the holders of guests for a name such as `team-a/load`, or `load` for those of all namespaces."""
        return {
            holder
            for known, holders in self.names().items()
            if known.startswith("@") and name in {known[1:], split_guest(known)[1]}
            for holder in holders
        }

    def refused_for(self, ref: ObjectRef) -> list[Obstacle]:
        """Return the workloads that an object needs to open or to be ready, and whose pods are refused."""
        status, named = self.statuses.get(ref), {ref.id}
        if condition := self.condition_on(ref):
            if condition.outlook != "pending":
                return []
            named.update(f"job/{job}" for job in condition.jobs)
        elif status is None or status.phase not in {"Waiting", "Idle", "Pending"}:
            return []
        elif isinstance(status, GateStatus):
            named.update(check.ref.id for check in unmet(status) if check.namespace == self.namespace)
        return [each for each in self.obstacles.values() if each.who in named or ref.parent.id in each.pending_arrivals]

    def vanished(self, held: Held) -> Vanished | None:
        """Return since when the pods of a lease are gone, if all of them are. A hold outlasts its pods."""
        moments = []
        for user in held.lease.users:
            origin = self.origins.pods.get(qualified(held.lease.namespace, user.pod))
            if origin is None or not origin.uid or not user.uid or held.is_of_unknown_pod:
                return None
            if origin.uid == user.uid:
                moments.append(origin.gone_ms)
            else:  # a later pod has its name
                moments.append(origin.created_ms if origin.created_ms > held.lease.since_ms else 0)
        return Vanished(held, max(moments)) if moments and all(moments) and not held.lease.hold else None

    def awaits_readiness(self, held: Held) -> bool:
        """Tell if a lease ends as soon as its pod is ready."""
        origin = self.origins.pods.get(held.actor)
        if origin is None or origin.uid != held.lease.uid or not origin.is_live:
            return False
        home = held.lease.namespace or held.ref.namespace
        return origin.awaits_readiness and held.ref.relative_to(home) in origin.locks

    def suspended_for(self, ref: ObjectRef) -> list[SuspendedJob]:
        """Return the suspended Jobs that have yet to arrive at a barrier or a wait group."""
        status = self.statuses.get(ref)
        if status and status.phase not in {"Waiting", "Idle"}:
            return []
        arrived = {arrival.shown for arrival in status.arrivals} if isinstance(status, BarrierStatus) else set()
        return [job for job in self.suspended.values() if ref.id in job.pending_arrivals and job.name not in arrived]

    def finished_in(self, held: Held) -> list[FinishedPod]:
        """Return the pods of a lease if the main containers of all of them have ended."""
        names = held.pods or [held.actor]
        if held.is_of_unknown_pod or not all(name in self._finished for name in names):
            return []
        return [self._finished[name] for name in names]

    def parts(self) -> Iterator[Participation]:
        """Yield the participants of barriers and wait groups: failed ones, awaited ones, and arrivals."""
        for ref, status in self.statuses.items():
            yield from (
                Participation(ref, each, has_arrived=False) for each in (*failures(status), *outstanding(status))
            )
            if isinstance(status, BarrierStatus):
                yield from (Participation(ref, each, has_arrived=True) for each in status.arrivals)

    def parts_of(self, name: str) -> list[Participation]:
        """Return the parts that a name has, one for each object. A pod has those that its Job has yet to do."""
        found: dict[ObjectRef, Participation] = {}
        origin = self.origins.of(name)
        for part in self.parts():
            names = {name} if part.has_arrived else {name, origin.work, *origin.arrivals}
            if names & self._names_of(part.ref, part.who):
                found.setdefault(part.ref, part)
        return list(found.values())

    def waits_of_outstanding(self, status: Status) -> list[Wait]:
        """Return the waits of the known participants for which a barrier or a wait group waits."""
        members = counted_as(status.ref, outstanding(status))
        return [wait for wait in self.waits() if members & self.origins.aliases(wait.holder, wait.actor)]

    def refs(self) -> list[ObjectRef]:
        """Return all objects: those with a status, and all others that are waited for."""
        return sorted({*self.statuses, *self.awaited})
