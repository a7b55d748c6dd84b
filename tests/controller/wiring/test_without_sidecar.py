"""Pods with `sidecar: "false"` start only on a confirmed grant, and hold until they have ended."""

import pytest

from konductor_core.controller.pods.stopping.start_timeout import RECHECK_INTERVAL_S
from konductor_core.controller.pods.waiting.parked_requests import SAME_HOLDER
from konductor_core.flows.maintenance import reclaiming
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.values.identity import ObjectRef
from konductor_core.values.members import JOB_STAMP, JobStamp
from tests.controller.wiring.bound import (
    EXITED,
    GATED,
    RUNNING,
    S,
    events,
    leading,
    settle,
)
from tests.controller.wiring.gated import ON_NODE, is_gated, rival_holds
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets, lose_data  # noqa: F401 - a fixture
from tests.controller.wiring.world import DELETING, START, merged, ref

pytestmark = pytest.mark.skipping_loop

LOCKS = [({"permits": 2}, S), ({"slots": ["x", "y"]}, S), ({"permits": 2, "keyed": True}, f"{S}/eu/wést")]


async def add(world, name="p", *patches, lock=M, **more):
    kind, _, target = lock.partition("/")
    world.add_pod(name, GATED, *patches, phase="Pending", sidecar="false", **{f"acquire_{kind}": target}, **more)
    await world.wait(SOON)


async def run(world, name="p", *patches, **more):
    await add(world, name, *patches, **more)
    assert not is_gated(world, name)
    world.change_pod(name, RUNNING)


def leases(world, name):
    holders = world.handle(name).status().holders
    return sorted((each.holder, each.uid, each.token, each.since_ms, each.slots, each.expires_ms) for each in holders)


# ---- the start


async def test_the_gate_goes_with_the_tokens_and_slots_of_confirmed_leases(world):
    replica = await leading(world)
    await replica.apply(S, slots=["x", "y"])
    rival_holds(world)
    await add(world, acquire_semaphore="s=2")
    assert (is_gated(world), world.waiters(M)) == (True, ["p"])
    world.handle(M).force_release("rival")
    await settle(replica)
    held = [world.handle(name).status().holders[0] for name in (S, M)]
    assert (is_gated(world), [(lease.pending, lease.expires_ms) for lease in held]) == (False, [(False, None)] * 2)
    annotations = world.pod("p")["metadata"]["annotations"]
    shown = [annotations[f"grant.konductor.io/{name}"] for name in ("token", "token-2", "slot")]
    assert shown == [str(held[0].token), str(held[1].token), "x\ny"]


async def test_a_grant_that_is_lost_before_its_binding_removes_no_gate(world):
    def steal(flow):
        if flow.__name__ == "bind":
            world.handle(M).force_release("p")
            rival_holds(world)

    await leading(world)
    world.store.before_flow = steal
    await add(world)
    await world.wait(SAME_HOLDER)
    assert (is_gated(world), world.holders(M), world.waiters(M)) == (True, ["rival"], ["p"])


async def test_the_lease_of_another_holder_with_the_same_name_removes_no_gate(world):
    await leading(world)
    world.hold(M, "p", pod="", uid="")
    await add(world)
    await world.wait(2 * SAME_HOLDER)
    assert is_gated(world)


async def test_a_new_leader_removes_the_gate_of_a_bound_pod_even_if_its_barrier_has_closed(world):
    replica = await leading(world)
    await replica.apply("barrier/b", expected=1)
    world.handle("barrier/b").arrive("x")
    world.api.is_down = True
    await add(world, wait_barrier="b")
    await world.stop()
    before, world.api.is_down = leases(world, M), False
    world.handle("barrier/b").reset()
    await replica.lead()
    assert (is_gated(world), leases(world, M)) == (False, before)


@pytest.mark.parametrize("waits", [{}, {"wait_for": "job/missing"}], ids=["queued", "before the queue"])
@pytest.mark.parametrize(
    "state, on_lost, is_deleted", [({}, "continue", True), (RUNNING, "continue", False), (RUNNING, "delete-pod", True)]
)
async def test_a_pod_whose_gate_a_user_removes_has_lost_its_lock(world, waits, state, on_lost, is_deleted):
    await leading(world)
    rival_holds(world)
    await add(world, on_lost=on_lost, **waits)
    world.change_pod("p", merged(state, {"spec": {"schedulingGates": []}}))
    await world.wait(SOON)
    assert (bool(world.deleted()), world.holders(M), world.waiters(M)) == (is_deleted, ["rival"], [])
    assert "scheduling gate is removed by hand" in events(world)["LeaseLost"]


async def test_a_start_leaves_its_window_while_the_pod_runs(world):
    replica = await leading(world, S, permits=1, window="10s")
    await run(world, "a", lock=S, on_lost="delete-pod")
    await add(world, "b", lock=S)
    assert is_gated(world, "b")
    await world.wait(10)
    await settle(replica, S)
    assert (is_gated(world, "b"), world.deleted()) == (False, [])


@pytest.mark.parametrize("policy, phase", [("Never", "Failed"), ("Always", "Pending")])
async def test_a_superseded_pod_keeps_its_gate(world, policy, phase):
    await leading(world, onConflict="Skip")
    rival_holds(world)
    await add(world, "p", {"spec": {"restartPolicy": policy}})
    assert (is_gated(world), world.pod("p")["status"]["phase"]) == (True, phase)
    attempt = Attempt.read(merged(world.pod("p"), DELETING))
    assert (attempt.is_superseded, attempt.exit.code) == ((True, 7) if policy == "Never" else (False, 0))


async def test_replace_compares_the_jobs_and_grants_after_the_holder_has_ended(world):
    def of_job(number):
        variable = {"name": JOB_STAMP, "value": str(JobStamp(f"job-{number}", (START - 100 + number) * 1000))}
        return {"spec": {"containers": [{"name": "app", "env": [variable]}]}}

    replica = await leading(world, onConflict="Replace")
    await run(world, "v2", of_job(2))
    await add(world, "v3", of_job(3))
    await add(world, "v1", of_job(1))
    await settle(replica)
    assert (world.deleted(), world.holders(M), world.pod("v1")["status"]["phase"]) == (["uid-v2"], ["v2"], "Failed")
    world.change_pod("v2", EXITED)
    await settle(replica)
    assert not is_gated(world, "v3")


@pytest.mark.parametrize("patch, timeout", [({}, "schedule_timeout"), (ON_NODE, "start_timeout")])
async def test_a_pod_that_does_not_start_is_deleted_only_if_others_wait(world, patch, timeout):
    await leading(world)
    await add(world, **{timeout: "3s"})
    world.change_pod("p", patch)
    await world.wait(2 * RECHECK_INTERVAL_S)
    assert world.deleted() == []
    await add(world, "next")
    await world.wait(RECHECK_INTERVAL_S)
    assert (world.deleted(), world.holders(M)) == (["uid-p"], ["p"])
    assert timeout.replace("_", "-") in events(world)["StartTimedOut"]


@pytest.mark.parametrize("reason, is_progress", [("Pulling", True), ("Pulled", True), ("FailedMount", False)])
async def test_a_slow_pull_is_progress_and_so_is_a_hook_after_the_image_was_found(world, reason, is_progress):
    await leading(world)
    await add(world, start_timeout="3s")
    world.change_pod("p", ON_NODE)
    event = {"metadata": {"namespace": "etl", "name": "e"}, "involvedObject": {"uid": "uid-p"}, "reason": reason}
    world.api.put(ObjectRef("Event", "etl", "e"), event)
    await add(world, "next")
    await world.wait(2 * RECHECK_INTERVAL_S)
    assert world.deleted() == ([] if is_progress else ["uid-p"])


# ---- the end


async def test_neither_time_nor_a_deletion_nor_a_cancellation_ends_the_lease_but_the_kubelets_report_does(world):
    replica = await leading(world, ttl="15s")
    await run(world)
    await world.stop()
    await world.wait(7 * 86_400)
    await replica.lead()
    world.change_pod("p", DELETING)
    await world.store.run(reclaiming.abandon(keys_of(ref(M)), "p", "pod/uid-p"))
    await world.wait(40)
    assert world.holders(M) == ["p"]
    world.change_pod("p", EXITED)
    world.remove_pod("p")
    await world.wait(SOON)
    assert world.holders(M) == []


@pytest.mark.parametrize("grace, kept", [(0, 15), (25, 25)])
@pytest.mark.parametrize("end", ["remove_pod", "end_pod"])
async def test_a_pod_that_ends_without_its_kubelet_holds_for_its_grace_period(world, end, grace, kept):
    await leading(world)
    await run(world, "p", {"spec": {"terminationGracePeriodSeconds": grace}})
    getattr(world, end)("p")
    await world.wait(kept - SOON)
    assert world.holders(M) == ["p"]
    await world.wait(2 * SOON)
    assert world.holders(M) == []


async def test_a_successor_of_the_same_name_waits_for_that_too(world):
    replica = await leading(world)
    await run(world)
    await replica.notice(M)
    await add(world, uid="uid-successor")
    assert world.k.driver.call(world.request(M, "p", uid="uid-with-a-keeper").call("try")).reply[0] == "refused"
    await world.wait(28)
    assert is_gated(world)
    await world.wait(2 * SAME_HOLDER + SOON)
    assert (is_gated(world), leases(world, M)[0][1]) == (False, "uid-successor")


async def test_a_pod_that_vanished_during_data_loss_without_a_controller_does_not_hold_for_ever(world):
    replica = await leading(world)
    await run(world)
    await replica.notice(M)
    await world.stop()
    world.remove_pod("p")
    await lose_data(world, "etl")
    await Replica(world).lead()
    await world.wait(25)
    assert world.holders(M) == ["p"]
    await world.wait(10)
    assert world.holders(M) == []


@pytest.mark.parametrize(
    "start, on_lost, is_deleted", [(run, "delete-pod", True), (run, "continue", False), (add, "continue", True)]
)
async def test_a_lease_that_a_failover_has_lost_is_noticed(world, start, on_lost, is_deleted):
    replica = await leading(world)
    await start(world, on_lost=on_lost)
    meta = keys_of(ref(M)).meta
    world.redis.delete(f"{meta}:leases", f"{meta}:lease:p")
    await replica.reconnect()
    assert (bool(world.deleted()), "LeaseLost" in events(world)) == (is_deleted, True)


# ---- restoring


@pytest.mark.parametrize("spec, lock", LOCKS)
@pytest.mark.parametrize("listed", ["", "a", "ab"])
async def test_leases_return_before_the_next_grant_whatever_the_status_lists(world, spec, lock, listed):
    replica = await leading(world, S, **spec)
    for name in "ab":
        await run(world, name, lock=lock, on_lost="delete-pod")
        if name in listed:
            await replica.notice(S)
    before = leases(world, lock)
    world.redis.delete(*world.redis.keys("konductor:{etl}:*"))
    world.store.before_flow = lambda _: world.queue(lock, "eager", request="eager", pod="", uid="")
    await replica.notice(S)
    assert (leases(world, lock), world.waiters(lock), world.deleted()) == (before, ["eager"], [])


@pytest.mark.parametrize("spec, lock", LOCKS)
@pytest.mark.parametrize("gap", [0, 70])
async def test_a_recreated_resource_has_the_leases_however_late(world, spec, lock, gap):
    replica = await leading(world, S, **spec)
    for name in "ab":
        await run(world, name, lock=lock, on_lost="delete-pod")
    await add(world, "c", lock=lock)
    await replica.notice(S)
    before = leases(world, lock)
    world.api.put(ref(S), None)
    world.cache.resources.put(ref(S), None)
    await settle(replica, S)
    flows = []
    world.store.before_flow = lambda flow: flows.append(flow.__name__)
    await world.wait(gap)
    assert flows.count("ask") < 5, "the waiter does not spin"
    await replica.apply(S, **spec)
    await settle(replica, S)
    assert (leases(world, lock), is_gated(world, "c"), world.deleted()) == (before, True, [])
    await world.stop()
    await world.wait(86_400)
    assert leases(world, lock) == before


async def test_a_lease_returns_whose_gate_is_just_being_removed(world):
    await leading(world)
    world.api.delay = 30
    await add(world)
    await lose_data(world, "etl")
    assert (is_gated(world), world.holders(M)) == (True, ["p"])


async def test_a_lease_that_was_released_by_force_does_not_return(world):
    replica = await leading(world)
    await run(world)
    world.handle(M).force_release("p")
    await replica.notice(M)
    await lose_data(world, "etl")
    assert world.holders(M) == []


@pytest.mark.parametrize(
    "home, token, holders", [("team-b", "7", 1), ("stranger", "7", 0), ("team-b", "9" * 20, 0), ("team-b", "x", 0)]
)
async def test_only_invited_pods_with_readable_annotations_get_a_lease_back(world, home, token, holders):
    replica = Replica(world)
    grants = {"metadata": {"annotations": {"grant.konductor.io/token": token, "grant.konductor.io/since": "1"}}}
    world.add_pod(f"{home}:p", RUNNING, grants, sidecar="false", acquire_mutex="m", acquire_namespace="warehouse")
    await replica.lead()
    await replica.apply(f"warehouse:{M}")
    assert len(world.holders(f"warehouse:{M}")) == holders
