"""Computes what a replica answers at `/healthz`, `/readyz`, `/metrics` and `/status`."""

import asyncio
from typing import TYPE_CHECKING, Any, Final

from konductor_core import __version__
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.observability.condition_waits import longest_waits
from konductor_core.values.installation import GUIDE

if TYPE_CHECKING:
    from konductor_core.controller.wiring import Wiring

__all__ = ["metrics_text", "status_document", "stuck", "unready"]

MAX_STALL_SECONDS: Final = 90.0
"""`/healthz` fails if work is due and none has ended for this long. A single reconciliation times out sooner."""


def stuck(replica: Wiring) -> list[str]:
    """Return why `/healthz` must fail, as sentences. The list is empty while the work queue makes progress."""
    if replica.queue.stalled() > MAX_STALL_SECONDS:
        return [f"objects are due, and none has been reconciled for {replica.queue.stalled():.0f} s"]
    return []


def unready(replica: Wiring) -> list[str]:
    """Return why `/readyz` must fail, as sentences: the reasons for which this replica could not lead.

    Redis must have answered once, so that a rollout with a wrong password or certificate keeps the old replicas,
    which work. A later outage makes no replica unready, because another replica could do no more.
    """
    problems = [] if replica.cache.synced else ["the objects of the cluster are not listed yet"]
    if not replica.redis_check.answered:
        problems.append(replica.redis_check.outage)
    elif replica.ownership.refusal:
        problems.append(f"{replica.ownership.refusal}; {GUIDE}")
    elif replica.cache.synced and not replica.ownership.stands:
        problems.append("Redis has not accepted the ID of this installation yet")
    return problems


def metrics_text(replica: Wiring) -> bytes:
    """Return the answer of `/metrics`."""
    replica.metrics.backlog.set(_backlog(replica))
    replica.metrics.unscheduled.set(replica.pods.scheduling_gates.waiting if replica.leader.leads else 0)
    replica.metrics.without_lease.clear()
    if replica.leader.leads:
        for namespace, count in replica.pods.lost_leases.still_running().items():
            replica.metrics.without_lease.labels(namespace).set(count)
    replica.metrics.condition_waits.clear()
    waits = replica.pods.conditions.waits() if replica.leader.leads else {}
    denied = replica.pods.scheduling_gates.denials.blocked() if replica.leader.leads else {}
    if waits or denied:
        for series, seconds in longest_waits(replica.cache.pods.items, waits, denied, wall_clock_ms()).items():
            replica.metrics.condition_waits.labels(*series).set(seconds)
    return replica.metrics.text()


def _backlog(replica: Wiring) -> int:
    """Return the number of objects and statuses that are due. A standby handles none, and reports 0."""
    return replica.queue.backlog() + replica.statuses.backlog() if replica.leader.leads else 0


def status_document(replica: Wiring) -> dict[str, Any]:
    """Return the answer of `/status`."""
    now = asyncio.get_running_loop().time()
    swept_at = replica.sweep.done_at
    problems = [
        *stuck(replica),
        *unready(replica),
        replica.redis_check.outage,
        replica.redis_check.refusal,
        replica.redis_check.eviction,
        replica.redis_check.missing,
        replica.connection_secrets.problem,
        replica.functions.problem,
    ]
    return {
        "version": __version__,
        "instance": replica.settings.instance,
        "active": replica.leader.leads,
        "fencingToken": replica.leader.token,
        "synced": replica.cache.synced,
        "backlog": _backlog(replica),
        "objects": replica.metrics.summary(),
        "secondsSinceSweep": None if swept_at is None else round(now - swept_at, 1),
        "problems": list(dict.fromkeys(problem for problem in problems if problem)),
    }
