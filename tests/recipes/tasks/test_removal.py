"""Step 1 of "Remove Konductor" in docs/bypass.md, with the chart of "wait-for-a-database"."""

import json
import re
from pathlib import Path

import pytest

from tests.e2e.cluster import IMAGE
from tests.e2e.pods import annotated, job
from tests.e2e.way_out import app, commands, run
from tests.recipes.apps import soon
from tests.recipes.pages import replaced
from tests.recipes.tasks.shop import TEMPLATE, pods, save_chart
from tests.support import needs

PREVIEW, UPGRADE, CHECK = commands("bypass.md", "1. Take Konductor out of your apps")
STAND_IN = {
    "env: [{name: POSTGRES_HOST_AUTH_METHOD, value: trust}]": "command: [sleep, 1d]",
    "[pg_isready, -h, 127.0.0.1]": '["true"]',
    "sleep 20; ": "",
    "      containers:": "      terminationGracePeriodSeconds: 1\n      containers:",
}
HOOK = {
    "apiVersion": "batch/v1",
    "kind": "Job",
    "metadata": {"name": "seed", "annotations": {"helm.sh/hook": "post-install,post-upgrade"}},
    "spec": {
        "template": {
            "metadata": {"annotations": {"konductor.io/acquire-mutex": "schema"}},
            "spec": {"restartPolicy": "Never", "containers": [{"name": "seed", "image": IMAGE, "command": ["true"]}]},
        }
    },
}
INSTALLED = re.sub(r"image: .*", f"image: {IMAGE}", replaced(TEMPLATE, STAND_IN))
AS_THE_PAGE_SAYS = replaced(
    INSTALLED,
    {
        "apiVersion: konductor.io/v1\nkind: Mutex\nmetadata: {name: schema}\nspec: {}\n---\n": "",
        '      annotations:\n        konductor.io/wait-for: "job/{{ $job }}, service/db"\n': "",
    },
)
WITH_A_CHANGED_JOB = re.sub(r" +konductor\.io/.*\n", "", AS_THE_PAGE_SAYS)


@pytest.mark.timeout(600)
def test_taking_konductor_out_of_a_chart_runs_no_job_again(namespace, tmp_path):
    def types(*blocks):
        return run(namespace, f"PATH={Path(needs.program('helm')).parent}:$PATH\n", *blocks, folder=tmp_path)

    def jobs():
        return {item["metadata"]["name"]: item["metadata"]["uid"] for item in namespace.get("jobs")["items"]}

    templates = save_chart(tmp_path, INSTALLED) / "templates"
    (templates / "hook.yaml").write_text(json.dumps(HOOK))
    (templates / "NOTES.txt").write_text("Welcome: to: the shop.")
    types('helm install shop ./shop --namespace "$NS" --set version=1 --wait')
    finished_jobs = jobs()
    (migration,) = finished_jobs.keys() - {"seed"}
    assert "mutex.konductor.io/schema" in types(CHECK)

    (templates / "shop.yaml").write_text(WITH_A_CHANGED_JOB)
    assert re.fullmatch(r"job.batch/migrate-\w+ created \(dry run\)\n", types(PREVIEW))

    (templates / "shop.yaml").write_text(AS_THE_PAGE_SAYS)
    assert types(PREVIEW) == ""
    types(PREVIEW, UPGRADE)
    soon(lambda: not types(CHECK), "nothing depends on Konductor")
    assert jobs() == finished_jobs
    assert [pod["status"]["phase"] for pod in pods(namespace, "app=web").values()] == ["Running"] * 2

    namespace("delete", "job", migration)  # as its TTL would
    assert types(PREVIEW) == f"job.batch/{migration} created (dry run)\n"


def test_the_last_check_lists_annotated_workloads_that_have_no_pod(namespace):
    def suspended_job(name, **annotations):
        return job(name, annotated(name, "true", **annotations), suspend=True)

    unfinished = suspended_job("unfinished", wait_for="job/other")
    schedule = {"schedule": "0 0 * * *", "suspend": True, "jobTemplate": {"spec": unfinished["spec"]}}
    nightly = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "nightly"}, "spec": schedule}
    idle = app("idle", wait_for="job/other")
    idle["spec"]["replicas"] = 0
    failed = job("failed", annotated("failed", "false", run="1"), backoffLimit=0)
    namespace.apply(unfinished, nightly, idle, failed, suspended_job("plain"))
    namespace("wait", "--for=condition=Failed", "job/failed", "--timeout=120s")
    listed = [line.split()[1] for line in run(namespace, CHECK).splitlines()]
    assert sorted(listed) == ["CronJob/nightly", "Deployment/idle", "Job/unfinished"]
