"""The one place where the controller stops a pod: by deleting it, setting its deadline, or setting its phase.

A *gated* pod is one that a scheduling gate keeps unscheduled, so that it has no kubelet yet.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.errors import Superseded
from konductor_core.kube_client import ApiError, ApiUnavailable, Conflict, KubernetesClient, ObjectMissing
from konductor_core.pods.annotations import STOPPED, SUPERSEDED
from konductor_core.rules.arrivals.attempts import PASSED_DEADLINE
from konductor_core.rules.lifecycle.pods import Pod
from konductor_core.values.durations import rfc3339

if TYPE_CHECKING:
    from konductor_core.rules.lifecycle.decisions import Stop


async def stop_pod(api: KubernetesClient, pod: Pod, stop: Stop) -> None:
    """Delete a pod with its grace period. A later pod of the same name is left alone.

    If `stop.is_marked`, first write the reason to the pod's `stopped` annotation, because the app may exit with 0.
    """
    if stop.is_marked:
        with suppress(ObjectMissing, Conflict):
            await api.patch(pod.key, {"metadata": {"uid": pod.uid, "annotations": {STOPPED: stop.reason}}})
    await api.delete(pod.key, pod.uid)


async def delete_unchanged_pod(api: KubernetesClient, pod: Pod) -> bool:
    """Delete a pod with its grace period. Return False if the pod is gone, or has changed since it was read."""
    return await api.delete(pod.key, pod.uid, version=pod.version)


async def expire_pod(api: KubernetesClient, pod: Pod, stop: Stop) -> str:
    """Set a pod's `activeDeadlineSeconds`, so that the kubelet stops it and it remains as a failed pod.

    The pod gets its grace period. The kubelet reports the phase `Failed` only when all containers have exited, so the
    leases last until then. Return the API's error message if it refuses the patch, and otherwise an empty string.
    """
    metadata = {"uid": pod.uid, "annotations": {STOPPED: stop.reason}}
    try:
        await api.patch(pod.key, {"metadata": metadata, "spec": {"activeDeadlineSeconds": PASSED_DEADLINE}})
    except ApiUnavailable:
        raise
    except ObjectMissing, Conflict:
        return ""  # the pod is gone
    except ApiError as error:  # an admission webhook chooses its own HTTP status
        return str(error)
    return ""


async def delete_waiting_pod(api: KubernetesClient, pod: Pod) -> str:
    """Delete a waiting pod, provided that it has not changed, and so is not known to have started.

    Return the API's error message if it refuses, and otherwise an empty string. Raises `Conflict` if the pod has
    changed.
    """
    try:
        is_deleted = await delete_unchanged_pod(api, pod)
    except ApiUnavailable:
        raise
    except ApiError as error:
        return str(error)
    # The deletion has had no effect if the pod is gone, or if it has changed. Find out which.
    current_body = None if is_deleted else await api.get(pod.key)
    if current_body and Pod.of(current_body).uid == pod.uid:
        raise Conflict(f"{pod.key} has changed")
    return ""


async def fail_gated_pod(api: KubernetesClient, pod: Pod, reason: str, message: str, now_ms: int) -> Pod:
    """Set the phase of a pod that has no kubelet yet to `Failed`, and return the changed pod.

    Raises `ObjectMissing`, or `Conflict` if the pod has changed since it was read.
    """
    explanation = {"reason": reason, "message": message[:1_000]}
    now = rfc3339(now_ms)
    # kubectl shows the reason of this condition.
    condition = {"type": "PodScheduled", "status": "False", "lastTransitionTime": now, **explanation}
    status: dict[str, object] = {"phase": "Failed", "conditions": [condition], **explanation}
    if reason == SUPERSEDED:
        # A mutex's `onConflict` has cancelled the pod in favour of another Job.
        # With this exit code, the Job's `podFailurePolicy` treats the pod as it would with a sidecar.
        state = {"terminated": {"exitCode": Superseded.exit_code, "finishedAt": now, **explanation}}
        status["containerStatuses"] = [{"name": pod.first_container, "state": state, "started": False}]
    return Pod.of(await api.patch(pod.key, {"status": status}, version=pod.version, part="status"))
