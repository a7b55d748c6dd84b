"""A replica that takes over many objects is healthy while it works through them."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from konductor_core.controller import controller as module
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.identity import API_VERSION, Kind
from tests.controller.emulation.api import resource_of
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    import pytest

    from tests.support.servers import Server

OBJECTS: Final = 1_000
STUCK: Final = 1.0
"""Seconds: less than the take-over takes."""


def fill(stage: Stage) -> None:
    """Put barriers into the API that no controller has seen."""
    for number in range(OBJECTS):
        name = f"b-{number}"
        metadata = {"name": name, "namespace": "etl", "uid": f"uid-{number}", "generation": 1, "resourceVersion": "1"}
        body = {"apiVersion": API_VERSION, "kind": "Barrier", "metadata": metadata, "spec": {"expected": 1}}
        stage.api.objects[resource_of(Kind.BARRIER), "etl", name] = body


async def test_a_controller_that_takes_over_many_objects_stays_healthy(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "STUCK", STUCK)
    async with Stage(any_server.url) as stage:
        fill(stage)
        loop, answers = asyncio.get_running_loop(), {}
        election = stage.namespace("konductor-system").semaphore(CONTROLLER)
        await election.define(1)
        other = await election.acquire(ttl="10m")  # as another replica that leads
        async with stage.controller() as controller:
            await eventually(lambda: controller.view.synced, "it stands by", 60)
            standing_by = loop.time()
            await eventually(lambda: loop.time() > standing_by + STUCK, "it has stood by for long")
            assert controller.queue.backlog() >= OBJECTS
            progress, reconciled = [loop.time()], controller.metrics.reconciled
            monkeypatch.setattr(
                controller.metrics, "reconciled", lambda *work: (progress.append(loop.time()), reconciled(*work))
            )
            await other.release()
            while sum(each.subresource == "status" for each in stage.api.writes) < OBJECTS:
                last = progress[-1]
                answer = await stage.get(controller, "/healthz")
                if loop.time() - last < STUCK / 2:  # else this process has stood still, and 503 may be true
                    answers[loop.time() - progress[0]] = answer
                await asyncio.sleep(0.1)
    assert max(answers) > STUCK
    assert set(answers.values()) == {(200, "ok\n")}
