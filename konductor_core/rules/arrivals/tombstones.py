"""Reads and writes tombstones: ConfigMaps in Konductor's namespace with the last state of a deleted pod or Job.

A pod may succeed and be deleted while Redis or the controller is down, and its barrier must still count it. So the
webhook writes a tombstone while the API server deletes the object. The controller deletes the tombstone when Redis has
the result. Unlike a finalizer, a tombstone blocks no deletion, drain or uninstallation.

The data has the fields of an `Attempt` (a pod) or a `Job` as JSON, under the key `pod` or `job`. Readers ignore unknown
fields. A Job's *templates* are the pods that it would make, as `Attempt`s.
"""

import dataclasses
import json
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.pods.annotations import PREFIX
from konductor_core.rules.arrivals.attempts import ArrivalTarget, Attempt, Exit
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.values.identity import ObjectRef

__all__ = ["LABEL", "LIMIT", "NAMESPACE_LABEL", "Tombstone", "data_of", "limit_reached", "weight_of"]

LABEL: Final = f"{PREFIX}tombstone"
NAMESPACE_LABEL: Final = f"{PREFIX}tombstone-namespace"
"""The label with the namespace of the pod or Job. Tombstones of stored format 3 lack it."""

LIMIT: Final = 1_000
"""The most tombstones of one namespace, each counted with its weight."""
CHARS_PER_WEIGHT: Final = 10_000
"""A large tombstone counts once more for each so many characters."""

MAX_TEMPLATES: Final = 100
"""The most of a Job's `templates` that a tombstone stores."""


class Tombstone(NamedTuple):
    """A tombstone as the API has it."""

    key: ObjectRef
    """The ConfigMap."""
    uid: str
    """The uid of the ConfigMap."""
    deleted: Attempt | Job | None
    """The pod or Job. None if this release cannot read it."""
    weight: int = 1
    """How many times the tombstone counts towards `LIMIT`."""

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Tombstone:
        """Return the tombstone in an answer of the API."""
        config_map = KubeObject(body)
        data = body.get("data") or {}
        try:
            fields = _stored_fields(data)
            deleted = _job(fields, config_map.created_ms) if "job" in data else _attempt(fields)
        except AttributeError, LookupError, TypeError, ValueError:
            deleted = None
        return cls(config_map.ref("ConfigMap"), config_map.uid, deleted, weight_of(data))


def weight_of(data: Mapping[str, str] | None) -> int:
    """Return how many times a tombstone with this data counts for the limit."""
    return 1 + sum(map(len, (data or {}).values())) // CHARS_PER_WEIGHT


def limit_reached() -> str:
    """Return the report for a namespace that has no room for another tombstone."""
    return (
        f"the namespace has reached its limit of {LIMIT:,} tombstones, so only running controllers remember how "
        "deleted pods and Jobs have ended: delete them more slowly, or check that the controller reaches Redis"
    )


def data_of(deleted: Attempt | Job) -> dict[str, str]:
    """Return the `data` of the ConfigMap for a deleted pod or Job."""
    if isinstance(deleted, Job):
        templates = [_fields_of(template) for template in deleted.templates[:MAX_TEMPLATES]]
        fields = asdict(replace(deleted, templates=())) | {"templates": templates}
        return {"job": json.dumps(fields)}
    return {"pod": json.dumps(_fields_of(deleted))}


def _stored_fields(data: Mapping[str, str]) -> dict[str, Any]:
    """Return all fields in the `data` of a ConfigMap.

    Stored formats 4 to 10 have some fields under the key `more`, and formats 5 to 10 others under `optional`. The list
    `templates` in `optional` has further fields for each of a Job's templates.
    """
    fields: dict[str, Any] = json.loads(data.get("job") or data["pod"]) | json.loads(data.get("more", "{}"))
    optional: dict[str, Any] = json.loads(data.get("optional", "{}"))
    for template, further_fields in zip(fields.get("templates", ()), optional.pop("templates", ()), strict=False):
        template.update(further_fields)
    return fields | optional


def _known(fields: Mapping[str, Any], kind: type[Attempt | Job]) -> dict[str, Any]:
    """Return the stored fields that `kind` has. After a rollback, a tombstone may have further ones."""
    return {field.name: fields[field.name] for field in dataclasses.fields(kind) if field.name in fields}


def _fields_of(pod: Attempt) -> dict[str, Any]:
    """Return the fields of a pod under their stored names."""
    return {"goals" if name == "targets" else name: value for name, value in asdict(pod).items()}


def _attempt(fields: dict[str, Any]) -> Attempt:
    """Return the pod with these stored fields. JSON has turned their tuples into lists."""
    targets = tuple(ArrivalTarget(*target) for target in fields["goals"])
    tuples = {name: tuple(fields.get(name, ())) for name in ("awaited", "called_waits", "gated_for", "locks")}
    pod = Attempt(**_known(fields | tuples, Attempt), targets=targets)
    return replace(pod, exit=Exit(*pod.exit))


def _job(fields: dict[str, Any], deleted_ms: int) -> Job:
    """Return the Job with these stored fields. An unfinished Job has ended at `deleted_ms`."""
    # Stored format 3 has at most a single template, under `stand_in`, and no `size`.
    stand_in = fields.get("stand_in")
    templates = tuple(map(_attempt, fields.pop("templates", [stand_in] if stand_in else [])))
    ranges = {name: tuple(map(tuple, fields.get(name, ()))) for name in ("completed", "failed", "kept")}
    job = Job(**{"size": fields["completions"] or 1, **_known(fields, Job), **ranges}, templates=templates)
    return replace(job, counted=tuple(job.counted), ended_ms=job.ended_ms if job.outcome else deleted_ms)
