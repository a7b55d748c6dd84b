"""The metrics of the controller and the webhook, with the help texts that Prometheus gets."""

from typing import TYPE_CHECKING

from konductor_core.controller.observability.monitoring import Metrics as ControllerMetrics
from konductor_webhook.server.app import Metrics as WebhookMetrics
from tools.reference.markdown import code, page, table

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

__all__ = ["metrics_page"]


def metrics_page() -> str:
    """Return the page of both programs' metrics."""
    blocks = [
        "[Operations](../operations.md#metrics) says how to collect them.",
        "## Controller",
        _table(ControllerMetrics(limit=1).registry),
        "## Webhook",
        _table(WebhookMetrics().registry),
    ]
    return page("Metrics", "the registries of both programs", blocks)


def _table(registry: CollectorRegistry) -> str:
    rows = []
    for family in registry.collect():
        name = f"{family.name}_total" if family.type == "counter" else family.name
        rows.append((code(name), family.type, family.documentation))
    return table(("Metric", "Type", "Description"), sorted(rows))
