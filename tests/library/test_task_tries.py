"""Which leases the retry of an Airflow task releases. This needs no Airflow."""

import subprocess
import sys

import pytest

from konductor_core import Konductor
from konductor_core.airflow.tries import release_killed, task_name
from konductor_core.values.names import check_holder

TASK = "sales/load/night"
FIRST_TRY = """
import sys
from konductor_core import Konductor
client = Konductor(sys.argv[1], namespace="etl")
client._caller = client._caller._replace(task=sys.argv[2])
def table(key):
    return client.mutex("table", key=key)
table("handed-on").lock()
with table("block"), table("guard").guard(), table("joined"), table("adopted"), table("named").guard(holder="sales"):
    print(flush=True)
    sys.stdin.read()
"""


@pytest.mark.parametrize("pod_namespace", ["", "etl", "guest"])
def test_a_retry_releases_only_what_nobody_can_be_using(fresh_server, monkeypatch, pod_namespace):
    if pod_namespace:
        for name, value in {"NAMESPACE": pod_namespace, "NAME": "worker-0", "UID": "uid-0"}.items():
            monkeypatch.setenv(f"KONDUCTOR_POD_{name}", value)
    url = fresh_server().url
    keys = {"handed-on", "block", "guard", "joined", "adopted", "named"}
    with Konductor(url, namespace="etl", holder_takeover=False) as client:
        client.mutex("table").define(keyed=True, ttl="1h")
        locks = {key: client.mutex("table", key=key) for key in keys}

        def free_after_retry(task: str = TASK) -> set[str]:
            client.driver.run(release_killed("etl", task))
            return {key for key, lock in locks.items() if not lock.status().holders}

        command = [sys.executable, "-c", FIRST_TRY, url, TASK]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as first_try:
            assert first_try.stdout.readline()
            assert free_after_retry() == set()
            locks["joined"].lock(holder=locks["joined"].status().holders[0].holder)
            (lease,) = locks["adopted"].status().holders
            locks["adopted"].adopt(lease.holder, lease.token, ttl="1h", expires_in=3000).renew()
            first_try.kill()

        assert free_after_retry("sales/load/nigh") == set()
        with monkeypatch.context() as elsewhere:
            elsewhere.setattr("konductor_core.settings.callers._machine", lambda: "0")
            assert free_after_retry() == set()
        assert free_after_retry() == {"block", "guard"}


@pytest.mark.parametrize("task", ["t" * 500, "x" + "ü" * 250])
def test_long_names_fit_and_stay_distinct(task):
    check_holder(task_name(task, "first") + "/0123456789")
    assert task_name(task, "first") != task_name(task, "second")
