"""Data that Redis has lost is restored from the statuses, and holders and waiters continue."""

import asyncio
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core import AsyncKonductor
from konductor_core.controller.objects.recovered_state import recover
from konductor_core.controller.objects.restore import INTERVAL
from konductor_core.flows.acquisition.leases import RETRY
from konductor_core.models import BarrierSpec, SemaphoreSpec
from konductor_core.settings import callers
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.stage import Stage, eventually, wipe
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from tests.support.servers import Server

B, S = Kind.BARRIER, Kind.SEMAPHORE


async def held(stage: Stage, name: str = "s") -> dict[str, int]:
    """Return the holders and their tokens, or nothing if the semaphore does not exist."""
    if (S, name) not in await stage.konductor.objects():
        return {}
    return {each.holder: each.token for each in (await stage.konductor.semaphore(name).status()).holders}


async def test_holders_keep_their_leases_and_waiters_stay_behind_them(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(S, "s", {"permits": 3})
        await stage.shown("s", S, available=3)
        semaphore = stage.konductor.semaphore("s")
        leases = [await semaphore.acquire(holder=f"h{n}", ttl="1h", renew=True) for n in range(2)]
        forever = await semaphore.acquire(holder="for-ever", ttl="0s", force=True)
        waiting = asyncio.create_task(pods.acquire(stage, "next", wait=True))
        await stage.shown("s", S, inUse=3, waiting=1)
        before, epoch = await held(stage), stage.api.status(S, "s")["epoch"]
        wipe(any_server)
        await eventually(lambda: same(stage, before), "the holders and tokens are the same")
        for lease in leases:
            await lease.renew()
        assert not any(lease.lost.is_set() for lease in leases)
        assert await held(stage) == before
        assert stage.api.status(S, "s")["epoch"] == epoch
        assert not waiting.done()
        waiting.cancel()
        await asyncio.gather(waiting, return_exceptions=True)
        assert [await lease.release() for lease in (*leases, forever)] == ["released"] * 3
        await stage.shown("s", S, inUse=0)


async def test_a_restored_lease_names_the_process_that_has_asked(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(S, "s", {"permits": 1})
        await stage.shown("s", S, available=1)
        semaphore = stage.konductor.semaphore("s")
        async with AsyncKonductor(any_server.url, namespace=stage.konductor.namespace) as without_holder:
            await without_holder.semaphore("s").acquire(ttl="1h")
        await stage.shown("s", S, inUse=1)
        before = await held(stage)
        wipe(any_server)
        await eventually(lambda: same(stage, before), "the lease is restored")
        (lease,) = (await semaphore.status()).holders
        assert lease.process.endswith(f"/{callers.this()}")


def test_lost_data_is_looked_for_often_enough_to_keep_leases_of_five_seconds():
    """A holder renews after a third of the TTL, so at a loss two thirds are left."""
    assert INTERVAL + RETRY < 5 * 2 / 3


async def same(stage: Stage, before: dict[str, int]) -> bool:
    return await held(stage) == before


@pytest.mark.usefixtures("no_heartbeat")
async def test_barriers_are_restored_and_their_waiters_see_them_open(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        for name, expected in (("b", 3), ("open", 1)):
            await stage.api.apply(B, name, {"expected": expected})
            await stage.shown(name, arrived=0)
        b = stage.konductor.barrier("b")
        await stage.konductor.barrier("open").arrive("x")
        await b.arrive("one")
        waiting = asyncio.create_task(b.arrive_and_wait("two"))
        await stage.shown("b", progress="2/3", waiting=1)
        await stage.shown("open", phase="Open")
        wipe(any_server)
        await b.arrive("three", exist_timeout=PATIENCE)
        assert (await asyncio.wait_for(waiting, PATIENCE)).arrived == 3
        assert (await stage.konductor.barrier("open").wait(timeout=PATIENCE)).arrived == 1
        await stage.shown("b", phase="Open", progress="3/3")


async def test_objects_of_koncli_are_restored_unless_they_were_deleted(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        for name in ("kept", "deleted"):
            await stage.konductor.semaphore(name).define(2)
            await stage.shown(name, S, permits=2)
        await stage.konductor.semaphore("kept").acquire(holder="a")
        await stage.shown("kept", S, inUse=1)
        await stage.konductor.semaphore("deleted").delete()
        await eventually(lambda: stage.api.found(S, "deleted") is None, "its mirror is gone")
        before = await held(stage, "kept")
        wipe(any_server)
        await eventually(lambda: held(stage, "kept"), "it is back")
        assert await held(stage, "kept") == before
        assert (await stage.konductor.semaphore("kept").status()).owner == "cli"
        assert [name for _, name in await stage.konductor.objects()] == ["kept"]


async def test_data_lost_while_no_controller_ran_is_restored_at_its_start(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await stage.api.apply(B, "b", {"expected": 2})
            await stage.shown("b", arrived=0)
            await stage.konductor.barrier("b").arrive("one")
            await stage.shown("b", arrived=1)
        wipe(any_server)
        async with stage.controller():
            assert (await stage.konductor.barrier("b").arrive("two", exist_timeout="10s")).phase == "Open"


async def test_an_incomplete_restoration_is_an_event_and_leaves_the_object_ready(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "rounds", {"expected": 1, "cyclic": True})
        await stage.shown("rounds", cycle=1)
        await stage.konductor.barrier("rounds").arrive("x")
        await stage.shown("rounds", lastOpenedCycle=1)
        wipe(any_server)

        def losses() -> list[str]:
            return [event["message"] for event in stage.api.events("rounds") if event["reason"] == "Degraded"]

        await eventually(losses, "an Event reports the loss")
        await stage.konductor.barrier("rounds").arrive("y")
        await stage.shown("rounds", lastOpenedCycle=2)
        assert stage.api.condition(B, "rounds", "Ready")["status"] == "True"
        assert losses() == ["Redis had lost it, and the arrivals of its earlier cycles are lost"]


async def test_an_arrival_missing_from_the_status_is_repeated_for_its_pod(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", arrived=0)
        annotations = {"annotations": {"konductor.io/arrive-barrier": "b"}}
        uid = await pods.new(stage, "p", metadata=annotations)
        stage.api.refuse = lambda request: 503 if request.subresource == "status" else None
        await pods.end(stage, "p")
        await eventually(lambda: arrivals(stage), "it has arrived, and no status says so")
        wipe(any_server)
        stage.api.refuse = lambda _: None
        await stage.shown("b", arrived=1)
        assert [each["id"] for each in stage.api.status(B, "b")["arrivals"]] == [uid]


async def arrivals(stage: Stage) -> int:
    return (await stage.konductor.barrier("b").status()).arrived


async def test_a_lease_that_is_released_while_redis_is_empty_stays_released(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await stage.api.apply(S, "s", {"permits": 2})
            await stage.shown("s", S, available=2)
            lease = await stage.konductor.semaphore("s").acquire(holder="gone")
            await stage.konductor.semaphore("s").acquire(holder="there")
            await stage.shown("s", S, inUse=2)
        wipe(any_server)
        await lease.release()
        async with stage.controller():
            await stage.shown("s", S, inUse=1)
            assert set(await held(stage)) == {"there"}


async def test_a_new_namespace_does_not_count_as_lost(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", arrived=0)
        assert stage.api.condition(B, "b", "Ready")["status"] == "True"
        async with AsyncKonductor(any_server.url, namespace="etl") as k:
            types = [event.type for event in await k.barrier("b").events()]
        assert "restored" not in types


async def test_the_marker_of_a_deleted_namespace_is_removed(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("konductor_core.controller.objects.restore.CLEAN_UP_EVERY", 1)
    monkeypatch.setattr("konductor_core.controller.objects.restore.INTERVAL", 0.1)
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", arrived=0)
        with any_server.client() as raw:
            await eventually(lambda: raw.exists("konductor:{etl}:marker"), "the marker is set")
            await stage.api.remove(B, "b")
            await stage.api._send("DELETE", "/api/v1/namespaces/etl", None)
            await eventually(lambda: not raw.exists("konductor:{etl}:marker"), "the marker is removed")
            assert [key for key in raw.scan_iter("konductor:{etl}:*") if raw.ttl(key) == -1] == []


# --------------------------------------------------------------- what a status tells


def status(**more: Any) -> dict[str, Any]:
    return {"epoch": "1795420788000000", "createdAt": "2026-11-23T10:00:00.250Z", **more}


def test_nothing_is_recovered_from_a_status_without_an_epoch() -> None:
    assert recover({}, SemaphoreSpec(permits=1)) == (None, "")
    assert recover({"conditions": []}, BarrierSpec(expected=1)) == (None, "")


def test_leases_missing_from_the_status_are_reported_as_lost() -> None:
    holder = {"holder": "a", "permits": 2, "token": 7, "since": "2026-11-23T10:00:01Z", "ttl": "30s"}
    remains, losses = recover(status(holders=[holder], holdersTotal=3), SemaphoreSpec(permits=1))
    assert (remains.fields["epoch"], remains.fields["created"]) == ("1795420788000000", 1795428000250)
    (lease,) = remains.lists["holders"]
    assert (lease["token"], lease["permits"], lease["since"], lease["ttl"]) == (7, 2, 1795428001000, 30_000)
    assert losses == "2 of its 3 leases, which its status did not list, have ended"


def test_arrivals_missing_from_the_status_are_reported_as_lost_unless_the_barrier_is_open() -> None:
    arrivals = [{"id": "a", "at": "2026-11-23T10:00:01Z", "name": "extract"}]
    waiting = status(phase="Waiting", arrivals=arrivals, arrivalsTotal=2)
    remains, losses = recover(waiting, BarrierSpec(expected=3))
    assert remains.lists["arrivals"] == [{"id": "a", "at": 1795428001000, "name": "extract"}]
    assert losses == "1 of its 2 arrivals, which its status did not list, are lost"
    opened = {**waiting, "phase": "Open", "openedAt": "2026-11-23T10:00:02Z"}
    assert recover(opened, BarrierSpec(expected=3))[1] == ""


def test_a_barrier_whose_cyclic_has_changed_is_not_restored() -> None:
    waiting = status(phase="Waiting", arrivals=[], arrivalsTotal=0)
    assert recover(waiting, BarrierSpec(expected=3, cyclic=True)) == (None, "")
