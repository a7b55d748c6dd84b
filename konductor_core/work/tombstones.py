"""Tombstones: the last state of a deleted pod or Job, as the data of a ConfigMap in Konductor's namespace.

The webhook writes one while the API server deletes the object. The controller deletes it when Redis has its outcome.
Unlike a finalizer, a tombstone blocks no deletion, drain or uninstallation.
"""

from __future__ import annotations

import json
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.pods.annotations import PREFIX
from konductor_core.values.identity import ObjectRef
from konductor_core.work.attempts import Attempt, Exit, Goal
from konductor_core.work.jobs import Job

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["LABEL", "Tombstone", "data_of"]

LABEL: Final = f"{PREFIX}tombstone"


class Tombstone(NamedTuple):
    """A ConfigMap with its uid, and the pod or Job in it; None if this release cannot read it."""

    key: ObjectRef
    uid: str
    deleted: Attempt | Job | None

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Tombstone:
        """Return the tombstone in an answer of the API."""
        metadata, data = body["metadata"], body.get("data") or {}
        try:
            deleted = _job(json.loads(data["job"])) if "job" in data else _attempt(json.loads(data["pod"]))
        except (LookupError, TypeError, ValueError):
            deleted = None
        return cls(ObjectRef("ConfigMap", metadata["namespace"], metadata["name"]), metadata["uid"], deleted)


def data_of(deleted: Attempt | Job) -> dict[str, str]:
    """Return the data of the ConfigMap."""
    return {deleted.key.kind.lower(): json.dumps(asdict(deleted))}


def _attempt(fields: dict[str, Any]) -> Attempt:
    return replace(Attempt(**fields), goals=tuple(Goal(*each) for each in fields["goals"]), exit=Exit(*fields["exit"]))


def _job(fields: dict[str, Any]) -> Job:
    return replace(
        Job(**fields),
        completed=tuple((first, last) for first, last in fields["completed"]),
        counted=tuple(fields["counted"]),
        stand_in=fields["stand_in"] and _attempt(fields["stand_in"]),
    )
