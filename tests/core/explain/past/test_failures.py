"""The critical path of a failed run leads back to the Job that has failed, and names no Job that has only waited."""

from itertools import permutations

import pytest

from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.past.critical_path import critical_path
from konductor_core.explain.past.history import history
from konductor_core.explain.past.runs import runs
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.values.failed_jobs import JobFailure
from konductor_core.values.origins import Origin, PastWait
from konductor_core.values.results import Result
from tests.core.explain.past.events import SECOND, START, on, since
from tests.support.snapshots import NOW, barrier


def at(seconds):
    return START + seconds * SECOND


def ran(job, start, end, code=0, **fields):
    result = Result("failed", code) if code else Result("succeeded")
    origin = Origin("Job", job, created_ms=at(start), started_ms=at(start), ended_ms=at(end), result=result)
    return origin._replace(**fields)


def after(target, job, start, end, code=0, **fields):
    """Return the origin of a pod whose `wait-for` was met at `start`."""
    waited = (PastWait(target, at(start)),)
    return ran(job, start, end, code, created_ms=START, awaits=(target,), waited=waited, **fields)


def gave_up(job, target, end, selected="", *, may_stay_unmet=False, **fields):
    wait = PastWait(target, at(end), selected, is_met=False, may_stay_unmet=may_stay_unmet)
    origin = Origin("Job", job, created_ms=START, ended_ms=at(end), result=Result("stopped", reason="WaitTimedOut"))
    return origin._replace(awaits=(target,), waited=(wait,), **fields)


def path(pods, *objects, run="", statuses=(), **fields):
    """Return the failed Jobs and the steps of a run, by default of the newest."""
    graph = WaitGraph(NamespaceSnapshot("etl", tuple(statuses), WaitNotes(now_ms=NOW), origins=pods, **fields))
    past = history(dict(objects), graph)
    chosen = next(candidate for candidate in runs(past) if run in {"", candidate.name})
    _, steps, failed_jobs = critical_path(chosen, past, graph)
    return failed_jobs, [f"{step.activity.actor} {step.text}" for step in steps]


@pytest.mark.parametrize("ends", [*permutations([2, 5, 9])], ids=str)
@pytest.mark.parametrize("target", ["job/fetch", "job[stage=fetch]", "cronjob/fetch"])
def test_the_path_leads_to_the_failure_in_whichever_order_the_jobs_end(target, ends):
    fetch_end, load_end, report_end = ends
    pods = {
        "fetch-1": ran("fetch", 0, fetch_end, code=3),
        "load-1": gave_up("load", target, load_end, "fetch"),
        "report-1": gave_up("report", "job/load", report_end),
    }
    assert path(pods) == (
        ["fetch"],
        [
            f"report-1 waited {report_end}s for job/load, and was cancelled",
            f"load-1 waited {load_end}s for {target}, and was cancelled",
            f"fetch-1 worked {fetch_end}s, and failed (exit code 3)",
        ],
    )


TIMED_OUT = {"result": Result("failed", 3), "waits_at": ("barrier/b",), "unfinished_waits": ("barrier/b",)}
AT_BARRIER = {
    "the barrier fails": (
        {**TIMED_OUT, "started_ms": 0},
        [(2, "waited", "load-1", since(0)), (2, "failed", "", {"detail": "a has failed"})],
        "load-1 waited 2s for barrier/b, until it failed: a has failed",
    ),
    "the wait times out": ({**TIMED_OUT, "started_ms": 0}, [], "load-1 waited 6s for barrier/b, and gave up"),
    "the app's wait times out": (TIMED_OUT, [], "load-1 worked 6s, and failed (exit code 3)"),
}


@pytest.mark.parametrize("fields,events,first_step", AT_BARRIER.values(), ids=AT_BARRIER)
def test_the_path_passes_a_barrier_to_the_failure_although_a_healthy_job_arrives_last(fields, events, first_step):
    pods = {"a-1": ran("a", 0, 2, code=7), "b-1": ran("b", 0, 9), "load-1": ran("load", 0, 6, **fields)}
    latch = on("barrier/b", (2, "participant-failed", "a"), *events, (9, "arrived", "b"))
    steps = [first_step, "a-1 worked 2s, and failed (exit code 7)"]
    assert path(pods, latch, statuses=[barrier("b", 2, ("b",))]) == (["a"], steps)


def test_of_several_failures_all_are_named_and_the_path_has_the_one_that_blocked_most():
    pods = {
        "fetch-1": ran("fetch", 0, 1),
        "mail-1": after("job/fetch", "mail", 1, 2, code=4),
        "load-1": after("job/fetch", "load", 1, 3, code=5),
        "report-1": gave_up("report", "job/load", 6),
        "slow-1": after("job/fetch", "slow", 1, 20),
    }
    assert path(pods) == (
        ["mail", "load"],
        [
            "report-1 waited 6s for job/load, and was cancelled",
            "load-1 worked 2s, and failed (exit code 5)",
            "load-1 waited 1s for job/fetch",
            "fetch-1 worked 1s",
        ],
    )


def test_a_failure_that_blocks_nothing_says_more_than_a_healthy_job_that_ends_later():
    pods = {"f": ran("fetch", 0, 1), "l": after("job/fetch", "load", 1, 3, code=5), "s": after("job/fetch", "s", 1, 20)}
    assert path(pods) == (
        ["load"],
        ["l worked 2s, and failed (exit code 5)", "l waited 1s for job/fetch", "f worked 1s"],
    )


def test_the_path_of_a_clean_up_job_goes_on_to_the_failure():
    pods = {"f": ran("fetch", 0, 1, code=3), "l": gave_up("load", "job/fetch", 4), "c": after("job/load", "c", 4, 6)}
    failed_jobs, steps = path(pods)
    assert (failed_jobs, [step.split()[0] for step in steps]) == (["fetch"], ["c", "c", "l", "f"])


def test_a_job_that_gives_up_on_healthy_work_is_the_failure_itself():
    pods = {"fetch-1": ran("fetch", 0, 9), "load-1": gave_up("load", "job/fetch", 4)}
    assert path(pods) == (["load"], ["load-1 waited 4s for job/fetch, and was cancelled"])


def test_the_cluster_tells_the_failure_of_a_job_without_annotations():
    listed = {"fetch": JobFailure("DeadlineExceeded", START)}
    failed_jobs, steps = path({"load-1": gave_up("load", "job/fetch", 4)}, job_failures=listed)
    assert (failed_jobs, steps[1:]) == (["fetch"], ["fetch failed (DeadlineExceeded)"])


def test_a_pod_may_fail_before_its_app_begins():
    pods = {"fetch-1": ran("fetch", 0, 2, code=3, started_ms=0), "load-1": gave_up("load", "job/fetch", 4)}
    failed_jobs, steps = path(pods)
    assert (failed_jobs, steps[1:]) == (["fetch"], ["fetch-1 failed (exit code 3) before its app began"])


@pytest.mark.parametrize("gone_ms,last_step", [(0, "fetch-1 worked 2s, and failed (exit code 3)"), (at(3), "fetch-2")])
def test_a_retry_or_a_rerun_that_succeeds_is_no_failure_and_only_a_retry_leads_to_the_first_try(gone_ms, last_step):
    pods = {"fetch-1": ran("fetch", 0, 2, code=3, gone_ms=gone_ms), "fetch-2": ran("fetch", 4, 6)}
    failed_jobs, steps = path(pods | {"load-1": after("job/fetch", "load", 6, 9)})
    assert (failed_jobs, steps[-1].startswith(last_step)) == ([], True)


def test_a_job_of_another_name_may_repair_a_barrier():
    pods = {"a-1": ran("a", 0, 2, code=7), "again-1": ran("again", 4, 6), "load-1": ran("load", 6, 9)}
    events = (2, "participant-failed", "a"), (6, "arrived", "again"), (6, "waited", "load-1", since(0)), (6, "opened")
    failed_jobs, steps = path(pods, on("barrier/b", *events))
    assert (failed_jobs, steps[-1]) == ([], "again-1 worked 2s")


def test_each_run_has_its_own_failures():
    pods = {
        "fetch-1": ran("fetch", 0, 2, code=3, run="monday"),
        "load-1": gave_up("load", "job/fetch", 30, run="monday"),
        "fetch-2": ran("fetch", 4, 6, run="tuesday"),
        "load-2": after("job/fetch", "load", 6, 9, run="tuesday"),
    }
    assert [path(pods, run=run)[0] for run in ("monday", "tuesday")] == [["fetch"], []]


def test_a_failure_may_be_much_older_than_the_wait_for_it():
    pods = {"fetch-1": ran("fetch", 0, 2, code=3), "load-1": gave_up("load", "job/fetch", 1_004, created_ms=at(1_000))}
    assert path(pods)[0] == ["fetch"]


@pytest.mark.parametrize(
    "pods",
    [
        {"f": ran("fetch", 0, 2, result=Result("stopped", reason=SUPERSEDED)), "l": gave_up("load", "job/fetch", 4)},
        {"f": ran("fetch", 0, 2), "alarm": gave_up("alarm", "job/fetch", 4, may_stay_unmet=True)},
        {"f": ran("fetch", 0, 2), "l": after("job/fetch", "load", 2, 4), "side": ran("side", 0, 3, code=1)},
    ],
    ids=["superseded", "waited for a failure", "unrelated"],
)
def test_some_ends_are_no_failure_of_the_pipeline(pods):
    assert path(pods)[0] == []
