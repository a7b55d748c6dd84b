"""The CronJob `report`, which waits for the Jobs of the CronJob `extract`, under a whole replica."""

from datetime import datetime

from konductor_core.controller.pods.waiting.wait_for import cron_job_runs
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.cron import job_name
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.replica import Replica
from tests.controller.wiring.waiting.revisions import SOON, create, cron_job, owned_by
from tests.controller.wiring.waiting.shop import set_job, starts
from tests.controller.wiring.world import merged

DATE = "$(scheduled:%Y-%m-%d)"
EXTRACTS = "job[stage=extract]"
NIGHT = "2026-12-20"
TODAY = "2027-01-15"
"""The date on which a test begins, at 08:00."""
REPORT = ObjectRef("CronJob", "etl", "report")
LONG = 160
"""Seconds after which a replica has forgotten a deleted Job, listed the CronJobs, and deleted needless records."""


def report(world, run=DATE, wait_for=EXTRACTS, *, uid="uid-report", namespace="etl", **spec):
    """Create or change the waiting CronJob."""
    template = {"metadata": {"annotations": {"konductor.io/run": run, "konductor.io/wait-for": wait_for}}}
    spec = {"schedule": "0 3 * * *", "jobTemplate": {"spec": {"template": template}}, **spec}
    create(world, REPORT._replace(namespace=namespace), {"metadata": {"uid": uid}, "spec": spec})


async def scheduled(world, owner, time, *states, run=DATE, name="", uid="", **annotations):
    """Take a CronJob's Job of a scheduled time through states, where None deletes it. Return the Job's name."""
    name = name or job_name(owner, datetime.fromisoformat(time))
    patch = merged(owned_by("CronJob", owner), {"metadata": {"annotations": {SCHEDULED: time}}})
    patch["metadata"]["labels"] = {"stage": owner}
    for state in states:
        set_job(world, state, name, uid=uid, patch=patch, run=run, **annotations)
    await world.wait(cron_job_runs.LONGEST_SPACING_SECONDS + SOON)
    return name


async def extract(world, *states, night=NIGHT, hour=1, **more):
    return await scheduled(world, "extract", f"{night}T{hour:02}:00:00Z", *states, **more)


async def own_job(world, *states, night=NIGHT, hour=3, **more):
    return await scheduled(world, "report", f"{night}T{hour:02}:00:00Z", *states, **more)


async def report_starts(world, night=NIGHT, *, wait_for=EXTRACTS, pod="p", run=None):
    """Create a new attempt of the night's report, long after all that has happened, and tell if its pod starts."""
    await world.wait(LONG)
    name = await own_job(world, "Running", night=night, uid=f"job-of-{pod}")
    owner = owned_by("Job", name)
    owner["metadata"]["ownerReferences"][0]["uid"] = f"job-of-{pod}"
    return await starts(world, pod, owner, run=run or night, wait_for=wait_for)


async def begin(world, *arguments, **spec):
    await Replica(world).lead()
    report(world, *arguments, **spec)
    cron_job(world, "extract", "0 1 * * *")
    world.add_pod("with-a-run", owned_by("Job", "other"), run="other")  # has the Jobs of the namespace watched
    await world.wait(SOON)
