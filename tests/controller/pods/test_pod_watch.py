"""The controller is sent only the pods that concern Konductor, and misses none of those."""

from typing import TYPE_CHECKING, Any

import kmock

from konductor_core.pods.annotations import COORDINATED_LABEL, Annotation
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

ARRIVES: dict[str, Any] = {"metadata": {"annotations": {str(Annotation.ARRIVE_BARRIER): "b"}, "labels": {}}}


async def test_pods_that_do_not_concern_konductor_are_not_sent(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await pods.new(stage, "foreign", labelled=False)
        asked: list[str] = []

        def watched(request: kmock.Request) -> None:
            if request.resource == PODS and request.action is kmock.action.WATCH:
                asked.append(request.params["labelSelector"])

        stage.api.refuse = watched
        async with stage.controller() as controller:
            await pods.new(stage, "ours")
            await eventually(lambda: asked and controller.cache.pods.items, "a pod is seen")
            assert [key.name for key in controller.cache.pods.items] == ["ours"]
        assert set(asked) == {COORDINATED_LABEL}


async def test_pods_from_before_the_label_are_followed_until_they_end(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 2}, creationTimestamp="2026-01-01T00:00:00Z")
        await pods.new(stage, "ended", "Succeeded", **ARRIVES)
        await pods.new(stage, "running", **ARRIVES)
        async with stage.controller():
            await stage.shown("b", arrived=1)
            await pods.end(stage, "running")
            await stage.shown("b", phase="Open")


async def test_leases_of_pods_without_the_label_end_with_their_pods(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        controller.pods.reclaim._sweep_interval = 0.2
        await stage.konductor.semaphore("s").define(5)
        uid = await pods.new(stage, "connected", labelled=False)
        await pods.new(stage, "by-name", labelled=False)
        await pods.acquire(stage, "connected", pod="connected", uid=uid)
        await pods.acquire(stage, "nameless", uid=uid)
        await pods.acquire(stage, "by-name", pod="by-name", uid=pods.uid_of(stage, "by-name"))
        await pods.acquire(stage, "laptop")
        await stage.shown("s", Kind.SEMAPHORE, inUse=4)
        await eventually(lambda: len(controller.pods.reclaim._unwatched) == 2, "the API was asked for both pods")
        await pods.delete(stage, "connected")
        await pods.end(stage, "by-name")
        await stage.shown("s", Kind.SEMAPHORE, inUse=1)
        assert [each.holder for each in (await stage.konductor.semaphore("s").status()).holders] == ["laptop"]
