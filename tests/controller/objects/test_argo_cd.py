"""The health check of docs/recipes/argo-cd.md, run on resources as the controller writes them."""

from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.values.identity import Kind
from tests.controller.objects.argo_cd import MANIFESTS, health
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

(GATE,) = (document for document in MANIFESTS if document["kind"] == "Gate")
SPECS: dict[Kind, dict[str, Any]] = {Kind.SEMAPHORE: {"permits": 1}, Kind.BARRIER: {"expected": 2}}


async def test_a_sync_wave_waits_for_a_gate(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(Kind.BARRIER, "tables", {"keyed": True, "expected": 1})
        await stage.api.apply(Kind.GATE, "tables-loaded", GATE["spec"])

        def state() -> str:
            return health(stage.api.found(Kind.GATE, "tables-loaded"))

        assert state() == "Progressing"
        await stage.shown("tables-loaded", Kind.GATE, phase="Waiting", progress="0/1")
        assert state() == "Progressing"
        await stage.konductor.barrier("tables", key="v2").arrive("load")
        await eventually(lambda: state() == "Healthy", "the gate is healthy")


async def test_a_gate_that_failed_fails_the_sync(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(Kind.GATE, "late", {**GATE["spec"], "timeout": "200ms"})
        await eventually(lambda: health(stage.api.found(Kind.GATE, "late")) == "Degraded", "it is degraded")


@pytest.mark.parametrize("kind", [kind for kind in Kind if kind is not Kind.GATE])
async def test_every_other_kind_is_healthy_once_its_spec_is_in_force(kind: Kind, any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(kind, "x", SPECS.get(kind, {}))
        await eventually(lambda: health(stage.api.found(kind, "x")) == "Healthy", "it is healthy")


def test_a_wait_record_is_healthy_without_a_status() -> None:
    assert health({"kind": "WaitRecord", "metadata": {}}) == "Healthy"
