"""Reports that a pod forges about another pod of its namespace."""

from typing import TYPE_CHECKING

from konductor_core.flows.acquisition import leases
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

ON_LOST = {"konductor.io/on-lost": "delete-pod"}
ANNOTATIONS = {"konductor.io/acquire-semaphore": "s", **ON_LOST}


async def test_a_report_about_a_lease_that_a_pod_never_held_does_not_delete_it(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(2)
        keys = ObjectKeys("etl", Kind.SEMAPHORE, "s")
        # Neither victim needs a lease now. A pod that runs without the lease of its annotation is rightly stopped.
        waiter = await pods.new(stage, "waiter", "Pending", metadata={"annotations": ANNOTATIONS})
        bystander = await pods.new(stage, "bystander", metadata={"annotations": ON_LOST})
        holder = await pods.new(stage, "holder", metadata={"annotations": ANNOTATIONS})
        await pods.acquire(stage, "holder", pod="holder", uid=holder)
        await stage.shown("s", Kind.SEMAPHORE, inUse=1)
        for uid in (waiter, bystander, holder):  # reports are read in their order
            await stage.konductor.driver.run(leases.report_lost(keys, "x", 7, leases.lost_detail("it has ended", uid)))
        await eventually(lambda: stage.api.get_object(PODS, "etl", "holder") is None, "the holder is deleted")
        assert stage.api.get_object(PODS, "etl", "waiter") is not None
        assert stage.api.get_object(PODS, "etl", "bystander") is not None
