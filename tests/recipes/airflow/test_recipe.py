"""The DAGs of docs/recipes/airflow.md on a cluster. The apps print when they start and end, and that decides."""

import json
import os
import re
import signal
import subprocess
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

import pytest

from konductor_core import Konductor
from konductor_core.settings.config import Settings
from konductor_core.settings.redis_url import parse_redis_url
from tests.e2e.cluster import IMAGE, SYSTEM, pod
from tests.recipes.airflow.installation import wait
from tests.recipes.pages import block, replaced
from tests.support import needs
from tests.support.servers import free_port

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.e2e.cluster import Document, Namespace
    from tests.recipes.airflow.installation import Airflow

DAYS = ("2025-12-01", "2025-12-02")
APP = "start=$(date +%s.%N); sleep 3; echo RECORD $0 $KONDUCTOR_RUN $start $(date +%s.%N) $1; exit $1"
RETRY = "default_args={'retries': 1, 'retry_delay': 1}"


class Record(NamedTuple):
    start: float
    end: float
    app: str
    run: str
    exit_code: int


def work_by_run(namespace: Namespace, airflow_log: str) -> dict[str, list[tuple[str, int]]]:
    """Return the apps of each run in order, with their exit codes. Fail if any two had the warehouse at once."""
    log = airflow_log
    for name in namespace("get", "pods", "--selector=job-name", "-o", "name").split():
        log += namespace("logs", name, "--container=main", check=False)
    lines = set(re.findall(r"RECORD (\w+) (\S+) ([\d.]+) ([\d.]+) (\d)", log))
    records = sorted(Record(float(start), float(end), app, run, int(code)) for app, run, start, end, code in lines)
    for earlier, later in pairwise(records):
        assert earlier.end <= later.start
    work = {}
    for record in records:
        work.setdefault(record.run, []).append((record.app, record.exit_code))
    return work


def resource(kind: str, name: str, api: str = "konductor.io/v1", **spec: object) -> Document:
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, "spec": spec}


def create_objects(namespace: Namespace) -> None:
    namespace.apply(
        resource("Barrier", "extract-complete", expected=1, keyed=True),
        resource("Barrier", "load-complete", expected=1, keyed=True, timeout="1h"),
        resource("Semaphore", "warehouse", permits=1),
    )


def job(app: str, run: str, annotations: dict[str, str]) -> Document:
    spec = pod(app, "", env=[])["spec"]
    spec["containers"][0]["command"] = ["sh", "-c", APP, app, "0"]
    annotations = {"run": run, "acquire-semaphore": "warehouse", **annotations}
    metadata = {"annotations": {f"konductor.io/{name}": value for name, value in annotations.items()}}
    return resource("Job", f"{app}-{run}", "batch/v1", backoffLimit=0, template={"metadata": metadata, "spec": spec})


def extract(run: str) -> Document:
    return job("extract", run, {"arrive-barrier": "extract-complete"})


def report(run: str) -> Document:
    return job("report", run, {"wait-barrier": "load-complete"})


def wait_for_report(namespace: Namespace, run: str, condition: str = "Complete") -> None:
    namespace("wait", f"--for=condition={condition}", f"job/report-{run}", "--timeout=300s")


def add_dag(airflow: Airflow, namespace: Namespace, source: str) -> None:
    """Let the page's task run the app, which fails as many tries as the run's `failures` say."""
    command = ["sh", "-c", APP, "load", "{{ 1 if ti.try_number <= dag_run.conf.failures else 0 }}"]
    changes = {'"etl"': repr(namespace.name), '"registry.example/load:1"': f"{IMAGE!r}, cmds={command!r}"}
    airflow.add_dag(replaced(source, changes))
    airflow.connect("kubernetes_default", conn_type="kubernetes", extra={"kube_config_path": os.environ["KUBECONFIG"]})


def run_days(new_airflow, namespace: Namespace, *days: str, failures: int = 0) -> str:
    """Run the page's first task for these days at once. The extracts start when all loads wait."""
    source = replaced(block("airflow", '"konductor.io/run"'), {"task_id=": "dag=dag, task_id="})

    def load(airflow: Airflow, day: str) -> str:
        add_dag(airflow, namespace, f"from airflow.sdk import DAG\ndag = DAG('sales', {RETRY})\n{source}")
        return airflow("dags", "test", "sales", day, "--conf", json.dumps({"failures": failures}), check=False)

    def all_wait() -> bool:
        log = namespace("logs", "--selector=task_id=load", "--all-containers", "--ignore-errors", check=False)
        return all(f"extract-complete/{day}" in log for day in days)

    namespace.apply(*map(report, days))
    with ThreadPoolExecutor() as pool:
        loads = [pool.submit(load, new_airflow(), day) for day in days]
        try:
            wait(lambda: all_wait() or any(future.done() for future in loads), "the loads wait")
        finally:
            namespace.apply(*map(extract, days))
        return "".join(future.result() for future in loads)


IN_ORDER = [("extract", 0), ("load", 0), ("report", 0)]


@pytest.mark.core
def test_twice_in_a_row(new_airflow, namespace):
    create_objects(namespace)
    log = ""
    for day in DAYS:
        log += run_days(new_airflow, namespace, day)
        wait_for_report(namespace, day)
    assert work_by_run(namespace, log) == dict.fromkeys(DAYS, IN_ORDER)


def test_twice_at_once(new_airflow, namespace):
    create_objects(namespace)
    log = run_days(new_airflow, namespace, *DAYS)
    for day in DAYS:
        wait_for_report(namespace, day)
    assert work_by_run(namespace, log) == dict.fromkeys(DAYS, IN_ORDER)


def test_a_failure_frees_the_warehouse_and_starts_no_report(new_airflow, namespace):
    create_objects(namespace)
    log = run_days(new_airflow, namespace, DAYS[0], failures=2)
    namespace.apply(job("report", "other", {}))
    wait_for_report(namespace, "other")
    assert work_by_run(namespace, log)[DAYS[0]] == [("extract", 0), ("load", 1), ("load", 1)]


def test_the_report_waits_for_a_retry(new_airflow, namespace):
    create_objects(namespace)
    log = run_days(new_airflow, namespace, DAYS[0], failures=1)
    wait_for_report(namespace, DAYS[0])
    assert work_by_run(namespace, log) == {DAYS[0]: [("extract", 0), ("load", 1), ("load", 0), ("report", 0)]}


@contextmanager
def connected(airflow: Airflow, namespace: Namespace) -> Iterator[Konductor]:
    """Give Airflow the page's connection, through a forwarded port. Yield a client with the same rights."""
    wait(lambda: namespace.there("secret/konductor-connection"), "the namespace has its Secret")
    secret = namespace.get("secret/konductor-connection")["data"]
    url, port = parse_redis_url(b64decode(secret["redis-url"]).decode()), free_port()
    ca_file = airflow.home / "ca.crt"
    ca_file.write_bytes(b64decode(secret["ca.crt"]))
    changes = {
        "konductor-redis.konductor-system.svc:6380": f"localhost:{port}",
        "etl": namespace.name,
        "USER": url.username,
        "PASSWORD": url.password,
        "/etc/konductor/ca.crt": str(ca_file),
    }
    fields = json.loads(replaced(block("airflow", "conn_type"), changes))
    airflow.connect("konductor_default", **fields)
    flags = {"redis_url": fields["host"], "redis_username": url.username, "redis_password": url.password}
    command = [needs.program("kubectl"), "-n", SYSTEM, "port-forward", "pod/konductor-redis-0", f"{port}:6380"]
    # kubectl exits when one forwarded connection is reset.
    loop = ["sh", "-c", 'while :; do "$@"; sleep 0.1; done', "sh", *command]
    with subprocess.Popen(loop, stdout=subprocess.DEVNULL, process_group=0) as forward:
        try:
            with Konductor(settings=Settings.load(flags | fields["extra"]), namespace=namespace.name) as client:
                yield client
        finally:
            os.killpg(forward.pid, signal.SIGKILL)


@pytest.mark.timeout(1200)
def test_the_scheduler_runs_a_dag_between_a_cron_job_and_a_job(new_airflow, namespace):
    """The first run's load is retried. The second one's fails for good, which ends its hold, and is cleared."""
    create_objects(namespace)
    template = job("extract", "$(scheduled:%H-%M)", {"wait-gate": "go", "arrive-barrier": "extract-complete"})
    cron_job = resource(
        "CronJob",
        "extract",
        "batch/v1",
        schedule="* * * * *",
        timeZone="Etc/UTC",
        jobTemplate={"spec": template["spec"]},
    )
    namespace.apply(resource("Gate", "go"), cron_job)
    airflow = new_airflow()
    airflow.env["AIRFLOW__OPERATORS__DEFAULT_DEFERRABLE"] = "true"
    changes = {
        "run=DAY": """run=DAY.replace("| ds", ".strftime('%H-%M')")""",
        'schedule="@daily"': RETRY,
        "pod_annotations(": 'pod_annotations(hold_until="barrier/load-complete", ',
    }
    add_dag(airflow, namespace, replaced(block("airflow", "KonductorSensor"), changes))

    with connected(airflow, namespace) as client, airflow.running():
        wait(lambda: len(namespace.get("jobs")["items"]) >= 2, "the CronJob has started two runs")
        namespace("patch", "cronjob/extract", "--patch", '{"spec": {"suspend": true}}')
        runs = []
        for failures, scheduled_job in enumerate(namespace.get("jobs")["items"][:2], start=1):
            timestamp = scheduled_job["metadata"]["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"]
            run = datetime.fromisoformat(timestamp).astimezone(UTC).strftime("%H-%M")
            conf = json.dumps({"failures": failures})
            airflow("dags", "trigger", "sales", "--run-id", run, "--logical-date", timestamp, "--conf", conf)
            namespace.apply(report(run))
            runs.append(run)
        retried, cleared = runs

        wait(lambda: airflow.task_logs().count("0/1 arrived, waiting for extract-") >= 2, "the sensors name the Jobs")
        wait(lambda: {airflow.tasks(run)["extracted"][0] for run in runs} == {"deferred"}, "both sensors are deferred")
        assert "sales/extracted" in json.dumps(client.stuck().to_dict())
        client.gate("go").open()

        wait_for_report(namespace, retried)
        wait_for_report(namespace, cleared, "Failed")
        reason = client.barrier("load-complete", key=cleared).status().reason
        assert re.match(r"the Airflow (task sales/load|DAG sales) failed", reason)  # both report, and the first counts
        wait(lambda: "load-complete/" in airflow.processor_logs(), "the DAG's callback has run")
        wait(lambda: not client.semaphore("warehouse").status().holders, "the failed DAG's hold has ended")

        client.barrier("load-complete", key=cleared).reopen()
        namespace("delete", f"job/report-{cleared}")
        namespace.apply(report(cleared))
        airflow("tasks", "clear", "sales", "--only-failed", "--yes")
        wait_for_report(namespace, cleared)
        wait(lambda: airflow.query("SELECT state FROM dag_run") == [("success",)] * 2, "both runs have succeeded")

    work = work_by_run(namespace, airflow.task_logs())
    assert work[retried] == [("extract", 0), ("load", 1), ("load", 0), ("report", 0)]
    assert work[cleared] == [("extract", 0), ("load", 1), ("load", 1), ("load", 0), ("report", 0)]
