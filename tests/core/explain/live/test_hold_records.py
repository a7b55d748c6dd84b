"""`explain` follows the record of a hold, and offers only the reruns that `koncli rerun` accepts."""

from dataclasses import replace

import pytest

from konductor_core.explain.live.explanation import explain
from konductor_core.flows.reading.idle import FinishedPod, IdleWork
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.models import BarrierSpec, Competitor, Failure, MutexSpec
from konductor_core.models.holds import HoldPod, HoldStep
from konductor_core.models.objects import Missing
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.arrivals.roster import Times, roster
from konductor_core.rules.arrivals.tombstones import Tombstone, data_of
from konductor_core.values.origins import Origin
from tests.core.explain.live.given import OVERTAKEN, STEPS, check, failed, gate, held, record
from tests.support.snapshots import NOW, barrier, commands, lines, listener, mutex, told, waiter


def repair(*statuses):
    (remedy,) = [remedy for remedy in told("test", *statuses).remedies if remedy.type != "logs"]
    assert remedy.type == ("inspect" if remedy.text.startswith("check the next run") else "repair")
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
        (OVERTAKEN, {"job_state": "deleted"}, "koncli rerun barrier/b --ignore-deleted --from-start"),
        ({"state": "lost"}, {"job_state": "deleted"}, "koncli rerun barrier/b --ignore-deleted"),
        ({}, {"is_managed": True}, "let the controller that owns job/test, such as its JobSet, run it again"),
        ({"state": "superseded"}, {}, "a newer run has taken over"),
    ],
)
def test_the_repair_follows_from_the_job_and_its_hold(hold, failure, advice):
    assert repair(mutex("m", holds=(record(**hold),)), failed(**failure)).endswith(advice)


def test_a_job_that_a_newer_request_would_supersede_gets_no_rerun():
    lock = mutex("m", spec=MutexSpec(on_conflict="KeepNewest"), newest="rival", newest_ms=NOW)
    assert repair(lock, failed(job_time_ms=NOW)) == "koncli rerun job/test"
    assert repair(lock, failed(job_time_ms=NOW - 1_000)).endswith("a newer run has taken over")


@pytest.mark.parametrize("failure", [{"job_time_ms": NOW + 1_000}, {"job_state": "deleted"}, {"job": ""}])
def test_no_step_of_an_outdated_hold_gets_a_rerun(failure):
    lock = mutex(
        "m", spec=MutexSpec(on_conflict="Replace"), newest="rival", newest_ms=NOW, holds=(record(**OVERTAKEN),)
    )
    lock = replace(lock, competitors=(Competitor(name="barrier/b", time_ms=NOW - 1_000),))
    assert repair(lock, failed(**failure)).startswith("check the next run for the same fault")


@pytest.mark.parametrize("is_guest", [False, True])
def test_a_lost_lock_is_the_cause_even_while_another_holds_it(is_guest):
    hold = record(holder="@etl/barrier/b" if is_guest else "barrier/b", state="lost", overtaken_by="rival")
    lock, tested = mutex("m", "rival", holds=(hold,)), failed(waited_for="mutex/m")
    snapshot = NamespaceSnapshot("etl", (lock, tested))
    if is_guest:
        snapshot = NamespaceSnapshot(
            "etl", (tested,), hosts=(NamespaceSnapshot("ops", (replace(lock, namespace="ops"),)),)
        )
    (cause,) = explain(snapshot, "test").causes
    assert cause.text.endswith(f"the hold {hold.holder} of run v1 has lost mutex/m, and rival has had it since")


def test_a_step_that_arrives_nowhere_is_found_in_the_record():
    found = told("job/deploy", mutex("m", holds=(record(state="lost"),)))
    assert lines(found) == ["the hold barrier/b of run v1 has lost mutex/m"]


def test_a_waiter_behind_an_idle_hold_is_led_to_its_failed_step():
    found = told("next", held("barrier/b", waiters=(waiter("next"),)), barrier("b", 1), failed("earlier"))
    assert [cause.type for cause in found.causes] == ["failed"]


@pytest.mark.parametrize("pods, types", [(["deploy"], {"held", "unknown"}), ([], {"unknown"})])
def test_a_hold_whose_barrier_leads_to_an_unused_key_is_a_cause_while_its_pod_works(pods, types):
    lock = held("barrier/b", *pods, waiters=(waiter("next"),))
    tested = barrier("b", 1, missing=(Missing("test", "test"),))
    deployed = barrier("deployed", 1, spec=BarrierSpec(1, keyed=True))
    notes = WaitNotes(NOW, {}, {deployed.ref._replace(key="v1"): (listener("test"),)})
    found = told("next", lock, tested, deployed, notes=notes)
    assert {cause.type for cause in found.causes} == types
    assert any("deploy" in command.split() for command in commands(found)) == bool(pods)


@pytest.mark.parametrize("holder, is_cause", [("barrier/b", False), ("job/deploy/1234", True)])
def test_a_finished_pod_is_no_cause_while_its_hold_waits_for_a_barrier(holder, is_cause):
    notes = WaitNotes(NOW, idle=IdleWork(pods=(FinishedPod("deploy", ("xcom",)),)))
    found = told("next", held(holder, "deploy", waiters=(waiter("next"),)), barrier("b", 1), notes=notes)
    assert ("kubectl -n etl delete pod deploy" in commands(found)) == is_cause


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


@pytest.mark.parametrize(
    "hold, advice", [("barrier/b", "explain test"), ("job/test/1234", "rerun job/test"), ("", "rerun job/test")]
)
def test_a_stored_reason_offers_no_rerun_that_a_later_holder_would_outdate(hold, advice):
    (failure,) = failed(hold=hold).failures
    assert failure.sentence("etl").endswith(f"koncli {advice} -n etl)")


@pytest.mark.parametrize(
    "condition", [check("Barrier", "b", "Open", "Failed"), check("Job", "test", "Complete", "Failed")]
)
def test_a_gate_that_outdated_work_has_failed_gets_no_repair(condition):
    lock = mutex("m", spec=MutexSpec(on_conflict="KeepNewest"), newest="rival", newest_ms=NOW)
    work = replace(failed(job_time_ms=NOW - 1_000), phase="Failed", waiting=0, waiters=())
    closed = gate("g", condition, phase="Failed", waiting=0, waiters=())
    victim = Failure(id="next", job="next", reason="it has exited", at_ms=NOW, waited_for="gate/g")
    remedies = told("next", lock, work, closed, barrier("c", 1, failures=(victim,))).remedies
    assert [remedy.text for remedy in remedies if remedy.type == "repair"] == []
    assert any("a newer run has taken over" in remedy.text for remedy in remedies)


@pytest.mark.parametrize(
    "lock, advice",
    [
        (mutex("m"), ["koncli rerun job/test"]),
        (mutex("m", holds=(record(**OVERTAKEN),)), ["koncli rerun job/test --from-start"]),
        (mutex("m", spec=MutexSpec(on_conflict="KeepNewest"), newest="rival", newest_ms=NOW), []),
    ],
)
def test_a_failed_job_that_arrives_nowhere_gets_only_a_rerun_that_can_happen(lock, advice):
    closed = gate("g", check("Job", "test", "Complete", "Failed"))
    origins = {"test-x": Origin("Job", "test", created_ms=NOW - 5_000, locks=("mutex/m",))}
    found = explain(NamespaceSnapshot("etl", (lock, closed), origins=origins), "gate/g")
    assert [command for command in commands(found) if "rerun" in command] == advice


@pytest.mark.parametrize("job, is_suggested", [("", True), ("deploy", False)])
@pytest.mark.parametrize("barriers", [[], [barrier("b", 1)]])
def test_a_quota_is_suggested_if_a_tool_owes_an_idle_hold_its_next_pod(job, is_suggested, barriers):
    lock = held("barrier/b", waiters=(waiter("next", pod="next"),))
    lock = replace(lock, holds=(record(steps=(HoldStep(job=job, name="deploy"),)),))
    assert ("kubectl -n etl describe resourcequota" in commands(told("next", lock, *barriers))) == is_suggested


@pytest.mark.parametrize("hold, is_past, has_risk", [({}, False, False), ({}, True, True), (OVERTAKEN, False, True)])
def test_the_rerun_of_an_older_run_names_its_risk(hold, is_past, has_risk):
    found = told("test", mutex("m", holds=(record(**hold),)), replace(failed(), has_later_success=is_past))
    assert ("may overwrite" in found.remedies[-1].risk) == has_risk
