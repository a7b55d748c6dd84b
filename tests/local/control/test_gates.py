"""Gates in a run: their conditions are evaluated when Jobs, Pods, Deployments and Konductor objects change."""

from typing import TYPE_CHECKING, Any

import pytest

from tests.local.control.annotated import annotated, k, run_on
from tests.local.running import bare_pod, deployment, job, konductor

if TYPE_CHECKING:
    from konductor_core import Konductor
    from tests.local.running import Local, Manifest

__all__ = ["k"]


def gate(name: str, *conditions: tuple[Any, ...], **spec: Any) -> Manifest:
    """A gate with conditions of (type, name, then state and value if they are given)."""
    fields = ("type", "name", "state", "value")
    return konductor("Gate", name, conditions=[dict(zip(fields, each, strict=False)) for each in conditions], **spec)


def test_a_gate_opens_when_its_conditions_on_workloads_and_objects_hold(local: Local) -> None:
    wait = "koncli semaphore status slots -o name && koncli barrier arrive loaded a"
    done = local.run(
        gate("ready", ("Job", "migrate"), ("Deployment", "web"), ("Pod", "probe"), ("Barrier", "loaded")),
        konductor("Barrier", "loaded", expected=1),
        konductor("Semaphore", "slots", permits=2),
        gate("all", ("Gate", "ready"), ("Semaphore", "slots", "Ready", 2)),
        job("migrate", wait),
        deployment("web", "exec sleep 60", deployment={"replicas": 2}),
        bare_pod("probe", "koncli gate wait ready"),
        annotated(job("release", "echo released"), wait_gate="all:1m"),
    )
    assert done.code == 0, done
    assert done.said().count("released") == 1
    assert "gate/ready is open: 4/4 met" in done.out
    assert "gate/all is open: 2/2 met" in done.out


def test_a_gate_fails_when_an_object_of_its_conditions_has_failed(local: Local) -> None:
    done = local.run(
        gate("ready", ("Barrier", "loaded"), ("Job", "other")),
        konductor("Barrier", "loaded", expected=2, timeout="300ms"),
        job("other", "koncli gate wait ready || echo ended with $?"),
    )
    assert done.code == 0, done
    assert "error: gate/ready has failed: barrier/loaded: Failed, 0/2 arrived" in done.out
    assert "ended with 6" in done.said()


@pytest.mark.parametrize("script, phase", [("true", "Open"), ("false", "Failed")])
def test_a_gate_follows_the_job_that_ends_the_run(k: Konductor, local: Local, script: str, phase: str) -> None:
    manifests = local.write(gate("finished", ("Job", "last")), job("last", script, job={"backoffLimit": 0}))
    run_on(k, local, str(manifests))
    assert k.gate("finished").status().phase == phase


def test_a_gate_can_be_opened_manually_in_a_run(local: Local) -> None:
    done = local.run(
        gate("release"),
        annotated(job("web", "echo released"), wait_gate="release", wait_mode="schedule"),
        job("operator", "koncli gate open release"),
    )
    assert done.code == 0, done
    assert done.said().count("released") == 1


@pytest.mark.parametrize("kind", ["StatefulSet", "DaemonSet"])
def test_a_gate_waits_for_a_server_and_its_service(local: Local, kind: str) -> None:
    done = local.run(
        gate("db", (kind, "db"), ("Service", "db")),
        {**deployment("db", "exec sleep 60"), "kind": kind},
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": {"selector": {"app": "db"}}},
        job("migrate", "koncli gate wait db"),
    )
    assert done.code == 0, done
    assert "gate/db is open" in done.out


def test_a_run_says_that_it_cannot_judge_a_further_kind(local: Local) -> None:
    done = local.run(
        konductor("Gate", "db", conditions=[{"apiVersion": "example.org/v1", "kind": "Database", "name": "db"}]),
        job("look", "until koncli gate status db | grep 'cannot judge'; do sleep 0.1; done"),
    )
    assert done.code == 0, done
    assert "a local run cannot judge its kind: open the gate with koncli gate open" in done.out
