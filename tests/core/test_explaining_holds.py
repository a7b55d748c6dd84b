"""`explain` follows the record of a hold, and offers only the reruns that `koncli rerun` accepts."""

import json
from dataclasses import replace

import pytest

from konductor_core.explain.live.explanation import explain
from konductor_core.flows.reading.scenes import NamespaceSnapshot
from konductor_core.models import Failure, MutexSpec
from konductor_core.models.holds import Hold, HoldPod, HoldStep
from konductor_core.work.jobs import Job
from konductor_core.work.roster import Times, roster
from konductor_core.work.tombstones import Tombstone, data_of
from tests.core.test_holds import held
from tests.support.scenes import NOW, barrier, commands, lines, mutex, told, waiter

STEPS = (HoldStep(job="deploy", name="deploy"), HoldStep(job="test", name="test"))
OVERTAKEN = {"state": "finished", "outcome": "Failed", "overtaken_by": "rival"}


def record(**fields):
    usual = {"holder": "barrier/b", "lock": "mutex/m", "state": "active", "run": "v1", "steps": STEPS}
    return Hold(since_ms=NOW - 5_000, **usual | fields)


def failed(at="b", **fields):
    usual = {"job": "test", "step": "test", "hold": "barrier/b", "locks": "mutex/m"}
    return barrier(at, 1, failures=(Failure(id="test", reason="it has exited", at_ms=NOW, **usual | fields),))


def repair(*statuses):
    (remedy,) = [remedy for remedy in told("test", *statuses).remedies if remedy.type == "repair"]
    return remedy.command.replace(" -n etl", "") or remedy.text


@pytest.mark.parametrize(
    "hold, failure, advice",
    [
        ({}, {}, "koncli rerun job/test"),
        ({"state": "lost"}, {}, "koncli rerun job/test"),
        (OVERTAKEN, {}, "koncli rerun job/test --from-start"),
        (OVERTAKEN | {"steps": STEPS[1:]}, {}, "koncli rerun job/test"),
        (OVERTAKEN | {"steps": STEPS[::-1]}, {}, "koncli rerun job/test --from-start"),
        (OVERTAKEN | {"steps": STEPS[:1], "run": ""}, {}, "koncli rerun job/test"),
        ({"state": "lost"}, {"job": ""}, "koncli rerun barrier/b"),
        (OVERTAKEN, {"job": ""}, "koncli rerun barrier/b --from-start"),
        ({}, {"job_state": "deleted"}, "apply the manifest of job/test again"),
        ({}, {"job_state": "deleted", "cron_job": "test"}, "koncli rerun job/test"),
        ({}, {"job_state": "complete"}, "delete job/test, and apply its manifest again"),
        ({"state": "lost"}, {"job_state": "complete"}, "koncli rerun job/test --from-start"),
        (OVERTAKEN, {"job_state": "deleted"}, "koncli rerun barrier/b --from-start"),
        ({"state": "superseded"}, {}, "a newer run has taken over"),
    ],
)
def test_the_repair_follows_from_the_job_and_its_hold(hold, failure, advice):
    assert repair(mutex("m", holds=(record(**hold),)), failed(**failure)).endswith(advice)


def test_a_job_that_a_newer_request_would_supersede_gets_no_rerun():
    lock = mutex("m", spec=MutexSpec(on_conflict="KeepNewest"), newest="rival", newest_ms=NOW)
    assert repair(lock, failed(job_time_ms=NOW)) == "koncli rerun job/test"
    assert repair(lock, failed(job_time_ms=NOW - 1_000)).endswith("a newer run has taken over")


@pytest.mark.parametrize("is_guest", [False, True])
def test_a_lost_lock_is_the_cause_even_while_another_holds_it(is_guest):
    hold = record(holder="@etl/barrier/b" if is_guest else "barrier/b", state="lost", overtaken_by="rival")
    lock, tested = mutex("m", "rival", holds=(hold,)), failed(waited_for="mutex/m")
    scene = NamespaceSnapshot("etl", (lock, tested))
    if is_guest:
        scene = NamespaceSnapshot(
            "etl", (tested,), hosts=(NamespaceSnapshot("ops", (replace(lock, namespace="ops"),)),)
        )
    (cause,) = explain(scene, "test").causes
    assert cause.text.endswith(f"the hold {hold.holder} of run v1 has lost mutex/m, and rival has had it since")


def test_a_step_that_arrives_nowhere_is_found_in_the_record():
    found = told("job/deploy", mutex("m", holds=(record(state="lost"),)))
    assert lines(found) == ["the hold barrier/b of run v1 has lost mutex/m"]


def test_a_waiter_behind_an_idle_hold_is_led_to_its_failed_step():
    found = told("next", held("barrier/b", waiters=(waiter("next"),)), barrier("b", 1), failed("earlier"))
    assert [cause.type for cause in found.causes] == ["failed"]


def test_nobody_is_told_to_stop_a_barrier():
    found = told("next", held("barrier/b", waiters=(waiter("next"),)))
    assert commands(found)[1] == "koncli barrier fail b --reason 'given up'"


def test_a_replacement_waits_for_the_pod_that_it_replaces():
    pods = [
        HoldPod(uid=name, name=name, state=state, step="test") for name, state in (("a", "joined"), ("b", "replacing"))
    ]
    found = told("pod/b", replace(held("barrier/b", "a"), holds=(record(pods=tuple(pods)),)))
    assert (found.waiting, found.summary) == (True, "b waits for mutex/m until a, which it replaces, has ended")
    assert [cause.type for cause in found.causes] == ["held"]


def test_the_failure_of_a_deleted_job_has_its_hold_and_offers_no_rerun():
    asked = {"run": "v1", "acquire-mutex": "m", "hold-until": "barrier/b", "arrive-barrier": "b"}
    template = {"metadata": {"annotations": {f"konductor.io/{name}": value for name, value in asked.items()}}}
    metadata = {"name": "test", "namespace": "etl", "uid": "u", "creationTimestamp": "1970-01-01T00:00:07Z"}
    data = data_of(replace(Job.of({"metadata": metadata, "spec": {"template": template}}), gone=True))
    assert "time_ms" not in data["job"] + data["more"], "earlier controllers refuse unknown fields"
    assert "hold" not in json.loads(data["more"])["templates"][0]
    job = Tombstone.of({"metadata": metadata, "data": data}).deleted
    (pod,) = job.templates
    failure = roster([(pod, pod.targets[0])], {"u": job}, Times(NOW)).expected["test"].failure
    assert (failure.hold, failure.step, failure.locks, failure.job_time_ms) == (
        "barrier/b/v1",
        "test",
        "mutex/m",
        7_000,
    )
    assert "rerun" not in failure.sentence("etl")
