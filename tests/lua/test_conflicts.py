"""`onConflict` of a mutex: who waits, who loses, and who is asked to stop."""

import pytest

from konductor_core import Superseded
from konductor_core.controller.objects.recovered_state import recover
from konductor_core.flows.maintenance import restore
from konductor_core.storage.reply_codes import Code
from konductor_core.values.members import JobStamp
from tests.lua.conflicts import mutex_with, of_job
from tests.lua.parked import Parked


@pytest.mark.parametrize(
    "on_conflict,arrivals,waiting,stopped_by",
    [
        ("Queue", [2, 3, 4], [2, 3, 4], ""),
        ("Skip", [2, 3, 4], [], ""),
        ("KeepNewest", [2, 3, 4], [4], ""),
        ("KeepNewest", [4, 2, 3], [4], ""),
        ("KeepNewest", [0], [], ""),
        ("Replace", [2, 4, 3], [4], "job4-a"),
        ("Replace", [0], [], ""),
    ],
)
def test_the_requests_that_find_it_held(bench, on_conflict, arrivals, waiting, stopped_by):
    mutex = mutex_with(bench, on_conflict)
    assert of_job(bench, 1).wait().granted
    requests = {number: of_job(bench, number) for number in arrivals}
    for each in requests.values():
        each.wait()
    codes = {number: each.wait().code for number, each in requests.items()}
    assert codes == {number: Code.QUEUED if number in waiting else Code.SUPERSEDED for number in arrivals}
    status = mutex.status()
    assert [each.holder for each in status.waiters] == [f"job{number}-a" for number in waiting]
    assert (status.first.holder, status.first.superseded_by, status.spec.on_conflict) == (
        "job1-a",
        stopped_by,
        on_conflict,
    )


@pytest.mark.parametrize("entrants", ["expire", "are missing"])
def test_an_unscheduled_pod_that_has_only_had_heartbeats_loses_to_a_newer_job(bench, entrants):
    mutex = mutex_with(bench, "KeepNewest")
    of_job(bench, 1).wait()
    pod = Parked(bench, "job2-a", job=JobStamp("job2", 1_700_000_002_000))
    pod.ask()
    key = f"{bench.keys().meta}:entrants"
    assert bench.client.pexpire(key, 10_000 if entrants == "expire" else 0)
    assert pod.standing.state == Code.QUEUED
    bench.clock.advance(20_000)
    of_job(bench, 3).wait()
    assert [waiter.holder for waiter in mutex.status().waiters] == ["job3-a"]
    assert pod.standing.state == Code.LOST
    with pytest.raises(Superseded):
        pod.ask()


def test_an_older_waiter_is_told_at_once_and_learns_the_winner(bench):
    mutex = mutex_with(bench, "KeepNewest")
    of_job(bench, 1).wait()
    older = of_job(bench, 2)
    older.wait(), older.messages(), of_job(bench, 3).wait()
    assert "look" in older.messages()
    assert older.wait().winner == "job3-a"
    assert [(each.holder, each.detail) for each in mutex.events() if each.type == "superseded"] == [
        ("job2-a", "job3-a")
    ]


@pytest.mark.parametrize("on_conflict", ["Skip", "KeepNewest", "Replace"])
def test_the_pods_of_one_job_queue(bench, on_conflict):
    mutex = mutex_with(bench, on_conflict)
    codes = [of_job(bench, 1, pod).wait().code for pod in "abc"]
    assert (codes, mutex.status().first.superseded_by) == ([Code.GRANTED, Code.QUEUED, Code.QUEUED], "")


@pytest.mark.parametrize("on_conflict", ["KeepNewest", "Replace"])
@pytest.mark.parametrize("is_restored", [False, True])
def test_the_retry_of_an_old_job_loses_after_a_newer_one_has_finished(bench, on_conflict, is_restored):
    mutex = mutex_with(bench, on_conflict)
    newer = of_job(bench, 2)
    newer.leave(newer.wait().token)
    if is_restored:
        before = mutex.status()
        bench.client.flushall()
        state, _ = recover(before.to_dict(), before.spec)
        bench.k.driver.run(restore.restore(bench.keys(), before.spec, {}, "cli", state))
    assert of_job(bench, 1, "retry").wait().winner == "job2-a"
    assert of_job(bench, 2, "retry").wait().granted


def test_replace_grants_only_after_the_release_or_the_expiry(bench):
    mutex_with(bench, "Replace")
    first, second, third = (of_job(bench, number) for number in (1, 2, 3))
    token = first.wait().token
    assert (second.wait().code, first.renew(token), second.wait().code) == (Code.QUEUED, Code.RENEWED, Code.QUEUED)
    first.leave(token)
    second.renew(second.wait().token, 20_000)
    assert third.wait().code == Code.QUEUED
    bench.clock.advance(21_000)
    assert third.wait().granted


def test_each_key_has_its_own_newest(bench):
    mutex_with(bench, "KeepNewest", keyed=True)
    assert of_job(bench, 2, "a", "mutex/x/staging").wait().granted
    assert of_job(bench, 1, "a", "mutex/x/production").wait().granted
    assert of_job(bench, 1, "b", "mutex/x/staging").wait().code == Code.SUPERSEDED


def test_without_a_job_the_later_request_is_newer(bench):
    mutex = mutex_with(bench, "KeepNewest")
    mutex.lock()
    older, newer = bench.ask("older"), bench.ask("newer")
    older.wait(), newer.wait()
    assert (older.wait().winner, newer.wait().position) == ("newer", 1)


def test_a_try_that_is_refused_ends_no_waiter(bench):
    mutex = mutex_with(bench, "Replace")
    of_job(bench, 1).wait()
    assert of_job(bench, 2).attempt().code == Code.REFUSED
    assert mutex.status().first.superseded_by == ""


def test_a_job_of_unknown_time_only_queues(bench):
    mutex = mutex_with(bench, "Replace")
    of_job(bench, 1).wait()
    assert bench.pod("a", "a", job=JobStamp("unread", 0)).wait().code == Code.QUEUED
    assert mutex.status().first.superseded_by == ""


def test_a_loser_leaves_the_queues_of_its_other_objects(bench):
    mutex_with(bench, "KeepNewest")
    bench.semaphore(1, "y")
    of_job(bench, 1).wait()
    of_job(bench, 2, "a", "mutex/x", "semaphore/y").wait()
    of_job(bench, 3).wait()
    assert bench.k.semaphore("y").acquire(timeout=0).token


def test_the_library_raises_an_error_that_names_the_winner(bench):
    mutex = mutex_with(bench, "Skip")
    mutex.lock(holder="first")
    with pytest.raises(Superseded, match="second is superseded at mutex/x by first") as raised:
        mutex.lock(holder="second")
    assert (raised.value.exit_code, raised.value.to_dict()["winner"], mutex.status().waiting) == (7, "first", 0)
    assert mutex.lock(holder="first").token == mutex.status().first.token


def test_queue_again_lets_an_old_job_run(bench):
    mutex = mutex_with(bench, "KeepNewest")
    newer = of_job(bench, 2)
    newer.leave(newer.wait().token)
    assert mutex.define("1h").action == "updated"
    assert of_job(bench, 1).wait().granted


@pytest.mark.parametrize("has_left", [False, True])
def test_a_pause_defers_the_replacement_of_the_holder_and_of_no_later_one(bench, has_left):
    mutex = mutex_with(bench, "Replace")
    assert of_job(bench, 1).wait().granted
    mutex.pause()
    first, second = of_job(bench, 2), of_job(bench, 2, "b")
    assert [each.wait().code for each in (first, second, first)] == [Code.QUEUED] * 3
    assert mutex.status().first.superseded_by == ""
    if has_left:
        mutex.force_release("job1-a")
    mutex.resume()
    assert mutex.status().first.superseded_by == ("" if has_left else "job2-a")
    assert [each.wait().granted for each in (first, second)] == [has_left, False]
    assert mutex.status().first.superseded_by == ("" if has_left else "job2-a")
