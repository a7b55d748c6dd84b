"""Gates on StatefulSets, Services and further kinds: discovery, watches, and what a gate says while it cannot read."""

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from konductor_core.conditions.evaluate import GATES_FROM
from konductor_core.conditions.observed_states import ObservedState, resource_state
from konductor_core.controller import settings
from konductor_core.controller.watches import gate_kinds
from konductor_core.errors import InvalidInput
from konductor_core.kube_client import ServedKind
from konductor_core.values.api_kinds import ApiKind
from tests.controller.emulation import databases
from tests.controller.emulation.api import NAMESPACES
from tests.controller.objects.gates import LISTED, G, gate, messages, on, says
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

DATABASE = databases.condition("Database", "db")


@pytest.fixture(autouse=True)
def _quick_discovery(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gate_kinds, "RETRY_SECONDS", 0.05)


async def begins(stage: Stage, text: str) -> None:
    await eventually(lambda: "".join(messages(stage, "g")).startswith(text), f"the gate says {text}")


@pytest.mark.parametrize("kind", databases.KINDS)
async def test_a_change_opens_the_gate_and_ends_the_watch(any_server: Server, kind: str) -> None:
    async with Stage(any_server.url) as stage, stage.controller(gate_kinds=LISTED) as controller:
        databases.install_crd(stage.api)
        await gate(stage, "g", databases.condition(kind, "db"))
        await says(stage, "g", "does not exist")
        await databases.create(stage.api, kind, "db")
        await begins(stage, "has no condition Ready" if kind == "Database" else "NotReady")
        await eventually(lambda: controller.cache.workloads.items, "it is watched")
        await databases.make_ready(stage.api, kind, "db")
        await stage.shown("g", G, phase="Open")
        await eventually(lambda: not controller.cache.workloads.items, "nothing is watched")


async def test_a_gate_of_koncli_waits_for_the_crd_and_the_right_to_read_it(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller(gate_kinds=LISTED):
        await stage.konductor.gate("g").define(["db.example.org/db", "databases.v1beta1.example.org/db=ready"])
        await begins(stage, "its kind is not installed: install the CRD of db.example.org")
        stage.api.refuse = lambda request: 403 if request.url.path.endswith("/databases") else None
        databases.install_crd(stage.api)
        await begins(stage, "its kind is forbidden: add get, list and watch on databases.example.org")
        stage.api.refuse = lambda _: None
        await databases.create(stage.api, "Database", "db")
        await databases.make_ready(stage.api, "Database", "db")
        await stage.shown("g", G, phase="Open")


async def test_status_event_and_explain_say_which_kind_to_list(any_server: Server) -> None:
    remedy = "add databases.example.org to the chart value controller.gateKinds"
    async with Stage(any_server.url) as stage, stage.controller():
        databases.install_crd(stage.api)
        await gate(stage, "g", DATABASE)
        await says(stage, "g", f"its kind is not listed: {remedy}")
        (event,) = stage.api.events("g")
        assert event["reason"] == "UnreadableKind"
        assert remedy in event["message"]
        waiter = asyncio.create_task(stage.konductor.gate("g").wait())
        await stage.shown("g", G, waiting=1)
        assert (await stage.konductor.explain("gate/g")).remedies[0].text == remedy
        await stage.konductor.gate("g").open()
        await waiter


@pytest.mark.parametrize("kind", databases.KINDS)
async def test_another_namespace_must_allow_the_gate(any_server: Server, kind: str) -> None:
    async with Stage(any_server.url) as stage:
        databases.install_crd(stage.api)
        for name, allowed in (("closed", "other"), ("open", "etl")):
            await stage.api.add(NAMESPACES, name, metadata={"annotations": {GATES_FROM: allowed}})
            await databases.create(stage.api, kind, "db", name)
            await databases.make_ready(stage.api, kind, "db", name)
            await gate(stage, name, databases.condition(kind, "db") | {"namespace": name})
        async with stage.controller(gate_kinds=LISTED):
            await stage.shown("open", G, phase="Open")
            await says(stage, "closed", f"namespace closed does not name etl in {GATES_FROM}")


async def test_a_watch_that_lags_opens_no_gate(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        stage.api.continues = True
        databases.install_crd(stage.api)
        await databases.create(stage.api, "Database", "db")
        await gate(stage, "g", DATABASE, on("Mutex/m"))
        async with stage.controller(gate_kinds=LISTED) as controller:
            table = controller.cache.workloads
            await eventually(lambda: table.items, "it is watched")
            (seen,) = table.items.values()
            stale = resource_state({"status": {"conditions": [{"type": "Ready", "status": "True"}]}})
            table.put(seen.key, replace(seen, observed_state=stale))
            await says(stage, "g", "Ready is True", "does not exist")
            await stage.konductor.mutex("m").define()
            await says(stage, "g", "has no condition Ready", "Unlocked")


@pytest.mark.parametrize(
    "name, result",
    [
        ("Database.example.org", "databases.v2.example.org"),
        ("database.v1.example.org", "databases.v1.example.org"),
        ("database.v3.example.org", "name the apiVersion example.org/v2 in the gate"),
        ("region.example.org", "name a namespaced resource in the gate"),
        ("databse.example.org", "name the kind database in the gate"),
    ],
)
def test_a_name_means_the_preferred_version_of_a_namespaced_kind(name: str, result: str) -> None:
    served = [
        ServedKind(ApiKind(f"{kind}s", version, "example.org"), frozenset({kind}), kind == "database")
        for kind, version in (("database", "v2"), ("database", "v1"), ("region", "v1"))
    ]
    resolved = gate_kinds.resolve(ApiKind.parse(name), served, LISTED)
    assert (resolved.remedy.partition(",")[0] if isinstance(resolved, ObservedState) else str(resolved)) == result


@pytest.mark.parametrize("entry", ["secrets", "secrets.v1.", "*.apps", "pods/log", "Certificate"])
def test_secrets_and_wildcards_cannot_be_listed(entry: str) -> None:
    with pytest.raises(InvalidInput):
        settings.gate_kinds(f"{databases.LISTED},{entry}")
