"""Real ticks of two CronJobs: each report waits for the extract of its own minute, also if that has to be repaired."""

import json
from datetime import UTC, datetime, timedelta

from tests.e2e.cluster import PATIENCE
from tests.e2e.nights import ends, job, koncli, soon
from tests.support.servers import until

MINUTE = "%Y-%m-%dT%H%M"


def cron_job(name, script, **annotations):
    template = {"spec": job(name, script, {"run": f"$(scheduled:{MINUTE})", **annotations})["spec"]}
    spec = {"schedule": "* * * * *", "successfulJobsHistoryLimit": 9, "jobTemplate": template}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": spec}


def times(namespace, name):
    """Return when the program of a Job's only pod has begun and ended."""
    (pod,) = json.loads(namespace("get", "pods", "-l", f"job-name={name}", "-o", "json"))["items"]
    end = pod["status"]["containerStatuses"][0]["state"]["terminated"]
    return end["startedAt"], end["finishedAt"]


def test_of_three_ticks_the_one_that_fails_holds_back_only_its_own_report_until_it_is_repaired(namespace):
    now = datetime.now(UTC)  # noqa: TID251 - the cluster runs on this machine's clock
    first = (now + timedelta(seconds=70)).replace(second=0, microsecond=0)
    ticks = [first + timedelta(minutes=number) for number in range(3)]
    good, bad, later = numbers = [int(tick.timestamp()) // 60 for tick in ticks]
    bad_run = ticks[1].strftime(MINUTE)
    namespace.apply(
        cron_job("extract", f'sleep 5; [ "$KONDUCTOR_RUN" != {bad_run} ]'),
        cron_job("report", "true", **{"wait-for": "cronjob/extract"}),
    )
    until(lambda: namespace.there(f"job/report-{later}"), "the third tick", timeout=200 + PATIENCE, interval=2.0)
    ends(namespace, "Complete", f"report-{good}", f"report-{later}")
    ends(namespace, "Failed", f"extract-{bad}")
    assert "SchedulingGated" in namespace("get", "pods", "-l", f"job-name=report-{bad}")
    soon(lambda: f"extract-{bad} is Failed" in koncli(namespace, "explain"), "explain names the failed extract")

    namespace.apply(cron_job("extract", "sleep 5"))
    koncli(namespace, "rerun", "--run", bad_run)
    ends(namespace, "Complete", f"report-{bad}")
    for number in numbers:
        (_, extracted), (reporting, _) = times(namespace, f"extract-{number}"), times(namespace, f"report-{number}")
        assert extracted <= reporting
    namespace("delete", "cronjobs", "--all")
