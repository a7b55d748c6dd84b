"""Refuses the change after which one CronJob would wait for another at a Barrier without keys.

Such a Barrier stays open after the first night, so the waiting CronJob starts early in the second. The fault needs
three manifests: the Barrier, the CronJob that arrives (is counted there), and the CronJob that waits. They can be
applied in any order, so the review of each looks up the other two. `konductor_core.check.early_starts` has the rule.

Nothing is cached, because kubectl applies the three within milliseconds. What cannot be read in time is left out, so a
failed lookup can only let a fault pass.
"""

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from konductor_core.check.documents import annotations_of, mapping_in
from konductor_core.check.early_starts import CronJobBarriers, shared_barriers, unkeyed_spec
from konductor_core.conditions.evaluate import GATES_FROM, may_look
from konductor_core.pods.annotations import MIRROR_LABEL
from konductor_core.values.identity import GROUP, Kind, ObjectRef
from konductor_webhook.admit import is_stored
from konductor_webhook.kube.cluster import ApiError

if TYPE_CHECKING:
    from collections.abc import Awaitable, Iterable

    from konductor_core.check.early_starts import SharedBarrier
    from konductor_core.models import BarrierSpec
    from konductor_core.values.shapes import Json
    from konductor_webhook.kube.cluster import Cluster
    from konductor_webhook.review import Request

__all__ = ["shared_barrier_refusal"]

log = logging.getLogger(__name__)

TIMEOUT: Final = 3.0
"""Seconds for all lookups of one review. The API server gives the review five."""


async def shared_barrier_refusal(cluster: Cluster, request: Request) -> str:
    """Return the refusal of a valid CronJob or Barrier whose creation or update adds the fault. Else return ""."""
    if not is_stored(request):
        return ""
    lookups = _Lookups(cluster, request.namespace)
    if request.kind == ("batch", "CronJob"):
        fault = await _added_by_cron_job(lookups, request)
    elif request.kind == (GROUP, Kind.BARRIER):
        fault = await _added_by_barrier(lookups, request)
    else:
        return ""
    return f"{fault.cause(request.namespace)}: {fault.remedy}" if fault else ""


async def _added_by_cron_job(lookups: _Lookups, request: Request) -> SharedBarrier | None:
    """Return a fault that a CronJob is part of after the request, and was not before."""
    new = CronJobBarriers.read(request.object, request.namespace, with_commands=False)
    old = CronJobBarriers.read(request.old, request.namespace, with_commands=False)
    # Only these barriers can get a new fault. So most updates, such as a new image, need no lookup.
    dropped_arrivals = old.possible_arrivals - new.possible_arrivals
    changed = (new.waits - old.waits) | (new.arrivals - old.arrivals) | (new.waits & dropped_arrivals)
    specs = await lookups.unkeyed_specs(changed)
    others = [cron_job for cron_job in await lookups.cron_jobs_at(specs) if cron_job.ref != new.ref]

    def faults_of(cron_job: CronJobBarriers) -> dict[tuple[ObjectRef, ...], SharedBarrier]:
        faults = (*shared_barriers(specs, [cron_job], others), *shared_barriers(specs, others, [cron_job]))
        return {(fault.barrier, fault.waiter.ref, fault.arriver.ref): fault for fault in faults}

    old_faults = faults_of(old)
    return next((fault for parts, fault in faults_of(new).items() if parts not in old_faults), None)


async def _added_by_barrier(lookups: _Lookups, request: Request) -> SharedBarrier | None:
    """Return a fault that a Barrier has after the request, and did not have before."""
    metadata = mapping_in(request.object, "metadata")
    # The controller creates a *mirror* for a barrier that exists in Redis already. A refusal would only hide that.
    if mapping_in(metadata, "labels").get(MIRROR_LABEL) == "true":
        return None
    new_spec, old_spec = unkeyed_spec(request.object), unkeyed_spec(request.old)
    # The only update that can add a fault is the removal of `cyclic`.
    if new_spec is None or (old_spec is not None and (new_spec.cyclic or not old_spec.cyclic)):
        return None
    barrier = ObjectRef(Kind.BARRIER, request.namespace, str(metadata.get("name")))
    cron_jobs = await lookups.cron_jobs_at([barrier])
    old_faults = shared_barriers({barrier: old_spec}, cron_jobs, cron_jobs) if old_spec else ()
    early_waiters = {fault.waiter.ref for fault in old_faults}
    faults = shared_barriers({barrier: new_spec}, cron_jobs, cron_jobs)
    return next((fault for fault in faults if fault.waiter.ref not in early_waiters), None)


class _Lookups:
    """The lookups of one review in the namespace `home`. All of them end within `TIMEOUT`."""

    def __init__(self, cluster: Cluster, home: str) -> None:
        self._cluster = cluster
        self._home = home
        self._deadline = asyncio.get_running_loop().time() + TIMEOUT

    async def unkeyed_specs(self, barriers: Iterable[ObjectRef]) -> dict[ObjectRef, BarrierSpec]:
        """Return the specs of those barriers that exist, have no keys, and are visible from `home`."""
        refs = sorted(barriers)
        specs = await asyncio.gather(*(self._unkeyed_spec(ref) for ref in refs))
        return {ref: spec for ref, spec in zip(refs, specs, strict=True) if spec}

    async def cron_jobs_at(self, barriers: Iterable[ObjectRef]) -> list[CronJobBarriers]:
        """Return the CronJobs of the barriers' namespaces, and for a barrier of `home` also those that may see it."""
        namespaces = {barrier.namespace for barrier in barriers}
        if self._home not in namespaces:
            return await self._cron_jobs_in(namespaces)
        own_cron_jobs, guests = await asyncio.gather(self._cron_jobs_in(namespaces), self._cron_jobs_of_guests())
        return [*own_cron_jobs, *guests]

    async def _unkeyed_spec(self, barrier: ObjectRef) -> BarrierSpec | None:
        if barrier.namespace != self._home and not may_look(await self._gates_from(barrier.namespace), self._home):
            return None
        return unkeyed_spec(await self._read(barrier.id, self._cluster.object(barrier)))

    async def _cron_jobs_of_guests(self) -> list[CronJobBarriers]:
        """Return the CronJobs of the namespaces whose `wait-for` may name the barriers of `home`."""
        guests = {name.strip() for name in (await self._gates_from(self._home)).split(",")} - {"", self._home}
        return await self._cron_jobs_in({""} if "*" in guests else guests)

    async def _gates_from(self, namespace: str) -> str:
        document = await self._read(f"namespace {namespace}", self._cluster.namespace(namespace))
        return str(annotations_of(document).get(GATES_FROM, ""))

    async def _cron_jobs_in(self, namespaces: set[str]) -> list[CronJobBarriers]:
        """Return the CronJobs that use barriers in some namespaces. An empty name stands for all namespaces."""
        lists = await asyncio.gather(*(self._list_cron_jobs(namespace) for namespace in sorted(namespaces)))
        return [cron_job for cron_jobs in lists for cron_job in cron_jobs]

    async def _list_cron_jobs(self, namespace: str) -> list[CronJobBarriers]:
        try:
            async with asyncio.timeout_at(self._deadline):
                cron_jobs = await self._cluster.cron_jobs(namespace, _barriers_of_listed)
        except (ApiError, TimeoutError) as error:
            _log_failure(f"the CronJobs of namespace {namespace or '*'}", error)
            return []
        return [cron_job for cron_job in cron_jobs if cron_job]

    async def _read(self, what: str, lookup: Awaitable[Json | None]) -> Json:
        """Return the object that a lookup finds; an empty one if it is missing or cannot be read."""
        try:
            async with asyncio.timeout_at(self._deadline):
                return await lookup or {}
        except (ApiError, TimeoutError) as error:
            _log_failure(what, error)
            return {}


def _barriers_of_listed(cron_job: Json) -> CronJobBarriers | None:
    """Return the barriers of a stored CronJob. None if it uses none, or is being deleted and so starts no more Jobs."""
    metadata = mapping_in(cron_job, "metadata")
    if metadata.get("deletionTimestamp"):
        return None
    barriers = CronJobBarriers.read(cron_job, str(metadata.get("namespace")), with_commands=False)
    return barriers if barriers.waits or barriers.arrivals else None


def _log_failure(what: str, error: Exception) -> None:
    log.warning("%s: %s; a barrier between CronJobs is not checked", what, str(error) or "no answer in time")
