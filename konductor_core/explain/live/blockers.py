"""Answers "what is at the bottom of this wait?", so that twenty waiting pods can lead to one failed Job.

The method is a search in a dependency graph. It starts with the waits and failures of a namespace, and asks of each
node what that node needs. A node that needs nothing is a `Root`, and a cycle gets a root of its own. `causes` describes
the roots. For example, `report` waits for a mutex whose holder `load` waits at a barrier:

    Wait(report) → Closed(mutex/db) → Wait(load) → Closed(barrier/extracted) → FailedWork(extract) → Root("failed")

A failure is `FailedWork` if an object reports it, and else a `FailedJob`. `failure_tracing` finds what it needs.
A wait that has timed out is followed like one that goes on, so a Job that has only waited is no root.

A *hold* is a lock that belongs to a whole Job or pipeline run, whose Jobs are its *steps*. A *guest* namespace uses the
locks of a *host*. A *latch* is an object that opens, such as a barrier, and a *participant* is a Job, index or pod that
it counts. *Superseded* work was skipped or cancelled because of a mutex's `onConflict`. An *obstacle* keeps a pod from
being created or started. A *key* is one of the independent copies of a keyed object, and is *unused* until its first
use creates it.

A *lease* is any granted lock or permit, and a `Held` record describes one. *Work* is a Job, an index of a Job, or a
pod. The *actor* of a wait or lease is its pod, if that is known, and its `root`, which is no `Root`, is the holder of
the `koncli exec` inside which it runs. A pod's *origin* is the controller's record of it. A condition of `wait-for` has
the *outlook* `pending` if its object may yet meet it, and `absent` or `failed` if someone must create or replace that.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.awaited_pods import WITH_PODS, own_waits, pod_in_the_way
from konductor_core.explain.live.crashing_pods import CrashingPod, crashed_holders, crashing_by_alias
from konductor_core.explain.live.deadlock import PENDING_STATES, Deadlock, Step, cycle_from, find_deadlocks
from konductor_core.explain.live.failed_jobs import FailedJob
from konductor_core.explain.live.failure_nodes import (
    awaiting_retry,
    failures_behind,
    failures_of_job,
    unreported_victims,
)
from konductor_core.explain.live.failure_tracing import FailureTracer
from konductor_core.explain.live.nodes import Closed, FailedWork, Node, Root, RootType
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
from konductor_core.explain.live.waits import Held, Wait, waiting_program
from konductor_core.flows.reading.obstacles import Denial, Obstacle
from konductor_core.models import BarrierStatus, GateStatus, PermitStatus, SemaphoreStatus, WaitGroupStatus
from konductor_core.models.gate import WORKLOADS
from konductor_core.values.guests import split_guest
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Vanished
    from konductor_core.flows.reading.idle import FinishedPod, SuspendedJob
    from konductor_core.flows.reading.shortages import Shortage
    from konductor_core.models import Check, Status
    from konductor_core.values.awaited_pods import PodProblem

__all__ = ["Blockers", "distances"]

_ROOT_TYPE_BY_POD_PROBLEM: Final[Mapping[PodProblem, RootType]] = {
    "stuck": "start",
    "crashing": "start",
    "failed": "retry",
    "lingering": "finished",
    "unready": "running",
    "gated": "running",
    "missing": "absent",
}
"""The type of root for each problem of an awaited pod, while the pod's Job or workload has not failed."""


type Evidence = (
    "Deadlock | FailedWork | Obstacle | Shortage | SuspendedJob | FinishedPod | Vanished | Held | Closed | Unmet"
    " | FailedJob | CrashingPod | str"
)


class Blockers:
    """The dependency graph of all waits and failures in a namespace, `home`, and of its waits in hosts."""

    def __init__(self, home: WaitGraph) -> None:
        self.graphs = {graph.namespace: graph for graph in (home, *home.hosts)}
        self._home = home.namespace
        self.missing_controller = (
            Root("controller", home.namespace, home.missing_controller) if home.missing_controller else None
        )
        self.needs: dict[Node, list[Node]] = {}
        """The edges from each node to the nodes that it depends on."""
        self.blocks: defaultdict[Node, list[Node]] = defaultdict(list)
        """The edges of `needs`, reversed."""
        self.evidence: defaultdict[Root, list[Evidence]] = defaultdict(list)
        """What was found out about each root. `causes` makes its text and remedies from that."""
        self._waits_by_name: defaultdict[tuple[str, str], list[Wait]] = defaultdict(list)
        """The waits by namespace and name of their holder, pod, or enclosing `koncli exec`."""
        self._waits_by_alias: defaultdict[tuple[str, str], list[Wait]] = defaultdict(list)
        """The waits by namespace and each name under which a barrier may count the waiter, such as its Job's."""
        self._obstacles: defaultdict[tuple[str, str], list[tuple[str, Obstacle]]] = defaultdict(list)
        """The obstacles by namespace and name, each with the namespace of the graph that lists it."""
        self._crashing = {namespace: crashing_by_alias(graph) for namespace, graph in self.graphs.items()}
        """The pods that keep crashing, by namespace and then by each name under which a barrier may count them."""
        self._needs_cache: dict[Node, list[Node]] = {}
        """What nodes need, as far as the `FailureTracer` has asked, whether or not they are in the graph."""
        self._deadlocked: dict[Wait, Root] = {}
        self._without_room: dict[tuple[str, str], Root] = {}
        """The roots of holds whose next pod finds no node or quota, by namespace and name of the hold, Job or pod."""
        for graph in self.graphs.values():
            self._index(graph)

        # Collect the nodes at which the search starts. A failed run is left out once a later run has succeeded.
        waits_in_hosts = [wait for graph in home.hosts for wait in graph.waits() if wait.namespace == home.namespace]
        failed = [FailedWork(ref, pod) for pod, ref in home.failed_waits.items()]
        holds = [held for graph in self.graphs.values() for name in graph.shortages for held in graph.held_by(name)]
        holds = [held for held in holds if home.namespace in {held.ref.namespace, held.lease.namespace}]
        broken = [Closed(ref) for ref, status in home.statuses.items() if needs_repair(status)]
        past_failure_refs = set(past_failures(home))
        self._past_victims = [work for work in failed if work.ref in past_failure_refs]
        failed = [work for work in failed if work.ref not in past_failure_refs]
        broken = [closed for closed in broken if closed.ref not in past_failure_refs]
        webhook_refusals = [obstacle for obstacle in home.obstacles.values() if obstacle.webhook]
        expired = unreported_victims(home, past_runs={ref.key for ref in past_failure_refs if ref.key})
        crashed = [Closed(ref) for ref in home.crashed_runners]  # each Once whose last runner cannot start again
        refusals = [*webhook_refusals, *home.denied_pods]
        self.add([*home.waits(), *waits_in_hosts, *failed, *holds, *broken, *crashed, *refusals, *expired])

    def _index(self, graph: WaitGraph) -> None:
        """Index the waits, obstacles, deadlocks and shortages of room of one namespace."""
        for wait in graph.waits():
            for name in {wait.holder, wait.root, wait.actor}:
                self._waits_by_name[_namespace_and_name(graph.namespace, name)].append(wait)
            for name in graph.origins.aliases(wait.holder, wait.actor):
                self._waits_by_alias[_namespace_and_name(graph.namespace, name)].append(wait)
        for obstacle in graph.obstacles.values():
            # Participants have the name of their Job, without its kind.
            names = {obstacle.who.removeprefix("job/")} if obstacle.is_workload else graph.origins.aliases(obstacle.who)
            for name in names:
                self._obstacles[_namespace_and_name(graph.namespace, name)].append((graph.namespace, obstacle))
        deadlock_by_shortage = {}
        for deadlock in find_deadlocks(graph):
            root = deadlock_by_shortage[deadlock.steps[0].shortage] = self._deadlock_root(deadlock)
            self._deadlocked |= dict.fromkeys((step.wait for step in deadlock.steps), root)
        for shortage in graph.shortages.values():
            namespace, holder = _namespace_and_name(graph.namespace, shortage.holder)
            root = deadlock_by_shortage.get(shortage) or self._root("room", namespace, holder, shortage)
            origin = self.graphs.get(namespace, graph).origins.of(shortage.name)
            for name in (holder, shortage.name, origin.work, *origin.arrivals):
                self._without_room[namespace, name] = root

    def status(self, ref: ObjectRef) -> Status | None:
        """Return the snapshot of an object of any of the namespaces."""
        return self.graphs[ref.namespace].statuses.get(ref)

    def add(self, nodes: Iterable[Node]) -> None:
        """Add nodes, and all that they need. If a node then reaches no root, its cycle gets one."""
        todo = list(nodes)
        added = []
        for node in todo:
            if node not in self.needs:
                added.append(node)
                self._link(node, dict.fromkeys(self._needs_of(node)))
                todo += self.needs[node]
                # The pods of a failed run that a later run has outdated are added only if a search reaches its object.
                if isinstance(node, Closed):
                    todo += [work for work in self._past_victims if work.ref == node.ref]
        for node in added:
            if isinstance(node, Closed):
                self._add_working_holds(node)
        # A node that reaches no root leads into a cycle, so following the first need of each node finds one.
        rooted = set(distances([node for node in self.needs if not self.needs[node]], self.blocks))
        for start in added:
            if cycle := cycle_from(start, lambda node, _: None if node in rooted else self.needs[node][0]):
                root = self._cycle_root(cycle)
                self._link(root, ())
                self._link(cycle[0], [root])
                rooted.update(distances([root], self.blocks))

    def _add_working_holds(self, lock: Closed) -> None:
        """Make the holds of a lock a root if their pods run, and the lock leads only to keys that nothing has used.

        Such a key lists no participants, so the search would not find the work that is in progress.
        """
        leases = self.graphs[lock.ref.namespace].held.get(lock.ref, ())
        working = [held for held in leases if held.lease.hold and held.lease.members]
        if not working:
            return
        roots = [node for node in distances([lock], self.needs) if isinstance(node, Root)]
        if roots and all(map(self._is_unused_key, roots)):
            root = self._root_at("held", lock, *working)
            self._link(root, ())
            self._link(lock, [root])

    def _is_unused_key(self, root: Root) -> bool:
        """Return whether a root is only that nothing has used a key yet."""
        closed = self.evidence[root][0]
        return isinstance(closed, Closed) and self.graphs[closed.ref.namespace].is_unused_key(closed.ref)

    def _link(self, node: Node, needed: Iterable[Node]) -> None:
        """Add edges from a node to the nodes that it needs, to both `needs` and `blocks`."""
        self.needs.setdefault(node, []).extend(needed)
        for other in needed:
            self.blocks[other].append(node)

    def _root(self, kind: RootType, namespace: str, name: str, evidence: Evidence) -> Root:
        """Return a root, and record evidence for it. A missing controller replaces the roots that it may explain."""
        root = Root(kind, namespace, name)
        if self.missing_controller and kind in {"running", "unknown", "absent"}:
            # The Job may have finished, or the resource been applied, with no controller to write that to Redis.
            root = self.missing_controller
        self.evidence[root].append(evidence)
        return root

    def _root_at(self, kind: RootType, closed: Closed, *evidence: Evidence) -> Root:
        """Return a root that is the state of an object. Its first evidence is `closed`."""
        root = self._root(kind, closed.ref.namespace, f"{closed.ref.id} {closed.at_cap}", closed)
        self.evidence[root] += evidence
        return root

    def _deadlock_root(self, deadlock: Deadlock) -> Root:
        wait = deadlock.steps[0].wait
        return self._root("deadlock", wait.ref.namespace, f"{wait.request} {deadlock.steps[0].blocker}", deadlock)

    def _cycle_root(self, nodes: list[Node]) -> Root:
        """Return the root of a cycle that `find_deadlocks` has not reported, such as one across namespaces."""
        waits = [node for node in nodes if isinstance(node, Wait)]
        objects = [node for node in nodes if isinstance(node, Closed)]
        is_local = len({node.ref.namespace for node in objects}) == 1
        leases = [self.graphs[node.ref.namespace].held.get(node.ref) for node in objects]
        # `find_deadlocks` has examined a cycle of one namespace's locks, and found that a holder can proceed. That
        # result does not count if a holder waits for a Job or another workload, because it cannot follow such a wait.
        is_known_to_resolve = is_local and all(leases) and not any(wait.ref.kind in WITH_PODS for wait in waits)
        first_leases = leases[0] if leases else None
        if first_leases and (not waits or is_known_to_resolve):
            return self._root_at("held", objects[0], *first_leases)
        if not waits and not objects:  # Jobs have timed out in their waits for each other
            return self._tracer.failure_root(next(node for node in nodes if isinstance(node, FailedJob | FailedWork)))
        if not waits:
            return self._root_at("superseded" if is_superseded(self.status(objects[0].ref)) else "stopped", objects[0])
        steps = []
        for wait, blocker in zip(waits, [*waits[1:], waits[0]], strict=True):  # each is blocked by the next
            held = self.graphs[wait.ref.namespace].held.get(wait.ref)
            name = waiting_program(blocker)
            steps.append(Step(wait, name, "holds" if held else "missing", wait.ref, held[0] if held else None))
        return self._deadlock_root(Deadlock(tuple(steps), certain=False, inside=True))

    # --------------------------------------------------------------- what a node needs

    def _needs_of(self, node: Node) -> Iterable[Node]:  # noqa: PLR0911 - a table
        """Return the nodes on which a node depends directly. Each `_of_…` method answers that for one case."""
        match node:
            case Wait():
                return self._of_wait(node)
            case FailedWork():
                return self._tracer.of_failed_work(node)
            case FailedJob():
                return self._tracer.of_failed_job(node)
            case Closed() if is_superseded(self.status(node.ref)):
                return [*self._of_superseded(node)] or [self._root_at("superseded", node)]
            case Closed():
                return [*self._of_object(node)]
            case Held():
                return self._of_holder(self.graphs[node.ref.namespace], node)
            case CrashingPod():  # one root for all pods of a workload
                return [self._root("crashing", node.namespace, node.origin.name, node)]
            case Obstacle(denial=Denial() as denial):  # one root for all pods of a workload that have one refusal
                return [self._root("refused", denial.namespace, f"{denial.workload} {node.text}", node)]
            case Obstacle():
                return [self._obstacle_root(self._home, node)]
        return ()

    def _cached_needs_of(self, node: Node) -> list[Node]:
        if node not in self._needs_cache:
            self._needs_cache[node] = [*self._needs_of(node)]
        return self._needs_cache[node]

    @property
    def _tracer(self) -> FailureTracer:
        """A new tracer. A stored one would make a reference cycle, so `koncli top` would free its snapshots late."""
        return FailureTracer(
            self.graphs, needs_of=self._cached_needs_of, of_unfinished_job=self._of_unfinished_job, root=self._root
        )

    def _of_wait(self, wait: Wait) -> list[Node]:
        """Return what a wait needs: its deadlock, the cause of its unmet condition, or the objects that block it."""
        if wait in self._deadlocked:
            return [self._deadlocked[wait]]
        if wait.condition:
            return self._of_unmet(wait.ref, wait.condition)
        graph = self.graphs[wait.ref.namespace]
        # One request may ask for several objects. A part `is_passed` if the cap of its namespace keeps it back.
        parts = [part for part in graph.together(wait) if _is_blocked(graph, part)] or [wait]
        return [Closed(part.ref, part.namespace if graph.is_passed(part) else None) for part in parts]

    def _of_unmet(self, target: ObjectRef, condition: Unmet) -> list[Node]:
        """Return what keeps a condition of `wait-for` from being met. If nothing more is known, that is the root."""
        graph = self.graphs[target.namespace]
        check = condition.check
        # `PENDING_STATES` are those such as Open or Unlocked, which an object reaches when it stops being closed.
        is_defined = target in graph.statuses or (graph.is_unused_key(target) and condition.outlook == "pending")
        if is_defined and check.state in PENDING_STATES and graph.is_closed(target):
            return [Closed(target)]
        if refused := graph.refused_for(target, condition):  # a workload that it needs cannot create its pods
            return [self._obstacle_root(graph.namespace, obstacle) for obstacle in refused]
        for work in condition.jobs or (target.name,):
            if target.kind == "Job" and condition.outlook == "failed":
                blockers = self._of_hopeless_job(graph, work, condition)
            elif target.kind == "Job" and condition.outlook == "pending":
                blockers = self._of_unfinished_job(graph, work)
            elif target.kind in WORKLOADS and condition.outlook == "pending":
                blockers = _one_root_of_each_type(self._of_work(graph.namespace, work, target.id))
            else:
                blockers = []
            if blockers:
                return blockers
        if condition.outlook == "pending" and (blockers := self._of_pods(graph, condition)):
            return blockers
        name = f"{check.state} {condition.describe(graph.namespace)} {condition.run}"
        if condition.outlook == "failed":  # one cause, whether pods await the Job by its name or by its labels
            name = condition.subjects[0].relative_to(graph.namespace)
        return [self._root(_root_type(condition), graph.namespace, name, condition)]

    def _of_hopeless_job(self, graph: WaitGraph, name: str, condition: Unmet) -> list[Node]:
        """Return the failure of a Job that cannot meet a condition, if that says more than the condition does."""
        has_failed = condition.summary == "Failed" and not condition.check.remedy
        return [
            failure
            for failure in failures_of_job(graph, name)
            if isinstance(failure, FailedWork) or (has_failed and failure.expired_waits)
        ]

    def _of_unfinished_job(self, graph: WaitGraph, name: str) -> list[Node]:
        """Return what keeps a Job from working, or an empty list if it works."""
        if job := graph.suspended.get(name):
            return [self._suspended_root(graph.namespace, job)]
        return _one_root_of_each_type(self._of_work(graph.namespace, name, f"job/{name}"))

    def _of_pods(self, graph: WaitGraph, condition: Unmet) -> list[Node]:
        """Return what is wrong with the pods of an object that may yet meet a condition, as the cluster shows it."""
        pod = pod_in_the_way(graph, condition)
        if pod is None:
            return []
        if waits := own_waits(graph, condition, pod):
            return [*waits]
        if condition.check.namespace == graph.namespace and (obstacle := graph.obstacles.get(pod.name)):
            return [self._obstacle_root(graph.namespace, obstacle)]
        name = f"{condition.check.namespace} {pod.name or condition.check.name}"
        return [self._root(_ROOT_TYPE_BY_POD_PROBLEM[pod.problem], graph.namespace, name, condition)]

    def _of_object(self, closed: Closed) -> Iterator[Node]:
        """Yield what keeps an object from granting a permit, or from opening."""
        graph = self.graphs[closed.ref.namespace]
        status = self.status(closed.ref)
        for obstacle in graph.refused_for(closed.ref):
            yield self._obstacle_root(graph.namespace, obstacle)
        suspended = [self._suspended_root(graph.namespace, job) for job in graph.suspended_for(closed.ref)]
        match status:
            case None if graph.is_unused_key(closed.ref):
                blockers = [*self._of_work_due_at(closed), *suspended]
                yield from blockers or [self._root_at("unknown", closed)]
            case None:
                yield self._root_at("absent", closed)
            case PermitStatus() if is_paused(status):
                is_of_all_keys = status.pauses and not any(pause.key for pause in status.pauses)
                paused = closed.ref.parent if is_of_all_keys else closed.ref
                yield self._root("paused", graph.namespace, paused.id, closed)
            case SemaphoreStatus() if status.spec.window_ms is not None:
                yield self._root_at("rate", closed)
            case PermitStatus():
                yield from self._of_leases(graph, closed)
            case BarrierStatus() | WaitGroupStatus():
                blockers = [*self._of_participants(closed, status), *suspended]
                if status.phase == "Idle":  # it lists no workers yet. They usually wait for the Job that adds members.
                    blockers += self._of_work(graph.namespace, *graph.work_due_at(closed.ref))
                yield from blockers or [self._root_at(_root_type_without_work(status), closed)]
            case GateStatus():
                yield from self._of_conditions(closed, status)

    def _of_leases(self, graph: WaitGraph, closed: Closed) -> Iterator[Node]:
        """Yield what keeps the holders of a lock from releasing it. A holder that simply works is a root."""
        leases = graph.held[closed.ref] if closed.at_cap is None else graph.held_in(closed.ref, closed.at_cap)
        for held in leases:
            yield from self._of_holder(graph, held) or [self._root_at("held", closed, held)]
        if not leases:
            yield self._root_at("stopped" if closed.ref in graph.crashed_runners else "unknown", closed)

    def _of_superseded(self, closed: Closed) -> Iterator[Node]:
        """Yield what has ended at a superseded object. Work that still runs cannot open it, and is no cause."""
        status = self.status(closed.ref)
        yield from (FailedWork(closed.ref, failure.shown, failure) for failure in failures(status))
        if isinstance(status, GateStatus):
            for condition in unmet(status):
                if condition.is_superseded:
                    yield from self._of_superseded_condition(closed, condition.ref)

    def _of_superseded_condition(self, gate: Closed, target: ObjectRef) -> list[Node]:
        """Return the superseded object or Job, `target`, that a condition of a gate names."""
        graph = self.graphs[gate.ref.namespace]
        if is_superseded(graph.statuses.get(target)):
            return [Closed(target)]
        is_job_here = target.kind == "Job" and target.namespace == graph.namespace
        reports = graph.failures_of(target.name) if is_job_here else []
        if reports:
            return [FailedWork(ref, failure.shown, failure) for ref, failure in reports]
        return [self._root_at("superseded", gate)]

    def _of_holder(self, graph: WaitGraph, held: Held) -> list[Node]:
        """Return what keeps a holder from working, or an empty list if it works."""
        if root := self._without_room.get(_namespace_and_name(graph.namespace, held.holder)):
            return [root]
        if vanished := graph.vanished(held):
            return [self._root("vanished", graph.namespace, f"{held.ref.id} {held.holder}", vanished)]
        if held.ended_script:
            return [self._root("script", graph.namespace, f"{held.ref.id} {held.holder}", held)]
        members = graph.members_of(held) if held.lease.hold else []
        own_names = {held.holder, held.root, held.actor, *held.pods, *members}
        names = [_namespace_and_name(graph.namespace, name) for name in own_names]
        if obstacles := self._obstacle_roots(names):
            return obstacles
        waits: list[Wait] = []
        for name in sorted(names):
            waits += [wait for wait in self._waits_by_name.get(name, ()) if wait.ref != held.ref]
        # A program may exit because its wait has timed out, so a pod's waits say more than its crashes.
        crashes = [pod for pod in crashed_holders(graph, held) if pod.keeps_crashing(graph.now_ms) and not waits]
        return [*waits, *crashes, *self._of_hold(held)]

    def _of_hold(self, held: Held) -> list[Node]:
        """Return what keeps a hold from ending: its failed steps, and the barrier that ends it.

        The barrier is left out if it names no missing or failed participant, while a step has failed or works. A lease
        that waits for no barrier ends with its pods. For such a lease, return the pods whose main containers have
        ended, and that only their helper containers keep alive.
        """
        graph = self.graphs[held.ref.namespace]
        finished = graph.finished_in(held)
        namespace, holder = _namespace_and_name(held.ref.namespace, held.holder)
        home = self.graphs.get(namespace)
        barrier = home.barrier_of(held) if home else None
        if home is None or barrier is None or held.lease.superseded_by or home.superseded_record(holder):
            return [self._finished_root(graph.namespace, pod) for pod in finished]
        is_working = bool(held.lease.members) and not finished
        nodes: list[Node] = []
        if not is_working:
            for ref in home.failed:
                steps = [failure for failure in failures(home.statuses[ref]) if failure.hold == holder]
                nodes += [FailedWork(ref, failure.shown, failure) for failure in steps]
        if barrier.missing or barrier.failures or not (nodes or is_working):
            nodes.append(Closed(barrier.ref))
        return nodes

    def _of_work(self, namespace: str, *names: str) -> list[Node]:
        """Return what keeps a Job, an index or a pod from working, or an empty list if it works."""
        full_names = [(namespace, name) for name in names]
        roots = self._obstacle_roots(full_names)
        roots += [self._without_room[name] for name in full_names if name in self._without_room]
        if roots:
            return roots
        waits: list[Node] = [wait for name in full_names for wait in self._waits_by_alias.get(name, ())]
        if waits or namespace not in self.graphs:
            return waits
        crashes = [pod for name in names for pod in self._crashing[namespace].get(name, ())]
        return [*crashes, *awaiting_retry(self.graphs[namespace], names)]

    def _obstacle_roots(self, full_names: Iterable[tuple[str, str]]) -> list[Node]:
        """Return a root for each obstacle of some pods or Jobs, which are given by namespace and name."""
        roots: list[Node] = []
        for name in full_names:
            for namespace, obstacle in self._obstacles.get(name, ()):
                roots.append(self._obstacle_root(namespace, obstacle))
        return roots

    def _suspended_root(self, namespace: str, job: SuspendedJob) -> Root:
        return self._root("suspended", namespace, job.name, job)

    def _finished_root(self, namespace: str, pod: FinishedPod) -> Root:
        return self._root("finished", *_namespace_and_name(namespace, pod.name), pod)

    def _obstacle_root(self, namespace: str, obstacle: Obstacle) -> Root | Obstacle:
        """Return the root of an obstacle. A refused pod is a node before its root, because it is blocked itself."""
        if obstacle.denial:
            return obstacle
        kind: RootType
        if obstacle.webhook:
            kind = "webhook"
        elif obstacle.node:
            kind = "node"
        elif obstacle.is_quota:
            kind = "quota"
        else:
            kind = "start"
        return self._root(kind, *_namespace_and_name(namespace, obstacle.who), obstacle)

    def _of_participants(self, closed: Closed, status: BarrierStatus | WaitGroupStatus) -> Iterator[Node]:
        """Yield the failed participants of a barrier or wait group, and what keeps the others from arriving."""
        failed_ids = {failure.id for failure in failures(status)}
        at_work = [participant for participant in outstanding(status) if participant.id not in failed_ids]
        # The failures are no cause if the participants that still work suffice for the barrier's quorum.
        if not isinstance(status, BarrierStatus) or status.remaining > len(at_work):
            yield from (FailedWork(closed.ref, failure.shown, failure) for failure in failures(status))
        if status.phase == "Failed" and not any(failure.needs_rerun for failure in failures(status)):
            missing = [who for who in status.missing if who.id not in failed_ids]
            held_up = self._of_work(status.namespace, *sorted(counted_as(closed.ref, missing)))
            yield from self._tracer.behind_timeout(closed, held_up) or [self._root_at("stopped", closed)]
        graph = self.graphs[status.namespace]
        suspended_jobs = {job.name for job in graph.suspended_for(closed.ref)}
        for participant in at_work:
            if suspended_jobs & {participant.shown, graph.origins.of(participant.shown).name}:
                continue  # `_of_object` yields the suspended Jobs
            blockers = self._of_work(status.namespace, *sorted(counted_as(closed.ref, [participant])))
            yield from blockers
            if not blockers:
                yield self._root_at("running", closed, participant.shown)
                # Also report the first obstacle of the Job's other pods. Such a pod may have arrived when it started,
                # and now take up the place on the node that this participant needs.
                workload = status.namespace, graph.origins.of(participant.shown).name
                yield from (self._obstacle_root(*sibling) for sibling in self._obstacles.get(workload, ())[:1])

    def _of_work_due_at(self, unused_key: Closed) -> Iterator[Node]:
        """Yield what keeps the first participants of an unused key from arriving. One that simply works is a root."""
        namespace = unused_key.ref.namespace
        for work in self.graphs[namespace].work_due_at(unused_key.ref):
            yield from self._of_work(namespace, work) or [self._root_at("running", unused_key, work)]

    def _of_conditions(self, closed: Closed, gate: GateStatus) -> Iterator[Node]:
        """Yield what keeps each unmet condition of a gate from being met, or else the gate's own state."""
        if gate.phase == "Failed" and (failed_work := self._of_failed_gate(closed, gate)):
            yield from failed_work
            return
        is_evaluated = gate.phase == "Waiting" and gate.override != "Closed" and not gate.unattended
        conditions = unmet(gate) if is_evaluated else []
        for condition in conditions:
            yield from self._of_gate_condition(closed, self.graphs[gate.namespace], condition)
        if not conditions:
            yield self._root_at("unknown" if gate.phase == "Open" else "stopped", closed)

    def _of_failed_gate(self, closed: Closed, gate: GateStatus) -> list[Node]:
        """Return the failures in a gate's conditions, or else those that have made the gate time out."""
        graph = self.graphs[gate.namespace]
        if failed_work := [*failures_behind(graph, gate)]:
            return failed_work
        blockers = (node for condition in unmet(gate) for node in self._of_gate_condition(closed, graph, condition))
        return self._tracer.behind_timeout(closed, blockers)

    def _of_gate_condition(self, gate: Closed, graph: WaitGraph, condition: Check) -> list[Node]:
        """Return what keeps one condition of a gate from being met. `graph` is that of the gate's namespace."""
        target = condition.ref
        if condition.is_superseded:
            return self._of_superseded_condition(gate, target)
        if condition.namespace == graph.namespace:
            is_konductor_object = target.kind in set(Kind)
            if is_konductor_object and condition.state in PENDING_STATES and graph.is_closed(target):
                return [Closed(target)]
            if target.kind == "Job":
                if reports := graph.failures_of(target.name):
                    return [FailedWork(ref, failure.shown, failure) for ref, failure in reports]
                if job := graph.suspended.get(target.name):
                    return [self._suspended_root(graph.namespace, job)]
        blockers = self._of_work(target.namespace, target.name, target.id) if target.kind in WORKLOADS else []
        if not blockers:
            blockers = self._of_pods(graph, Unmet(condition, "pending"))
        return blockers or [self._root_at("unknown", gate)]


def distances(starts: Iterable[Node], edges: Mapping[Node, list[Node]]) -> dict[Node, int]:
    """Return each node that can be reached from `starts`, with its number of steps, the nearest first."""
    steps_to = dict.fromkeys(starts, 0)
    todo = [*steps_to]
    for node in todo:
        for other in edges.get(node, ()):
            if other not in steps_to:
                steps_to[other] = steps_to[node] + 1
                todo.append(other)
    return steps_to


def _namespace_and_name(namespace: str, name: str) -> tuple[str, str]:
    """Split a name as `namespace` knows it: `@team-a/load` is `load` of `team-a`, and `load` is of `namespace`."""
    guest, own = split_guest(name)
    return guest or namespace, own


def _one_root_of_each_type(nodes: list[Node]) -> list[Node]:
    """Drop all but the first root of each type. If many replicas cannot start, one repair helps them all."""
    firsts: dict[object, Node] = {}
    for node in nodes:
        firsts.setdefault(node.type if isinstance(node, Root) else node, node)
    return [*firsts.values()]


def _root_type(condition: Unmet) -> RootType:
    """Return the type of root for a condition of `wait-for` whose cause cannot be followed any further."""
    if condition.check.is_superseded:
        return "superseded"
    if condition.outlook == "pending":
        return "stopped" if condition.check.remedy else "running"
    if condition.outlook == "failed" and condition.may_stay_unmet:  # such as `=Failed` of a Job that has succeeded
        return "finished"
    return condition.outlook


def _root_type_without_work(status: BarrierStatus | WaitGroupStatus) -> RootType:
    """Return the type of root for a barrier or wait group at which no participant explains the wait."""
    return "stopped" if status.phase == "Failed" else "unknown"


def _is_blocked(graph: WaitGraph, wait: Wait) -> bool:
    """Return whether the object of a wait blocks it. One request may name several objects, of which some are free."""
    status = graph.statuses.get(wait.ref)
    if wait.place is None or not isinstance(status, PermitStatus) or status.pauses or graph.is_passed(wait):
        return True
    return not fits(status, wait.place.permits)
