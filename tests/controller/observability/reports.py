"""What a controller on a stage reports: Events and metrics."""

from typing import TYPE_CHECKING

from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.controller.controller import Controller
    from tests.controller.stage import Stage


def told(stage: Stage, name: str, reason: str, uid: str = "") -> list[str]:
    """Return the messages of the Events about an object for a reason."""
    found = [each for each in stage.api.events(name) if each["reason"] == reason]
    return [each["message"] for each in found if uid in {"", each["involvedObject"]["uid"]}]


def metric(controller: Controller, line: str) -> float | None:
    """Return the value of a metric, or None if it is absent."""
    rows = (row.rpartition(" ") for row in controller.metrics.text().decode().splitlines())
    return next((float(value) for name, _, value in rows if name == line), None)


def labelled(name: str, key: str, kind: Kind = Kind.BARRIER) -> str:
    return f'{name}{{kind="{kind}",name="{key}",namespace="etl"}}'
