"""Describes the pods, Jobs and Deployments of a local run as an API server would.

The controller's parts read such API objects (*bodies*). A field with the value None is left out of the API.
"""

import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from koncli.local.control.memory_api import merged
from koncli.local.pods.pod import FAILED
from koncli.local.workloads.jobs import COMPLETE
from konductor_core.conditions.services import SERVICE_NAME
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import SCHEDULING_GATE, Annotation
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.durations import rfc3339
from konductor_core.values.kube_objects import JOB_INDEX, JOB_NAME, JOB_UID, KubeObject, is_own_container

if TYPE_CHECKING:
    from collections.abc import Iterable

    from koncli.local.pods.pod import ContainerRun, Pod
    from koncli.local.pods.podspec import Container
    from koncli.local.workloads.jobs import Job
    from koncli.local.workloads.replicas import Replicas
    from konductor_core.values.shapes import Json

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
        "lastTransitionTime": _timestamp(job.decided),
    }
    cron_job = {"kind": "CronJob", "name": job.spec.cron_job, "uid": job.spec.cron_job, "controller": True}
    return {
        "metadata": {
            "name": job.name,
            "namespace": job.spec.pod.namespace,
            "uid": job.spec.uid,
            "labels": dict(job.spec.labels),
            "annotations": {SCHEDULED: job.spec.scheduled or None},
            "ownerReferences": [cron_job] if job.spec.cron_job else [],
            "creationTimestamp": _timestamp(job.created),
        },
        "spec": {
            "completions": job.spec.completions,
            "parallelism": job.spec.parallelism,
            "completionMode": "Indexed" if job.spec.indexed else "NonIndexed",
            "selector": {"matchLabels": {JOB_UID: job.spec.uid}},
            "template": {"metadata": {"labels": dict(job.spec.pod.labels), "annotations": _template_annotations(job)}},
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


def _template_annotations(job: Job) -> dict[str, str]:
    """Return the annotations of a Job's pod template, with `--run` and the values that all its pods have in common."""
    first_pod = job.spec.pod.annotations
    annotations = {Annotation.RUN.value: job.spec.pod.requested.run} if job.spec.pod.requested.run else {}
    for name, text in job.spec.annotations.items():
        annotations[name] = text if JOB_INDEX in text else first_pod.get(name, text)
    return annotations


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


def endpoints_body(name: str, service: Json, pods: Iterable[Pod]) -> dict[str, Any]:
    """Return the EndpointSlice of a Service, with the ready ones among the pods of its namespace."""
    endpoints = []
    with suppress(InvalidInput):  # a malformed Service selects nothing
        selector = KubeObject(service)
        endpoints = [{"addresses": [pod.name]} for pod in pods if pod.ready and selector.selects(pod.spec.labels)]
    return {"metadata": {"labels": {SERVICE_NAME: name}}, "endpoints": endpoints}


def pod_body(pod: Pod) -> dict[str, Any]:
    """Return a pod. Its owner reference lacks an `apiVersion`, so that `wait-for` looks for no revision."""
    labels = pod.spec.labels
    job_owner = {"kind": "Job", "name": labels.get(JOB_NAME), "uid": labels[JOB_UID]} if JOB_UID in labels else {}
    owner = job_owner or pod.identity.owner
    body = {
        "metadata": {
            "name": pod.name,
            "namespace": pod.identity.namespace,
            "uid": pod.identity.uid,
            "labels": {**labels, **pod.identity.labels},
            "annotations": dict(pod.spec.annotations),
            "ownerReferences": [{**owner, "controller": True}] if owner else [],
            "creationTimestamp": _timestamp(pod.started),
        },
        "spec": {
            "restartPolicy": pod.spec.restart_policy,
            "terminationGracePeriodSeconds": pod.spec.grace_ms // 1000,
            "schedulingGates": [{"name": SCHEDULING_GATE}] if pod.gated else [],
            "initContainers": [_container(container) for container in pod.spec.init],
            "containers": [_container(container) for container in pod.spec.apps],
        },
    }
    return dict(merged(body, pod_progress(pod)))


def pod_progress(pod: Pod) -> dict[str, Any]:
    """Return the merge patch with what changes while a pod runs: its node, its deletion by the run, and its status."""
    return {
        "metadata": {"deletionTimestamp": _timestamp(pod.deleted_at)} if pod.deleted else {},
        "spec": {"nodeName": None if pod.gated else pod.identity.node},
        "status": {
            "phase": pod.phase,
            "reason": "DeadlineExceeded" if pod.is_expired else None,
            "conditions": [{"type": "Ready", "status": str(pod.ready), "lastTransitionTime": _timestamp(pod.ended)}],
            "initContainerStatuses": [_container_status(pod.containers[container.name]) for container in pod.spec.init],
            "containerStatuses": [_container_status(pod.containers[container.name]) for container in pod.spec.apps],
        },
    }


def _container(container: Container) -> dict[str, Any]:
    return {
        "name": container.name,
        "command": container.command,
        "args": container.args,
        "env": [{"name": variable.name, "value": variable.value} for variable in container.env],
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
