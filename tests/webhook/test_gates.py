"""A change that adds a dependency cycle of Gates is refused, if the API answers in time."""

import socket
from collections.abc import Callable
from typing import Any, Final

import kmock
import pytest

from konductor_core.pods.annotations import MIRROR_LABEL
from konductor_core.values.identity import API_VERSION, GROUP, VERSION
from konductor_webhook.kube import lookups
from konductor_webhook.kube.lookups import GateLookup
from tests.webhook.api import Api, cluster_of
from tests.webhook.serving import review, serving

pytestmark = pytest.mark.server

GATES: Final = kmock.resource(GROUP, VERSION, "gates")


@pytest.fixture(autouse=True)
def _without_time_limit(monkeypatch):
    """The webhook admits a Gate after 2 s of searching, so a stalled machine would decide in place of the search."""
    monkeypatch.setattr(lookups, "SEARCH_TIMEOUT", None)


def gate(name: str, *targets: str, namespace: str = "etl") -> dict[str, Any]:
    """Return a gate that waits for others, written as `name` or `namespace/name`."""
    conditions = []
    for target in targets:
        where, _, what = target.rpartition("/")
        conditions.append({"type": "Gate", "name": what, **({"namespace": where} if where else {})})
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": API_VERSION, "kind": "Gate", "metadata": metadata, "spec": {"conditions": conditions}}


def api_with(*present: dict[str, Any]) -> Api:
    api = Api()
    api.resources[GATES] = kmock.ResourceInfo(kind="Gate", verbs={"get"}, namespaced=True)
    for each in present:
        api.objects[GATES, each["metadata"]["namespace"], each["metadata"]["name"]] = each
    return api


async def asked(api: Api, sent: dict[str, Any], **request: Any) -> dict[str, Any]:
    """Have a gate reviewed by a webhook that reaches this API."""
    async with cluster_of(api) as cluster, serving() as served:
        served.server.gates = GateLookup(cluster)
        return await served.ask("/validate", review(sent, kind=(GROUP, "Gate"), **request))


@pytest.mark.parametrize(
    "present,sentence",
    [
        ((), None),
        ((gate("b"), gate("c", "b")), None),
        ((gate("b", "c"), gate("c", "b")), None),
        ((gate("b", "a"),), "gate/a waits for gate/b, which waits for gate/a: none of them could open"),
        (
            (gate("b", "other/x"), gate("x", "etl/a", namespace="other")),
            "gate/a waits for gate/b, which waits for a gate of another namespace, which waits for gate/a",
        ),
        ((gate("b", "x"), gate("x", "a", namespace="other")), None),
    ],
)
async def test_a_ring_that_the_api_shows_is_refused(present: tuple[dict[str, Any], ...], sentence: str | None) -> None:
    response = await asked(api_with(*present), gate("a", "b"))
    assert response["allowed"] is (sentence is None)
    if sentence is not None:
        assert response["status"]["message"].startswith(sentence)


async def test_a_gate_that_names_itself_is_refused_without_a_question() -> None:
    async with serving() as served:
        response = await served.ask("/validate", review(gate("a", "etl/a"), kind=(GROUP, "Gate")))
    assert response["status"]["message"].startswith("gate/a waits for gate/a")


def spelled(name: str, target: str, **fields: str) -> dict[str, Any]:
    """Return a gate whose condition has these fields in place of `type: Gate`."""
    return gate(name) | {"spec": {"conditions": [{"name": target, **fields}]}}


BY_KIND: Final = {"apiVersion": API_VERSION, "kind": "Gate"}
CYCLE: Final = "gate/a waits for gate/b, which waits for gate/a"


@pytest.mark.parametrize(
    "sent, present, cycle",
    [
        (spelled("a", "b", **BY_KIND), spelled("b", "a", **BY_KIND), CYCLE),
        (gate("a", "b"), spelled("b", "a", **BY_KIND, condition="open"), CYCLE),
        (spelled("a", "b", kind="Gate"), gate("b", "a"), CYCLE),
        (spelled("a", "b", type="gates.konductor.io"), gate("b", "a"), CYCLE),
        (spelled("a", "a", **BY_KIND), gate("b"), "gate/a waits for gate/a"),
        (spelled("a", "b", **BY_KIND), gate("b"), None),
        (spelled("a", "b", **BY_KIND, condition="Failed"), gate("b", "a"), None),
        (spelled("a", "b", type="Gate", state="Failed"), gate("b", "a"), None),
        (spelled("a", "b", **BY_KIND, namespace="other"), gate("b", "a"), None),
        (spelled("a", "b", apiVersion="example.com/v1", kind="Gate"), gate("b", "a"), None),
        (gate("a", "b"), spelled("b", "a", kind="Gate", state="malformed"), None),
    ],
)
async def test_a_new_gate_that_completes_a_cycle_is_refused_in_any_spelling(
    sent: dict[str, Any], present: dict[str, Any], cycle: str | None
) -> None:
    response = await asked(api_with(present), sent)
    assert_refuses(response, cycle)


def assert_refuses(response: dict[str, Any], cycle: str | None) -> None:
    """Assert that a response refuses this cycle. For None, assert that it allows the Gate and names no cycle."""
    assert response["allowed"] is (cycle is None)
    assert not [warning for warning in response.get("warnings", []) if "none of them could open" in warning]
    if cycle:
        assert response["status"]["message"] == f"{cycle}: none of them could open; take out one of these conditions"


def gate_by_kind(name: str, *targets: str) -> dict[str, Any]:
    """Return a gate whose conditions have `apiVersion` and `kind`."""
    return gate(name) | {"spec": {"conditions": [{"name": target, **BY_KIND} for target in targets]}}


GateMaker = Callable[..., dict[str, Any]]


@pytest.mark.parametrize("before", [gate, gate_by_kind])
@pytest.mark.parametrize("after", [gate, gate_by_kind])
@pytest.mark.parametrize(
    "old_targets, new_targets, cycle",
    [
        pytest.param("free", "free b", CYCLE, id="adds a cycle"),
        pytest.param("free", "free a", "gate/a waits for gate/a", id="adds itself"),
        pytest.param("b", "b", None, id="keeps a cycle"),
        pytest.param("b", "free b", None, id="keeps a cycle and adds a harmless condition"),
        pytest.param("a", "a free", None, id="keeps itself"),
        pytest.param("b c", "c", None, id="removes one of two cycles"),
        pytest.param("b", "b c", "gate/a waits for gate/c, which waits for gate/a", id="adds a second cycle"),
        pytest.param("a", "a b", CYCLE, id="adds a cycle beside a shorter one"),
        pytest.param(
            "b",
            "b before-b",
            "gate/a waits for gate/before-b, which waits for gate/b, which waits for gate/a",
            id="adds a cycle that joins the old one",
        ),
    ],
)
async def test_an_update_is_refused_only_for_a_cycle_that_it_adds(
    before: GateMaker, after: GateMaker, old_targets: str, new_targets: str, cycle: str | None
) -> None:
    old, sent = before("a", *old_targets.split()), after("a", *new_targets.split())
    sent["spec"]["timeout"] = "1h"
    api = api_with(old, gate("free"), gate("b", "a"), gate_by_kind("c", "a"), gate("before-b", "b"))
    assert_refuses(await asked(api, sent, operation="UPDATE", oldObject=old), cycle)


async def test_an_update_that_waits_for_an_opening_in_place_of_a_failure_adds_a_cycle() -> None:
    old = spelled("a", "b", **BY_KIND, condition="Failed")
    response = await asked(api_with(old, gate("b", "a")), gate_by_kind("a", "b"), operation="UPDATE", oldObject=old)
    assert_refuses(response, CYCLE)


async def test_a_gate_whose_spec_stays_and_one_that_goes_are_let_through() -> None:
    api, sent = api_with(gate("b", "a")), gate("a", "b")
    assert (await asked(api, sent, operation="UPDATE", oldObject=sent))["allowed"]
    sent["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert (await asked(api, sent, operation="UPDATE", oldObject=gate("a")))["allowed"]


async def test_the_mirror_of_a_gate_that_koncli_made_is_let_through_so_that_its_ring_can_be_told() -> None:
    sent = gate("a", "b")
    sent["metadata"]["labels"] = {MIRROR_LABEL: "true"}
    assert (await asked(api_with(gate("b", "a")), sent))["allowed"]


async def test_an_api_that_is_silent_or_gone_lets_the_gate_through(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lookups, "SEARCH_TIMEOUT", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        async with cluster_of(api_with(gate("b", "a"))) as cluster, serving() as served:
            served.server.gates = GateLookup(cluster)
            for port in (silent.getsockname()[1], 1):
                cluster.api._client.configuration.host = f"http://127.0.0.1:{port}"
                assert (await served.ask("/validate", review(gate("a", "b"), kind=(GROUP, "Gate"))))["allowed"]
