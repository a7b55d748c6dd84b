"""Gives each restored WaitRecord to the revision or workload of its name.

Backup tools restore objects without their owners. A record counts only once it has an owner again, so that it ends with
that revision, and passes no later installation.
"""

import asyncio
from contextlib import suppress
from typing import Final

from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache, owner_reference
from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import Conflict, KubernetesClient, ObjectMissing
from konductor_core.models.wait_record import WORKLOAD_LABEL
from konductor_core.pods.annotations import Annotation
from konductor_core.rules.wait_for.records import WaitRecord, family_of
from konductor_core.rules.wait_for.revisions import OF_WORKLOADS, REVISIONS, Revision, template_of
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject

__all__ = ["RecordAdopter"]

SHORTEST_RETRY: Final = 2.0
LONGEST_RETRY: Final = 600.0
"""Seconds between two searches for the revision of a record: a tenth of the time for which that is missing."""


class RecordAdopter:
    """Follows the records without an owner."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, records: WaitRecordCache) -> None:
        self._api = api
        self._records = records.table
        self._ownerless: dict[tuple[str, str], dict[ObjectRef, float]] = {}
        """When each record was first seen, by the namespace and the name of its revision."""
        self._queue = object_queue(self._adopt, workers=2)
        self.run = self._queue.run
        records.table.event_handlers.append(self._record_changed)
        cache.pods.event_handlers.append(self._pod_changed)

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        # An outcome counts through its proofs, so it needs no owner.
        if after and after.owner is None and not after.outcome:
            self._ownerless.setdefault((key.namespace, after.revision_name), {}).setdefault(key, _now())
            self._queue.add(key)
        elif before and before.owner is None and not before.outcome:
            place = key.namespace, before.revision_name
            del self._ownerless[place][key]
            if not self._ownerless[place]:
                del self._ownerless[place]
            self._queue.forget(key)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        if after and after.gates:
            revision = after.revision.ref if after.revision else key
            for name in (revision.name, family_of(revision).name):
                for record in self._ownerless.get((key.namespace, name), ()):
                    self._queue.add(record)

    async def _adopt(self, key: ObjectRef) -> float | None:
        record = self._records.items.get(key)
        if record is None or record.owner:
            self._queue.forget(key)
            return None
        missing_for = _now() - self._ownerless[key.namespace, record.revision_name][key]
        if revision := await self._find_revision(record):
            labels = {WORKLOAD_LABEL: revision.workload_uid}
            patch = {"metadata": {"ownerReferences": [owner_reference(revision)], "labels": labels}}
            with suppress(ObjectMissing, Conflict):  # the watch reports what has become of the record
                await self._api.patch(key, patch, version=record.version)
            return None
        if record.was_owned_here:
            return None
        return min(LONGEST_RETRY, max(SHORTEST_RETRY, missing_for / 10))

    async def _find_revision(self, record: WaitRecord) -> Revision | None:
        # A Job that is deleted without its dependents leaves its record, and the next Job of that name is new work.
        kinds: tuple[str, ...] = OF_WORKLOADS if record.was_owned_here else REVISIONS
        if record.proof:
            kinds = () if record.was_owned_here else (record.proof.kind,)
        for kind in kinds:
            body = await self._api.get(ObjectRef(kind, record.key.namespace, record.revision_name))
            if body and not KubeObject(body).is_deleting and Annotation.WAIT_FOR in template_of(kind, body).annotations:
                return Revision.of(kind, body)
        return None


def _now() -> float:
    return asyncio.get_running_loop().time()
