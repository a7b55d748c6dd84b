"""Holds of Jobs and `onConflict: Replace` in a local run."""

import pytest
import yaml

from konductor_core.rules.schedules import SCHEDULED
from tests.local.control.annotated import k, run_on
from tests.support.turns import grants

pytestmark = pytest.mark.extended

__all__ = ["k"]


def job(name, script, annotations, hour=1, **spec):
    named = {f"konductor.io/{each}": value for each, value in {"acquire-mutex": "m", **annotations}.items()}
    pod = {"restartPolicy": "Never", "containers": [{"name": "app", "image": "app", "command": ["sh", "-c", script]}]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "annotations": {SCHEDULED: f"2026-01-01T0{hour}:00:00Z"}},
        "spec": {"template": {"metadata": {"annotations": named}, "spec": pod}, **spec},
    }


def run(k, local, tmp_path, on_conflict, *jobs):
    objects = [("Mutex", "m", {"onConflict": on_conflict}), ("Barrier", "b", {"expected": 1})]
    heads = [
        {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        for kind, name, spec in objects
    ]
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all([*heads, *jobs]))
    return run_on(k, local, str(tmp_path / "all.yaml"), "--timeout", "60s")


def test_the_pods_of_a_job_run_one_after_the_other_under_one_grant(k, local, tmp_path):
    jobs = [job(name, "true", {"hold-until": "job"}, completions=2) for name in "ab"]
    assert run(k, local, tmp_path, "Queue", *jobs).returncode == 0
    assert (len(grants(k.mutex("m"))), k.mutex("m").status().phase) == (2, "Unlocked")


def test_a_newer_job_replaces_the_holder(k, local, tmp_path):
    # The first Job that fails ends the run. So the old one keeps trying, and the new one fails after its work.
    old = job("old", "koncli barrier arrive b; trap 'exit 1' TERM; sleep 60 & wait", {}, backoffLimit=100)
    new = job("new", "echo deployed; exit 1", {"wait-barrier": "b"}, hour=2, backoffLimit=0)
    said = run(k, local, tmp_path, "Replace", old, new).stdout
    assert said.index("is superseded at mutex/m by new-") < said.index("deployed")


def test_a_replaced_job_that_exits_with_0_opens_no_gate(k, local, tmp_path):
    policy = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [7]}}]}
    old = job("old", "trap 'exit 0' TERM; koncli barrier arrive b; sleep 60 & wait", {}, podFailurePolicy=policy)
    spec = {"conditions": [{"type": "Job", "name": "old"}]}
    gate = {"apiVersion": "konductor.io/v1", "kind": "Gate", "metadata": {"name": "g"}, "spec": spec}
    new, after = (
        job("new", "true", {"wait-barrier": "b"}, hour=2),
        job("after", "true", {"wait-gate": "g"}, hour=3, backoffLimit=0),
    )
    run(k, local, tmp_path, "Replace", gate, old, new, after)
    status = k.gate("g").status()
    assert (status.phase, status.is_superseded) == ("Failed", True)


def test_a_job_that_exceeds_max_hold_is_stopped_and_opens_nothing(k, local, tmp_path):
    mutex = {"apiVersion": "konductor.io/v1", "kind": "Mutex", "metadata": {"name": "short"}, "spec": {"maxHold": "5s"}}
    annotations = {"acquire-mutex": "short", "hold-until": "job", "arrive-barrier": "b"}
    hung = job("hung", "trap 'exit 0' TERM; sleep 99 & wait", annotations, backoffLimit=0)
    said = run(k, local, tmp_path, "Queue", mutex, hung).stdout
    assert "is past the maxHold of mutex/short, which is 5s" in said
    assert " ok\n" not in said
    assert (k.barrier("b").status().arrived, k.mutex("short").status().holders) == (0, ())


def test_the_hold_of_a_job_and_that_of_a_barrier_end_in_one_run(k, local, tmp_path):
    spec = {"expected": 1, "timeout": "5m"}
    barrier = {"apiVersion": "konductor.io/v1", "kind": "Barrier", "metadata": {"name": "t"}, "spec": spec}
    first = job("a", "true", {"hold-until": "job"})
    second = job("b", "true", {"hold-until": "barrier/t", "arrive-barrier": "t"})
    assert run(k, local, tmp_path, "Queue", barrier, first, second).returncode == 0
    assert k.mutex("m").status().holders == ()
