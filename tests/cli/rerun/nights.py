"""CronJobs that are the stages of a night, their Jobs, and backfills of them."""

from datetime import UTC, datetime, timedelta

import pytest

from koncli.rerun.jobs import PipelineJob
from konductor_core.pods.annotations import SCHEDULING_GATE
from tests.cli.rerun.given import cron_job_of, pod_of, spec_of

DATE = "$(scheduled:%Y-%m-%d)"
NIGHT = "2024-12-14"
MIDNIGHT = datetime(2024, 12, 14, tzinfo=UTC)


def name_at(cron_job, hour):
    return f"{cron_job}-{int((MIDNIGHT + timedelta(hours=hour)).timestamp()) // 60}"


def stage(cluster, name, hour, *after, run=DATE, label=None, more=None, **annotations):
    """Add a daily CronJob, or an hourly one for the `hour` *. It waits for the stages `after`."""
    if after:
        annotations["wait_for"] = ", ".join(f"job[stage={other}]" for other in after)
    spec = spec_of(**annotations, **({"run": run} if run else {}))
    cron_job = cron_job_of(spec, name=name, **{"schedule": f"0 {hour} * * *", **(more or {})})
    cron_job["spec"]["jobTemplate"]["metadata"] = {"labels": {"stage": label or name}}
    cluster.cronjobs[name] = cron_job


def existing(cluster, cron_job, hour, outcome="Complete", *, is_gated=False):
    job = PipelineJob.scheduled(cluster.cronjobs[cron_job], MIDNIGHT + timedelta(hours=hour))
    cluster.add(outcome=outcome, spec=job.spec, **job.metadata)
    if is_gated:
        pod = pod_of(phase="Failed" if outcome else "Pending", name=f"pod-of-{job.name}")
        pod["spec"]["schedulingGates"] = [{"name": SCHEDULING_GATE}]
        cluster.add_pod(job.name, pod)
    return job.name


def stages(cluster):
    """Return the CronJobs of the created Jobs, in the order of creation."""
    return [name.rpartition("-")[0] for name in cluster.created]


def backfill(cluster, run=NIGHT, last="report", **flags):
    cluster.rerun(f"cronjob/{last}", run=run, from_start=True, **flags)
    return stages(cluster)


def refused(cluster, error, text, **arguments):
    """Assert that a backfill is refused before any change, and return the hint."""
    with pytest.raises(error, match=text) as refusal:
        backfill(cluster, **arguments)
    assert (cluster.changes, list(cluster.saved("any").parent.glob("*"))) == (0, [])
    return refusal.value.hint
