"""A task for each behaviour of the provider. test_provider.py prepares the objects, and has the expectations."""

import json
from datetime import timedelta

from airflow.sdk import DAG, task

from konductor_core.airflow import pod_annotations
from konductor_core.airflow.hooks import KonductorHook
from konductor_core.airflow.notifications import ArriveNotifier, FailNotifier, task_callbacks
from konductor_core.airflow.operators import KonductorArriveOperator, KonductorFailOperator
from konductor_core.airflow.sensors import KonductorSensor

RUN = "{{ ds }}"
SENSORS = {
    "barrier": {"target": "barrier/open"},
    "gate": {"target": "other/gate/open"},
    "waitgroup": {"target": "waitgroup/open/a%20b"},
    "once": {"target": "once/open"},
    "late": {"target": "barrier/half", "timeout": 1},
    "broken": {"target": "barrier/broken"},
    "soft": {"target": "barrier/broken", "soft_fail": True},
    "mutex": {"target": "mutex/table", "soft_fail": True},
}


def fail_first_try(annotations, ti):
    with open("annotations.jsonl", "a") as file:  # noqa: PTH123
        file.write(json.dumps(annotations) + "\n")
    assert ti.try_number > 1


def fail():
    raise ValueError("a secret")


def count_arrivals(ds):
    with KonductorHook(run=ds).get_conn() as client:
        assert client.barrier("cleared").status().arrived == 0


with DAG(
    "provider",
    schedule=None,
    default_args={"retries": 1, "retry_delay": timedelta(0)},
    on_failure_callback=[FailNotifier("dag-failed", run=RUN), ArriveNotifier("dag-ended", run=RUN)],
    render_template_as_native_obj=True,
):
    for name, options in SENSORS.items():
        KonductorSensor(task_id=f"defer-{name}", run=RUN, **options)
        KonductorSensor(task_id=f"poke-{name}", run=RUN, deferrable=False, poke_interval=1, **options)

    retried = task(fail_first_try, task_id="retried", **task_callbacks("retried", run=RUN))(pod_annotations(run=RUN))
    failed = task(fail, task_id="failed", **task_callbacks("task-failed", run=RUN))()
    task(count_arrivals, task_id="cleared", **task_callbacks("cleared", run=RUN))()
    KonductorArriveOperator.partial(task_id="mapped", run=RUN).expand(barrier=["mapped", "mapped"])
    KonductorArriveOperator(task_id="refused", barrier="broken", run=RUN)
    for name, upstream in {"after-success": retried, "after-failure": failed}.items():
        upstream >> KonductorArriveOperator(task_id=f"arrive-{name}", barrier=name, run=RUN)
        upstream >> KonductorFailOperator(task_id=f"fail-{name}", barrier=name, run=RUN)
    failed >> KonductorFailOperator(task_id="fail-open", barrier="open", run=RUN)
