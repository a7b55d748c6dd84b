"""Finds out which conditions of `wait-for` are unmet for one pod.

A new pod is judged by what the API says now, so a pod that need not wait starts no watch. A waiting pod is judged from
the watches. When those show all its conditions as met, a *confirmation* reads the objects from the API before the pod
may start, because a watch may still show the Job of the last release.

A list of Jobs by label may take seconds. No worker waits for such a list, as that would hold up other pods: the pod is
judged again when the list is done.

A `JobSnapshot` has the known Jobs of one *target*: a Job's name or a label selector. *WaitRecords* remember Jobs after
their deletion. A *revision* is one version of a workload's pod template, such as a ReplicaSet. A pod's *run* names one
execution of a pipeline, such as tonight's date. A Job is *due* if its CronJob's schedule has a time in that run.
"""

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.wait_for import PodContext, unmet_conditions
from konductor_core.controller.pods.waiting.wait_for.jobs import now
from konductor_core.controller.pods.waiting.wait_for.pod_records import PodRecords
from konductor_core.pods.annotations import Annotation
from konductor_core.rules.wait_for.cron_jobs import JobOrigin
from konductor_core.values.selectors import is_selector, selected_owner

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Sequence

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.pods.waiting.wait_for.cron_jobs import CronJobList, CronJobLister
    from konductor_core.controller.pods.waiting.wait_for.job_snapshots import JobSnapshot, JobSnapshotReader
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models import Condition
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.rules.wait_for.dependents import JobListing
    from konductor_core.values.identity import ObjectRef

__all__ = ["RETRY_SECONDS", "ConditionEvaluator", "PodState"]

RETRY_SECONDS: Final = 10.0
"""The time after which a pod is judged again if a Job's state is provisional, or a read was refused."""
CONFIRMATION_VALID_SECONDS: Final = 10.0
"""How long a list of Jobs can let a pod start. The pod's next check may come much later, as after an outage."""

_NEEDED_AGAIN: Final = "an earlier revision has passed it, but this revision needs it again"
_RUN_AGAIN: Final = f"run the Job again; only a restart, or a revision with the same {Annotation.RUN}, does without it"


@dataclass(slots=True)
class _Confirmation:
    """A judgement of one pod from the API, which is under way."""

    verdicts: dict[Condition, list[Unmet]] = field(default_factory=dict)
    """For each condition that has been judged: a list with its `Unmet`, or an empty list if it is met."""
    requests: dict[Condition, asyncio.Future[JobSnapshot]] = field(default_factory=dict)
    """For each condition with a selector: the requested list of its Jobs."""
    awaiting_due_jobs: set[Condition] = field(default_factory=set)
    """The conditions whose requests include the list of CronJobs."""
    is_outdated: bool = False
    """True if an awaited object or a WaitRecord has changed since the confirmation began."""


@dataclass(slots=True)
class PodState:
    """What is kept of a pod from one judgement to the next."""

    pod_records: PodRecords = field(default_factory=PodRecords)
    """What the WaitRecords say about the pod's Jobs."""
    job_origin: JobOrigin | None = None
    """What the pod's own Job says about due Jobs. It is read once, and only if a condition may await such Jobs."""
    is_new: bool = True
    """True if the next judgement must skip the watches: at the first judgement, and after an error."""
    confirmation: _Confirmation | None = None
    listings: dict[ObjectRef, JobListing] = field(default_factory=dict)
    """The lists of Jobs that the present judgement has read, by target. The `OutcomeRecorder` reuses them."""


class ConditionEvaluator:
    """Judges the conditions of pods.

    It calls `judge_again` with a pod's `ObjectRef` and a delay in seconds when the pod's verdict may change without a
    watch event.
    """

    def __init__(
        self,
        api: KubernetesClient,
        state_reader: ObservedStateReader,
        snapshot_reader: JobSnapshotReader,
        cron_jobs: CronJobLister,
        judge_again: Callable[[ObjectRef, float], None],
    ) -> None:
        self._api = api
        self._state_reader = state_reader
        self._cron_jobs = cron_jobs
        self._snapshot_reader = snapshot_reader
        self._judge_again = judge_again
        self.follows_schedules = True
        """False if selectors await only the Jobs that exist."""

    async def unmet(self, pod: Pod, state: PodState, conditions: Sequence[Condition]) -> list[Unmet] | None:
        """Return the pod's unmet conditions, or None while its Jobs are being listed. Raises `ApiError`."""
        # Only the API can let a pod start: if the watches show nothing as unmet, a confirmation follows.
        if not state.is_new and not state.confirmation:
            unmet = await self._from_watches(pod, state, conditions)
            if unmet:
                return unmet
        state.is_new = False
        return await self._from_api(pod, state, conditions)

    async def _from_watches(self, pod: Pod, state: PodState, conditions: Sequence[Condition]) -> list[Unmet]:
        """Return the conditions that the watches show as unmet. The result is also empty if some Job is not watched."""
        targets = [self._job_target(pod, condition) for condition in conditions]
        if not all(self._state_reader.is_watched(target) for target in targets if target):
            return []
        unmet = []
        for condition, target in zip(conditions, targets, strict=True):
            if target is None:
                unmet += await self._judge_object(pod, condition, fresh=False)
                continue
            job_snapshot = await self._snapshot_reader.watched(target, pod.requested.run)
            if job_snapshot.is_outdated:
                self._judge_again(pod.key, job_snapshot.reuse_seconds_left)
            awaits_due_jobs = await self._awaits_due_jobs(pod, state, condition)
            cron_jobs = await self._cron_jobs.recent(target.namespace) if awaits_due_jobs else None
            unmet += self._judge_jobs(pod, state, condition, job_snapshot, cron_jobs)
        return unmet

    async def _from_api(self, pod: Pod, state: PodState, conditions: Sequence[Condition]) -> list[Unmet] | None:
        """Begin or finish a confirmation. Return the unmet conditions, or None while Jobs are being listed."""
        confirmation = state.confirmation or await self._begin_confirmation(pod, state, conditions)
        if not all(request.done() for request in confirmation.requests.values()):
            return None
        state.confirmation = None
        job_snapshots = {condition: request.result() for condition, request in confirmation.requests.items()}

        # Begin again if the lists are too old, or the pod now has a condition that the confirmation has not read.
        is_too_old = job_snapshots and all(
            now() > job_snapshot.made_at + CONFIRMATION_VALID_SECONDS for job_snapshot in job_snapshots.values()
        )
        covers_all_conditions = set(conditions) <= {*confirmation.verdicts, *job_snapshots}
        if is_too_old or not covers_all_conditions:
            return await self._from_api(pod, state, conditions)

        for condition, job_snapshot in job_snapshots.items():
            cron_jobs = job_snapshot.cron_jobs if condition in confirmation.awaiting_due_jobs else None
            confirmation.verdicts[condition] = self._judge_jobs(pod, state, condition, job_snapshot, cron_jobs)
        unmet = [unmet for condition in conditions for unmet in confirmation.verdicts[condition]]
        if confirmation.is_outdated and unmet:
            # The change may have met a condition, and no further event need follow.
            self._judge_again(pod.key, 0.0)
        elif confirmation.is_outdated and job_snapshots:
            # A Service may have failed, or a Job begun, during the lists.
            return await self._from_watches(pod, state, conditions)
        return unmet

    async def _begin_confirmation(self, pod: Pod, state: PodState, conditions: Sequence[Condition]) -> _Confirmation:
        """Judge the conditions on named objects from the API, and request the lists of Jobs for the selectors."""
        confirmation = state.confirmation = _Confirmation()
        selectors = {}
        for condition in conditions:
            target = self._job_target(pod, condition)
            if target is None:
                confirmation.verdicts[condition] = await self._judge_object(pod, condition, fresh=True)
            elif is_selector(target.name):
                selectors[condition] = target
                if await self._awaits_due_jobs(pod, state, condition):
                    confirmation.awaiting_due_jobs.add(condition)
            else:
                job_snapshot = await self._snapshot_reader.fresh(target, pod.requested.run)
                confirmation.verdicts[condition] = self._judge_jobs(pod, state, condition, job_snapshot, None)
        # Selectors come last, because a named Job may create the selected ones just before it completes.
        for condition, target in selectors.items():
            confirmation.requests[condition] = self._snapshot_reader.request(
                target, pod.requested.run, with_cron_jobs=condition in confirmation.awaiting_due_jobs
            )
            confirmation.requests[condition].add_done_callback(lambda _: self._judge_again(pod.key, 0.0))
        return confirmation

    async def _awaits_due_jobs(self, pod: Pod, state: PodState, condition: Condition) -> bool:
        """Return whether a condition also awaits the Jobs that are due, and not only those that exist."""
        if condition.value or not is_selector(condition.name) or not self.follows_schedules:
            return False
        if state.job_origin is None and pod.job and pod.requested.run:
            job = await self._api.get(pod.key._replace(kind="Job", name=pod.job))
            state.job_origin = JobOrigin.of(job, pod.job_uid)
        return bool(selected_owner(condition.name) or (state.job_origin and state.job_origin.awaits_due_jobs))

    def _job_target(self, pod: Pod, condition: Condition) -> ObjectRef | None:
        """Return the Job or selector that a condition names. None for other kinds, or if the pod may not read it."""
        target = reference_of(condition, pod.key.namespace)
        return target if target.kind == "Job" and self._state_reader.may_read(target, pod.key.namespace) else None

    async def _judge_object(self, pod: Pod, condition: Condition, *, fresh: bool) -> list[Unmet]:
        """Judge a condition that has no `_job_target`. Return a list with its `Unmet`, or an empty list."""
        home = pod.key.namespace
        observed_states = await self._state_reader.read(
            [reference_of(condition, home)], home, fresh=fresh, may_lack_redis=True
        )
        # An unverified state is provisional, and may change without a watch event.
        if any(observed_state.is_unverified for observed_state in observed_states.values()):
            self._judge_again(pod.key, RETRY_SECONDS)
        return unmet_conditions([condition], home, pod.requested.run, observed_states)

    def _judge_jobs(
        self, pod: Pod, state: PodState, condition: Condition, job_snapshot: JobSnapshot, cron_jobs: CronJobList | None
    ) -> list[Unmet]:
        """Judge a condition on Jobs. Return a list with its `Unmet`, or an empty list.

        `cron_jobs` is None unless the condition awaits the due Jobs.
        """
        pod_records = state.pod_records
        expected = None
        if cron_jobs:
            own_cron_job = state.job_origin.cron_job if state.job_origin else ""
            expected = cron_jobs.expected(job_snapshot.target, pod.requested.run, pod.key.namespace, own_cron_job)
            self._judge_again(pod.key, cron_jobs.seconds_until_change(expected))
        own_job = job_snapshot.jobs.get(pod.job_uid)
        if job_snapshot.listing:
            state.listings[job_snapshot.target] = job_snapshot.listing
        # `proven` has the deleted Jobs that count for the pod. The *attempt group* of its own Job is the name that this
        # Job shares with its repetitions.
        pod_context = PodContext(
            pod.requested.run,
            has_passed=condition in pod_records.passed,
            proven=job_snapshot.proven(pod_records.proofs, pod.created_ms),
            own_attempt_group=own_job.attempt_group if own_job else "",
            namespace=pod.key.namespace,
            expected=expected,
        )
        unmet, is_unverified = job_snapshot.judge(condition, pod.key.namespace, pod_context)
        if unmet and is_unverified:
            self._judge_again(pod.key, RETRY_SECONDS)
        is_missing = unmet and not unmet[0].summary and not expected
        if is_missing and condition in pod_records.passed_by_others:
            return [_explain_needed_again(unmet[0])]
        return unmet


def _explain_needed_again(unmet: Unmet) -> Unmet:
    """Add to the report of a missing Job that only another revision has passed it, and what to do."""
    message = f"{unmet.check.message}; {_NEEDED_AGAIN}"
    return unmet._replace(check=replace(unmet.check, message=message, remedy=_RUN_AGAIN))
