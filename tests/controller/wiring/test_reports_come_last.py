"""An Event or a status is only a report: whatever becomes of it, a pod that must stop is stopped.

A refused deletion is retried with backoff, and delays no other.
"""

import asyncio
from unittest.mock import AsyncMock

import pytest

from konductor_core.controller.datastore import history
from konductor_core.controller.observability.events import BURST, EMIT_TIMEOUT_SECONDS, REFILL
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.kube_client import ApiUnavailable, Forbidden, Invalid
from tests.controller.wiring.bound import S, leading
from tests.controller.wiring.replica import SOON, _without_sockets
from tests.controller.wiring.world import containers, ref

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

NO_IMAGE = containers(app={"waiting": {"reason": "ImagePullBackOff"}})
REFUSALS = [Forbidden("exceeded quota", 403), Invalid("denied by a policy", 422), ApiUnavailable("too many", 429)]


async def with_holder(world, key=""):
    """Return the replica and the lock of the pod `p`, once a snapshot has shown its lease."""
    replica = await leading(world, S, permits=5, keyed=bool(key))
    lock = f"{S}/{key}" if key else S
    world.add_pod("p", containers(), acquire_semaphore=lock.removeprefix("semaphore/"), on_lost="delete-pod")
    world.hold(lock, "p")
    await replica.hear()
    return replica, lock


async def force_release_others(world, replica, lock, count):
    """Give the history events that are worth an Event, one a second."""
    for number in range(count):
        world.hold(lock, f"other-{number}", pod="", uid="")
        world.handle(lock).force_release(f"other-{number}")
        await replica.hear()


async def is_deleted_at_once(world, replica, lock):
    world.handle(lock).force_release("p")
    await replica.hear()
    return world.deleted() == ["uid-p"]


def reported_releases(world):
    return sum(event["count"] for event in world.events() if event["reason"] == "ForceReleased")


@pytest.mark.parametrize("key", ["", "orders"])
async def test_a_lost_lease_does_not_wait_for_the_rate_limit_and_is_reported_later(world, key):
    replica, lock = await with_holder(world, key)
    await force_release_others(world, replica, lock, BURST + 5)
    assert reported_releases(world) < BURST + 5
    assert await is_deleted_at_once(world, replica, lock)
    await world.wait(2 * REFILL)
    assert reported_releases(world) == BURST + 6


@pytest.mark.parametrize("refusal", REFUSALS, ids=str)
@pytest.mark.parametrize("call", ["create Event", "patch Semaphore"])
async def test_a_lost_lease_does_not_wait_for_a_refused_report(world, monkeypatch, call, refusal):
    monkeypatch.setattr(history, "EVENTS_PER_PAGE", 4)  # so that the unreported history has several pages
    replica, lock = await with_holder(world)
    world.api.refusals[call] = refusal
    await force_release_others(world, replica, lock, 6)
    assert await is_deleted_at_once(world, replica, lock)


async def test_refused_events_are_written_after_the_next_change(world):
    replica, lock = await with_holder(world)
    world.api.refusals["create Event"] = REFUSALS[0]
    await force_release_others(world, replica, lock, 2)
    world.api.refusals.clear()
    await replica.notice(S)
    assert reported_releases(world) == 2


async def test_history_that_comes_before_the_retry_of_a_counted_event_gets_an_event_of_its_own(world, monkeypatch):
    replica, lock = await with_holder(world)
    create = world.api.create

    def force_release(numbers):
        for number in numbers:
            world.hold(lock, f"other-{number}", pod="", uid="")
            world.handle(lock).force_release(f"other-{number}")

    async def lose_reply(*arguments):
        monkeypatch.setattr(world.api, "create", create)
        await create(*arguments)
        force_release(range(5, 8))
        raise ApiUnavailable("no reply")

    monkeypatch.setattr(world.api, "create", lose_reply)
    force_release(range(5))
    await replica.hear()
    await world.wait(SOON)
    assert reported_releases(world) == 8


async def test_a_lost_lease_waits_only_briefly_for_its_own_event_if_all_events_hang(world, monkeypatch):
    replica, lock = await with_holder(world)

    async def hang(*_):
        await asyncio.Event().wait()

    monkeypatch.setattr(world.api, "create", hang)
    await force_release_others(world, replica, lock, 1)
    world.handle(lock).force_release("p")
    await replica.hear()
    await world.wait(EMIT_TIMEOUT_SECONDS)
    assert world.deleted() == ["uid-p"]


async def test_a_damaged_history_leaves_the_status_current(world):
    await leading(world, S, permits=5)
    world.hold(S, "p")
    world.redis.xadd(keys_of(ref(S)).events, {"not": "an event"})
    world.store.messages.put_nowait(ref(S))
    await asyncio.sleep(SOON)  # `world.wait` would object to the traceback in the log
    assert world.api.objects[ref(S)]["status"]["inUse"] == 1


async def test_a_refused_deletion_is_retried_with_backoff_until_it_works(world):
    replica, lock = await with_holder(world)
    world.api.refusals["delete Pod"] = Forbidden("a policy protects this pod", 403)
    assert not await is_deleted_at_once(world, replica, lock)
    await world.wait(600)
    assert world.api.calls.count("delete Pod") < 30
    assert len(world.retries()) == 1
    world.api.refusals.clear()
    await world.wait(30)
    assert world.deleted() == ["uid-p"]


async def test_start_timeout_does_not_wait_for_the_report_on_refused_workloads(world):
    replica = await leading(world, S, permits=1)
    replica.controller.pods.obstacles._workloads.check = AsyncMock(side_effect=REFUSALS[0])
    world.add_pod("p", NO_IMAGE, acquire_semaphore="s", start_timeout="10s")
    world.hold(S, "p")
    world.queue(S, "rival")
    await world.wait(20)
    assert world.deleted() == ["uid-p"]


async def test_a_busy_semaphore_does_not_hasten_the_refused_deletion_of_an_overdue_holder(world):
    replica = await leading(world, S, permits=5, maxHold="5s")
    world.api.refusals["delete Pod"] = Forbidden("a policy protects this pod", 403)
    world.add_pod("p", containers(), acquire_semaphore="s")
    world.hold(S, "p")
    for _ in range(120):
        await replica.notice(S)
    assert 0 < world.api.calls.count("delete Pod") < 12
    world.api.refusals.clear()
    await world.wait(30)
    assert world.deleted() == ["uid-p"]


async def test_the_refused_deletion_of_one_stuck_pod_does_not_protect_another(world, monkeypatch):
    await leading(world, S, permits=2)
    delete, refused = world.api.delete, []

    async def refuse_first(key, *arguments, **options):
        if key.name == "protected":
            refused.append(key.name)
            raise Forbidden("a policy protects this pod", 403)
        return await delete(key, *arguments, **options)

    monkeypatch.setattr(world.api, "delete", refuse_first)
    for name, timeout in (("protected", "10s"), ("p", "45s")):
        world.add_pod(name, NO_IMAGE, acquire_semaphore="s", start_timeout=timeout)
        world.hold(S, name)
    for _ in range(5):
        world.queue(S, "rival", pod="", uid="")
        await world.wait(10)
    assert (world.deleted(), refused) == (["uid-p"], ["protected"] * 2)
