"""Handles copies of injected pods, such as those of `kubectl debug --copy-to`.

A copy has the original's containers and variables, but no owner, and it lacks the labels or the annotations. Left as it
is, it could *arrive* in the original's name: a barrier or wait group would count it as the original.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.pods.annotations import ARRIVES, COORDINATED_LABEL, SCHEDULING_GATE, WORK, Annotation
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.members import JOB_STAMP
from konductor_core.values.participants import COPY, VARIABLES
from konductor_core.values.shapes import items, named
from konductor_webhook.injection.placement import own_init_containers

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json

__all__ = ["MARKS", "as_copy", "has_marks"]

MARKS: Final = (VARIABLES["name"], "KONDUCTOR_POD_UID")
"""A container that has all of these variables comes from an injected pod."""

_DROPPED_ANNOTATIONS: Final = frozenset(
    {*ARRIVES.values(), Annotation.ARRIVE_ON, Annotation.ARRIVAL_ID, Annotation.HOLD_UNTIL}
)
"""The annotations with which a copy would arrive, or join a `hold-until` lock."""


def as_copy(pod: Json) -> Json:
    """Return a copied pod without Konductor's containers and scheduling gate, and unable to arrive.

    The copy waits and acquires only if it has kept those annotations, and it joins no hold. A pod that is no copy is
    returned unchanged.
    """
    copy = KubeObject(pod)
    spec, annotations = copy.spec, copy.annotations
    # An original has an owner, or has both the webhook's label and its annotations. An original whose name is yet to
    # be generated may have got no annotation.
    has_annotations = WORK in annotations or Annotation.STATUS in annotations or not copy.name
    if copy.owners or (has_annotations and COORDINATED_LABEL in copy.labels):
        return pod
    containers = named(spec, "containers", "spec.")
    if not any(has_marks(container) for container in containers):
        return pod
    changed = {
        "containers": [_marked_as_copy(container) for container in containers],
        "initContainers": [_marked_as_copy(container) for container in own_init_containers(spec)],
        "schedulingGates": [
            gate for gate in items(spec, "schedulingGates", "spec.") if gate != {"name": SCHEDULING_GATE}
        ],
    }
    kept = {name: value for name, value in annotations.items() if name not in _DROPPED_ANNOTATIONS}
    return {**pod, "metadata": {**copy.metadata, "annotations": kept}, "spec": {**spec, **changed}}


def has_marks(container: Json) -> bool:
    """Return whether a container comes from an injected pod."""
    return {variable["name"] for variable in named(container, "env", "spec.containers.")}.issuperset(MARKS)


def _marked_as_copy(container: Json) -> Json:
    """Return a container without the variables that identify the original's work, and with the variable `COPY`."""
    own = [
        variable
        for variable in named(container, "env")
        if variable["name"] not in {COPY, JOB_STAMP, *VARIABLES.values()}
    ]
    return {**container, "env": [*own, {"name": COPY, "value": "true"}]}
