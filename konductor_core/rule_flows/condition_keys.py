"""Finds out which key of a keyed resource a condition of `wait-for` means, for the controller.

A keyed barrier `loaded` has an independent copy for each key. For a pod with `konductor.io/run: v2` (its *run*),
`wait-for: barrier/loaded` means the copy with the key `v2`.

A `Flow` is a generator that yields calls to Redis. `ObjectKeys` are the Redis keys of one object or copy.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.observed_states import UNUSED_KEY
from konductor_core.errors import InvalidInput, NotFound
from konductor_core.flows.maintenance import gated_waiters, object_metadata
from konductor_core.flows.protocol.objects import resolve
from konductor_core.flows.reading.snapshots import read_summary
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.conditions.observed_states import ObservedState
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

__all__ = ["resolve_and_create_keys", "state_of_missing"]

_KONDUCTOR_KINDS: Final = frozenset(Kind)


def resolve_and_create_keys(
    conditions: Iterable[Condition], pod: ObjectRef, uid: str, run: str
) -> Flow[list[Condition]]:
    """Return a pod's conditions, with its run as the key of each keyed barrier, wait group, gate or Once.

    Also create the missing keys of the gates in the pod's own namespace.
    """
    resolved_conditions = []
    for condition in conditions:
        target = reference_of(condition, pod.namespace)
        if target.kind in _KONDUCTOR_KINDS:
            target = yield from resolve(target, run)  # adds the run as the key, if the object is keyed and has none
        if target.kind == Kind.GATE and target.key and target.namespace == pod.namespace:
            yield from _create_key_if_missing(target, pod.name, uid)
        resolved_conditions.append(replace(condition, key=target.key) if target.key else condition)
    return resolved_conditions


def state_of_missing(target: ObjectRef) -> Flow[ObservedState | None]:
    """Return the state of an object or key that Redis does not have: `UNUSED_KEY`, or None for "does not exist".

    A missing key of a lock does not exist, because no run is due to use it.
    """
    kind = Kind(target.kind)
    if not target.key or not kind.opens:
        return None
    parent_epoch = yield from object_metadata.epoch_of(ObjectKeys(target.namespace, kind, target.name))
    return UNUSED_KEY if parent_epoch else None


def _create_key_if_missing(gate: ObjectRef, pod: str, uid: str) -> Flow[None]:
    """Create the missing key of an existing gate, by counting the pod as a waiter and dropping it again.

    Only a waiter creates a gate's key, and the controller evaluates only the keys that exist.
    """
    redis_keys = ObjectKeys(gate.namespace, Kind.GATE, gate.name, gate.key)
    is_key_missing = yield from _is_missing(redis_keys)
    if not is_key_missing:
        return
    is_gate_missing = yield from _is_missing(ObjectKeys(gate.namespace, Kind.GATE, gate.name))
    if not is_gate_missing:
        yield from gated_waiters.count_waiter(redis_keys, pod, uid)
        yield from gated_waiters.drop_waiter(redis_keys, uid)


def _is_missing(redis_keys: ObjectKeys) -> Flow[bool]:
    """Return whether Redis lacks the gate, or the gate's copy, that has these Redis keys."""
    try:
        yield from read_summary(redis_keys)
    except NotFound:
        return True
    except InvalidInput:  # the gate is not keyed, which the condition's state will say
        pass
    return False
