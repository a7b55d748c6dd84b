"""What competes at a mutex with `onConflict` has one identity and one age, and its loss is final."""

import pytest

from konductor_core import Superseded
from konductor_core.flows import holds
from konductor_core.flows.acquisition import permits
from konductor_core.storage.reply_codes import Code
from konductor_core.values.members import JobStamp, PodRole
from tests.lua.bench import NAMESPACE
from tests.lua.conflicts import mutex_with, of_job
from tests.lua.holds import lose_data, runs

TIME = 1_700_000_000_000
NEWEST_WINS = ["KeepNewest", "Replace"]
POLICIES = ["Skip", *NEWEST_WINS]


def step(bench, run, second, *objects, name="deploy"):
    """Return the request of a hold's Job that was created in this second."""
    job, holder = JobStamp(f"job{second}", TIME + second * 1_000), f"barrier/b/{run}".rstrip("/")
    return bench.pod(f"pod{second}", holder, *objects, job=job, is_hold=True, role=PodRole(name, run=run))


def task(bench, run, ms, **terms):
    name = f"{run}-{ms}"
    return bench.pod(name, name, job=JobStamp(f"task/{run}", TIME + ms), **terms)


def end_holds(bench, outcome):
    known = {}
    bench.k.driver.run(holds.list_holds(NAMESPACE, known))
    for hold in known.values():
        bench.k.driver.run(holds.renew(hold))
        bench.k.driver.run(holds.conclude(hold, outcome))


def losers(mutex):
    return [event.holder for event in mutex.events() if event.type == "superseded"]


@pytest.mark.parametrize("on_conflict", NEWEST_WINS)
@pytest.mark.parametrize("seconds", [(2, 3), (3, 2)])
def test_the_jobs_of_a_hold_do_not_supersede_each_other(bench, on_conflict, seconds):
    mutex = mutex_with(bench, on_conflict)
    bench.k.mutex("schema").define()
    first = of_job(bench, 1)
    token = first.wait().token
    jobs = step(bench, "v2", seconds[0]), step(bench, "v2", seconds[1], "mutex/x", "mutex/schema", name="migrate")
    for job in jobs:
        job.wait()
    first.leave(token)
    assert [job.wait().code for job in jobs] == [Code.GRANTED] * 2
    assert "barrier/b/v2" not in losers(mutex)


@pytest.mark.parametrize("on_conflict", POLICIES)
def test_a_job_does_not_lose_to_its_own_hold_after_the_barrier_has_opened(bench, on_conflict):
    mutex = mutex_with(bench, on_conflict)
    runs(step(bench, "v1", 1))
    assert step(bench, "v1", 5, name="test").wait().granted
    end_holds(bench, "Opened")
    assert (of_job(bench, 5, "second").wait().code, losers(mutex)) == (Code.QUEUED, [])


def parked_step(bench, second, pod):
    """Return what the controller asks for an unscheduled pod of the Job that was created in this second."""
    name, job = f"job{second}-{pod}", JobStamp(f"job{second}", TIME + second * 1_000)
    return bench.pod(name, "barrier/b/v1", job=job, is_hold=True, request=f"pod/uid-{name}")


@pytest.mark.parametrize("on_conflict", POLICIES)
def test_a_job_whose_barrier_is_open_does_not_lose_to_the_grant_for_its_unscheduled_pod(bench, on_conflict):
    mutex = mutex_with(bench, on_conflict)
    granted, follower = parked_step(bench, 1, "a"), parked_step(bench, 1, "b")
    granted.wait()
    follower.wait()
    follower.cancel("abandoned")
    own = of_job(bench, 1, "b")
    assert own.wait().code == Code.QUEUED
    granted.cancel("abandoned")
    assert own.wait().granted
    assert of_job(bench, 1, "a").wait().code == Code.QUEUED
    assert losers(mutex) == []


def test_another_job_is_skipped_at_the_grant_for_an_unscheduled_pod(bench):
    mutex_with(bench, "Skip")
    parked_step(bench, 1, "a").wait()
    assert of_job(bench, 2).wait().code == Code.SUPERSEDED


@pytest.mark.parametrize("asks_early", [False, True])
def test_another_job_of_a_run_whose_barrier_is_open_is_skipped(bench, asks_early):
    mutex_with(bench, "Skip")
    granted, follower = parked_step(bench, 1, "a"), parked_step(bench, 2, "a")
    first, second = of_job(bench, 1, "b"), of_job(bench, 2)
    granted.wait()
    follower.wait()
    follower.cancel("abandoned")
    first.wait()
    if asks_early:
        assert second.wait().code == Code.QUEUED
    granted.cancel("abandoned")
    assert (first.wait().code, second.wait().code) == (Code.GRANTED, Code.SUPERSEDED)


@pytest.mark.parametrize(
    "run,outcome,is_old",
    [
        ("v1", "Failed", True),
        ("v1", "MaxHoldExceeded", True),
        ("v1", "Opened", False),
        ("v1", "Deleted", False),
        ("", "Failed", False),
    ],
)
def test_a_hold_keeps_its_age_while_its_run_can_continue(bench, run, outcome, is_old):
    mutex_with(bench, "KeepNewest")
    runs(step(bench, run, 1))
    end_holds(bench, outcome)
    runs(of_job(bench, 2))
    assert step(bench, run, 3).wait().code == (Code.SUPERSEDED if is_old else Code.GRANTED)


def test_a_status_foresees_the_age_of_a_hold(bench):
    mutex = mutex_with(bench, "KeepNewest")
    runs(step(bench, "v1", 1))
    of_job(bench, 2).wait()
    assert not mutex.status().would_supersede(TIME + 1_000, "barrier/b/v1"), "it still has the mutex"
    end_holds(bench, "Failed")
    assert mutex.status().would_supersede(TIME + 3_000, "barrier/b/v1")
    assert not mutex.status().would_supersede(TIME + 3_000)


@pytest.mark.parametrize("on_conflict", NEWEST_WINS)
@pytest.mark.parametrize("is_restored", [False, True])
def test_the_retry_of_a_task_is_as_old_as_its_first_try(bench, on_conflict, is_restored):
    mutex = mutex_with(bench, on_conflict)
    runs(task(bench, "v1", 1))
    assert task(bench, "v2", 2).wait().granted
    if is_restored:
        lose_data(bench, mutex)
    assert (task(bench, "v1", 3).wait().winner, task(bench, "v2", 4).wait().code) == ("v2-2", Code.QUEUED)
    assert mutex.status().first.superseded_by == ""


@pytest.mark.parametrize("on_conflict", POLICIES)
@pytest.mark.parametrize("request_of", [step, task])
def test_the_reset_that_the_hint_names_allows_a_rollback(bench, on_conflict, request_of):
    mutex = mutex_with(bench, on_conflict)
    winner = of_job(bench, 2)
    token = winner.wait().token
    assert request_of(bench, "v1", 1).wait().code == Code.SUPERSEDED
    winner.leave(token)
    with pytest.raises(Superseded) as raised:
        bench.k.driver.run(permits.acquire(request_of(bench, "v1", 3_001).spec, 0))
    assert f"koncli mutex reset x -n {NAMESPACE}" in raised.value.hint
    bench.clock.advance(10)
    mutex.reset()
    assert request_of(bench, "v1", 4_001).wait().granted


@pytest.mark.parametrize("is_restored", [False, True])
@pytest.mark.parametrize("is_final,again", [(True, Code.SUPERSEDED), (False, Code.GRANTED)])
def test_a_skipped_pod_runs_later_only_if_it_lives_on_and_asks_again(bench, is_restored, is_final, again):
    mutex, stamp = mutex_with(bench, "Skip"), JobStamp("uid-p", is_final=True)
    with mutex.lock(holder="first"):
        assert bench.pod("p", "p", job=stamp, request="pod/uid-p").wait().code == Code.SUPERSEDED
    if is_restored:
        lose_data(bench, mutex)
    stamp = stamp._replace(is_final=is_final)
    assert bench.pod("p", "p", job=stamp).wait().winner == "first"
    assert bench.pod("p", "p", job=stamp).wait().code == again


@pytest.mark.parametrize("cause", ["resume", "end of the pause", "creation", "new policy"])
def test_of_the_requests_that_have_piled_up_one_runs_under_skip(bench, cause):
    mutex = bench.k.mutex("x")
    if cause != "creation":
        mutex_with(bench, "Queue" if cause == "new policy" else "Skip").pause("2s")
    requests = [bench.pod(name, name) for name in "abc"]
    for request in requests:
        request.wait()
    mutex_with(bench, "Skip")
    for request in requests:
        request.wait()
    if cause == "end of the pause":
        bench.clock.advance(2_000)
    else:
        mutex.resume()
    runs(requests[0])
    assert [request.wait().winner for request in requests[1:]] == ["a", "a"]
    assert sorted(losers(mutex)) == ["b", "c"]


@pytest.mark.parametrize("on_conflict", POLICIES)
def test_a_request_that_queues_at_another_object_loses_at_once(bench, on_conflict):
    mutex, other = mutex_with(bench, on_conflict), bench.k.mutex("y")
    other.define()
    other.lock()
    elsewhere = of_job(bench, 1, "a", "mutex/x", "mutex/y")
    assert (elsewhere.wait().object, mutex.status().waiting) == ("mutex/y", 0)
    runs(of_job(bench, 2))
    assert (other.status().waiting, "look" in elsewhere.messages()) == (0, True)
    assert elsewhere.wait().winner == "job2-a"


@pytest.mark.parametrize("cause", ["end of the pause", "restore", "new policy"])
def test_an_outdated_holder_is_stopped_without_a_call_of_the_waiter(bench, cause):
    mutex = mutex_with(bench, "KeepNewest" if cause == "new policy" else "Replace")
    of_job(bench, 1).wait()
    mutex.pause("5s")
    newer = task(bench, "v2", 2_001, request="pod/uid-v2-2001")
    newer.wait()
    if cause == "restore":
        lose_data(bench, mutex)
        newer.wait()
    assert mutex_with(bench, "Replace").status().first.superseded_by == ""
    bench.clock.advance(5_000)
    assert mutex.status().first.superseded_by == "v2-2001"


def test_a_retry_that_waited_for_a_restore_is_judged_before_it_is_granted(bench, monkeypatch):
    mutex = mutex_with(bench, "KeepNewest")
    runs(task(bench, "v1", 1))
    runs(task(bench, "v2", 2))
    retry, flush = task(bench, "v1", 3), bench.client.flushall
    monkeypatch.setattr(bench.client, "flushall", lambda: (flush(), retry.wait()))
    lose_data(bench, mutex)
    assert retry.wait().winner == "v2-2"
