"""Finds the resources of Konductor that the new defaults affect. Does no I/O."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from koncli.doctor.upgrade.changes import Affected, Change
from konductor_core.conditions.cycles import CycleSearch
from konductor_core.errors import InvalidInput
from konductor_core.models.registry import SPECS
from konductor_core.pods.annotations import MIRROR_LABEL
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import KubeObject
from konductor_webhook.validation.gate_cycles import targets_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from konductor_core.values.shapes import Json

__all__ = ["affected_resources"]


def affected_resources(bodies: Sequence[Json]) -> Iterator[Affected]:
    """Yield each change that affects one of these resources."""
    for body in bodies:
        yield from _key_changes(Kind(body["kind"]), KubeObject(body))
    yield from _gates_in_cycles([KubeObject(body) for body in bodies if body["kind"] == Kind.GATE])


def _key_changes(kind: Kind, resource: KubeObject) -> Iterator[Affected]:
    """Yield the change for a resource whose keys would stay without `keyTTL`, unless a user has chosen that time."""
    try:
        spec = SPECS[kind].from_dict(resource.spec)
    except InvalidInput:  # the controller has not accepted this spec, and says so in the status
        return
    without_ttl = replace(spec, key_ttl_ms=None)
    if not without_ttl.keeps_keys:
        return
    origin = "made by koncli or the library" if resource.labels.get(MIRROR_LABEL) == "true" else ""
    if spec.key_ttl_ms is None:
        yield Affected(Change.KEYS_STAY, resource.namespace, resource.ref(kind).id, origin)
    elif spec.key_ttl_ms == without_ttl.effective_key_ttl_ms:
        yield Affected(Change.KEYS_STILL_EXPIRE, resource.namespace, resource.ref(kind).id, origin)


def _gates_in_cycles(gates: Sequence[KubeObject]) -> Iterator[Affected]:
    targets = {gate.ref(Kind.GATE): targets_of(gate.body, gate.namespace) for gate in gates}
    for start, first_targets in targets.items():
        search = CycleSearch(start, first_targets)
        while search.pending:
            gate = search.next()
            search.add(gate, targets.get(gate, ()))
        if search.cycle:
            yield Affected(Change.GATE_CYCLE, start.namespace, start.id, search.describe())
