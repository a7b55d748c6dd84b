"""Publishes suspended Jobs, and pods that only their helper containers keep alive, for `koncli explain`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.arrivals.ledger import places_of
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.flows.reading import idle
from konductor_core.flows.reading.idle import FinishedPod, IdleWork, SuspendedJob
from konductor_core.flows.reading.obstacles import MOST

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.watches.view import Pod, Table, View
    from konductor_core.values.identity import ObjectRef
    from konductor_core.work.arrivals.jobs import Job

__all__ = ["IdleReports"]

REPEAT: Final = 25.0
"""Seconds after which a note is published again, so that it does not expire."""


class IdleReports:
    """Follows the pods of a view, and the `jobs` that the controller watches."""

    def __init__(self, view: View, jobs: Table[ObjectRef, Job], store: Store) -> None:
        self._view = view
        self._store = store
        self._suspended: dict[ObjectRef, SuspendedJob] = {}
        self._finished: dict[ObjectRef, Pod] = {}
        self._queue = WorkQueue(self._publish, workers=2, spacing=1.0, longest_spacing=3.0, outages=(Unavailable,))
        jobs.listeners.append(self._job_changed)
        view.pods.listeners.append(self._pod_changed)

    async def run(self) -> None:
        """Publish until cancelled."""
        for key in self._suspended:
            self._queue.add(key.namespace)
        for pod in self._finished.values():
            self._queue.add(_namespace_of_leases(pod))
        await self._queue.run()

    def _job_changed(self, key: ObjectRef, _before: Job | None, job: Job | None) -> None:
        known = self._suspended.pop(key, None)
        if job and job.is_suspended and job.is_active:
            self._suspended[key] = SuspendedJob(job.name, _owed_by(job))
        if known != self._suspended.get(key):
            self._queue.add(key.namespace)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, pod: Pod | None) -> None:
        if known := self._finished.pop(key, None):
            self._queue.add(_namespace_of_leases(known))
        if pod and pod.lingering and pod.is_active and pod.acquires and not pod.lease_use.has_released:
            self._finished[key] = pod
            self._queue.add(_namespace_of_leases(pod))

    async def _publish(self, namespace: str) -> float | None:
        jobs = [job for key, job in self._suspended.items() if key.namespace == namespace]
        jobs.sort(key=lambda job: not job.owes)  # the note has a limit, and only a gate can wait for the others
        pods = []
        for key, pod in self._finished.items():
            if _namespace_of_leases(pod) == namespace and self._view.invites(namespace, key.namespace):
                pods.append(FinishedPod(pod.names[namespace], pod.lingering))
        if not self._view.is_ending(namespace):
            await self._store.run(idle.publish(namespace, IdleWork(tuple(jobs), tuple(pods))))
        if jobs or pods:
            return REPEAT
        self._queue.forget(namespace)
        return None


def _namespace_of_leases(pod: Pod) -> str:
    return pod.wanted.acquire_namespace or pod.key.namespace


def _owed_by(job: Job) -> tuple[str, ...]:
    """Return the objects at which a Job arrives. Its run is the key only of keyed ones, which the Job does not say."""
    objects = set()
    for template in job.templates:
        for place, target in places_of(template):
            objects |= {place.id, target.object}
    return tuple(sorted(objects)[:MOST])
