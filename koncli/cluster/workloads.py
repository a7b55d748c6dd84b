"""What only the cluster knows of a workload: that it exists, and why a namespace without Redis has no pods."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from konductor_core.check.templates import templates_in
from konductor_core.flows.reading.obstacles import Obstacle, printable
from konductor_core.rules.lifecycle.refusals import EVENTS, Refusal, lacks_pods, latest_refusals, workload_id

if TYPE_CHECKING:
    from koncli.cluster.connection import Cluster

__all__ = ["is_workload", "refused_by_webhook"]

WORKLOADS_READ: Final = 10


def is_workload(cluster: Cluster, namespace: str, name: str) -> bool:
    """Tell if `KIND/NAME` exists, and is a pod or has a pod template."""
    if not re.fullmatch(r"[A-Za-z][-\w.]*/[a-z0-9][-a-z0-9.]*", name, re.ASCII):
        return False
    return any(templates_in(cluster.get(namespace, name)))


def refused_by_webhook(cluster: Cluster, namespace: str) -> tuple[Obstacle, ...]:
    """Return the workloads that lack pods because of Konductor's webhook, as the controller would note them."""
    events = cluster.get(namespace, "events", f"--field-selector={EVENTS}").get("items", ())
    refusals = [refusal for refusal in latest_refusals(map(Refusal.of, events)) if refusal.webhook]
    found = []
    for refusal in refusals[-WORKLOADS_READ:]:
        body = cluster.get(namespace, refusal.workload.id)
        if lacks_pods(refusal, body):
            found.append(Obstacle(workload_id(refusal, body), printable(refusal.text), webhook=refusal.webhook))
    return tuple(found)
