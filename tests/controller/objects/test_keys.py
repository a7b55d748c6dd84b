"""Keyed objects in the cluster: one custom resource shows all keys, and can restore them."""

import asyncio
from typing import TYPE_CHECKING

import pytest

from konductor_core.controller.datastore import store
from konductor_core.controller.objects import key_reader
from konductor_core.controller.objects.recovered_state import recover_keyed
from konductor_core.errors import AlreadyDone, LeaseLost, NotFound, WouldBlock
from konductor_core.models import MutexSpec
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import DAY
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.stage import Stage, eventually, paced, wipe
from tests.support.clocks import AgeingClock
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from tests.support.servers import Server

B, M = Kind.BARRIER, Kind.MUTEX


async def test_a_resource_shows_its_newest_key_and_lists_the_others(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "nightly", {"expected": 2, "keyed": True})
        await stage.shown("nightly", keysTotal=0, progress="0/2")
        for night in ("monday", "tuesday"):
            await stage.konductor.barrier("nightly", key=night).arrive("a")
        await stage.shown("nightly", key="tuesday", progress="1/2", phase="Waiting", keysTotal=2)
        await stage.konductor.barrier("nightly", key="monday").arrive("b")
        await eventually(
            lambda: [each["phase"] for each in stage.api.status(B, "nightly")["keys"]] == ["Waiting", "Open"],
            "the keys are listed, the newest first",
        )
        assert stage.api.status(B, "nightly")["key"] == "tuesday"
        assert await stage.konductor.objects() == [(B, "nightly")], "keys are no objects of the namespace"


async def test_many_keys_cost_no_more_patches_than_one_object(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(M, "many", {"keyed": True})
        await stage.shown("many", M, phase="Unlocked")
        with paced(stage, controller, "many"):
            for turn in range(300):
                await (await stage.konductor.mutex("many", key=str(turn)).lock(timeout=0, holder="a")).release()
            await stage.shown("many", M, phase="Unlocked", keysTotal=300)


async def test_the_lease_of_an_ended_pod_is_released_from_a_key(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(M, "table", {"keyed": True})
        await stage.shown("table", M, keysTotal=0)
        await pods.new(stage, "p")
        await pods.acquire(
            stage, "p", pod="p", uid=pods.uid_of(stage, "p"), keys=ObjectKeys("etl", M, "table", "orders")
        )
        await stage.shown("table", M, keysBusy=1, holder="p", keysSummary="showing orders (1 of 1 busy)")
        await pods.end(stage, "p")
        await stage.shown("table", M, keysBusy=0, phase="Unlocked")


async def test_listed_keys_are_restored_with_their_holders(any_server: Server, caplog) -> None:
    async with Stage(any_server.url) as stage:

        def is_listed(kind, name, field):
            return any(row.get(field) for row in stage.api.status(kind, name).get("keys", ()))

        async with stage.controller():
            await stage.api.apply(M, "table", {"keyed": True})
            await stage.api.apply(B, "nightly", {"expected": 2, "keyed": True})
            await stage.shown("table", M, keysTotal=0)
            await stage.shown("nightly", keysTotal=0)
            lease = await stage.konductor.mutex("table", key="orders").lock(holder="a", ttl="1h", renew=True)
            await stage.konductor.barrier("nightly", key="monday").arrive("a")
            await eventually(lambda: is_listed(M, "table", "holders"), "the holder is listed")
            await eventually(lambda: is_listed(B, "nightly", "arrivals"), "the arrival is listed")
        wipe(any_server)
        with pytest.raises(NotFound):
            await stage.konductor.mutex("table", key="orders").lock(timeout=0, holder="b")
        async with stage.controller():
            await eventually(lambda: "restored 2 of its objects" in caplog.text, "both are back")
            await stage.konductor.barrier("nightly", key="monday").arrive("b")
            assert (await stage.konductor.barrier("nightly", key="monday").status()).phase == "Open"
            with pytest.raises(WouldBlock):
                await stage.konductor.mutex("table", key="orders").lock(timeout=0, holder="b")
            assert not lease.lost.is_set()
            assert await lease.release() == "released"


async def test_an_object_with_unlisted_holders_grants_nothing_until_their_leases_have_ended(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in (store, key_reader):
        monkeypatch.setattr(module, "BUSY_KEYS", 1)
    monkeypatch.setattr(store, "LATEST_KEYS", 1)
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(M, "table", {"keyed": True, "ttl": "3s"})
        await stage.shown("table", M, keysTotal=0)
        leases = [await stage.konductor.mutex("table", key=key).lock(ttl="3s") for key in ("a", "b", "c")]
        await stage.shown("table", M, keysBusy=3)
        wipe(any_server)
        fresh = asyncio.create_task(stage.konductor.mutex("table", key="new").lock())
        await eventually(
            lambda: any("grants nothing for 3s" in each["message"] for each in stage.api.events("table")), "it says so"
        )
        with pytest.raises(WouldBlock, match=r"paused \(0 permits\)"):
            await stage.konductor.mutex("table", key="b").lock(timeout=0, holder="x")
        lease = await asyncio.wait_for(fresh, PATIENCE)
        assert all(each.expires_in == 0 for each in leases)
        assert await lease.release() == "released"
        with pytest.raises(LeaseLost):
            await leases[1].renew()


@pytest.mark.parametrize("is_mirror", [False, True])
async def test_a_finished_key_of_a_once_lasts_also_after_a_restore(any_server: Server, caplog, is_mirror) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            if is_mirror:
                await stage.konductor.once("bill").define(keyed=True)
            else:
                await stage.api.apply(Kind.ONCE, "bill", {"keyed": True})
            await stage.shown("bill", Kind.ONCE, keysTotal=0)
            await (await stage.konductor.once("bill", key="acme").begin()).complete()
            await stage.shown("bill", Kind.ONCE, phase="Done")
        assert "keyTTL" not in stage.api.status(Kind.ONCE, "bill")
        wipe(any_server)
        async with stage.controller():
            await eventually(lambda: "restored 1 of its objects" in caplog.text, "it is back")
        with any_server.client() as admin:
            AgeingClock(admin).advance(365 * DAY)
        with pytest.raises(AlreadyDone):
            await stage.konductor.once("bill", key="acme").begin(timeout=0)


async def test_the_key_ttl_that_an_earlier_controller_has_stored_for_a_resource_is_removed(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await stage.api.apply(M, "env", {"keyed": True, "onConflict": "KeepNewest"})
            await stage.shown("env", M, keysTotal=0)
        mutex = stage.konductor.mutex("env")
        await mutex.define(keyed=True, on_conflict="KeepNewest", key_ttl="1h", owner=(await mutex.status()).owner)
        await (await stage.konductor.mutex("env", key="production").lock()).release()
        async with stage.controller():
            await stage.shown("env", M, keysTotal=1)
        with any_server.client() as admin:
            AgeingClock(admin).advance(365 * DAY)
        assert (await stage.konductor.mutex("env", key="production").status()).newest


@pytest.mark.parametrize("policy, is_reported", [("KeepNewest", True), ("Queue", False)])
def test_a_restore_reports_the_lasting_keys_that_the_status_has_not_listed(policy, is_reported) -> None:
    status = {"epoch": "1", "createdAt": "2026-12-17T00:00:00Z", "keysTotal": 3, "keys": [{"key": "a"}]}
    _, losses = recover_keyed(status, MutexSpec(keyed=True, on_conflict=policy))
    assert losses == ("2 of its 3 keys, which its status did not list, are lost" if is_reported else "")


def test_a_longest_ttl_without_an_end_pauses_an_object_for_years() -> None:
    status = {"epoch": "1", "createdAt": "2026-12-17T00:00:00Z", "keysBusy": 1, "longestTTL": "87600h"}
    state, losses = recover_keyed(status, MutexSpec(keyed=True))
    assert state.delay_ms == 87_600 * 3_600_000
    assert losses.startswith("its status did not list 1 of 1 keys in use")
