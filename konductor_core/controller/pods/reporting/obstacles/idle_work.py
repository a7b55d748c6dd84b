"""Publishes the Jobs and pods that others may wait for, but that do no work, for `koncli explain`.

These are suspended Jobs, and pods that keep their locks after their main containers have ended, because a helper
container still runs.

A *note* is what the controller writes to Redis about one namespace for that command. To *arrive* is to be counted at a
barrier or wait group. A Job's *run*, such as tonight's date, is its default *key*: the copy of a keyed object that it
uses.
"""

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
    """Keeps each namespace's note of suspended Jobs and finished pods up to date."""

    def __init__(self, cache: ClusterCache, jobs: Table[ObjectRef, Job], store: RedisStore) -> None:
        self._cache = cache
        self._store = store
        self._notes = NotePublisher(self._write, spacing=1.0, longest=3.0)
        self.run = self._notes.run
        jobs.event_handlers.append(self._job_changed)
        cache.pods.event_handlers.append(self._pod_changed)

    def _job_changed(self, ref: ObjectRef, _before: Job | None, job: Job | None) -> None:
        suspended_job = (
            SuspendedJob(job.name, _arrival_objects(job)) if job and job.is_suspended and job.is_active else None
        )
        self._notes.put(ref.namespace, str(ref), suspended_job)

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, pod: Pod | None) -> None:
        # `lingering` has the containers that still run after the main containers have ended.
        if before and before.lingering:
            self._notes.put(before.lock_namespace, str(ref), None)
        if pod and pod.lingering and pod.is_active and pod.acquires and not pod.lease_use.has_released:
            self._notes.put(pod.lock_namespace, str(ref), pod)

    async def _write(self, namespace: str, entries: dict[str, SuspendedJob | Pod]) -> None:
        # A pod is left out if it may not use this namespace's locks. Otherwise it appears under its name as a holder.
        jobs, pods = [], []
        for entry in entries.values():
            if isinstance(entry, SuspendedJob):
                jobs.append(entry)
            elif self._cache.invites(namespace, entry.key.namespace):
                pods.append(FinishedPod(entry.names[namespace], entry.lingering))
        # The note has a limit, so the Jobs that arrive somewhere come first. Only a condition can wait for the others.
        jobs.sort(key=lambda job: not job.pending_arrivals)
        if not self._cache.is_terminating(namespace):
            await self._store.run(idle.publish(namespace, IdleWork(tuple(jobs), tuple(pods))))


def _arrival_objects(job: Job) -> tuple[str, ...]:
    """Return the objects at which a Job arrives, each with and without the Job's run as its key.

    The run is the key only if the object is keyed, and the Job does not say whether it is.
    """
    objects = set()
    for template in job.templates:
        for place, target in places_of(template):
            objects |= {place.id, target.object}
    return tuple(sorted(objects)[:MOST])
