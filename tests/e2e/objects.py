"""Konductor's resources as manifests."""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Mapping

    from tests.e2e.cluster import Document

LABELS = {"pipeline": "etl-demo"}


def barrier(name: str, **spec: Any) -> Document:
    return _object("Barrier", name, spec)


def semaphore(name: str, **spec: Any) -> Document:
    return _object("Semaphore", name, spec)


def _object(kind: str, name: str, spec: Mapping[str, Any]) -> Document:
    metadata = {"name": name, "labels": LABELS}
    return {"apiVersion": "konductor.io/v1", "kind": str(kind), "metadata": metadata, "spec": dict(spec)}
