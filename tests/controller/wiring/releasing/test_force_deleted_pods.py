"""A force-deleted pod loses its locks at the same time, whether or not a finalizer keeps its object."""

import pytest

from konductor_core.flows.maintenance import presence
from konductor_core.values.holds import job_holder
from tests.controller.wiring.bound import EXITED, GATED, RUNNING, leading
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets, lose_data
from tests.controller.wiring.waiting.shop import set_job
from tests.controller.wiring.world import DELETING, FORCE_DELETED, OURS, containers, merged

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

GRACE_S = 40
GRACE = {"spec": {"terminationGracePeriodSeconds": GRACE_S}}
PRESENCE_S = presence.PRESENCE_TTL / 1000
KEY = f"{M}/orders"
BOUND_OWNERS = ["no sidecar", "missed renewal", "placeholder"]


@pytest.fixture(params=["removed", "kept by a finalizer"])
def force_delete(world, request):
    def delete(name):
        world.change_pod(name, FORCE_DELETED)
        if request.param == "removed":
            world.remove_pod(name)

    return delete


async def holding_bound_lease(world, owner, lock=M):
    """Return the leader, once the running pod `a` has a lease without a TTL."""
    replica = await leading(world, keyed=lock == KEY, ttl="30s")
    annotations = {"acquire_mutex": lock.removeprefix("mutex/")}
    if owner == "no sidecar":
        world.add_pod("a", GATED, GRACE, phase="Pending", sidecar="false", **annotations)
        await world.wait(SOON)
        world.change_pod("a", RUNNING)
    elif owner == "missed renewal":
        world.hold(lock, "a", ttl_ms=None, node="node-1", installation=OURS)
        world.add_pod("a", RUNNING, GRACE, containers(), **annotations)
    else:
        world.add_pod("a", RUNNING, GRACE, containers(), **annotations)
        await lose_data(world)
    await world.wait(60)
    await replica.hear()
    assert [lease.grace_ms for lease in world.handle(lock).status().holders] == [GRACE_S * 1000]
    return replica


@pytest.mark.parametrize("lock", [M, KEY])
@pytest.mark.parametrize("owner", BOUND_OWNERS)
async def test_a_bound_lease_lasts_for_the_grace_period(world, force_delete, owner, lock):
    await holding_bound_lease(world, owner, lock)
    force_delete("a")
    await world.wait(GRACE_S - SOON)
    assert world.holders(lock)
    await world.wait(2 * SOON)
    assert world.holders(lock) == []


@pytest.mark.parametrize("owner", BOUND_OWNERS)
async def test_the_next_leader_frees_the_lock(world, force_delete, owner):
    await holding_bound_lease(world, owner)
    await world.stop()
    force_delete("a")
    await Replica(world).lead()
    await world.wait(GRACE_S - 2 * SOON)
    assert world.holders(M)
    await world.wait(5 * SOON)
    assert world.holders(M) == []


async def test_the_kubelets_report_ends_the_grace_period(world):
    await holding_bound_lease(world, "no sidecar")
    world.change_pod("a", FORCE_DELETED)
    await world.wait(SOON)
    world.change_pod("a", EXITED)
    await world.wait(SOON)
    assert world.holders(M) == []


async def test_a_deletion_with_a_grace_period_frees_nothing_while_no_kubelet_reports(world):
    await holding_bound_lease(world, "no sidecar")
    world.change_pod("a", merged(DELETING, {"metadata": {"deletionGracePeriodSeconds": 1}}))
    await world.wait(10 * GRACE_S)
    assert world.holders(M) == ["a"]


@pytest.mark.parametrize("lock", [M, KEY])
@pytest.mark.parametrize("owner", BOUND_OWNERS)
async def test_the_freed_lock_does_not_come_back_with_a_restore(world, force_delete, owner, lock):
    replica = await holding_bound_lease(world, owner, lock)
    force_delete("a")
    await world.wait(GRACE_S + SOON)
    await replica.hear()
    await world.stop()
    await lose_data(world)
    await Replica(world).lead()
    assert world.holders(lock) == []


@pytest.mark.parametrize("keeper", [{"running": {}}, {"waiting": {}}], ids=["reported", "not reported yet"])
async def test_a_renewed_lease_lasts_while_the_sidecar_shows_signs_of_life(world, force_delete, keeper):
    replica = await leading(world)
    world.add_pod("a", RUNNING, containers(keeper=keeper), acquire_mutex="m")
    world.hold(M, "a")
    await replica.hear()
    world.k.driver.run(presence.show("etl", "uid-a"))
    force_delete("a")
    await world.wait(PRESENCE_S - SOON)
    assert world.holders(M) == ["a"]
    await world.wait(2 * SOON)
    assert world.holders(M) == []


async def test_the_pod_leaves_the_queue(world, force_delete):
    replica = await leading(world)
    world.hold(M, "rival", pod="", uid="")
    for name in "ab":
        world.add_pod(name, phase="Pending", acquire_mutex="m")
        world.queue(M, name)
    await replica.hear()
    force_delete("a")
    await world.wait(SOON)
    assert world.waiters(M) == ["b"]


async def test_the_pod_leaves_its_hold_which_then_ends_with_its_job(world, force_delete):
    replica, job_uid = await leading(world), "aaaaaaaa-0000"
    hold = job_holder("load", job_uid)
    set_job(world, "Running", "load", uid=job_uid)
    for name in "ab":
        world.add_pod(name, RUNNING, containers())
        world.hold(M, hold, pod=name, is_hold=True)
    await replica.hear()
    force_delete("a")
    await world.wait(SOON)
    assert [user.pod for user in world.handle(M).status().first.users] == ["b"]
    force_delete("b")
    await world.wait(60)
    assert world.holders(M) == [hold]
    set_job(world, "Failed", "load", uid=job_uid)
    await world.wait(20)
    assert world.holders(M) == []


async def test_the_pod_no_longer_counts_as_running_without_its_lease(world, force_delete):
    replica = await leading(world)
    world.add_pod("a", RUNNING, containers(), acquire_mutex="m", on_lost="continue")
    world.hold(M, "a")
    await replica.hear()
    world.handle(M).force_release("a")
    await replica.hear()
    assert replica.controller.pods.lost_leases.still_running() == {"etl": 1}
    force_delete("a")
    assert not replica.controller.pods.lost_leases.still_running()
