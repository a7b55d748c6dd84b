"""kopf's handlers: every kind has one, and nothing that the API answers ends the operator."""

import asyncio

from konductor_core.models import SPECS
from konductor_core.values.identity import Kind
from tests.controller.emulation.api import resource_of
from tests.controller.stage import Stage, eventually


async def test_every_kind_is_watched_and_kopf_leaves_no_mark_on_it(any_server):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        for kind in SPECS:
            await stage.api.apply(kind, "x", {})
        await eventually(lambda: controller.watch.heard == set(SPECS), "each kind has had an event")
        await eventually(lambda: all(stage.api.status(kind, "x") for kind in SPECS), "all are reconciled")
        assert not [write for write in stage.api.writes if write.headers.get("User-Agent", "").startswith("kopf")]


async def test_the_leader_works_on_after_an_error_in_the_stream_of_a_watch(any_server, caplog):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        token = controller.leader.token

        async def breaks():
            await stage.api.announce(resource_of(Kind.BARRIER), "ERROR", {"code": 504, "metadata": {"uid": ""}})
            return "the watches ended" in caplog.text

        await eventually(breaks, "the watch has ended")
        for expected in (3, 4):  # the first may be found by a list
            await stage.api.apply(Kind.BARRIER, "b", {"expected": expected})
            await stage.shown("b", progress=f"0/{expected}")
        assert (controller.leader.leads, controller.leader.token) == (True, token)


async def test_a_failed_discovery_is_repeated(any_server):
    refusals = [404]
    async with Stage(any_server.url) as stage:
        stage.api.refuse = lambda request: refusals.pop() if refusals and request.url.path == "/apis" else None
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 2})
        async with stage.controller():
            await stage.shown("b", progress="0/2")
    assert not refusals


async def test_a_flood_of_events_leaves_turns_of_the_loop_to_the_election(any_server, monkeypatch):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        for expected in (2, 3):  # the first may be found by a list
            await stage.api.apply(Kind.BARRIER, "b", {"expected": expected})
            await stage.shown("b", progress=f"0/{expected}")
        body, handled = stage.api.found(Kind.BARRIER, "b"), []
        monkeypatch.setattr(controller.watch, "apply", lambda resource, _: handled.append(resource))
        for number in range(2_000):
            metadata = {**body["metadata"], "uid": f"uid-{number % 200}"}
            await stage.api.announce(resource_of(Kind.BARRIER), "MODIFIED", {**body, "metadata": metadata})
        while (before := len(handled)) < 2_000:
            await asyncio.sleep(0)
            assert len(handled) - before <= 16
