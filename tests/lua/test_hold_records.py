"""The record of a hold, and what a new pod does in each of its states."""

import pytest

from konductor_core import LeaseLost, WouldBlock
from konductor_core.flows import holds
from konductor_core.flows.acquisition import permits
from konductor_core.storage.reply_codes import Code
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind
from konductor_core.values.members import JobStamp
from tests.lua.bench import NAMESPACE
from tests.lua.holds import RUN, lose_data, mutex, pod, record, runs, tended

__all__ = ["mutex"]


def end(bench, outcome="Failed"):
    bench.k.driver.run(holds.conclude(tended(bench), outcome))


def failed_run(bench, *objects, **role):
    runs(pod(bench, "deploy", *objects, **role))
    runs(pod(bench, "test", *objects, **role))
    end(bench)


def test_a_record_begins_in_the_queue_and_outlives_the_lease(bench, mutex):
    rival, deploy = mutex.lock(), pod(bench, "deploy")
    deploy.wait()
    waiting = record(mutex)
    assert (waiting.state, waiting.run, waiting.lock) == ("waiting", "r1", "mutex/x")
    bench.clock.advance(1_000)
    rival.release()
    runs(deploy)
    assert (record(mutex).state, [known.state for known in record(mutex).pods]) == ("active", ["left"])
    end(bench, "Opened")
    hold = record(mutex)
    assert (hold.state, hold.outcome) == ("finished", "Opened")
    assert hold.granted_ms - hold.since_ms >= 1_000
    assert bench.client.pttl(f"{bench.keys().meta}:hold:{RUN}") >= holds.MEMORY_MS - 60_000


def test_a_hold_whose_pods_have_left_the_queue_is_not_listed(bench, mutex):
    mutex.lock()
    deploy = pod(bench, "deploy")
    deploy.wait()
    deploy.cancel()
    assert mutex.status().holds == ()


@pytest.mark.parametrize("meanwhile", ["nothing", "suspension", "loss of data"])
def test_a_replacement_waits_for_the_pod_that_it_replaces(bench, mutex, meanwhile):
    evicted, replacement = pod(bench, "load-1"), pod(bench, "load-2")
    evicted.wait()
    if meanwhile == "suspension":
        end(bench, "JobEnded")
    elif meanwhile == "loss of data":
        lose_data(bench, mutex)
    assert replacement.wait().code == Code.PROBING
    assert [known.state for known in record(mutex).pods] == ["joined", "replacing"]
    with pytest.raises(WouldBlock, match="pod load-1, an earlier attempt in the same hold, has not ended yet"):
        bench.k.driver.run(permits.acquire(pod(bench, "load-3").spec, 0))
    evicted.leave()
    assert replacement.wait().granted


@pytest.mark.parametrize(
    "pods,granted",
    [
        ([("a-1", {}), ("b-1", {}), ("a-1", {})], [True, True, True]),
        ([(f"a-{n}", {"job_index": str(n % 2)}) for n in range(3)], [True, True, False]),
        ([(f"a-{n}", {"parallelism": 2}) for n in range(3)], [True, True, False]),
        ([("-1", {}), ("-2", {})], [True, True]),
    ],
    ids=["other steps, and the same pod", "indexes", "parallel pods", "unknown steps"],
)
def test_which_pods_work_together(bench, mutex, pods, granted):
    assert [pod(bench, name, **role).wait().granted for name, role in pods] == granted


@pytest.mark.parametrize("is_replaced,code", [(False, Code.RENEWED), (True, Code.LOST)])
def test_a_pod_that_was_cut_off_cannot_return_beside_its_replacement(bench, mutex, is_replaced, code):
    silent = pod(bench, "load-1")
    token = silent.wait().token
    for _ in range(2):
        bench.clock.advance(20_000)
        tended(bench)
    assert pod(bench, "load-2" if is_replaced else "other").wait().granted
    assert silent.renew(token) == code


@pytest.mark.parametrize("then", ["nothing", "reset", "applied again", "loss of data"])
@pytest.mark.parametrize("key", [None, "a b/c"])
@pytest.mark.parametrize("has_rival", [False, True])
def test_a_run_continues_only_if_nobody_has_had_the_lock_since(bench, has_rival, key, then):
    bench.kind, lock = Kind.MUTEX, bench.k.mutex("x")
    lock.define(keyed=bool(key))
    name = bench.k.mutex("x", key=key).resolve().id
    failed_run(bench, name)
    if has_rival:
        bench.k.mutex("x", key=key).lock(holder="v2").release()
    assert record(lock).overtaken_by == "v2" * has_rival
    if then == "reset":
        lock.reset()
    elif then == "applied again":
        lock.delete()
    elif then == "loss of data":
        lose_data(bench, lock)
    bench.clock.advance(86_400_000)
    lock.define(keyed=bool(key))
    rerun = pod(bench, "test-2", name, job=JobStamp("again", 1, bench.clock.now_ms()))
    assert rerun.wait().code == (Code.LOST if has_rival else Code.GRANTED)


@pytest.mark.parametrize(
    "run,step,admitted",
    [("r1", "deploy", True), ("r1", "test", False), ("r1", "new", False), ("", "test", False), ("", "new", True)],
)
def test_the_model_predicts_which_step_may_begin_after_a_rival(bench, mutex, run, step, admitted):
    failed_run(bench, run=run)
    mutex.lock().release()
    assert record(mutex).admits(step) == pod(bench, f"{step}-2", run=run).wait().granted == admitted


def test_the_first_step_begins_the_run_anew_and_the_error_names_that_way(bench, mutex):
    failed_run(bench)
    mutex.lock(holder="v2").release()
    with pytest.raises(LeaseLost, match="mutex/x went to v2") as raised:
        bench.k.driver.run(permits.acquire(pod(bench, "test-2").spec, 0))
    assert raised.value.hint.startswith(f"koncli rerun {RUN} -n {NAMESPACE} --from-start")
    runs(pod(bench, "deploy-2"))
    assert pod(bench, "test-3").wait().granted


def test_a_rival_that_is_ahead_in_the_queue_comes_between_too(bench, mutex):
    failed_run(bench)
    mutex.pause()
    rival, rerun = bench.ask("v2"), pod(bench, "test-2")
    assert rival.wait().code == rerun.wait().code == Code.QUEUED
    mutex.resume()
    runs(rival)
    assert rerun.wait().code == Code.LOST
    rerun.cancel()
    assert mutex.status().phase == "Unlocked"


@pytest.mark.parametrize("taken,continues", [(1, True), (2, False)])
def test_only_a_grant_that_the_hold_would_have_prevented_comes_between(bench, taken, continues):
    semaphore = bench.semaphore(2)
    failed_run(bench, "semaphore/x")
    semaphore.acquire(taken).release()
    assert pod(bench, "test-2", "semaphore/x").wait().granted == continues


@pytest.mark.parametrize("rivals,slots,continues", [(1, "abc", True), (3, "abc", False), (0, "bcd", False)])
def test_a_run_continues_only_on_its_own_slot(bench, rivals, slots, continues):
    pool = bench.k.semaphore("x")
    pool.define(slots=list("abc"))
    failed_run(bench, "semaphore/x")
    pool.define(slots=list(slots))
    for _ in range(rivals):
        pool.acquire().release()
    assert (pod(bench, "test-2", "semaphore/x").wait().granted, record(pool).slots) == (continues, ("a",))


@pytest.mark.parametrize("anew", [False, True])
@pytest.mark.parametrize("has_rival", [False, True])
def test_a_lost_hold_starts_again_without_a_job(bench, mutex, has_rival, anew):
    runs(pod(bench, "deploy"))
    known = tended(bench)
    mutex.force_release(RUN)
    lose_data(bench, mutex)
    assert (record(mutex).state, pod(bench, "test").wait().code) == ("lost", Code.LOST)
    bench.k.driver.run(holds.start_again(bench.keys(), RUN, anew=anew))
    bench.k.driver.run(holds.renew(known))
    if has_rival:
        mutex.lock().release()
    assert pod(bench, "test-2").wait().granted == (anew or not has_rival)


@pytest.mark.parametrize("earlier_pods", [0, 1, 30])
def test_only_a_hold_that_has_never_run_gives_way(bench, mutex, earlier_pods):
    for number in range(earlier_pods):
        runs(pod(bench, f"deploy-{number}"))
    stuck, rival, successor = pod(bench, "test-1"), bench.ask("rival"), pod(bench, "report")
    stuck.wait()
    rival.wait()
    known = tended(bench)
    bench.k.driver.run(holds.note_unstarted([mutex.resolve()], RUN, "uid-test-1"))
    bench.k.driver.run(holds.renew(known))
    assert (rival.wait().code, successor.wait().granted) == (Code.QUEUED, earlier_pods > 0)
    stuck.leave()
    codes = [rival.wait().code, successor.wait().code]
    assert codes == ([Code.QUEUED, Code.GRANTED] if earlier_pods else [Code.GRANTED, Code.QUEUED])


@pytest.mark.parametrize("change,verdict", [("delete", "Deleted"), ("delete and use", "Deleted"), ("reset", "keep")])
def test_deleting_the_key_of_a_run_ends_its_hold(bench, mutex, change, verdict):
    def judged():
        return bench.k.driver.run(holds.judge_barrier(tended(bench), HoldEnd.of(RUN, NAMESPACE).ref))

    bench.barrier(2, "tested", timeout="1h", keyed=True)
    key = bench.k.barrier("tested", key="r1")
    runs(pod(bench, "deploy"))
    assert judged() == "keep"
    getattr(key, change.split()[0])()
    if "use" in change:
        key.arrive("x")
    assert judged() == verdict
    end(bench, "Deleted")
    bench.clock.advance(1_000)
    runs(pod(bench, "deploy-2"))
    assert judged() == "keep"


@pytest.mark.parametrize("name,said", [("deploy", f"this pod's own hold {RUN} has it"), ("other", "it is held")])
def test_a_pod_is_told_when_it_waits_for_its_own_hold(bench, mutex, name, said):
    pod(bench, "deploy").wait()
    with pytest.raises(WouldBlock, match=said):
        bench.k.driver.run(permits.acquire(bench.pod(name, name).spec, 0))
