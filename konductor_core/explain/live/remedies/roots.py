"""Chooses the remedies for a *root*: the cause at the bottom of some waits, such as a failed Job or a full quota.

`remedies_of` picks a function by the root's type, and each `_of_…` function yields the remedies of one case. A *hold*
is a lock that belongs to a whole Job or pipeline run. A *key* is one of the independent copies of a keyed object, and
is *unused* until its first use creates it. A pod's *origin* is the controller's record of it.

`kubectl` returns "" if it cannot build a safe command. `command and f"{command} …"` adds options only to a real one.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Any, Final

from konductor_core.explain.live.remedies.conditions import (
    EARLY_START,
    of_absent,
    of_gate,
)
from konductor_core.explain.live.remedies.crashes import of_crashing_pods
from konductor_core.explain.live.remedies.failed_work import (
    of_failed_work,
)
from konductor_core.explain.live.remedies.locks import (
    giving_up,
    holds_until,
    of_holders,
    of_refused_task,
    raising,
    redefining,
    releasing_by_force,
    resuming_slots,
)
from konductor_core.explain.live.remedies.pods import correcting_template, starting_one
from konductor_core.explain.live.remedies.remedy import Remedy, koncli, kubectl, release_command
from konductor_core.explain.live.waits import Wait
from konductor_core.models import (
    BarrierStatus,
    GateStatus,
    OnceStatus,
    PermitStatus,
    SemaphoreStatus,
    WaitGroupStatus,
)
from konductor_core.models.failures import command_line
from konductor_core.values.guests import holder_in, split_guest

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from konductor_core.explain.live.deadlock import Deadlock
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.nodes import Node, Root
    from konductor_core.flows.reading.obstacles import Denial, Obstacle
    from konductor_core.flows.reading.shortages import Shortage
    from konductor_core.values.identity import ObjectRef

__all__ = ["making_room", "remedies_of", "starting_controller"]


_SUSPEND: Final = """-p '{"spec":{"suspend":true}}'"""


def remedies_of(graph: WaitGraph, root: Root, evidence: Sequence[Any], behind: Iterable[Node]) -> Iterator[Remedy]:  # noqa: C901, PLR0912 - a table
    """Yield the remedies of a root. `behind` are the nodes of the dependency graph that it blocks.

    The class of the first `evidence` depends on the root's type. `Blockers` records it.
    """
    first = evidence[0]
    namespace = root.namespace
    match root.type:
        case "deadlock":
            yield from _of_deadlock(graph, first)
        case "failed" | "retry":
            yield from of_failed_work(graph, first)
        case "node":
            yield from _of_lost_node(root, first.node)
        case "quota":
            yield from _of_quota(namespace, first.who)
        case "webhook":
            yield from _of_webhook(namespace, first)
        case "refused":
            yield from _of_denial(graph, first.who, first.denial)
        case "vanished":
            yield from releasing_by_force([first.held])
        case "script":
            risk = "work that the script has left running loses the lock"
            yield Remedy("if its work has ended too, release", release_command(first.ref, first.lease), risk=risk)
        case "room":
            yield from _of_shortage(namespace, first)
        case "start":
            yield from _of_start(graph, namespace, root.name, behind)
        case "crashing":
            yield from of_crashing_pods(graph, evidence)
        case "suspended" | "finished":
            yield from _of_idle_work(root)
        case "held":
            yield from of_holders(graph, sorted(evidence[1:], key=lambda held: held.lease.since_ms), is_deadlock=False)
            yield from resuming_slots(graph.statuses.get(first.ref))
            capped = [node for node in behind if isinstance(node, Wait) and graph.is_capped(node)]
            yield from raising(graph, capped[:1])
        case "running":
            yield Remedy("see whether its pods run", kubectl(namespace, "get", "pods"), "inspect")
        case _:
            yield from _of_closed(graph, first.ref)


def starting_controller(namespace: str) -> Iterator[Remedy]:
    """Yield the steps that bring back the controller, which runs in this namespace."""
    yield Remedy("see why it does not run", kubectl(namespace, "get", "deployments,pods"), "inspect")
    yield Remedy("start the controller again, or tell its operators; it then catches up by itself")


def _of_closed(graph: WaitGraph, ref: ObjectRef) -> Iterator[Remedy]:
    """Yield the remedies for an object whose own state is the cause, and for the holds that wait for it to open."""
    if graph.is_unused_key(ref):
        yield Remedy("see whether pods with this key run", kubectl(ref.namespace, "get", "pods"), "inspect")
    else:
        yield from _of_object(graph, ref)
        yield from resuming_slots(graph.statuses.get(ref))
        for end in holds_until(graph, ref):
            yield from of_refused_task(graph, end)
            yield giving_up(graph, end)


def _of_quota(namespace: str, job: str) -> Iterator[Remedy]:
    yield Remedy("see what is used of it", kubectl(namespace, "describe", "resourcequota"), "inspect")
    yield Remedy(f"raise the quota, or suspend or scale down what waits until {job} has its pods")


def _of_lost_node(root: Root, node: str) -> Iterator[Remedy]:
    yield Remedy("see why it is not ready", command_line("kubectl", "describe", "node", node), "inspect")
    yield Remedy("bring the node back; if that is not possible, switch it off, and only then delete the Node")
    command = kubectl(root.namespace, "delete", "pod", root.name, "--force")
    risk = "if the node is only cut off, the pod keeps working beside its successor"
    yield Remedy("once the node is switched off, remove its pod", command, "override", risk)
    command = "" if node.startswith("-") else command_line("kubectl", "delete", "node", node)
    text = (
        "once the node is switched off, you can delete the Node instead; either way, the pod keeps its locks for one "
        "more grace period"
    )
    yield Remedy(text, command, "override", risk)


def _of_webhook(namespace: str, obstacle: Obstacle) -> Iterator[Remedy]:
    """Yield the remedies for a workload that gets no pods, because Konductor's webhook refuses them or is down."""
    if obstacle.webhook == "refuses":
        again = "replace the Job" if obstacle.who.startswith("job/") else "apply it"
        yield Remedy(f"correct the pod template in the manifest of {obstacle.who}, and {again}")
        return
    command = "kubectl get deployments,pods --all-namespaces --selector=app.kubernetes.io/name=konductor"
    yield Remedy("see whether the webhook is ready again", command, "inspect")
    # Annotate the workload, because any change makes Kubernetes try again at once to create its pods. The pod template
    # stays the same, so no pod is replaced.
    command = kubectl(namespace, "annotate", obstacle.who)
    text = "once the webhook is ready, make Kubernetes try again now; by itself, it may pause for minutes"
    if obstacle.who.startswith("deployment/"):  # only the newest ReplicaSet gets the annotation
        text += ". During a rollout, annotate the old ReplicaSet too"
    yield Remedy(text, command and f'{command} --overwrite retried-at="$(date +%s)"', is_partial=True)


def _of_denial(graph: WaitGraph, who: str, denial: Denial) -> Iterator[Remedy]:
    """Yield the remedies for a gated pod whose request is refused. Either the request or its object may be wrong."""
    _, pod = split_guest(who)
    yield Remedy(f"see the Events of pod {pod}", kubectl(denial.namespace, "describe", "pod", pod), "inspect")
    origin = graph.origins.pods.get(holder_in(graph.namespace, denial.namespace, pod))
    correction = f"to change the pod's annotations, {correcting_template(graph, origin)}"
    yield Remedy(f"{denial.remedy}; {correction}" if denial.remedy else correction)


def _of_start(graph: WaitGraph, namespace: str, pod: str, behind: Iterable[Node]) -> Iterator[Remedy]:
    """Yield the remedies for a pod that cannot start."""
    origin = graph.origins.pods.get(holder_in(graph.namespace, namespace, pod))
    if origin and origin.has_crashed:
        # Deleting the pod would not help: its log would be lost, and its replacement would crash in the same way.
        container = origin.failed_container
        logs = command_line("kubectl", "-n", namespace, "logs", f"pod/{pod}", "-c", container)
        yield Remedy(f"see why container {container} has exited", logs, "logs")
        correction = correcting_template(graph, origin)
        yield Remedy(f"remove the cause of the crash, and the pod tries again by itself; or {correction}")
        return
    yield Remedy("see why it cannot start", kubectl(namespace, "describe", "pod", pod), "inspect")
    if origin and origin.awaits_readiness and origin.started_ms:
        logs = kubectl(namespace, "logs", f"pod/{pod}")
        yield Remedy("read its log", logs and f"{logs} --all-containers --ignore-errors", "logs")
    blocks_lock_queue = any(isinstance(node, Wait) and node.place for node in behind)
    if blocks_lock_queue:
        # A pod that holds its locks until it is ready may run a migration in one container while another is stuck.
        # Deleting it is risky then.
        risk = "a migration that runs in the pod is cut off" if origin and origin.awaits_readiness else ""
        yield Remedy("end the pod, which frees its permits", kubectl(namespace, "delete", "pod", pod), risk=risk)
    yield Remedy(f"create what the pod lacks, or {correcting_template(graph, origin)}")


def _of_idle_work(root: Root) -> Iterator[Remedy]:
    """Yield the remedies for a suspended Job, or for a pod that only its helper containers keep alive."""
    kind, namespace, name = root
    if kind == "suspended":
        yield Remedy("see what has suspended it", kubectl(namespace, "describe", f"job/{name}"), "inspect")
        yield Remedy(f"resume job/{name}; if a queue keeps it back, free the quota that the waiting Jobs use")
        return
    risk = "results that its tool has not collected are lost, and the tool or its Job may repeat the work"
    yield Remedy("if nothing will stop its helpers, end the pod", kubectl(namespace, "delete", "pod", name), risk=risk)
    yield Remedy("if the helpers need no lease, give later pods konductor.io/early-release: main-container")


def _of_shortage(namespace: str, shortage: Shortage) -> Iterator[Remedy]:
    """Yield the remedies for a hold whose next pod finds no quota or no node."""
    if shortage.is_quota:
        yield from _of_quota(namespace, f"job/{shortage.name}")
    else:
        yield Remedy("see whether a node is coming", kubectl(namespace, "describe", "pod", shortage.name), "inspect")


def making_room(shortage: Shortage) -> Iterator[Remedy]:
    """Yield the steps that remove the waiters that take up the node or quota that a hold's next pod needs.

    Jobs are suspended, because a Job would replace a deleted pod at once.
    """
    jobs = defaultdict[str, set[str]](set)
    pods = defaultdict[str, set[str]](set)
    for occupant in shortage.occupants:
        if occupant.job:
            jobs[occupant.namespace].add(occupant.job)
        else:
            pods[occupant.namespace].add(occupant.pod)
    later = f"when the hold {shortage.holder} has ended"
    for namespace, names in jobs.items():
        command = kubectl(namespace, "patch", "job", *sorted(names))
        text = f"suspend the waiting Jobs, and resume them {later}"
        yield Remedy(text, command and f"{command} {_SUSPEND}", risk="they stay suspended until you resume them")
    for namespace, names in pods.items():
        command = kubectl(namespace, "delete", "pod", *sorted(names))
        text = f"delete the waiting pods, and start them again {later}"
        yield Remedy(text, command, risk="a tool that replaces them at once takes the room again")


def _of_deadlock(graph: WaitGraph, deadlock: Deadlock) -> Iterator[Remedy]:
    """Yield the remedies for a deadlock: make room, raise a quota, end a holder, or change the order of the waits."""
    steps = deadlock.steps
    if steps[0].shortage:
        yield from making_room(steps[0].shortage)
        return
    if steps[0].how == "quota":
        yield from _of_quota(graph.namespace, steps[0].blocker)
        return
    if leases := [step.held for step in steps if step.held]:
        yield from of_holders(graph, leases, is_deadlock=True)
    else:
        yield Remedy("change the order of these waits; koncli check finds such cycles in manifests")
        yield from starting_one(graph, [step.wait for step in steps])
    yield from raising(graph, [step.wait for step in steps if step.how in {"holds", "ahead"}])


def _of_object(graph: WaitGraph, ref: ObjectRef) -> Iterator[Remedy]:
    """Yield the remedies for an object that is missing or paused, or for which no known work is under way."""
    match status := graph.statuses.get(ref):
        case None:
            yield from of_absent(graph, ref)
        case PermitStatus() if status.pauses:
            for pause in status.pauses:
                command = koncli(ref._replace(key=pause.key), "resume")
                yield Remedy(f"once the reason is gone, end the pause that {pause.by} has begun", command)
        case SemaphoreStatus() if not status.spec.permits:
            yield Remedy(f"give {ref.parent.id} permits again", redefining(graph, status, "N"))
        case OnceStatus() if pod := graph.crashed_runners.get(
            ref
        ):  # it failed while running the Once, and cannot start
            # Without --ignore-errors, kubectl fails at the containers that have not started.
            logs = kubectl(ref.namespace, "logs", f"pod/{pod}")
            yield Remedy("see why the last run has failed", f"{logs} --all-containers --ignore-errors", "logs")
            yield Remedy("remove the cause, and the pod tries again by itself; or release a fix, or roll back")
        case OnceStatus():
            yield Remedy("run it", f"{koncli(ref, 'run')} -- COMMAND")
        case BarrierStatus(phase="Waiting") | WaitGroupStatus(phase="Waiting" | "Idle"):
            yield from _of_missing_work(graph, status)
        case GateStatus() if status.phase != "Open":
            yield from of_gate(graph, status)


def _of_missing_work(graph: WaitGraph, status: BarrierStatus | WaitGroupStatus) -> Iterator[Remedy]:
    """Yield the remedies for a barrier or wait group that waits for work of which nothing is known."""
    ref = status.ref
    yield Remedy("see whether all Jobs were created", kubectl(ref.namespace, "get", "jobs"), "inspect")
    if status.phase == "Idle":  # a worker that is done counts only once members were added
        yield Remedy(f"start the work that is missing, beginning with the Job that adds members to {ref.id}")
    else:
        yield Remedy("start the work that is missing, or correct the name at which it arrives")
    if isinstance(status, BarrierStatus) and not graph.maybe_missing(status):
        yield Remedy("arrive for work that is done", koncli(ref, "arrive", "ID"), "override", EARLY_START)
