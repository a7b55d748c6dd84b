"""Two replicas that are active at the same time do the work of one."""

import asyncio
from typing import TYPE_CHECKING

import pytest

from konductor_core.controller.leader import Leader
from konductor_core.controller.objects.status_writer import StatusWriter
from konductor_core.values.identity import Kind, ObjectRef
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, label, secret, usable

if TYPE_CHECKING:
    from tests.conftest import FreshServer

B, S = Kind.BARRIER, Kind.SEMAPHORE


@pytest.fixture
def _all_lead(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run(self: Leader) -> None:
        self.leads = True
        await self._work()

    monkeypatch.setattr(Leader, "run", run)


@pytest.fixture
def computed(monkeypatch):
    """Return the last status that each replica has computed, by its writer and the object's name."""
    statuses, put = {}, StatusWriter.put

    def record(writer, resource, status):
        statuses[writer, resource.key.name] = status
        put(writer, resource, status)

    monkeypatch.setattr(StatusWriter, "put", record)
    return statuses


@pytest.mark.usefixtures("_all_lead")
async def test_two_active_replicas_do_the_work_of_one(fresh_server: FreshServer, computed) -> None:
    server = fresh_server(options={"requirepass": "sesame"})
    async with (
        Stage(server.url) as stage,
        stage.controller() as first,
        stage.controller(instance="controller-1") as second,
    ):
        await asyncio.gather(label(stage, "etl"), stage.api.apply(B, "b", {"expected": 3}))
        await stage.api.apply(S, "s", {"permits": 2})
        await stage.konductor.barrier("rounds").define(1, cyclic=True)
        await stage.shown("s", S, available=2)
        metadata = {"annotations": {"konductor.io/arrive-barrier": "b, rounds"}}
        uid = await pods.new(stage, "p", metadata=metadata)
        await pods.acquire(stage, "p", pod="p", uid=uid)
        kept = await pods.acquire(stage, "kept")
        await stage.shown("s", S, inUse=2)
        await pods.end(stage, "p")
        await stage.shown("s", S, inUse=1)
        await stage.shown("b", progress="1/3")
        await stage.shown("rounds", lastOpenedCycle=1, cycle=2, arrived=0)
        url = await connected(stage)
        # Either replica may restore, from its own status, which may be behind the one that the other has written.
        await eventually(
            lambda: all(has_last_changes(stage, replica, computed) for replica in (first, second)),
            "both replicas have the last changes",
        )
        with server.client() as admin:
            admin.flushall()
        await eventually(lambda: is_back(stage), "everything is back")
        (holder,) = (await stage.konductor.semaphore("s").status()).holders
        assert (holder.holder, holder.token) == ("kept", kept.token)
        assert (await stage.konductor.barrier("b").status()).arrived == 1
        # Each replica has set a password. The one whose Secret was refused goes back to the other's at its next try.
        await eventually(lambda: usable(url), "the password in the Secret has prevailed")
        assert secret(stage)["redis-url"] == url
        assert stage.api.get_object(PODS, "etl", "p") is not None


def has_last_changes(stage, replica, computed):
    """Return whether a replica has computed the final statuses, and its cache has them as the API does."""

    def statuses(kind, name):
        resource = replica.cache.resource(ObjectRef(kind, "etl", name))
        is_current = resource.version == stage.api.found(kind, name)["metadata"]["resourceVersion"]
        return computed.get((replica.statuses, name), {}), resource.status if is_current else {}

    holders = [[holder["holder"] for holder in status.get("holders", ())] for status in statuses(S, "s")]
    progress = [status.get("progress") for status in statuses(B, "b")]
    return holders == [["kept"]] * 2 and progress == ["1/3"] * 2


async def is_back(stage: Stage) -> bool:
    return {(B, "b"), (B, "rounds"), (S, "s")} <= set(await stage.konductor.objects())
