"""Finds the pod that keeps an awaited Job, workload or Service from meeting a condition.

If `web` waits for `service/db`, the useful answer is that the pod `db-0` crashes. koncli reads the pods of the objects
that `targets_with_pods` names, and `pod_in_the_way` picks the one with the worst problem.

A condition's `outlook` is `pending` if its object may yet meet it. Its `summary` is the object's state without counts,
such as `Running`.
"""

from typing import TYPE_CHECKING, Final, get_args

from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.statuses import unmet
from konductor_core.models.gate import WORKLOADS, GateStatus
from konductor_core.values.awaited_pods import AwaitedPod, PodProblem
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Wait
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot

__all__ = ["WITH_PODS", "failed_pod_of", "may_involve_failed_jobs", "own_waits", "pod_in_the_way", "targets_with_pods"]

WITH_PODS: Final = WORKLOADS | {"Service"}
"""The kinds whose state depends on pods."""


def may_involve_failed_jobs(snapshot: NamespaceSnapshot) -> bool:
    """Return whether the namespace's failed Jobs are worth listing: a wait is blocked by a failure, or has failed."""
    for pod in snapshot.notes.gated:
        if any(condition.check.type == "Job" and condition.outlook == "failed" for condition in pod.unmet):
            return True
    if any(isinstance(status, GateStatus) and status.phase == "Failed" for status in snapshot.statuses):
        return True
    return any(origin.kind == "Job" and origin.expired_targets for origin in snapshot.origins.values())


def targets_with_pods(snapshot: NamespaceSnapshot) -> list[ObjectRef]:
    """Return the objects whose pods may explain an unmet condition of a `wait-for` or a gate, or an ended wait."""
    conditions = [condition for pod in snapshot.notes.gated for condition in pod.unmet]
    for gate in snapshot.statuses:
        if isinstance(gate, GateStatus) and gate.phase == "Waiting" and gate.waiting:
            conditions += [Unmet(check, "pending") for check in unmet(gate)]
    targets = [target for condition in conditions for target in _targets(condition)]
    targets += [ObjectRef("Job", snapshot.namespace, name) for name in snapshot.job_failures]
    return [*dict.fromkeys(targets)]


def _targets(condition: Unmet) -> list[ObjectRef]:
    """Return the objects of a condition if their pods may explain why it is unmet."""
    # The pods of another run's Job explain nothing, and neither do the failed attempts of a Job that has succeeded.
    is_up_to_pods = condition.outlook == "pending" or condition.summary == "Failed"
    if condition.check.type in WITH_PODS and is_up_to_pods and not condition.check.remedy:
        return condition.subjects
    return []


def pod_in_the_way(graph: WaitGraph, condition: Unmet) -> AwaitedPod | None:
    """Return the pod that says most about an unmet condition, if the cluster was read.

    A pod that waits itself comes last. While another pod of a Service is starting, such a wait is no deadlock.
    """
    pods = [pod for target in _targets(condition) for pod in graph.awaited_pods.get(target, ())]

    def rank(pod: AwaitedPod) -> tuple[bool, int]:
        return bool(own_waits(graph, condition, pod)), get_args(PodProblem).index(pod.problem)

    return min(pods, key=rank, default=None)


def failed_pod_of(graph: WaitGraph, job: ObjectRef) -> AwaitedPod | None:
    """Return the pod that shows a Job's first failure, if the cluster was read and the pod still exists."""
    return next((pod for pod in graph.awaited_pods.get(job, ()) if pod.problem == "failed"), None)


def own_waits(graph: WaitGraph, condition: Unmet, pod: AwaitedPod) -> list[Wait]:
    """Return what the pod behind a condition waits for. The graph has no waits of other namespaces."""
    if condition.check.namespace != graph.namespace or pod.problem not in {"gated", "lingering", "unready"}:
        return []
    return graph.waits_of_pod(pod.name)
