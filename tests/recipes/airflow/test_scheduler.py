"""The provider under Airflow's scheduler, without a cluster: kinds of runs, and cleared and killed tasks."""

from pathlib import Path

import pytest

from konductor_core import Konductor
from tests.recipes.airflow.installation import wait

pytestmark = pytest.mark.timeout(1200)


@pytest.fixture(scope="module")
def client(shared_servers):
    with Konductor(shared_servers.empty("redis").url, namespace="etl") as client:
        client.barrier("day").define(1, keyed=True)
        client.gate("try-2").define()
        client.gate("try-2").open()
        yield client


@pytest.fixture(scope="module")
def airflow(new_airflow, client):
    airflow = new_airflow()
    airflow.connect("konductor_default", conn_type="konductor", host=client.settings.redis_url, schema="etl")
    airflow.add_dag((Path(__file__).parent / "dags/scheduled.py").read_text())
    with airflow.running():
        yield airflow


def wait_for_run(airflow, run_id: str, state: str = "success") -> None:
    statement = "SELECT 1 FROM dag_run WHERE run_id LIKE ? AND state = ?"
    wait(lambda: airflow.query(statement, run_id, state), f"the run {run_id} has the state {state}")


def test_each_kind_of_run_has_the_day_on_which_it_is_due(airflow, client):
    def expect(run_id: str, day: str = "") -> None:
        wait_for_run(airflow, run_id)
        day = day or airflow.query("SELECT date(run_after) FROM dag_run WHERE run_id LIKE ?", run_id)[0][0]
        client.barrier("day", key=day).wait(60)
        client.barrier("day", key=day).reset()

    expect("scheduled%")
    airflow("dags", "trigger", "daily", "--run-id=undated")
    expect("undated")
    airflow("dags", "trigger", "daily", "--run-id=dated", "--logical-date=2025-03-01")
    expect("dated", "2025-03-01")
    airflow("backfill", "create", "--dag-id=daily", "--from-date=2025-02-01", "--to-date=2025-02-02")
    expect("backfill%", "2025-02-02")


def test_a_killed_task_does_not_wait_for_its_own_lock(airflow, client):
    client.mutex("table").define(ttl="1h")
    with client.mutex("table").lock(holder="backup"):
        airflow("dags", "trigger", "retried", "--run-id=night")
        wait(lambda: "waiting for mutex/table: position 1" in airflow.task_logs(), "the task logs its wait")
        assert "retried/die_with_lock/night" in str(client.explain("mutex/table").to_dict())
    wait_for_run(airflow, "night")
    assert airflow.tasks("night") == {"die_with_lock": ("success", 2)}


def test_a_killed_task_is_reported(airflow, client):
    barriers = {name: client.barrier(name) for name in ("by-operator", "by-dag")}
    for barrier in barriers.values():
        barrier.define(1)
    airflow("dags", "trigger", "killed", "--run-id=killed")
    wait_for_run(airflow, "killed", "failed")
    assert barriers["by-operator"].status().phase == "Failed"
    wait(lambda: barriers["by-dag"].status().phase == "Failed", "the DAG's callback has run")


def test_a_cleared_task_counts_only_while_its_last_try_has_succeeded(airflow, client):
    loaded = client.barrier("loaded")
    loaded.define(2)
    client.gate("try-3").define()
    airflow("dags", "trigger", "cleared", "--run-id=cleared")
    wait_for_run(airflow, "cleared", "failed")
    wait(lambda: loaded.status().phase == "Failed", "the task has failed the barrier")

    airflow("tasks", "clear", "cleared", "--yes")
    wait_for_run(airflow, "cleared")
    wait(lambda: loaded.status().arrived == 1, "the failed barrier has the arrival")
    loaded.reopen()

    airflow("tasks", "clear", "cleared", "--yes")
    wait(lambda: loaded.status().arrived == 0, "the third try has withdrawn the arrival")
    assert loaded.arrive("other").phase == "Waiting"
    client.gate("try-3").open()
    wait(lambda: loaded.status().phase == "Open", "the third try has arrived")


def test_a_sensor_that_is_not_deferred_frees_its_worker(airflow, client):
    client.gate("later").define()
    airflow("dags", "trigger", "rescheduled", "--run-id=rescheduled")
    wait(lambda: airflow.query("SELECT 1 FROM task_reschedule"), "the sensor is rescheduled")
    client.gate("later").open()
    wait_for_run(airflow, "rescheduled")
