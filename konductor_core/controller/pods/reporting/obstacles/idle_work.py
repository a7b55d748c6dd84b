"""Publishes suspended Jobs, and pods that only their helper containers keep alive, for `koncli explain`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.controller.pods.arrivals.attempt_cache import places_of
from konductor_core.controller.pods.reporting.notes import NotePublisher
from konductor_core.flows.reading import idle
from konductor_core.flows.reading.idle import FinishedPod, IdleWork, SuspendedJob
from konductor_core.flows.reading.obstacles import MOST

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod, Table
    from konductor_core.rules.arrivals.jobs import Job
    from konductor_core.values.identity import ObjectRef

__all__ = ["IdleWorkReporter"]


class IdleWorkReporter:
    """Follows the pods of a cache, and the `jobs` that the controller watches."""

    def __init__(self, cache: ClusterCache, jobs: Table[ObjectRef, Job], store: RedisStore) -> None:
        self._cache = cache
        self._store = store
        self._notes = NotePublisher(self._write, spacing=1.0, longest=3.0)
        self.run = self._notes.run
        jobs.event_handlers.append(self._job_changed)
        cache.pods.event_handlers.append(self._pod_changed)

    def _job_changed(self, key: ObjectRef, _before: Job | None, job: Job | None) -> None:
        suspended = SuspendedJob(job.name, _owed_by(job)) if job and job.is_suspended and job.is_active else None
        self._notes.put(key.namespace, str(key), suspended)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, pod: Pod | None) -> None:
        if before and before.lingering:
            self._notes.put(before.lock_namespace, str(key), None)
        if pod and pod.lingering and pod.is_active and pod.acquires and not pod.lease_use.has_released:
            self._notes.put(pod.lock_namespace, str(key), pod)

    async def _write(self, namespace: str, entries: dict[str, SuspendedJob | Pod]) -> None:
        jobs, pods = [], []
        for entry in entries.values():
            if isinstance(entry, SuspendedJob):
                jobs.append(entry)
            elif self._cache.invites(namespace, entry.key.namespace):
                pods.append(FinishedPod(entry.names[namespace], entry.lingering))
        jobs.sort(
            key=lambda job: not job.pending_arrivals
        )  # the note has a limit, and only a gate can wait for the others
        if not self._cache.is_terminating(namespace):
            await self._store.run(idle.publish(namespace, IdleWork(tuple(jobs), tuple(pods))))


def _owed_by(job: Job) -> tuple[str, ...]:
    """Return the objects at which a Job arrives. Its run is the key only of keyed ones, which the Job does not say."""
    objects = set()
    for template in job.templates:
        for place, target in places_of(template):
            objects |= {place.id, target.object}
    return tuple(sorted(objects)[:MOST])
