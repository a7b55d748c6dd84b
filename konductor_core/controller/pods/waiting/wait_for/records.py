"""Remembers which Jobs each revision has passed, so that its later pods start whatever has become of those Jobs.

The memory is a WaitRecord that the revision owns. A later revision of the same workload inherits it if both have the
same run or, without runs, if only a restart tells them apart. The later revision then gets a record of its own.
"""

from __future__ import annotations

import json
from contextlib import suppress
from hashlib import sha256
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.gates.evaluate import reference_of
from konductor_core.gates.wait_for import is_remembered
from konductor_core.kube_client import Conflict, Scope
from konductor_core.models.wait_record import KIND, WORKLOAD_LABEL
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject
from konductor_core.work.conditions.revisions import API_VERSIONS, Revision

if TYPE_CHECKING:
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models import Condition
    from konductor_core.work.conditions.revisions import RevisionRef
    from konductor_core.work.lifecycle.pods import Pod

__all__ = ["Memory", "recall", "remember"]


class Memory(NamedTuple):
    """What the records mean for one pod.

    The pod need not wait for the conditions that are `passed`. Those `passed_by_others` count only for other revisions
    of its workload. `unrecorded` is the pod's revision if that still lacks its record.
    """

    passed: frozenset[Condition] = frozenset()
    passed_by_others: frozenset[Condition] = frozenset()
    unrecorded: Revision | None = None


async def recall(api: KubernetesClient, pod: Pod) -> Memory:
    """Read the records of a pod's workload. Raises `ApiError`."""
    conditions = _remembered(pod)
    revision = await _read_revision(api, pod.revision) if conditions and pod.revision else None
    if revision is None:
        return Memory()
    if await api.get(_record_of(revision, pod)):
        return Memory(frozenset(conditions))
    if revision.workload_uid == revision.uid:
        return Memory(unrecorded=revision)
    scope = Scope(KIND, pod.key.namespace, f"{WORKLOAD_LABEL}={revision.workload_uid}")
    records, _ = await api.snapshot(scope, KubeObject)
    passed: set[Condition] = set()
    recorded: set[Condition] = set()
    for record in records:
        listed = {condition for condition, text in conditions.items() if text in record.spec["passed"]}
        recorded |= listed
        if listed - passed and await _inherits(api, revision, pod.wanted.run, record):
            passed |= listed
    return Memory(frozenset(passed), frozenset(recorded - passed), revision._replace(template=()))


async def remember(api: KubernetesClient, pod: Pod, revision: Revision) -> None:
    """Record that a pod has passed its conditions. Raises `ApiError`."""
    kind = revision.ref.kind
    # Without blockOwnerDeletion, the reference needs no right to change the owner.
    owner = {"apiVersion": API_VERSIONS[kind], "kind": kind, "name": revision.ref.name, "uid": revision.uid}
    with suppress(Conflict):  # another pod of the revision was first
        labels = {WORKLOAD_LABEL: revision.workload_uid}
        await api.create(_record_of(revision, pod), {"spec": _spec(pod)}, labels, owner=owner)


async def _read_revision(api: KubernetesClient, named: RevisionRef) -> Revision | None:
    """Return a pod's revision, or None if that was deleted. Another object may have its name by now."""
    if named.ref.kind == "Job":
        return Revision(named.ref, named.owner_uid, named.owner_uid)
    body = await api.get(named.ref)
    if body is None:
        return None
    revision = Revision.of(named.ref.kind, body)
    return revision if named.owner_uid in {revision.uid, revision.workload_uid} else None


async def _inherits(api: KubernetesClient, revision: Revision, run: str, record: KubeObject) -> bool:
    """Tell if the record of another revision of the workload counts for a pod of this revision and run."""
    if record.spec.get("run", "") != run:
        return False
    if run:
        return True
    # A stored hash of the template would no longer match once an upgrade of Kubernetes has added a default.
    for owner in record.owners:
        if body := await api.get(revision.ref._replace(name=owner["name"])):
            earlier = Revision.of(revision.ref.kind, body)
            return (earlier.uid, earlier.template) == (owner["uid"], revision.template)
    return False


def _remembered(pod: Pod) -> dict[Condition, str]:
    """Return the conditions that records keep, each in the one spelling that records have."""
    texts = {}
    for condition in filter(is_remembered, pod.wanted.conditions):
        value = f":{condition.value}" if condition.value else ""
        texts[condition] = f"{reference_of(condition, pod.key.namespace)}={condition.wanted}{value}"
    return texts


def _spec(pod: Pod) -> dict[str, object]:
    return {"passed": sorted(set(_remembered(pod).values())), "run": pod.wanted.run}


def _record_of(revision: Revision, pod: Pod) -> ObjectRef:
    """Return the name of a pod's record. With variables, the pods of one revision may wait for different Jobs."""
    digest = sha256(json.dumps([revision.uid, _spec(pod)]).encode()).hexdigest()[:16]
    return ObjectRef(KIND, pod.key.namespace, f"{revision.ref.name[:200].rstrip('.')}-{digest}")
