"""Decides which verdicts in a Gate's status may be restored after Redis has lost the gate. Does no I/O.

A *verdict* is the result of a gate's conditions: Waiting, Open or Failed. A status may lag behind its spec, or come
from the backup of another cluster. A restore must not open a gate because other conditions were met, or because they
were met elsewhere. So each status records a hash of the conditions, and the *installation*, which is the cluster's ID.

`lua/lib/gate.lua` has the same rules for the gates that Redis has not lost.

A *keyed* gate has many independent copies, its *keys*, each with its own verdict.
"""

from typing import TYPE_CHECKING, Any, Final

from konductor_core.values.durations import rfc3339

if TYPE_CHECKING:
    from konductor_core.controller.watches.cluster_cache import Resource
    from konductor_core.models import GateSpec
    from konductor_core.values.shapes import Json

__all__ = ["restorable_status", "verdict_scope"]

_FIELDS_KEPT_WITHOUT_VERDICT: Final = ("epoch", "createdAt", "key", "override")


def verdict_scope(spec: GateSpec, namespace: str, installation: str) -> dict[str, str]:
    """Return the fields of a status that name the conditions and the cluster of its verdicts."""
    return {"conditionsHash": spec.conditions_hash(namespace), "installation": installation}


def restorable_status(gate: Resource, spec: GateSpec, installation: str, now_ms: int) -> Json:
    """Return the status of a gate without the verdicts that do not hold for this spec in this cluster."""
    status = gate.status
    has_moved = status.get("installation", installation) != installation
    if "conditionsHash" in status:
        has_changed = status["conditionsHash"] != spec.conditions_hash(gate.key.namespace)
    else:  # up to stored format 5 a status has no hash, so any later change may have been one of the conditions
        has_changed = status.get("observedGeneration", gate.generation) < gate.generation
    if not has_moved and not has_changed:
        return status
    if not spec.keyed:
        return _undecided(status, now_ms)
    # Of a keyed gate, a key that was decided in this cluster keeps its verdict, and is marked as outdated.
    keys = []
    for key_status in status.get("keys") or []:
        if has_moved or key_status.get("verdict") == "Waiting":
            keys.append(_undecided(key_status, now_ms))
        else:
            keys.append({**key_status, "isOutdated": True})
    return {**status, "keys": keys}


def _undecided(status: Json, now_ms: int) -> dict[str, Any]:
    """Return the status of a gate, or of one of its keys, with the verdict removed. A manual override stays."""
    kept = {name: status[name] for name in _FIELDS_KEPT_WITHOUT_VERDICT if name in status}
    return {**kept, "phase": status.get("override") or "Waiting", "revisedAt": rfc3339(now_ms)}
