"""Finds the pod templates that await Jobs of their run. Their first pod may come when those Jobs are gone.

Pods with a run and stored records show which namespaces to watch. Workloads come from those watches. Revisions are
listed when a workload has changed, or a Job with a run has ended.
"""

import asyncio
from dataclasses import replace
from functools import partial
from typing import Final

from konductor_core.conditions.evaluate import may_look
from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache
from konductor_core.controller.pods.waiting.wait_for.outcome_recorder import OutcomeRecorder
from konductor_core.controller.watches.cluster_cache import AwaitedObject, ClusterCache, Namespace, Pod, Table
from konductor_core.controller.work_queue import WorkQueue, object_queue
from konductor_core.kube_client import ApiUnavailable, KubernetesClient, Scope
from konductor_core.models.gate import REPLICATED
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.rules.schedules import is_by_hand, scheduled_time
from konductor_core.rules.wait_for.dependents import Template
from konductor_core.rules.wait_for.records import WaitRecord
from konductor_core.rules.wait_for.revisions import OF_WORKLOADS
from konductor_core.values.guests import listed
from konductor_core.values.identity import ObjectRef

__all__ = ["TemplateWatcher"]

LONGEST_SPACING: Final = 5.0
"""Seconds between two lists of a namespace's revisions while its Jobs keep ending."""


class TemplateWatcher:
    """Gives the templates to `outcome_recorder`."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        state_reader: ObservedStateReader,
        *,
        jobs: JobCache,
        outcome_recorder: OutcomeRecorder,
        records: Table[ObjectRef, WaitRecord],
    ) -> None:
        self._cache = cache
        self._api = api
        self._state_reader = state_reader
        self._jobs = jobs
        self._outcome_recorder = outcome_recorder
        self._revisions: dict[str, set[ObjectRef]] = {}
        """The revisions with templates in each watched namespace."""
        self._workloads = object_queue(self._follow_workload, workers=4, spacing=0.02)
        self._namespaces: WorkQueue[str] = WorkQueue(
            self._list_revisions, workers=2, spacing=1.0, longest_spacing=LONGEST_SPACING, outages=(ApiUnavailable,)
        )
        cache.pods.event_handlers.append(self._pod_changed)
        cache.namespaces.event_handlers.append(self._namespace_changed)
        cache.workloads.event_handlers.append(self._subject_changed)
        records.event_handlers.append(self._record_changed)

    async def run(self) -> None:
        """Work until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._workloads.run())
            tasks.create_task(self._namespaces.run())

    def _watch(self, namespace: str) -> None:
        if namespace not in self._revisions and namespace in self._cache.namespaces.items:
            self._revisions[namespace] = set()
            kinds = [ObjectRef(kind, namespace, "") for kind in ("Job", *REPLICATED)]
            self._state_reader.watch(ObjectRef("Namespace", "", namespace), kinds)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        if after and after.requested.run and (after.job_uid or after.requested.conditions):
            self._watch(key.namespace)

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        if after and (after.run or after.outcome):  # no newer attempt may go unseen while an outcome is stored
            self._watch(key.namespace)
        if after is None and before and before.run and before.owner and before.owner.ref.kind in OF_WORKLOADS:
            self._namespaces.add(key.namespace)  # the revision may be gone

    def _namespace_changed(self, name: str, _before: Namespace | None, after: Namespace | None) -> None:
        if after is None and name in self._revisions:
            for revision in self._revisions.pop(name):
                self._outcome_recorder.forget(revision)
            self._state_reader.watch(ObjectRef("Namespace", "", name), ())
            self._namespaces.forget(name)

    def _subject_changed(self, key: ObjectRef, before: AwaitedObject | None, after: AwaitedObject | None) -> None:
        earlier, template = before and before.template, after and after.template
        if earlier != template:
            self._workloads.add(key)
        has_new_revision = (before and before.waiting_generation) != (after and after.waiting_generation)
        if (earlier or template) and key.kind in REPLICATED and has_new_revision:
            self._namespaces.add(key.namespace)
        is_new_state = after and (before is None or before.observed_state.is_final != after.observed_state.is_final)
        if after and after.job and after.observed_state.run and is_new_state:
            for namespace in self._readers(key.namespace):
                if after.observed_state.is_final or namespace not in self._revisions:
                    self._namespaces.add(namespace)

    def _readers(self, namespace: str) -> set[str]:
        """Return the namespaces whose templates may name the Jobs of this one. With `*`, those that use Konductor."""
        found = self._cache.namespaces.items.get(namespace)
        if found is None or not found.gates_from:
            return {namespace}
        named = {*listed(found.gates_from), *self._cache.namespaces_in_use(ENABLED_LABEL)}
        return {namespace, *(name for name in named if may_look(found.gates_from, name))}

    async def _follow_workload(self, key: ObjectRef) -> float | None:
        self._watch(key.namespace)
        workload = self._cache.workloads.items.get(key)
        if workload is None and key.namespace in self._revisions and not self._state_reader.is_watched(key):
            return 1.0  # only its watch has ended, and the next one is being started
        template = workload.template if workload else None
        job = workload.job if workload else None
        if template and job and job.schedule and is_by_hand(job.schedule.job):
            scheduled = scheduled_time(job.schedule.job, await self._jobs.cron_job(key.namespace, job.known.cron_job))
            template = template._replace(variables=replace(template.variables, scheduled=scheduled))
        self._follow(key, template)
        self._workloads.forget(key)
        return None

    async def _list_revisions(self, namespace: str) -> None:
        self._watch(namespace)
        templates: dict[ObjectRef, Template] = {}
        for kind in OF_WORKLOADS:
            found, _ = await self._api.snapshot(Scope(kind, namespace), partial(Template.of, kind))
            templates |= {template.owner.ref: template for template in found if template}
        if namespace in self._revisions:
            for key in sorted({*self._revisions[namespace], *templates}):
                self._follow(key, templates.get(key))
            self._revisions[namespace] = set(templates)

    def _follow(self, key: ObjectRef, template: Template | None) -> None:
        if template and (dependent := template.dependent()):
            self._outcome_recorder.follow(dependent, {})
        else:
            self._outcome_recorder.forget(key)
