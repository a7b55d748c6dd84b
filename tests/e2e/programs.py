"""Pods that run koncli or the library, and the statuses that they change."""

from typing import TYPE_CHECKING, Any

from tests.e2e.cluster import PATIENCE, Document, Namespace
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Callable

STAY = "trap 'echo told; exit 0' TERM; while :; do sleep 0.1; done"
"""Runs until TERM."""


def konductor(kind: str, name: str, **spec: Any) -> Document:
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def running(namespace: Namespace, name: str) -> bool:
    """Return whether the pod's own container has started."""
    statuses = namespace.get(f"pod/{name}")["status"].get("containerStatuses", [])
    return any(each.get("started") for each in statuses)


def eventually(what: str, condition: Callable[[], object]) -> None:
    until(condition, what, timeout=PATIENCE, interval=0.2)


def status(namespace: Namespace, what: str) -> dict[str, Any]:
    kind, _, name = what.partition("/")
    found: dict[str, Any] = namespace.get(f"{kind}.konductor.io/{name}").get("status", {})
    return found
