"""Answers "which waits can never end, because the waiters block each other?" for one namespace.

The method is graph reduction. An *actor* is a program that holds or waits. An actor that waits for nothing is assumed
to finish, and to release what it holds. A waiter proceeds if that frees enough permits, and no deadlocked waiter is
ahead of it in the queue. It then releases its own locks, and so on. The actors that remain are deadlocked.

For example, `a` holds `mutex/x` and waits for `semaphore/s`, while `b` holds a permit of `s` and waits for `x`. If `s`
has one permit, neither can proceed. If it has a second one, whose holder waits for nothing, `a` gets that permit, and
both proceed. A search for cycles would report both cases.

A deadlock of leases and places in queues is *certain*. It is only *likely* if it rests on one of these assumptions:

- A pod is one program, and so are the pods that share a lease, and the threads of a process outside pods.
- A waiter is the arrival that a barrier misses, or the wait group's member of the same name.
- A *hold*, which is a lock that a pipeline keeps until a barrier opens, counts as a waiter at that barrier.
- Nothing but the waiting pods could free a ResourceQuota or a node.

A *lease* is any granted lock or permit. A *latch* is an object that opens, such as a barrier or a gate. A *cap* is a
semaphore's `maxPerNamespace`.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final, Literal

from konductor_core.explain.live.caps import lets_pass
from konductor_core.explain.live.participants import Absent
from konductor_core.explain.live.statuses import fits, unmet
from konductor_core.explain.live.waits import Wait, waiting_program
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.gate import GateStatus
from konductor_core.models.permits import PermitStatus
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Held
    from konductor_core.flows.reading.shortages import Shortage
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "PENDING_STATES",
    "Deadlock",
    "Step",
    "cycle_from",
    "find_deadlock",
    "find_deadlocks",
    "quota_deadlocks",
    "room_deadlocks",
]

WAITS_CHECKED: Final = 50
"""The most waits or deadlocked actors from which a cycle is searched."""

PENDING_STATES: Final = {"Ready", "Available", "Unlocked", "Done", "Open"}
"""States of a gate's condition that a deadlock can prevent. The others may be reached at any time."""


How = Literal["holds", "ahead", "missing", "member", "quota", "room"]
"""What a blocker does: it `holds` the lock, is `ahead` in the queue, is `missing` at the barrier, is a `member` of the
wait group, is a Job that lacks the `quota` for its pods, or is a hold that lacks `room`."""


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a deadlock."""

    wait: Wait
    """The wait that is blocked."""
    blocker: str
    """The actor that blocks it."""
    how: How
    """The way in which it is blocked."""
    ref: ObjectRef
    """The object at which it is blocked: the one waited for, or one that an awaited gate depends on."""
    held: Held | None = None
    """The blocker's lease, if that is what blocks."""
    detail: str = ""
    """The refusal of a quota."""
    at_cap: bool = False
    """True if the waiter and the blocker are of one namespace, which has used up its `maxPerNamespace`."""
    shortage: Shortage | None = None
    """Set if the blocker is a hold, and the waiter takes up the node or quota that the hold's next pod needs."""


@dataclass(frozen=True, slots=True)
class Deadlock:
    """A cycle of waits."""

    steps: tuple[Step, ...]
    """The steps of the cycle."""
    certain: bool
    """False for a likely deadlock, which rests on an assumption."""
    inside: bool
    """True if the actor asked about is part of the cycle, and comes first; else it waits behind the cycle."""

    def waiter(self, step: Step) -> str:
        """Return the name of a step's waiter. A program stands for its request, whose own name no other step has."""
        return step.wait.root if self.certain else waiting_program(step.wait)


def find_deadlock(graph: WaitGraph, asked: Iterable[Wait]) -> Deadlock | None:
    """Return a deadlock that one of these waits is part of or stands behind. A certain one is preferred."""
    waits = list(dict.fromkeys(asked))[:WAITS_CHECKED]
    for certain in (True, False):
        reduction = Reduction(graph, certain=certain)
        deadlock_ahead = None
        for actor in dict.fromkeys(reduction.actor(wait) for wait in waits):
            if cycle := reduction.cycle(actor):
                deadlock_ahead = deadlock_ahead or Deadlock(cycle, certain, inside=False)
                if reduction.actor(cycle[0].wait) == actor:
                    return Deadlock(cycle, certain, inside=True)
        if deadlock_ahead:
            return deadlock_ahead
    return next(iter(quota_deadlocks(graph, waits)), None)


def find_deadlocks(graph: WaitGraph) -> list[Deadlock]:
    """Return the deadlocks of a namespace, certain ones first. Each wait is part of one at most."""
    deadlocks: list[Deadlock] = []
    reported_waits: set[Wait] = set()
    for certain in (True, False):
        reduction = Reduction(graph, certain=certain)
        for actor in reduction.deadlocked[:WAITS_CHECKED]:
            steps = reduction.cycle(actor)
            if steps and reported_waits.isdisjoint(step.wait for step in steps):
                reported_waits |= {step.wait for step in steps}
                deadlocks.append(Deadlock(steps, certain, inside=True))
    deadlocks += [deadlock for deadlock in room_deadlocks(graph) if deadlock.steps[0].wait not in reported_waits]
    return deadlocks + quota_deadlocks(graph, [wait for wait in graph.waits() if wait not in reported_waits])


def room_deadlocks(graph: WaitGraph) -> list[Deadlock]:
    """Return a deadlock for each hold whose next pod needs the node or the quota that a waiter for its lock has."""
    deadlocks = []
    for holder, shortage in graph.shortages.items():
        occupants = {occupant.holder for occupant in shortage.occupants}
        if waits := [wait for wait in graph.queued_behind(holder) if wait.holder in occupants]:
            step = Step(waits[0], holder, "room", waits[0].ref, shortage=shortage)
            deadlocks.append(Deadlock((step,), certain=False, inside=True))
    return deadlocks


def quota_deadlocks(graph: WaitGraph, waits: Iterable[Wait]) -> list[Deadlock]:
    """Return a deadlock for each Job that cannot create its pods, because pods that wait for it fill the quota."""
    if not graph.obstacles:
        return []
    # Waiters of other namespaces, which have a `namespace`, do not use this one's quota.
    waiting_pods = {wait.pod for wait in graph.waits() if not wait.namespace}
    own_waits = [wait for wait in waits if wait.pod and not wait.namespace]
    first_waits = {(wait.ref, wait.condition): wait for wait in reversed(own_waits)}
    deadlock_by_job: dict[str, Deadlock] = {}
    for wait in first_waits.values():
        status = graph.statuses.get(wait.ref)
        gate_targets = [check.ref for check in unmet(status)] if isinstance(status, GateStatus) else []
        for ref in (wait.ref, *gate_targets):
            for refusal in graph.refused_for(ref, wait.condition if ref == wait.ref else None):
                pods_using_quota = refusal.others
                if refusal.is_quota and waiting_pods.issuperset(pods_using_quota):
                    step = Step(wait, refusal.who, "quota", ref, detail=refusal.text)
                    deadlock_by_job.setdefault(refusal.who, Deadlock((step,), certain=False, inside=True))
    return [*deadlock_by_job.values()]


class Reduction:
    """Reduces a wait graph when it is created. `deadlocked` and `cycle` then give the result.

    With `certain`, the actors are holders. Otherwise they are pods and processes, and the assumptions of a likely
    deadlock apply.
    """

    def __init__(self, graph: WaitGraph, *, certain: bool) -> None:
        self.graph = graph
        self.certain = certain
        self._waits: dict[str, list[Wait]] = defaultdict(list)
        """The waits of each actor."""
        self._hold_waits = {
            Wait(barrier.ref, held.holder, "", 0, f"hold {held.holder}")
            for held in graph.leases()
            if not certain and (barrier := graph.barrier_of(held))
        }
        """An invented wait for each hold, at the barrier that ends the hold."""
        for wait in (*graph.waits(), *sorted(self._hold_waits, key=lambda hold: hold.holder)):
            self._waits[self.actor(wait)].append(wait)
        self._ending_waits: set[tuple[ObjectRef, str]] = set()
        """The object and the request ID of each wait that is known to end."""
        self._missing_cache: dict[tuple[ObjectRef, ObjectRef, bool], list[Wait]] = {}
        self._behind_gates_cache: dict[ObjectRef, list[ObjectRef]] = {}
        self._steps_cache: dict[str, list[Step]] = {}
        self._deadlocked = set(self._waits)
        """The actors that are not known to proceed. At first, these are all that wait."""
        self._queues_to_serve: list[ObjectRef] = []
        self._queues_by_holder: dict[str, list[ObjectRef]] = defaultdict(list)
        """By actor: the objects that it holds and that have a queue. They are served again once the actor proceeds."""
        for held in graph.leases():
            if held.ref in graph.queues:
                self._queues_by_holder[self.actor(held)].append(held.ref)
        while self._reduce():
            pass

    def actor(self, each: Wait | Held) -> str:
        """Return the actor that waits or holds."""
        return each.root if self.certain else self.graph.member_of.get(each.actor, each.actor)

    @property
    def deadlocked(self) -> list[str]:
        """The deadlocked actors, in the order of their waits."""
        return [actor for actor in self._waits if actor in self._deadlocked]

    # ------------------------------------------------------------------ the reduction

    def _reduce(self) -> bool:
        """Remove the actors that can proceed now from the deadlocked ones. Return whether there were any."""
        before = len(self._deadlocked)
        self._queues_to_serve = [*self.graph.queues]
        while self._queues_to_serve:
            self._serve(self._queues_to_serve.pop())
        for listeners in (*self.graph.listeners.values(), self._hold_waits):
            for wait in listeners:
                if not self._will_end(wait) and not any(self._latch_blockers(wait)):
                    self._mark_ending(wait)
        return len(self._deadlocked) < before

    def _will_end(self, wait: Wait) -> bool:
        return (wait.ref, wait.request) in self._ending_waits

    def _mark_ending(self, wait: Wait) -> None:
        """Record that a wait will end. If that is true of all waits of its actor, the actor proceeds and releases."""
        self._ending_waits.add((wait.ref, wait.request))
        actor = self.actor(wait)
        if all(map(self._will_end, self._waits[actor])):
            self._deadlocked.discard(actor)
            self._queues_to_serve += self._queues_by_holder.pop(actor, ())

    def _serve(self, ref: ObjectRef) -> None:
        """Simulate the grants along a queue, up to the first deadlocked waiter that no other may pass."""
        status = self.graph.statuses.get(ref)
        if not isinstance(status, PermitStatus):  # the object does not exist, so no actor blocks its waiters
            for wait in self.graph.queues[ref]:
                self._mark_ending(wait)
            return

        # Count the permits that deadlocked actors keep. All others will be released.
        permits_by_actor: dict[str, int] = defaultdict(int)
        kept_by_namespace: Counter[str] = Counter()
        for held in self.graph.held[ref]:
            permits_by_actor[self.actor(held)] += held.lease.permits
            kept_by_namespace[held.lease.namespace] += held.lease.permits if self.actor(held) in self._deadlocked else 0
        kept = kept_by_namespace.total()

        stopped_namespaces: set[str] = set()  # each has a deadlocked waiter that only other namespaces may pass
        for wait in self.graph.queues[ref]:
            actor = self.actor(wait)
            if actor not in self._deadlocked or wait.namespace in stopped_namespaces:
                continue
            own_permits = permits_by_actor[actor]  # an actor does not count as its own blocker
            kept_in_namespace = kept_by_namespace[wait.namespace] - own_permits
            if not _is_short(wait, status, kept - own_permits) and not self._is_at_cap(wait, kept_in_namespace):
                self._mark_ending(wait)
            if actor not in self._deadlocked:  # that was its last wait, so it will release its permits
                kept -= own_permits
                kept_by_namespace[wait.namespace] -= own_permits
            elif not lets_pass(status, wait.since_ms):
                # This waiter stays deadlocked, and blocks all that queue behind it. If its cap keeps it back, it blocks
                # only the waiters of its own namespace.
                if not self.graph.is_passed(wait):
                    return
                stopped_namespaces.add(wait.namespace)

    def _is_at_cap(self, wait: Wait, kept: int) -> bool:
        """Return whether `maxPerNamespace` blocks a wait, if deadlocked actors of its namespace keep `kept` permits."""
        cap = self.graph.caps.get(wait.ref)
        if cap is None or wait.place is None:
            return False
        return cap.permits - kept < wait.place.permits <= cap.permits  # a request above the cap is no deadlock

    # ------------------------------------------------------------------ what blocks a wait

    def blockers(self, wait: Wait) -> list[Step]:
        """Return a step for each deadlocked actor that blocks a wait: holders, and the first waiter ahead of it."""
        status = self.graph.statuses.get(wait.ref)
        if wait.place is None or not isinstance(status, PermitStatus):
            return list(self._latch_blockers(wait))
        holders = self._blocking_holders(wait, wait.ref)
        same_namespace = [step for step in holders if step.held and step.held.lease.namespace == wait.namespace]
        if self._is_at_cap(wait, _held_permits(same_namespace)):
            holders = [replace(step, at_cap=True) for step in same_namespace]
        elif not _is_short(wait, status, _held_permits(holders)):
            holders = []
        for earlier in self.graph.ahead_of(wait):
            if self.actor(earlier) in self._deadlocked:
                return [*holders, Step(wait, self.actor(earlier), "ahead", wait.ref)]
        return holders

    def _blocks(self, wait: Wait, actor: str) -> bool:
        """Return whether an actor is deadlocked, and is not the one that waits."""
        return actor in self._deadlocked and actor != self.actor(wait)

    def _blocking_holders(self, wait: Wait, ref: ObjectRef) -> list[Step]:
        """Return a step for each lease of `ref` that another, deadlocked actor holds."""
        return [
            Step(wait, self.actor(held), "holds", ref, held)
            for held in self.graph.held[ref]
            if self._blocks(wait, self.actor(held))
        ]

    def _latch_blockers(self, wait: Wait) -> Iterator[Step]:
        """Yield a step for each deadlocked actor that keeps an object from opening, for a wait that is in no queue."""
        if wait.condition and wait.condition.check.state not in PENDING_STATES:
            return
        for ref in self._behind_gates(wait.ref):
            status = self.graph.statuses[ref]
            if isinstance(status, PermitStatus):
                steps = self._blocking_holders(wait, ref)
                if ref.kind != Kind.SEMAPHORE or not fits(status, 1, _held_permits(steps)):
                    yield from steps
            elif not self.certain:
                yield from self._missing_participants(wait, ref, status)

    def _behind_gates(self, start: ObjectRef) -> list[ObjectRef]:
        """Return the object `start`, or for a gate the other objects that it needs, also through further gates.

        Objects that do not exist are left out. The search is depth first, and its result is cached, or each waiter
        of a chain of gates would walk the whole chain.
        """
        if start not in self._behind_gates_cache:
            needed: dict[ObjectRef, None] = {}
            seen = set()
            todo = [start]
            while todo:
                ref = todo.pop()
                status = self.graph.statuses.get(ref)
                if status is None or ref in seen:
                    continue
                seen.add(ref)
                if ref in self._behind_gates_cache:
                    needed |= dict.fromkeys(self._behind_gates_cache[ref])
                elif isinstance(status, GateStatus):
                    todo += [check.ref for check in reversed(unmet(status)) if check.state in PENDING_STATES]
                else:
                    needed[ref] = None
            self._behind_gates_cache[start] = list(needed)
        return self._behind_gates_cache[start]

    def _missing_participants(self, wait: Wait, ref: ObjectRef, status: Status) -> Iterator[Step]:
        """Yield a step for each deadlocked actor that a barrier or a wait group probably waits for."""
        cache_key = (ref, wait.ref, wait in self._hold_waits)
        if cache_key not in self._missing_cache:
            if isinstance(status, BarrierStatus) and status.phase == "Waiting" and wait not in self._hold_waits:
                self._missing_cache[cache_key] = self._missing_arrivals(status, wait.ref)
            else:  # count only known participants: it is normal for unrelated pods to queue behind a hold
                self._missing_cache[cache_key] = self.graph.waits_of_outstanding(status)
        for other in self._missing_cache[cache_key]:
            if self._blocks(wait, self.actor(other)):
                yield Step(wait, self.actor(other), "missing" if ref.kind == Kind.BARRIER else "member", ref)

    def _missing_arrivals(self, status: BarrierStatus, waited_for: ObjectRef) -> list[Wait]:
        """Return the waits that may keep arrivals from a barrier: those that its waiters block, directly or not.

        The barrier's waiters wait for the barrier itself, or for a gate, `waited_for`, that depends on it. Unless the
        missing arrivals are known, any actor that has not arrived may be one.
        """
        absent = Absent(status, self.graph.origins)
        waiters = {self.actor(wait) for ref in (status.ref, waited_for) for wait in self.graph.listeners.get(ref, ())}
        return [wait for wait in self._queued_behind(waiters) if absent.has(wait.holder, wait.actor)]

    def _queued_behind(self, actors: set[str]) -> Iterator[Wait]:
        """Yield the waits queued behind what these actors hold or wait for, and so on. Each queue is read once."""
        # Each actor's foremost place in each queue, counted from 1. A holder has place 0, before all waiters.
        places: dict[str, dict[ObjectRef, int]] = defaultdict(dict)
        for ref, waits in self.graph.queues.items():
            for place, wait in reversed(list(enumerate(waits, 1))):
                places[self.actor(wait)][ref] = place
            for held in self.graph.held.get(ref, ()):
                places[self.actor(held)][ref] = 0
        # The number of waits at the front of each queue that were not yielded yet.
        unread = {ref: len(waits) for ref, waits in self.graph.queues.items()}
        known = set(actors)
        todo = list(actors)
        while todo:
            for ref, place in places[todo.pop()].items():
                end = unread[ref]
                unread[ref] = min(place, end)
                for wait in self.graph.queues[ref][place:end]:
                    yield wait
                    if self.actor(wait) not in known:
                        known.add(self.actor(wait))
                        todo.append(self.actor(wait))

    # ------------------------------------------------------------------ the result

    def cycle(self, actor: str) -> tuple[Step, ...]:
        """Return the cycle reached from an actor, starting there if possible; empty if it is not deadlocked."""
        steps: dict[str, Step] = {}

        def blocker_of(waiter: str, path: dict[str, int]) -> str | None:
            choices = self._steps_from(waiter)
            if not choices:
                return None
            # The shortest cycle: back to the first actor if possible, else to any that is on the path.
            steps[waiter] = min(choices, key=lambda step: path.get(step.blocker, len(path)))
            return steps[waiter].blocker

        return tuple(steps[waiter] for waiter in cycle_from(actor, blocker_of))

    def _steps_from(self, actor: str) -> list[Step]:
        """Return what blocks each stuck wait of an actor. Many searches may pass through one long cycle."""
        if actor not in self._steps_cache:
            stuck_waits = [wait for wait in self._waits[actor] if not self._will_end(wait)]
            self._steps_cache[actor] = [step for wait in stuck_waits for step in self.blockers(wait)]
        return self._steps_cache[actor]


def cycle_from[T](node: T | None, successor: Callable[[T, dict[T, int]], T | None]) -> list[T]:
    """Walk from a node until one repeats, and return that cycle; nothing if the walk ends at None.

    `successor` gets a node, and the position of each node on the path so far.
    """
    path: dict[T, int] = {}
    while node is not None and node not in path:
        path[node] = len(path)
        node = successor(node, path)
    if node is None:
        return []
    cycle_start = path[node]
    return list(path)[cycle_start:]


def _held_permits(steps: Iterable[Step]) -> int:
    return sum(step.held.lease.permits for step in steps if step.held)


def _is_short(wait: Wait, status: PermitStatus, kept: int) -> bool:
    """Return whether too few permits are left for a wait because deadlocked actors keep `kept` of them.

    It is False for a request that would not fit even with all permits free: a paused object, and a request above the
    limit, are no deadlock.
    """
    permits = wait.place.permits if wait.place else 1
    return fits(status, permits, 0) and not fits(status, permits, kept)
