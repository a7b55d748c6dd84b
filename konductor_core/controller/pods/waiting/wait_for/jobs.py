"""The states of what `wait-for` names, with the Jobs that selectors name, and those that were deleted just now.

Helm deletes a hook before any read could find it complete. But the watch has shown its end, and that counts for the
pods and revisions that are older than this end.

A failed Job is deleted before its correction is created. A pod that does not need that very Job to exist would start in
between, so the Job *lingers* for some seconds.
"""

import asyncio
from collections import defaultdict
from collections.abc import Container, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from konductor_core.controller.objects.fact_reader import FactReader
from konductor_core.controller.watches.view import GateSubject, View
from konductor_core.gates.evaluate import reference_of
from konductor_core.gates.facts import Fact
from konductor_core.gates.selections import NAMED, is_of_run
from konductor_core.gates.wait_for import LINGERING, KnownJobs, deciding_fact, is_remembered
from konductor_core.kube_client import KubernetesClient, Scope
from konductor_core.models import Condition
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import ObjectRef
from konductor_core.values.selectors import is_selector, selects
from konductor_core.values.shapes import Json
from konductor_core.work.arrivals.outcomes import REPLACEMENT_MS

__all__ = ["AwaitedJobs", "Waiter"]

SWEEP_INTERVAL: Final = 10.0
"""Seconds between two checks of the deleted Jobs: far fewer than the ledger keeps their pods for."""
KEPT: Final = 60.0
"""Seconds for which a deleted Job is kept although no pod waits for it. A revision without pods may."""


class Waiter(NamedTuple):
    """A pod, or a revision without pods. It has `passed` the earlier Jobs of some conditions."""

    namespace: str
    run: str
    created_ms: int
    passed: Container[Condition] = ()


class _Deleted(NamedTuple):
    job: GateSubject
    since: float


class AwaitedJobs:
    """Follows the Jobs that `facts` watches."""

    def __init__(self, view: View, api: KubernetesClient, facts: FactReader) -> None:
        self._view = view
        self._api = api
        self._facts = facts
        self._present: defaultdict[str, dict[str, GateSubject]] = defaultdict(dict)
        """The watched Jobs, by namespace and name."""
        self._deleted: defaultdict[str, dict[str, _Deleted]] = defaultdict(dict)
        """The Jobs as they were before their deletion began, by namespace and uid, the latest last."""
        view.workloads.listeners.append(self._subject_changed)

    async def run(self) -> None:
        """Forget deleted Jobs until cancelled."""
        while True:
            await asyncio.sleep(SWEEP_INTERVAL)
            if self._deleted:
                await self._sweep()

    def ended_runs(self, namespace: str) -> set[str]:
        """Return the runs of which a Job of the namespace has ended."""
        jobs = [*self._present.get(namespace, {}).values(), *self._deleted_in(namespace)]
        return {job.fact.run for job in jobs if job.fact.ended_ms and job.fact.run}

    async def read(self, conditions: Sequence[Condition], waiter: Waiter, *, fresh: bool) -> dict[Condition, Fact]:
        """Return the fact that decides each condition, unless its object is missing."""
        facts = {}
        for condition in conditions:
            target = reference_of(condition, waiter.namespace)
            if is_remembered(condition) and self._facts.may_read(target, waiter.namespace):
                known = await self._known(target, waiter, fresh=fresh)
                fact = deciding_fact(condition, known, waiter.run, has_passed=condition in waiter.passed)
            else:
                read = await self._facts.read([target], waiter.namespace, fresh=fresh, may_lack_redis=True)
                fact = read.get(target)
            if fact:
                facts[condition] = fact
        return facts

    async def _known(self, target: ObjectRef, waiter: Waiter, *, fresh: bool) -> KnownJobs:
        if not is_selector(target.name):
            read = await self._facts.read([target], waiter.namespace, fresh=fresh, may_lack_redis=True)
            present = {ref.name: job for ref, job in read.items()}
        elif fresh or not self._facts.is_watched(target):
            present = await self._list(target, waiter)
        else:
            present = await self._watched(target, waiter)
        return KnownJobs(present, await self._ended_during_wait(target, waiter), await self._lingering(target, waiter))

    async def _list(self, selector: ObjectRef, waiter: Waiter) -> dict[str, Fact]:
        def if_counted(body: Json) -> tuple[GateSubject, Json] | None:
            job = GateSubject.of("Job", body)
            return (job, body) if _names(selector, job, waiter) else None

        listed, _ = await self._api.snapshot(Scope("Job", selector.namespace, selector.name[1:-1]), if_counted)
        jobs = {}
        for job, body in filter(None, listed):
            jobs[job.key.name] = job.fact
            if job.fact.spent:  # only its pods show if it was stopped or superseded
                jobs[job.key.name] = await self._facts.of_workload("Job", body, may_lack_redis=True)
        return jobs

    async def _watched(self, selector: ObjectRef, waiter: Waiter) -> dict[str, Fact]:
        watched = self._present.get(selector.namespace, {})
        jobs = {name: job.fact for name, job in watched.items() if _names(selector, job, waiter)}
        # The cause of a failure takes calls of the API, so it is read only for the Jobs that a message names.
        failed = sorted(name for name, job in jobs.items() if "Failed" in job.states)[:NAMED]
        ended = [
            selector._replace(name=name) for name, job in jobs.items() if name in failed or "Complete" in job.states
        ]
        read = await self._facts.read(ended, waiter.namespace, fresh=False, may_lack_redis=True)
        return jobs | {target.name: job for target, job in read.items()}

    async def _ended_during_wait(self, target: ObjectRef, waiter: Waiter) -> dict[str, Fact]:
        """Return the last deleted Job of each name that has ended since the waiter was created."""
        ended = {}
        for job in [*self._deleted_in(target.namespace)]:
            if job.fact.ended_ms < waiter.created_ms or not _names(target, job, waiter):
                continue
            is_known = not self._facts.lacks_pod_ends(job.uid)
            ended[job.key.name] = await self._facts.of_deleted_job(job) if is_known else LINGERING
        return ended

    async def _lingering(self, target: ObjectRef, waiter: Waiter) -> set[str]:
        """Return the names of the Jobs without a success that the watch still shows, or has shown until just now."""
        deleted = self._deleted.get(target.namespace, {}).values()
        jobs = [job for job, since in deleted if _now() < since + REPLACEMENT_MS / SECOND]
        jobs += [job for job in self._present.get(target.namespace, {}).values() if not job.fact.is_deleting]
        named = [job for job in jobs if _names(target, job, waiter)]
        return {job.key.name for job in named if "Complete" not in (await self._facts.of_deleted_job(job)).states}

    def _deleted_in(self, namespace: str) -> Iterator[GateSubject]:
        return (deleted.job for deleted in self._deleted.get(namespace, {}).values())

    def _subject_changed(self, key: ObjectRef, before: GateSubject | None, after: GateSubject | None) -> None:
        if key.kind != "Job":
            return
        if after:
            self._present[key.namespace][key.name] = after
        else:
            del self._present[key.namespace][key.name]
            if not self._present[key.namespace]:
                del self._present[key.namespace]
        # A Job that ends after its deletion has begun may count pods that the deletion has stopped.
        if before is None or before.fact.is_deleting:
            return
        if after is None or after.uid != before.uid or after.fact.is_deleting:
            self._deleted[key.namespace][before.uid] = _Deleted(before, _now())

    async def _sweep(self) -> None:
        """Forget the Jobs that count for no gated pod. Note in the others if the ledger knows of a stopped pod."""
        oldest = self._oldest_waits()
        for namespace, deleted in tuple(self._deleted.items()):
            for uid, (job, since) in tuple(deleted.items()):
                waits = [target for target, created_ms in oldest[namespace].items() if created_ms <= job.fact.ended_ms]
                is_awaited = any(_matches(target, job) for target in waits)
                if is_awaited or _now() < since + KEPT:
                    deleted[uid] = _Deleted(replace(job, fact=await self._facts.of_deleted_job(job)), since)
                else:
                    del deleted[uid]
            if not deleted:
                del self._deleted[namespace]

    def _oldest_waits(self) -> defaultdict[str, dict[ObjectRef, int]]:
        """Return the creation time of the oldest gated pod that waits for each object, by the object's namespace."""
        oldest: defaultdict[str, dict[ObjectRef, int]] = defaultdict(dict)
        for key, pod in self._view.pods.items.items():
            for condition in pod.wanted.conditions if SCHEDULING_GATE in pod.gates else ():
                target = reference_of(condition, key.namespace)
                known = oldest[target.namespace]
                known[target] = min(pod.created_ms, known.get(target, pod.created_ms))
        return oldest


def _matches(target: ObjectRef, job: GateSubject) -> bool:
    return selects(target.name, job.labels) if is_selector(target.name) else target == job.key


def _names(target: ObjectRef, job: GateSubject, waiter: Waiter) -> bool:
    """Tell if a name or a selector stands for a Job of its namespace, for this waiter."""
    if not _matches(target, job):
        return False
    return is_of_run(job.fact.run, waiter.run, is_selected=is_selector(target.name))


def _now() -> float:
    return asyncio.get_running_loop().time()
