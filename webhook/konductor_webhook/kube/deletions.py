"""Writes the tombstone of an ended pod, or of a Job, while the API server deletes it. No deletion is ever refused."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.kube_client import ApiError, Conflict
from konductor_core.values.identity import ObjectRef
from konductor_core.values.shapes import mapping, text
from konductor_core.work.attempts import Attempt
from konductor_core.work.jobs import Job
from konductor_core.work.tombstones import LABEL, data_of

if TYPE_CHECKING:
    from konductor_webhook.kube.cluster import Cluster
    from konductor_webhook.review import Request

__all__ = ["Deletions"]

log = logging.getLogger(__name__)

_KINDS: Final = frozenset({("", "Pod"), ("batch", "Job")})


class Deletions:
    """Writes tombstones into the webhook's own namespace."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    async def record(self, request: Request) -> None:
        """Write the tombstone for a request, if it needs one.

        The object is read from the API: a review that another client has sent must not make anything arrive.
        """
        if request.operation != "DELETE" or request.kind not in _KINDS or request.dry_run:
            return
        ref = ObjectRef(request.kind[1], request.namespace, text(mapping(request.old, "metadata"), "name"))
        try:
            body = await self._cluster.object(ref) if ref.name else None
            deleted = None if body is None else Job.of(body) if ref.kind == "Job" else Attempt.of(body)
            if deleted is not None and _is_needed(deleted):
                name = ObjectRef("ConfigMap", self._cluster.secret.namespace, f"konductor-tombstone-{deleted.uid}")
                with suppress(Conflict):  # it is deleted a second time
                    await self._cluster.api.create(name, {"data": data_of(deleted)}, {LABEL: "true"})
        except ApiError as error:
            log.warning("%s: %s; only controllers that run now know how it has ended", ref, error)


def _is_needed(deleted: Attempt | Job) -> bool:
    """Tell if an object has an outcome. A Job that is deleted in mid-work has one if its pods arrive somewhere."""
    return bool(deleted.outcome or deleted.templates) if isinstance(deleted, Job) else deleted.ended
