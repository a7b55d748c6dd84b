"""Writes the tombstone of a pod or Job that owes an arrival, as the API server deletes it. No deletion is refused."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import dataclass, field
from time import monotonic
from typing import TYPE_CHECKING, Final

from konductor_core.kube_client import ApiError, Conflict, Scope
from konductor_core.rules.arrivals import tombstones
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.jobs import Job, owes_arrivals
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeJob
from konductor_core.values.shapes import mapping, text

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json
    from konductor_webhook.kube.cluster import Cluster
    from konductor_webhook.review import Request

__all__ = ["TombstoneWriter"]

log = logging.getLogger(__name__)

_KINDS: Final = frozenset({("", "Pod"), ("batch", "Job")})
RECOUNT_AFTER: Final = 10.0
RECOUNT_EVERY: Final = 50
"""Seconds, and own tombstones, after which those of a namespace are counted again. Other replicas write some, too."""


@dataclass(slots=True)
class _Count:
    """The weight of a namespace's tombstones: as `listed` before `until`, and `added` by this replica since."""

    listed: int = 0
    added: int = 0
    until: float = 0.0
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class TombstoneWriter:
    """Writes tombstones into the webhook's own namespace, up to the limit of the namespace that they are from."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._counts: dict[str, _Count] = {}

    async def record(self, request: Request) -> tuple[str, ...]:
        """Write the tombstone for a request, if it needs one. Return warnings for the client.

        The object is read from the API: a review that another client has sent must not make anything arrive.
        """
        if request.operation != "DELETE" or request.kind not in _KINDS or request.dry_run:
            return ()
        ref = ObjectRef(request.kind[1], request.namespace, text(mapping(request.old, "metadata"), "name"))
        try:
            body = await self._cluster.object(ref) if ref.name else None
            if body is None or (deleted := _debtor(ref.kind, body)) is None:
                return ()
            data = tombstones.data_of(deleted)
            if not await self._admit(ref.namespace, tombstones.weight_of(data)):
                log.warning("%s: %s", ref, tombstones.limit_reached())
                return (f"konductor: {tombstones.limit_reached()}",)
            name = ObjectRef("ConfigMap", self._cluster.secret.namespace, f"konductor-tombstone-{deleted.uid}")
            labels = {tombstones.LABEL: "true", tombstones.NAMESPACE_LABEL: ref.namespace}
            with suppress(Conflict):  # it is deleted a second time
                await self._cluster.api.create(name, {"data": data}, labels)
        except ApiError as error:
            log.warning("%s: %s; only controllers that run now know how it has ended", ref, error)
        return ()

    async def _admit(self, namespace: str, weight: int) -> bool:
        """Count another tombstone of a namespace, unless that is at its limit."""
        now = monotonic()
        if namespace not in self._counts:
            self._counts = {name: kept for name, kept in self._counts.items() if kept.until > now or kept.lock.locked()}
        count = self._counts.setdefault(namespace, _Count())
        async with count.lock:
            is_full = count.listed + count.added >= tombstones.LIMIT
            if monotonic() >= count.until or count.added >= RECOUNT_EVERY or (is_full and count.added):
                scope = Scope("ConfigMap", self._cluster.secret.namespace, f"{tombstones.NAMESPACE_LABEL}={namespace}")
                weights, _ = await self._cluster.api.snapshot(
                    scope, lambda body: tombstones.weight_of(body.get("data"))
                )
                count.listed, count.added, count.until = sum(weights), 0, monotonic() + RECOUNT_AFTER
            if count.listed + count.added >= tombstones.LIMIT:
                return False
            count.added += weight
            return True


def _debtor(kind: str, body: Json) -> Attempt | Job | None:
    """Return a Job whose pods arrive somewhere, or such a pod if it has ended; None for any other object."""
    if kind == "Job":
        return Job.of(body) if owes_arrivals(KubeJob(body)) else None
    pod = Attempt.of(body)
    return pod if pod is not None and pod.ended else None
