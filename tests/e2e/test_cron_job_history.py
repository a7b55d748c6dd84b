"""Real CronJobs: the history limit of one stage does not decide whether the next stage starts."""

from tests.e2e.nights import ends, job, koncli, soon

DATE = "$(scheduled:%Y-%m-%d)"


def cron_job(name, schedule, annotations):
    """Return a CronJob that keeps one successful Job, and gets Jobs only from `koncli rerun`."""
    template = {
        "metadata": {"labels": {"stage": name}},
        "spec": job(name, "true", {"run": DATE, **annotations})["spec"],
    }
    spec = {"schedule": schedule, "timeZone": "Asia/Tokyo", "suspend": True, "successfulJobsHistoryLimit": 1}
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": name},
        "spec": {**spec, "jobTemplate": template},
    }


def jobs(namespace, stage):
    return set(namespace("get", "jobs", "-l", f"stage={stage}", "-o", "jsonpath={.items[*].metadata.name}").split())


def succeed(namespace, stage, time):
    """Run the Job of a scheduled time, and wait until the history limit has deleted the one before it."""
    before = jobs(namespace, stage)
    koncli(namespace, "rerun", f"cronjob/{stage}", "--scheduled", f"{time}:00+09:00")
    (name,) = jobs(namespace, stage) - before
    ends(namespace, "Complete", name)
    soon(lambda: jobs(namespace, stage) == {name}, "only the last Job is left")


def remembered_runs(namespace):
    runs = namespace("get", "waitrecords", "-l", "konductor.io/record=outcome", "-o", "jsonpath={.items[*].spec.run}")
    return set(runs.split())


def test_a_day_starts_on_its_deleted_jobs_after_a_backfill_and_is_then_forgotten(namespace):
    namespace.apply(
        cron_job("extract", "0 1,2 * * *", {}), cron_job("report", "0 3 * * *", {"wait-for": "job[stage=extract]:2"})
    )
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is ready")
    for time in ("2025-12-20T01:00", "2025-12-20T02:00", "2025-12-10T01:00"):
        succeed(namespace, "extract", time)
    succeed(namespace, "report", "2025-12-20T03:00")
    soon(lambda: remembered_runs(namespace) == {"2025-12-10"}, "only the day without a report is remembered")
    namespace("delete", "cronjob/report")
    soon(lambda: not namespace("get", "waitrecords", "-o", "name"), "nothing is left of a deleted CronJob")
