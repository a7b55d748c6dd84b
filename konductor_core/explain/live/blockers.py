"""Follows waits to their ends: through holders, missing arrivals, failed waits and shared namespaces.

Each node depends on other nodes, and those that depend on nothing are `Root`s. `causes` describes them.
"""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Literal, NamedTuple, TypeAlias

from konductor_core.conditions.wait_for import Unmet
from konductor_core.errors import InvalidInput
from konductor_core.explain.live.awaited_pods import WITH_PODS, own_waits, pod_in_the_way
from konductor_core.explain.live.deadlock import PENDING_STATES, Deadlock, Step, cycle_from, find_deadlocks
from konductor_core.explain.live.expired_waits import ExpiredWaits, LastPod
from konductor_core.explain.live.participants import counted_as
from konductor_core.explain.live.past_failures import past_failures
from konductor_core.explain.live.statuses import (
    failures,
    fits,
    is_paused,
    is_superseded,
    needs_repair,
    outstanding,
    unmet,
)
from konductor_core.explain.live.waits import Held, Wait
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.models import BarrierStatus, GateStatus, PermitStatus, SemaphoreStatus, WaitGroupStatus
from konductor_core.models.gate import WORKLOADS
from konductor_core.values.guests import split_guest
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import is_own_container

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Vanished
    from konductor_core.flows.reading.idle import FinishedPod, SuspendedJob
    from konductor_core.flows.reading.shortages import Shortage
    from konductor_core.models import Failure, Status
    from konductor_core.values.awaited_pods import PodProblem

__all__ = ["Blockers", "Closed", "FailedWork", "Node", "Root", "RootType", "distances"]

RootType = Literal[
    "controller",
    "deadlock",
    "failed",
    "node",
    "quota",
    "webhook",
    "start",
    "absent",
    "paused",
    "stopped",
    "superseded",
    "room",
    "suspended",
    "finished",
    "vanished",
    "retry",
    "unknown",
    "held",
    "rate",
    "running",
]
"""The types of causes, the worst first. Those after `superseded` may end by themselves."""

_OF_TROUBLE: Final[Mapping[PodProblem, RootType]] = {
    "stuck": "start",
    "crashing": "start",
    "failed": "retry",
    "unready": "running",
    "gated": "running",
    "missing": "absent",
}
"""The type of a cause by its pod, while the awaited object itself has not failed."""


class Closed(NamedTuple):
    """An object that is waited for. `at_cap` is the guest whose own cap blocks it; empty for the host."""

    ref: ObjectRef
    at_cap: str | None = None


class FailedWork(NamedTuple):
    """A pod or Job that has failed, perhaps in a wait. A `failure` is known of those that arrive at `ref`."""

    ref: ObjectRef
    name: str
    failure: Failure | None = None


class Root(NamedTuple):
    """The end of a wait. `name` tells roots of one type apart: a Job, a pod, or an object."""

    type: RootType
    namespace: str
    name: str


Node: TypeAlias = "Wait | Closed | FailedWork | LastPod | Held | Obstacle | Root"
Evidence: TypeAlias = (
    "Deadlock | FailedWork | Obstacle | Shortage | SuspendedJob | FinishedPod | Vanished | Held | Closed | Unmet"
    " | LastPod | str"
)


class Blockers:
    """The dependencies of all waits and failures in a namespace. `evidence` has what was found of each root."""

    def __init__(self, home: WaitGraph) -> None:
        self.graphs = {graph.namespace: graph for graph in (home, *home.hosts)}
        self._home = home.namespace
        self.missing_controller = (
            Root("controller", home.namespace, home.missing_controller) if home.missing_controller else None
        )
        self.needs: dict[Node, list[Node]] = {}
        self.blocks: defaultdict[Node, list[Node]] = defaultdict(list)
        self.evidence: defaultdict[Root, list[Evidence]] = defaultdict(list)
        self._named: defaultdict[tuple[str, str], list[Wait]] = defaultdict(list)
        self._aliased: defaultdict[tuple[str, str], list[Wait]] = defaultdict(list)
        self._obstacles: defaultdict[tuple[str, str], list[tuple[str, Obstacle]]] = defaultdict(list)
        self._deadlocked: dict[Wait, Root] = {}
        self._without_room: dict[tuple[str, str], Root] = {}
        """By namespace and name: of holds, and of their Jobs and pods."""
        for graph in self.graphs.values():
            self._index(graph)
        waits = [wait for graph in home.hosts for wait in graph.waits() if wait.namespace == home.namespace]
        failed = [FailedWork(ref, pod) for pod, ref in home.failed_waits.items()]
        holds = [held for graph in self.graphs.values() for name in graph.shortages for held in graph.held_by(name)]
        holds = [held for held in holds if home.namespace in {held.ref.namespace, held.lease.namespace}]
        broken = [Closed(ref) for ref, status in home.statuses.items() if needs_repair(status)]
        past = set(past_failures(home))
        self._past_victims = [work for work in failed if work.ref in past]
        failed = [work for work in failed if work.ref not in past]
        broken = [closed for closed in broken if closed.ref not in past]
        refused = [obstacle for obstacle in home.obstacles.values() if obstacle.webhook]
        self._expired = ExpiredWaits(home)
        expired = [victim for victim in self._expired.victims.values() if not self._expired.is_past(victim)]
        crashed = map(Closed, home.crashed_runners)
        self.add([*home.waits(), *waits, *failed, *holds, *broken, *crashed, *refused, *expired])

    def _index(self, graph: WaitGraph) -> None:
        for wait in graph.waits():
            for name in {wait.holder, wait.root, wait.actor}:
                self._named[_located(graph.namespace, name)].append(wait)
            for name in graph.origins.aliases(wait.holder, wait.actor):
                self._aliased[_located(graph.namespace, name)].append(wait)
        for obstacle in graph.obstacles.values():
            # Participants have the name of their Job, without its kind.
            names = {obstacle.who.removeprefix("job/")} if obstacle.is_workload else graph.origins.aliases(obstacle.who)
            for name in names:
                self._obstacles[_located(graph.namespace, name)].append((graph.namespace, obstacle))
        deadlocks = {}
        for deadlock in find_deadlocks(graph):
            root = deadlocks[deadlock.steps[0].shortage] = self._deadlock(deadlock)
            self._deadlocked |= dict.fromkeys((step.wait for step in deadlock.steps), root)
        for shortage in graph.shortages.values():
            namespace, holder = _located(graph.namespace, shortage.holder)
            root = deadlocks.get(shortage) or self._root("room", namespace, holder, shortage)
            origin = self.graphs.get(namespace, graph).origins.of(shortage.name)
            for name in (holder, shortage.name, origin.work, *origin.arrivals):
                self._without_room[namespace, name] = root

    def status(self, ref: ObjectRef) -> Status | None:
        """Return the snapshot of an object of any of the namespaces."""
        return self.graphs[ref.namespace].statuses.get(ref)

    def add(self, nodes: Iterable[Node]) -> None:
        """Add nodes and all that they need. Those that reach no root are in a cycle, which becomes one."""
        todo, added = list(nodes), []
        for node in todo:
            if node not in self.needs:
                added.append(node)
                self._link(node, dict.fromkeys(self._needed(node)))
                todo += self.needs[node]
                if isinstance(node, Closed):  # a past failure counts only if something leads to it
                    todo += [work for work in self._past_victims if work.ref == node.ref]
        for node in added:
            if isinstance(node, Closed):
                self._add_working_holds(node)
        rooted = set(distances([node for node in self.needs if not self.needs[node]], self.blocks))
        for start in added:
            if cycle := cycle_from(start, lambda node, _: None if node in rooted else self.needs[node][0]):
                root = self._cycle(cycle)
                self._link(root, ())
                self._link(cycle[0], [root])
                rooted.update(distances([root], self.blocks))

    def _add_working_holds(self, lock: Closed) -> None:
        """Make holds with running pods a cause if their barriers lead only to unused keys, which list no work."""
        leases = self.graphs[lock.ref.namespace].held.get(lock.ref, ())
        working = [held for held in leases if held.lease.hold and held.lease.members]
        if not working:
            return
        roots = [node for node in distances([lock], self.needs) if isinstance(node, Root)]
        if roots and all(map(self._is_unused_key, roots)):
            root = self._at("held", lock, *working)
            self._link(root, ())
            self._link(lock, [root])

    def _is_unused_key(self, root: Root) -> bool:
        closed = self.evidence[root][0]
        return isinstance(closed, Closed) and self.graphs[closed.ref.namespace].is_unused_key(closed.ref)

    def _link(self, node: Node, needed: Iterable[Node]) -> None:
        self.needs.setdefault(node, []).extend(needed)
        for other in needed:
            self.blocks[other].append(node)

    def _root(self, kind: RootType, namespace: str, name: str, evidence: Evidence) -> Root:
        root = Root(kind, namespace, name)
        if self.missing_controller and kind in {"running", "unknown", "absent"}:
            root = self.missing_controller  # that work may be done, and that resource applied, without Redis' knowledge
        self.evidence[root].append(evidence)
        return root

    def _at(self, kind: RootType, closed: Closed, *evidence: Evidence) -> Root:
        root = self._root(kind, closed.ref.namespace, f"{closed.ref.id} {closed.at_cap}", closed)
        self.evidence[root] += evidence
        return root

    def _deadlock(self, deadlock: Deadlock) -> Root:
        wait = deadlock.steps[0].wait
        return self._root("deadlock", wait.ref.namespace, f"{wait.request} {deadlock.steps[0].blocker}", deadlock)

    def _cycle(self, nodes: list[Node]) -> Root:
        """Return the root of a cycle that graph reduction does not see: of barriers, or across namespaces."""
        waits = [node for node in nodes if isinstance(node, Wait)]
        objects = [node for node in nodes if isinstance(node, Closed)]
        is_local = len({node.ref.namespace for node in objects}) == 1
        leases = [self.graphs[node.ref.namespace].held.get(node.ref) for node in objects]
        # The reduction has found that one holder can proceed, unless a holder waits for a Job, which it cannot follow.
        is_reduced = is_local and all(leases) and not any(wait.ref.kind in WITH_PODS for wait in waits)
        if leases and leases[0] and (not waits or is_reduced):
            return self._at("held", objects[0], *leases[0])
        if not waits:
            return self._at("superseded" if is_superseded(self.status(objects[0].ref)) else "stopped", objects[0])
        steps = []
        for wait, blocker in zip(waits, [*waits[1:], waits[0]], strict=True):
            held = self.graphs[wait.ref.namespace].held.get(wait.ref)
            steps.append(Step(wait, blocker.root, "holds" if held else "missing", wait.ref, held[0] if held else None))
        return self._deadlock(Deadlock(tuple(steps), certain=False, inside=True))

    # --------------------------------------------------------------- what a node needs

    def _needed(self, node: Node) -> Iterable[Node]:
        match node:
            case Wait():
                return self._of_wait(node)
            case FailedWork():
                return self._of_failed(node)
            case LastPod():
                return [*self._of_expired_wait(node)]
            case Closed() if is_superseded(self.status(node.ref)):
                return [*self._of_superseded(node)] or [self._at("superseded", node)]
            case Closed():
                return [*self._of_object(node)]
            case Held():
                return self._of_holder(self.graphs[node.ref.namespace], node)
            case Obstacle():
                return [self._hindered(self._home, node)]
        return ()

    def _of_wait(self, wait: Wait) -> list[Node]:
        if wait in self._deadlocked:
            return [self._deadlocked[wait]]
        if wait.condition:
            return self._of_unmet(wait.ref, wait.condition)
        graph = self.graphs[wait.ref.namespace]
        parts = [part for part in graph.together(wait) if _lacks(graph, part)] or [wait]
        return [Closed(part.ref, part.namespace if graph.is_passed(part) else None) for part in parts]

    def _of_unmet(self, target: ObjectRef, condition: Unmet) -> list[Node]:
        """Return what keeps a condition of `wait-for` from being met. If nothing more is known, that is the root."""
        graph, check = self.graphs[target.namespace], condition.check
        if target in graph.statuses and check.state in PENDING_STATES and self._is_closed(target):
            return [Closed(target)]
        if refused := graph.refused_for(target):
            return [self._hindered(graph.namespace, obstacle) for obstacle in refused]
        for work in condition.jobs or (target.name,):
            if target.kind == "Job" and condition.outlook == "failed" and (reports := graph.failures_of(work)):
                return [FailedWork(ref, failure.shown, failure) for ref, failure in reports]
            if target.kind in WORKLOADS and condition.outlook == "pending":
                if target.kind == "Job" and (job := graph.suspended.get(work)):
                    return [self._suspended(graph.namespace, job)]
                if blockers := self._of_work(graph.namespace, work, target.id):
                    return _one_root_of_each_type(blockers)
        if condition.outlook == "pending" and (blockers := self._of_pods(graph, condition)):
            return blockers
        name = f"{check.state} {condition.describe(graph.namespace)}"
        if condition.outlook == "failed":  # one cause, whether pods await the Job by its name or by its labels
            name = condition.subjects[0].relative_to(graph.namespace)
        return [self._root(_root_type(condition), graph.namespace, name, condition)]

    def _of_pods(self, graph: WaitGraph, condition: Unmet) -> list[Node]:
        """Return what is wrong with the pods of an object that may yet meet a condition, as the cluster shows it."""
        pod = pod_in_the_way(graph, condition)
        if pod is None:
            return []
        if waits := own_waits(graph, condition, pod):
            return [*waits]
        if condition.check.namespace == graph.namespace and (obstacle := graph.obstacles.get(pod.name)):
            return [self._hindered(graph.namespace, obstacle)]
        name = f"{condition.check.namespace} {pod.name or condition.check.name}"
        return [self._root(_OF_TROUBLE[pod.problem], graph.namespace, name, condition)]

    def _of_failed(self, work: FailedWork) -> list[Node]:
        ref, name, failure = work
        awaited = [*filter(self._is_closed, self._awaited_by(work))]
        if failure and not failure.needs_action:  # neither the winner nor other work is to blame
            latches = [latch for latch in awaited if latch != ref and is_superseded(self.status(latch))]
            if latches and not failure.is_superseded:
                return [*map(Closed, latches)]
            return [self._root("superseded", ref.namespace, failure.job or name, work)]
        if failure:
            awaited = [latch for latch in awaited if not is_superseded(self.status(latch))]
        if failure and (hold := self.graphs[ref.namespace].interruption_of(failure)) and hold.state != "waiting":
            awaited = [latch for latch in awaited if Kind(latch.kind).opens]  # a free lock would have refused it, too
        if awaited:
            return [*map(Closed, awaited)]
        if failure is None:
            return []
        if earlier := [*self._failed_before(self.graphs[ref.namespace], failure)]:
            return earlier
        return [self._root("retry" if failure.has_tries_left else "failed", ref.namespace, failure.job or name, work)]

    def _of_expired_wait(self, victim: LastPod) -> Iterator[Node]:
        for pod in self._expired.causes(victim):
            if reports := self.graphs[self._home].failures_of(pod.origin.name):
                yield from (FailedWork(ref, failure.shown, failure) for ref, failure in reports)
            else:
                yield self._root("failed", self._home, f"job/{pod.origin.name}", pod)

    def _failed_before(self, graph: WaitGraph, victim: Failure) -> Iterator[Node]:
        """Yield the failures that have kept a pod from starting: of the Jobs in its `wait-for`, and of its hold."""
        is_refused = bool(victim.hold) and is_own_container(victim.container)
        for ref in graph.failed if is_refused or victim.waited_for else ():
            for failure in failures(graph.statuses[ref]):
                is_awaited = f"job/{failure.job}" in victim.waited_for.split() and failure.at_ms < victim.at_ms
                has_ended_hold = is_refused and failure.hold == victim.hold and not is_own_container(failure.container)
                if is_awaited or (has_ended_hold and failure.at_ms <= victim.at_ms and not failure.waited_for):
                    yield FailedWork(ref, failure.shown, failure)

    def _awaited_by(self, work: FailedWork) -> Iterator[ObjectRef]:
        """Yield the objects in whose wait a pod or Job may have failed."""
        namespace, failure = work.ref.namespace, work.failure
        if ref := self.graphs[namespace].failed_waits.get(failure.pod if failure else work.name):
            yield ref
        for text in failure.waited_for.split() if failure else ():
            with suppress(InvalidInput):
                refs = [ObjectRef.parse(text, place) for place in self.graphs]
                found = (each for ref in refs if ref.namespace in self.graphs for each in (ref, ref.parent))
                ref = next((ref for ref in found if self.status(ref)), refs[0].parent)
                if ref.namespace in self.graphs:
                    yield ref

    def _is_closed(self, ref: ObjectRef) -> bool:
        """Tell if a wait for an object would not end now."""
        status = self.status(ref)
        if status is None or (status.spec.keyed and not ref.key):
            return status is None
        if isinstance(status, PermitStatus) and ref.kind != Kind.ONCE:
            return is_paused(status) or not fits(status, 1)
        return status.phase not in {"Open", "Done"}

    def _of_object(self, closed: Closed) -> Iterator[Node]:
        graph, status = self.graphs[closed.ref.namespace], self.status(closed.ref)
        for obstacle in graph.refused_for(closed.ref):
            yield self._hindered(graph.namespace, obstacle)
        suspended = [self._suspended(graph.namespace, job) for job in graph.suspended_for(closed.ref)]
        match status:
            case None if graph.is_unused_key(closed.ref):
                yield from suspended or [self._at("unknown", closed)]
            case None:
                yield self._at("absent", closed)
            case PermitStatus() if is_paused(status):
                is_of_all_keys = status.pauses and not any(pause.key for pause in status.pauses)
                paused = closed.ref.parent if is_of_all_keys else closed.ref
                yield self._root("paused", graph.namespace, paused.id, closed)
            case SemaphoreStatus() if status.spec.window_ms is not None:
                yield self._at("rate", closed)
            case PermitStatus():
                yield from self._of_leases(graph, closed)
            case BarrierStatus() | WaitGroupStatus():
                yield from [*self._of_participants(closed, status), *suspended] or [self._at(_idle(status), closed)]
            case GateStatus():
                yield from self._of_conditions(closed, status)

    def _of_leases(self, graph: WaitGraph, closed: Closed) -> Iterator[Node]:
        leases = graph.held[closed.ref] if closed.at_cap is None else graph.held_in(closed.ref, closed.at_cap)
        for held in leases:
            yield from self._of_holder(graph, held) or [self._at("held", closed, held)]
        if not leases:
            yield self._at("stopped" if closed.ref in graph.crashed_runners else "unknown", closed)

    def _of_superseded(self, closed: Closed) -> Iterator[Node]:
        """Yield what has ended at a superseded object. Work that still runs cannot open it, and is no cause."""
        status = self.status(closed.ref)
        yield from (FailedWork(closed.ref, failure.shown, failure) for failure in failures(status))
        for condition in unmet(status) if isinstance(status, GateStatus) else ():
            if condition.is_superseded:
                yield from self._of_superseded_condition(closed, condition.ref)

    def _of_superseded_condition(self, gate: Closed, target: ObjectRef) -> list[Node]:
        graph = self.graphs[gate.ref.namespace]
        if is_superseded(graph.statuses.get(target)):
            return [Closed(target)]
        reports = graph.failures_of(target.name) if (target.kind, target.namespace) == ("Job", graph.namespace) else []
        return [FailedWork(ref, failure.shown, failure) for ref, failure in reports] or [self._at("superseded", gate)]

    def _of_holder(self, graph: WaitGraph, held: Held) -> list[Node]:
        """Return what keeps a holder from its work; nothing if it works."""
        if root := self._without_room.get(_located(graph.namespace, held.holder)):
            return [root]
        if vanished := graph.vanished(held):
            return [self._root("vanished", graph.namespace, f"{held.ref.id} {held.holder}", vanished)]
        pods = graph.members_of(held) if held.lease.hold else []
        names = [_located(graph.namespace, name) for name in {held.holder, held.root, held.actor, *held.pods, *pods}]
        obstacles = [self._hindered(*found) for name in names for found in self._obstacles.get(name, ())]
        waits = [wait for name in sorted(names) for wait in self._named.get(name, ()) if wait.ref != held.ref]
        return [*obstacles] or [*waits, *self._of_hold(held)]

    def _of_hold(self, held: Held) -> list[Node]:
        """Return the failed steps of a hold, and its barrier unless a step that fails or works says more.

        A lease that no barrier keeps ends with its pods, so for that, return those that only helpers keep alive.
        """
        graph = self.graphs[held.ref.namespace]
        finished = graph.finished_in(held)
        namespace, holder = _located(held.ref.namespace, held.holder)
        home = self.graphs.get(namespace)
        barrier = home.barrier_of(held) if home else None
        if home is None or barrier is None or held.lease.superseded_by or home.superseded_record(holder):
            return [self._finished(graph.namespace, pod) for pod in finished]
        is_working = bool(held.lease.members) and not finished
        nodes: list[Node] = []
        for ref in () if is_working else home.failed:
            steps = [failure for failure in failures(home.statuses[ref]) if failure.hold == holder]
            nodes += [FailedWork(ref, failure.shown, failure) for failure in steps]
        if barrier.missing or barrier.failures or not (nodes or is_working):
            nodes.append(Closed(barrier.ref))
        return nodes

    def _of_work(self, namespace: str, *names: str) -> list[Node]:
        """Return what keeps a Job, an index or a pod from its work; nothing if it works."""
        found = [self._hindered(*found) for name in names for found in self._obstacles.get((namespace, name), ())]
        found += filter(None, (self._without_room.get((namespace, name)) for name in names))
        return [*found] or [wait for name in names for wait in self._aliased.get((namespace, name), ())]

    def _suspended(self, namespace: str, job: SuspendedJob) -> Root:
        return self._root("suspended", namespace, job.name, job)

    def _finished(self, namespace: str, pod: FinishedPod) -> Root:
        return self._root("finished", *_located(namespace, pod.name), pod)

    def _hindered(self, namespace: str, obstacle: Obstacle) -> Root:
        kind: RootType = "node" if obstacle.node else "quota" if obstacle.is_quota else "start"
        if obstacle.webhook:
            kind = "webhook"
        return self._root(kind, *_located(namespace, obstacle.who), obstacle)

    def _of_participants(self, closed: Closed, status: BarrierStatus | WaitGroupStatus) -> Iterator[Node]:
        failed = {failure.id for failure in failures(status)}
        at_work = [participant for participant in outstanding(status) if participant.id not in failed]
        if not isinstance(status, BarrierStatus) or status.remaining > len(at_work):  # else a quorum does without them
            yield from (FailedWork(closed.ref, failure.shown, failure) for failure in failures(status))
        if status.phase == "Failed" and not any(failure.needs_rerun for failure in failures(status)):
            yield self._at("stopped", closed)
        graph = self.graphs[status.namespace]
        suspended = {job.name for job in graph.suspended_for(closed.ref)}
        for participant in at_work:
            if suspended & {participant.shown, graph.origins.of(participant.shown).name}:
                continue
            blockers = self._of_work(status.namespace, *sorted(counted_as(closed.ref, [participant])))
            yield from blockers
            if not blockers:
                yield self._at("running", closed, participant.shown)
                # Another pod of its Job may have arrived at its start, and keep this one's place on the node.
                workload = status.namespace, graph.origins.of(participant.shown).name
                yield from (self._hindered(*sibling) for sibling in self._obstacles.get(workload, ())[:1])

    def _of_conditions(self, closed: Closed, gate: GateStatus) -> Iterator[Node]:
        is_evaluated = gate.phase == "Waiting" and gate.override != "Closed" and not gate.unattended
        conditions = unmet(gate) if is_evaluated else []
        for condition in conditions:
            target, is_here = condition.ref, condition.namespace == gate.namespace
            failed = self.graphs[gate.namespace].failures_of(target.name) if is_here else []
            if condition.is_superseded:
                yield from self._of_superseded_condition(closed, target)
            elif is_here and target.kind in set(Kind) and condition.state in PENDING_STATES and self._is_closed(target):
                yield Closed(target)
            elif target.kind == "Job" and failed:
                yield from (FailedWork(ref, failure.shown, failure) for ref, failure in failed)
            elif is_here and target.kind == "Job" and (job := self.graphs[gate.namespace].suspended.get(target.name)):
                yield self._suspended(gate.namespace, job)
            else:
                blockers = self._of_work(target.namespace, target.name, target.id) if target.kind in WORKLOADS else []
                blockers = blockers or self._of_pods(self.graphs[gate.namespace], Unmet(condition, "pending"))
                yield from blockers or [self._at("unknown", closed)]
        if not conditions:
            yield self._at("unknown" if gate.phase == "Open" else "stopped", closed)


def distances(starts: Iterable[Node], edges: Mapping[Node, list[Node]]) -> dict[Node, int]:
    """Return the nodes that are reached from some, nearest first, with the number of steps."""
    found = dict.fromkeys(starts, 0)
    todo = [*found]
    for node in todo:
        for other in edges.get(node, ()):
            if other not in found:
                found[other] = found[node] + 1
                todo.append(other)
    return found


def _located(namespace: str, name: str) -> tuple[str, str]:
    """Return the namespace and the own name of a pod or holder that is called so in `namespace`."""
    guest, own = split_guest(name)
    return guest or namespace, own


def _one_root_of_each_type(nodes: list[Node]) -> list[Node]:
    """Keep the first of the replicas that cannot start: one repair helps them all."""
    firsts: dict[object, Node] = {}
    for node in nodes:
        firsts.setdefault(node.type if isinstance(node, Root) else node, node)
    return [*firsts.values()]


def _root_type(condition: Unmet) -> RootType:
    if condition.check.is_superseded:
        return "superseded"
    if condition.outlook == "pending":
        return "stopped" if condition.check.remedy else "running"
    if condition.outlook == "failed" and condition.may_stay_unmet:  # the failure that the pod handles has not come
        return "finished"
    return condition.outlook


def _idle(status: BarrierStatus | WaitGroupStatus) -> RootType:
    return "stopped" if status.phase == "Failed" else "unknown"


def _lacks(graph: WaitGraph, wait: Wait) -> bool:
    """Tell if an object blocks a request. One request may name several, of which some are free."""
    status = graph.statuses.get(wait.ref)
    if wait.place is None or not isinstance(status, PermitStatus) or status.pauses or graph.is_passed(wait):
        return True
    return not fits(status, wait.place.permits)
