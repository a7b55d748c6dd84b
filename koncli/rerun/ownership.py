"""Answers which objects a Job owns, and what their `ownerReferences` are while the Job is replaced. Does no I/O.

Kubernetes deletes an object once all its owners are gone. So a *dependent*, such as a ConfigMap that the Job `extract`
owns, first loses its reference to the failed Job, and later gets one to the new Job.
"""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from koncli.rerun.jobs import Json


class Owned(NamedTuple):
    """An object of the namespace that has owners."""

    resource: str
    """Its kind as kubectl takes it, such as `deployment.apps`."""
    name: str
    uid: str
    owners: Sequence[Json]


class Dependent(NamedTuple):
    """An object that passes to the new Job."""

    resource: str
    name: str
    uid: str
    flags: Json
    """The fields `controller` and `blockOwnerDeletion` of its reference to the failed Job."""

    @property
    def id(self) -> str:
        """The name for messages and for kubectl: `configmap/input`."""
        return f"{self.resource}/{self.name}"


def dependents_of(job_uid: str, pod_uids: Collection[str], objects: Iterable[Owned]) -> list[Dependent]:
    """Return what belongs to a Job, or to one of its pods that are deleted with it. The Job's pods are left out."""
    dependents = []
    for resource, name, uid, owners in objects:
        references = {owner["uid"]: owner for owner in owners}
        to_job = references.get(job_uid, {})
        is_own_pod = resource == "pod" and to_job.get("controller")
        if not is_own_pod and (to_job or references.keys() & pod_uids):
            flags: Json = {flag: to_job[flag] for flag in ("controller", "blockOwnerDeletion") if flag in to_job}
            dependents.append(Dependent(resource, name, uid, flags))
    return dependents


def without_owners(owners: Iterable[Json], uids: Collection[str]) -> list[Json]:
    """Return the owner references without those to these uids."""
    return [owner for owner in owners if owner["uid"] not in uids]


def with_job(owners: Iterable[Json], dependent: Dependent, job_name: str, job_uid: str) -> list[Json]:
    """Return a dependent's references with one to its new Job. It keeps a controller that it has got meanwhile."""
    others = without_owners(owners, {job_uid})
    reference = {"apiVersion": "batch/v1", "kind": "Job", "name": job_name, "uid": job_uid, **dependent.flags}
    if any(owner.get("controller") for owner in others):
        reference.pop("controller", None)
    return [*others, reference]
