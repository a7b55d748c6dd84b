"""Writes a tombstone when the API server deletes a pod or Job whose arrival may not be counted yet.

A Job can finish and be deleted while no controller runs. Its barrier would then never count it. A *tombstone* is a
ConfigMap that records how the object ended, so that a controller can count it later. No deletion is refused.

To *arrive* is to be counted at a barrier or wait group. An `Attempt` is what a tombstone records of a pod.
"""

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
"""Seconds after which a namespace's tombstones are listed again, because other replicas write some too."""
RECOUNT_EVERY: Final = 50
"""The weight of tombstones that this replica may add for a namespace before it lists them again."""


@dataclass(slots=True)
class _Usage:
    """How much of its limit for tombstones a namespace has used, by weight. A large tombstone counts several times."""

    listed: int = 0
    """The weight of the tombstones in the last list from the API."""
    added: int = 0
    """The weight that this replica has added since that list."""
    until: float = 0.0
    """When that list becomes too old, by `monotonic`."""
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class TombstoneWriter:
    """Writes tombstones into the webhook's own namespace, up to a limit for each namespace of deleted objects."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._usages: dict[str, _Usage] = {}

    async def record(self, request: Request) -> tuple[str, ...]:
        """Write a tombstone if the request deletes an object that needs one. Return warnings for the client.

        The object is read from the API, not from the request. Otherwise a client other than the API server could forge
        a review, and make something arrive.
        """
        if request.operation != "DELETE" or request.kind not in _KINDS or request.dry_run:
            return ()
        _, kind = request.kind
        ref = ObjectRef(kind, request.namespace, text(mapping(request.old, "metadata"), "name"))
        try:
            body = await self._cluster.object(ref) if ref.name else None
            deleted = None if body is None else _to_record(ref.kind, body)
            if deleted is None:
                return ()
            data = tombstones.data_of(deleted)
            if not await self._admit(ref.namespace, tombstones.weight_of(data)):
                log.warning("%s: %s", ref, tombstones.limit_reached())
                return (f"konductor: {tombstones.limit_reached()}",)
            config_map = ObjectRef("ConfigMap", self._cluster.secret.namespace, f"konductor-tombstone-{deleted.uid}")
            labels = {tombstones.LABEL: "true", tombstones.NAMESPACE_LABEL: ref.namespace}
            with suppress(Conflict):  # an earlier DELETE of this object has written the tombstone
                await self._cluster.api.create(config_map, {"data": data}, labels)
        except ApiError as error:
            log.warning("%s: %s; only controllers that run now know how it has ended", ref, error)
        return ()

    async def _admit(self, namespace: str, weight: int) -> bool:
        """Count a new tombstone for a namespace and return True, or return False if the namespace is at its limit."""
        now = monotonic()
        if namespace not in self._usages:
            # Forget the namespaces whose numbers are too old to be used.
            self._usages = {name: kept for name, kept in self._usages.items() if kept.until > now or kept.lock.locked()}
        usage = self._usages.setdefault(namespace, _Usage())
        async with usage.lock:
            is_full = usage.listed + usage.added >= tombstones.LIMIT
            is_stale = monotonic() >= usage.until or usage.added >= RECOUNT_EVERY
            # Before a refusal that rests on this replica's own additions, check whether tombstones were deleted.
            if is_stale or (is_full and usage.added):
                scope = Scope("ConfigMap", self._cluster.secret.namespace, f"{tombstones.NAMESPACE_LABEL}={namespace}")
                weights, _ = await self._cluster.api.snapshot(
                    scope, lambda body: tombstones.weight_of(body.get("data"))
                )
                usage.listed = sum(weights)
                usage.added = 0
                usage.until = monotonic() + RECOUNT_AFTER
            if usage.listed + usage.added >= tombstones.LIMIT:
                return False
            usage.added += weight
            return True


def _to_record(kind: str, body: Json) -> Attempt | Job | None:
    """Return what a tombstone records: a Job whose pods arrive somewhere, or such a pod if it has ended; else None."""
    if kind == "Job":
        return Job.of(body) if owes_arrivals(KubeJob(body)) else None
    pod = Attempt.of(body)
    return pod if pod is not None and pod.ended else None
