"""The one place where the controller deletes a pod. `work.decisions` decides when."""

from contextlib import suppress

from konductor_core.kube_client import Conflict, KubernetesClient, Missing
from konductor_core.pods.annotations import STOPPED
from konductor_core.work.decisions import Stop
from konductor_core.work.pods import Pod


async def stop_pod(api: KubernetesClient, pod: Pod, stop: Stop) -> None:
    """Delete a pod with its grace period. A later pod of the same name is left alone."""
    if stop.is_marked:
        with suppress(Missing, Conflict):
            await api.patch(pod.key, {"metadata": {"uid": pod.uid, "annotations": {STOPPED: stop.reason}}})
    await api.delete(pod.key, pod.uid)
