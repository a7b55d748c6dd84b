"""The pods, Jobs and Deployments of a run as an API server would show them, for the rules that a controller applies."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any, Final

from koncli.local.pods.pod import FAILED
from koncli.local.workloads.jobs import COMPLETE
from konductor_core.pods.annotations import STOPPED
from konductor_core.pods.grants import RELEASED
from konductor_core.pods.parsed_annotations import WHEN_READY
from konductor_core.values.durations import rfc3339
from konductor_core.values.kube_objects import JOB_NAME, JOB_UID

if TYPE_CHECKING:
    from koncli.local.pods.pod import ContainerRun, Pod
    from koncli.local.pods.podspec import Container
    from koncli.local.workloads.jobs import Job
    from koncli.local.workloads.replicas import Replicas

_ORIGIN: Final = time.time() - time.monotonic()  # noqa: TID251 - API objects have times of the wall clock


def _time(moment: float | None) -> str | None:
    return None if moment is None else rfc3339(int((_ORIGIN + moment) * 1000))


def job_body(job: Job) -> dict[str, Any]:
    """Return a Job."""
    end = {"type": job.phase, "status": "True", "reason": job.reason, "lastTransitionTime": _time(job.ended)}
    return {
        "metadata": {"name": job.name, "namespace": job.spec.pod.namespace, "uid": job.spec.uid},
        "spec": {
            "completions": job.spec.completions,
            "parallelism": job.spec.parallelism,
            "completionMode": "Indexed" if job.spec.indexed else "NonIndexed",
            "template": {"metadata": {"annotations": job.spec.annotations}},
        },
        "status": {
            "active": sum(pod.ended is None for pod in job.pods),
            "ready": sum(pod.ready for pod in job.pods),
            "succeeded": job.succeeded,
            "completedIndexes": ",".join(map(str, sorted(job.completed_indexes))),
            "conditions": [end] if job.phase in {COMPLETE, FAILED} else [],
        },
    }


def replicas_body(workload: Replicas) -> dict[str, Any]:
    """Return a Deployment, a StatefulSet or a DaemonSet."""
    wanted, available = workload.spec.replicas, workload.available_replicas
    pods = sum(pod.ended is None and not pod.stopping for pod in workload.pods)
    if workload.spec.kind == "DaemonSet":
        counts = {"desiredNumberScheduled": wanted, "updatedNumberScheduled": pods, "numberAvailable": available}
        return {"status": counts}
    counts = {"replicas": pods, "updatedReplicas": pods, "availableReplicas": available, "readyReplicas": available}
    return {"spec": {"replicas": wanted}, "status": counts}


def pod_body(pod: Pod, *, is_bare: bool = False) -> dict[str, Any]:
    """Return a pod."""
    labels = pod.spec.labels
    job = {"kind": "Job", "name": labels.get(JOB_NAME), "uid": labels[JOB_UID]} if JOB_UID in labels else {}
    return {
        "metadata": {
            "name": pod.name,
            "namespace": pod.identity.namespace,
            "uid": pod.identity.uid,
            "annotations": _annotations(pod),
            "ownerReferences": [] if is_bare else [{**pod.identity.owner, **job, "controller": True}],
            "creationTimestamp": _time(pod.started),
            "deletionTimestamp": _time(pod.ended or time.monotonic()) if pod.interrupted else None,
        },
        "spec": {
            "restartPolicy": pod.spec.restart_policy,
            "initContainers": list(map(_container, pod.spec.init)),
            "containers": list(map(_container, pod.spec.apps)),
        },
        "status": {
            "phase": pod.phase,
            "conditions": [{"type": "Ready", "status": str(pod.ready), "lastTransitionTime": _time(pod.ended)}],
            "initContainerStatuses": [_container_status(pod.containers[container.name]) for container in pod.spec.init],
            "containerStatuses": [_container_status(pod.containers[container.name]) for container in pod.spec.apps],
        },
    }


def _annotations(pod: Pod) -> dict[str, str]:
    annotations = dict(pod.spec.annotations)
    if pod.stop_mark:
        annotations[STOPPED] = pod.stop_mark
    if pod.has_released:
        annotations[RELEASED] = WHEN_READY
    return annotations


def _container(container: Container) -> dict[str, Any]:
    return {
        "name": container.name,
        "command": container.command,
        "args": container.args,
        "env": [{"name": variable.name} for variable in container.env],
        "restartPolicy": container.restart_policy,
        "restartPolicyRules": [{"exitCodes": {"values": [code]}} for code in container.restart_codes.values],
    }


def _container_status(run: ContainerRun) -> dict[str, Any]:
    status = {"name": run.container.name, "restartCount": run.restarts, "ready": run.ready}
    start = {} if run.started is None else {"startedAt": _time(run.started)}
    if run.exit is None:  # it is waiting or running
        return {**status, "state": {run.phase: start}}
    end = {"terminated": {**start, "exitCode": run.exit.code, "reason": "StartError" if run.exit.error else ""}}
    if run.phase == "backoff":
        return {**status, "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": end}
    return {**status, "state": end}
