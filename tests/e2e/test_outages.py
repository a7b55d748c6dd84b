"""Outages of one part of Konductor: the other parts keep working, and the part recovers."""

import subprocess
from typing import Any

from tests.deploy.rendering import ROOT
from tests.e2e.cluster import SYSTEM, Document, Namespace, kubectl, lose_everything, pod
from tests.e2e.installation import ready, without_controller
from tests.support.servers import until


def an_object(kind: str, **spec: Any) -> Document:
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": "x"}, "spec": spec}


def test_while_the_controller_is_away_pods_arrive_and_wait_and_kubectl_shows_it_afterwards(
    namespace: Namespace,
) -> None:
    namespace.apply(an_object("Barrier", expected=2))
    namespace.run("one", "koncli barrier arrive x")
    with without_controller():
        namespace.apply(pod("waiter", "koncli barrier wait x --timeout=60s"))
        namespace.run("two", "koncli barrier arrive x")
        namespace("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/waiter", "--timeout=60s")
    namespace.until_status("barrier/x", {"phase": "Open", "arrived": 2})


def test_what_was_made_anew_while_the_controller_was_away_starts_with_nothing(namespace: Namespace) -> None:
    namespace.apply(an_object("Barrier", expected=2))
    namespace.run("one", "koncli barrier arrive x")
    with without_controller():
        namespace("delete", "barrier/x")
        namespace.apply(an_object("Barrier", expected=2))
    namespace.until_status("barrier/x", {"arrived": 0, "phase": "Waiting"})


def test_another_replica_takes_over_from_one_that_was_killed(namespace: Namespace) -> None:
    system = Namespace(SYSTEM)

    def active() -> str:
        holders = system.get("semaphore/konductor-controller").get("status", {}).get("holders") or [{}]
        return str(holders[0].get("holder", ""))

    before = active()
    system("delete", f"pod/{before}", "--force", "--grace-period=0")
    until(lambda: active() not in {"", before}, "another replica is active", timeout=60, interval=0.5)
    namespace.apply(an_object("Semaphore", permits=1))
    namespace.until_status("semaphore/x", {"available": 1})
    ready("deployment/konductor-controller")


def test_redis_keeps_arrivals_and_users_when_its_pod_is_new(namespace: Namespace) -> None:
    namespace.apply(an_object("Barrier", expected=2))
    namespace.run("one", "koncli barrier arrive x")
    with without_controller():
        kubectl("-n", SYSTEM, "delete", "pod/konductor-redis-0")
        ready("statefulset/konductor-redis")
        namespace.run("two", "koncli barrier arrive x && koncli barrier wait x --timeout=10s")


def test_what_redis_has_lost_comes_back_from_the_custom_resources(namespace: Namespace) -> None:
    namespace.apply(an_object("Barrier", expected=2))
    namespace.run("one", "koncli barrier arrive x")
    namespace.until_status("barrier/x", {"arrived": 1})
    lose_everything()
    namespace.run("two", "koncli barrier arrive x --timeout=60s && koncli barrier wait x --timeout=30s")
    namespace.until_status("barrier/x", {"phase": "Open", "arrived": 2})


def test_redis_loads_its_functions_itself_and_runs_no_code_of_pods(namespace: Namespace) -> None:
    evaluate = (
        "from konductor_core import Konductor; from konductor_core.flows.protocol.steps import Command; "
        "Konductor().driver.call(Command(('EVAL', 'return 1', 0)))"
    )
    until(lambda: namespace.there("secret/konductor-connection"), "pods have a connection", timeout=30, interval=0.2)
    with without_controller():
        lose_everything("FUNCTION", "FLUSH")
        kubectl("-n", SYSTEM, "delete", "pod/konductor-redis-0")
        ready("statefulset/konductor-redis")
        namespace.run("caller", "koncli semaphore create x --permits=1 && koncli semaphore acquire x --timeout=10s")
        assert "does not allow this user to run EVAL" in namespace.run(
            "coder", f'PATH=/opt/konductor/python/bin:$PATH python3 -c "{evaluate}" 2>&1 || true'
        )


def test_the_documented_backup_restores_an_open_barrier(namespace, tmp_path):
    blocks = [part.partition("```")[0] for part in (ROOT / "docs/backup.md").read_text().split("```sh\n")[1:]]
    save, restore = (block for block in blocks if "objects.yaml" in block)
    namespace.apply(an_object("Barrier", expected=1))
    namespace.run("one", "koncli barrier arrive x")
    namespace.until_status("barrier/x", {"phase": "Open"})
    subprocess.run(["bash", "-ec", save.replace(" -A ", f" -n {namespace.name} ")], cwd=tmp_path, check=True)
    namespace("delete", "barrier/x")
    subprocess.run(["bash", "-ec", restore], cwd=tmp_path, check=True)
    ready("deployment/konductor-controller")
    namespace.run("two", "until koncli barrier wait x --timeout=5s; do sleep 1; done")
