"""The pods, Jobs and Deployments of a run as an API server would show them, for the rules that a controller applies."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any, Final

from koncli.local.pods.pod import FAILED
from koncli.local.workloads.jobs import COMPLETE
from konductor_core.pods.annotations import LEASE_LOST, STOPPED, SUPERSEDED
from konductor_core.values.durations import rfc3339
from konductor_core.values.kube_objects import JOB_NAME, JOB_UID

if TYPE_CHECKING:
    from koncli.local.pods.pod import Pod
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
            "succeeded": job.succeeded,
            "completedIndexes": ",".join(map(str, sorted(job.completed_indexes))),
            "conditions": [end] if job.phase in {COMPLETE, FAILED} else [],
        },
    }


def deployment_body(deployment: Replicas) -> dict[str, Any]:
    """Return a Deployment."""
    replicas = sum(pod.ended is None and not pod.stopping for pod in deployment.pods)
    counts = {"replicas": replicas, "updatedReplicas": replicas, "availableReplicas": deployment.available_replicas}
    return {"spec": {"replicas": deployment.spec.replicas}, "status": counts}


def pod_body(pod: Pod, *, is_bare: bool = False) -> dict[str, Any]:
    """Return a pod."""
    labels, failed = pod.spec.labels, pod.failure()
    job = {"kind": "Job", "name": labels.get(JOB_NAME), "uid": labels[JOB_UID]} if JOB_UID in labels else {}
    containers = [
        {"name": each.name, "command": each.command, "args": each.args, "env": [{"name": v.name} for v in each.env]}
        for each in pod.spec.containers
    ]
    exits = {failed.container.name: failed.exit.code} if failed and failed.exit else {}
    exits |= {name: code for name, code in pod.exits().items() if name in pod.spec.coordination.main_containers}
    stopped = SUPERSEDED if pod.is_superseded else LEASE_LOST if pod.lost_lease else ""
    return {
        "metadata": {
            "name": pod.name,
            "namespace": pod.identity.namespace,
            "uid": pod.identity.uid,
            "annotations": {**pod.spec.annotations, **({STOPPED: stopped} if stopped else {})},
            "ownerReferences": [] if is_bare else [{**pod.identity.owner, **job, "controller": True}],
            "creationTimestamp": _time(pod.started),
            "deletionTimestamp": _time(pod.ended or time.monotonic()) if pod.interrupted else None,
        },
        "spec": {"restartPolicy": pod.spec.restart_policy, "containers": containers},
        "status": {
            "phase": pod.phase,
            "conditions": [{"type": "Ready", "status": str(pod.ready), "lastTransitionTime": _time(pod.ended)}],
            "containerStatuses": [
                {"name": name, "state": {"terminated": {"exitCode": code}}} for name, code in exits.items()
            ],
        },
    }
