"""The page's script finds a cause again by its key: no two causes share one, and progress does not change it."""

from dataclasses import replace

from koncli.ui.state import State
from konductor_core.conditions.wait_for import Unmet
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.models import Failure
from tests.core.explain.live.given import check
from tests.support.snapshots import NOW, barrier
from tests.ui.pages import state


def test_two_failed_jobs_at_one_barrier_have_keys_of_their_own():
    eu, us = (Failure(id=job, job=job, at_ms=NOW, reason="Error") for job in ("eu", "us"))
    stage = barrier("b", 2, waiters=("report",))
    both = state(replace(stage, failures=(eu, us))).causes
    (only_us,) = state(replace(stage, failures=(us,))).causes
    assert [(cause.type, cause.object) for cause in both] == [(only_us.type, only_us.object)] * 2
    assert [cause.text for cause in both if cause.key == only_us.key] == [only_us.text]


def test_the_key_of_an_awaited_job_stays_while_the_job_advances():
    def cause_at(progress):
        condition = Unmet(check("Job", "load", "Complete", f"Running, {progress} completions"), "pending", "Running")
        notes = WaitNotes(gated=(GatedPod("report", NOW, (condition,)),))
        (cause,) = State.at(NOW, NamespaceSnapshot("etl", (), notes)).causes
        return cause

    before, after = cause_at("0/3"), cause_at("1/3")
    assert before.text != after.text
    assert before.key == after.key
