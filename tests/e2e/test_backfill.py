"""`koncli rerun --from-start` with real CronJobs, whose history limits delete the Jobs of a night."""

import json

import pytest

from tests.e2e.nights import barrier, ends, job, koncli, soon

NIGHT = "2024-12-14"
REPORT = "report-28902540"


def cron_job(name, hours, annotations, script="true", **spec):
    template = job(name, script, {"run": "$(scheduled:%Y-%m-%d)", **annotations})["spec"]
    spec |= {"schedule": f"0 {hours} * * *", "suspend": True, "timeZone": "Etc/UTC"}
    spec["jobTemplate"] = {"metadata": {"labels": {"stage": name}}, "spec": template}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": spec}


def connect(namespace, *documents):
    namespace.apply(*documents)
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected")


def backfill(namespace):
    """Return the Jobs that the command starts."""
    plan = json.loads(koncli(namespace, "rerun", "cronjob/report", "--run", NIGHT, "--from-start", "-o", "json"))[
        "plan"
    ]
    return sorted(row["object"].removeprefix("job/").rpartition("-")[0] for row in plan if row["action"] == "start")


def test_a_night_is_backfilled_and_repeated_although_its_jobs_are_deleted_at_once(namespace):
    connect(
        namespace,
        barrier("loaded", expected=1, keyed=True),
        cron_job("extract", "1,2", {}, successfulJobsHistoryLimit=0),
        cron_job("load", 3, {"wait-for": "cronjob/extract", "arrive-barrier": "loaded"}),
        cron_job("report", 5, {"wait-barrier": "loaded"}),
        cron_job("unrelated", 1, {}),
    )

    def assert_order():
        states = {
            pod["metadata"]["labels"]["job-name"]: pod["status"]["containerStatuses"][0]["state"]["terminated"]
            for pod in namespace.get("pods")["items"]
            if not pod["metadata"]["name"].startswith("extract")
        }
        assert states["load-28902420"]["finishedAt"] <= states[REPORT]["startedAt"]

    assert backfill(namespace) == ["extract", "extract", "load", "report"]
    ends(namespace, "Complete", REPORT, "load-28902420")
    assert_order()
    old_uid = namespace.get(f"job/{REPORT}")["metadata"]["uid"]
    koncli(namespace, "rerun", "cronjob/report", "--run", f"{NIGHT}..{NIGHT}", "--from-start")  # waits for the Jobs
    assert namespace.get(f"job/{REPORT}")["metadata"]["uid"] != old_uid
    assert_order()


def test_a_waiting_pod_gets_the_job_that_was_never_made_and_not_the_one_that_has_succeeded(namespace):
    extract = cron_job("extract", "1,2", {}, successfulJobsHistoryLimit=0)
    connect(namespace, extract, cron_job("report", 5, {"wait-for": "cronjob/extract"}))
    koncli(namespace, "rerun", "cronjob/report", "--scheduled", f"{NIGHT}T05:00Z")
    soon(lambda: "02:00" in koncli(namespace, "explain"), "explain names the missing time")
    koncli(namespace, "rerun", "cronjob/extract", "--scheduled", f"{NIGHT}T01:00Z")
    soon(lambda: not namespace.there("job/extract-28902300"), "the first Job has succeeded, and is deleted")
    soon(lambda: '"state": "Complete"' in namespace("get", "waitrecords", "-o", "json"), "its success is recorded")
    assert koncli(namespace, "rerun", "--run", NIGHT, "-o", "name").split() == ["job/extract-28902360"]
    ends(namespace, "Complete", REPORT)


def test_a_stranded_job_is_replaced_with_its_pod(namespace):
    connect(namespace, cron_job("extract", "1,2", {}), cron_job("report", 5, {"wait-for": "job[stage=extract]:2"}))
    koncli(namespace, "rerun", "cronjob/extract", "--scheduled", f"{NIGHT}T01:00Z")
    ends(namespace, "Complete", "extract-28902300")
    koncli(namespace, "rerun", "cronjob/report", "--scheduled", f"{NIGHT}T05:00Z")

    def report_pods():
        return namespace("get", "pods", "-l", f"job-name={REPORT}", "-o", "jsonpath={.items[*].metadata.uid}").split()

    soon(report_pods, "the report has a pod")
    soon(lambda: "#backfill" in koncli(namespace, "explain"), "explain links to the backfill")
    (stranded,) = report_pods()
    assert backfill(namespace) == ["extract", "extract", "report"]
    ends(namespace, "Complete", REPORT)
    (successor,) = report_pods()
    assert successor != stranded


@pytest.mark.parametrize("target", ["job/extract-28902300", f"--run={NIGHT}"])
def test_a_failed_job_that_was_deleted_is_recreated_for_the_pod_that_waits(namespace, target):
    failed = "extract-28902300"
    connect(namespace, cron_job("extract", 1, {}, "false"), cron_job("report", 5, {"wait-for": "job[stage=extract]"}))
    koncli(namespace, "rerun", "cronjob/extract", "--scheduled", f"{NIGHT}T01:00Z")
    koncli(namespace, "rerun", "cronjob/report", "--scheduled", f"{NIGHT}T05:00Z")
    soon(lambda: f"{failed} is Failed" in koncli(namespace, "explain"), "explain names the failed Job")
    namespace("delete", "job", failed)
    namespace.apply(cron_job("extract", 1, {}))
    soon(lambda: "deleted since" in koncli(namespace, "explain"), "explain knows of the deletion")
    assert f"koncli rerun job/{failed}" in koncli(namespace, "explain")
    koncli(namespace, "rerun", target)
    ends(namespace, "Complete", failed, REPORT)
