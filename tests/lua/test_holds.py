"""Holds: leases that a controller keeps between pods, and that no later pod acquires again once they are lost."""

import pytest

from konductor_core.controller.objects.recovered_state import recover
from konductor_core.flows import holds
from konductor_core.flows.maintenance import restore
from konductor_core.storage.reply_codes import Code
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.members import JobStamp
from tests.lua.bench import NAMESPACE
from tests.lua.holds import RUN, member, mutex, tended, works

__all__ = ["mutex"]


def test_the_token_stays_the_same_between_pods_while_the_controller_renews(bench, mutex):
    tokens = works(bench, "deploy")
    for _ in range(5):
        bench.clock.advance(20_000)
        assert (tended(bench).is_held, tended(bench).pause) == (True, 10)
        assert bench.ask("other").attempt().code == Code.REFUSED
    assert (mutex.status().first.hold, mutex.status().first.users) == (True, ())
    assert works(bench, "test") == tokens


def test_a_hold_that_has_ended_lasts_while_a_member_runs(bench, mutex):
    pod, other = member(bench, "test"), bench.ask("other")
    token = pod.wait().token
    other.wait()
    bench.k.driver.run(holds.conclude(tended(bench), "Opened"))
    assert (pod.renew(token), other.wait().code) == (Code.RENEWED, Code.QUEUED)
    pod.leave()
    assert other.wait().granted
    assert bench.k.driver.run(holds.list_holds(NAMESPACE, {})) == set()


def test_a_verdict_from_before_a_pod_has_joined_ends_nothing(bench, mutex):
    works(bench, "first")
    hold = tended(bench)
    works(bench, "resumed")
    bench.k.driver.run(holds.conclude(hold, "Opened"))
    assert (mutex.status().first.hold, hold.pause) == (True, 0)


@pytest.mark.parametrize("how", ["expired", "forced", "reset", "given up"])
def test_after_a_loss_the_next_pod_fails_and_only_a_rerun_starts_a_new_hold(bench, mutex, how):
    (token,) = works(bench, "deploy")
    {
        "expired": lambda: bench.clock.advance(31_000),
        "forced": lambda: mutex.force_release(RUN),
        "reset": mutex.reset,
        "given up": lambda: bench.k.driver.run(holds.conclude(tended(bench), "give-up")),
    }[how]()
    assert not tended(bench).is_held
    assert (member(bench, "test").wait().code, mutex.status().phase) == (Code.LOST, "Unlocked")
    bench.clock.advance(2_000)
    rerun = JobStamp("again", 1_000, rerun_ms=bench.clock.now_ms())
    assert works(bench, "rerun", job=rerun)[0] > token
    assert member(bench, "report").wait().granted


def test_a_later_pod_queues_only_for_what_the_hold_lacks(bench, mutex):
    busy = bench.semaphore(1, "y").acquire()
    (token,) = works(bench, "deploy")
    pod = member(bench, "test", "mutex/x", "semaphore/y")
    assert (pod.wait().code, pod.wait().object) == (Code.QUEUED, "semaphore/y")
    busy.release()
    assert pod.wait().tokens[0] == token
    pod.leave()
    assert len(tended(bench).seen) == 2
    assert bench.holders("y") == {RUN: 1}


def test_a_hold_is_restored_without_a_member(bench, mutex):
    tokens, before = works(bench, "deploy"), mutex.status()
    bench.client.flushall()
    state, _ = recover(before.to_dict(), before.spec)
    bench.k.driver.run(restore.restore(bench.keys(), before.spec, {}, "cli", state))
    assert tended(bench).is_held
    assert works(bench, "test") == tokens


def test_a_controller_lists_a_hold_as_lost_that_no_status_has_restored(bench, mutex):
    works(bench, "deploy")
    hold = tended(bench)
    bench.client.flushall()
    mutex.define("30s")
    bench.k.driver.run(holds.renew(hold))
    assert member(bench, "test").wait().code == Code.LOST


def test_replace_ends_a_hold_between_its_pods_and_its_later_pods_lose(bench, mutex):
    mutex.define("30s", on_conflict="Replace")
    bench.semaphore(1, "y")
    works(bench, "deploy", "mutex/x", "semaphore/y", job=JobStamp("old", 1_000))
    assert member(bench, "new", holder="barrier/tested/r2", job=JobStamp("new", 2_000)).wait().granted
    assert member(bench, "test", job=JobStamp("later", 3_000)).wait().winner == "barrier/tested/r2"
    tended(bench)
    assert bench.holders("y") == {}


def test_a_resume_gives_the_mutex_of_a_hold_between_its_pods_to_the_newer_waiter(bench, mutex):
    mutex.define("30s", on_conflict="Replace")
    works(bench, "deploy", job=JobStamp("old", 1_000))
    mutex.pause()
    waiter = member(bench, "new", holder="barrier/tested/r2", job=JobStamp("new", 2_000))
    assert waiter.wait().code == Code.QUEUED
    mutex.resume()
    assert "look" in waiter.messages()
    assert waiter.wait().granted


def test_keep_newest_lets_a_hold_that_has_begun_finish(bench, mutex):
    mutex.define("30s", on_conflict="KeepNewest")
    tokens = works(bench, "deploy", job=JobStamp("old", 1_000))
    assert member(bench, "new", holder="barrier/tested/r2", job=JobStamp("new", 2_000)).wait().code == Code.QUEUED
    assert works(bench, "test", job=JobStamp("old too", 1_000)) == tokens


@pytest.mark.parametrize(
    "spec,then,verdict",
    [
        ({"timeout": "1h"}, None, "keep"),
        ({"timeout": "1h"}, "arrive", "Opened"),
        ({"timeout": "1h"}, "fail", "Failed"),
        ({"timeout": "1h"}, "delete", "Deleted"),
        ({}, None, "give-up"),
        ({"timeout": "1h", "cyclic": True}, None, "give-up"),
    ],
)
def test_the_verdict_of_a_barrier(bench, mutex, spec, then, verdict):
    barrier = bench.barrier(1, "tested", **spec)
    works(bench, "deploy")
    if then:
        getattr(barrier, then)(*([] if then == "delete" else ["why"]))
    assert bench.k.driver.run(holds.judge_barrier(tended(bench), HoldEnd.of(RUN, NAMESPACE).ref)) == verdict


def test_the_timeout_of_a_key_begins_with_the_hold(bench, mutex):
    bench.barrier(1, "tested", timeout="20s", keyed=True)
    works(bench, "deploy")
    verdicts = []
    for _ in range(3):
        verdicts.append(bench.k.driver.run(holds.judge_barrier(tended(bench), HoldEnd.of(RUN, NAMESPACE).ref)))
        assert bench.k.barrier("tested", key="r1").status().waiting == 0
        bench.clock.advance(15_000)
    assert verdicts == ["keep", "keep", "Failed"]


@pytest.mark.parametrize(
    "holder,end",
    [
        ("job/load/0a1b2c3d", HoldEnd(ObjectRef("Job", "etl", "load"), "0a1b2c3d")),
        ("@team-a/barrier/tested/a/b", HoldEnd(ObjectRef(Kind.BARRIER, "team-a", "tested", "a/b"))),
        ("barrier/tested", HoldEnd(ObjectRef(Kind.BARRIER, "etl", "tested"))),
        *[(each, None) for each in ("job/load", "job/../x", "barrier/", "barrier/A B", "load-x7k2p", "")],
    ],
)
def test_the_holder_says_what_ends_its_hold(holder, end):
    assert HoldEnd.of(holder, "etl") == end
