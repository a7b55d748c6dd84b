"""Answers "who holds what, and who waits for what?" in one namespace.

A snapshot lists holders and waiters by object. `WaitGraph` turns them into `Held` and `Wait` records, adds the pods
that wait because of `wait-for`, and indexes the records by holder, pod and request. If `load` holds `mutex/db` and
`report` queues for it, then `waits_of("report")` leads to `mutex/db`, and `held` leads from there to `load`.

A *lease* is any granted lock or permit. A *hold* is a lease of a whole Job or pipeline run, whose Jobs are its *steps*.
A *guest* namespace uses the locks of a *host*, where its pod `load` is called `@team-a/load`. A *participant* is a Job,
index or pod that a barrier or wait group counts. A pod's *origin* is what the controller has recorded about it, such as
its Job. *Superseded* work was skipped or cancelled because of a mutex's `onConflict`. A *key* is one of the independent
copies of a keyed object, and a *cap* is a semaphore's `maxPerNamespace`.

A wait or lease has four names. Its `holder` is the name under which it was asked for. It is `shown` under its pod or
process if the library has generated that holder. Its `root` is the holder of the `koncli exec` inside which it runs, or
else the holder. Its `actor` is its pod or process, if that is known, or else the root.

An *obstacle* keeps a pod from being created or started. A *shortage* is the lack of a node or quota for a hold's next
pod.
"""

from collections import defaultdict
from functools import cached_property
from typing import TYPE_CHECKING

from konductor_core.explain.live.caps import Cap, cap_of, lets_pass
from konductor_core.explain.live.failed_jobs import FailedJobs
from konductor_core.explain.live.participants import Absent, counted_as
from konductor_core.explain.live.statuses import (
    failures,
    fits,
    has_failed,
    is_paused,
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
from konductor_core.values.identity import Kind
from konductor_core.values.origins import Origin, Origins
from konductor_core.values.programs import host_of, program_of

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
    from konductor_core.pods.skipped_runs import SkippedRuns
    from konductor_core.values.identity import ObjectRef

__all__ = ["WaitGraph"]


class WaitGraph:
    """Leases and waits of a namespace. Objects that are waited for but do not exist have no status."""

    def __init__(self, snapshot: NamespaceSnapshot) -> None:
        self.namespace = snapshot.namespace
        self.unread = snapshot.unread
        """The number of objects and busy keys that were not read because of the limits. 1 for an unreadable host."""
        self.missing_controller = snapshot.missing_controller
        """The namespace of the controllers if none of them leads, else empty."""
        self.failed_waits = snapshot.failed_waits
        """By pod or other waiter: the failed object that has ended its wait."""
        self.awaited_pods = snapshot.awaited_pods
        self.cluster_names = snapshot.cluster_names
        self._snapshot = snapshot
        self.hosts = [WaitGraph(host) for host in snapshot.hosts]
        self._unknown_pods = snapshot.unknown_pods
        self._ended_scripts = snapshot.ended_scripts
        self.obstacles = {obstacle.who: obstacle for obstacle in snapshot.notes.obstacles}
        """Why pods cannot start, or workloads cannot create pods, by the pod's name or the workload's `KIND/NAME`."""
        self.suspended = {job.name: job for job in snapshot.notes.idle.jobs}
        self._finished = {pod.name: pod for pod in snapshot.notes.idle.pods}
        self.statuses: dict[ObjectRef, Status] = {status.ref: status for status in snapshot.statuses}
        self.now_ms = max([snapshot.notes.now_ms, *(status.now_ms for status in snapshot.statuses)])
        self.held: dict[ObjectRef, list[Held]] = {}
        self.queues: dict[ObjectRef, list[Wait]] = {}
        """The waits for locks and permits, in the order of each object's queue."""
        self.listeners: dict[ObjectRef, list[Wait]] = {}
        """The waits that stand in no queue: for an object to open, or for a condition of `wait-for`."""
        self.caps: dict[ObjectRef, Cap] = {}
        self.holds: list[Hold] = []
        """The records of holds, one for each hold and lock. A record may outlast the hold's lease."""
        locks = [status for status in self.statuses.values() if isinstance(status, PermitStatus)]
        self._holding_processes = {lease.process for status in locks for lease in status.holders}
        for ref, status in self.statuses.items():
            self._add_status(ref, status)
        self._add_awaited(snapshot.notes)

        # Index the waits and leases by the names that the queries take.
        self._by_name: dict[str, list[Wait]] = defaultdict(list)
        self._by_request: dict[str, list[Wait]] = defaultdict(list)
        self._by_pod: dict[str, list[Wait]] = defaultdict(list)
        self._held_by: dict[str, list[Held]] = defaultdict(list)
        self._index()
        self.origins = self._origins(snapshot)
        self.jobs = {pod: origin.name for pod, origin in snapshot.origins.items() if origin.kind == "Job"}
        """The Jobs that the controller has recorded for pods. Unlike `origins`, it has no guesses."""
        self.awaits = {pod: origin.awaits for pod, origin in snapshot.origins.items() if origin.awaits}
        """What the `wait-for` of each pod names, also after its wait."""
        newest = max(snapshot.origins.values(), key=lambda origin: origin.created_ms, default=None)
        self.is_local = bool(newest and newest.is_local)
        """True for the namespace of a local run. No remedy may send its user to a cluster."""
        self.member_of = self._holders_by_member()
        """The holder of each pod that shares a lease, or that waits while its Job has one."""
        self.shortages = self._shortages_of_idle_holds(snapshot.notes.shortages)
        """By holder: the holds that have a lease but no pod at work, because their next pod finds no node or quota."""
        self.crashed_runners = self._crashed_runners()
        """For each Once that is neither running nor done: the pod whose run failed last, if that pod cannot start."""

    @cached_property
    def failed_jobs(self) -> FailedJobs:
        """The Jobs that have failed, and the waits in which they did."""
        return FailedJobs(self._snapshot, self.defined, self.is_closed)

    @property
    def skipped_runs(self) -> tuple[SkippedRuns, ...]:
        """The runs that CronJobs with `concurrencyPolicy: Forbid` have skipped, if the cluster was read."""
        return self._snapshot.skipped_runs

    @cached_property
    def denied_pods(self) -> list[Obstacle]:
        """The obstacles of the gated pods whose request is refused."""
        return [obstacle for obstacle in self.obstacles.values() if obstacle.denial]

    @cached_property
    def unfinished_work(self) -> dict[str, Origin]:
        """The origins of the live pods, and of the last pod of each Job that may yet try again, by the pod's name."""
        live_pods = {pod: origin for pod, origin in self.origins.pods.items() if origin.is_live}
        return live_pods | {job.pod: job.origin for job in self.failed_jobs.between_tries()}

    @cached_property
    def _work_by_target(self) -> dict[str, list[str]]:
        """The names of the `unfinished_work` in their order, by the barrier or wait group at which it will arrive."""
        names_by_target = defaultdict(set)
        for origin in self.unfinished_work.values():
            for target in origin.arrives_at:
                # The key in a target may only be the pod's run, which an object without keys ignores.
                kind_and_name = "/".join(target.split("/")[:2])
                names_by_target[target].add(origin.work)
                names_by_target[kind_and_name].add(origin.work)
        return {target: sorted(names) for target, names in names_by_target.items()}

    def _crashed_runners(self) -> dict[ObjectRef, str]:
        runners = {}
        for ref, status in self.statuses.items():
            if isinstance(status, OnceStatus) and status.phase == "Pending" and status.failed_by:
                for pod in self.origins.aliases(status.failed_by) & self.obstacles.keys():
                    runners[ref] = pod
        return runners

    def _shortages_of_idle_holds(self, shortages: Sequence[Shortage]) -> dict[str, Shortage]:
        """Return the first shortage of each hold that has a lease, and no member with a node."""
        # With `wait-mode: schedule`, a pod joins the lease before it has a node. Such a member does no work yet.
        unscheduled = {(shortage.holder, shortage.name) for shortage in shortages}
        by_holder: dict[str, Shortage] = {}
        for shortage in shortages:
            leases = self.held_by(shortage.holder)
            members = {(held.holder, member.pod) for held in leases for member in held.lease.members}
            if leases and members <= unscheduled:
                by_holder.setdefault(shortage.holder, shortage)
        return by_holder

    def queued_behind(self, holder: str) -> list[Wait]:
        """Return the waits for a hold's locks that stay blocked as long as the holds in `shortages` do not release."""
        waits: list[Wait] = []
        for ref in sorted({held.ref for held in self.held_by(holder)}):
            status = self.statuses[ref]
            is_queue_blocked = False  # whether a blocked waiter that nobody may pass is ahead
            kept_permits = sum(held.lease.permits for held in self.held[ref] if held.holder in self.shortages)
            for wait in self.queues.get(ref, ()):
                if isinstance(status, PermitStatus) and wait.place and wait.holder != holder:
                    is_short = not fits(status, wait.place.permits, kept_permits)
                    if is_short or is_queue_blocked:
                        waits.append(wait)
                    is_queue_blocked |= is_short and not lets_pass(status, wait.since_ms)
        return waits

    def _origins(self, snapshot: NamespaceSnapshot) -> Origins:
        """Return the recorded origins, with those that the names of participants imply, and those that hosts have."""
        known = {}
        for part in self.parts():
            participant = part.who
            _, _, index = participant.id.rpartition("/")
            if index.isdecimal() and participant.shown.endswith(f"-{index}"):  # see `participant_of`
                known[participant.shown] = Origin("Job", participant.shown.removesuffix(f"-{index}"), index)
            elif isinstance(participant, Failure) and participant.job == participant.shown:
                known[participant.job] = Origin("Job", participant.job)
        for host in snapshot.hosts:
            for pod, origin in host.origins.items():
                home = guest_of(pod, host.namespace) or host.namespace
                known[qualified(home, pod)] = origin._replace(name=qualified(home, origin.name), arrivals=(), owners=())
        return Origins(known | snapshot.origins)

    def _names_of(self, ref: ObjectRef, who: Named) -> set[str]:
        """Return the names of a participant, and that of its Job or process."""
        names = counted_as(ref, [who]) | {self.origins.of(who.shown).name, program_of(who.shown)}
        return (names | {who.job, who.pod}) - {""} if isinstance(who, Failure) else names

    def _holders_by_member(self) -> dict[str, str]:
        """Return the holder of each pod that shares a lease, or that waits while its Job has a hold."""
        holder_by_job = {}
        for held in self.leases():
            end = held.end
            if end and end.uid:  # only a hold that a Job ends has a UID
                holder_by_job[qualified(held.lease.namespace, end.ref.name)] = held.holder
        holder_by_pod = {}
        if holder_by_job:
            for pod in sorted({wait.actor for wait in self.waits() if wait.pod}):
                for name in self.origins.names(pod)[:2]:  # its index's and its Job's, but not its CronJob's
                    if name in holder_by_job:
                        holder_by_pod[pod] = holder_by_job[name]
        return holder_by_pod | {pod: held.holder for held in self.leases() for pod in held.pods}

    def is_unused_key(self, ref: ObjectRef) -> bool:
        """Return whether `ref` is a key that nothing has used yet, of a keyed object that exists.

        The first use of such a key creates it.
        """
        parent = self.statuses.get(ref.parent)
        return parent is not None and parent.spec.keyed and ref not in self.statuses

    def defined(self, ref: ObjectRef) -> ObjectRef | None:
        """Return the object or key that a pod means, whose run is in `ref` as the key. None if the object is missing.

        The run counts only if the object is keyed.
        """
        if ref in self.statuses or self.is_unused_key(ref):
            return ref
        return ref.parent if ref.parent in self.statuses else None

    def is_closed(self, ref: ObjectRef) -> bool:
        """Return whether a new wait for an object would block. That includes an object that does not exist."""
        status = self.statuses.get(ref)
        if status is None:
            return True
        if status.spec.keyed and not ref.key:  # only its keys can be waited for
            return False
        if isinstance(status, PermitStatus) and ref.kind != Kind.ONCE:
            return is_paused(status) or not fits(status, 1)
        return status.phase not in {"Open", "Done"}

    def work_due_at(self, ref: ObjectRef) -> list[str]:
        """Return the Jobs, indexes and pods that will arrive at an object, even if it cannot list them yet."""
        return self._work_by_target.get(ref.id, [])

    def barrier_of(self, held: Held) -> BarrierStatus | None:
        """Return the barrier that ends a hold, if that barrier is of this namespace and still waiting."""
        end = held.end
        if not end:
            return None
        # The name of a hold may have its run as a key, although the barrier is not keyed.
        status = self.statuses.get(end.ref) or self.statuses.get(end.ref.parent)
        if isinstance(status, BarrierStatus) and status.phase == "Waiting" and status.spec.keyed == bool(status.key):
            return status
        return None

    def records_of(self, holder: str) -> list[Hold]:
        """Return the records of a hold of this namespace, one for each lock, also those in its hosts."""
        if not holder:
            return []
        records = []
        for graph in (self, *self.hosts):
            name = holder_in(graph.namespace, self.namespace, holder)
            records += [hold for hold in graph.holds if hold.holder == name]
        return records

    def interruption_of(self, failure: Failure) -> Hold | None:
        """Return the record of a lock that a failed step's hold has lost, or that another holder has had in between."""
        records = self.records_of(failure.hold)
        overtaken = [hold for hold in records if hold.overtaken_by and hold.state != "superseded"]
        if overtaken:
            return overtaken[0]
        return next((hold for hold in records if hold.state == "lost"), None)

    def superseded_record(self, holder: str) -> Hold | None:
        """Return the record of a mutex at which a hold of this namespace is superseded."""
        return next((hold for hold in self.records_of(holder) if hold.state == "superseded"), None)

    def holds_with(self, name: str) -> list[Hold]:
        """Return the records of unfinished holds that have this name as their holder, a step or a pod."""
        records = []
        for hold in self.holds:
            guest, holder = split_guest(hold.holder)
            names = {holder, *(pod.name for pod in hold.pods), *(step.job or step.name for step in hold.steps)}
            if not hold.is_done and name in {qualified(guest, own) for own in names}:
                records.append(hold)
        return records

    def _index(self) -> None:
        for wait in self.waits():
            for name in {wait.holder, wait.shown, wait.actor if wait.process else wait.root}:
                self._by_name[name].append(wait)
            self._by_request[wait.request].append(wait)
            self._by_pod[wait.actor].append(wait)
        for held in self.leases():
            for name in {held.holder, held.shown, held.root}:
                self._held_by[name].append(held)

    def _add_status(self, ref: ObjectRef, status: Status) -> None:
        """Record the leases, waits and cap that one object's status lists."""
        if isinstance(status, PermitStatus):
            self.held[ref] = [
                Held(
                    ref,
                    lease,
                    any(user.uid in self._unknown_pods for user in lease.users),
                    self._ended_scripts.get((ref, lease.holder), ""),
                )
                for lease in status.holders
            ]
            self.holds += status.holds
            self._add_waiters(ref, status.waiters)
            if isinstance(status, SemaphoreStatus) and status.spec.permits and (cap := cap_of(status)):
                self.caps[ref] = Cap(status, cap)
            self._add_listeners(ref, status.listeners if isinstance(status, OnceStatus) else ())
        else:
            self._add_listeners(ref, getattr(status, "waiters", ()))

    def _add_waiters(self, ref: ObjectRef, waiters: Iterable[Waiter]) -> None:
        for waiter in waiters:
            wait = Wait(
                ref,
                waiter.holder,
                waiter.pod,
                waiter.since_ms,
                waiter.request,
                place=waiter,
                within=waiter.within,
                namespace=waiter.namespace,
                process=waiter.process,
            )
            self.queues.setdefault(ref, []).append(wait)

    def _add_listeners(self, ref: ObjectRef, listeners: Iterable[Listener]) -> None:
        for listener in listeners:
            wait = Wait(
                ref,
                listener.holder,
                listener.pod,
                listener.since_ms,
                listener.request,
                within=listener.within,
                namespace=guest_of(listener.holder, ref.namespace),
                # Threads that wait under their own arrival IDs stay separate actors, unless their process has a lock.
                process=listener.process if listener.process in self._holding_processes else "",
            )
            self.listeners.setdefault(ref, []).append(wait)

    def _add_awaited(self, awaited: WaitNotes) -> None:
        """Add the waits that no status lists: those for objects that do not exist, and those of `wait-for`."""
        for ref, queue in awaited.waiters.items():
            # An object that was created or deleted between two reads is in both. Its status counts then.
            if ref not in self.statuses:
                self._add_waiters(ref, queue)
        for ref, listeners in awaited.listeners.items():
            if ref not in self.statuses:
                self._add_listeners(ref, listeners)
        for pod in awaited.gated:
            self._add_gated(pod)

    def _add_gated(self, pod: GatedPod) -> None:
        """Add a wait for each unmet condition in a pod's `wait-for`."""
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
        """The objects that are waited for."""
        return self.queues.keys() | self.listeners.keys()

    @property
    def absent(self) -> list[ObjectRef]:
        """Objects that are waited for but do not exist."""
        return [ref for ref in self.awaited if ref not in self.statuses and not self.conditions_on(ref)]

    def conditions_on(self, ref: ObjectRef) -> list[Unmet]:
        """Return the unmet conditions on an object that has no status, and that only `wait-for` names, such as a Job.

        They differ between pods: in each run, one selector means other Jobs.
        """
        waits = self.waiting_for(ref)
        conditions = [wait.condition for wait in waits if wait.condition]
        return [] if ref in self.statuses or len(conditions) < len(waits) else [*dict.fromkeys(conditions)]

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
        """Return the failures of a Job, an index or a pod, each with the barrier or wait group that reports it."""
        reports = ((ref, failure) for ref in self.failed for failure in failures(self.statuses[ref]))
        return [(ref, failure) for ref, failure in reports if name in self._names_of(ref, failure)]

    def waits(self) -> list[Wait]:
        """Return all waits, those of a queue in its order."""
        return [wait for waits in (*self.queues.values(), *self.listeners.values()) for wait in waits]

    def leases(self) -> list[Held]:
        """Return all leases."""
        return [held for leases in self.held.values() for held in leases]

    def waiting_for(self, ref: ObjectRef) -> list[Wait]:
        """Return the waits for an object, queued ones first."""
        return [*self.queues.get(ref, ()), *self.listeners.get(ref, ())]

    def waiting(self, ref: ObjectRef) -> int:
        """Return the number of waits for an object, including those beyond the limit and those without a name."""
        status = self.statuses.get(ref)
        counted = int(getattr(status, "waiting", 0)) + int(getattr(status, "listening", 0))
        return max(counted, len(self.waiting_for(ref)))

    def waits_of(self, holder: str) -> list[Wait]:
        """Return a holder's waits, and those of the commands that it runs through `koncli exec`."""
        return self._by_name.get(holder, [])

    def waits_of_pod(self, pod: str) -> list[Wait]:
        """Return the waits of a pod, under any holder's name."""
        return self._by_pod.get(pod, [])

    def held_by(self, holder: str) -> list[Held]:
        """Return a holder's leases, and those of the commands that it runs through `koncli exec`."""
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
        # Leave out the holds that this barrier ends: their steps arrive there, but the hold itself never does.
        for hold in self.holds:
            if (end := HoldEnd.of(hold.holder, self.namespace)) and end.ref.parent == barrier.ref.parent:
                others.discard(hold.holder)
        return sorted(filter(Absent(barrier, self.origins).has, others))

    def is_capped(self, wait: Wait) -> bool:
        """Return whether the cap of the waiter's namespace leaves too few permits for a wait."""
        return wait.ref in self.caps and wait.place is not None and self.caps[wait.ref].is_exceeded_by(wait.place)

    def is_passed(self, wait: Wait) -> bool:
        """Return whether other namespaces overtake a wait: it is capped, or behind a capped one of its namespace."""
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
        """Return the leases that one namespace has of an object. `namespace` is a guest, or "" for the object's own."""
        return [held for held in self.held[ref] if held.lease.namespace == namespace]

    def names(self) -> dict[str, set[str]]:
        """Map each name that can be explained to its holders as they are `shown`.

        The names are those of holders with or without suffix, processes and their hosts, pods, and Jobs.
        """
        holders_by_name: dict[str, set[str]] = defaultdict(set)
        entries: list[Wait | Held] = [*self.waits(), *self.leases()]
        for entry in entries:
            own_names = {entry.holder, entry.root, entry.actor, without_suffix(entry.holder), *sharing_pods(entry)}
            own_names.update((entry.shown, host_of(entry.shown)))
            for pod in (entry.actor, *sharing_pods(entry)):
                if self.origins.of(pod).kind != "Pod":
                    own_names.update(self.origins.names(pod))
                own_names.update(self.origins.owners(pod))
            for name in own_names - {""}:
                holders_by_name[name].add(entry.shown)
        return holders_by_name

    def shown(self, holder: str) -> str:
        """Return the name under which a present or past holder is shown: see `program_of`."""
        entries: list[Wait | Held] = [*self.held_by(holder)[:1], *self.waits_of(holder)[:1]]
        own_names = (entry.shown for entry in entries if entry.holder == holder)
        return next(own_names, program_of(holder, self.origins.pods))

    def guests_called(self, name: str) -> set[str]:
        """Return the holders of guests for a name such as `team-a/load`, or `load` for those of all namespaces."""
        matches: set[str] = set()
        for full_name, holders in self.names().items():
            if full_name.startswith("@"):
                _, own_name = split_guest(full_name)
                if name in {full_name.removeprefix("@"), own_name}:
                    matches |= holders
        return matches

    def refused_for(self, ref: ObjectRef, condition: Unmet | None = None) -> list[Obstacle]:
        """Return the obstacles of the workloads that an object needs to open, or to meet a pod's `condition`."""
        status = self.statuses.get(ref)
        needed_ids = {ref.id}
        if condition and status is None:
            if condition.outlook != "pending":  # the object is absent or has failed, so more pods would not help
                return []
            needed_ids.update(f"job/{job}" for job in condition.jobs)
        elif status is None or status.phase not in {"Waiting", "Idle", "Pending"}:
            return []
        elif isinstance(status, GateStatus):
            needed_ids.update(check.ref.id for check in unmet(status) if check.namespace == self.namespace)
        return [
            obstacle
            for obstacle in self.obstacles.values()
            if obstacle.who in needed_ids or ref.parent.id in obstacle.pending_arrivals
        ]

    def denied_at(self, ref: ObjectRef) -> list[Obstacle]:
        """Return the gated pods whose refused request names an object, or one of its keys."""
        return [
            obstacle
            for obstacle in self.denied_pods
            if obstacle.denial and any(f"{name}/".startswith(f"{ref.id}/") for name in obstacle.denial.objects)
        ]

    def vanished(self, held: Held) -> Vanished | None:
        """Return since when the pods of a lease are gone, if all are. None for a hold, which outlasts its pods."""
        gone_times_ms = []
        for user in held.lease.users:
            origin = self.origins.pods.get(qualified(held.lease.namespace, user.pod))
            if origin is None or not origin.uid or not user.uid or held.is_of_unknown_pod:
                return None
            if origin.uid == user.uid:
                gone_times_ms.append(origin.gone_ms)
            else:  # another pod has the name, and has replaced the holder if it is newer; 0 means "not known"
                gone_times_ms.append(origin.created_ms if origin.created_ms > held.lease.since_ms else 0)
        are_all_gone = bool(gone_times_ms) and all(gone_times_ms)
        return Vanished(held, max(gone_times_ms)) if are_all_gone and not held.lease.hold else None

    def awaits_readiness(self, held: Held) -> bool:
        """Return whether a lease ends as soon as its pod is ready."""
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
                Participation(ref, participant, has_arrived=False)
                for participant in (*failures(status), *outstanding(status))
            )
            if isinstance(status, BarrierStatus):
                yield from (Participation(ref, participant, has_arrived=True) for participant in status.arrivals)

    def parts_of(self, name: str) -> list[Participation]:
        """Return the barriers and wait groups at which a name is a participant, with one entry for each object.

        A pod also matches a missing or failed participant that has its Job's name or its arrival ID.
        """
        part_by_object: dict[ObjectRef, Participation] = {}
        origin = self.origins.of(name)
        for part in self.parts():
            names = {name} if part.has_arrived else {name, origin.work, *origin.arrivals}
            if names & self._names_of(part.ref, part.who):
                part_by_object.setdefault(part.ref, part)
        return list(part_by_object.values())

    def waits_of_outstanding(self, status: Status) -> list[Wait]:
        """Return the waits of the known participants for which a barrier or a wait group waits."""
        members = counted_as(status.ref, outstanding(status))
        return [wait for wait in self.waits() if members & self.origins.aliases(wait.holder, wait.actor)]

    def refs(self) -> list[ObjectRef]:
        """Return all objects: those with a status, and all others that are waited for."""
        return sorted({*self.statuses, *self.awaited})
