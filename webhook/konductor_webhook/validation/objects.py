"""Validation of Konductor's objects beyond their schemas, and warnings about unexpected effects of a change.

A *keyed* object has an independent copy for each *key*. A *lease* is a granted lock or permit, and a *slot* is a permit
with a name. A gate's *verdict* is the result of its conditions.
"""

import re
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, quoted
from konductor_core.models import SPECS, BarrierSpec, GateSpec, SemaphoreSpec
from konductor_core.models.base import fields_of, json_name, shape_of
from konductor_core.models.permits import LockSpec
from konductor_core.pods.annotations import Annotation
from konductor_core.values.durations import MIN_KEPT_TTL, to_ms, to_text
from konductor_core.values.identity import API_VERSION, Kind
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from konductor_core.models import Spec
    from konductor_core.values.shapes import Json

__all__ = ["IN_USE", "check_deletion", "check_object"]

LEASED: Final = (SemaphoreSpec, LockSpec)
"""The specs that have a TTL."""

IN_USE: Final = ("holdersTotal", "keysBusy", "waiting")
"""Fields of a status that count what a deletion would disturb."""


def check_object(kind: str, document: Json, old: Json) -> tuple[str, ...]:
    """Return warnings about a new or changed object. Raises `InvalidInput` for an invalid one.

    `old` is the object before an update, and empty for a new object.
    """
    if kind not in SPECS:
        raise InvalidInput(f"kind {quoted(kind)} does not exist in {API_VERSION} of this version of Konductor")
    if old and old.get("spec") == document.get("spec"):
        return ()
    spec = SPECS[Kind(kind)].from_dict(document.get("spec"))
    before = _old_spec(kind, old)
    _check_durations(spec, mapping(document, "spec"))
    warnings = spec.warnings(document.get("spec"))
    if isinstance(spec, LEASED):
        warnings += _ttl_warnings(spec.ttl_ms, before.ttl_ms if isinstance(before, LEASED) else None)
    if isinstance(spec, SemaphoreSpec):
        warnings += _permit_warnings(spec.permits, before.permits if isinstance(before, SemaphoreSpec) else None)
        warnings += _slot_warnings(spec, mapping(old, "status"), was_named=bool(getattr(before, "slots", ())))
    if isinstance(spec, GateSpec):
        warnings += _gate_warnings(spec, before if isinstance(before, GateSpec) else None, old)
    if isinstance(spec, BarrierSpec) and isinstance(before, BarrierSpec):
        warnings += _barrier_warnings(spec, before, mapping(old, "status").get("phase"))
    return tuple(f"konductor: {warning}" for warning in warnings)


def _check_durations(spec: Spec, written_spec: Json) -> None:
    """Raise `InvalidInput` for a duration in a form that the CRD's schema refuses.

    In a cluster, the API server refuses it before the webhook is called. So this matters only for local checks.
    """
    shapes = {json_name(field): shape_of(field) for field in fields_of(type(spec))} | dict(spec.ignored)
    for name, value in written_spec.items():
        shape = shapes[name]
        if shape.form == "duration" and isinstance(value, str) and not re.fullmatch(shape.pattern or "", value):
            raise InvalidInput(f"spec.{name} {quoted(value)} is not in the form of Go: write {to_text(to_ms(value))}")


def check_deletion(kind: str, old: Json) -> tuple[str, ...]:
    """Return warnings about the deletion of an object that has holders or waiters."""
    status = mapping(old, "status")
    name = f"{kind.lower()}/{mapping(old, 'metadata').get('name')}"
    counts = [status.get(field) for field in IN_USE]
    holders, busy_keys, waiting = (count if isinstance(count, int) else 0 for count in counts)
    warnings = []
    if holders or busy_keys:
        keys_text = f"{busy_keys} key{'s' * (busy_keys > 1)} in use"
        usage_text = keys_text if busy_keys else f"{holders} holder{'s' * (holders > 1)}"
        warnings.append(
            f"{name} has {usage_text}: annotated pods keep their locks; scripts in pods and the local API "
            "keep theirs if it is created again within a day, programs within a minute"
        )
    if waiting:
        warnings.append(f"{name} has {waiting} waiter{'s' * (waiting > 1)}: they wait until it is created again")
    return tuple(f"konductor: {warning}" for warning in warnings)


def _old_spec(kind: str, old: Json) -> Spec | None:
    """Return the spec before the change, or None if there is no valid one."""
    try:
        return SPECS[Kind(kind)].from_dict(old.get("spec")) if old else None
    except InvalidInput:
        return None


def _ttl_warnings(ttl_ms: int, before_ms: int | None) -> list[str]:
    """Return warnings about the TTL of a new object, or one that shrinks. A TTL of 0 means no expiry."""
    if ttl_ms == 0 or (before_ms is not None and 0 < before_ms <= ttl_ms):
        return []
    warnings = []
    if before_ms is not None:
        warnings.append(
            f"ttl shrinks to {to_text(ttl_ms)}: existing leases keep their expiry, but holders that renew less "
            "often lose them"
        )
    if ttl_ms < MIN_KEPT_TTL:
        warnings.append(
            f"ttl {to_text(ttl_ms)} is shorter than the {to_text(MIN_KEPT_TTL)} that pods with annotations need"
        )
    return warnings


def _permit_warnings(permits: int, before: int | None) -> list[str]:
    if permits == 0 and before != 0:
        return ["no permits: requests queue until there are some"]
    if before is not None and permits < before:
        return ["permits shrink: permits in use stay held until their holders release them"]
    return []


def _slot_warnings(spec: SemaphoreSpec, status: Json, *, was_named: bool) -> list[str]:
    """Return warnings about a semaphore's slots. `was_named` is True if it had slots before the change."""
    if spec.slots and not was_named and status.get("holdersTotal"):
        return ["present holders get no slots, and new ones may get what they use: pause it until they are done"]
    if 0 < spec.permits < len(spec.slots):
        return [f"only {spec.permits} of the {len(spec.slots)} slots are used at a time: leave permits out to use all"]
    return []


def _barrier_warnings(spec: BarrierSpec, before: BarrierSpec, phase: object) -> list[str]:
    """Return a warning if a change resets a barrier, or comes too late to have an effect."""
    if spec.cyclic != before.cyclic:
        return ["cyclic changes: the barrier is reset and loses its arrivals"]
    if phase in {"Open", "Failed"} and not (spec.cyclic or spec.keyed) and spec != before:
        return [f"the barrier is {phase} already, and a change has no effect on that: use koncli barrier reset"]
    return []


def _gate_warnings(spec: GateSpec, before: GateSpec | None, old: Json) -> list[str]:
    """Return a warning if a gate has no conditions, if they change, or if a new timeout comes too late."""
    if not spec.conditions and (before is None or before.conditions):
        return ["no conditions: the gate can only be opened manually, with koncli gate open"]
    if before is None:
        return []
    namespace = str(mapping(old, "metadata").get("namespace"))
    verdict = mapping(old, "status").get("verdict")
    if spec.conditions_hash(namespace) != before.conditions_hash(namespace):
        effect = "so the gate is judged anew: new pods may have passed already, and old replicas will wait"
        if spec.keyed:
            effect = "but decided keys keep their verdicts: new pods may have passed already"
        return [f"the conditions change, {effect}; to give each release its own conditions, use {Annotation.WAIT_FOR}"]
    if verdict in {"Open", "Failed"} and not spec.keyed and spec.timeout_ms != before.timeout_ms:
        return [f"the gate is {verdict} already, and a change has no effect on that: use koncli gate reset"]
    return []
