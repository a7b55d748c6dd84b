"""A status patch that hangs or fails delays nothing else, and a restore uses the status that it was to write."""

import asyncio
from contextlib import suppress

import pytest

from konductor_core import NotFound
from konductor_core.controller.work_queue import MAX_RETRY_SECONDS
from konductor_core.kube_client import Forbidden
from tests.controller.wiring.bound import leading
from tests.controller.wiring.replica import SOON, M, _without_sockets, lose_data
from tests.controller.wiring.world import containers, merged, ref

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop


def block_patches(world):
    """Let status patches hang until the returned event is set."""
    call, unblocked = world.api._call, asyncio.Event()

    async def hanging(*arguments, part="", **options):
        if part == "status":
            await unblocked.wait()
        return await call(*arguments, part=part, **options)

    world.api._call = hanging
    return unblocked


def listed(world):
    return [holder["holder"] for holder in world.api.objects[ref(M)]["status"].get("holders", ())]


async def hand_over(world, replica, lock, *holders):
    """Pass a lock from each of these programs to the next."""
    for holder in holders:
        with suppress(NotFound):  # a key exists from its first use
            for former in world.holders(lock):
                world.handle(lock).force_release(former)
        world.hold(lock, holder, pod="", uid="")
        await replica.hear()


@pytest.mark.parametrize("other_count", [0, 30])
async def test_a_lost_lease_does_not_wait_for_status_patches_that_hang(world, other_count):
    replica = await leading(world)
    others = [f"mutex/other-{number}" for number in range(other_count)]
    for name in others:
        world.add_resource(name, {})
    world.add_pod("p", containers(), acquire_mutex="m", on_lost="delete-pod")
    world.hold(M, "p")
    await replica.hear()
    block_patches(world)
    for name in (*others, M):
        world.queue(name, "next", pod="", uid="")
    await replica.hear()
    world.handle(M).force_release("p")
    await replica.hear()
    assert world.deleted() == ["uid-p"]


@pytest.mark.parametrize("lock", [M, f"{M}/orders"])
@pytest.mark.parametrize("trouble", ["hang", "are refused", "find no API"])
async def test_the_newest_status_is_restored_although_it_was_never_written(world, lock, trouble):
    replica = await leading(world, keyed=lock != M)
    await hand_over(world, replica, lock, "a")
    if trouble == "hang":
        block_patches(world)
    elif trouble == "are refused":
        world.api.refusals["patch Mutex"] = Forbidden("denied by a policy", 403)
    else:
        world.api.is_down = True
    await hand_over(world, replica, lock, "b", "c")
    token = world.handle(lock).status().first.token
    await lose_data(world)
    assert [(lease.holder, lease.token) for lease in world.handle(lock).status().holders] == [("c", token)]


@pytest.mark.parametrize("holders", [("b", "c"), ("b",)])
async def test_the_newest_status_is_written_after_a_patch_that_has_hung(world, holders):
    replica = await leading(world)
    unblocked = block_patches(world)
    await hand_over(world, replica, M, *holders)
    unblocked.set()
    await world.wait(SOON)
    assert listed(world) == [holders[-1]]


async def test_a_refused_status_is_written_later_without_another_change(world):
    replica = await leading(world)
    world.api.is_down = True
    await hand_over(world, replica, M, "a")
    world.api.is_down = False
    await world.wait(MAX_RETRY_SECONDS)
    assert listed(world) == ["a"]


@pytest.mark.parametrize("has_other_led, holder", [(False, "b"), (True, "c")])
async def test_a_former_leader_restores_its_unwritten_status_unless_another_has_written_one(
    world, has_other_led, holder
):
    replica = await leading(world)
    await hand_over(world, replica, M, "a")
    world.api.is_down = True
    await hand_over(world, replica, M, "b")
    await world.stop()
    if has_other_led:
        status = world.api.objects[ref(M)]["status"]
        world.add_resource(M, {}, merged(status, {"holders": [{**status["holders"][0], "holder": "c"}]}))
    await lose_data(world)
    await replica.lead()
    assert world.holders(M) == [holder]


async def test_the_unwritten_status_of_a_deleted_resource_is_not_used_for_its_successor(world):
    replica = await leading(world)
    world.api.is_down = True
    await hand_over(world, replica, M, "a")
    world.add_resource(M, {}, uid="uid-successor")
    await lose_data(world)
    assert world.holders(M) == []
