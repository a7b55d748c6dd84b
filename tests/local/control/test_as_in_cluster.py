"""What only the controller does for a pod happens in a local run too."""

import os
import signal

from konductor_core import Konductor
from konductor_core.pods.annotations import KEEPER
from tests.local.control.annotated import annotated
from tests.local.running import container, job, konductor, processes
from tests.support.servers import until

MUTEX = konductor("Mutex", "m")
ONCE = {"backoffLimit": 0}


def test_a_pod_that_waits_unscheduled_has_its_lock_before_its_first_container(local):
    first = container("koncli mutex status m -o json | grep -q $HOSTNAME", "first")
    work = annotated(
        job("j", "true", init=[first], job=ONCE), acquire_mutex="m", acquire_for="main", wait_mode="schedule"
    )
    result = local.run(MUTEX, work)
    assert result.code == 0, result


def test_pods_without_a_sidecar_take_turns_and_read_their_grant_from_their_annotations(local):
    field = {"fieldRef": {"fieldPath": "metadata.annotations"}}
    volume = {"name": "own", "downwardAPI": {"items": [{"path": "annotations", **field}]}}
    busy = local.folder / "busy"
    script = f"mkdir {busy} && grep '^grant.konductor.io/.*token' /own/annotations && rmdir {busy}"
    mounts = {"volumeMounts": [{"name": "own", "mountPath": "/own"}]}
    work = job("j", script, container=mounts, volumes=[volume], job={"completions": 2, "parallelism": 2, **ONCE})
    result = local.run(MUTEX, annotated(work, acquire_mutex="m", sidecar="false"))
    assert (result.code, len(set(result.said())), KEEPER in result.out) == (0, 2, False), result


def test_an_arrival_counts_at_a_barrier_that_is_created_after_its_job_has_ended(local):
    late = job("late", "koncli barrier create b --expected 1 && koncli barrier wait b", job=ONCE)
    early = annotated(job("early", "true"), arrive_barrier="b")
    result = local.run(early, annotated(late, wait_for="job/early"), args=("--timeout", "50s"))
    assert result.code == 0, result


def test_a_pod_that_is_not_of_a_cron_job_waits_on_after_its_timeout(local):
    go_on = local.folder / "go-on"
    migrate = job("migrate", f"until test -e {go_on}; do sleep 0.05; done")
    load = annotated(job("load", "echo loaded", job=ONCE), wait_for="job/migrate", wait_timeout="1s")
    running = local.start(migrate, load)
    running.wait_for("has waited 1s for job/migrate")
    go_on.touch()
    result = running.finish()
    assert (result.code, result.said()) == (0, ["loaded"]), result


def test_a_pod_keeps_its_lock_while_its_sidecar_hangs(local, mark, any_server):
    go_on = local.folder / "go-on"
    work = annotated(job("j", f"echo works; until test -e {go_on}; do sleep 0.05; done", job=ONCE), acquire_mutex="m")
    running = local.start(
        konductor("Mutex", "m", ttl="3s"), work, args=("--no-namespaces", "--redis-url", any_server.url)
    )
    running.wait_for("] works")
    keepers = [pid for pid, line in processes(mark).items() if "konductor-sidecar keep" in line]
    with Konductor(any_server.url, namespace="default") as k:
        status = k.mutex("m").status
        try:
            for pid in keepers:
                os.kill(pid, signal.SIGSTOP)
            until(lambda: not any(lease.expires_ms for lease in status().holders), "the lock is bound or has expired")
            assert status().phase == "Locked"
        finally:
            for pid in keepers:
                os.kill(pid, signal.SIGCONT)
    go_on.touch()
    result = running.finish()
    assert result.code == 0, result
