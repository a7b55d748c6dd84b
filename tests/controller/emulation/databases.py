"""A database in the emulated API: a StatefulSet, its Service, and the custom resource of an operator."""

from typing import Any, Final

import kmock

from konductor_core.conditions.services import SERVICE_NAME
from tests.controller.emulation.api import ENDPOINT_SLICES, SERVICES, STATEFUL_SETS, Api

DATABASES: Final = kmock.resource("example.org", "v1beta1", "databases")
LISTED: Final = "databases.example.org"
KINDS: Final = ("StatefulSet", "Service", "Database")


def install_crd(api: Api) -> None:
    """Serve the kind Database."""
    api.resources[DATABASES] = kmock.ResourceInfo(
        kind="Database", singular="database", shortnames={"db"}, verbs={"list", "watch", "get"}, namespaced=True
    )


def condition(kind: str, name: str) -> dict[str, Any]:
    """Return a gate's condition on an object."""
    if kind == "Database":
        return {"apiVersion": "example.org/v1beta1", "kind": kind, "name": name}
    return {"type": kind, "name": name}


async def create(api: Api, kind: str, name: str, namespace: str = "etl") -> None:
    """Create an object that is not ready."""
    if kind == "Service":
        await api.add(SERVICES, name, namespace)
        await api.add(ENDPOINT_SLICES, f"{name}-x", namespace, metadata={"labels": {SERVICE_NAME: name}})
    else:
        await api.add(
            DATABASES if kind == "Database" else STATEFUL_SETS, name, namespace, status={"observedGeneration": 1}
        )


async def make_ready(api: Api, kind: str, name: str, namespace: str = "etl") -> None:
    """Report an object as ready."""
    if kind == "Service":
        await api.change(ENDPOINT_SLICES, f"{name}-x", namespace, endpoints=[{"addresses": ["192.0.2.1"]}])
    elif kind == "Database":
        await api.change(DATABASES, name, namespace, status={"conditions": [{"type": "Ready", "status": "True"}]})
    else:
        await api.change(STATEFUL_SETS, name, namespace, status={"readyReplicas": 1})
