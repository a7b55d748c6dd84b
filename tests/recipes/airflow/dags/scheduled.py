"""The DAGs of test_scheduler.py."""

import os
import signal
from datetime import UTC, datetime, timedelta

from airflow.sdk import DAG, task
from airflow.timetables.interval import CronDataIntervalTimetable

from konductor_core.airflow import DAY
from konductor_core.airflow.hooks import KonductorHook
from konductor_core.airflow.notifications import FailNotifier, task_callbacks
from konductor_core.airflow.operators import KonductorFailOperator
from konductor_core.airflow.sensors import KonductorSensor


def die():
    os.kill(os.getpid(), signal.SIGKILL)


def die_with_lock(ti):
    with KonductorHook().get_conn() as client, client.mutex("table"):
        if ti.try_number == 1:
            die()


def load(ti):
    assert ti.try_number > 1
    with KonductorHook().get_conn() as client:
        client.gate(f"try-{ti.try_number}").wait()


with DAG(
    "daily",
    schedule=CronDataIntervalTimetable("0 2 * * *", "UTC"),
    start_date=datetime(2025, 1, 1, tzinfo=UTC),
    catchup=False,
):
    KonductorSensor(task_id="deferred", target="gate/try-2", run=DAY, deferrable=True, **task_callbacks("day", run=DAY))

with DAG("retried", schedule=None):
    task(die_with_lock, retries=1, retry_delay=timedelta(seconds=1))()

with DAG("killed", schedule=None, on_failure_callback=FailNotifier("by-dag", run=DAY)):
    task(die)() >> KonductorFailOperator(task_id="fail", barrier="by-operator")

with DAG("cleared", schedule=None):
    task(load, **task_callbacks("loaded"))()

with DAG("rescheduled", schedule=None):
    # Airflow fails a sensor that is due again before the scheduler's next loop has read the result of the last poke.
    KonductorSensor(task_id="wait", target="gate/later", poke_interval=15)
