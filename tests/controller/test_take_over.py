"""A replica that takes over many objects is healthy while it works through them."""

from typing import TYPE_CHECKING, Final

import pytest

from konductor_core.controller.http_answers import MAX_STALL_SECONDS
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.identity import API_VERSION, Kind
from tests.controller.emulation.api import resource_of
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

OBJECTS: Final = 50


def fill(stage: Stage) -> None:
    """Put barriers into the API that no controller has seen."""
    for number in range(OBJECTS):
        name = f"b-{number}"
        metadata = {"name": name, "namespace": "etl", "uid": f"uid-{number}", "generation": 1, "resourceVersion": "1"}
        body = {"apiVersion": API_VERSION, "kind": "Barrier", "metadata": metadata, "spec": {"expected": 1}}
        stage.api.objects[resource_of(Kind.BARRIER), "etl", name] = body


async def test_a_backlog_is_no_stall_of_a_standby_and_its_work_after_a_take_over(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        fill(stage)
        election = stage.namespace("konductor-system").semaphore(CONTROLLER)
        await election.define(1)
        other = await election.acquire(ttl="10m")  # as another replica that leads
        async with stage.controller() as controller:
            await eventually(lambda: controller.cache.synced, "it stands by")
            assert (controller.queue.backlog(), controller.queue.stalled()) == (OBJECTS, 0.0)
            await other.release()
            await eventually(
                lambda: all(stage.api.status(Kind.BARRIER, f"b-{number}") for number in range(OBJECTS)),
                "all have a status",
            )
            assert await stage.get(controller, "/healthz") == (200, "ok\n")


@pytest.mark.parametrize("stalled, status", [(MAX_STALL_SECONDS, 200), (MAX_STALL_SECONDS + 1, 503)])
async def test_its_health_goes_by_the_stall_of_its_work_queue(any_server, monkeypatch, stalled, status):
    """`test_work_queue.py` shows on a controlled clock that a long backlog is no stall."""
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        monkeypatch.setattr(controller.queue, "stalled", lambda: stalled)
        assert (await stage.get(controller, "/healthz"))[0] == status
