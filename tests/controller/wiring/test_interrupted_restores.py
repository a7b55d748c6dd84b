"""Redis loses its data between two calls of the controller, and the holder keeps its lease."""

import pytest

from konductor_core.controller.objects.restore import INTERVAL
from konductor_core.storage.keys import marker
from tests.controller.wiring.bound import leading
from tests.controller.wiring.replica import M, _without_sockets, lose_data

__all__ = ["_without_sockets"]

pytestmark = [pytest.mark.skipping_loop, pytest.mark.parametrize("lock", [M, f"{M}/orders"])]


async def with_holder(world, lock):
    replica = await leading(world, keyed=lock != M)
    await replica.apply("mutex/other")
    world.hold(lock, "program", pod="", uid="")
    await replica.hear()
    return replica


def wipe(world):
    world.redis.delete(*world.redis.keys("konductor:{etl}:*"))


def wipe_once(world, is_time):
    """Lose the data before the first flow for which `is_time` is true. Return a list that then has that flow."""
    interrupted = []

    def before(flow):
        if not interrupted and is_time(flow):
            interrupted.append(flow)
            wipe(world)

    world.store.before_flow = before
    return interrupted


@pytest.mark.parametrize("step", ["restore", "mark"])
async def test_a_second_loss_during_a_restore_is_restored_too(world, lock, step):
    await with_holder(world, lock)
    interrupted = wipe_once(world, lambda flow: flow.__name__ == step and ("Mutex", "m") in world.k.objects())
    await lose_data(world)
    assert interrupted
    assert world.holders(lock) == ["program"]


async def test_a_second_loss_just_after_a_restore_does_not_make_the_object_anew(world, lock):
    replica = await with_holder(world, lock)
    await world.wait(INTERVAL / 4)  # so that the reconciliation restores, and not the check of the markers
    wipe(world)
    interrupted = wipe_once(world, lambda flow: flow.__name__ == "read_permits" and world.redis.exists(marker("etl")))
    await replica.notice(M)
    assert interrupted
    assert world.holders(lock) == ["program"]


async def test_a_loss_after_the_first_read_of_a_reconciliation_leaves_the_holder_in_the_status(world, lock):
    replica = await with_holder(world, lock)
    interrupted = wipe_once(world, lambda flow: flow.__name__ in {"read_keys", "events"})
    await replica.notice(M)
    await world.wait(5)
    assert interrupted
    assert world.holders(lock) == ["program"]
