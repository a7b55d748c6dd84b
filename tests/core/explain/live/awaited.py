"""Snapshots of gated pods, with the cluster's pods that they wait for."""

from types import SimpleNamespace

from koncli.cluster.awaited_pods import PodReader
from konductor_core.conditions.wait_for import Unmet
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from tests.core.explain.live.given import check
from tests.support.awaited_pods import service
from tests.support.snapshots import NOW

READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}


def pending(kind, name, **more):
    return Unmet(check(kind, name, "Complete" if kind == "Job" else "Ready", "Pending", **more), "pending", "Pending")


def snapshot(waits, pods, *, events=(), jobs=(), statuses=(), origins=None):
    """With None for `pods`, the user may not list them."""
    lists = {"pods": pods, "services": [service("db"), service("web")], "events": events, "jobs": jobs}
    cluster = SimpleNamespace(has_redis=True, get=lambda _, kind, *__: {} if pods is None else {"items": lists[kind]})
    gated = tuple(GatedPod(name, NOW - 5_000, (unmet,)) for name, unmet in waits.items())
    return PodReader(cluster).add_pods(
        NamespaceSnapshot("etl", statuses, WaitNotes(NOW, gated=gated), origins=origins or {})
    )
