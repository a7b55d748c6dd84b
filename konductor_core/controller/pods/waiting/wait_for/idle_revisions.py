"""Records a Job's success for the revisions of its run that have no replicas, such as a worker that is scaled to zero.

The Job may be gone when their first pod is created. The pods of Jobs with a run show which namespaces to watch. The
revisions are listed when such a Job has ended, and when a workload with `wait-for` has changed while the Job exists.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from konductor_core.controller.objects.fact_reader import FactReader
from konductor_core.controller.pods.waiting.wait_for.jobs import AwaitedJobs, Waiter
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecords
from konductor_core.controller.watches.view import GateSubject, Namespace, Pod, View
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import InvalidInput, Unavailable
from konductor_core.gates.evaluate import may_look, reference_of
from konductor_core.gates.wait_for import is_remembered, unmet_conditions
from konductor_core.kube_client import ApiUnavailable, KubernetesClient, Scope
from konductor_core.models import Condition
from konductor_core.models.gate import REPLICATED
from konductor_core.pods.annotations import ENABLED_LABEL, Annotation
from konductor_core.pods.coordination import Coordination
from konductor_core.pods.variables import Variables
from konductor_core.values.guests import listed
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import Json
from konductor_core.work.conditions.revisions import OF_WORKLOADS, Revision, template_of

__all__ = ["IdleRevisions"]

LONGEST_SPACING: Final = 5.0
"""Seconds between two lists of a namespace's revisions while its Jobs keep ending."""


class _Idle(NamedTuple):
    revision: Revision
    waiter: Waiter
    conditions: tuple[Condition, ...]


class IdleRevisions:
    """Follows the namespaces in which Jobs have a run. Its queue has the namespaces of the Jobs."""

    def __init__(
        self, view: View, api: KubernetesClient, facts: FactReader, jobs: AwaitedJobs, records: WaitRecords
    ) -> None:
        self._view = view
        self._api = api
        self._facts = facts
        self._jobs = jobs
        self._records = records
        self._watched: set[str] = set()
        self._queue: WorkQueue[str] = WorkQueue(
            self._record, workers=2, spacing=1.0, longest_spacing=LONGEST_SPACING, outages=(Unavailable, ApiUnavailable)
        )
        self.run = self._queue.run
        view.pods.listeners.append(self._pod_changed)
        view.namespaces.listeners.append(self._namespace_changed)
        view.workloads.listeners.append(self._subject_changed)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        pod = after or before
        if pod is None or not pod.job_uid or not pod.wanted.run:
            return
        if pod.wanted.acquires and before and not before.ended and (after is None or after.ended):
            self._queue.add(key.namespace)  # the Job's end may have been seen first, and was no success until now
        if key.namespace not in self._watched:
            self._watched.add(key.namespace)
            kinds = [ObjectRef(kind, key.namespace, "") for kind in ("Job", *REPLICATED)]
            self._facts.watch(ObjectRef("Namespace", "", key.namespace), kinds)

    def _namespace_changed(self, name: str, _before: Namespace | None, after: Namespace | None) -> None:
        if after is None and name in self._watched:
            self._watched.remove(name)
            self._facts.watch(ObjectRef("Namespace", "", name), ())
            self._queue.forget(name)

    def _subject_changed(self, key: ObjectRef, before: GateSubject | None, after: GateSubject | None) -> None:
        if key.namespace not in self._watched:
            return
        job = after or before
        has_ended = key.kind == "Job" and job and job.fact.run and job.fact.ended_ms
        has_new_revision = after and after.waiting_generation != (before.waiting_generation if before else 0)
        if has_ended or has_new_revision:
            self._queue.add(key.namespace)

    async def _record(self, namespace: str) -> None:
        runs = self._jobs.ended_runs(namespace)
        for home in self._readers(namespace) if runs else ():
            for idle in await self._list(home):
                if idle.waiter.run not in runs:
                    continue
                passed = self._records.passed_by(idle.revision, idle.conditions, idle.waiter.run)
                unrecorded = [condition for condition in idle.conditions if condition not in passed]
                # A fresh read after the list proves that the Job and the revision have existed together.
                seen = await self._met(unrecorded, idle.waiter, fresh=False)
                for condition in await self._met(seen, idle.waiter, fresh=True):
                    await self._records.write(idle.revision, [condition], idle.waiter.run, is_complete=False)

    def _readers(self, namespace: str) -> set[str]:
        """Return the namespaces whose revisions may name the Jobs of this one. With `*`, those that use Konductor."""
        found = self._view.namespaces.items.get(namespace)
        if found is None or not found.gates_from:
            return {namespace}
        named = {*listed(found.gates_from), *self._view.namespaces_in_use(ENABLED_LABEL)}
        return {namespace, *(name for name in named if may_look(found.gates_from, name))}

    async def _list(self, namespace: str) -> list[_Idle]:
        found: list[_Idle] = []
        for kind in OF_WORKLOADS:
            revisions, _ = await self._api.snapshot(Scope(kind, namespace), partial(_idle, kind))
            found += filter(None, revisions)
        # A ControllerRevision has no number of replicas.
        with_pods = {pod.revision.ref for pod in self._view.pods_of(namespace) if pod.revision} if found else set()
        return [idle for idle in found if idle.revision.ref.kind == "ReplicaSet" or idle.revision.ref not in with_pods]

    async def _met(self, conditions: Sequence[Condition], waiter: Waiter, *, fresh: bool) -> list[Condition]:
        """Return the conditions that are met by a Job of the waiter's run that has ended."""
        facts, met = await self._jobs.read(conditions, waiter, fresh=fresh), []
        for condition in conditions:
            job, target = facts.get(condition), reference_of(condition, waiter.namespace)
            if job is None or not job.ended_ms or job.run != waiter.run:
                continue
            if not unmet_conditions([condition], waiter.namespace, waiter.run, {target: job}):
                met.append(condition)
        return met


def _idle(kind: str, body: Json) -> _Idle | None:
    """Return a revision with `wait-for` and a run, unless it is known to have replicas."""
    revision, template = KubeObject(body), template_of(kind, body)
    if Annotation.WAIT_FOR not in template.annotations or Annotation.RUN not in template.annotations:
        return None
    if revision.is_deleting or (kind == "ReplicaSet" and revision.replicas):
        return None
    try:
        variables = Variables(template.labels, template.annotations, "it has no schedule")
        wanted = Coordination.from_annotations(variables.replaced())
    except InvalidInput:  # the webhook refuses its pods, or only they have the values of its variables
        return None
    waiter = Waiter(revision.namespace, wanted.run, revision.created_ms)
    return _Idle(Revision.of(kind, body), waiter, tuple(filter(is_remembered, wanted.conditions)))
