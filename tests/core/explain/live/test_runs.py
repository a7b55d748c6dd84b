"""Runs of one pipeline that overlap."""

from dataclasses import replace

from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.values.origins import Origin
from tests.core.explain.live.given import check
from tests.support.snapshots import NOW, commands


def selected(stage, run, state="Running"):
    job = f"{stage}-{run}"
    outlook = "failed" if state == "Failed" else "pending"
    return Unmet(check("Job", f"[stage={stage}]", "Complete", f"{job} is {state}"), outlook, state, (job,), run=run)


def snapshot(waits, obstacles=()):
    gated = tuple(GatedPod(f"{job}-x", NOW - 5_000, (unmet,)) for job, unmet in waits.items())
    origins = {f"{job}-x": Origin("Job", job, run=job[-3:]) for job in waits}
    return NamespaceSnapshot("etl", (), WaitNotes(NOW, obstacles=obstacles, gated=gated), origins=origins)


NIGHTS = {
    "evaluate-mon": selected("train", "mon"),
    "publish-mon": selected("evaluate", "mon", "Pending"),
    "evaluate-tue": selected("train", "tue", "Failed"),
    "publish-tue": selected("evaluate", "tue", "Pending"),
}


def test_the_chain_of_a_job_stays_in_its_run():
    found = explain(snapshot(NIGHTS), "job/publish-tue")
    assert [link.text.replace(" for 5s", "") for link in found.chain] == [
        "publish-tue-x has waited for job[stage=evaluate]: it is not Complete (run tue: evaluate-tue is Pending)",
        "evaluate-tue-x has waited for job[stage=train]: it is not Complete (run tue: train-tue is Failed)",
    ]


def test_a_selector_has_the_state_of_each_run():
    nights = snapshot(NIGHTS)
    states = "is not Complete (run mon: train-mon is Running) and is not Complete (run tue: train-tue is Failed)"
    assert explain(nights, "job[stage=train]").summary == f"job[stage=train]: it {states}"
    assert overview(nights).stuck[0].text.endswith(states), "it comes first, since one of its runs has failed"


def test_a_job_that_cannot_create_pods_is_the_cause_in_its_run_alone():
    waits = {"evaluate-mon": selected("train", "mon"), "evaluate-tue": selected("train", "tue", "Pending")}
    nights = snapshot(waits, (Obstacle("job/train-tue", "is forbidden", webhook="refuses"),))
    assert "forbidden" in explain(nights, "job/evaluate-tue").causes[0].text
    assert "forbidden" not in str(explain(nights, "job/evaluate-mon").to_dict())


def test_the_waits_of_a_job_of_another_run_are_no_reason():
    stale = Unmet(check("Job", "train-mon", "Complete", "not of run tue"), "absent", "not of run tue")
    nights = snapshot({"evaluate-tue": stale, "train-mon": selected("extract", "mon")})
    assert "extract" not in str(explain(nights, "job/evaluate-tue").to_dict())


def test_a_deleted_failed_job_of_a_cron_job_is_repaired_by_a_rerun():
    failed = selected("train", "29954850", "Failed")
    deleted = failed._replace(check=replace(failed.check, remedy="apply a corrected Job"))
    assert commands(explain(snapshot({"evaluate-mon": deleted}), "job/evaluate-mon")) == [
        "koncli rerun job/train-29954850"
    ]
