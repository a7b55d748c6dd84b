"""docs/recipes/argo-cd.md. The test plays Argo CD: it recreates the hook, and runs the page's health check on it."""

from typing import TYPE_CHECKING

from tests.controller.objects.argo_cd import health
from tests.recipes.apps import runnable, soon

if TYPE_CHECKING:
    from tests.e2e.cluster import Namespace

BARRIER = {
    "apiVersion": "konductor.io/v1",
    "kind": "Barrier",
    "metadata": {"name": "tables"},
    "spec": {"keyed": True, "expected": 1},
}


def sync(namespace: Namespace, application: str, version: str, timeout: str = "30m") -> str:
    gate, *_ = runnable("argo-cd", "kind: Gate", {"shop": application, "v2": version, "30m": timeout})
    name = f"gate/{gate['metadata']['name']}"
    namespace("delete", name, "--ignore-not-found")
    namespace.apply(BARRIER, gate)
    return name


def blocks_its_wave(namespace: Namespace, gate: str) -> None:
    assert health(namespace.until_status(gate, {"phase": "Waiting", "progress": "0/1"})) == "Progressing"


def opens_after_the_load(namespace: Namespace, gate: str, version: str) -> None:
    blocks_its_wave(namespace, gate)
    namespace.run(f"load-{version}", f"koncli barrier arrive tables/{version} load")
    soon(lambda: health(namespace.get(gate)) == "Healthy", f"{gate} is healthy")


def test_each_version_in_a_row_waits_for_its_own_tables(namespace: Namespace) -> None:
    for version in ("v2", "v3"):
        opens_after_the_load(namespace, sync(namespace, "shop", version), version)


def test_two_applications_at_once_have_their_own_gates(namespace: Namespace) -> None:
    shop, billing = sync(namespace, "shop", "v2"), sync(namespace, "billing", "v3")
    opens_after_the_load(namespace, shop, "v2")
    opens_after_the_load(namespace, billing, "v3")


def test_a_sync_that_timed_out_can_be_retried(namespace: Namespace) -> None:
    gate = sync(namespace, "shop", "v2", timeout="1s")
    soon(lambda: health(namespace.get(gate)) == "Degraded", "the sync fails")
    opens_after_the_load(namespace, sync(namespace, "shop", "v2"), "v2")
