"""Judges the conditions of `wait-for` for each pod that waits behind the scheduling gate.

A new pod is judged by what the API says now, so a pod that need not wait starts no watch. A waiting pod is judged from
the watches, and the API confirms that its conditions are met: a watch may still show the Job of the last release.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.waiting.wait_for.records import Memory, recall, remember
from konductor_core.controller.pods.waiting.wait_for.reports import WaitReports
from konductor_core.gates.evaluate import reference_of
from konductor_core.gates.wait_for import unmet_conditions
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.pods.annotations import Annotation
from konductor_core.supervision.condition_keys import resolve_and_create_keys

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.objects.fact_reader import FactReader
    from konductor_core.controller.observability.events import Notices
    from konductor_core.gates.wait_for import Unmet
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef
    from konductor_core.work.conditions.revisions import Revision
    from konductor_core.work.lifecycle.pods import Pod

__all__ = ["PodConditions"]

_NEEDED_AGAIN: Final = "an earlier revision has passed it, but this revision needs it again"
_RUN_AGAIN: Final = f"run the Job again; only a restart, or a revision with the same {Annotation.RUN}, does without it"


@dataclass(slots=True)
class _Waiter:
    """A pod that is being followed. Unless it `has_recalled`, its `memory` may be out of date."""

    memory: Memory | None = None
    has_recalled: bool = False


class PodConditions:
    """Each function in `listeners` gets the key of a pod that must be judged again."""

    def __init__(self, api: KubernetesClient, store: Store, notices: Notices, facts: FactReader) -> None:
        self._api = api
        self._store = store
        self._notices = notices
        self._facts = facts
        self._reports = WaitReports(store, notices)
        self._waiters: dict[ObjectRef, _Waiter] = {}
        self.listeners: list[Callable[[ObjectRef], None]] = []
        facts.listeners.append(self._target_changed)

    async def run(self) -> None:
        """Report until cancelled."""
        try:
            await self._reports.run()
        finally:  # the next leader writes records that this replica does not hear of
            for key in tuple(self._waiters):
                self.forget(key)

    def forget(self, key: ObjectRef) -> None:
        """Stop following the conditions of a pod."""
        if self._waiters.pop(key, None):
            self._facts.follow(key, ())
            self._facts.watch(key, ())
            self._reports.forget(key)

    async def unmet(self, pod: Pod) -> list[Unmet]:
        """Return what a pod has to wait for. If that is nothing, its revision has its record. Raises `ApiError`."""
        targets = [reference_of(condition, pod.key.namespace) for condition in pod.wanted.conditions]
        if pod.key not in self._waiters:
            self._waiters[pod.key] = _Waiter()
            self._facts.follow(pod.key, targets)
        waiter = self._waiters[pod.key]
        try:
            unmet = await self._judge(pod, waiter)
        except BaseException:
            waiter.has_recalled = False
            if self._waiters.get(pod.key) is waiter:
                self._facts.watch(pod.key, targets)  # which finds out if a further kind has become unreadable
            raise
        if self._waiters.get(pod.key) is not waiter:  # the pod was deleted meanwhile
            return unmet
        if unmet:
            self._facts.watch(pod.key, targets)
            await self._reports.tell(pod, unmet)
        else:
            self.forget(pod.key)
        return unmet

    def _target_changed(self, dependent: ObjectRef) -> None:
        if dependent in self._waiters:
            for listener in self.listeners:
                listener(dependent)

    async def _judge(self, pod: Pod, waiter: _Waiter) -> list[Unmet]:
        if waiter.memory is None or not waiter.has_recalled:
            waiter.has_recalled = True  # before the read, because `_write_wait_record` may outdate that read
            waiter.memory = await self._read_wait_records(pod)
        elif unmet := await self._evaluate(pod, waiter.memory, fresh=False):
            return unmet
        unmet = await self._evaluate(pod, waiter.memory, fresh=True)
        if not unmet and waiter.memory.unrecorded:
            await self._write_wait_record(pod, waiter.memory.unrecorded)
        return unmet

    async def _evaluate(self, pod: Pod, memory: Memory, *, fresh: bool) -> list[Unmet]:
        namespace = pod.key.namespace
        needed = [condition for condition in pod.wanted.conditions if condition not in memory.passed]
        conditions = await self._store.run(resolve_and_create_keys(needed, pod.key, pod.uid, pod.wanted.run))
        targets = dict.fromkeys(reference_of(condition, namespace) for condition in conditions)
        facts = await self._facts.read(targets, namespace, fresh=fresh)
        again = {reference_of(condition, namespace) for condition in memory.passed_by_others} - facts.keys()
        unmet = unmet_conditions(conditions, namespace, pod.wanted.run, facts)
        return [_needed_again(condition) if condition.check.ref in again else condition for condition in unmet]

    async def _read_wait_records(self, pod: Pod) -> Memory:
        try:
            return await recall(self._api, pod)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, error)
            return Memory()

    async def _write_wait_record(self, pod: Pod, revision: Revision) -> None:
        try:
            await remember(self._api, pod, revision)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, error)
            return
        # The Job may be gone before the other pods of the workload are judged. Those that have no memory yet may be
        # among them.
        for key, waiter in self._waiters.items():
            other = waiter.memory.unrecorded if waiter.memory else revision
            if other and other.workload_uid == revision.workload_uid and key != pod.key:
                waiter.has_recalled = False
                self._target_changed(key)

    async def _report_refusal(self, pod: Pod, error: ApiError) -> None:
        """Without records, a pod is judged by its Jobs alone. That never starts it early."""
        message = f"a replacement of this pod may need its Jobs again: {error}; apply Konductor's CRDs and ClusterRole"
        await self._notices.tell(pod.key, pod.uid, "WaitNotRecorded", message)


def _needed_again(unmet: Unmet) -> Unmet:
    message = f"{unmet.check.message}; {_NEEDED_AGAIN}"
    return unmet._replace(check=replace(unmet.check, message=message, remedy=_RUN_AGAIN))
