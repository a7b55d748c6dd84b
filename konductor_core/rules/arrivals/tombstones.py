"""Reads and writes tombstones: ConfigMaps in Konductor's namespace with the last state of a deleted pod or Job.

A pod may succeed and be deleted while Redis or the controller is down, and its barrier must still count it. So the
webhook writes a tombstone while the API server deletes the object. The controller deletes the tombstone when Redis has
the result. Unlike a finalizer, a tombstone blocks no deletion, drain or uninstallation.

The data has the fields of an `Attempt` (a pod) or a `Job` as JSON, spread over three keys so that older controllers can
read it: `pod` or `job`, `MORE`, and `OPTIONAL`. A Job's *templates* are the pods that it would make, as `Attempt`s.
"""

from __future__ import annotations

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
"""The label with the namespace of the pod or Job. Tombstones of earlier releases lack it."""

LIMIT: Final = 1_000
"""The most tombstones of one namespace, each counted with its weight."""
CHARS_PER_WEIGHT: Final = 10_000
"""A large tombstone counts once more for each so many characters."""

MORE: Final = "more"
"""The key of the data with the fields that format 3 lacks. A controller of that release refuses unknown fields."""
_LATER_FIELDS: Final = {
    Attempt: ("awaited", "called_waits", "stops_on_loss", "lost_lease", "awaits_keeper"),
    Job: (
        "size",
        "is_controlled",
        "failed",
        "kept",
        "created_ms",
        "templates",
        "has_deletion_timestamp",
        "is_suspended",
    ),
}
"""The fields that are stored under `MORE`."""
OPTIONAL: Final = "optional"
"""The key of the data with the fields that 0.2.0 would refuse in `MORE`. Readers ignore unknown ones here."""
_OPTIONAL_FIELDS: Final = ("hold", "locks", "time_ms", "is_last_try", "deleted_ms", "gated_for", "labels")
"""The fields that are stored under `OPTIONAL`."""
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
            fields = json.loads(data.get("job") or data["pod"]) | json.loads(data.get(MORE, "{}"))
            deleted = _job(fields, config_map.created_ms) if "job" in data else _attempt(fields)
            if OPTIONAL in data:
                deleted = _with_optional(deleted, json.loads(data[OPTIONAL]))
        except (LookupError, TypeError, ValueError):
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
        fields = asdict(replace(deleted, templates=())) | {"templates": templates, "stand_in": None}
    else:
        fields = _fields_of(deleted)

    # Move the fields that older controllers would refuse to the keys that those controllers do not read.
    more = {name: fields.pop(name) for name in _LATER_FIELDS[type(deleted)]}
    optional = _pop_optional(fields)
    optional["templates"] = [_pop_optional(template) for template in more.get("templates") or ()]
    return {deleted.key.kind.lower(): json.dumps(fields), MORE: json.dumps(more), OPTIONAL: json.dumps(optional)}


def _pop_optional(fields: dict[str, Any]) -> dict[str, Any]:
    """Remove the optional fields from `fields`, and return them."""
    return {name: fields.pop(name) for name in _OPTIONAL_FIELDS if name in fields}


def _with_optional(deleted: Attempt | Job, optional: dict[str, Any]) -> Attempt | Job:
    """Return a pod or Job with the fields that its tombstone has under `OPTIONAL`."""
    if isinstance(deleted, Attempt):
        return _with_pod_fields(deleted, optional)
    templates = tuple(map(_with_pod_fields, deleted.templates, optional["templates"]))
    return replace(deleted, time_ms=optional["time_ms"], labels=optional.get("labels", {}), templates=templates)


def _with_pod_fields(pod: Attempt, optional: dict[str, Any]) -> Attempt:
    """Return a pod with the known fields of `optional`. JSON has turned their tuples into lists."""
    pod = replace(pod, **_pop_optional(dict(optional)))
    return replace(pod, locks=tuple(pod.locks), gated_for=tuple(pod.gated_for))


def _fields_of(pod: Attempt) -> dict[str, Any]:
    """Return the fields of a pod under their stored names."""
    return {"goals" if name == "targets" else name: value for name, value in asdict(pod).items()}


def _attempt(fields: dict[str, Any]) -> Attempt:
    """Return the pod with these stored fields. JSON has turned their tuples into lists."""
    targets = tuple(ArrivalTarget(*target) for target in fields.pop("goals"))
    pod = Attempt(**fields, targets=targets)
    return replace(pod, awaited=tuple(pod.awaited), called_waits=tuple(pod.called_waits), exit=Exit(*pod.exit))


def _job(fields: dict[str, Any], deleted_ms: int) -> Job:
    """Return the Job with these stored fields. An unfinished Job has ended at `deleted_ms`."""
    # Older tombstones have a single template, under `stand_in`, and no `size`.
    stand_in = fields.pop("stand_in")
    templates = tuple(map(_attempt, fields.pop("templates", [stand_in] if stand_in else [])))
    ranges = {name: tuple(map(tuple, fields.get(name, ()))) for name in ("completed", "failed", "kept")}
    job = Job(**{"size": fields["completions"] or 1, **fields, **ranges}, templates=templates)
    return replace(job, counted=tuple(job.counted), ended_ms=job.ended_ms if job.outcome else deleted_ms)
