"""Reads the observed state of a Kubernetes object that a condition names. Does no I/O.

An *observed state* is the few values that conditions ask about. `conditions/observed_states.py` reads what a Gate
needs. This module adds what only `wait-for` asks about: whether the object is being deleted, a Job's end time and *run*
(its pods' annotation `konductor.io/run`), and the fields of other objects' statuses.
"""

import json
from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.conditions.observed_states import STATE_FROM_BODY, resource_state
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.variables import Variables
from konductor_core.rules.schedules import scheduled_time
from konductor_core.values.kube_objects import KubeJob, KubeObject

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.conditions.observed_states import ObservedState
    from konductor_core.values.shapes import Json

__all__ = ["awaited_state", "template_value"]


def awaited_state(kind: str, body: Json) -> ObservedState:
    """Return the observed state of an object from its API body. The kind must not be one of Konductor's own."""
    observed_state = STATE_FROM_BODY.get(kind, resource_state)(body)
    subject = KubeObject({"metadata": body.get("metadata")})  # a custom resource's other fields may have any form
    if kind == "Service":  # its state is completed later, from its EndpointSlices
        return observed_state
    if kind == "Job":
        job = KubeJob(body)
        variables = Variables(job.template.labels, job.template.annotations, scheduled_time(job.metadata, None))
        run = template_value(variables, Annotation.RUN)
        return replace(observed_state, is_deleting=subject.is_deleting, run=run, ended_ms=job.ended_ms)
    fields = dict(_scalar_fields(body.get("status")))
    is_outdated = subject.is_outdated(fields.get(".status.observedGeneration"))
    return replace(observed_state, is_deleting=subject.is_deleting, fields=fields, is_outdated=is_outdated)


def _scalar_fields(status: object) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each scalar in a status, as `kubectl wait` compares them. Lists are skipped."""
    pending = [(".status", status)]
    for path, value in pending:  # the list grows while the loop runs
        if isinstance(value, dict):
            pending += [(f"{path}.{name}", child) for name, child in value.items() if "." not in name]
        elif isinstance(value, str):
            yield path, value.strip()
        elif isinstance(value, bool | int | float):
            yield path, json.dumps(value)


def template_value(template: Variables, annotation: Annotation) -> str:
    """Return a pod template's annotation with its variables replaced, or "" if the template lacks it.

    If a variable can be replaced only in the pods, the text is returned as it is, and so equals no pod's value.
    """
    if annotation not in template.annotations:
        return ""
    try:
        return template.value_of(annotation)
    except InvalidInput:
        return str(template.annotations[annotation])
