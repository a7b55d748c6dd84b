"""The remedies for the pods of an awaited Job, workload or Service, such as a database pod that crashes."""

import json
from typing import TYPE_CHECKING, Final

from konductor_core.explain.live.remedies.remedy import Remedy, kubectl
from konductor_core.models.failures import command_line
from konductor_core.pods.annotations import SCHEDULING_GATE

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Wait
    from konductor_core.values.awaited_pods import AwaitedPod
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.origins import Origin

__all__ = ["correcting_template", "look_at_pod", "of_awaited_pod", "repeating_corrected", "starting_one"]

_REMOVE_SCHEDULING_GATE: Final = {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE, "$patch": "delete"}]}}


def look_at_pod(namespace: str, pod: AwaitedPod) -> Remedy:
    """Return the remedy that shows the log of the failed container, or else the pod's Events."""
    if not pod.container:
        return Remedy(f"see the Events of pod {pod.name}", kubectl(namespace, "describe", "pod", pod.name), "inspect")
    words = ["kubectl", "-n", namespace, "logs", f"pod/{pod.name}", "-c", pod.container]
    if pod.has_restarted:
        words.append("--previous")
    return Remedy(f"see why container {pod.container} has exited", command_line(*words), "logs")


def of_awaited_pod(target: ObjectRef, pod: AwaitedPod, cron_job: str) -> Iterator[Remedy]:
    """Yield the steps for the pod that keeps a target from meeting a condition. `cron_job` owns the target, if any."""
    if pod.problem == "missing":
        workloads = kubectl(target.namespace, "get", "deployments,statefulsets")
        yield Remedy("see whether its workload exists, and has replicas", workloads, "inspect")
        yield Remedy(f"apply or scale up the workload behind {target.id}, or correct the Service's selector")
        return
    yield look_at_pod(target.namespace, pod)
    correction = "replace its Job with a corrected one" if target.kind == "Job" else "correct its manifest"
    if cron_job:
        correction = repeating_corrected(cron_job)
    if pod.problem == "stuck":
        yield Remedy(f"provide what pod {pod.name} lacks, or {correction}")
    elif pod.problem == "lingering":
        helpers = " or ".join(pod.helpers)
        sidecar = "make it a native sidecar (an init container with restartPolicy: Always)"
        yield Remedy(f"if {helpers} is not meant to end, {sidecar}: {correction}")
    elif pod.problem == "crashing":
        yield Remedy(f"remove the cause of the crash of pod {pod.name}, or {correction}")


def correcting_template(graph: WaitGraph, origin: Origin | None) -> str:
    """Return how a pod is replaced by one with a corrected template."""
    if origin and origin.kind == "Job" and (cron_job := graph.failed_jobs.cron_job_of(origin.name)):
        return repeating_corrected(cron_job)
    if origin and origin.kind == "Pod" and origin.owners:  # a StatefulSet does not replace an unready pod
        return "correct its template and then delete the pod"
    if origin and origin.kind != "Job" and origin.owners:
        return "correct its template and apply it"
    return "correct its template and replace its Job"


def repeating_corrected(cron_job: str) -> str:
    """Return how an unfinished Job of a CronJob gets another template. `koncli rerun` leaves a running Job alone."""
    return f"correct cronjob/{cron_job}, delete its Job, and repeat that with koncli rerun"


def starting_one(graph: WaitGraph, circle: Iterable[Wait]) -> Iterator[Remedy]:
    """Yield the override that starts one pod of a cycle of `wait-for`, by removing its scheduling gate.

    The pod must be known to take no locks: its scheduling gate may be all that keeps it from running without them.
    """
    for wait in circle:
        origin = graph.origins.pods.get(wait.pod)
        if wait.condition and origin and not origin.locks:
            patch = json.dumps(_REMOVE_SCHEDULING_GATE, separators=(",", ":"))
            command = command_line("kubectl", "-n", graph.namespace, "patch", f"pod/{wait.pod}", "-p", patch)
            risk = f"it skips its waits, and starts without {wait.ref.id}"
            yield Remedy(f"start {wait.pod} now, and the others follow", command, "override", risk)
            return
