"""Jobs that have failed in their `wait-for`, as the Jobs of a CronJob do at their `wait-timeout`."""

import pytest

from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.values.origins import Origin, PastWait
from konductor_core.values.results import Result
from tests.support.snapshots import NOW, commands

EXTRACT = Origin("Job", "extract", created_ms=1, started_ms=1, run="monday", result=Result("failed", 4))


def timed_out(name, target="job/extract", job=""):
    waited = (PastWait(target, 9, job, is_met=False),)
    return Origin("Job", name, created_ms=2, run="monday", awaits=(target,), waited=waited, result=Result("failed"))


def snapshot(*origins):
    return NamespaceSnapshot("etl", (), WaitNotes(NOW), origins={f"p{n}": origin for n, origin in enumerate(origins)})


@pytest.mark.parametrize("wait", [["job/extract"], ["job[a=b]", "extract"]])
def test_the_failed_head_of_a_chain_is_the_one_cause(wait):
    night = snapshot(EXTRACT, timed_out("load", *wait), timed_out("report", "job/load"))
    for found in (overview(night), explain(night, "job/report")):
        (cause,) = found.causes
        assert cause.text == "the last pod of job/extract has failed (exit code 4)"
        assert (cause.stages, cause.needs_action) == ("load (failed) and report (failed)", True)
    assert commands(found) == ["kubectl -n etl logs job/extract", "koncli rerun job/extract"]
    assert "rerun" not in str(found.chain)


@pytest.mark.parametrize(
    "others",
    [
        [],
        [EXTRACT._replace(result=Result())],
        [EXTRACT._replace(run="sunday")],
        [EXTRACT, EXTRACT._replace(created_ms=5, result=Result("succeeded"))],
        [timed_out("extract", "job/load")],
    ],
    ids=["unknown", "slow", "of another run", "repaired", "circle"],
)
def test_without_a_failed_job_the_waiter_itself_needs_a_rerun(others):
    found = explain(snapshot(timed_out("load"), *others), "job/load")
    assert [cause.text for cause in found.causes] == ["the last pod of job/load has failed in its wait for job/extract"]
    assert commands(found)[-1] == "koncli rerun job/load"


@pytest.mark.parametrize(
    "origins",
    [
        [EXTRACT, timed_out("load")._replace(gone_ms=NOW)],
        [EXTRACT, timed_out("load"), Origin("Job", "load", created_ms=3)],
        [EXTRACT._replace(result=Result("stopped", 7, "Superseded")), timed_out("load"), timed_out("x", "job/load")],
        [timed_out("load-29971863"), Origin("Job", "load-29973303", created_ms=3, result=Result("succeeded"))],
        [timed_out("handler")._replace(waited=(PastWait("job/extract", 9, is_met=False, may_stay_unmet=True),))],
    ],
    ids=["deleted", "tries again", "superseded", "a later night has succeeded", "unneeded handler"],
)
def test_a_timeout_that_needs_no_action_is_no_cause(origins):
    assert not overview(snapshot(*origins)).causes


def test_a_selector_without_its_jobs_says_so():
    (cause,) = overview(snapshot(timed_out("load", "job[a=b]"))).causes
    assert cause.text.endswith("in its wait for job[a=b] (too few Jobs matched)")


def test_the_rerun_of_an_earlier_night_says_that_it_may_overwrite_a_later_one():
    night = EXTRACT._replace(name="extract-29971863"), timed_out("load", "job/extract-29971863")
    later = Origin("Job", "extract-29973303", created_ms=3, result=Result("succeeded"))
    risks = [explain(snapshot(*origins), "job/load").remedies[-1].risk for origins in (night, (*night, later))]
    assert risks == ["", "a later run has succeeded, and this run may overwrite its results"]
