"""Pods with konductor.io annotations: their injected containers, and the work of the local controller."""

import re
import time
from typing import TYPE_CHECKING, Any

import pytest

from tests.local.control.annotated import PIPELINES, after_waiters, annotated, k, moments, run_on
from tests.local.running import bare_pod, container, job, konductor
from tests.support.past import decided
from tests.support.servers import until
from tests.support.turns import confirmed, grants

if TYPE_CHECKING:
    from pathlib import Path

    from konductor_core.client import Konductor
    from tests.local.running import Local

__all__ = ["k"]


def test_the_annotated_pipeline_runs_in_the_right_order(local: Local, k: Konductor, tmp_path: Path) -> None:
    waiters = ("extract-complete", None, 3), ("transform-complete", None, 2)
    delay = after_waiters(k, tmp_path, PIPELINES / "etl-pipeline/bin/extract-data", *waiters)
    done = run_on(k, local, str(PIPELINES / "etl-pipeline" / "annotated"), delay)
    assert done.returncode == 0, done
    extract, transform = k.barrier("extract-complete").events(), k.barrier("transform-complete").events()
    load = confirmed(k.semaphore("load-concurrency").events())
    assert len(moments(extract, "arrived")) == 5
    assert len(moments(transform, "arrived")) == 3
    assert max(moments(extract, "arrived")) <= moments(extract, "opened")[0] < min(moments(transform, "arrived"))
    assert moments(transform, "opened")[0] <= min(moments(load, "granted"))
    assert len(moments(load, "granted")) == len(moments(load, "released")) == 2
    assert k.semaphore("load-concurrency").status().in_use == 0
    last, loaded, worked, transformed, extracted = decided(k)
    assert re.fullmatch(r"load-\w+ was the last: it held semaphore/load-concurrency for .*", last)
    assert re.fullmatch(r"load-\w+ waited \w+ for barrier/transform-complete, until transform-.* arrived", loaded)
    assert re.fullmatch(r"transform-.* worked [\w.]+", worked)
    assert re.fullmatch(r"transform-.* waited \w+ for barrier/extract-complete, until extract-\w+ arrived", transformed)
    assert re.fullmatch(r"extract-\w+ worked [\w.]+", extracted)


def test_the_batches_never_hold_more_than_there_are(local: Local, k: Konductor) -> None:
    done = run_on(k, local, str(PIPELINES / "batch-processing"))
    assert done.returncode == 0, done
    held = most = 0
    ends = {"released", "force-released", "reclaimed", "expired"}
    for event in confirmed(k.semaphore("warehouse-connections").events(500)):
        held += (event.type == "granted") - (event.type in ends)
        most = max(most, held)
    assert (held, most) == (0, 4)
    tokens = {event.token for event in grants(k.semaphore("warehouse-connections"))}
    assert len(tokens) == 20
    opened = moments(k.barrier("batches-done").events(), "opened")
    assert opened[0] >= max(moments(k.semaphore("warehouse-connections").events(500), "granted"))
    assert "20 batches, 33,202 rows, 20 tokens" in done.stdout


def test_pods_that_would_acquire_unscheduled_take_turns_in_the_same_queue(local: Local, k: Konductor) -> None:
    done = run_on(k, local, str(PIPELINES / "gpu-jobs"))
    assert done.returncode == 0, done
    held = most = 0
    for event in confirmed(k.semaphore("gpus").events(500)):
        held += (event.type == "granted") - (event.type in {"released", "force-released", "expired"})
        most = max(most, held)
    assert (held, most) == (0, 4)
    assert done.stdout.count("is trained") == 12


def test_a_pod_reads_its_grant_while_the_keeper_holds_it(local: Local, mounts: tuple[str, ...]) -> None:
    grants = "/var/run/konductor/grants/semaphore-s"
    script = (
        f"cat {grants}/state {grants}/holder; test $(cat {grants}/token) -gt 0 && koncli semaphore status s -o json"
    )
    work = annotated(job("work", script), acquire_semaphore="s=2", ttl="20s", acquire_timeout="10s")
    result = local.run(konductor("Semaphore", "s", permits=3), work, args=mounts)
    assert result.code == 0, result
    assert result.said()[0] == "held"
    assert result.said()[1].startswith("work-")
    assert '  "inUse": 2,' in result.said()
    assert any("semaphore/s: released" in line for line in result.said("konductor-keeper"))


def test_the_api_is_served_to_the_pod_on_its_socket(local: Local) -> None:
    ask = (
        "import socket; s = socket.socket(socket.AF_UNIX); s.connect('/var/run/konductor/api.sock'); "
        "s.sendall(b'POST /v1/barriers/b/arrive HTTP/1.0\\r\\nContent-Length: 0\\r\\n\\r\\n'); "
        "print(s.recv(99).split()[1].decode())"
    )
    result = local.run(konductor("Barrier", "b", expected=1), annotated(job("work", f'python3 -c "{ask}"'), api="true"))
    assert (result.code, result.said()) == (0, ["200"])


def test_an_acquire_that_times_out_fails_the_pod(local: Local) -> None:
    holder = annotated(job("first", "sleep 60"), acquire_semaphore="s")
    late = job("second", "true", job={"backoffLimit": 0})
    late = annotated(late, acquire_semaphore="s", acquire_timeout="2s", acquire_for="main")
    late["spec"]["template"]["spec"]["initContainers"] = [
        container(
            "until koncli semaphore status s -o json | grep -q '\"inUse\": 1'; do sleep 0.1; done", "wait-for-first"
        )
    ]
    result = local.run(konductor("Semaphore", "s", permits=1), holder, late)
    assert result.code == 1
    assert any("FAILED job/second" in line and "konductor-acquire: exit code 3" in line for line in result.lines)


def test_a_pod_arrives_when_it_ends_once_for_each_index(local: Local, k: Konductor) -> None:
    indexed = annotated(
        job("many", "true", job={"completions": 2, "completionMode": "Indexed", "parallelism": 2}), arrive_barrier="b"
    )
    plain = annotated(job("one", "true"), arrive_barrier="b")
    others = (
        "until koncli barrier status b -o json | grep -q '\"arrived\": 4'; do sleep 0.1; done"  # a failure ends all
    )
    failing = annotated(bare_pod("bad", f"{others}; exit 1"), arrive_barrier="b", arrive_on="completion")
    succeeding = annotated(bare_pod("sad", "exit 1"), arrive_barrier="b")
    starting = annotated(bare_pod("early", "true"), arrive_barrier="b", arrive_on="start")
    waiting = annotated(job("last", "true"), wait_barrier="b")
    local.write(konductor("Barrier", "b", expected=5), indexed, plain, failing, starting, waiting)
    done = run_on(k, local, str(local.folder / "manifests.json"))
    assert (done.returncode, "FAILED pod/bad" in done.stdout) == (1, True)
    arrived = [event.holder or "" for event in k.barrier("b").events() if event.type == "arrived"]
    assert sorted(each.partition("/")[2] for each in arrived)[-2:] == ["0", "1"]
    assert len({each.partition("/")[0] for each in arrived if "/" in each}) == 1
    local.write(konductor("Barrier", "c", expected=1), succeeding)
    assert run_on(k, local, str(local.folder / "manifests.json")).returncode == 1
    assert k.barrier("c").status().arrived == 0


def test_a_pod_arrives_when_its_main_container_has_succeeded(local: Local) -> None:
    task = annotated(bare_pod("task", "true"), arrive_barrier="b", main_container="main")
    (main,) = task["spec"]["containers"]
    main["name"] = "main"
    task["spec"]["containers"].append(
        main | {"name": "helper", "command": ["koncli", "barrier", "wait", "b"], "args": []}
    )
    result = local.run(konductor("Barrier", "b", expected=1), task)
    assert result.code == 0, result


def test_a_scheduling_gate_holds_a_pod_back_until_its_barrier_opens(local: Local) -> None:
    gated = annotated(job("later", "echo began"), wait_barrier="b", wait_mode="schedule")
    opener = job("opener", "sleep 0.5; echo opens; koncli barrier arrive b")
    result = local.run(konductor("Barrier", "b", expected=1), gated, opener)
    assert result.code == 0, result
    assert result.said()[:1] == ["opens"]
    assert "began" in result.said()


def test_a_pod_whose_barrier_fails_is_never_scheduled(local: Local) -> None:
    gated = annotated(bare_pod("never", "echo began"), wait_barrier="b", wait_mode="schedule")
    result = local.run(konductor("Barrier", "b", expected=1, timeout="300ms"), gated)
    assert result.code == 1
    assert any("pod never is never scheduled: barrier/b has failed" in line for line in result.lines)
    assert result.said() == []


def test_a_pod_that_lost_its_lease_is_deleted_or_signalled_as_on_lost_says(local: Local) -> None:
    lose = "koncli semaphore force-release s $HOSTNAME"
    told = bare_pod("told", f"trap 'echo told; exit 0' TERM; {lose}; while :; do sleep 0.1; done")
    told["spec"]["securityContext"] = {"runAsUser": 1000}
    until_told = "while koncli semaphore holders s | grep -q told; do sleep 0.2; done"
    deleted = bare_pod("deleted", f"{until_told}; sleep 6; {lose}; sleep 60")  # after the other's next renewal
    result = local.run(
        konductor("Semaphore", "s", permits=2),
        annotated(told, acquire_semaphore="s", ttl="15s", on_lost="signal"),
        annotated(deleted, acquire_semaphore="s", ttl="15s", on_lost="delete-pod"),
    )
    assert result.code == 1
    assert any("pod told has lost semaphore-s: its containers get TERM" in line for line in result.lines)
    assert "told" in result.said()
    assert re.search(r"pod deleted lost its lease of semaphore/s: .*; the pod is being deleted", result.out)


def test_an_outage_of_redis_stops_no_pod_and_fails_no_migration(local: Local, fresh_server) -> None:
    server, go_on = fresh_server(), local.folder / "go-on"
    migrate = container(f"echo migrating; until test -e {go_on}; do sleep 0.1; done", "migrate")
    work = annotated(job("j", "sleep 3", init=[migrate], job={"backoffLimit": 0}), acquire_mutex="m")
    running = local.start(konductor("Mutex", "m", ttl="3s"), work, args=("--redis-url", server.url))
    running.wait_for("migrating")
    with server.client() as client:
        until(lambda: client.exists("konductor:{default}:pulse"), "the runner has sent its pulse")
        server.pause()
        time.sleep(7)  # noqa: TID251 - Redis takes only a gap of over 5 s for an outage
        go_on.touch()
        server.resume()
        result = running.finish()
        assert (result.code, client.exists("konductor:{default}:pulse")) == (0, 0), result


@pytest.mark.parametrize(
    "probe,code", [({"exec": {"command": ["test", "-e", "/run-it/up"]}}, 0), ({"exec": {"command": ["false"]}}, 3)]
)
def test_the_containers_after_a_sidecar_wait_for_its_startup_probe(local: Local, probe: Any, code: int) -> None:
    mount = [{"name": "shared", "mountPath": "/run-it"}]
    sidecar = container(
        "echo up > /run-it/up; sleep 60",
        "side",
        restartPolicy="Always",
        volumeMounts=mount,
        startupProbe={**probe, "periodSeconds": 1, "failureThreshold": 30},
    )
    work = job(
        "work", "cat /run-it/up", init=[sidecar], container={"volumeMounts": mount}, volumes=[{"name": "shared"}]
    )
    result = local.run(work, args=("--timeout", "20s" if code == 0 else "1500ms"))
    assert (result.code, result.said()) == (code, ["up"] if code == 0 else [])


def test_a_signalled_pod_is_deleted_if_its_container_would_be_restarted(local):
    again = bare_pod("again", "koncli semaphore force-release s $HOSTNAME; sleep 60")
    again["spec"] |= {"restartPolicy": "OnFailure", "securityContext": {"runAsUser": 1000}}
    again = annotated(again, acquire_semaphore="s", ttl="15s", on_lost="signal")
    result = local.run(konductor("Semaphore", "s", permits=1), again)
    assert re.search(r"pod again lost its lease of semaphore/s: .*; the pod is being deleted", result.out)
