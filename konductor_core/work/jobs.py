"""Jobs as far as arrivals depend on them: which of their pods they count as successes, and how they have ended."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import groupby
from typing import TYPE_CHECKING, Any

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import JOB_INDEX, PREFIX
from konductor_core.pods.variables import Variables
from konductor_core.values.identity import ObjectRef
from konductor_core.work.attempts import Attempt, moment_ms
from konductor_core.work.schedules import SCHEDULED, cron_job_of, is_by_hand, scheduled_time, work_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

__all__ = ["Job", "pod_of", "ranges_of", "ranges_text"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """A Job. `completions` is 0 for a work queue. `outcome` is its final condition, `Complete` or `Failed`.

    `completed` has the first and last of each range of complete indexes. `counted` has the uids of pods without an
    index that it was seen to count as successes. With `by_index`, its pods' annotations depend on their index.
    `stand_in` is the pod that a failed Job would have made, for the case that none is known.
    """

    namespace: str
    name: str
    uid: str
    work: str
    completions: int = 1
    by_index: bool = False
    cron_job: str = ""
    scheduled: str = ""
    succeeded: int = 0
    completed: tuple[tuple[int, int], ...] = ()
    counted: tuple[str, ...] = ()
    outcome: str = ""
    reason: str = ""
    ended_ms: int = 0
    stand_in: Attempt | None = None
    gone: bool = False

    @property
    def key(self) -> ObjectRef:
        """The reference to the Job."""
        return ObjectRef("Job", self.namespace, self.name)

    @property
    def is_active(self) -> bool:
        """True while it may still make pods."""
        return not self.outcome and not self.gone

    def counts(self, pod: Attempt) -> bool:
        """Tell if the Job takes the work of one of its pods for done."""
        if pod.index.isdecimal():
            return any(first <= int(pod.index) <= last for first, last in self.completed)
        return pod.uid in self.counted or (self.completions == 1 and self.succeeded > 0)

    def open_indexes(self) -> Iterator[int]:
        """Yield the indexes that are not complete."""
        start = 0
        for first, last in (*self.completed, (self.completions, 0)):
            yield from range(start, first)
            start = last + 1

    def after(self, before: Job) -> Job:
        """Return what is known of a Job that was seen `before`. Its status lists each counted pod for a moment only."""
        latest = replace(before, gone=self.gone) if before.outcome and not self.outcome else self
        return replace(latest, counted=tuple(dict.fromkeys((*before.counted, *self.counted))))

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Job:
        """Return the Job in an answer of the API."""
        metadata, spec, status = body["metadata"], body.get("spec") or {}, body.get("status") or {}
        holding = (each for each in status.get("conditions") or () if each.get("status") == "True")
        end: Mapping[str, str] = next((each for each in holding if each["type"] in {"Complete", "Failed"}), {})
        annotations = ((spec.get("template") or {}).get("metadata") or {}).get("annotations") or {}
        job = cls(
            namespace=metadata["namespace"],
            name=metadata["name"],
            uid=metadata["uid"],
            work=work_of(metadata),
            completions=spec.get("completions") or 0,
            by_index=any(JOB_INDEX in str(text) for name, text in annotations.items() if name.startswith(PREFIX)),
            cron_job=cron_job_of(metadata),
            scheduled=(metadata.get("annotations") or {}).get(SCHEDULED, ""),
            succeeded=status.get("succeeded") or 0,
            completed=ranges_of(status.get("completedIndexes") or ""),
            counted=tuple((status.get("uncountedTerminatedPods") or {}).get("succeeded") or ()),
            outcome=end.get("type", ""),
            reason=end.get("reason", ""),
            ended_ms=moment_ms(end.get("lastTransitionTime")),
        )
        if job.outcome == "Failed" and not is_by_hand(metadata):
            with suppress(InvalidInput):  # the webhook has refused its pods
                pod = Attempt.of(pod_of(body, index=next(job.open_indexes(), 0)))
                return replace(job, stand_in=None if pod is None or job.counts(pod) else pod)
        return job


def ranges_of(text: str) -> tuple[tuple[int, int], ...]:
    """Return the first and last index of each range in `0,2-4`."""
    return tuple((int(first), int(last or first)) for first, last in re.findall(r"(\d{1,10})(?:-(\d{1,10}))?", text))


def ranges_text(indexes: Iterable[int]) -> str:
    """Return indexes as `0,2-4`."""
    runs = ([index for _, index in run] for _, run in groupby(enumerate(sorted(indexes)), lambda at: at[1] - at[0]))
    return ",".join(f"{run[0]}-{run[-1]}" if run[1:] else str(run[0]) for run in runs)


def pod_of(job: Mapping[str, Any], cron_job: Mapping[str, Any] | None = None, index: int = 0) -> dict[str, Any]:
    """Return a pod as a Job would make it, with values in place of variables. It has the Job's name and uid.

    Raises `InvalidInput`.
    """
    metadata, spec = job["metadata"], job.get("spec") or {}
    template = spec.get("template") or {}
    own = template.get("metadata") or {}
    added = {JOB_INDEX: str(index)} if spec.get("completionMode") == "Indexed" else {}
    labels, annotations = ({**(own.get(part) or {}), **added} for part in ("labels", "annotations"))
    names = {field: metadata.get(field, "") for field in ("name", "namespace", "uid")}
    for prefix in ("", "batch.kubernetes.io/"):
        labels.setdefault(f"{prefix}job-name", names["name"])
    return {
        "metadata": {
            **names,
            "annotations": Variables(labels, annotations, scheduled_time(metadata, cron_job)).replaced(),
            "ownerReferences": [{**names, "kind": "Job", "controller": True}],
        },
        "spec": template.get("spec") or {},
    }
