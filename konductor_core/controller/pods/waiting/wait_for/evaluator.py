"""Judges the conditions of one pod.

A new pod is judged by what the API says now, so a pod that need not wait starts no watch. A waiting pod is judged from
the watches, and the API confirms that its conditions are met: a watch may still show the Job of the last release.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.wait_for import PodContext, unmet_conditions
from konductor_core.controller.pods.waiting.wait_for.jobs import now
from konductor_core.controller.pods.waiting.wait_for.pod_records import PodRecords
from konductor_core.pods.annotations import Annotation
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Sequence

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.pods.waiting.wait_for.job_snapshots import JobSnapshot, JobSnapshotReader
    from konductor_core.models import Condition
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.rules.wait_for.dependents import JobListing
    from konductor_core.values.identity import ObjectRef

__all__ = ["RETRY", "ConditionEvaluator", "PodState"]

RETRY: Final = 10.0
"""Seconds after which a pod is judged again if a Job's state is unverified, or a read was refused."""
CONFIRMED_FOR: Final = 10.0
"""Seconds for which a fresh reading can let a pod start. The pod's turn may come much later, as after an outage."""

_NEEDED_AGAIN: Final = "an earlier revision has passed it, but this revision needs it again"
_RUN_AGAIN: Final = f"run the Job again; only a restart, or a revision with the same {Annotation.RUN}, does without it"


@dataclass(slots=True)
class _Confirmation:
    """A judgement from the API, with the `verdicts` so far. The `requests` for its selectors may take seconds.

    It `is_outdated` once something has changed that it may not show.
    """

    verdicts: dict[Condition, list[Unmet]] = field(default_factory=dict)
    requests: dict[Condition, asyncio.Future[JobSnapshot]] = field(default_factory=dict)
    is_outdated: bool = False


@dataclass(slots=True)
class PodState:
    """What is kept of a pod from one judgement to the next."""

    pod_records: PodRecords = field(default_factory=PodRecords)
    is_new: bool = True
    confirmation: _Confirmation | None = None
    listings: dict[ObjectRef, JobListing] = field(default_factory=dict)
    """What the fresh readings of the present judgement have found."""


class ConditionEvaluator:
    """`judge_again` gets the key of a pod whose verdict may change without any event, and the seconds until then."""

    def __init__(
        self,
        state_reader: ObservedStateReader,
        snapshot_reader: JobSnapshotReader,
        judge_again: Callable[[ObjectRef, float], None],
    ) -> None:
        self._state_reader = state_reader
        self._snapshot_reader = snapshot_reader
        self._judge_again = judge_again

    async def unmet(self, pod: Pod, state: PodState, conditions: Sequence[Condition]) -> list[Unmet] | None:
        """Return the unmet conditions, or None while lists are under way. Raises `ApiError`."""
        if not state.is_new and not state.confirmation:
            unmet = await self._from_watches(pod, state, conditions)
            if unmet:
                return unmet
        state.is_new = False
        return await self._from_api(pod, state, conditions)

    async def _from_watches(self, pod: Pod, state: PodState, conditions: Sequence[Condition]) -> list[Unmet]:
        """Return the unmet conditions, or none if only the API can tell."""
        targets = [self._job_target(pod, condition) for condition in conditions]
        if not all(map(self._state_reader.is_watched, filter(None, targets))):
            return []
        unmet = []
        for condition, target in zip(conditions, targets, strict=True):
            if target is None:
                unmet += await self._judge_object(pod, condition, fresh=False)
                continue
            job_snapshot = await self._snapshot_reader.watched(target, pod.requested.run)
            if job_snapshot.is_outdated:
                self._judge_again(pod.key, job_snapshot.grace)
            unmet += self._judge_jobs(pod, state, condition, job_snapshot)
        return unmet

    async def _from_api(self, pod: Pod, state: PodState, conditions: Sequence[Condition]) -> list[Unmet] | None:
        """Begin or finish a confirmation. No worker waits for a long list, as that would hold up other pods."""
        confirmation = state.confirmation or await self._begin_confirmation(pod, state, conditions)
        if not all(request.done() for request in confirmation.requests.values()):
            return None
        state.confirmation = None
        snapshot_reader = {condition: request.result() for condition, request in confirmation.requests.items()}
        is_too_old = snapshot_reader and all(
            now() > job_snapshot.made_at + CONFIRMED_FOR for job_snapshot in snapshot_reader.values()
        )
        if is_too_old or not {*conditions} <= {*confirmation.verdicts, *snapshot_reader}:
            return await self._from_api(pod, state, conditions)
        for condition, job_snapshot in snapshot_reader.items():
            confirmation.verdicts[condition] = self._judge_jobs(pod, state, condition, job_snapshot)
        unmet = [unmet for condition in conditions for unmet in confirmation.verdicts[condition]]
        if confirmation.is_outdated and unmet:
            self._judge_again(pod.key, 0.0)
        elif (
            confirmation.is_outdated and snapshot_reader
        ):  # a Service may have failed, or a Job begun, during the lists
            return await self._from_watches(pod, state, conditions)
        return unmet

    async def _begin_confirmation(self, pod: Pod, state: PodState, conditions: Sequence[Condition]) -> _Confirmation:
        confirmation = state.confirmation = _Confirmation()
        selectors = {}
        for condition in conditions:
            target = self._job_target(pod, condition)
            if target is None:
                confirmation.verdicts[condition] = await self._judge_object(pod, condition, fresh=True)
            elif is_selector(target.name):
                selectors[condition] = target
            else:
                job_snapshot = await self._snapshot_reader.fresh(target, pod.requested.run)
                confirmation.verdicts[condition] = self._judge_jobs(pod, state, condition, job_snapshot)
        # Selectors come last, because a named Job may create the selected ones just before it completes.
        for condition, target in selectors.items():
            confirmation.requests[condition] = self._snapshot_reader.request(target, pod.requested.run)
            confirmation.requests[condition].add_done_callback(lambda _: self._judge_again(pod.key, 0.0))
        return confirmation

    def _job_target(self, pod: Pod, condition: Condition) -> ObjectRef | None:
        """Return the Job or the selector of a condition, if the pod may read it."""
        target = reference_of(condition, pod.key.namespace)
        return target if target.kind == "Job" and self._state_reader.may_read(target, pod.key.namespace) else None

    async def _judge_object(self, pod: Pod, condition: Condition, *, fresh: bool) -> list[Unmet]:
        home = pod.key.namespace
        observed_states = await self._state_reader.read(
            [reference_of(condition, home)], home, fresh=fresh, may_lack_redis=True
        )
        if any(observed_state.is_unverified for observed_state in observed_states.values()):
            self._judge_again(pod.key, RETRY)
        return unmet_conditions([condition], home, pod.requested.run, observed_states)

    def _judge_jobs(self, pod: Pod, state: PodState, condition: Condition, job_snapshot: JobSnapshot) -> list[Unmet]:
        pod_records, own_job = state.pod_records, job_snapshot.jobs.get(pod.job_uid)
        if job_snapshot.listing:
            state.listings[job_snapshot.target] = job_snapshot.listing
        pod_context = PodContext(
            pod.requested.run,
            has_passed=condition in pod_records.passed,
            proven=job_snapshot.proven(pod_records.proofs, pod.created_ms),
            own_attempt_group=own_job.attempt_group if own_job else "",
        )
        unmet, is_unverified = job_snapshot.judge(condition, pod.key.namespace, pod_context)
        if unmet and is_unverified:
            self._judge_again(pod.key, RETRY)
        if unmet and not unmet[0].summary and condition in pod_records.passed_by_others:
            return [_needed_again(unmet[0])]
        return unmet


def _needed_again(unmet: Unmet) -> Unmet:
    message = f"{unmet.check.message}; {_NEEDED_AGAIN}"
    return unmet._replace(check=replace(unmet.check, message=message, remedy=_RUN_AGAIN))
