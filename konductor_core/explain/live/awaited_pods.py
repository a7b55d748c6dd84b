"""Finds the pod that keeps an awaited Job, workload or Service from meeting a condition.

If `web` waits for `service/db`, the useful answer is that the pod `db-0` crashes. koncli reads the pods of the objects
that `targets_with_pods` names, and `pod_in_the_way` picks the one with the worst problem.

A condition's `outlook` is `pending` if its object may yet meet it. Its `summary` is the object's state without counts,
such as `Running`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, get_args

from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.statuses import unmet
from konductor_core.models.gate import WORKLOADS, GateStatus
from konductor_core.values.awaited_pods import AwaitedPod, PodProblem

if TYPE_CHECKING:
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Wait
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.values.identity import ObjectRef

__all__ = ["WITH_PODS", "own_waits", "pod_in_the_way", "targets_with_pods"]

WITH_PODS: Final = WORKLOADS | {"Service"}
"""The kinds whose state depends on pods."""


def targets_with_pods(snapshot: NamespaceSnapshot) -> list[ObjectRef]:
    """Return the objects whose pods may explain an unmet condition of a `wait-for` or a gate."""
    conditions = [condition for pod in snapshot.notes.gated for condition in pod.unmet]
    for gate in snapshot.statuses:
        if isinstance(gate, GateStatus) and gate.phase == "Waiting" and gate.waiting:
            conditions += [Unmet(check, "pending") for check in unmet(gate)]
    return [*dict.fromkeys(target for condition in conditions for target in _targets(condition))]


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


def own_waits(graph: WaitGraph, condition: Unmet, pod: AwaitedPod) -> list[Wait]:
    """Return what the pod behind a condition waits for. The graph has no waits of other namespaces."""
    if condition.check.namespace != graph.namespace or pod.problem not in {"gated", "unready"}:
        return []
    return graph.waits_of_pod(pod.name)
