"""What a rerun starts, reopens and leaves alone."""

from dataclasses import replace

import pytest

from koncli.rerun.jobs import PipelineJob
from koncli.rerun.plan import Start
from konductor_core.errors import Denied
from konductor_core.models import Failure, MutexSpec
from konductor_core.rules.schedules import FIRST_CREATED, SCHEDULED
from konductor_core.values.identity import Kind
from tests.cli.rerun.given import (
    MINUTE,
    T0,
    barrier,
    cron_job_of,
    ended,
    failure_of,
    gate,
    job_of,
    ms,
    pod_of,
    spec_of,
    stamp,
    waiter,
    waitgroup,
)
from tests.cli.rerun.namespaces import Namespace, job, started
from tests.support.snapshots import permits

EXTRACT, A, B = job("extract", arrive_barrier="a"), barrier("a"), barrier("b")
REPORT = job("report", wait_barrier="b")
OWN_FAILURE = [pod_of(waiter(0), main=ended("main", 9))]
NO_VICTIM = "has failed, but not in its wait for barrier/a in this run and epoch"


@pytest.mark.parametrize(
    "others, starts, reopens, left",
    [
        pytest.param([], "", "", {}, id="its barrier does not exist"),
        pytest.param([A, B, REPORT], "", "barrier/a", {}, id="an unrelated failure"),
        pytest.param(
            [A, B, REPORT, job("load", wait_barrier="a", arrive_barrier="b")],
            "load report",
            "barrier/a barrier/b",
            {},
            id="victims of victims",
        ),
        pytest.param(
            [barrier("a", "Waiting"), B, REPORT, job("load", "", wait_barrier="a", arrive_barrier="b")],
            "report",
            "barrier/b",
            {"load": "has not ended"},
            id="a victim behind a Job that still waits",
        ),
        pytest.param(
            [A, B, REPORT, job("payout", wait_barrier="a", arrive_barrier="b", pods=OWN_FAILURE)],
            "",
            "barrier/a",
            {"payout": NO_VICTIM},
            id="a failure of its own, and its victim",
        ),
        pytest.param(
            [barrier("a", created=30), job("old", wait_barrier="a", pods=[pod_of(waiter(6))])],
            "",
            "barrier/a",
            {"old": NO_VICTIM},
            id="a victim of an earlier epoch",
        ),
        pytest.param(
            [barrier("a", created=30), job("load", wait_barrier="a", deleted=25)],
            "load",
            "barrier/a",
            {},
            id="a victim that an interrupted rerun has deleted",
        ),
        pytest.param([A, job("load", "Complete", wait_barrier="a")], "", "barrier/a", {}, id="a complete waiter"),
        pytest.param([barrier("a", "Open"), job("load", wait_barrier="a")], "", "", {}, id="an open barrier"),
        pytest.param(
            [A, B, job("load", wait_barrier="a,b")], "load", "barrier/a barrier/b", {}, id="all waits of a victim"
        ),
        pytest.param(
            [A, B, job("load", "", wait_barrier="a,b")],
            "",
            "barrier/a barrier/b",
            {"load": "has not ended"},
            id="all waits of a waiter",
        ),
        pytest.param(
            [gate("g", "Job", "extract"), gate("h", "Job", "other"), B, job("load", wait_gate="g", wait_barrier="b")],
            "load",
            "barrier/b gate/g",
            {},
            id="a gate on the Job, which is reset last",
        ),
        pytest.param(
            [A, gate("h", "Gate", "g"), gate("g", "Barrier", "a"), job("load", wait_gate="h")],
            "load",
            "barrier/a gate/g gate/h",
            {},
            id="gates on the barrier",
        ),
        pytest.param(
            [barrier("a", failures=[failure_of(job="extract"), failure_of(job="other"), failure_of(job="")])],
            "",
            "barrier/a",
            {"other": "has failed too, and needs a rerun of its own"},
            id="another participant has failed",
        ),
    ],
)
def test_a_job_starts_with_its_victims(others, starts, reopens, left):
    plan = Namespace(EXTRACT, *others).plan("extract")
    assert started(plan) == ["extract", *starts.split()]
    assert ([status.ref.id for status in plan.reopen], plan.left) == (reopens.split(), left)


@pytest.mark.parametrize("phase, expected", [("Done", ["extract"]), ("Failed", ["extract", "load"])])
def test_a_wait_group_has_victims_until_it_is_done(phase, expected):
    namespace = Namespace(job("extract", done_waitgroup="w"), job("load", wait_waitgroup="w"), waitgroup("w", phase))
    assert started(namespace.plan("extract")) == expected


@pytest.mark.parametrize(
    "run, expected", [({"run": "mon"}, ["extract", "any", "mon"]), ({}, ["extract", "any", "mon", "tue"])]
)
def test_victims_are_of_the_same_run(run, expected):
    waiters = job("mon", run="mon", wait_barrier="a"), job("tue", run="tue", wait_barrier="a")
    namespace = Namespace(job("extract", arrive_barrier="a", **run), A, *waiters, job("any", wait_barrier="a"))
    assert started(namespace.plan("extract")) == expected


def test_names_mean_the_keys_of_the_run():
    extract = job_of("extract", spec_of(run="mon", arrive_barrier="a", indexes=2), done="0")
    load = job("load", run="mon", wait_barrier="a,b")
    keys = barrier("a/mon", "Failed", "extract/0"), barrier("b/mon"), barrier("c/mon"), barrier("a/tue")
    plan = Namespace(extract, load, *keys).plan("extract", objects=[keys[2]])
    assert [start.kept_indexes for start in plan.start] == [{0}, set()]
    assert {status.ref.id for status in plan.reopen} == {"barrier/a/mon", "barrier/b/mon", "barrier/c/mon"}


def attempt(name, outcome, created, **more):
    annotations = {SCHEDULED: stamp(more.pop("scheduled", 0))}
    return job_of(name, spec_of(**more), outcome, cron_job=cron_job_of(), created=created, annotations=annotations)


FIRST = attempt("m", "Failed", 10)


@pytest.mark.parametrize(
    "jobs, why",
    [
        ([job("m", "Complete", wait_barrier="b")], "is complete"),
        ([job("m", "")], "has not ended"),
        (
            [job("m", "Failed", last_try="false")],
            "has failed, and belongs to a tool that retries it (last-try): run that again",
        ),
        (
            [job_of("m", spec_of(), ownerReferences=[{"kind": "JobSet", "name": "s", "controller": True}])],
            "has failed, and belongs to jobset/s: run that again",
        ),
        ([FIRST, attempt("a", "Failed", 11)], "was repeated by job/a"),
        ([FIRST, attempt("a", "", 9)], "was repeated by job/a"),
        ([FIRST, attempt("a", "Complete", 10)], "was repeated by job/a"),
        ([FIRST, attempt("z", "Failed", 10)], "was repeated by job/z"),
        ([FIRST, attempt("z", "Complete", 9)], None),
        ([FIRST, attempt("z", "Complete", 11, scheduled=60)], None),
        ([FIRST, attempt("z", "Complete", 11, run="other")], None),
    ],
)
def test_only_the_last_attempt_starts_and_only_if_it_has_failed(jobs, why):
    plan = Namespace(*jobs, B).plan("m")
    assert (started(plan), plan.left) == (([], {"m": why}) if why else (["m"], {}))
    assert (plan.reopen, plan.done) == ([], [])


def test_work_that_has_arrived_does_not_start_again_when_its_job_is_gone():
    backfill = PipelineJob.scheduled(cron_job_of(spec_of(arrive_barrier="b/x,a")), T0)
    plan = Namespace(barrier("a", "Open", backfill.name), barrier("b/x", "Waiting", backfill.name)).plan(
        backfill, job("other", "Complete")
    )
    assert (plan.start, plan.done) == ([], [backfill.name])
    assert plan.left[backfill.name] == "its work has arrived at barrier/a, barrier/b"


@pytest.mark.parametrize(
    "cron_job, again",
    [(None, "create it anew from its manifest"), (cron_job_of(), "delete it and repeat this command")],
)
def test_a_complete_job_that_is_reported_as_failed_is_left_with_a_remedy(cron_job, again):
    complete = job_of("j", spec_of(arrive_barrier="a"), "Complete", cron_job=cron_job)
    plan = Namespace(complete, barrier("a", failures=[failure_of(job="j")])).plan("j")
    remedy = f"to run it again, {again}"
    assert (plan.start, plan.left) == ([], {"j": f"is complete without its arrival at barrier/a: {remedy}"})


def test_the_plan_says_why_it_starts_a_job_that_was_not_named():
    plan = Namespace(EXTRACT, A, job("load", wait_barrier="a")).plan("extract")
    assert [start.reason.partition(":")[0] for start in plan.start] == ["has failed", "has failed in its wait"]


@pytest.mark.parametrize("all_indexes, kept", [(False, {0}), (True, set())])
def test_all_indexes_keeps_none(all_indexes, kept):
    (start,) = Namespace(job_of("j", spec_of(indexes=2), done="0")).plan("j", all_indexes=all_indexes).start
    assert start.kept_indexes == kept


@pytest.mark.parametrize(
    "start, reason",
    [
        (Start(EXTRACT, set()), "has failed: BackoffLimitExceeded"),
        (Start(EXTRACT, {0, 1}), "has failed: BackoffLimitExceeded; keeps indexes 0-1"),
        (Start(EXTRACT, set(), "a note"), "has failed: BackoffLimitExceeded; a note"),
        (Start(PipelineJob.scheduled(cron_job_of(), T0), set()), "for 2024-12-14T22:30:00+00:00"),
    ],
)
def test_a_start_has_a_reason(start, reason):
    assert start.reason == reason


@pytest.mark.parametrize(
    "phase, on_failure, expected", [("Waiting", "Fail", 1), ("Waiting", "Wait", 0), ("Failed", "Fail", 0)]
)
def test_a_barrier_that_the_failure_may_still_fail_is_at_risk(phase, on_failure, expected):
    assert len(Namespace(EXTRACT, barrier("a", phase, on_failure=on_failure)).plan("extract").at_risk) == expected


def nightly(night, outcome, policy="Forbid", name="n"):
    cron_job = cron_job_of(name=name, concurrencyPolicy=policy)
    return job_of(f"{name}-{MINUTE + night}", spec_of(), outcome, cron_job=cron_job)


@pytest.mark.parametrize(
    "jobs, force",
    [
        ([nightly(0, "Failed"), nightly(1, "Complete")], False),
        ([nightly(0, "Failed"), nightly(1, "", name="other")], False),
        ([nightly(0, "Failed", "Allow"), nightly(1, "", "Allow")], False),
        ([nightly(0, "Failed"), nightly(1, "")], True),
    ],
)
def test_a_job_starts_unless_its_cron_job_forbids_it(jobs, force):
    assert started(Namespace(*jobs).plan(jobs[0], force=force)) == [jobs[0].name]


def test_a_job_does_not_start_next_to_another_of_a_cron_job_that_forbids_it():
    with pytest.raises(Denied) as refusal:
        Namespace(EXTRACT, nightly(0, "Failed"), nightly(1, "")).plan("extract", f"n-{MINUTE}")
    assert refusal.value.message == (
        f"job/n-{MINUTE} cannot start: cronjob/n has concurrencyPolicy: Forbid, and job/n-{MINUTE + 1} has not ended"
    )
    assert refusal.value.hint == "repeat the command when it has ended, or add --force to run both at once"


def test_a_backfill_is_forbidden_too():
    running = nightly(1, "")
    with pytest.raises(Denied):
        Namespace(running).plan(PipelineJob.scheduled(running.cron_job, T0))


def test_of_two_failed_jobs_of_such_a_cron_job_the_earlier_starts():
    later, earlier, other = nightly(1, "Failed"), nightly(0, "Failed"), nightly(0, "Failed", name="other")
    plan = Namespace(later, earlier, other).plan(later, earlier, other)
    assert (started(plan), plan.postponed) == ([earlier.name, other.name], [later.name])
    why = f"needs a rerun once job/{earlier.name} has ended: cronjob/n has concurrencyPolicy: Forbid"
    assert plan.left == {later.name: why}


@pytest.mark.parametrize(
    "script,pod,on_conflict,is_left",
    [
        ("work", pod_of(ended("konductor-acquire", 7)), "Skip", True),
        ("koncli exec --mutex m -- work", pod_of(main=ended("main", 7)), "KeepNewest", True),
        ("koncli exec --mutex m -- curl", pod_of(main=ended("main", 7)), "Queue", False),
        ("curl", pod_of(main=ended("main", 7)), "Skip", False),
    ],
)
def test_a_superseded_job_is_left_alone(script, pod, on_conflict, is_left):
    mutex = permits(Kind.MUTEX, "m", spec=MutexSpec(on_conflict=on_conflict))
    plan = Namespace(job_of("old", spec_of(script), pods=[pod]), mutex).plan("old")
    assert (started(plan), "superseded" in plan.left.get("old", "")) == ([] if is_left else ["old"], is_left)


@pytest.mark.parametrize(
    "on_conflict,newest_ms,annotations,is_left",
    [
        ("Replace", ms(11), {}, True),
        ("KeepNewest", ms(11), {}, True),
        ("Replace", ms(10.5), {}, False),
        ("Replace", None, {}, False),
        ("Skip", ms(11), {}, False),
        ("Replace", ms(5), {FIRST_CREATED: stamp(1)}, True),
        ("Replace", ms(11), {SCHEDULED: stamp(11)}, False),
    ],
)
def test_a_job_without_pods_is_left_alone_if_it_would_lose_again(on_conflict, newest_ms, annotations, is_left):
    old = job_of("old", spec_of(acquire_mutex="m"), annotations=annotations)
    mutex = permits(Kind.MUTEX, "m", spec=MutexSpec(on_conflict=on_conflict), newest_ms=newest_ms)
    assert started(Namespace(old, replace(mutex, namespace="etl")).plan("old")) == ([] if is_left else ["old"])


@pytest.mark.parametrize("chosen", [["old"], ["old", "load", "report"]])
def test_what_waits_for_a_superseded_job_is_left_alone(chosen):
    old = job("old", arrive_barrier="a", pods=[pod_of(ended("konductor-acquire", 7))])
    namespace = Namespace(old, A, B, REPORT, job("load", wait_barrier="a", arrive_barrier="b"))
    plan = namespace.plan(*chosen, objects=[A, B] if chosen[1:] else [])
    assert (started(plan), plan.reopen) == ([], [])
    assert plan.left["load"] == plan.left["report"] == "depends on job/old, which was superseded"


def test_a_stopped_job_that_is_complete_reopens_nothing():
    stopped = replace(A, failures=(Failure(id="old", job="old", reason="stopped", at_ms=1, is_superseded=True),))
    plan = Namespace(job_of("old", spec_of(arrive_barrier="a"), "Complete"), stopped).plan("old", objects=[stopped])
    assert (plan.reopen, "superseded" in plan.left["old"], "roll back" in plan.warnings[0]) == ([], True, True)
