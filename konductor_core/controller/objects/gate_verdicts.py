"""Keeps a restore from giving a gate a verdict on other conditions, or from another cluster. Pure.

A status may lag behind its spec, or come from a backup. So each status records what its verdicts are about.
`lua/lib/gate.lua` has the same rules for the gates that Redis has not lost.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from konductor_core.values.durations import rfc3339

if TYPE_CHECKING:
    from konductor_core.controller.watches.cluster_cache import Resource
    from konductor_core.models import GateSpec
    from konductor_core.values.shapes import Json

__all__ = ["restorable_status", "verdict_scope"]

_OUTLAST_VERDICT: Final = ("epoch", "createdAt", "key", "override")


def verdict_scope(spec: GateSpec, namespace: str, installation: str) -> dict[str, str]:
    """Return the fields of a status that name the conditions and the cluster of its verdicts."""
    return {"conditionsHash": spec.conditions_hash(namespace), "installation": installation}


def restorable_status(gate: Resource, spec: GateSpec, installation: str, now_ms: int) -> Json:
    """Return the status of a gate without the verdicts that do not hold for this spec in this cluster."""
    status = gate.status
    has_moved = status.get("installation", installation) != installation
    if "conditionsHash" in status:
        has_changed = status["conditionsHash"] != spec.conditions_hash(gate.key.namespace)
    else:  # an earlier release wrote the status, so any later change may have been one of the conditions
        has_changed = status.get("observedGeneration", gate.generation) < gate.generation
    if not has_moved and not has_changed:
        return status
    if not spec.keyed:
        return _undecided(status, now_ms)
    keys = []
    for key in status.get("keys") or []:
        if has_moved or key.get("verdict") == "Waiting":
            keys.append(_undecided(key, now_ms))
        else:
            keys.append({**key, "isOutdated": True})
    return {**status, "keys": keys}


def _undecided(status: Json, now_ms: int) -> dict[str, Any]:
    kept = {name: status[name] for name in _OUTLAST_VERDICT if name in status}
    return {**kept, "phase": status.get("override") or "Waiting", "revisedAt": rfc3339(now_ms)}
