"""What Konductor's pods say about a failed installation. Pure."""

from typing import TYPE_CHECKING

from koncli.doctor.redis_pods import missing_image, stuck_redis
from konductor_core.values.kube_objects import KubePod

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.values.shapes import Json

__all__ = ["causes"]


def causes(bodies: Sequence[Json], kubectl: str) -> list[str]:
    """Return a line with the remedy for each cause that the StatefulSets and pods show."""
    lines = []
    if finding := stuck_redis(bodies, kubectl):
        lines.append(f"{finding.message}: {finding.remedy}")
    pods = [KubePod(body) for body in bodies if body["kind"] == "Pod"]
    unready = [pod for pod in pods if not (pod.condition("Ready") or pod.is_deleting)]
    images = {missing_image(pod) for pod in unready if pod.controller.get("kind") != "StatefulSet"}
    lines += [
        f"the nodes cannot pull {image}: if its registry needs credentials, "
        "set image.pullSecrets and webhook.sidecar.pullSecrets in HELM_ARGS"
        for image in sorted(images - {""})
    ]
    if unready:
        names = " ".join(pod.name for pod in unready)
        lines.append(f"for the pods that are not ready, see {kubectl} -n {unready[0].namespace} describe pod {names}")
    return lines
