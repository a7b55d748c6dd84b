"""A pod with `wait-mode: schedule` is scheduled only when all has opened and the permits are its own."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from konductor_core.controller.pods.waiting import parked_requests
from konductor_core.controller.pods.waiting.parked_requests import HEARTBEAT, REFUSED, SAME_HOLDER, TOGETHER
from konductor_core.controller.pods.waiting.scheduling_gates import CHECK_INTERVAL
from konductor_core.flows.acquisition import parked
from konductor_core.pods.annotations import ACQUIRER, SCHEDULING_GATE
from konductor_core.values.durations import rfc3339
from konductor_core.values.holds import job_holder
from konductor_core.values.identity import ObjectRef
from konductor_core.values.members import JOB_STAMP, JobStamp
from tests.controller.wiring.gated import ON_NODE, SHARED, B, M, is_gated, rival_holds
from tests.controller.wiring.world import DELETING, START, pod_key, ref

pytestmark = pytest.mark.skipping_loop

SOON = 0.5
OTHER_GATE = {"name": "example.org/quota"}
TWO_GATES = {"spec": {"schedulingGates": [OTHER_GATE, {"name": SCHEDULING_GATE}]}}
OF_JOB = {"metadata": {"ownerReferences": [{"kind": "Job", "name": "load", "uid": "uid-load", "controller": True}]}}


def started(world):
    world.handle(B).define(1)
    for name in (M, SHARED):
        world.handle(name).define()
    return world.start(world.scheduling_gates())


async def gated(world, name="p", *patches, **more):
    gate = {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}]}}
    world.add_pod(name, gate, *patches, **{"phase": "Pending", "wait_mode": "schedule", **more})
    await world.wait(SOON)


def stamped(*stamp):
    variable = {"name": JOB_STAMP, "value": str(JobStamp(*stamp))}
    return {"spec": {"initContainers": [{"name": ACQUIRER, "env": [variable]}]}}


def told(world):
    assert {notice[:2] for notice in world.recorder} <= {(pod_key("p"), "uid-p")}
    assert world.recorder.calls == len(world.recorder)
    return [f"{notice.reason}: {notice.message}" for notice in world.recorder]


async def nudge(world, part, uid="uid-p", namespace="etl"):
    part.permits.hear(namespace, uid)
    await world.wait(SOON)


# ---- waits


async def test_the_gate_is_removed_when_the_last_object_opens_and_other_gates_stay(world):
    part = started(world)
    await gated(world, "p", TWO_GATES, wait_barrier="b, later")
    world.handle(B).arrive("x")
    await world.show(part, B)
    world.handle("barrier/later").define(1)
    await world.show(part, "barrier/later")
    await world.wait(2 * CHECK_INTERVAL)
    assert (is_gated(world), part.waiting) == (True, 1)
    assert (await world.store.read(ref("barrier/later"))).waiting == 1
    world.handle("barrier/later").arrive("x")
    await world.show(part, "barrier/later")
    await world.wait(SOON)
    assert (world.pod("p")["spec"]["schedulingGates"], part.waiting) == ([OTHER_GATE], 0)
    part._observe_wait.assert_called_once_with(pytest.approx(2 * CHECK_INTERVAL + SOON, abs=0.1))


@pytest.mark.parametrize("kind", ["barrier", "waitgroup", "gate", "once"])
@pytest.mark.parametrize("run", ["", "r1"])
async def test_a_snapshot_of_any_kind_of_latch_wakes_the_pods_of_its_run(world, kind, run):
    part, name = started(world), f"{kind}/x"
    world.handle(name).define(*[1] * (kind == "barrier"), keyed=bool(run))
    latch = world.handle(f"{name}/{run}" if run else name)
    if kind == "waitgroup":
        latch.add("a")
    await world.show(part, name)
    await gated(world, **{f"wait_{kind}": "x"}, **{"run": run} if run else {})
    if run:
        await gated(world, "other", **{f"wait_{kind}": "x"}, run="r2")
    assert is_gated(world)
    opens = {"barrier": "arrive", "waitgroup": "done"}
    if kind in opens:
        getattr(latch, opens[kind])("a")
    elif kind == "gate":
        latch.open()
    else:
        latch.begin(timeout=0).complete()
    await world.show(part, name)
    await world.wait(SOON)
    assert (is_gated(world), part.waiting) == (False, bool(run))


async def test_a_snapshot_without_news_or_of_another_object_costs_no_call(world):
    part = started(world)
    await world.show(part, B)
    await gated(world, wait_barrier="b")
    world.handle("barrier/other").define(1)
    snapshots = {ref(name): world.handle(name).status() for name in (B, "barrier/other", M)}
    flows = world.store.flows
    for key, status in snapshots.items():
        part.note(key, status)
    world.change_pod("p", {"metadata": {"labels": {"team": "a"}}})
    await world.wait(CHECK_INTERVAL - 1)
    assert world.store.flows == flows


async def test_an_object_that_is_made_anew_in_the_same_phase_wakes_its_pods(world):
    part = started(world)
    world.handle(B).arrive("x")
    await world.show(part, B)
    world.handle(B).delete()
    await world.show(part, B)
    await gated(world, wait_barrier="b")
    assert is_gated(world)
    world.handle(B).define(1)
    world.handle(B).arrive("x")
    await world.show(part, B)
    assert not is_gated(world)


@pytest.mark.parametrize("is_older", [False, True], ids=["created afterwards", "created before"])
async def test_a_cycle_counts_only_for_pods_that_existed_when_it_opened(world, is_older):
    part, barrier = started(world), world.handle("barrier/c")
    barrier.define(1, cyclic=True)
    await world.wait(1)
    barrier.arrive("x")
    await world.show(part, "barrier/c")
    await world.wait(1)
    await gated(
        world, "p", {"metadata": {"creationTimestamp": rfc3339(START * 1000)}} if is_older else {}, wait_barrier="c"
    )
    assert is_gated(world) != is_older
    barrier.arrive("y")
    await world.show(part, "barrier/c")
    assert not is_gated(world)


@pytest.mark.parametrize("is_created_first", [True, False])
async def test_a_new_leader_schedules_the_pods_that_it_finds(world, is_created_first):
    if is_created_first:
        await gated(world, wait_barrier="b", acquire_mutex="m")
    part = started(world)
    await world.wait()
    await world.stop()
    if not is_created_first:
        await gated(world, wait_barrier="b", acquire_mutex="m")
    world.handle(B).arrive("x")
    world.start(part)
    await world.wait(SOON)
    assert (is_gated(world), world.holders(M)) == (False, ["p"])


@pytest.mark.parametrize("watched", [True, False], ids=["seen", "not seen yet"])
async def test_a_later_pod_of_the_same_name_waits_for_its_own_objects(world, watched):
    part = started(world)
    await gated(world, wait_barrier="b")
    await gated(world, uid="uid-later", wait_barrier="other", watched=watched)
    world.handle(B).arrive("x")
    await world.show(part, B)
    await world.wait(SOON)
    assert (is_gated(world), world.cache.pod(pod_key("p")).uid, world.retries()) == (True, "uid-later", [])


@pytest.mark.parametrize("verdict", ["arrive", "fail"])
@pytest.mark.parametrize("change", ["replaced", "removed", "removed, not seen yet", "failed"])
async def test_a_pod_that_goes_during_its_check_is_left_alone(world, verdict, change):
    def go(flow):
        if flow.__name__ == "latch":
            world.store.before_flow = lambda _: None
            if change == "replaced":
                world.add_pod("p", TWO_GATES, uid="uid-later", phase="Pending", wait_barrier="other")
            elif change == "failed":
                world.change_pod("p", {"status": {"phase": "Failed"}, "spec": {"schedulingGates": []}})
            else:
                world.remove_pod("p", watched=change == "removed")

    part = started(world)
    await gated(world, wait_barrier="b")
    getattr(world.handle(B), verdict)("x")
    world.store.before_flow = go
    await world.show(part, B)
    await world.wait(SOON)
    assert (world.api.calls, world.retries()) == (["patch Pod"] * ("not seen" in change), [])


async def test_a_gate_that_another_controller_adds_or_removes_meanwhile_stays_so(world):
    part = started(world)
    await gated(world, "p", TWO_GATES, wait_barrier="b")
    world.change_pod("p", {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}]}}, watched=False)
    world.handle(B).arrive("x")
    world.api.has_watch = False
    await world.show(part, B)
    await world.wait(SOON)
    assert (world.pod("p")["spec"]["schedulingGates"], part.waiting) == ([], 0)


@pytest.mark.parametrize(
    "patch", [DELETING, {"status": {"phase": "Failed"}}, {"spec": {"schedulingGates": [OTHER_GATE]}}]
)
async def test_only_living_pods_with_the_gate_wait(world, patch):
    part = started(world)
    await gated(world, "p", patch, wait_barrier="b")
    await gated(world, "invalid", wait_barrier="b", acquire_mutex="m", ttl="soon")
    assert (part.waiting, world.store.flows) == (0, 0)


@pytest.mark.parametrize("policy,phase", [("Never", "Failed"), ("OnFailure", "Failed"), ("Always", "Pending")])
async def test_a_failed_wait_fails_a_pod_that_can_fail_and_schedules_none(world, policy, phase):
    started(world)
    world.handle(B).fail("by hand")
    world.api.has_watch = False
    await gated(world, "p", {"spec": {"restartPolicy": policy}}, wait_barrier="b")
    await world.wait(2 * CHECK_INTERVAL)
    (message,) = told(world)
    assert message.startswith("WaitFailed: barrier/b has failed: by hand")
    status = world.pod("p")["status"]
    assert (status["phase"], is_gated(world), len(world.api.calls)) == (phase, True, phase == "Failed")
    if phase == "Failed":
        why = {"reason": "WaitFailed", "message": world.recorder[0].message}
        condition = {"type": "PodScheduled", "status": "False", "lastTransitionTime": rfc3339(START * 1000), **why}
        assert status == {"phase": "Failed", "conditions": [condition], **why}


async def test_a_failed_wait_does_not_fail_a_later_pod_that_was_not_seen_yet(world):
    part = started(world)
    await gated(world, wait_barrier="b")
    await gated(world, uid="uid-later", wait_barrier="other", watched=False)
    world.handle(B).fail("by hand")
    await world.show(part, B)
    assert world.pod("p")["status"]["phase"] == "Pending"


@pytest.mark.parametrize(
    "owner,phase", [("CronJob", "Failed"), ("Job", "Pending"), ("gone", "Pending"), ("", "Pending")]
)
async def test_a_timeout_is_reported_on_time_and_fails_only_the_pod_of_a_cron_job(world, owner, phase):
    started(world)
    world.handle("barrier/keyed").define(1, keyed=True)
    if owner.endswith("Job"):
        owners = [{"kind": "CronJob", "name": "nightly"}] * (owner == "CronJob")
        world.api.put(ObjectRef("Job", "etl", "load"), {"metadata": {"ownerReferences": owners}})
    await gated(world, "p", OF_JOB if owner else {}, wait_barrier="keyed", wait_timeout="10s", run="r1")
    await world.wait(9.4)
    assert told(world) == []
    await world.wait(0.2)
    assert told(world) == ["WaitTimedOut: has waited 10s for barrier/keyed/r1, which has not opened"]
    status = world.pod("p")["status"]
    assert (status["phase"], is_gated(world), "get Job" in world.api.calls) == (phase, True, bool(owner))
    assert phase == "Pending" or (status["reason"], status["message"]) == world.recorder[0][2:]


# ---- permits


async def test_the_gate_stays_until_the_pod_has_its_permits(world):
    part = started(world)
    rival_holds(world)
    await gated(world, acquire_mutex="m", ttl="45s", priority="7")
    await world.wait(20 * 60)
    (waiter,) = world.handle(M).status().waiters
    assert (is_gated(world), waiter.holder, waiter.pod, waiter.priority, told(world)) == (True, "p", "p", 7, [])
    world.handle(M).release("rival")
    await nudge(world, part, namespace="warehouse")
    await nudge(world, part, "uid-unknown")
    assert is_gated(world)
    await nudge(world, part)
    lease = world.handle(M).status().first
    assert (is_gated(world), lease.holder, lease.uid, lease.ttl_ms, lease.hold) == (False, "p", "uid-p", 45_000, False)


async def test_a_lost_message_is_made_up_for(world):
    part = started(world)
    rival_holds(world)
    await gated(world, acquire_mutex="m")
    world.handle(M).release("rival")
    part.permits.look_at_all()
    await world.wait(SOON)
    assert not is_gated(world)


async def test_a_pod_asks_only_after_its_waits_and_other_gates(world):
    part = started(world)
    await gated(world, "p", TWO_GATES, wait_barrier="b", acquire_mutex="m")
    await gated(world, "q", wait_barrier="closed", acquire_mutex="m")
    await nudge(world, part, "uid-q")
    world.change_pod("q", ON_NODE)
    world.handle(B).arrive("x")
    await world.show(part, B)
    await world.wait(SOON)
    flows = world.store.flows
    await world.wait(HEARTBEAT + 1)
    assert (world.holders(M), is_gated(world), world.store.flows) == ([], True, flows)
    world.change_pod("p", {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}]}})
    await world.wait(SOON)
    assert (world.holders(M), world.waiters(M), is_gated(world), is_gated(world, "q")) == (["p"], [], False, True)


async def test_pods_ask_in_the_order_of_their_creation_and_share_heartbeats(world, monkeypatch):
    monkeypatch.setattr(parked_requests, "HEARTBEATS_AT_ONCE", 2)
    monkeypatch.setattr(parked_requests, "CALLS_AT_ONCE", 2)
    world.api._versions = iter(range(8, 1_000))
    for name in "dcb":
        world.add_pod(name, TWO_GATES, phase="Pending", wait_mode="schedule", acquire_mutex="m")
    for name in "bcd":
        world.change_pod(name, {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}]}})
    await gated(world, "a", {"metadata": {"creationTimestamp": rfc3339(START * 1000 - 1_000)}}, acquire_mutex="m")
    started(world)
    rival_holds(world)
    await world.wait(SOON)
    assert world.waiters(M) == list("abcd")
    flows = world.store.flows
    await world.wait(HEARTBEAT)
    assert world.store.flows == flows + 2
    for name in "abc":
        world.remove_pod(name)
    await world.wait(SOON)
    assert world.waiters(M) == ["d"]


@pytest.mark.parametrize("has_grant", [False, True])
@pytest.mark.parametrize("end", ["removed", "terminating", "failed", "replaced"])
async def test_a_pod_that_ends_gives_back_its_place_or_its_grant(world, end, has_grant):
    part = started(world)
    if not has_grant:
        rival_holds(world)
    await gated(world, acquire_mutex="m")
    if end == "replaced":
        world.add_pod("p", uid="uid-later")
    elif end == "terminating":
        world.change_pod("p", DELETING)
    else:
        (world.remove_pod if end == "removed" else world.end_pod)("p")
    await world.wait(SOON)
    assert (world.holders(M), world.waiters(M)) == (["rival"] * (not has_grant), [])
    assert not (part.permits._parked_pods)
    assert not (part.permits._left)
    assert not (part.permits._asks_in)


@pytest.mark.parametrize("how", ["continues the lease", "runs"])
async def test_a_grant_is_renewed_until_the_pod_takes_over_and_is_never_taken_back_then(world, how):
    part = started(world)
    await gated(world, acquire_mutex="m", ttl="15s")
    await world.wait(50)
    assert world.holders(M) == ["p"]
    if how == "runs":
        world.change_pod("p", {"status": {"phase": "Running"}})
    else:
        world.hold(M, "p", ttl_ms=15_000)
    await world.wait(5.5)
    flows = world.store.flows
    await nudge(world, part)
    assert world.holders(M) == ["p"]
    await world.wait(15)
    assert (world.holders(M), world.store.flows, told(world)) == ([], flows, [])


async def test_a_pod_whose_holder_has_the_permits_already_is_scheduled_and_joins_only_when_it_runs(world):
    started(world)
    holder = job_holder("load", "uid-load")
    world.hold(M, holder, pod="first", is_hold=True)
    await gated(world, "p", OF_JOB, acquire_mutex="m", hold_until="job")
    await world.wait(TOGETHER + SOON)
    members = {user.uid for user in world.handle(M).status().first.users}
    assert (is_gated(world), members) == (False, {"uid-first"})


@pytest.mark.parametrize(
    "annotations,name,holder",
    [
        ({"hold_until": "job"}, M, job_holder("load", "uid-load")),
        ({"holder": "$(POD_NAME)-$(POD_UID)"}, M, "p-uid-p"),
        ({"acquire_namespace": "warehouse"}, SHARED, "@etl/p"),
        ({"wait_mode": " schedule "}, M, "p"),
    ],
)
async def test_the_request_is_that_of_the_pods_own_acquire_container(world, annotations, name, holder):
    started(world)
    await gated(world, "p", OF_JOB, acquire_mutex="m", **annotations)
    lease = world.handle(name).status().first
    assert (lease.holder, is_gated(world)) == (holder, False)


@pytest.mark.parametrize("more", [{"wait_mode": "init"}, {"phase": "Running"}, {"hold_until": "job"}])
async def test_the_controller_asks_for_no_other_pod(world, more):
    started(world)
    await gated(world, acquire_mutex="m", **more)
    assert (world.holders(M), is_gated(world)) == ([], True)


async def test_a_second_pod_of_a_waiting_holder_asks_again_soon(world):
    started(world)
    rival_holds(world)
    for name in ("first", "p"):
        await gated(world, name, acquire_mutex="m", holder="both")
    assert is_gated(world)
    world.remove_pod("first")
    await world.wait(SAME_HOLDER)
    assert [waiter.pod for waiter in world.handle(M).status().waiters] == ["p"]


async def test_an_uninvited_pod_is_told_and_asks_once_it_is_invited(world):
    started(world)
    world.add_namespace("warehouse")
    await gated(world, acquire_mutex="m", acquire_namespace="warehouse")
    await world.wait(3 * TOGETHER)
    (message,) = told(world)
    assert message.startswith("AcquireFailed: cannot acquire mutex/m: namespace warehouse is not shared with etl")
    assert (world.holders(SHARED), is_gated(world)) == ([], True)
    world.add_namespace("warehouse", "etl")
    await world.wait(TOGETHER)
    assert not is_gated(world)


@pytest.mark.parametrize("state", ["never invited", "queued", "granted"])
async def test_the_end_of_an_uninvited_pod_cancels_only_what_was_asked_for_it(world, state):
    started(world)
    if state == "queued":
        rival_holds(world, SHARED)
    if state == "never invited":
        world.add_namespace("warehouse")
    await gated(world, acquire_mutex="m", acquire_namespace="warehouse")
    world.add_namespace("warehouse")
    flows = world.store.flows
    world.remove_pod("p")
    await world.wait(SOON)
    assert world.store.flows - flows == (state != "never invited")
    assert "@etl/p" not in world.holders(SHARED) + world.waiters(SHARED)


async def test_a_refusal_is_reported_and_the_pod_asks_again_later(world):
    started(world)
    world.handle("semaphore/s").define(1)
    await gated(world, acquire_semaphore="s", permits="2")
    (message,) = told(world)
    assert message.startswith("AcquireFailed: cannot acquire semaphore/s: semaphore/s has 1 permit")
    world.handle("semaphore/s").define(2)
    await world.wait(REFUSED - 1)
    assert is_gated(world)
    await world.wait(1)
    assert not is_gated(world)


async def test_a_superseded_pod_is_scheduled_without_permits_so_that_it_can_exit(world):
    started(world)
    world.handle(M).define(on_conflict="KeepNewest")
    world.hold(M, "newer", job=JobStamp("newer", 2_000))
    await gated(world, "p", stamped("older", 1_000), acquire_mutex="m")
    flows = world.store.flows
    await world.wait(2 * HEARTBEAT)
    assert (is_gated(world), world.holders(M), world.waiters(M), world.store.flows) == (False, ["newer"], [], flows)


async def test_an_old_job_that_is_approved_hours_after_a_newer_one_has_used_the_key_gets_no_permit(world):
    started(world)
    production = "mutex/env/production"
    world.handle("mutex/env").define(on_conflict="KeepNewest", keyed=True)
    await gated(world, "p", stamped("older", 1_000), wait_barrier="b", acquire_mutex="env/production")
    world.hold(production, "newer", job=JobStamp("newer", 2_000))
    world.handle(production).unlock("newer")
    await world.wait(2 * 3_600)
    world.handle(B).arrive("approval")
    await world.wait(2 * HEARTBEAT)
    assert (is_gated(world), world.holders(production)) == (False, [])


async def test_a_pod_that_is_refused_at_the_limit_of_keys_is_told_of_key_ttl(world):
    started(world)
    world.handle("mutex/env").define(on_conflict="KeepNewest", keyed=True)
    world.redis.zadd("konductor:{etl}:mutex:env:keys", dict.fromkeys(map(str, range(10_000)), float("inf")))
    await gated(world, acquire_mutex="env/new")
    (notice,) = told(world)
    assert notice.startswith("AcquireFailed: ")
    assert "keyTTL" in notice


@pytest.mark.parametrize("loss", ["all data", "its place"])
async def test_a_request_that_redis_has_lost_is_made_again(world, loss):
    part = started(world)
    rival_holds(world)
    world.handle(B).arrive("x")
    await gated(world, wait_barrier="b", acquire_mutex="m")
    if loss == "all data":
        world.redis.flushall()
    else:
        await world.stop()
        world.handle(B).reset()
        world.handle(M).delete()
        world.start(part)
    world.handle(M).define()
    rival_holds(world)
    await world.wait(HEARTBEAT + SOON)
    assert (world.waiters(M), is_gated(world)) == (["p"], True)


@pytest.mark.parametrize("during", ["ask", "heartbeat"])
async def test_an_outage_delays_the_request_and_is_not_reported_on_the_pod(world, during):
    def fail(flow):
        world.store.is_down = flow.__name__ == during and world.now < 1

    started(world)
    world.store.before_flow = fail
    await gated(world, acquire_mutex="m")
    assert is_gated(world)
    await world.wait(2)
    assert (is_gated(world), told(world)) == (False, [])


async def test_a_pod_waits_on_after_its_acquire_timeout(world):
    started(world)
    rival_holds(world)
    await gated(world, acquire_mutex="m", acquire_timeout="30s")
    await world.wait(29)
    assert told(world) == []
    await world.wait(3 * HEARTBEAT)
    assert (told(world), is_gated(world)) == (["AcquireTimedOut: has waited 30s for mutex/m, and waits on"], True)


@pytest.mark.parametrize("timeout,seconds", [("10s", 10), ("1m30s", 90)])
async def test_a_pod_that_is_not_scheduled_in_time_gives_its_permits_back(world, timeout, seconds):
    started(world)
    await gated(world, acquire_mutex="m", schedule_timeout=timeout)
    warnings = [f"NotScheduled: holds mutex/m and is not scheduled: after {timeout} the permits go to others"]
    for moment, is_held in ((min(seconds, 60) - 0.1, True), (60.2, seconds > 60), (seconds - 0.1, True)):
        if moment <= seconds:
            await world.wait(max(0, moment - world.now))
            assert (bool(world.holders(M)), told(world)) == (is_held, warnings * (moment > 60))
    await world.wait(0.3)
    returned = f"PermitsReturned: was not scheduled within {timeout}: mutex/m went to others; it queues when it starts"
    assert (world.holders(M), told(world)[-1]) == ([], returned)
    flows = world.store.flows
    await world.wait(2 * HEARTBEAT)
    assert world.store.flows == flows


@pytest.mark.parametrize(
    "sign,keeps",
    [
        ("none", False),
        ("sandbox", True),
        ("pull", True),
        ("image on the node", True),
        ("pull of another pod", False),
        ("API away", False),
    ],
)
async def test_a_scheduled_pod_keeps_its_permits_only_if_its_node_begins_to_start_it(world, sign, keeps):
    started(world)
    await gated(world, acquire_mutex="m", start_timeout="30s")
    world.change_pod("p", ON_NODE)
    if sign == "sandbox":
        world.change_pod("p", {"status": {"conditions": [{"type": "PodReadyToStartContainers", "status": "True"}]}})
    elif sign != "none":
        about = {"uid": "uid-other" if "another" in sign else "uid-p"}
        reason = "Pulled" if sign == "image on the node" else "Pulling"
        world.api.put(ObjectRef("Event", "etl", "e"), {"involvedObject": about, "reason": reason})
    world.api.is_down = sign == "API away"
    await world.wait(29.9)
    assert world.holders(M) == ["p"]
    await world.wait(0.3)
    assert world.holders(M) == ["p"] * keeps
    await world.wait(20 * 60)
    returned = (
        "PermitsReturned: has no container on node node-1 after 30s (konductor.io/start-timeout), perhaps for want of "
        "a volume or a network: mutex/m went to others; it queues when it starts"
    )
    assert (world.holders(M), told(world)) == (["p"] * keeps, [returned] * (not keeps))
    assert world.api.calls.count("list Event") == (sign != "sandbox")


async def test_a_scheduled_pod_gives_its_permits_back_when_its_own_node_fails(world):
    started(world)
    await gated(world, acquire_mutex="m")
    world.change_pod("p", ON_NODE)
    await world.wait(SOON)
    flows = world.store.flows
    world.nodes.put("node-2", SimpleNamespace(key="node-2"))
    await world.wait(SOON)
    assert (world.holders(M), world.store.flows) == (["p"], flows)
    world.nodes.put("node-1", SimpleNamespace(key="node-1"))
    await world.wait(SOON)
    returned = (
        "PermitsReturned: is on node node-1, which is not ready: mutex/m went to others; it queues when it starts"
    )
    assert (world.holders(M), told(world)) == ([], [returned])


# ---- late replies


@pytest.mark.parametrize("call", ["gate", "failure", "conflict"])
async def test_a_late_reply_does_not_bring_back_a_pod_whose_deletion_the_watch_has_reported(world, monkeypatch, call):
    async def answer_late(verb, *arguments, **options):
        if (verb, call) == ("patch", "conflict"):
            world.change_pod("p", {}, watched=False)
        reply = await answer(verb, *arguments, **options)
        world.remove_pod("p")
        return reply

    answer = world.api._call
    monkeypatch.setattr(world.api, "_call", answer_late)
    started(world)
    if call == "failure":
        world.handle(B).fail("by hand")
    else:
        world.handle(B).arrive("x")
    seen = []
    world.cache.pods.event_handlers.append(lambda _key, _before, after: seen.append(after is not None))
    await gated(world, wait_barrier="b")
    assert seen[seen.index(False) :] == [False]


# ---- several pods and waits


async def test_each_waiting_pod_is_listed_by_its_name(world):
    started(world)
    for name in "pq":
        await gated(world, name, wait_barrier="b")
    assert sorted(waiter.pod for waiter in world.handle(B).status().waiters) == ["p", "q"]


async def test_a_timeout_between_two_checks_is_reported_on_time(world):
    started(world)
    await gated(world, wait_barrier="b", wait_timeout=f"{CHECK_INTERVAL + 1:g}s")
    await world.wait(CHECK_INTERVAL + 1)
    assert [message.partition(":")[0] for message in told(world)] == ["WaitTimedOut"]


async def test_an_earlier_cycle_of_one_barrier_is_not_judged_by_the_cycles_of_another(world):
    started(world)
    world.handle(B).arrive("x")
    cyclic = world.handle("barrier/cyclic")
    cyclic.define(1, cyclic=True)
    for arrival in "xyz":
        cyclic.arrive(arrival)
    await world.wait(5)
    await gated(world, wait_barrier="b, cyclic")
    assert is_gated(world)


@pytest.mark.parametrize("is_hold", [True, False])
async def test_a_request_says_if_it_is_for_a_hold_and_competes_as_its_pod_without_a_stamp(world, monkeypatch, is_hold):
    monkeypatch.setattr(parked, "request_for", request_for := Mock(wraps=parked.request_for))
    started(world)
    await gated(world, "p", OF_JOB, acquire_mutex="m", **({"hold_until": "job"} if is_hold else {}))
    terms = request_for.call_args.kwargs
    assert (terms["is_hold"], terms["job"]) == (is_hold, JobStamp("uid-p", is_final=True))


async def test_a_pod_that_goes_between_a_conflict_and_the_next_look_is_forgotten(world):
    def change_then_remove(verb):
        if verb == "patch":
            world.change_pod("p", {}, watched=False)
        else:
            world.remove_pod("p", watched=False)

    part = started(world)
    world.handle(B).arrive("x")
    world.api.before_call = change_then_remove
    await gated(world, wait_barrier="b")
    assert (part.waiting, world.retries()) == (0, [])


async def test_pods_that_end_together_all_give_back_their_key_and_their_places(world):
    started(world)
    world.handle("mutex/keyed").define(keyed=True)
    for name in "pqr":
        await gated(world, name, acquire_mutex="keyed/a")
    assert (world.holders("mutex/keyed/a"), world.waiters("mutex/keyed/a")) == (["p"], ["q", "r"])
    for name in "pq":
        world.remove_pod(name)
    await world.wait(SOON)
    assert (world.holders("mutex/keyed/a"), world.waiters("mutex/keyed/a")) == (["r"], [])
