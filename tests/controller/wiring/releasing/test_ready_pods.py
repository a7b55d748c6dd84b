"""Pods with `early-release: ready` hold until their first readiness, and never again."""

import pytest

from konductor_core.controller.pods.holding.lease_audit import BOUND_INTERVAL_S
from konductor_core.controller.pods.releasing.reclaim import SWEEP_INTERVAL
from konductor_core.explain.past.lease_history import read_lease_history
from konductor_core.kube_client import Forbidden
from tests.controller.wiring.bound import (
    EXITED,
    READY,
    RUNNING,
    UNREADY,
    S,
    add_replicas,
    change,
    events,
    leading,
    settle,
)
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets, lose_data  # noqa: F401 - a fixture
from tests.controller.wiring.world import DELETING, ref

pytestmark = pytest.mark.skipping_loop

REBOOTED = {"status": {"phase": "Pending", "conditions": [], "containerStatuses": []}}


def is_recorded(world, name):
    return "grant.konductor.io/released" in world.pod(name)["metadata"]["annotations"]


def assert_left_alone(world):
    assert (world.deleted(), "LeaseLost" in events(world)) == ([], False)


async def test_the_next_pod_starts_when_the_holder_is_ready_and_the_record_comes_first(world):
    replica, recorded = await leading(world), []
    await add_replicas(world, "a", "b", "c")
    await world.wait(600)
    assert (world.holders(M), is_gated(world, "b")) == (["a"], True)
    world.store.before_flow = lambda flow: "release_early" in flow.__name__ and recorded.append(is_recorded(world, "a"))
    await change(world, replica, "a", READY)
    assert (world.holders(M), is_gated(world, "b"), is_gated(world, "c"), recorded) == (["b"], False, True, [True])
    ends = [(event.holder, event.detail) for event in world.handle(M).events() if event.type == "released"]
    assert ends == [("a", "its pod is ready")]


async def test_each_of_two_holders_releases_all_its_own_locks(world):
    replica = await leading(world, S, slots=["x", "y"])
    await replica.apply(M, keyed=True)
    for name in "abc":
        await add_replicas(world, name, acquire_semaphore="s", acquire_mutex=f"m/{name}")
    await change(world, replica, "b", READY, lock=S)
    assert [world.holders(lock) for lock in (S, f"{M}/a", f"{M}/b")] == [["a", "c"], ["a"], []]


async def test_a_moment_of_readiness_counts(world):
    replica = await leading(world)
    await add_replicas(world, "a", "b")
    await change(world, replica, "a", READY, UNREADY)
    assert world.holders(M) == ["b"]


async def test_a_standby_records_the_readiness_while_redis_is_down(world):
    replica = await leading(world)
    await add_replicas(world, "a", "b")
    await settle(replica)
    await world.stop()
    world.store.is_down = True
    await replica.stand_by()
    for patch in (READY, UNREADY):
        world.change_pod("a", patch)
        await world.wait(SOON)
    assert (is_recorded(world, "a"), world.holders(M)) == (True, ["a"])
    await world.stop()
    world.store.is_down = False
    await settle(await Replica(world).lead())
    assert (world.holders(M), is_gated(world, "b")) == (["b"], False)


@pytest.mark.parametrize("state", [READY, UNREADY, REBOOTED], ids=["ready", "unready", "rebooted"])
@pytest.mark.parametrize("event", ["nothing", "new leader", "data loss"])
async def test_a_pod_that_has_been_ready_never_holds_again_and_is_never_stopped(world, state, event):
    replica = await leading(world)
    await add_replicas(world, "a", "b", "c")
    await change(world, replica, "a", READY)
    await change(world, replica, "b", RUNNING)
    await change(world, replica, "a", state)
    if event == "new leader":
        await world.stop()
        replica = await Replica(world).lead()
    elif event == "data loss":
        await lose_data(world)
    assert world.holders(M) == ["b"]
    await replica.reconnect()
    await world.wait(BOUND_INTERVAL_S)
    assert (world.holders(M), is_gated(world, "c")) == (["b"], True)
    assert_left_alone(world)


@pytest.mark.parametrize("host", ["etl", "warehouse"])
@pytest.mark.parametrize("key", ["", "/eu"])
async def test_an_outdated_status_does_not_restore_a_released_lock(world, host, key):
    lock, seen = f"{host}:{M}", set()
    replica = await leading(world, lock, keyed=bool(key))
    await add_replicas(world, "a", acquire_mutex=f"m{key}", acquire_namespace=host)
    await settle(replica, lock)
    world.api.refusals["patch Mutex"] = Forbidden("the status stays", 403)
    await change(world, replica, "a", READY, lock=lock)
    assert "uid-a" in str(world.cache.resource(ref(lock)).status)
    world.store.before_flow = lambda _: seen.update(world.redis.keys("*:lease:*"))
    await lose_data(world, host)
    assert (seen, world.handle(lock).status().name) == (set(), "m")


async def test_a_pod_that_became_ready_without_a_controller_is_not_stopped_for_max_hold(world):
    replica = await leading(world, maxHold="1m")
    await add_replicas(world, "a")
    await settle(replica)
    await world.stop()
    world.change_pod("a", READY)
    await world.wait(120)
    world.api.refusals["patch Pod"] = Forbidden("not yet", 403)
    await settle(await replica.lead())
    assert world.holders(M) == ["a"]
    assert "MaxHoldExceeded" not in {body["reason"] for body in world.events() if "uid-a" in str(body)}
    assert_left_alone(world)


async def test_max_hold_stops_a_pod_that_is_not_ready(world):
    replica = await leading(world, maxHold="1m")
    await add_replicas(world, "a")
    await world.wait(61)
    await settle(replica)
    assert (world.deleted(), world.holders(M)) == (["uid-a"], ["a"])


async def test_a_pod_that_is_deleted_before_it_is_ready_holds_until_it_has_ended(world):
    replica = await leading(world)
    await add_replicas(world, "a", "b")
    await change(world, replica, "a", DELETING, READY)
    assert (world.holders(M), is_recorded(world, "a")) == (["a"], False)
    await change(world, replica, "a", EXITED)
    assert world.holders(M) == ["b"]


async def test_a_refused_record_releases_nothing_and_is_reported(world):
    replica = await leading(world)
    await add_replicas(world, "a", "b")
    world.api.refusals["patch Pod"] = Forbidden("annotations are frozen", 403)
    await change(world, replica, "a", READY)
    assert (world.holders(M), "are frozen" in events(world)["ReleaseRefused"]) == (["a"], True)
    world.api.refusals.clear()
    await world.wait(10)
    assert world.holders(M) == ["b"]


async def test_a_later_lease_of_the_same_pod_stays(world):
    replica = await leading(world)
    await add_replicas(world, "a")
    await change(world, replica, "a", READY)
    world.hold(M, "a")
    await settle(replica)
    await world.wait(2 * SWEEP_INTERVAL)
    assert world.holders(M) == ["a"]


async def test_a_later_pod_of_the_same_name_holds_until_its_own_readiness(world):
    replica = await leading(world)
    await add_replicas(world, "a")
    await change(world, replica, "a", READY)
    await add_replicas(world, "a", uid="second")
    await settle(replica)
    await world.wait(4 * SWEEP_INTERVAL)
    assert [lease.uid for lease in world.handle(M).status().holders] == ["second"]
    await change(world, replica, "a", READY)
    assert world.holders(M) == []


async def test_readiness_releases_nothing_without_the_annotation(world):
    replica = await leading(world)
    await add_replicas(world, "a", early_release="false", sidecar="false")
    await change(world, replica, "a", READY)
    assert (world.holders(M), is_recorded(world, "a")) == (["a"], False)


async def test_a_start_counts_against_a_rate_limit_after_the_readiness_and_after_data_loss(world):
    replica = await leading(world, S, permits=1, window="10m")
    await add_replicas(world, "a", "b", acquire_semaphore="s")
    await change(world, replica, "a", READY, lock=S)
    await lose_data(world)
    await world.wait(60)
    await settle(replica, S)
    assert (world.handle(S).status().in_use, is_gated(world, "b")) == (1, True)


async def test_the_history_shows_a_success_although_the_pod_fails_later_and_another_takes_its_name(world):
    replica = await leading(world)
    await add_replicas(world, "a")
    await change(world, replica, "a", READY)
    await change(world, replica, "a", UNREADY, EXITED)
    await add_replicas(world, "a", uid="second")
    await world.wait(5)
    history = await world.store.run(read_lease_history(ref(M), None))
    assert [history.result_of(lease).state for lease in history.leases] == ["succeeded", ""]


async def test_a_loss_before_the_readiness_does_not_stop_the_pod_after_a_reboot(world):
    replica = await leading(world)
    await add_replicas(world, "a", on_lost="continue")
    await settle(replica)
    world.handle(M).force_release("a")
    await settle(replica)
    await change(world, replica, "a", READY)
    await change(world, replica, "a", REBOOTED)
    assert (world.deleted(), "LeaseLost" in events(world)) == ([], True)


async def test_a_release_during_an_audit_is_no_loss(world):
    def release_without_a_trace(flow):
        if flow.__name__ == "lease_of":
            world.change_pod("a", {"metadata": {"annotations": {"grant.konductor.io/released": "ready"}}})
            world.redis.delete(*world.redis.keys("konductor:{etl}:*mutex*"))
            world.handle(M).define()

    replica = await leading(world)
    await add_replicas(world, "a")
    world.store.before_flow = release_without_a_trace
    await replica.reconnect()
    assert is_recorded(world, "a")
    assert_left_alone(world)


async def test_a_program_that_has_joined_the_lease_of_its_pod_keeps_it(world):
    replica = await leading(world)
    await add_replicas(world, "a", "b")
    world.hold(M, "a", client="program")
    await change(world, replica, "a", READY)
    await world.wait(BOUND_INTERVAL_S + SWEEP_INTERVAL)
    (lease,) = world.handle(M).status().holders
    assert (lease.holder, is_recorded(world, "a"), is_gated(world, "b")) == ("a", True, True)
    assert_left_alone(world)
