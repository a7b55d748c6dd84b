"""Decides whether a barrier, gate or wait group is open only because of an earlier run. Does no I/O.

A Job `extract` opens a barrier at which a Job `load` waits. If both are deleted and applied again, the barrier is still
open, and the new `load` starts before the new `extract` has run. The barrier's status still names the old `extract`.
So the fact that tells the second run from the first is that this *opener* no longer exists.

A *latch* is a barrier, gate or wait group. Here it is a custom resource as the API returns it.
"""

from collections import Counter
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.commands import reset_by
from konductor_core.errors import InvalidInput
from konductor_core.models.failures import command_line
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.jobs import pod_of
from konductor_core.rules.schedules import FIRST_CREATED, first_created
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import KubeJob, command_of, moment_ms

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.values.shapes import Json

__all__ = ["ExistingJob", "Opener", "awaited_latches", "deleted_openers", "earlier_run_refusal", "openers_of"]

_OPEN_PHASES: Final = {Kind.BARRIER: "Open", Kind.GATE: "Open", Kind.WAITGROUP: "Done"}


class Opener(NamedTuple):
    """A Job that has helped to open a latch. A status shows a pod without a Job in the same way."""

    name: str
    """Its name, or with `arrival-id` that ID."""
    at_ms: int
    """When it was counted."""
    uids: frozenset[str] = frozenset()
    """Its UID, and those of its successors that have done the same work again. Empty at a gate."""


class ExistingJob(NamedTuple):
    """What decides whether a Job of the API is an opener."""

    name: str
    uid: str
    first_created_ms: int
    """When it was created, or the Job that it repeats with `koncli rerun`."""
    counted_as: str
    """The name under which a status may have its work without its UID. Empty if a status would have that UID.

    A rerun has a new UID, and skips the indexes that have succeeded. And with `arrival-id`, a Job of several pods
    without indexes is counted by the UID of one pod.
    """

    @classmethod
    def of(cls, body: Json) -> ExistingJob | None:
        """Return a Job of the API, or None if it is being deleted."""
        job = KubeJob(body)
        created = first_created(job.metadata)
        if job.is_deleting or created is None:
            return None
        counted_as = job.name if FIRST_CREATED in job.annotations else ""
        if Annotation.ARRIVAL_ID in job.template.annotations and (counted_as or job.size > 1):
            with suppress(InvalidInput):
                counted_as = pod_of(job)["metadata"]["annotations"][Annotation.ARRIVAL_ID]
        return cls(job.name, job.uid, round(created.timestamp() * SECOND), counted_as)


def awaited_latches(job: KubeJob) -> list[ObjectRef]:
    """Return the latches at which a Job's annotations or commands wait for its own run. Raises `InvalidInput`."""
    body = pod_of(job)
    pod = Attempt.read(body)
    if pod is None:
        return []
    conditions = ParsedAnnotations.from_annotations(body["metadata"]["annotations"]).conditions
    # With `wait-for`, the author has said that any opening will do.
    exempt = {ObjectRef(condition.type, job.namespace, condition.name) for condition in conditions}
    for container in (*job.template.init_containers, *job.template.app_containers):
        exempt.update(reset_by(command_of(container), job.namespace))

    latches = dict.fromkeys(ObjectRef.parse(name, job.namespace).parent for name in (*pod.awaited, *pod.called_waits))
    # A Job that this one follows may add the next tasks to a wait group.
    kinds = _OPEN_PHASES.keys() - ({Kind.WAITGROUP} if conditions else set())
    return [ref for ref in latches if ref.kind in kinds and ref not in exempt]


def openers_of(ref: ObjectRef, latch: Json | None) -> list[Opener]:
    """Return the openers of a latch that is open and has no keys. Return none for any other."""
    if latch is None or (latch.get("metadata") or {}).get("deletionTimestamp"):
        return []
    spec, status = latch.get("spec") or {}, latch.get("status") or {}
    if spec.get("keyed") or spec.get("cyclic") or status.get("phase") != _OPEN_PHASES[Kind(ref.kind)]:
        return []
    if ref.kind != Kind.GATE:
        return _counted_jobs(status.get("arrivals") or status.get("finished") or [], status.get("repeated") or [])
    if status.get("override"):  # a person has opened it
        return []
    jobs = [
        check for check in status.get("checks") or [] if check["type"] == "Job" and check["namespace"] == ref.namespace
    ]
    return [Opener(check["name"], moment_ms(status.get("openedAt"))) for check in jobs]


def _counted_jobs(counted: list[Json], repeats: list[Json]) -> list[Opener]:
    """Return the openers among the rows of a status. `repeats` are later attempts at work that was counted before."""
    reports = Counter(
        (_work_of(row), row["attempt"].partition("/")[0]) for row in (*counted, *repeats) if row.get("attempt")
    )
    needed = Counter(_work_of(row) for row in counted)
    uids: dict[str, set[str]] = {}
    for (work, uid), count in reports.items():
        # A successor of a Job of several pods without indexes must have done all of them again.
        if count >= needed[work]:
            uids.setdefault(work, set()).add(uid)

    openers = {}
    for row in counted:
        attempt, work = row.get("attempt", ""), _work_of(row)
        # A person has no attempt, and a pod with a generated name and no Job has its UID as its ID.
        if attempt and attempt != work:
            name = work.rpartition("/")[0] if "/" in attempt and "/" in work else work
            openers[work] = Opener(name, moment_ms(row["at"]), frozenset(uids.get(work, ())))
    return list(openers.values())


def _work_of(row: Json) -> str:
    """Return the ID that a row of a status shares with the later attempts at its work."""
    return str(row.get("pool") or row.get("work") or row["id"])


def deleted_openers(openers: Iterable[Opener], jobs: Iterable[ExistingJob]) -> list[Opener]:
    """Return the openers that none of the Jobs is, or continues as a rerun."""
    uids, created_ms_by_name, created_ms_by_work = set(), {}, {}
    for job in jobs:
        uids.add(job.uid)
        created_ms_by_name[job.name] = created_ms_by_work[job.counted_as] = job.first_created_ms

    def exists(opener: Opener) -> bool:
        created_ms = (created_ms_by_work if opener.uids else created_ms_by_name).get(opener.name, inf)
        return not uids.isdisjoint(opener.uids) or created_ms <= opener.at_ms

    return [opener for opener in openers if not exists(opener)]


def earlier_run_refusal(ref: ObjectRef, opener: Opener) -> str:
    """Return the refusal of a Job that would wait at a latch whose opener is deleted."""
    phase = _OPEN_PHASES[Kind(ref.kind)].lower()
    reset = command_line("koncli", Kind(ref.kind).key, "reset", ref.name, "-n", ref.namespace)
    return (
        f"{ref.id} is still {phase} from an earlier run, whose {opener.name} was deleted, "
        f"so this Job would not wait. To start over, delete the pipeline's Jobs, and before you apply them again run: "
        f"{reset}. If the earlier run is meant, add {Annotation.WAIT_FOR}: {ref.id} to the annotations of the pods"
    )
