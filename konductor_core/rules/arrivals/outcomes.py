"""Decides whether a participant is running, has succeeded, or has finally ended without success. Does no I/O.

A *participant* is what a barrier counts: a Job, an index of a Job, or a pod without a Job. For a Job, its own status
decides; its pods only make the answer quicker. `roster.py` applies the rules to all participants of a barrier or a wait
group. The first rule that fits decides:

1. It has succeeded if one of its pods has, and was not being stopped.
2. Without a Job, it has failed once its pod has exited or is gone.
3. It has succeeded if its Job's status counts it and its pods have exited, but failed if Konductor stopped the pod.
4. It has failed if its Job lists it in `failedIndexes`, has ended, or was deleted and left no running pod behind.
5. Otherwise it is running, as in a Job that is suspended or between retries.

Each pod is an `Attempt` at its participant's work. A pod is *superseded* if a mutex's `onConflict` has skipped or
cancelled it in favour of another Job. A *false success* is a pod that Konductor has stopped, and that may exit with 0.
"""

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
    "own_failures",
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
    """Return the outcome of the participant that has had these pods.

    `job` is None if the participant has no Job, or if that is not known. `index` is empty unless the Job is Indexed.
    """
    # A pod has succeeded while nothing was stopping it.
    if any(pod.has_succeeded for pod in pods):
        return ParticipantOutcome.SUCCEEDED

    # Without a Job, only the pods can tell. A pod whose Job is not known yet may still be retried.
    active = [pod for pod in pods if not pod.is_over]
    if job is None:
        is_retried = any(pod.job_uid or (pod.restarts and not pod.ended) for pod in pods)
        return ParticipantOutcome.RUNNING if active or is_retried else ParticipantOutcome.FAILED

    # The Job counts a success, which may be a pod that Konductor has stopped.
    if job.counts(pods, index):
        if active:  # only the pod's last status tells whether Konductor has stopped it
            return ParticipantOutcome.RUNNING
        # If Konductor may have stopped one of these pods, one must have exited with 0 without such a stop.
        is_trusted = not any(pod.stops_on_loss for pod in pods) or any(pod.has_exited_cleanly for pod in pods)
        return ParticipantOutcome.SUCCEEDED if is_trusted else ParticipantOutcome.FAILED

    # The Job counts no success, and has given up.
    if job.has_failed(index) or has_ended(job, pods, now_ms):
        return ParticipantOutcome.FAILED
    return ParticipantOutcome.RUNNING


def has_ended(job: Job, pods: Sequence[Attempt], now_ms: int) -> bool:
    """Return whether a Job can do no more work. The pods that a deleted Job has left behind still can."""
    if job.is_active or now_ms < replaceable_until(job):
        return False
    return bool(job.outcome) or all(pod.is_over or pod.stopped for pod in pods)


def replaceable_until(job: Job) -> float:
    """Return until when, in ms, an ended Job may still be replaced, as by `kubectl replace --force` or by a JobSet.

    That is 0 if nothing would replace the Job, and infinite as long as the time of its end is unknown.
    """
    if job.is_deleted or (job.outcome == "Failed" and job.is_controlled):
        return job.ended_ms + REPLACEMENT_MS if job.ended_ms else float("inf")
    return 0


def real_successes(job: Job, pods: Sequence[Attempt]) -> int:
    """Return the successes in a Job's status, without those that may be pods which Konductor has stopped."""
    proven_ids = {pod.index or pod.uid for pod in pods if pod.has_succeeded}
    doubtful_ids = set()
    for pod in pods:
        # A pod that was removed while it ran, as from a lost node, has had no exit that its Job could count.
        has_vanished = pod.gone and not pod.ended
        if pod.is_false_success and not has_vanished and (not pod.index or job.counts((), pod.index)):
            doubtful_ids.add(pod.index or pod.uid)
    undoubted = job.succeeded - len(doubtful_ids - proven_ids)
    # The Job may not have counted a doubtful pod at all. So keep at least the successes that pods have shown.
    return min(job.succeeded, max(undoubted, len(proven_ids)))


def is_job_superseded(job: Job, pods: Sequence[Attempt]) -> bool:
    """Return whether `onConflict` has ended a pod of a Job, and no pod that began after that has failed by itself.

    The pods that the Job then stops or never makes share that outcome. An earlier failure no longer matters, unless it
    has used up the retries of its index.
    """
    superseded_pods = [pod for pod in pods if pod.is_superseded]
    if not superseded_pods:
        return False
    superseded_ms = max(_earliest_retry_ms(pod) for pod in superseded_pods)
    superseded_indexes = {pod.index for pod in superseded_pods}
    for pod in pods:
        # A failure matters if the pod began after the last superseded pod, or if its own index has failed for good.
        is_decisive = pod.created_ms >= superseded_ms or (
            job.has_failed(pod.index) and pod.index not in superseded_indexes
        )
        if is_decisive and pod.has_failed_by_itself and not pod.exit.ends_wait:
            return False
    return True


def _earliest_retry_ms(pod: Attempt) -> int:
    """Return the earliest creation time of a retry of this pod. It is later than the pod's own creation time."""
    return max(pod.ended_ms, pod.created_ms + 1)


def first_failure(pods: Sequence[Attempt]) -> Attempt | None:
    """Return the pod that shows how the work of these pods first failed. Retries often fail only because of that.

    If that pod is gone, prefer one that failed in the same way and still has its log.
    """
    failed_pods = own_failures(pods)
    same_failures = [pod for pod in failed_pods if pod.why == failed_pods[0].why]
    return min(same_failures, key=lambda pod: pod.gone, default=None)


def own_failures(pods: Sequence[Attempt]) -> list[Attempt]:
    """Return the pods whose own work has failed, in the order of their failures."""
    # Leave out the pods that failed in a wait, or in one of Konductor's containers without the loss of a lease.
    failed_pods = [pod for pod in pods if pod.has_failed_by_itself and not pod.failed_waits()]
    failed_pods = [pod for pod in failed_pods if pod.lost_lease or not is_own_container(pod.exit.container)]
    return sorted(failed_pods, key=lambda pod: pod.ended_ms or pod.created_ms)


def fatal_waits(pods: Sequence[Attempt]) -> tuple[str, ...]:
    """Return the objects that these pods may have been waiting for when they failed or were deleted.

    The result is empty if a pod has failed in another way and was not retried: then a wait is not the only cause.
    """
    newest_by_index = {pod.index: pod for pod in sorted(pods, key=lambda pod: pod.created_ms)}
    waits = set()
    for pod in pods:
        pod_waits = pod.failed_waits(is_cut_short=not pod.has_failed_by_itself)
        is_retried = newest_by_index[pod.index].created_ms >= _earliest_retry_ms(pod)
        if not pod_waits and pod.has_failed_by_itself and not is_retried:
            return ()
        waits.update(pod_waits)
    return tuple(sorted(waits))
