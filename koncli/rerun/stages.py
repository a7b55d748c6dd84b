"""Jobs as stages of a pipeline: their run, what they wait for, where they arrive, and their next attempt. Pure."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import DONE_INDEXES
from konductor_core.pods.coordination import Coordination
from konductor_core.work.attempts import called
from konductor_core.work.jobs import Job, pod_of, ranges_of, ranges_text
from konductor_core.work.schedules import BY_HAND, FIRST_CREATED, SCHEDULED, in_zone, job_name, work_of

if TYPE_CHECKING:
    from collections.abc import Collection

    from konductor_core.values.identity import ObjectRef

Json = dict[str, Any]

_ADDED_LABELS: Final = frozenset(
    f"{prefix}{name}" for prefix in ("", "batch.kubernetes.io/") for name in ("controller-uid", "job-name")
)


@dataclass(frozen=True, slots=True)
class Stage:
    """A Job of the API, or one to create, and its CronJob. `waits` and `arrives` lack the `run` as their key."""

    body: Json
    cron_job: Json | None
    job: Job
    work: str
    run: str
    waits: frozenset[ObjectRef]
    arrives: frozenset[ObjectRef]

    @classmethod
    def of(cls, body: Json, cron_job: Json | None, work: str = "") -> Stage:
        """Describe a Job. `work` is what its pods say that it does. Raises `InvalidInput` for invalid annotations."""
        job = Job.of({**body, "metadata": {"uid": "", **body["metadata"]}})
        waits, arrives, run = set(), set(), ""
        for index in range(max(1, job.completions) if job.by_index else 1):
            pod = pod_of(body, cron_job, index)
            asked, steps = (
                Coordination.from_annotations(pod["metadata"]["annotations"]),
                [*called(pod["spec"], job.namespace)],
            )
            waits |= {each.ref(job.namespace) for each in asked.waits} | {s.ref for s in steps if s.verb == "wait"}
            arrives |= {each.ref(job.namespace) for each in asked.arrives} | {s.ref for s in steps if s.verb != "wait"}
            run = asked.run
        return cls(
            body, cron_job, job, work or work_of(body["metadata"], cron_job), run, frozenset(waits), frozenset(arrives)
        )

    @classmethod
    def scheduled(cls, cron_job: Json, moment: datetime, name: str = "") -> Stage:
        """Return the Job that a CronJob would make for a time. Raises `InvalidInput`."""
        local, own = in_zone(moment, cron_job), cron_job["metadata"]
        if isinstance(local, str):
            raise InvalidInput(
                f"the time zone of cronjob/{own['name']} is unknown here", hint="install the system package tzdata"
            )
        template = cron_job["spec"]["jobTemplate"]
        given = template.get("metadata") or {}
        owner = {
            "apiVersion": "batch/v1",
            "kind": "CronJob",
            "name": own["name"],
            "uid": own["uid"],
            "controller": True,
        }
        metadata = {
            "name": name or job_name(own["name"], local),
            "namespace": own["namespace"],
            "labels": given.get("labels") or {},
            "annotations": {**(given.get("annotations") or {}), BY_HAND: "manual", SCHEDULED: local.isoformat()},
            "ownerReferences": [owner],
        }
        return cls.of({"metadata": metadata, "spec": template["spec"]}, cron_job)

    @property
    def is_due(self) -> bool:
        """True if the Job has failed, or does not exist."""
        return self.job.outcome == "Failed" or not self.job.uid

    @property
    def owner(self) -> str:
        """The object that manages the Job, such as `jobset/train`, unless that is a CronJob."""
        owners = self.body["metadata"].get("ownerReferences") or ()
        return next(
            (f"{o['kind'].lower()}/{o['name']}" for o in owners if o.get("controller") and o["kind"] != "CronJob"), ""
        )

    @property
    def complete_indexes(self) -> set[int]:
        """The indexes that have succeeded, in this attempt or before."""
        annotations = (self.body["spec"]["template"].get("metadata") or {}).get("annotations") or {}
        ranges = (*self.job.completed, *ranges_of(annotations.get(DONE_INDEXES, "")))
        return {at for first, last in ranges for at in range(first, min(last + 1, self.job.completions))}

    def manifest(self, skipped: Collection[int]) -> Json:
        """Return the next attempt: the same participant in the same run. The `skipped` indexes do no work."""
        own, spec = self.body["metadata"], deepcopy(self._spec())
        template = spec["template"].setdefault("metadata", {})
        if not spec.get("manualSelector"):
            spec.pop("selector", None)
            template["labels"] = _own_labels(template)
        template["annotations"] = {k: v for k, v in (template.get("annotations") or {}).items() if k != DONE_INDEXES}
        if skipped:
            template["annotations"][DONE_INDEXES] = ranges_text(skipped)
        metadata = {
            "name": own["name"],
            "namespace": own["namespace"],
            "labels": _own_labels(own),
            "annotations": {**self._time(), **(own.get("annotations") or {})},
            "ownerReferences": [{**each, "blockOwnerDeletion": False} for each in own.get("ownerReferences") or ()],
        }
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}

    def _spec(self) -> Json:
        """Return the CronJob's present spec, with any fix, as long as it does the same work; else the Job's own."""
        own: Json = self.body["spec"]
        if self.cron_job is None:
            return own
        present: Json = self.cron_job["spec"]["jobTemplate"]["spec"]
        other = Stage.of({**self.body, "spec": present}, self.cron_job)
        is_same = (other.run, other.arrives, other.job.completions or 1) == (
            self.run,
            self.arrives,
            self.job.completions or 1,
        )
        return present if is_same else own

    def _time(self) -> dict[str, str]:
        """Return the annotations that keep a Job in its run, however much later it is repeated."""
        found = {FIRST_CREATED: created} if (created := self.body["metadata"].get("creationTimestamp")) else {}
        if not self.job.scheduled and (moment := time_of(self.work, self.job.cron_job)):
            found |= {SCHEDULED: moment.isoformat(), BY_HAND: "manual"}
        return found


def time_of(work: str, cron_job: str) -> datetime | None:
    """Return the scheduled time in the name of a CronJob's work, such as `extract-29953290`."""
    name, _, minutes = work.rpartition("-")
    is_timed = cron_job and name == cron_job and minutes.isdecimal() and len(minutes) == 8
    return datetime.fromtimestamp(60 * int(minutes), UTC) if is_timed else None


def _own_labels(metadata: Json) -> dict[str, str]:
    return {name: value for name, value in (metadata.get("labels") or {}).items() if name not in _ADDED_LABELS}
