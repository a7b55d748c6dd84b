"""Annotated pods while Konductor's own parts fail, judged from what the apps have printed.

The cluster has one node. A fault of the master's node is made for the pods that would share it: Redis' master and the
active controller are killed, frozen or cut off together.
"""

import json
import os
import shutil
import signal
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.e2e.cluster import SYSTEM, Namespace
from tests.e2e.pods import annotated, job
from tests.e2e.programs import STAY, konductor, running
from tests.e2e.sentinels import REDIS, connection, master, system, three_servers
from tests.support import needs
from tests.support.servers import until

PERMITS, WORKERS = 2, 12
SHORT_TTL = 15
OUTAGE = SHORT_TTL + 5
"""Seconds for which a fault lasts."""
NOW = "cut -d' ' -f1 /proc/uptime"
"""All pods share one kernel."""


@pytest.fixture(autouse=True)
def _on_the_node():
    if not shutil.which("ctr") or subprocess.run(["ctr", "version"], capture_output=True, check=False).returncode:
        needs.skip("the container runtime of the cluster's node", "make test-cluster without Docker")


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def tasks(pod):
    """Return the process of each running container of one of Konductor's pods, by the container's ID."""
    statuses = Namespace(SYSTEM).get(f"pod/{pod}")["status"]["containerStatuses"]
    pids = dict(line.split()[:2] for line in run("ctr", "tasks", "list").splitlines())
    return {name: pids[name] for status in statuses if (name := status["containerID"].partition("//")[2]) in pids}


@contextmanager
def killed(containers):
    for name in containers:
        run("ctr", "tasks", "kill", "--signal", "KILL", name)
    yield


@contextmanager
def frozen(containers):
    for name in containers:
        run("ctr", "tasks", "kill", "--all", "--signal", "STOP", name)
    try:
        yield
    finally:
        for name in containers:
            subprocess.run(["ctr", "tasks", "kill", "--all", "--signal", "CONT", name], check=False)


@contextmanager
def cut_off(containers):
    def rules(verb):
        for pid in containers.values():
            for chain, side in (("INPUT", "-i"), ("OUTPUT", "-o")):
                run("nsenter", "--target", pid, "--net", "iptables", verb, chain, "!", side, "lo", "-j", "DROP")

    rules("-A")
    try:
        yield
    finally:
        rules("-D")


def leader():
    def holders():
        return Namespace(SYSTEM).get("semaphore/konductor-controller")["status"].get("holders")

    until(holders, "a replica is active", timeout=60, interval=1)
    return holders()[0]["holder"]


def settle():
    for what in (REDIS, "deployment/konductor-controller", "deployment/konductor-webhook"):
        system("rollout", "status", what, "--timeout=300s")


def records(namespace, prefix):
    """Return the first and last moment at which each app of a Job has worked."""
    names = [name for name in namespace("get", "pods", "-o", "name").split() if name.startswith(f"pod/{prefix}")]
    printed = [list(map(float, namespace("logs", name, "-c", "main").split())) for name in names]
    return [(moments[0], moments[-1]) for moments in printed]


def night(namespace, find_master):
    """Run a stage of workers and one that waits for it, and a long holder with its waiter, through all faults."""
    namespace.apply(
        konductor("Semaphore", "s", permits=PERMITS),
        konductor("Mutex", "m"),
        konductor("Barrier", "b", expected=WORKERS),
    )
    namespace.apply(annotated("holder", STAY, acquire_mutex="m", ttl=f"{SHORT_TTL}s", on_lost="delete-pod"))
    until(lambda: running(namespace, "holder"), "the holder runs", timeout=60, interval=0.5)
    work = f"for i in $(seq 25); do {NOW}; sleep 1; done"
    worker = annotated("work", work, acquire_semaphore="s", arrive_barrier="b", on_lost="delete-pod")
    namespace.apply(
        annotated("waiter", "true", acquire_mutex="m"),
        job("work", worker, completions=WORKERS, parallelism=2 * PERMITS, completionMode="Indexed", backoffLimit=0),
        job("load", annotated("load", NOW, wait_barrier="b"), backoffLimit=0),
    )
    token = namespace.until_status("mutex/m", {"waiting": 1})["status"]["token"]
    for fault in (frozen, cut_off, killed):
        with fault(tasks(f"konductor-redis-{find_master()}") | tasks(leader())):
            time.sleep(OUTAGE)  # noqa: TID251 - the length of the fault
        settle()
        until(
            lambda: renewed_now(namespace), f"the holder renews after it was {fault.__name__}", timeout=60, interval=2
        )
    system("rollout", "restart", REDIS, "deployment/konductor-controller", "deployment/konductor-webhook")
    settle()
    namespace("wait", "--for=condition=Complete", "job/work", "job/load", "--timeout=400s")

    assert running(namespace, "holder")
    assert namespace.get("mutex/m")["status"]["token"] == token
    assert namespace.get("pod/waiter")["status"]["phase"] == "Pending"
    worked, ((loaded, _),) = records(namespace, "work"), records(namespace, "load")
    assert len(worked) == WORKERS
    assert max(sum(start <= moment <= end for start, end in worked) for moment, _ in worked) == PERMITS
    assert loaded > max(end for _, end in worked)
    assert not json.loads(namespace("get", "events", "--field-selector=reason=LeaseLost", "-o", "json"))["items"]


def renewed_now(namespace):
    state = "/var/run/konductor/grants/mutex-m/state"
    return namespace("exec", "holder", "-c", "main", "--", "cat", state, check=False).strip() == "held"


@pytest.mark.timeout(900)
def test_no_fault_of_one_server_costs_a_pod_its_lease_or_starts_one_early(namespace):
    night(namespace, lambda: 0)


@pytest.mark.timeout(1500)
def test_no_fault_of_three_servers_does(namespace):
    with three_servers():
        until(lambda: "+sentinel" in connection(namespace), "new pods use Sentinels", timeout=60, interval=1)
        night(namespace, master)


@pytest.mark.timeout(1200)
def test_a_holder_and_its_waiter_survive_a_failover_right_after_the_move_to_three_and_the_move_back(namespace):
    namespace.apply(konductor("Mutex", "m"))
    namespace.apply(annotated("holder", STAY, acquire_mutex="m", ttl=f"{SHORT_TTL}s", on_lost="delete-pod"))
    until(lambda: running(namespace, "holder"), "the holder runs", timeout=60, interval=0.5)
    with three_servers():
        until(lambda: "+sentinel" in connection(namespace), "new pods use Sentinels", timeout=60, interval=1)
        with frozen(tasks(f"konductor-redis-{master()}")):
            time.sleep(OUTAGE)  # noqa: TID251 - the length of the fault
        namespace.apply(annotated("waiter", "true", acquire_mutex="m"))
        until(lambda: renewed_now(namespace), "the holder has followed", timeout=180, interval=2)
        namespace.until_status("mutex/m", {"waiting": 1})
        master()
    until(lambda: not renewed_now(namespace) or "+sentinel" not in mounted(namespace), "it notices", timeout=180)
    until(lambda: renewed_now(namespace), "the holder has followed again", timeout=180, interval=2)
    assert namespace.get("pod/waiter")["status"]["phase"] == "Pending"
    namespace("delete", "pod/holder")
    namespace("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/waiter", "--timeout=240s")


def mounted(namespace):
    return namespace("exec", "holder", "-c", "main", "--", "cat", "/var/run/konductor-connection/redis-url")


def kill(namespace, pod, container):
    """Kill one of a pod's init containers, as soon as it runs."""

    def is_killed():
        for status in namespace.get(f"pod/{pod}")["status"].get("initContainerStatuses", ()):
            if status["name"] == container and "running" in status["state"]:
                command = ["ctr", "tasks", "kill", "--signal", "KILL", status["containerID"].partition("//")[2]]
                return not subprocess.run(command, capture_output=True, check=False).returncode
        return False

    until(is_killed, f"{container} is killed", timeout=90, interval=0.2)


def restart_kubelet():
    before = Path("/run/kubelet.pid").read_text()
    os.kill(int(before), signal.SIGKILL)
    until(lambda: Path("/run/kubelet.pid").read_text() not in {"", before}, "the kubelet runs again")


@pytest.mark.parametrize("fault", ["timeout", "deletion", "kubelet", "keeper", "keeper twice", "acquire"])
def test_an_app_starts_only_with_its_lease_whatever_happens_while_it_waits(namespace, fault):
    namespace.apply(konductor("Mutex", "m"), annotated("holder", STAY, acquire_mutex="m"))
    until(lambda: running(namespace, "holder"), "the holder runs", timeout=60, interval=0.5)
    more = {"acquire_timeout": "5s"} if fault == "timeout" else {}
    made = annotated("waiter", "koncli mutex status m -o json", acquire_mutex="m", **more)
    made["spec"]["restartPolicy"] = "OnFailure" if fault == "acquire" else "Never"
    namespace.apply(made)
    namespace.until_status("mutex/m", {"waiting": 1})
    if fault in {"timeout", "deletion"}:
        if fault == "timeout":
            namespace("wait", "--for=jsonpath={.status.phase}=Failed", "pod/waiter", "--timeout=60s")
            assert "waiting" in namespace.get("pod/waiter")["status"]["containerStatuses"][0]["state"]
        namespace("delete", "pod/waiter", "--timeout=30s")
        assert namespace.until_status("mutex/m", {"waiting": 0})["status"]["holder"] == "holder"
        return
    if fault == "kubelet":
        restart_kubelet()
        namespace.run("later", "true")
    else:
        for _ in fault.split():  # after the second time, the kubelet waits for 10 s
            kill(namespace, "waiter", f"konductor-{fault.split()[0]}")
    assert not running(namespace, "waiter")
    namespace("delete", "pod/holder")
    namespace("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/waiter", "--timeout=90s")
    assert json.loads(namespace("logs", "waiter", "-c", "main"))["holder"] == "waiter"
