"""Judges the conditions of `wait-for` for each pod that waits behind the scheduling gate.

A new pod is judged by what the API says now, so a pod that need not wait starts no watch. A waiting pod is judged from
the watches, and the API confirms that its conditions are met: a watch may still show the Job of the last release.

A pod needs no Job if a pod of its revision has met all its conditions. For any other pod, `deciding_fact` has the rule.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.waiting.wait_for.jobs import KnownJobs, now
from konductor_core.controller.pods.waiting.wait_for.memory import Memories, Memory, own_revision
from konductor_core.controller.pods.waiting.wait_for.needless_records import NeedlessRecords
from konductor_core.controller.pods.waiting.wait_for.outcomes import Outcomes
from konductor_core.controller.pods.waiting.wait_for.outdated_pods import OutdatedPods
from konductor_core.controller.pods.waiting.wait_for.readings import Reading, Readings
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecords, report_refusal
from konductor_core.controller.pods.waiting.wait_for.reports import OnEnd, WaitReports
from konductor_core.controller.pods.waiting.wait_for.restored_records import RestoredRecords
from konductor_core.controller.pods.waiting.wait_for.templates import Templates
from konductor_core.gates.evaluate import reference_of
from konductor_core.gates.wait_for import Standing, is_remembered, unmet_conditions
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.models.gate import REPLICATED
from konductor_core.models.wait_conditions import is_in_redis
from konductor_core.pods.annotations import Annotation
from konductor_core.supervision.condition_keys import resolve_and_create_keys
from konductor_core.values.selectors import is_selector
from konductor_core.work.conditions.records import family_of
from konductor_core.work.conditions.waiters import Listing, Waiter

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.objects.fact_reader import FactReader
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import GateSubject, View
    from konductor_core.gates.wait_for import Unmet
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef
    from konductor_core.work.conditions.revisions import Revision, RevisionRef
    from konductor_core.work.lifecycle.pods import Pod

__all__ = ["PodConditions"]

RETRY: Final = 10.0
"""Seconds after which a pod is judged again if a Job's state is unverified, or a read was refused."""
SWEEP_INTERVAL: Final = 10.0
"""Seconds between two searches for Jobs that can be forgotten."""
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
    requests: dict[Condition, asyncio.Future[Reading]] = field(default_factory=dict)
    is_outdated: bool = False


@dataclass(slots=True)
class _Followed:
    """A pod that is being followed. Unless it `has_read_records`, its `memory` may be out of date."""

    revision: RevisionRef | None
    memory: Memory = field(default_factory=Memory)
    has_read_records: bool = False
    is_new: bool = True
    confirmation: _Confirmation | None = None
    listings: dict[ObjectRef, Listing] = field(default_factory=dict)
    """What the fresh readings of the present judgement have found."""
    refusal: str = ""


class PodConditions:
    """Each function in `listeners` gets the key of a pod that must be judged again, and the seconds until then."""

    def __init__(
        self, view: View, api: KubernetesClient, store: Store, notices: Notices, facts: FactReader, *, on_end: OnEnd
    ) -> None:
        self._store = store
        self._notices = notices
        self._facts = facts
        self._records = records = WaitRecords(api)
        self._memories = Memories(api, records)
        self._jobs = jobs = KnownJobs(view, api, facts, records.table)
        self._readings = Readings(view, api, jobs, records)
        self._outcomes = Outcomes(view, facts, notices, jobs=jobs, readings=self._readings, records=records)
        self._templates = Templates(view, api, facts, jobs=jobs, outcomes=self._outcomes, records=records.table)
        self._restored = RestoredRecords(view, api, records)
        self._needless = NeedlessRecords(view, api, jobs, records)
        self._outdated = OutdatedPods(view, api, notices)
        self._reports = WaitReports(api, store, notices, on_end)
        self._followed: dict[ObjectRef, _Followed] = {}
        self._families: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        """The followed pods, by the `family_of` their revisions."""
        self.listeners: list[Callable[[ObjectRef, float], None]] = []
        facts.listeners.append(self._target_changed)
        records.listeners.append(self._recall_again)
        view.workloads.listeners.append(self._workload_changed)

    async def run(self) -> None:
        """Follow Jobs and records until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for part in (
                self._records,
                self._readings,
                self._outcomes,
                self._templates,
                self._restored,
                self._needless,
            ):
                tasks.create_task(part.run())
            while True:
                await asyncio.sleep(SWEEP_INTERVAL)
                self._jobs.sweep(self._outcomes.unrecorded)
                self._readings.sweep()

    async def publish_notes(self) -> None:
        """Keep the notes for `koncli explain` in Redis until cancelled."""
        await self._reports.run()

    async def record_jobs(self, pod: Pod, is_waiting: Callable[[], bool]) -> None:
        """Record the outcomes of a pod's Jobs from now on, also while no replica can judge the pod."""
        followed = _Followed(pod.revision)
        await self._read_wait_records(pod, followed)
        if is_waiting():
            self._record_jobs(pod, followed)

    def forget(self, key: ObjectRef) -> None:
        """Call this when a pod has lost its scheduling gate, or is gone."""
        self._unfollow(key)
        self._outcomes.forget(key)

    async def unmet(self, pod: Pod) -> list[Unmet] | None:
        """Return what a pod has to wait for. If that is nothing, its revision has its record. Raises `ApiError`.

        None means that its Jobs are being listed. The listeners get the pod when that is done.
        """
        followed = self._follow(pod)
        try:
            unmet = await self._judge(pod, followed)
            if unmet:
                unmet = await self._outdated.check(pod, unmet)
        except BaseException:
            followed.has_read_records, followed.is_new, followed.confirmation = False, True, None
            if self._followed.get(pod.key) is followed:
                self._facts.watch(pod.key, _targets(pod))  # which finds out if a further kind has become unreadable
                self._record_jobs(pod, followed)
            raise
        if unmet is None or self._followed.get(pod.key) is not followed:  # the pod may have been deleted meanwhile
            return unmet
        if unmet:
            # A change of its workload can turn a restart into a rollback.
            workloads = [pod.key._replace(kind=kind) for kind in REPLICATED if followed.memory.is_restart]
            self._facts.watch(pod.key, [*_targets(pod), *workloads])
            self._record_jobs(pod, followed)
            await self._reports.tell(pod, unmet)
        else:
            self._unfollow(pod.key)
        return unmet

    def _record_jobs(self, pod: Pod, followed: _Followed) -> None:
        source, wanted = own_revision(pod), pod.wanted
        waiter = Waiter.of(source, pod.created_ms, followed.memory.revision or source, wanted.run, wanted.conditions)
        self._outcomes.follow(waiter, followed.listings)
        followed.listings.clear()

    def _unfollow(self, key: ObjectRef) -> None:
        if followed := self._followed.pop(key, None):
            self._leave_family(key, followed)
            self._facts.follow(key, ())
            self._facts.watch(key, ())
            self._reports.forget(key)

    def _follow(self, pod: Pod) -> _Followed:
        if pod.key not in self._followed:
            self._followed[pod.key] = _Followed(pod.revision)
            self._facts.follow(pod.key, _targets(pod))
        followed = self._followed[pod.key]
        if followed.revision != pod.revision:  # the pod was adopted or orphaned
            self._leave_family(pod.key, followed)
            followed.revision, followed.has_read_records = pod.revision, False
            self._facts.follow(pod.key, _targets(pod))
        self._families[_family(pod.key, followed)].add(pod.key)
        return followed

    def _leave_family(self, key: ObjectRef, followed: _Followed) -> None:
        family = _family(key, followed)
        self._families[family].remove(key)
        if not self._families[family]:
            del self._families[family]

    def _judge_again(self, key: ObjectRef, delay: float = 0.0) -> None:
        if key in self._followed:
            for listener in self.listeners:
                listener(key, delay)

    def _target_changed(self, key: ObjectRef) -> None:
        followed = self._followed.get(key)
        if followed and followed.confirmation:
            followed.confirmation.is_outdated = True
        else:
            self._judge_again(key)

    def _recall_again(self, family: ObjectRef) -> None:
        for key in self._families.get(family, ()):
            self._followed[key].has_read_records = False
            self._target_changed(key)

    def _workload_changed(self, key: ObjectRef, before: GateSubject | None, after: GateSubject | None) -> None:
        # The workload may have adopted a pod's revision, or gone back to it.
        if after and after.waiting_generation != (before.waiting_generation if before else 0):
            self._recall_again(family_of(key))

    async def _judge(self, pod: Pod, followed: _Followed) -> list[Unmet] | None:
        if not followed.has_read_records:
            await self._read_wait_records(pod, followed)
        memory = followed.memory
        conditions = [each for each in pod.wanted.conditions if not (memory.is_complete and is_remembered(each))]
        if any(map(is_in_redis, conditions)):
            conditions = await self._store.run(resolve_and_create_keys(conditions, pod.key, pod.uid, pod.wanted.run))
        if (
            not followed.is_new
            and not followed.confirmation
            and (unmet := await self._from_watches(pod, followed, conditions))
        ):
            return unmet
        followed.is_new = False
        confirmed = await self._from_api(pod, followed, conditions)
        if confirmed == [] and memory.revision:
            await self._write_wait_record(pod, followed, memory.revision)
        return confirmed

    async def _from_watches(self, pod: Pod, followed: _Followed, conditions: Sequence[Condition]) -> list[Unmet]:
        """Return the unmet conditions, or none if only the API can tell."""
        targets = [self._job_target(pod, condition) for condition in conditions]
        if not all(map(self._facts.is_watched, filter(None, targets))):
            return []
        unmet = []
        for condition, target in zip(conditions, targets, strict=True):
            if target is None:
                unmet += await self._judge_object(pod, condition, fresh=False)
                continue
            reading = await self._readings.watched(target, pod.wanted.run)
            if reading.is_outdated:
                self._judge_again(pod.key, reading.grace)
            unmet += self._judge_jobs(pod, followed, condition, reading)
        return unmet

    async def _from_api(self, pod: Pod, followed: _Followed, conditions: Sequence[Condition]) -> list[Unmet] | None:
        """Return the unmet conditions, or None while lists are under way. No worker waits for a long list."""
        confirmation = followed.confirmation or await self._begin_confirmation(pod, followed, conditions)
        if not all(request.done() for request in confirmation.requests.values()):
            return None
        followed.confirmation = None
        readings = {condition: request.result() for condition, request in confirmation.requests.items()}
        is_too_old = readings and all(now() > reading.made_at + CONFIRMED_FOR for reading in readings.values())
        if is_too_old or not {*conditions} <= {*confirmation.verdicts, *readings}:
            return await self._from_api(pod, followed, conditions)
        for condition, reading in readings.items():
            confirmation.verdicts[condition] = self._judge_jobs(pod, followed, condition, reading)
        unmet = [unmet for condition in conditions for unmet in confirmation.verdicts[condition]]
        if confirmation.is_outdated and unmet:
            self._judge_again(pod.key)
        elif confirmation.is_outdated and readings:  # a Service may have failed, or a Job begun, during the lists
            return await self._from_watches(pod, followed, conditions)
        return unmet

    async def _begin_confirmation(
        self, pod: Pod, followed: _Followed, conditions: Sequence[Condition]
    ) -> _Confirmation:
        confirmation = followed.confirmation = _Confirmation()
        selectors = {}
        for condition in conditions:
            target = self._job_target(pod, condition)
            if target is None:
                confirmation.verdicts[condition] = await self._judge_object(pod, condition, fresh=True)
            elif is_selector(target.name):
                selectors[condition] = target
            else:
                reading = await self._readings.fresh(target, pod.wanted.run)
                confirmation.verdicts[condition] = self._judge_jobs(pod, followed, condition, reading)
        # Selectors come last, because a named Job may create the selected ones just before it completes.
        for condition, target in selectors.items():
            confirmation.requests[condition] = self._readings.request(target, pod.wanted.run)
            confirmation.requests[condition].add_done_callback(lambda _: self._judge_again(pod.key))
        return confirmation

    def _job_target(self, pod: Pod, condition: Condition) -> ObjectRef | None:
        """Return the Job or the selector of a condition, if the pod may read it."""
        target = reference_of(condition, pod.key.namespace)
        return target if target.kind == "Job" and self._facts.may_read(target, pod.key.namespace) else None

    async def _judge_object(self, pod: Pod, condition: Condition, *, fresh: bool) -> list[Unmet]:
        home = pod.key.namespace
        facts = await self._facts.read([reference_of(condition, home)], home, fresh=fresh, may_lack_redis=True)
        if any(fact.is_unverified for fact in facts.values()):
            self._judge_again(pod.key, RETRY)
        return unmet_conditions([condition], home, pod.wanted.run, facts)

    def _judge_jobs(self, pod: Pod, followed: _Followed, condition: Condition, reading: Reading) -> list[Unmet]:
        memory, own_job = followed.memory, reading.jobs.get(pod.job_uid)
        if reading.listing:
            followed.listings[reading.target] = reading.listing
        standing = Standing(
            pod.wanted.run,
            has_passed=condition in memory.passed,
            proven=reading.proven(memory.proofs, pod.created_ms),
            own_work=own_job.work if own_job else "",
        )
        unmet, is_unverified = reading.judge(condition, pod.key.namespace, standing)
        if unmet and is_unverified:
            self._judge_again(pod.key, RETRY)
        if unmet and not unmet[0].word and condition in memory.passed_by_others:
            return [_needed_again(unmet[0])]
        return unmet

    async def _read_wait_records(self, pod: Pod, followed: _Followed) -> None:
        followed.has_read_records = True  # before the read, because a new record may outdate that read
        try:
            followed.memory = await self._memories.recall(pod)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, followed, error)
        else:
            # After a restore, a pod may be there before its revision, or before the owner of that.
            lacks_revision = pod.revision and not followed.memory.revision
            if not (lacks_revision and any(map(is_remembered, pod.wanted.conditions))):
                return
        followed.has_read_records = False
        self._judge_again(pod.key, RETRY)

    async def _write_wait_record(self, pod: Pod, followed: _Followed, revision: Revision) -> None:
        try:
            await self._records.write_complete(revision, pod.wanted.conditions, pod.wanted.run)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, followed, error)

    async def _report_refusal(self, pod: Pod, followed: _Followed, error: ApiError) -> None:
        if str(error) != followed.refusal:
            followed.refusal = str(error)
            await report_refusal(self._notices, own_revision(pod), error)


def _targets(pod: Pod) -> list[ObjectRef]:
    """Return the objects after whose changes a pod is judged again. Its StatefulSet may outdate it."""
    targets = [reference_of(condition, pod.key.namespace) for condition in pod.wanted.conditions]
    if pod.revision and pod.revision.stateful_set and any(target.kind == "Job" for target in targets):
        targets.append(pod.revision.stateful_set)
    return targets


def _family(key: ObjectRef, followed: _Followed) -> ObjectRef:
    return family_of(followed.revision.ref if followed.revision else key)


def _needed_again(unmet: Unmet) -> Unmet:
    message = f"{unmet.check.message}; {_NEEDED_AGAIN}"
    return unmet._replace(check=replace(unmet.check, message=message, remedy=_RUN_AGAIN))
