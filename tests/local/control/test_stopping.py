"""A local run stops the pods that the controller would stop."""

import json
from unittest.mock import Mock

from koncli.local.containers.process import Exit
from koncli.local.control.bodies import pod_body
from koncli.local.pods.pod import Pod
from koncli.local.pods.values import Identity
from konductor_core.pods.annotations import KEEPER
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.schedules import SCHEDULED
from tests.local.control.annotated import annotated
from tests.local.manifests.reading import read
from tests.local.running import job, konductor


def running_pod(folder):
    """Return a pod whose keeper and app count as running. It has no processes."""
    manifest = job("j", "true", securityContext={"runAsUser": 1000})
    manifest = annotated(manifest, acquire_mutex="m/k", arrive_barrier="b", on_lost="signal")
    pod = Pod(Identity("p", "default", "uid", "node"), read(folder, json.dumps(manifest)).jobs[0].pod, Mock(), Mock())
    pod.containers[KEEPER].phase = pod.containers["main"].phase = "running"
    return pod


def test_a_sidecar_that_is_killed_after_the_app_is_not_reported_as_the_cause(tmp_path):
    pod = running_pod(tmp_path)
    for name, code, moment in (("main", 1, 1.0), (KEEPER, 137, 2.0)):
        run = pod.containers[name]
        run.phase, run.exit, run.ended = "ended", Exit(code), moment
    assert Attempt.of(pod_body(pod)).why == "container main exited with code 1"


def test_a_pod_that_cannot_start_gives_way_after_its_start_timeout(local):
    absent = {"command": ["/tools/absent"], "volumeMounts": [{"name": "tools", "mountPath": "/tools"}]}
    stuck = job("stuck", "", container=absent, volumes=[{"name": "tools"}], restartPolicy="OnFailure")
    until_held = "until koncli mutex status m | grep -q stuck; do sleep 0.2; done"
    other = job("other", f"{until_held}; koncli exec --mutex m -- echo granted; exit 1", job={"backoffLimit": 0})
    result = local.run(konductor("Mutex", "m"), annotated(stuck, acquire_mutex="m", start_timeout="1s"), other)
    assert any("holds mutex/m, which others need" in line for line in result.lines), result
    assert "granted" in result.said()


def test_a_run_deletes_the_pod_that_is_replaced_at_a_key(local):
    old = job("old", "trap 'exit 0' TERM; koncli barrier arrive b; sleep 300 & wait", job={"backoffLimit": 0})
    old["metadata"]["annotations"] = {SCHEDULED: "2020-01-01T00:00:00Z"}
    result = local.run(
        konductor("Mutex", "m", keyed=True, onConflict="Replace"),
        konductor("Barrier", "b", expected=1),
        annotated(old, acquire_mutex="m/k"),
        annotated(job("new", "true"), acquire_mutex="m/k", wait_barrier="b", wait_mode="schedule"),
    )
    assert any("is superseded at mutex/m/k by new-" in line for line in result.lines), result


def test_a_run_deletes_the_pod_that_exceeds_max_hold_at_a_key(local):
    hung = job("hung", "exec sleep 300", job={"backoffLimit": 0})
    result = local.run(konductor("Mutex", "m", keyed=True, maxHold="1s"), annotated(hung, acquire_mutex="m/k"))
    assert any("is past the maxHold of mutex/m/k" in line for line in result.lines), result
    assert "(MaxHoldExceeded), container main: killed by SIGTERM" in result.lines[-1]
