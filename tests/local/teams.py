"""Manifests of teams that share the namespace `warehouse`."""

from typing import TYPE_CHECKING

from tests.local.running import konductor

if TYPE_CHECKING:
    from tests.local.running import Manifest

HOST = "warehouse"


def placed(namespace: str, manifest: Manifest) -> Manifest:
    """A manifest in a namespace, or without one if that is empty."""
    return {**manifest, "metadata": {**manifest["metadata"], "namespace": namespace}} if namespace else manifest


def host(guests: str = "team-a, team-b") -> Manifest:
    """The shared Namespace."""
    metadata = {"name": HOST, "annotations": {"konductor.io/shared-with": guests}}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def connections(permits: int, cap: int | None = None) -> Manifest:
    """The shared Semaphore."""
    capped = {} if cap is None else {"maxPerNamespace": cap}
    return placed(HOST, konductor("Semaphore", "connections", permits=permits, **capped))


def guest(namespace: str, workload: Manifest, **annotations: str) -> Manifest:
    """A workload whose pods acquire the shared Semaphore. An empty annotation is left out."""
    wanted = {"acquire_namespace": HOST, "acquire_semaphore": "connections", **annotations}
    pod = workload if workload["kind"] == "Pod" else workload["spec"]["template"]
    named = {f"konductor.io/{name.replace('_', '-')}": value for name, value in wanted.items() if value}
    pod.setdefault("metadata", {})["annotations"] = named
    return placed(namespace, workload)
