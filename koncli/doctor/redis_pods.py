"""Explains why a pod of the chart's Redis does not start, for `koncli doctor` and `make deploy`. Does no I/O."""

from typing import TYPE_CHECKING, Final

from koncli.doctor.findings import Finding, bad
from konductor_core.values.kube_objects import KubeObject, KubePod

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.values.shapes import Json

__all__ = ["QUERY", "missing_image", "stuck_redis"]

QUERY: Final = ("statefulsets,pods", "--selector=app.kubernetes.io/name=konductor")
"""The arguments with which `kubectl get` lists what `stuck_redis` needs."""

_PULL_FAILURES: Final = frozenset({"ErrImagePull", "ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName"})


def stuck_redis(bodies: Sequence[Json], kubectl: str) -> Finding | None:
    """Return why a pod of Redis stays down until somebody acts, or None if no pod does.

    `bodies` are the StatefulSets and pods that `QUERY` lists. `kubectl` is the beginning of the commands in remedies.
    """
    owners = {body["metadata"]["uid"]: KubeObject(body) for body in bodies if body["kind"] == "StatefulSet"}
    for pod in (KubePod(body) for body in bodies if body["kind"] == "Pod"):
        owner = owners.get(pod.controller.get("uid"))
        if owner and (finding := _examine(pod, owner, kubectl)):
            return finding
    return None


def missing_image(pod: KubePod) -> str:
    """Return an image of the pod that its node cannot pull, or ""."""
    for container in (*pod.init_statuses, *pod.app_statuses):
        if container.get("state", {}).get("waiting", {}).get("reason") in _PULL_FAILURES:
            return str(container["image"])
    return ""


def _examine(pod: KubePod, owner: KubeObject, kubectl: str) -> Finding | None:
    """Return a finding if the pod cannot pull its image, or is stuck with outdated settings."""
    # Until Kubernetes has observed the StatefulSet's present spec, its `updateRevision` is out of date.
    if pod.is_deleting or pod.condition("Ready") or not owner.is_observed:
        return None
    image = missing_image(pod)
    problem = f"the Redis pod {pod.name} is not ready"
    if image:
        problem = f"the Redis pod {pod.name} cannot pull the image {image}"
    delete_command = f"{kubectl} -n {pod.namespace} delete pod {pod.name}"
    # A single server is an ordered StatefulSet, which updates a pod only while that pod is ready.
    is_ordered = owner.spec.get("podManagementPolicy") != "Parallel"
    is_outdated = pod.labels.get("controller-revision-hash") != owner.status.get("updateRevision")
    if is_ordered and is_outdated:
        cause = "the pod has outdated settings, but Kubernetes does not replace a pod that is not ready"
        return bad(f"{problem}; {cause}", f"run {delete_command}")
    if not image:
        return None
    remedy = "correct the chart value redis.image or image.pullSecrets"
    if is_ordered:
        remedy += f", and then run {delete_command}"
    return bad(problem, remedy)
