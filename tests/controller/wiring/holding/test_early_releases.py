"""The controller records a pod's own release on the pod, and then neither stops the pod nor restores its lease."""

import pytest

from konductor_core import NotFound
from konductor_core.flows.acquisition import permits
from konductor_core.flows.acquisition.leases import ENDED, lost_detail
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.pods.annotations import ACQUIRER, KEEPER
from konductor_core.values.process import Owner
from tests.controller.wiring.bound import GATED, RUNNING
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets, lose_data
from tests.controller.wiring.world import RUNS, containers, ref

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

N = "mutex/n"
POD = Owner("p", "uid-p")
TERMS = {"acquire_mutex": "m, n", "on_lost": "delete-pod"}
LONG = 400
"""Seconds. That is longer than the time between two audits."""


async def with_sidecar(world, *patches):
    world.add_pod("p", *(patches or [RUNNING, containers()]), **TERMS)
    world.hold(f"{M} {N}", "p")


async def without_sidecar(world):
    world.add_pod("p", GATED, phase="Pending", sidecar="false", **TERMS)
    await world.wait(SOON)
    world.change_pod("p", RUNNING)


async def leader_and_pod(world, start_pod):
    replica = await Replica(world).lead()
    for name in (M, N):
        await replica.apply(name)
    await start_pod(world)
    await replica.hear()
    return replica


def release(world, name=N):
    """Release as the library does in the pod."""
    return world.k.driver.run(permits.release(keys_of(ref(name)), "p", by=permits.Releaser(POD, "own")))


def recorded(world):
    annotations = world.pod("p")["metadata"]["annotations"]
    return {name.partition("/")[2]: text for name, text in annotations.items() if "/released-" in name}


def acquirer(restarts):
    statuses = [{"name": KEEPER, "state": RUNS}]
    statuses.append({"name": ACQUIRER, "state": {"terminated": {"exitCode": 0}}, "restartCount": restarts})
    return {"status": {"initContainerStatuses": statuses}}


each_pod = pytest.mark.parametrize("start_pod", [with_sidecar, without_sidecar])


@each_pod
async def test_only_the_released_lock_is_recorded_and_the_other_can_still_be_lost(world, start_pod):
    replica = await leader_and_pod(world, start_pod)
    (lease,) = world.handle(N).status().holders
    release(world)
    await replica.hear()
    assert recorded(world) == {"released-token-2": str(lease.token), "released-restarts-2": "0"}
    assert (world.holders(M), world.deleted()) == (["p"], [])
    world.handle(M).force_release("p")
    await replica.hear()
    assert world.deleted() == ["uid-p"]


@each_pod
@pytest.mark.parametrize("has_leader", [True, False])
async def test_a_release_from_outside_the_pod_is_a_loss(world, start_pod, has_leader):
    replica = await leader_and_pod(world, start_pod)
    if not has_leader:
        await world.stop()
    world.handle(N).release("p")
    await (replica.hear() if has_leader else Replica(world).lead())
    await world.wait(SOON)
    assert world.deleted() == ["uid-p"]


@each_pod
async def test_a_release_by_a_client_that_does_not_say_where_it_runs_stops_no_pod(world, start_pod):
    replica = await leader_and_pod(world, start_pod)
    world.k.driver.run(permits.release(keys_of(ref(N)), "p"))
    await replica.hear()
    assert world.deleted() == []


@each_pod
async def test_a_new_leader_restores_no_released_lease_from_an_old_status(world, start_pod):
    replica = await leader_and_pod(world, start_pod)
    old_resource = world.cache.resource(ref(N))
    assert old_resource.status["holders"]
    release(world)
    await replica.hear()
    await world.stop()
    world.cache.resources.put(ref(N), old_resource)
    world.redis.delete(*world.redis.keys("konductor:{etl}:*"))
    await Replica(world).lead()
    await world.wait(LONG)
    assert (world.holders(M), world.holders(N), world.deleted()) == (["p"], [], [])


@each_pod
async def test_a_release_whose_message_was_missed_is_recorded(world, start_pod):
    replica = await leader_and_pod(world, start_pod)
    release(world)
    await replica.reconnect()
    assert recorded(world)


@each_pod
async def test_a_release_between_the_loss_of_data_and_the_restore_counts(world, start_pod):
    replica = await leader_and_pod(world, start_pod)
    world.redis.delete(*world.redis.keys("konductor:{etl}:*"))
    with pytest.raises(NotFound):
        release(world)
    await world.wait(LONG)
    await replica.reconnect()
    assert (world.holders(M), world.holders(N), world.deleted()) == (["p"], [], [])


@each_pod
async def test_a_reset_that_the_controller_sees_before_the_release_stops_no_pod(world, start_pod):
    replica = await leader_and_pod(world, start_pod)
    release(world)
    world.handle(N).reset()
    await replica.notice(N)
    await world.wait(LONG)
    assert world.deleted() == []


@pytest.mark.parametrize("holder, deleted", [("p", []), ("p/of-the-local-api", ["uid-p"])])
async def test_a_sidecars_report_counts_only_for_another_lease(world, holder, deleted):
    replica = await leader_and_pod(world, with_sidecar)
    release(world)
    world.handle(N).report_lost(holder, 1, lost_detail(ENDED, "uid-p"))
    await replica.hear()
    assert world.deleted() == deleted


async def test_a_release_before_the_kubelet_has_reported_the_start_is_recorded_then(world):
    replica = await leader_and_pod(world, lambda world: with_sidecar(world, {"spec": RUNNING["spec"]}))
    world.change_pod("p", {"status": {"phase": "Pending"}})
    release(world)
    await replica.hear()
    assert not recorded(world)
    world.change_pod("p", RUNNING)
    await world.wait(SOON)
    assert recorded(world)


async def test_after_a_reboot_the_pod_has_the_lock_again_and_can_lose_it(world):
    replica = await leader_and_pod(world, with_sidecar)
    release(world)
    await replica.hear()
    world.hold(N, "p")
    (lease,) = world.handle(N).status().holders
    world.k.as_pod(owner=POD).permits(N).renew("p", lease.token, ends_with_pod=True)
    world.change_pod("p", acquirer(restarts=1))
    await replica.hear()
    world.handle(N).force_release("p")
    await replica.hear()
    assert world.deleted() == ["uid-p"]


async def test_a_restore_keeps_a_scripts_share_apart_from_that_of_a_pod_without_a_sidecar(world):
    replica = await leader_and_pod(world, without_sidecar)
    world.hold(N, "p", client="script-1.7-7-7.app:1.7")
    await replica.hear()
    await lose_data(world)
    (lease,) = world.handle(N).status().holders
    assert sorted(user.client for user in lease.users) == ["", "script-1.7-7-7.app:1.7"]
