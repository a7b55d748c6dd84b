"""Picks the pod that explains the failure of a local run's Job, by the rule that `koncli explain` has in a cluster."""

from typing import TYPE_CHECKING

from koncli.local.pods.pod import FAILED
from konductor_core.values.failed_jobs import FailedPod, JobProgress
from konductor_core.values.index_ranges import ranges_of, ranges_text
from konductor_core.values.kube_objects import is_own_container

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from koncli.local.pods.pod import Pod


def pod_to_blame(
    pods: Sequence[Pod], succeeded: int, completed_indexes: Iterable[int], failed_indexes: Iterable[int]
) -> Pod | None:
    """Return the pod to blame among all pods of a Job. `succeeded` is the number of those that have succeeded."""
    # A pod that was deleted at the Job's end has failed by itself only if it was restarting.
    failed_pods = [pod for pod in pods if pod.phase == FAILED and (not pod.deleted or pod.restarts)]
    crashed_pods = [pod for pod in failed_pods if _has_crashed(pod)]
    progress = JobProgress(succeeded, ranges_of(ranges_text(completed_indexes)), ranges_of(ranges_text(failed_indexes)))
    for candidates in (crashed_pods, failed_pods):
        if culprits := progress.culprits(map(_as_failed_pod, candidates)):
            return next(pod for pod in candidates if pod.name == culprits[0])
    # No pod has failed by itself, so the Job has deleted them at its deadline.
    return next((pod for pod in reversed(pods) if pod.deleted), None)


def _has_crashed(pod: Pod) -> bool:
    """Return whether one of the user's containers has failed the pod, and not a wait."""
    run = pod.failure()
    return run is not None and not is_own_container(run.container.name)


def _as_failed_pod(pod: Pod) -> FailedPod:
    index = "" if pod.identity.index is None else str(pod.identity.index)
    return FailedPod(pod.name, index, round((pod.ended or 0.0) * 1000))
