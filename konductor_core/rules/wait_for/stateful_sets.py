"""Decides about the pod of a StatefulSet that waits for the Job of an outdated revision. Pure.

Kubernetes updates no pod of a StatefulSet that is not ready, so such a pod would keep the corrected release down.
"""

from typing import NamedTuple

from konductor_core.rules.wait_for.revisions import RevisionRef
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import Json, mapping

__all__ = ["Outdated", "judge_outdated"]


class Outdated(NamedTuple):
    """The StatefulSet has a `newer` revision. With a `remedy`, the pod must stay until its user acts."""

    newer: str
    remedy: str = ""


def judge_outdated(pod: str, revision: RevisionRef, body: Json) -> Outdated | None:
    """Return None unless the StatefulSet in `body` is known to want this pod, and to have another revision by now."""
    workload = KubeObject(body)
    newer = workload.status.get("updateRevision")
    if workload.uid != revision.owner_uid or workload.is_deleting or not workload.is_observed:
        return None
    ordinal = pod.rpartition("-")[2]
    if not newer or newer == revision.ref.name or not ordinal.isdecimal():
        return None
    place = int(ordinal) - (mapping(workload.spec, "ordinals").get("start") or 0)
    if not 0 <= place < workload.replicas:
        return None
    strategy, name = mapping(workload.spec, "updateStrategy"), f"statefulset/{workload.name}"
    if strategy.get("type") == "OnDelete":
        return Outdated(newer, f"{name} has the strategy OnDelete: kubectl -n {workload.namespace} delete pod {pod}")
    rolling = strategy.get("rollingUpdate")
    # Kubernetes makes the pods below this place from `currentRevision`. To delete one of them could loop.
    kept = workload.count("currentReplicas") if rolling is None else rolling.get("partition") or 0
    if place < kept and workload.status.get("currentRevision") != newer:
        return Outdated(newer, f"set spec.updateStrategy.rollingUpdate.partition of {name} to {place}")
    return Outdated(newer)
