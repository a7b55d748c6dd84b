"""Copies of injected pods, as `kubectl debug --copy-to` makes them: they lack owner, and labels or annotations."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.pods.annotations import ARRIVES, COORDINATED_LABEL, SCHEDULING_GATE, WORK, Annotation
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.members import JOB_STAMP
from konductor_core.values.participants import COPY, VARIABLES
from konductor_core.values.shapes import items, named
from konductor_webhook.injection.placement import own_init_containers

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json

__all__ = ["MARKS", "as_copy"]

MARKS: Final = (VARIABLES["name"], "KONDUCTOR_POD_UID")
"""The variables by which a container is known to come from an injected pod."""

_OF_THE_WORK: Final = frozenset({*ARRIVES.values(), Annotation.ARRIVE_ON, Annotation.ARRIVAL_ID, Annotation.HOLD_UNTIL})


def as_copy(pod: Json) -> Json:
    """Return a copy without Konductor's containers and scheduling gate, and unable to arrive; any other pod as it is.

    It waits and acquires only if it has kept those annotations, and joins no hold.
    """
    copy = KubeObject(pod)
    spec, annotations = copy.spec, copy.annotations
    has_annotations = WORK in annotations or Annotation.STATUS in annotations or not copy.name
    if copy.owners or (has_annotations and COORDINATED_LABEL in copy.labels):
        return pod
    containers = named(spec, "containers", "spec.")
    if not any({v["name"] for v in named(each, "env", "spec.containers.")}.issuperset(MARKS) for each in containers):
        return pod
    changed = {
        "containers": list(map(_marked, containers)),
        "initContainers": list(map(_marked, own_init_containers(spec))),
        "schedulingGates": [
            each for each in items(spec, "schedulingGates", "spec.") if each != {"name": SCHEDULING_GATE}
        ],
    }
    kept = {name: value for name, value in annotations.items() if name not in _OF_THE_WORK}
    return {**pod, "metadata": {**copy.metadata, "annotations": kept}, "spec": {**spec, **changed}}


def _marked(container: Json) -> Json:
    own = [each for each in named(container, "env") if each["name"] not in {COPY, JOB_STAMP, *VARIABLES.values()}]
    return {**container, "env": [*own, {"name": COPY, "value": "true"}]}
