"""The provider with Airflow and Redis, without a cluster. Most tests look at one run of dags/provider.py."""

import json
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import pytest

from konductor_core import BarrierFailed, Konductor
from konductor_core.airflow import pod_annotations
from tests.recipes.airflow.installation import TOOL

if TYPE_CHECKING:
    from tests.recipes.airflow.installation import Airflow

DAY = "2025-12-01"


class Run(NamedTuple):
    airflow: Airflow
    client: Konductor
    log: str


@pytest.fixture(scope="module")
def run(new_airflow, shared_servers):
    url = shared_servers.empty("redis").url
    airflow = new_airflow()
    airflow.connect("konductor_default", conn_type="konductor", host=url, schema="etl")
    airflow.add_dag((Path(__file__).parent / "dags/provider.py").read_text())
    with Konductor(url, namespace="etl", run=DAY) as client:
        for name in (
            "open",
            "broken",
            "retried",
            "task-failed",
            "dag-failed",
            "dag-ended",
            "after-success",
            "after-failure",
            "default-run",
        ):
            client.barrier(name).define(1, keyed=True)
        for name in ("half", "mapped", "cleared", "repaired"):
            client.barrier(name).define(2, keyed=True)
        client.barrier("open").arrive("orders")
        client.barrier("half").arrive("orders")
        client.barrier("cleared").arrive("provider/cleared")
        client.barrier("broken").fail("the export is empty")
        client.barrier("repaired").fail("an earlier try has failed")
        client.mutex("own").define()
        client.in_namespace("other").gate("open").define()
        client.in_namespace("other").gate("open").open()
        client.waitgroup("open").define(keyed=True)
        client.waitgroup("open", key="a b").add("orders")
        client.waitgroup("open", key="a b").done("orders")
        client.once("open").define()
        client.once("open").run(lambda: None)
        yield Run(airflow, client, airflow("dags", "test", "provider", DAY, check=False))


@pytest.mark.parametrize("mode", ["defer", "poke"])
@pytest.mark.parametrize(
    "sensor, state, tries",
    [
        ("barrier", "success", 1),
        ("gate", "success", 1),
        ("waitgroup", "success", 1),
        ("once", "success", 1),
        ("late", "failed", 1),
        ("broken", "failed", 1),
        ("soft", "skipped", 1),
        ("mutex", "failed", 2),
    ],
)
def test_a_sensor_ends_as_its_object_does(run, mode, sensor, state, tries):
    assert run.airflow.tasks()[f"{mode}-{sensor}"] == (state, tries)


@pytest.mark.parametrize(
    "text",
    [
        "barrier/half: 1/2 arrived, waiting for 1 more",
        f"AirflowFailException: barrier/broken/{DAY} has failed: the export is empty; hint: koncli barrier reopen",
        f"stays failed; hint: koncli barrier reopen repaired/{DAY}",
        "'mutex/table' never opens",
        "is open already",
    ],
)
def test_the_log_has_causes_and_remedies(run, text):
    is_logged = text in run.log
    assert is_logged


@pytest.mark.parametrize(
    "barrier, phase, arrivals",
    [
        ("retried", "Open", ["provider/retried"]),
        ("mapped", "Open", ["provider/mapped/0", "provider/mapped/1"]),
        ("cleared", "Waiting", ["provider/cleared"]),
        ("after-success", "Open", ["provider/arrive-after-success"]),
        ("after-failure", "Failed", []),
        ("dag-ended", "Open", ["provider"]),
    ],
)
def test_the_final_state_decides_who_arrives(run, barrier, phase, arrivals):
    status = run.client.barrier(barrier).status()
    assert (status.phase, sorted(arrival.id for arrival in status.arrivals)) == (phase, arrivals)


# `airflow dags test` of Airflow 3.2.0 gives a task's callback no exception.
EXCEPTION = "" if TOOL == "airflow-oldest" else ": ValueError"


@pytest.mark.parametrize(
    "barrier, reason",
    [
        ("task-failed", rf"the Airflow task provider/failed failed in manual\S+{EXCEPTION}; clear"),
        ("dag-failed", r"the Airflow DAG provider failed in manual\S+: task_failure; clear"),
        ("after-failure", "a task of the Airflow DAG provider failed in manual"),
    ],
)
def test_waiters_learn_what_has_failed(run, barrier, reason):
    with pytest.raises(BarrierFailed, match=reason):
        run.client.barrier(barrier).wait(0)


def test_a_failed_barrier_keeps_finished_tasks_for_its_reopening(run):
    barrier = run.client.barrier("repaired")
    assert barrier.status().phase == "Failed"
    barrier.reopen()
    assert barrier.wait(0).arrived == 2


@pytest.mark.parametrize("task", ["failed", "unreported", "group.mapped"])
def test_the_callbacks_of_default_args_run_once_too(run, task):
    assert (run.airflow.home / "alerts.txt").read_text().split().count(task) == 1


def test_the_hook_acts_for_its_task_and_run(run):
    ((run_id,),) = run.airflow.query("SELECT run_id FROM dag_run")
    assert run.airflow.tasks()["use_hook"] == ("success", 1)
    assert run.client.barrier("default-run", key=run_id).status().phase == "Open"
    assert any(
        str(event.holder).startswith(f"provider/use_hook/{run_id}/") for event in run.client.mutex("own").events()
    )


def test_a_sensor_follows_default_deferrable_and_keeps_no_worker(new_airflow):
    script = """
import os
from konductor_core.airflow.sensors import KonductorSensor
for setting, options, expected in [
    ("true", {}, (True, "poke")),
    ("true", {"deferrable": False}, (False, "poke")),
    ("false", {}, (False, "reschedule")),
    ("false", {"deferrable": True}, (True, "poke")),
    ("false", {"default_args": {"mode": "poke"}}, (False, "poke")),
]:
    os.environ["AIRFLOW__OPERATORS__DEFAULT_DEFERRABLE"] = setting
    sensor = KonductorSensor(task_id="wait", target="barrier/b", **options)
    assert (sensor.deferrable, sensor.mode) == expected, (setting, options)
"""
    new_airflow()("-c", script, program="python")


def test_a_task_that_runs_again_has_not_arrived_meanwhile(run):
    assert run.airflow.tasks()["cleared"] == ("success", 1)


def test_reporting_a_failure_does_not_make_the_dag_succeed(run):
    assert run.airflow.tasks()["fail-after-failure"] == ("failed", 1)


def test_annotations_are_rendered_for_each_try(run):
    lines = (run.airflow.home / "annotations.jsonl").read_text().splitlines()
    common = {
        "konductor.io/run": DAY,
        "konductor.io/arrival-id": "provider/retried",
        "konductor.io/main-container": "base",
    }
    assert list(map(json.loads, lines)) == [common | {"konductor.io/last-try": last} for last in ("false", "true")]


@pytest.mark.parametrize("value, text", [("a", "a"), (["a", "b"], "a, b"), (False, "false"), (0, "0"), (None, None)])
def test_an_argument_becomes_text_and_replaces_the_default(value, text):
    assert pod_annotations(main_container=value).get("konductor.io/main-container") == text


def test_only_its_own_argument_changes_the_trigger_rule_of_an_operator(new_airflow):
    script = """
from airflow.sdk import DAG
from konductor_core.airflow.operators import KonductorArriveOperator, KonductorFailOperator
with DAG("sales", default_args={"trigger_rule": "all_done"}) as dag:
    KonductorArriveOperator(task_id="arrive", barrier="b")
    KonductorFailOperator(task_id="fail", barrier="b")
    KonductorArriveOperator(task_id="chosen", barrier="b", trigger_rule="none_failed")
print(*(task.trigger_rule.value for task in dag.tasks))
"""
    assert "all_success one_failed none_failed" in new_airflow()("-c", script, program="python")


def test_one_notifier_serves_several_runs(run):
    script = """
from airflow.sdk import DAG
from konductor_core.airflow.notifications import ArriveNotifier
notifier = ArriveNotifier("dag-ended")
for run_id in ("first", "second"):
    notifier({"dag": DAG("sales"), "run_id": run_id, "reason": "success"})
"""
    run.airflow("-c", script, program="python")
    assert run.client.barrier("dag-ended", key="second").status().phase == "Open"


def test_airflow_finds_the_hook_for_each_form_of_a_connection(new_airflow, fresh_server):
    server = fresh_server(tcp=True, options={"requirepass": "sesame"})
    airflow, address = new_airflow(), f"127.0.0.1:{server.port}"
    airflow.env["KONDUCTOR_REDIS_URL"] = f"redis://{address}"
    airflow.env["KONDUCTOR_REDIS_PASSWORD"] = "sesame"
    airflow.env["AIRFLOW_CONN_URI"] = f"konductor://:sesame@{address}/etl?call_timeout=9s&retrys=1"
    airflow.connect("url", conn_type="konductor", host=f"redis://{address}/0", password="sesame", schema="etl")
    airflow.connect("variables", conn_type="konductor", schema="etl")
    airflow.connect("unmixed", conn_type="konductor", host=address, schema="etl")
    script = """
from airflow.sdk import BaseHook
for name in ("uri", "url", "variables", "unmixed"):
    print(name, *BaseHook.get_hook(name).test_connection())
"""
    log = airflow("-c", script, program="python")
    for name in ("uri", "url", "variables"):
        assert f"{name} True connected to namespace etl" in log
    assert "unmixed False" in log
    assert "did you mean retries?" in log
