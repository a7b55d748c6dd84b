"""Decides whether a participant is running, has succeeded, or has finally ended without success.

A participant is a Job, an index of a Job, or a pod without a Job. For a Job, its own status is the truth; its pods only
make the answer quicker. docs/arrivals.md has the same rules as a table. `roster` applies them to all participants of
a barrier or a wait group.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, Final

from konductor_core.values.durations import SECOND
from konductor_core.values.kube_objects import is_own_container

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.rules.arrivals.attempts import Attempt
    from konductor_core.rules.arrivals.jobs import Job

__all__ = [
    "REPLACEMENT_MS",
    "ParticipantOutcome",
    "fatal_waits",
    "first_failure",
    "has_ended",
    "is_job_superseded",
    "outcome_of",
    "real_successes",
    "replaceable_until",
]

REPLACEMENT_MS: Final = 10 * SECOND
"""The time in which a new Job may take the place of a deleted one, or of a failed one that has a controller."""


class ParticipantOutcome(Enum):
    """The state of a participant. `FAILED` stands for every final end without success."""

    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"


def outcome_of(pods: Sequence[Attempt], job: Job | None, index: str, now_ms: int) -> ParticipantOutcome:
    """Return the outcome of the participant that has had these pods. `job` is None if it has none, or is not known."""
    if any(pod.has_succeeded for pod in pods):
        return ParticipantOutcome.SUCCEEDED
    active = [pod for pod in pods if not pod.is_over]
    if job is None:
        is_retried = any(pod.job_uid or (pod.restarts and not pod.ended) for pod in pods)
        return ParticipantOutcome.RUNNING if active or is_retried else ParticipantOutcome.FAILED
    if job.counts(pods, index):
        if active:  # only its last status tells whether Konductor has stopped it
            return ParticipantOutcome.RUNNING
        is_trusted = not any(pod.stops_on_loss for pod in pods) or any(pod.has_exited_cleanly for pod in pods)
        return ParticipantOutcome.SUCCEEDED if is_trusted else ParticipantOutcome.FAILED
    return (
        ParticipantOutcome.FAILED
        if job.has_failed(index) or has_ended(job, pods, now_ms)
        else ParticipantOutcome.RUNNING
    )


def has_ended(job: Job, pods: Sequence[Attempt], now_ms: int) -> bool:
    """Tell if a Job can do no more work. The orphans of a deleted Job still can."""
    if job.is_active or now_ms < replaceable_until(job):
        return False
    return bool(job.outcome) or all(pod.is_over or pod.stopped for pod in pods)


def replaceable_until(job: Job) -> float:
    """Return until when a Job that has ended may still be replaced, as by `kubectl replace --force` or a JobSet."""
    if job.is_deleted or (job.outcome == "Failed" and job.is_controlled):
        return job.ended_ms + REPLACEMENT_MS if job.ended_ms else float("inf")
    return 0


def real_successes(job: Job, pods: Sequence[Attempt]) -> int:
    """Return the successes in a Job's status without those that may be pods which Konductor has stopped."""
    proven = {pod.index or pod.uid for pod in pods if pod.has_succeeded}
    doubted = set()
    for pod in pods:
        if pod.is_false_success and (not pod.index or job.counts((), pod.index)):
            doubted.add(pod.index or pod.uid)
    return min(job.succeeded, max(job.succeeded - len(doubted - proven), len(proven)))


def is_job_superseded(job: Job, pods: Sequence[Attempt]) -> bool:
    """Tell if a pod of a Job was superseded, and no pod that began after that has failed by itself.

    The pods that the Job then stops or never makes share that outcome. An earlier failure no longer matters, unless it
    has used up the retries of its index.
    """
    losers = [pod for pod in pods if pod.is_superseded]
    if not losers:
        return False
    lost_ms = max(max(pod.ended_ms, pod.created_ms + 1) for pod in losers)
    indexes = {pod.index for pod in losers}
    for pod in pods:
        is_decisive = pod.created_ms >= lost_ms or (job.has_failed(pod.index) and pod.index not in indexes)
        if is_decisive and pod.has_failed_by_itself and not pod.exit.ends_wait:
            return False
    return True


def first_failure(pods: Sequence[Attempt]) -> Attempt | None:
    """Return the pod that shows how the work of these pods first failed. Retries often fail only because of that.

    If that pod is gone, prefer one that failed in the same way and still has its log.
    """
    failed = [pod for pod in pods if pod.has_failed_by_itself and not pod.failed_waits()]
    failed = [pod for pod in failed if pod.lost_lease or not is_own_container(pod.exit.container)]
    failed.sort(key=lambda pod: pod.ended_ms or pod.created_ms)
    alike = [pod for pod in failed if pod.why == failed[0].why]
    return min(alike, key=lambda pod: pod.gone, default=None)


def fatal_waits(pods: Sequence[Attempt]) -> tuple[str, ...]:
    """Return the objects in whose waits pods may have failed or been deleted.

    Return none if a pod has failed in another way, and was not retried.
    """
    newest = {pod.index: pod for pod in sorted(pods, key=lambda pod: pod.created_ms)}
    waits = set()
    for pod in pods:
        own = pod.failed_waits(is_cut_short=not pod.has_failed_by_itself)
        is_retried = newest[pod.index].created_ms >= max(pod.ended_ms, pod.created_ms + 1)
        if not own and pod.has_failed_by_itself and not is_retried:
            return ()
        waits.update(own)
    return tuple(sorted(waits))
