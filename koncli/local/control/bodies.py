"""Describes the pods, Jobs and Deployments of a local run as an API server would.

The controller's rules read such API objects (*bodies*), so a local run can apply the same rules.
"""

import time
from typing import TYPE_CHECKING, Any, Final

from koncli.local.pods.pod import FAILED
from koncli.local.workloads.jobs import COMPLETE
from konductor_core.pods.annotations import SCHEDULING_GATE, STOPPED
from konductor_core.pods.grants import RELEASED
from konductor_core.pods.parsed_annotations import WHEN_READY
from konductor_core.values.durations import rfc3339
from konductor_core.values.kube_objects import JOB_NAME, JOB_UID, is_own_container

if TYPE_CHECKING:
    from koncli.local.pods.pod import ContainerRun, Pod
    from koncli.local.pods.podspec import Container
    from koncli.local.workloads.jobs import Job
    from koncli.local.workloads.replicas import Replicas

_WALL_CLOCK_OFFSET_S: Final = time.time() - time.monotonic()  # noqa: TID251 - API objects have times of the wall clock


def _timestamp(moment: float | None) -> str | None:
    """Return a moment of the monotonic clock as a timestamp of the API."""
    return None if moment is None else rfc3339(int((_WALL_CLOCK_OFFSET_S + moment) * 1000))


def job_body(job: Job) -> dict[str, Any]:
    """Return a Job."""
    end_condition = {
        "type": job.phase,
        "status": "True",
        "reason": job.reason,
        "lastTransitionTime": _timestamp(job.ended),
    }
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
            "failedIndexes": ",".join(map(str, sorted(job.failed_indexes))),
            "conditions": [end_condition] if job.phase in {COMPLETE, FAILED} else [],
        },
    }


def replicas_body(workload: Replicas) -> dict[str, Any]:
    """Return a Deployment, a StatefulSet or a DaemonSet."""
    wanted, available = workload.spec.replicas, workload.available_replicas
    live_pods = sum(pod.ended is None and not pod.stopping for pod in workload.pods)
    if workload.spec.kind == "DaemonSet":
        counts = {"desiredNumberScheduled": wanted, "updatedNumberScheduled": live_pods, "numberAvailable": available}
        return {"status": counts}
    counts = {
        "replicas": live_pods,
        "updatedReplicas": live_pods,
        "availableReplicas": available,
        "readyReplicas": available,
    }
    return {"spec": {"replicas": wanted}, "status": counts}


def pod_body(pod: Pod, *, is_bare: bool = False) -> dict[str, Any]:
    """Return a pod. `is_bare` leaves out the owner reference."""
    labels = pod.spec.labels
    job_owner = {"kind": "Job", "name": labels.get(JOB_NAME), "uid": labels[JOB_UID]} if JOB_UID in labels else {}
    return {
        "metadata": {
            "name": pod.name,
            "namespace": pod.identity.namespace,
            "uid": pod.identity.uid,
            "annotations": _annotations(pod),
            "ownerReferences": [] if is_bare else [{**pod.identity.owner, **job_owner, "controller": True}],
            "creationTimestamp": _timestamp(pod.started),
            "deletionTimestamp": _timestamp(pod.ended or time.monotonic()) if pod.interrupted else None,
        },
        "spec": {
            "restartPolicy": pod.spec.restart_policy,
            "schedulingGates": [] if pod.is_scheduled else [{"name": SCHEDULING_GATE}],
            "initContainers": list(map(_container, pod.spec.init)),
            "containers": list(map(_container, pod.spec.apps)),
        },
        "status": {
            "phase": pod.phase,
            "reason": pod.status_reason,
            "conditions": [{"type": "Ready", "status": str(pod.ready), "lastTransitionTime": _timestamp(pod.ended)}],
            "initContainerStatuses": [_container_status(pod.containers[container.name]) for container in pod.spec.init],
            "containerStatuses": [_container_status(pod.containers[container.name]) for container in pod.spec.apps],
        },
    }


def _annotations(pod: Pod) -> dict[str, str]:
    """Return the pod's annotations, with those that the controller would have added by now."""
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
    started_at = {} if run.started is None else {"startedAt": _timestamp(run.started)}
    if run.exit is None:  # it is waiting or running
        return {**status, "state": {run.phase: started_at}}
    end = {
        "exitCode": run.exit.code,
        "reason": "StartError" if run.exit.error else "",
        "finishedAt": _timestamp(run.ended),
    }
    # Konductor's containers have `terminationMessagePolicy: FallbackToLogsOnError`. Their error names the failed wait.
    if run.exit.code and is_own_container(run.container.name):
        end["message"] = "\n".join(run.tail)
    terminated = {"terminated": started_at | end}
    if run.phase == "backoff":
        return {**status, "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": terminated}
    return {**status, "state": terminated}
