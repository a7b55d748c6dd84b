"""Gives each WaitRecord that was restored from a backup to the revision, workload or pod that it is named after.

Backup tools restore objects without their owner references. A record counts only once it has an owner again. That way
it is deleted with its owner, and cannot let the pods of a later installation skip their Jobs.

A *revision* is one version of a workload's pod template, such as a ReplicaSet. An *outcome* is a record with the last
state of a Job, and a *proof* is a record that says which outcomes count for its owner.
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache, owner_reference
from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import Conflict, KubernetesClient, ObjectMissing
from konductor_core.models.wait_record import WORKLOAD_LABEL
from konductor_core.pods.annotations import Annotation
from konductor_core.rules.wait_for.records import WaitRecord, family_of
from konductor_core.rules.wait_for.revisions import OF_WORKLOADS, REVISIONS, Revision, template_of
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod

__all__ = ["RecordAdopter"]

SHORTEST_RETRY_SECONDS: Final = 2.0
LONGEST_RETRY_SECONDS: Final = 600.0
"""Between these limits, the search for a missing owner is repeated after a tenth of the time since the first."""


class RecordAdopter:
    """Looks for the owners of ownerless WaitRecords, and writes their owner references."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, records: WaitRecordCache) -> None:
        self._api = api
        self._records = records.table
        self._ownerless: dict[tuple[str, str], dict[ObjectRef, float]] = {}
        """When each ownerless record was first seen, by its namespace and the name of its owner, then by its key."""
        self._queue = object_queue(self._adopt, workers=2)
        self.run = self._queue.run
        records.table.event_handlers.append(self._record_changed)
        cache.pods.event_handlers.append(self._pod_changed)

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        """Queue a record that lacks an owner. Forget one that has got an owner, or is deleted."""
        # An outcome counts through its proofs, so it needs no owner.
        if after and after.owner is None and not after.outcome:
            self._ownerless.setdefault((key.namespace, after.revision_name), {}).setdefault(key, _now())
            self._queue.add(key)
        elif before and before.owner is None and not before.outcome:
            owner_name = key.namespace, before.revision_name
            del self._ownerless[owner_name][key]
            if not self._ownerless[owner_name]:
                del self._ownerless[owner_name]
            self._queue.forget(key)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        """Search again when a pod is gated, because its revision or workload may have been restored just now."""
        if after and after.gates:
            revision = after.revision.ref if after.revision else key
            for name in (revision.name, family_of(revision).name):
                for record_key in self._ownerless.get((key.namespace, name), ()):
                    self._queue.add(record_key)

    async def _adopt(self, key: ObjectRef) -> float | None:
        """Try to give a record its owner. Return the seconds until the next try, or None."""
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
        if record.was_owned_here:  # its owner was deleted, so no restore is under way
            return None
        return min(LONGEST_RETRY_SECONDS, max(SHORTEST_RETRY_SECONDS, missing_for / 10))

    async def _find_revision(self, record: WaitRecord) -> Revision | None:
        """Return the object that a record is named after, if that has `wait-for` and is not being deleted."""
        # A record that has had an owner in this cluster (`was_owned_here`) was orphaned, not restored. Only a
        # ReplicaSet or ControllerRevision may adopt it, and nothing may if it is a proof. For example, a Job that is
        # deleted with `--cascade=orphan` leaves its record, and the next Job of that name is new work.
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
