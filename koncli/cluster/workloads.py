"""Asks the cluster what Redis cannot show: whether a workload exists, and whether the webhook refuses its pods."""

import re
from typing import TYPE_CHECKING, Final

from konductor_core.check.templates import templates_in
from konductor_core.flows.reading.obstacles import Obstacle, printable
from konductor_core.rules.lifecycle.refusals import EVENTS, Refusal, lacks_pods, latest_refusals, workload_id

if TYPE_CHECKING:
    from koncli.cluster.connection import Cluster

__all__ = ["is_workload", "refused_by_webhook"]

MAX_WORKLOADS_READ: Final = 10


def is_workload(cluster: Cluster, namespace: str, name: str) -> bool:
    """Return whether `name`, written as `KIND/NAME`, exists, and is a pod or has a pod template."""
    if not re.fullmatch(r"[A-Za-z][-\w.]*/[a-z0-9][-a-z0-9.]*", name, re.ASCII):
        return False
    return any(templates_in(cluster.get(namespace, name)))


def refused_by_webhook(cluster: Cluster, namespace: str) -> tuple[Obstacle, ...]:
    """Return the workloads that lack pods because Konductor's webhook refuses them, according to their Events.

    The result has the form in which the controller would record them in Redis.
    """
    events = cluster.get(namespace, "events", f"--field-selector={EVENTS}").get("items", ())
    refusals = [refusal for refusal in latest_refusals(map(Refusal.of, events)) if refusal.webhook]
    obstacles = []
    for refusal in refusals[-MAX_WORKLOADS_READ:]:
        body = cluster.get(namespace, refusal.workload.id)
        if lacks_pods(refusal, body):
            obstacles.append(Obstacle(workload_id(refusal, body), printable(refusal.text), webhook=refusal.webhook))
    return tuple(obstacles)
