"""The keys that the conditions of `wait-for` mean, for the controller and local runs."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import reference_of
from konductor_core.errors import InvalidInput, NotFound
from konductor_core.flows.maintenance import gated_waiters
from konductor_core.flows.protocol.objects import resolve
from konductor_core.flows.reading.snapshots import read_summary
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

__all__ = ["resolve_and_create_keys"]

_OURS: Final = frozenset(Kind)


def resolve_and_create_keys(
    conditions: Iterable[Condition], pod: ObjectRef, uid: str, run: str
) -> Flow[list[Condition]]:
    """Return a pod's conditions, with its run as the key of keyed latches. Create the missing keys of gates."""
    keyed = []
    for condition in conditions:
        target = reference_of(condition, pod.namespace)
        if target.kind in _OURS:
            target = yield from resolve(target, run)
        if target.kind == Kind.GATE and target.key and target.namespace == pod.namespace:
            yield from _create_key(target, pod.name, uid)
        keyed.append(replace(condition, key=target.key) if target.key else condition)
    return keyed


def _create_key(gate: ObjectRef, pod: str, uid: str) -> Flow[None]:
    """Wait for a gate's missing key once. Only a waiter creates the key, and only keys that exist are evaluated."""
    keys = ObjectKeys(gate.namespace, Kind.GATE, gate.name, gate.key)
    if (yield from _is_missing(keys)) and not (
        yield from _is_missing(ObjectKeys(gate.namespace, Kind.GATE, gate.name))
    ):
        yield from gated_waiters.count_waiter(keys, pod, uid)
        yield from gated_waiters.drop_waiter(keys, uid)


def _is_missing(keys: ObjectKeys) -> Flow[bool]:
    try:
        yield from read_summary(keys)
    except NotFound:
        return True
    except InvalidInput:  # the gate is not keyed, which the condition's state will say
        pass
    return False
