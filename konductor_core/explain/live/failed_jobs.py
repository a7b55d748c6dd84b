"""Answers "has this Job failed, and was it in a wait?", also for Jobs that no barrier or wait group counts.

If `report` gave up waiting for `load`, it waits no more, so the wait graph lacks it. But the *origin* of its last pod,
the controller's record of that pod, names the waits that it did not finish. `failure_tracing` follows those waits.

Origins miss two things: pods without Konductor's annotations, and whether a pod was deleted at its Job's deadline or by
a user. koncli adds both from the cluster, if it may list the Jobs.

A *latch* is a barrier, wait group, gate or Once. A *run* is one execution of a pipeline. Work is *superseded* if a
mutex's `onConflict` has skipped or cancelled it.
"""

from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.conditions.selections import is_of_run
from konductor_core.flows.reading.namespace_snapshots import named_object
from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.values import pod_names
from konductor_core.values.failed_jobs import FailedPod, JobProgress
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.index_ranges import is_within, ranges_of, ranges_text
from konductor_core.values.origins import Origin, PastWait
from konductor_core.values.results import FAILED, STOPPED, SUCCEEDED
from konductor_core.values.selectors import selector_in, selects

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot

__all__ = ["FailedJob", "FailedJobs", "JobPod", "awaited_job"]

_ENDS_OF_WAITS: Final = frozenset({"WaitTimedOut", "WaitFailed"})
"""The reasons with which the controller fails a pod behind its scheduling gate."""


class JobPod(NamedTuple):
    """A pod of a Job."""

    name: str
    origin: Origin


class FailedJob(NamedTuple):
    """A Job that has failed, or whose last pod has. In the second case it may have retries left."""

    ref: ObjectRef
    pod: str
    """Its last pod, not counting the indexes that have succeeded. Empty if the controller knows none."""
    origin: Origin
    """The origin of `pod`. Without a pod, it has only the Job's name."""
    expired_waits: tuple[PastWait, ...]
    """The waits in which `pod` has ended."""
    has_retries_left: bool = False
    """True if the cluster shows that the Job has not ended."""

    @property
    def name(self) -> str:
        """The Job's name."""
        return self.ref.name


def awaited_job(subject: str) -> str:
    """Return `load` for `job/load`. Return "" for a selector, another kind, or a Job of another namespace."""
    return subject.removeprefix("job/") if subject.startswith("job/") else ""


class FailedJobs:
    """The failed Jobs of one namespace. `defined` and `is_closed` are the methods of its `WaitGraph`."""

    def __init__(
        self,
        snapshot: NamespaceSnapshot,
        defined: Callable[[ObjectRef], ObjectRef | None],
        is_closed: Callable[[ObjectRef], bool],
    ) -> None:
        self._namespace = snapshot.namespace
        self._failed_waits = snapshot.failed_waits
        self._outcomes = snapshot.job_outcomes
        self._defined = defined
        self._is_closed = is_closed
        self.listed = listed = snapshot.job_failures
        """The Jobs that the cluster shows as failed, by name."""
        self._pods: defaultdict[str, list[JobPod]] = defaultdict(list)
        """The pods of each Job, the oldest first."""
        self._last_success_ms: dict[str, int] = {}
        """By the name of a CronJob, or else of a Job: when the last pod of its last successful Job was created."""
        self._jobs: dict[str, FailedJob | None] = {}
        """The results of `get`, which a long chain of Jobs needs again and again."""
        self._work_between_waits: dict[str, set[str]] = {}
        """The results of `work_between_waits`, which a barrier needs once for each index."""
        self._faults: set[str] = set()
        """The Jobs that `needs_action` has found to be faults."""
        pods = [JobPod(name, origin) for name, origin in snapshot.origins.items() if origin.kind == "Job"]
        for pod in sorted(pods, key=lambda pod: pod.origin.created_ms):
            job = pod.origin.name
            is_of_earlier_job = job in listed and pod.origin.created_ms < listed[job].created_ms
            if not is_of_earlier_job:
                self._pods[job].append(pod)
        self._last_pods = {job: self._find_last_pod(job) for job in self._pods}
        for job, (_, origin) in self._last_pods.items():
            if origin.result.state == SUCCEEDED and job not in listed:
                self._last_success_ms[origin.group] = max(origin.created_ms, self._last_success_ms.get(origin.group, 0))

    def get(self, name: str) -> FailedJob | None:
        """Return a Job if it has failed, or if its last pod has ended without success."""
        if name not in self._jobs:
            self._jobs[name] = self._failed_job(name)
        return self._jobs[name]

    def _failed_job(self, name: str) -> FailedJob | None:
        pod, origin = self._last_pod(name)
        ref = ObjectRef("Job", self._namespace, name)
        if not origin.result.is_bad:
            return FailedJob(ref, pod, origin, ()) if name in self.listed else None
        expired_waits = self._expired_waits(pod, origin)
        if expired_waits and self.first_failed_pod(name):  # a crash says more than the timeout of a retry
            expired_waits = ()
        has_retries_left = self._outcomes is not None and self._outcomes.get(name) == ""
        return FailedJob(ref, pod, origin, expired_waits, has_retries_left)

    def is_deleted(self, name: str) -> bool:
        """Return whether the cluster's list of Jobs lacks a Job."""
        return self._outcomes is not None and name not in self._outcomes

    def victims(self) -> list[FailedJob]:
        """Return the Jobs that have failed in a `wait-for` or at a latch, unless a failed latch lists the pod."""
        victims = []
        for name in self._pods:
            job = self.get(name)
            if job is None or not self._has_failed_in_stage_wait(job):
                continue
            was_deleted_by_user = job.origin.gone_ms and name not in self.listed
            if not was_deleted_by_user and job.pod not in self._failed_waits:
                victims.append(job)
        return victims

    def between_tries(self) -> list[FailedJob]:
        """Return the Jobs whose last pod has failed and still exists, unless they are known to have given up."""
        jobs = (self.get(name) for name in self._pods if name not in self.listed)
        return [job for job in jobs if job and not job.origin.gone_ms]

    def work_between_waits(self, name: str) -> set[str]:
        """Return the `work` of each index of a Job whose newest pod has ended in a wait."""
        if name not in self._work_between_waits:
            newest_pods = {pod.origin.work: pod for pod in self._pods_of_last_run(name)}
            self._work_between_waits[name] = {work for work, pod in newest_pods.items() if self._expired_waits(*pod)}
        return self._work_between_waits[name]

    def is_past(self, job: FailedJob) -> bool:
        """Return whether a later Job of the same CronJob has succeeded."""
        return bool(job.pod) and self._last_success_ms.get(job.origin.group, 0) > job.origin.created_ms

    def needs_action(self, failed_job: FailedJob) -> bool:
        """Return whether a failure is a fault.

        It is none if the Job, or a Job that it has waited for, was superseded or has waited for a condition that may
        stay unmet, such as `=Failed`.
        """
        chain = [failed_job]
        names = {failed_job.name}
        for job in chain:  # it grows while it is read
            if job.name in self._faults:
                continue
            if job.origin.result.reason == SUPERSEDED or any(wait.may_stay_unmet for wait in job.expired_waits):
                return False
            for name in self.awaited_jobs(job):
                earlier_job = self.get(name)
                if earlier_job and name not in names:
                    names.add(name)
                    chain.append(earlier_job)
        self._faults |= names
        return True

    def awaited_jobs(self, job: FailedJob) -> list[str]:
        """Return the Jobs for which a Job has waited in vain. A Job of that name from another run is left out."""
        names = []
        for wait in job.expired_waits:
            selector = selector_in(wait.target)
            names += self._selected(selector, wait.job, job) if selector else [awaited_job(wait.target)]
        return [name for name in names if name and self.is_of_run(name, job.origin.run)]

    def _selected(self, selector: str, last_awaited: str, waiter: FailedJob) -> list[str]:
        """Return the Jobs of a selector that may explain a timeout: the one that was noted, and all failed ones."""
        # A deleted Job blocks no selector, so another Job may have done its work.
        names = {last_awaited} if not self.is_deleted(last_awaited) else set()
        with suppress(ValueError):  # the selector is malformed: any pod may write an origin
            for name, failure in self.listed.items():
                is_of_same_run = is_of_run(self._last_pod(name).origin.run, waiter.origin.run, is_selected=True)
                if is_of_same_run and name != waiter.name and selects(selector, failure.labels, failure.cron_job):
                    names.add(name)
        return sorted(names)

    def awaited_latches(self, job: FailedJob) -> list[ObjectRef]:
        """Return the latches for which a Job has waited in vain."""
        return self._latches(job.expired_waits)

    def expired_latches(self, pod: str, origin: Origin) -> list[ObjectRef]:
        """Return the latches for which any one pod has waited in vain."""
        return self._latches(self._expired_waits(pod, origin))

    def _latches(self, waits: Iterable[PastWait]) -> list[ObjectRef]:
        latches = [self._latch(wait.target) for wait in waits]
        return [latch for latch in latches if latch]

    def is_of_run(self, name: str, run: str) -> bool:
        """Return whether the present Job of a name counts for the pods of a run, as far as that is known."""
        return is_of_run(self._last_pod(name).origin.run, run, is_selected=False)

    def first_failed_pod(self, name: str) -> JobPod | None:
        """Return the pod to blame, among the pods of a Job that have failed by themselves and still exist."""
        origins = {}
        for pod, origin in self._pods_of_last_run(name):
            has_own_failure = origin.result.state == FAILED and not self._expired_waits(pod, origin)
            if has_own_failure and not origin.gone_ms:
                origins[pod] = origin
        culprits = self._progress(name).culprits(
            FailedPod(pod, origin.job_index, origin.ended_ms or origin.created_ms) for pod, origin in origins.items()
        )
        return JobPod(culprits[0], origins[culprits[0]]) if culprits else None

    def cron_job_of(self, name: str) -> str:
        """Return the CronJob of a Job, or "" if it has none. For a Job that was not listed, its name must tell."""
        if name in self.listed:
            return self.listed[name].cron_job
        cron_job = pod_names.without_scheduled_time(name)
        return "" if cron_job == name else cron_job

    def _last_pod(self, name: str) -> JobPod:
        return self._last_pods.get(name) or JobPod("", Origin("Job", name))

    def _find_last_pod(self, name: str) -> JobPod:
        """Return a Job's newest pod. The success of one index does not hide an older pod of an unfinished index."""
        newest_pod = self._pods[name][-1]
        if self._outcomes and self._outcomes.get(name) == "Complete":  # a `successPolicy` may do without some indexes
            return newest_pod
        progress = self._progress(name)
        newest_by_index = {pod.origin.job_index: pod for pod in self._pods_of_last_run(name)}
        unfinished = []
        for index, pod in newest_by_index.items():
            may_be_of_earlier_job = pod.origin.gone_ms and name not in self.listed
            if not is_within(index, progress.completed) and not may_be_of_earlier_job:
                unfinished.append(pod)
        unfinished.sort(key=lambda pod: (is_within(pod.origin.job_index, progress.failed), pod.origin.created_ms))
        return unfinished[-1] if unfinished else newest_pod

    def _pods_of_last_run(self, name: str) -> list[JobPod]:
        pods = self._pods.get(name, [])
        return [pod for pod in pods if pod.origin.run == pods[-1].origin.run]

    def _progress(self, name: str) -> JobProgress:
        """Return a Job's progress as the cluster shows it, or else as the origins of its pods show it."""
        if name in self.listed and (progress := self.listed[name].progress):
            return progress
        origins = [pod.origin for pod in self._pods_of_last_run(name)]
        # Only the newest pod of an index counts, because an older success is that of an earlier Job with this name.
        states = {origin.job_index: origin.result.state for origin in origins}
        completed = [int(index) for index, state in states.items() if state == SUCCEEDED and index.isdecimal()]
        succeeded = sum(origin.result.state == SUCCEEDED and not origin.gone_ms for origin in origins)
        return JobProgress(succeeded, ranges_of(ranges_text(completed)))

    def _expired_waits(self, pod: str, origin: Origin) -> tuple[PastWait, ...]:
        """Return the waits in which a pod has ended without success."""
        waits = [wait for wait in origin.waited if not wait.is_met]
        # A pod that was stopped from outside, as at its Job's deadline, may have been past its wait for an open latch.
        was_cut_short = origin.result.state == STOPPED and origin.result.reason not in _ENDS_OF_WAITS
        # So may a script that calls `koncli barrier wait`: its other programs can exit with the code of a timeout too.
        may_have_passed = was_cut_short or origin.has_crashed
        targets = []
        for target in origin.unfinished_waits:
            latch = self._latch(target)
            if not (may_have_passed and latch and not self._is_closed(latch)):
                targets.append(latch.id if latch else target)
        if failed_latch := self._failed_waits.get(pod):
            targets.append(failed_latch.id)
        waits += [PastWait(target, origin.ended_ms, is_met=False) for target in dict.fromkeys(targets)]
        return tuple(waits)

    def _has_failed_in_stage_wait(self, job: FailedJob) -> bool:
        """Return whether a Job has given up waiting for other work. Giving up on a lock may be what its user wants."""
        has_failed_in_wait_for = any(not wait.is_met for wait in job.origin.waited)
        return bool(job.expired_waits) and (has_failed_in_wait_for or bool(self.awaited_latches(job)))

    def _latch(self, target: str) -> ObjectRef | None:
        """Return the latch of this namespace that a wait names, with the pod's run as its key only if it is keyed."""
        ref = named_object(target, self._namespace)
        if ref is None or ref.namespace != self._namespace or not Kind(ref.kind).opens:
            return None
        return self._defined(ref) or ref.parent
