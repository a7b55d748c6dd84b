"""Judges the conditions of `wait-for` for each pod that waits behind the scheduling gate.

A new pod is judged by what the API says now, so a pod that need not wait starts no watch. A waiting pod is judged from
the watches, and the API confirms that its conditions are met: a watch may still show the Job of the last release.

A condition on a Job is decided by the first of these:

1. A pod of the same revision has met all its conditions. The Job no longer matters.
2. A Job of that name and run exists. Its state decides.
3. The pod has passed an earlier Job: it was waiting when that Job ended, or a record says so.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.controller.pods.waiting.wait_for.idle_revisions import IdleRevisions
from konductor_core.controller.pods.waiting.wait_for.jobs import AwaitedJobs, Waiter
from konductor_core.controller.pods.waiting.wait_for.outdated_pods import OutdatedPods
from konductor_core.controller.pods.waiting.wait_for.records import Memory, WaitRecords, own_revision
from konductor_core.controller.pods.waiting.wait_for.reports import OnEnd, WaitReports
from konductor_core.controller.pods.waiting.wait_for.restored_records import RestoredRecords
from konductor_core.gates.evaluate import reference_of
from konductor_core.gates.wait_for import is_remembered, unmet_conditions
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.models.wait_conditions import is_in_redis
from konductor_core.pods.annotations import Annotation
from konductor_core.supervision.condition_keys import resolve_and_create_keys
from konductor_core.work.conditions.records import family_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.objects.fact_reader import FactReader
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import View
    from konductor_core.gates.wait_for import Unmet
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef
    from konductor_core.work.conditions.revisions import Revision, RevisionRef
    from konductor_core.work.lifecycle.pods import Pod

__all__ = ["PodConditions"]

RETRY: Final = 10.0
"""Seconds after which a pod is judged again if a Job's state is unverified, or a read was refused."""

_NEEDED_AGAIN: Final = "an earlier revision has passed it, but this revision needs it again"
_RUN_AGAIN: Final = f"run the Job again; only a restart, or a revision with the same {Annotation.RUN}, does without it"


@dataclass(slots=True)
class _Followed:
    """A pod that is being followed. Unless it `has_recalled`, its `memory` may be out of date."""

    revision: RevisionRef | None
    memory: Memory = field(default_factory=Memory)
    has_recalled: bool = False
    is_new: bool = True
    witnessed: set[Condition] = field(default_factory=set)
    """The conditions whose Jobs have ended while the pod was waiting."""
    refusal: str = ""


class _Verdict(NamedTuple):
    unmet: list[Unmet]
    witnessed: list[Condition]
    """Those that are not recorded yet."""


class PodConditions:
    """Each function in `listeners` gets the key of a pod that must be judged again, and the seconds until then."""

    def __init__(
        self, view: View, api: KubernetesClient, store: Store, notices: Notices, facts: FactReader, *, on_end: OnEnd
    ) -> None:
        self._store = store
        self._notices = notices
        self._facts = facts
        self._jobs = AwaitedJobs(view, api, facts)
        self._records = WaitRecords(api)
        self._restored = RestoredRecords(view, api, self._records)
        self._idle = IdleRevisions(view, api, facts, self._jobs, self._records)
        self._outdated = OutdatedPods(view, api, notices)
        self._reports = WaitReports(api, store, notices, on_end)
        self._followed: dict[ObjectRef, _Followed] = {}
        self._families: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        """The followed pods, by the `family_of` their revisions."""
        self.listeners: list[Callable[[ObjectRef, float], None]] = []
        facts.listeners.append(self._judge_again)
        self._records.listeners.append(self._record_added)

    async def run(self) -> None:
        """Follow Jobs and records until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for part in (self._jobs, self._records, self._restored, self._idle):
                tasks.create_task(part.run())

    async def publish_notes(self) -> None:
        """Keep the notes for `koncli explain` in Redis until cancelled."""
        await self._reports.run()

    def watch_jobs(self, pod: Pod) -> None:
        """Notice the ends of a pod's Jobs from now on, also while no replica can judge the pod."""
        if any(map(is_remembered, pod.wanted.conditions)):
            self._follow(pod)
            self._facts.watch(pod.key, _targets(pod))

    def forget(self, key: ObjectRef) -> None:
        """Stop following the conditions of a pod."""
        if followed := self._followed.pop(key, None):
            self._leave_family(key, followed)
            self._facts.follow(key, ())
            self._facts.watch(key, ())
            self._reports.forget(key)

    async def unmet(self, pod: Pod) -> list[Unmet]:
        """Return what a pod has to wait for. If that is nothing, its revision has its record. Raises `ApiError`."""
        followed, targets = self._follow(pod), _targets(pod)
        try:
            unmet = await self._outdated.check(pod, await self._judge(pod, followed))
        except BaseException:
            followed.has_recalled, followed.is_new = False, True
            if self._followed.get(pod.key) is followed:
                self._facts.watch(pod.key, targets)  # which finds out if a further kind has become unreadable
            raise
        if self._followed.get(pod.key) is not followed:  # the pod was deleted meanwhile
            return unmet
        if unmet:
            self._facts.watch(pod.key, targets)
            await self._reports.tell(pod, unmet)
        else:
            self.forget(pod.key)
        return unmet

    def _follow(self, pod: Pod) -> _Followed:
        if pod.key not in self._followed:
            self._followed[pod.key] = _Followed(pod.revision)
            self._facts.follow(pod.key, _targets(pod))
        followed = self._followed[pod.key]
        if followed.revision != pod.revision:  # the pod was adopted or orphaned
            self._leave_family(pod.key, followed)
            followed.revision, followed.has_recalled = pod.revision, False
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

    def _record_added(self, family: ObjectRef) -> None:
        for key in self._families.get(family, ()):
            self._followed[key].has_recalled = False
            self._judge_again(key)

    async def _judge(self, pod: Pod, followed: _Followed) -> list[Unmet]:
        if not followed.has_recalled:
            await self._read_wait_records(pod, followed)
        if not followed.is_new:
            verdict = await self._evaluate(pod, followed, fresh=False)
            if verdict.unmet and not verdict.witnessed:
                return verdict.unmet
        followed.is_new = False
        verdict, memory = await self._evaluate(pod, followed, fresh=True), followed.memory
        if verdict.unmet:
            for condition in verdict.witnessed:
                revision = memory.revision or own_revision(pod)
                await self._write_wait_record(pod, followed, revision, [condition], is_complete=False)
                followed.witnessed.add(condition)
        elif memory.revision and not memory.is_complete:
            await self._write_wait_record(pod, followed, memory.revision, pod.wanted.conditions, is_complete=True)
        return verdict.unmet

    async def _evaluate(self, pod: Pod, followed: _Followed, *, fresh: bool) -> _Verdict:
        namespace, run, memory = pod.key.namespace, pod.wanted.run, followed.memory
        conditions = [each for each in pod.wanted.conditions if not (memory.is_complete and is_remembered(each))]
        if any(map(is_in_redis, conditions)):
            conditions = await self._store.run(resolve_and_create_keys(conditions, pod.key, pod.uid, run))
        passed = memory.passed | followed.witnessed
        facts = await self._jobs.read(conditions, Waiter(namespace, run, pod.created_ms, passed), fresh=fresh)
        verdict = _Verdict([], [])
        for condition in conditions:
            fact, target = facts.get(condition), reference_of(condition, namespace)
            unmet = unmet_conditions([condition], namespace, run, {target: fact} if fact else {})
            if unmet and fact and fact.is_unverified:
                self._judge_again(pod.key, RETRY)
            if unmet and not unmet[0].word and condition in memory.passed_by_others:
                unmet = [_needed_again(unmet[0])]
            verdict.unmet.extend(unmet)
            is_witness = fact and is_remembered(condition) and fact.ended_ms >= pod.created_ms
            if is_witness and not unmet and condition not in passed:
                verdict.witnessed.append(condition)
        return verdict

    async def _read_wait_records(self, pod: Pod, followed: _Followed) -> None:
        followed.has_recalled = True  # before the read, because a new record may outdate that read
        try:
            followed.memory = await self._records.recall(pod)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, followed, error)
        else:
            # After a restore, a pod may be there before its revision, or before the owner of that.
            lacks_revision = pod.revision and not followed.memory.revision
            if not (lacks_revision and any(map(is_remembered, pod.wanted.conditions))):
                return
        followed.has_recalled = False
        self._judge_again(pod.key, RETRY)

    async def _write_wait_record(
        self, pod: Pod, followed: _Followed, revision: Revision, passed: Iterable[Condition], *, is_complete: bool
    ) -> None:
        try:
            await self._records.write(revision, passed, pod.wanted.run, is_complete=is_complete)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, followed, error)

    async def _report_refusal(self, pod: Pod, followed: _Followed, error: ApiError) -> None:
        """Without records, a pod is judged by its Jobs alone. That never starts it early."""
        message = f"a replacement of this pod may need its Jobs again: {error}; apply Konductor's CRDs and ClusterRole"
        if message != followed.refusal:
            followed.refusal = message
            await self._notices.tell(pod.key, pod.uid, "WaitNotRecorded", message)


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
