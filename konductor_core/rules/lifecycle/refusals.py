"""Finds the workloads that cannot create pods, because of a ResourceQuota or of Konductor's webhook. Does no I/O.

Such a workload has no pod that could show the problem. The only trace is an Event `FailedCreate`, in which the
workload's controller quotes the API server's refusal.
"""

import re
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from konductor_core.values.identity import GROUP, ObjectRef
from konductor_core.values.kube_objects import KubeJob, KubeObject, moment_ms
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.values.shapes import Json

__all__ = ["EVENTS", "Refusal", "lacks_pods", "latest_refusals", "workload_id"]

EVENTS: Final = "reason=FailedCreate"
"""The field selector of those Events. Only an Event's message tells who has refused the pod."""

_KINDS: Final = frozenset({"Job", "ReplicaSet", "StatefulSet", "DaemonSet"})
_QUOTA: Final = re.compile(r"exceeded quota.*", re.DOTALL)
_OWN_WEBHOOK: Final = rf'webhook "[-\w.]+\.{re.escape(GROUP)}"'
_DENIED: Final = re.compile(rf"admission {_OWN_WEBHOOK} denied the request: (.*)", re.DOTALL)
_UNANSWERED: Final = re.compile(rf"failed calling {_OWN_WEBHOOK}: (?:failed to call webhook: )?(.*)", re.DOTALL)


class Refusal(NamedTuple):
    """An Event `FailedCreate` about a workload."""

    key: ObjectRef
    """The Event."""
    workload: ObjectRef
    uid: str
    """The uid of the workload."""
    at_ms: int
    """The Event's `lastTimestamp`."""
    text: str = ""
    """The reason of the refusal. Empty unless a quota or Konductor's webhook is the cause."""
    webhook: Literal["", "refuses", "is-down"] = ""
    """What Konductor's webhook does. Empty if the webhook is not the cause."""

    @classmethod
    def of(cls, body: Json) -> Refusal:
        """Return the refusal in an Event."""
        event = KubeObject(body)
        involved = mapping(body, "involvedObject")
        workload = ObjectRef(involved.get("kind", ""), event.namespace, involved.get("name", ""))
        refusal = cls(event.ref("Event"), workload, involved.get("uid", ""), moment_ms(body.get("lastTimestamp")))
        if workload.kind not in _KINDS:
            return refusal

        message = str(body.get("message"))
        if denial := _DENIED.search(message):
            return refusal._replace(text=denial[1], webhook="refuses")
        if failed_call := _UNANSWERED.search(message):
            return refusal._replace(text=failed_call[1], webhook="is-down")
        if exceeded_quota := _QUOTA.search(message):
            return refusal._replace(text=exceeded_quota[0])
        return refusal


def latest_refusals(refusals: Iterable[Refusal]) -> list[Refusal]:
    """Return the last refusal by a quota or the webhook for each workload, the newest last."""
    oldest_first = sorted(refusals, key=lambda refusal: refusal.at_ms)
    latest = {refusal.uid: refusal for refusal in oldest_first if refusal.text}
    return sorted(latest.values(), key=lambda refusal: refusal.at_ms)


def lacks_pods(refusal: Refusal, body: Json) -> bool:
    """Return whether the workload of a refusal still tries to create pods. `body` is empty if the workload is gone."""
    workload = KubeObject(body)
    if not body or workload.uid != refusal.uid or workload.is_deleting:
        return False
    match refusal.workload.kind:
        case "Job":
            return _job_lacks_pods(KubeJob(body))
        case "DaemonSet":
            return workload.count("currentNumberScheduled") < workload.count("desiredNumberScheduled")
        case "StatefulSet" if workload.spec.get("podManagementPolicy") != "Parallel":
            # Such a StatefulSet creates the next pod only once all of its pods are ready.
            return workload.count("readyReplicas") == workload.count("replicas") < workload.replicas
    return workload.count("replicas") < workload.replicas


def _job_lacks_pods(job: KubeJob) -> bool:
    wanted_pods = int(job.spec.get("parallelism", 1))
    completions = job.spec.get("completions")
    if completions is not None:
        wanted_pods = min(wanted_pods, completions - job.succeeded)
    elif job.succeeded:  # a work queue gets no more pods after its first success
        return False
    return not job.is_suspended and not job.outcome and job.status.get("active", 0) < wanted_pods


def workload_id(refusal: Refusal, body: Json) -> str:
    """Return the name by which users know the workload: for a ReplicaSet, that of its Deployment."""
    owner = KubeObject(body).controller
    if refusal.workload.kind == "ReplicaSet" and owner:
        return f"{owner.get('kind', '').lower()}/{owner.get('name')}"
    return refusal.workload.id
