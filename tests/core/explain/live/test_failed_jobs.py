"""Jobs that have failed in a wait, as the Jobs of a CronJob do at their `wait-timeout`."""

from dataclasses import replace

import pytest

from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.models import BarrierSpec
from konductor_core.models.objects import Missing
from konductor_core.values.failed_jobs import JobFailure
from konductor_core.values.origins import Origin, PastWait
from konductor_core.values.results import Result
from tests.core.explain.live.ended_jobs import snapshot, timed_out
from tests.support.snapshots import MINUTE, NOW, barrier, commands, mutex

EXTRACT = Origin("Job", "extract", created_ms=1, started_ms=1, run="monday", result=Result("failed", 4))
TIMED_OUT_IN_INIT = Result("failed", 3)
DELETED = Result("stopped", reason="Deleted")


def gave_up(target, result=TIMED_OUT_IN_INIT):
    return Origin("Job", "load", created_ms=2, unfinished_waits=(target,), result=result)


def texts(night):
    return [cause.text for cause in overview(night).causes]


@pytest.mark.parametrize("wait", [["job/extract"], ["job[a=b]", "extract"]])
def test_the_failed_head_of_a_chain_is_the_one_cause(wait):
    night = snapshot(EXTRACT, timed_out("load", *wait), timed_out("report", "job/load"))
    for found in (overview(night), explain(night, "job/report")):
        (cause,) = found.causes
        assert cause.text == "the last pod of job/extract (run monday) has failed (exit code 4)"
        assert (cause.stages, cause.needs_action) == ("load (failed) → report (failed)", True)
    assert commands(found) == ["kubectl -n etl logs pod/p0", "koncli rerun job/extract"]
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
    assert [cause.text for cause in found.causes] == [
        "the last pod of job/load (run monday) has failed in its wait for job/extract"
    ]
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


@pytest.mark.parametrize("target", ["job[a=b]", "cronjob/extract"])
def test_a_selector_without_its_jobs_says_so(target):
    (cause,) = overview(snapshot(timed_out("load", target))).causes
    assert cause.text.endswith(f"in its wait for {target} (too few Jobs matched)")


def test_the_rerun_of_an_earlier_night_says_that_it_may_overwrite_a_later_one():
    night = EXTRACT._replace(name="extract-29971863"), timed_out("load", "job/extract-29971863")
    later = Origin("Job", "extract-29973303", created_ms=3, result=Result("succeeded"))
    risks = [explain(snapshot(*origins), "job/load").remedies[-1].risk for origins in (night, (*night, later))]
    assert risks == ["", "a later run has succeeded, and this run may overwrite its results"]


@pytest.mark.parametrize(
    "job_failures, expected",
    [
        (
            {"load": JobFailure("DeadlineExceeded", 2)},
            ["the last pod of job/extract (run monday) has failed (exit code 4)"],
        ),
        ({}, []),
        ({"load": JobFailure("BackoffLimitExceeded", 7)}, []),
    ],
    ids=["at its deadline", "by a user", "of an earlier Job"],
)
def test_a_pod_that_was_deleted_in_its_wait_counts_only_if_its_job_has_failed(job_failures, expected):
    load = timed_out("load")._replace(gone_ms=NOW, result=DELETED)
    assert texts(snapshot(EXTRACT, load, **job_failures)) == expected


def test_without_the_cluster_the_search_still_goes_through_a_deleted_pod():
    load = timed_out("load")._replace(gone_ms=NOW, result=DELETED)
    (text,) = texts(snapshot(EXTRACT, load, timed_out("report", "job/load")))
    assert "job/extract" in text


def test_the_cluster_shows_the_failure_of_a_job_that_konductor_does_not_know():
    night = snapshot(timed_out("load"), extract=JobFailure("DeadlineExceeded", 1))
    assert texts(night) == ["job/extract has failed (DeadlineExceeded)"]


@pytest.mark.parametrize(
    "result, phase, expected",
    [
        (TIMED_OUT_IN_INIT, "Waiting", "barrier/b: 0 of 2 have arrived"),
        (TIMED_OUT_IN_INIT, "Open", "job/load has failed in its wait for barrier/b"),
        (Result("stopped", reason="WaitTimedOut"), "Open", "job/load has failed in its wait for barrier/b"),
        (DELETED, "Waiting", "barrier/b: 0 of 2 have arrived"),
        (DELETED, "Open", ""),
    ],
)
def test_a_job_that_gave_up_at_a_barrier_needs_a_rerun_also_once_that_is_open(result, phase, expected):
    statuses = (replace(barrier("b", 2), phase=phase),)
    night = snapshot(gave_up("barrier/b/monday", result), statuses=statuses, load=JobFailure("Any", 2))
    causes = overview(night).causes
    assert len(causes) == bool(expected)
    for cause in causes:
        assert cause.text.startswith(expected)
        assert cause.needs_action
        assert "koncli rerun job/load -n etl" in [remedy.command for remedy in cause.remedies]


def test_the_present_holder_of_a_lock_is_not_blamed_for_an_earlier_timeout():
    load, statuses = gave_up("mutex/m"), (mutex("m", "someone"),)
    assert texts(snapshot(load, statuses=statuses)) == []
    assert texts(snapshot(load, timed_out("report", "job/load"), statuses=statuses)) == [
        "the last pod of job/load has failed in its wait for mutex/m"
    ]


def test_of_several_failed_pods_the_log_of_the_first_is_shown():
    in_wait = timed_out("extract", "service/db")._replace(created_ms=0)
    retry = EXTRACT._replace(created_ms=5, result=Result("failed", 1))
    found = explain(snapshot(in_wait, EXTRACT, retry, timed_out("load")), "job/load")
    assert (
        found.causes[0].text
        == "the last pod of job/extract (run monday) has failed, after pod p1 had failed (exit code 4)"
    )
    assert commands(found)[0] == "kubectl -n etl logs pod/p1"


@pytest.mark.parametrize("name", ["job/report-29971863", "cronjob/report", "p0"])
def test_a_job_that_has_failed_after_its_wait_for_says_so(name):
    report = EXTRACT._replace(name="report-29971863", awaits=("job/load",), waited=(PastWait("job/load", 9),))
    found = explain(snapshot(report), name)
    assert found.summary.startswith("the last known pod of job/report-29971863: failed (exit code 4)")
    assert "is not known to wait" not in str(found.chain)


@pytest.mark.parametrize(
    "outcome, statuses, expected",
    [
        ("", (barrier("b", 2),), ("unknown", False)),
        ("", (replace(barrier("b", 2), phase="Open"),), ("retry", False)),
        ("Failed", (barrier("b", 2),), ("unknown", True)),
    ],
)
def test_a_job_that_will_try_its_wait_again_needs_no_rerun(outcome, statuses, expected):
    (cause,) = overview(
        replace(snapshot(gave_up("barrier/b"), statuses=statuses), job_outcomes={"load": outcome})
    ).causes
    assert (cause.type, cause.needs_action) == expected
    assert ("koncli rerun" in str(cause.remedies)) == cause.needs_action


@pytest.mark.parametrize("phase, is_followed", [("Open", False), ("Waiting", True)])
def test_a_script_that_exits_with_the_code_of_a_timeout_has_waited_only_if_its_barrier_is_closed(phase, is_followed):
    load = gave_up("barrier/b")._replace(started_ms=2, failed_container="main")
    night = snapshot(load, timed_out("report", "job/load"), statuses=(replace(barrier("b", 2), phase=phase),))
    (cause,) = overview(night).causes
    assert cause.text.startswith("barrier/b" if is_followed else "the last pod of job/load has failed (exit code 3)")
    assert ("logs pod/p0 -c main" in str(cause.remedies)) != is_followed


def test_the_timeout_of_a_retry_does_not_hide_the_crash_before_it():
    crashed = EXTRACT._replace(name="load", run="")
    night = snapshot(crashed, gave_up("barrier/b"), timed_out("report", "job/load"), statuses=(barrier("b", 2),))
    assert commands(explain(night, "job/report")) == ["kubectl -n etl logs pod/p0", "koncli rerun job/load"]


@pytest.mark.parametrize("age_ms, is_shown", [(MINUTE, True), (11 * MINUTE, False)])
def test_a_run_is_no_cause_any_more_once_its_key_has_expired(age_ms, is_shown):
    keyed = barrier("b", 2, spec=BarrierSpec(2, keyed=True, key_ttl_ms=10 * MINUTE))
    load = gave_up("barrier/b/monday")._replace(run="monday", ended_ms=NOW - age_ms)
    assert len(texts(snapshot(load, timed_out("report", "job/load"), statuses=(keyed,)))) == is_shown


def test_an_earlier_timeout_does_not_make_work_in_progress_a_fault():
    status = barrier("b", 1, missing=(Missing(id="extract"),))
    (cause,) = overview(snapshot(gave_up("barrier/b"), statuses=(status,))).causes
    assert cause.text == "the last pod of job/load has failed in its wait for barrier/b"


@pytest.mark.parametrize(
    "wait, job, repair",
    [
        (["job[a=b]", "extract"], "load", "once the cause is fixed, run job/load again"),
        (["job/extract"], "extract", "job/extract is deleted: apply its manifest again"),
    ],
    ids=["by selector", "by name"],
)
def test_a_deleted_job_stays_the_cause_only_if_it_is_awaited_by_name(wait, job, repair):
    night = snapshot(EXTRACT._replace(gone_ms=NOW), timed_out("load", *wait))
    (cause,) = overview(replace(night, job_outcomes={"load": "Failed"})).causes
    assert cause.text.startswith(f"the last pod of job/{job} (run monday) has failed")
    assert [remedy.text[: len(repair)] for remedy in cause.remedies] == [repair]


@pytest.mark.parametrize(
    "run, labels, job", [("monday", "b", "extract"), ("sunday", "b", "load"), ("monday", "c", "load")]
)
def test_a_selected_job_that_fails_after_the_timeout_is_the_cause(run, labels, job):
    failure = JobFailure("BackoffLimitExceeded", 1, labels={"a": labels})
    (text,) = texts(snapshot(EXTRACT._replace(run=run), timed_out("load", "job[a=b]", "slow"), extract=failure))
    assert f"job/{job} (run monday) has failed" in text


@pytest.mark.parametrize("target", ["job[a]", "job[a=b=c]", "job[" + "a" * 300])
def test_a_malformed_selector_in_an_origin_selects_nothing(target):
    (text,) = texts(snapshot(timed_out("load", target)._replace(run=""), extract=JobFailure("Any", 1)))
    assert text.startswith("the last pod of job/load has failed in its wait")


@pytest.mark.parametrize("has_later_success", [False, True])
def test_the_repeat_of_a_deleted_night_says_that_it_may_overwrite_a_later_one(has_later_success):
    night = EXTRACT._replace(name="extract-29971863", gone_ms=NOW), timed_out("load", "job/extract-29971863")
    later = [Origin("Job", "extract-29973303", created_ms=3, result=Result("succeeded"))] * has_later_success
    (remedy,) = explain(replace(snapshot(*night, *later), job_outcomes={"load": "Failed"}), "job/load").remedies
    assert "koncli rerun cronjob/extract --scheduled" in remedy.text
    assert ("may overwrite" in remedy.risk) == has_later_success
