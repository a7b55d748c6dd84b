"""The manifests of the page on which an app waits for its database, without a template and with stand-ins."""

import subprocess

import pytest
import yaml

from tests.e2e.pods import annotated
from tests.e2e.pods import job as job_of
from tests.e2e.way_out import app, running_pods
from tests.recipes.apps import soon, with_app
from tests.recipes.pages import manifests, replaced
from tests.recipes.tasks.shop import DATABASE, TEMPLATE, Shop, app_of, save_chart, waits
from tests.support import needs

STAND_IN = {
    "env: [{name: POSTGRES_HOST_AUTH_METHOD, value: trust}]": "command: []",
    "command: [pg_isready, -h, 127.0.0.1]": '"command": [test, -e, /dev/shm/ready]',
    "{{ $job }}": "migrate",
}


@pytest.fixture
def plain_manifests(tmp_path):
    chart = save_chart(tmp_path, with_app(replaced(TEMPLATE, STAND_IN)))
    rendered = subprocess.run([needs.program("helm"), "template", chart], capture_output=True, check=True).stdout
    return sorted(yaml.safe_load_all(rendered), key=lambda each: (each["kind"] == "Deployment", each["kind"] == "Job"))


def test_a_job_of_a_fixed_name_counts_only_for_its_run(namespace, plain_manifests):
    shop = Shop(namespace)
    *database, job, web = plain_manifests
    (web["spec"]["template"]["metadata"]["annotations"],) = manifests(DATABASE, "konductor.io/run")

    def release(run, *workloads):
        for workload in workloads:
            workload["spec"]["template"]["metadata"]["annotations"]["konductor.io/run"] = run
        if job in workloads:
            namespace("delete", "job", "migrate", "--ignore-not-found")
        assert "Warning" not in namespace.apply(*database, *workloads)

    release("v1", job, web)
    shop.set_database(is_ready=True)
    app_of(namespace, "migrate").exits()
    shop.serves("v1")
    release("v2", web)
    waits(namespace, "app=web", "not of run v2")
    release("v2", job)
    app_of(namespace, "migrate").exits(1)
    waits(namespace, "app=web", "job/migrate: Failed")
    shop.survives_an_eviction("v1")
    release("v2", job)
    app_of(namespace, "migrate").exits()
    shop.serves("v2")
    namespace("delete", "job", "migrate")
    shop.rolls_out("set", "env", "deployment/web", "LEVEL=debug")
    shop.survives_an_eviction("v2")

    shop.set_database(is_ready=False)
    shop.evict()
    waits(namespace, "app=web", "waits for service/db")
    shop.set_database(is_ready=True)
    shop.serves("v2")


@pytest.mark.parametrize("kind", ["StatefulSet", "DaemonSet"])
def test_other_workloads_restart_without_the_job_and_take_their_records_along(namespace, plain_manifests, kind):
    *_, job, web = plain_manifests
    web["spec"]["template"]["metadata"]["annotations"]["konductor.io/wait-for"] = "job/migrate"
    del job["spec"]["template"]["metadata"], web["spec"]["strategy"], web["spec"]["replicas"]
    del web["spec"]["progressDeadlineSeconds"]
    namespace.apply(job, {**web, "kind": kind})
    app_of(namespace, "migrate").exits()
    namespace("rollout", "status", f"{kind}/web", "--timeout=120s")
    namespace("delete", "job", "migrate")
    namespace("rollout", "restart", f"{kind}/web")
    namespace("rollout", "status", f"{kind}/web", "--timeout=120s")
    namespace("set", "env", f"{kind}/web", "LEVEL=debug")
    waits(namespace, "app=web", "this revision needs it again")
    soon(lambda: len(namespace.get("waitrecords")["items"]) == 2, "only the started revisions have records")
    namespace("delete", kind, "web")
    soon(lambda: not namespace.get("waitrecords")["items"], "the records are gone")


def test_a_failed_first_release_with_an_explicit_update_strategy_needs_a_partition(namespace):
    def release(version, **strategy):
        worker = app("worker", "StatefulSet", wait_for=f"job/migrate-{version}")
        worker["spec"]["updateStrategy"] = {"type": "RollingUpdate", **strategy}
        namespace.apply(worker)

    namespace.apply(job_of("migrate-v1", annotated("migrate", "false"), backoffLimit=0))
    release("v1")
    waits(namespace, "app=worker", "job/migrate-v1: Failed")
    first_uid = namespace.get("pod/worker-0")["metadata"]["uid"]

    namespace.apply(job_of("migrate-v2", annotated("migrate", "true")))
    release("v2")
    waits(namespace, "app=worker", "set spec.updateStrategy.rollingUpdate.partition of statefulset/worker to 0")
    assert namespace.get("pod/worker-0")["metadata"]["uid"] == first_uid

    release("v2", rollingUpdate={"partition": 0})
    assert running_pods(namespace, "worker") != {first_uid}
