"""What the cluster shows of a Job that has failed, and which of the Job's failed pods is to blame. Does no I/O.

Not every failed pod explains its Job's failure. If index 0 fails once and then succeeds, while index 1 fails for good,
the oldest failed pod is that of index 0, and its log is of no use.
"""

from collections import Counter
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.values.index_ranges import Ranges, is_within, ranges_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from konductor_core.values.kube_objects import KubeJob


class FailedPod(NamedTuple):
    """A failed pod of a Job."""

    name: str
    job_index: str
    """The completion index. Empty unless the Job is Indexed."""
    failed_ms: int


class JobProgress(NamedTuple):
    """Which parts of a Job's work have succeeded, and which have failed for good."""

    succeeded: int = 0
    """The number of pods that have succeeded."""
    completed: Ranges = ()
    """The status' `completedIndexes`."""
    failed: Ranges = ()
    """The status' `failedIndexes`."""
    message: str = ""
    """The message of the Job's final condition. It names the pod that has matched a `FailJob` rule, if one has."""

    @classmethod
    def of(cls, job: KubeJob) -> JobProgress:
        """Return the progress in a Job's status."""
        completed = ranges_of(job.status.get("completedIndexes") or "")
        failed = ranges_of(job.status.get("failedIndexes") or "")
        return cls(job.succeeded, completed, failed, job.message)

    def culprits(self, failed_pods: Iterable[FailedPod]) -> list[str]:
        """Return the names of the pods whose work has not succeeded since, beginning with the one to blame."""
        pods = [pod for pod in failed_pods if not is_within(pod.job_index, self.completed)]
        failure_counts = Counter(pod.job_index for pod in pods)
        named_pods = {word.partition("/")[2] for word in self.message.split()}  # the message has `NAMESPACE/POD`

        def rank(pod: FailedPod) -> tuple[bool, bool, int, int]:
            # Retries often fail only because of the first failure, so that one comes first. But without indexes, any
            # success may have been the retry of an early failure. Then the last failure is the surest.
            may_have_recovered = self.succeeded > 0 and not pod.job_index
            return (
                pod.name not in named_pods,
                not is_within(pod.job_index, self.failed),
                -failure_counts[pod.job_index],  # the index that has used up most of the `backoffLimit`
                -pod.failed_ms if may_have_recovered else pod.failed_ms,
            )

        return [pod.name for pod in sorted(pods, key=rank)]


class JobFailure(NamedTuple):
    """The parts of a failed Job that its pods do not show. At its deadline, a Job even deletes its pods."""

    reason: str
    """The reason of the condition `Failed`, such as `DeadlineExceeded`."""
    created_ms: int
    cron_job: str = ""
    """The CronJob that owns the Job, if any."""
    labels: Mapping[str, object] = MappingProxyType({})
    progress: JobProgress | None = None
