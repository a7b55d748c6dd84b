"""Finds the pods of deleted Jobs that must not count for a later run. Does no I/O.

A shell ignores SIGTERM. So the pod of the deleted Job `extract` may finish within its grace period, and arrive at the
barrier of the next run while the new `extract` still works. Such a pod is a *leftover*.

Redis is told which pods are leftovers, and not which Job is the newest. So the pod of a Job that no controller has seen
yet always counts, also while the controller is down.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.values.durations import SECOND

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.rules.arrivals.attempts import ArrivalTarget, Attempt
    from konductor_core.rules.arrivals.jobs import Job

__all__ = ["leftovers"]

ALWAYS: Final = 0
"""The moment of a pod that counts nowhere any more."""


def leftovers(
    pods: Sequence[tuple[Attempt, ArrivalTarget]], jobs: Mapping[str, Job], *, reset_ms: int, exists: bool
) -> dict[str, int | None]:
    """Return the leftovers among the pods at one object, by UID. `jobs` are by UID too.

    Each has a moment: the pod does not count at an object that is created or reset from then on. None stands for now.
    `reset_ms` is the last reset of the object or key, or 0. `exists` is False if Redis lacks that object or key.
    """
    # When the newest Job that exists was created, for each piece of work.
    newest_ms: dict[str, int] = {}
    for pod, target in pods:
        job = jobs.get(pod.job_uid)
        if job is not None and not _is_deleted(job):
            work = _work(pod, target, job)
            newest_ms[work] = max(newest_ms.get(work, 0), job.created_ms)

    moments: dict[str, int | None] = {}
    for pod, target in pods:
        job = jobs.get(pod.job_uid)
        is_stopping = bool(pod.stopped) or pod.gone
        # A pod that has ended by itself may have a result that Redis still lacks, as with `ttlSecondsAfterFinished: 0`.
        if not pod.job_uid or pod.is_template or pod.finished or (job and job.outcome == "Complete"):
            continue
        # A controller that has started since the deletion may not know the Job.
        has_lost_its_job = _is_deleted(job) if job else is_stopping
        if not has_lost_its_job:
            continue

        has_successor = newest_ms.get(_work(pod, target, job), -1) >= (job or pod).created_ms
        # A key that nothing has used cannot be reset, so the pod's own call would create it for the next run.
        calls_what_is_missing = target.on == "command" and not exists
        if has_successor or (job and is_stopping and calls_what_is_missing):
            moments[pod.uid] = ALWAYS
        elif job and is_stopping:  # a pod that `--cascade=orphan` has left running is meant to go on
            moments[pod.uid] = _moment_of_deletion(pod, reset_ms)
    return moments


def _is_deleted(job: Job) -> bool:
    return job.gone or job.has_deletion_timestamp


def _work(pod: Attempt, target: ArrivalTarget, job: Job | None) -> str:
    """Return the name that a pod shares with the pods of the Jobs that repeat its own Job."""
    return pod.chosen_id(target) or pod.work or (job.work if job else pod.job)


def _moment_of_deletion(pod: Attempt, reset_ms: int) -> int | None:
    """Return the latest moment at which a pod's deletion can have begun, or `ALWAYS` if a reset has followed it."""
    if not pod.deleted_ms:
        return None
    # Redis sees the reset of an object by itself, but cannot tell the reset of a key from the key's first use.
    if pod.deleted_ms <= reset_ms:
        return ALWAYS
    return pod.deleted_ms + SECOND  # Kubernetes rounds its times down to a second
