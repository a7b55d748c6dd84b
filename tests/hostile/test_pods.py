"""Reports that a pod forges about another pod of its namespace."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.flows.acquisition import leases
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

ANNOTATIONS = {"konductor.io/acquire-semaphore": "s", "konductor.io/on-lost": "delete-pod"}


async def test_a_report_about_a_lease_that_a_pod_never_held_does_not_delete_it(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(2)
        keys = ObjectKeys("etl", Kind.SEMAPHORE, "s")
        victim = await pods.new(stage, "victim", metadata={"annotations": ANNOTATIONS})
        holder = await pods.new(stage, "holder", metadata={"annotations": ANNOTATIONS})
        await pods.acquire(stage, "holder", pod="holder", uid=holder)
        await stage.shown("s", Kind.SEMAPHORE, inUse=1)
        for uid in (victim, holder):  # reports are read in their order
            await stage.konductor.driver.run(leases.report_lost(keys, "x", 7, leases.lost_detail("it has ended", uid)))
        await eventually(lambda: stage.api.get_object(PODS, "etl", "holder") is None, "the holder is deleted")
        assert stage.api.get_object(PODS, "etl", "victim") is not None
