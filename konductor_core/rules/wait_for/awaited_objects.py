"""The states of the objects of Kubernetes that conditions name, with what only `wait-for` asks about them."""

from __future__ import annotations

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
    """Return the state of an object of any kind but Konductor's own."""
    observed_state = STATE_FROM_BODY.get(kind, resource_state)(body)
    subject = KubeObject({"metadata": body.get("metadata")})  # the rest of a further kind may have any form
    if kind == "Service":
        return observed_state
    if kind == "Job":
        job = KubeJob(body)
        variables = Variables(job.template.labels, job.template.annotations, scheduled_time(job.metadata, None))
        run = template_value(variables, Annotation.RUN)
        return replace(observed_state, is_deleting=subject.is_deleting, run=run, ended_ms=job.ended_ms)
    fields = dict(_plain_fields(body.get("status")))
    is_outdated = subject.is_outdated(fields.get(".status.observedGeneration"))
    return replace(observed_state, is_deleting=subject.is_deleting, fields=fields, is_outdated=is_outdated)


def _plain_fields(status: object) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each value outside of lists, as `kubectl wait` compares them."""
    pending = [(".status", status)]
    for place, value in pending:
        if isinstance(value, dict):
            pending += [(f"{place}.{name}", child) for name, child in value.items() if "." not in name]
        elif isinstance(value, str):
            yield place, value.strip()
        elif isinstance(value, bool | int | float):
            yield place, json.dumps(value)


def template_value(template: Variables, annotation: Annotation) -> str:
    """Return an annotation as pods get it. A variable that only the pods can replace stays, so no value equals it."""
    if annotation not in template.annotations:
        return ""
    try:
        return template.value_of(annotation)
    except InvalidInput:
        return str(template.annotations[annotation])
