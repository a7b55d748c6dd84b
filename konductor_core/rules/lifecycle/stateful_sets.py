"""Decides whether to delete a StatefulSet's pod that waits, and has an outdated revision. Does no I/O.

Kubernetes does not update a StatefulSet's pod that is not ready. If `db-0` waits for a failed migration, it would
therefore block the corrected release.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import Json, mapping

if TYPE_CHECKING:
    from konductor_core.rules.wait_for.revisions import RevisionRef

__all__ = ["Outdated", "judge_outdated"]


class Outdated(NamedTuple):
    """The verdict that a pod's StatefulSet has moved on to another revision."""

    stateful_set: str
    """The StatefulSet, as in `statefulset/db`."""
    newer: str
    """The name of the revision that the StatefulSet has moved on to."""
    remedy: str = ""
    """What the user must do, if the pod has to stay until then. Empty if the pod can be deleted."""


def judge_outdated(pod: str, revision: RevisionRef, body: Json) -> Outdated | None:
    """Return the verdict on the pod of this name, if the StatefulSet in `body` has moved on from its revision.

    Return None unless the StatefulSet is known to want a pod of that ordinal, and to have another revision by now.
    """
    workload = KubeObject(body)
    newer = workload.status.get("updateRevision")
    # `is_observed` is false while the status is of an older generation of the StatefulSet.
    if workload.uid != revision.owner_uid or workload.is_deleting or not workload.is_observed:
        return None
    ordinal = pod.rpartition("-")[2]
    if not newer or newer == revision.ref.name or not ordinal.isdecimal():
        return None
    position = int(ordinal) - (mapping(workload.spec, "ordinals").get("start") or 0)
    if not 0 <= position < workload.replicas:  # the StatefulSet wants no pod of this ordinal
        return None
    strategy = mapping(workload.spec, "updateStrategy")
    name = f"statefulset/{workload.name}"
    if strategy.get("type") == "OnDelete":
        return Outdated(
            name, newer, f"{name} has the strategy OnDelete: kubectl -n {workload.namespace} delete pod {pod}"
        )
    rolling_update = strategy.get("rollingUpdate")
    # Kubernetes recreates the pods below the partition from `currentRevision`. Deleting one of them could loop.
    partition = workload.count("currentReplicas") if rolling_update is None else rolling_update.get("partition") or 0
    if position < partition and workload.status.get("currentRevision") != newer:
        return Outdated(name, newer, f"set spec.updateStrategy.rollingUpdate.partition of {name} to {position}")
    return Outdated(name, newer)
