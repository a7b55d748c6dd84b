"""Jobs and CronJobs on the emulated API, and their pods."""

from typing import Any, Final

import kmock

from tests.webhook.api import Api
from tests.webhook.pods import JOB, pod

JOBS: Final = kmock.resource("batch", "v1", "jobs")
CRON_JOBS: Final = kmock.resource("batch", "v1", "cronjobs")
CREATED: Final = "2026-12-16T15:30:00Z"
"""Half an hour after midnight in Tokyo."""
RUN: Final = {"konductor.io/run": "$(scheduled:%Y-%m-%d)"}


def made_by(job: str = "load", uid: str = "job-uid", **annotations: str) -> dict[str, Any]:
    sent = pod()
    sent["metadata"] |= {
        "labels": {**JOB, "batch.kubernetes.io/controller-uid": uid},
        "annotations": annotations,
        "ownerReferences": [{"apiVersion": "batch/v1", "kind": "Job", "name": job, "uid": uid, "controller": True}],
    }
    return sent


def api_with(spec: dict[str, Any], uid: str = "job-uid", **metadata: Any) -> Api:
    """Serve a Job, and the CronJob nightly of a zone."""
    api = Api()
    api.resources[JOBS] = kmock.ResourceInfo(kind="Job", verbs={"get"}, namespaced=True)
    api.resources[CRON_JOBS] = kmock.ResourceInfo(kind="CronJob", verbs={"get"}, namespaced=True)
    metadata = {"name": "load", "namespace": "etl", "uid": uid, "creationTimestamp": CREATED, **metadata}
    api.objects[JOBS, "etl", "load"] = {"metadata": metadata, "spec": spec}
    api.objects[CRON_JOBS, "etl", "nightly"] = {"metadata": {"name": "nightly"}, "spec": {"timeZone": "Asia/Tokyo"}}
    return api


def owned_by(kind: str, name: str = "nightly") -> dict[str, Any]:
    return {"ownerReferences": [{"apiVersion": "batch/v1", "kind": kind, "name": name, "uid": "owner-uid"}]}
