"""Holds of Jobs and `onConflict: Replace` in a local run."""

import pytest
import yaml

from konductor_core.work.schedules import SCHEDULED
from tests.local.control.test_annotated import k, run_on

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
    status = k.mutex("m").status()
    assert (status.counters["grants"], status.phase) == (2, "Unlocked")


def test_a_newer_job_replaces_the_holder(k, local, tmp_path):
    old = job("old", "koncli barrier arrive b; trap 'exit 1' TERM; sleep 60 & wait", {}, backoffLimit=1)
    said = run(k, local, tmp_path, "Replace", old, job("new", "echo deployed", {"wait-barrier": "b"}, hour=2)).stdout
    assert said.index("is superseded at mutex/m by new-") < said.index("deployed")
