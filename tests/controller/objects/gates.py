"""Gates on the emulated API, and what their statuses say."""

from typing import Any

from konductor_core.controller.settings import gate_kinds
from konductor_core.values.identity import Kind
from tests.controller.emulation import databases
from tests.controller.stage import Stage, eventually

LISTED = gate_kinds(databases.LISTED)
G, B = Kind.GATE, Kind.BARRIER


def on(what: str, **more: Any) -> dict[str, Any]:
    """Return the condition for `Job/x` or `other/Job/x`."""
    *where, kind, name = what.split("/")
    return {"type": kind, "name": name, **({"namespace": where[0]} if where else {}), **more}


async def gate(stage: Stage, name: str, *conditions: dict[str, Any], **spec: Any) -> None:
    await stage.api.apply(G, name, {"conditions": list(conditions), **spec})


def messages(stage: Stage, name: str, namespace: str = "etl") -> list[str]:
    """Return the state of each condition of a gate."""
    return [each["message"] for each in stage.api.status(G, name, namespace).get("checks", [])]


async def says(stage: Stage, name: str, *wanted: str) -> None:
    await eventually(lambda: messages(stage, name) == [*wanted], f"{name} says {wanted}: {messages(stage, name)}")
