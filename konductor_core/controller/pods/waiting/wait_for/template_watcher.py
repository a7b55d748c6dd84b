"""Finds the pod templates that have `wait-for` and a run, so that their Jobs are remembered before they have a pod.

A Deployment `web` that is scaled to zero may get its first pod after its Job `migrate` has been deleted. The outcome of
`migrate` must have been recorded for the template of `web` by then.

Pods with a run and stored WaitRecords show which namespaces to watch. Workloads and Jobs come from those watches.
Revisions (ReplicaSets and ControllerRevisions) are not watched. They are listed when a workload has changed, or a Job
with a run has ended. `CronJobRunTracker` is told to list the CronJobs when such a Job has appeared or ended.

A *run* (`konductor.io/run`) names one execution of a pipeline, such as a release. An *outcome* is the last state of a
Job, stored in a WaitRecord.
"""

import asyncio
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import may_look
from konductor_core.controller.work_queue import WorkQueue, object_queue
from konductor_core.kube_client import ApiUnavailable, KubernetesClient, Scope
from konductor_core.models.gate import REPLICATED
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.rules.schedules import is_by_hand, scheduled_time
from konductor_core.rules.wait_for.dependents import Template
from konductor_core.rules.wait_for.revisions import OF_WORKLOADS
from konductor_core.values.guests import listed
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.pods.waiting.wait_for.cron_job_runs import CronJobRunTracker
    from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache
    from konductor_core.controller.pods.waiting.wait_for.outcome_recorder import OutcomeRecorder
    from konductor_core.controller.watches.cluster_cache import AwaitedObject, ClusterCache, Namespace, Pod, Table
    from konductor_core.rules.wait_for.records import WaitRecord

__all__ = ["TemplateWatcher"]

LONGEST_LIST_SPACING_SECONDS: Final = 5.0
"""The time between two lists of a namespace's revisions while its Jobs keep ending."""


class TemplateWatcher:
    """Tells the `OutcomeRecorder` which templates to follow, and which to forget."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        state_reader: ObservedStateReader,
        *,
        jobs: JobCache,
        outcome_recorder: OutcomeRecorder,
        cron_job_runs: CronJobRunTracker,
        records: Table[ObjectRef, WaitRecord],
    ) -> None:
        self._cache = cache
        self._api = api
        self._state_reader = state_reader
        self._jobs = jobs
        self._outcome_recorder = outcome_recorder
        self._cron_job_runs = cron_job_runs
        self._revisions: dict[str, set[ObjectRef]] = {}
        """For each watched namespace: the revisions whose templates have `wait-for` and a run."""
        self._workload_queue = object_queue(self._follow_workload, workers=4, spacing=0.02)
        self._namespace_queue: WorkQueue[str] = WorkQueue(
            self._list_revisions,
            workers=2,
            spacing=1.0,
            longest_spacing=LONGEST_LIST_SPACING_SECONDS,
            outages=(ApiUnavailable,),
        )
        """The namespaces whose revisions must be listed."""
        cache.pods.event_handlers.append(self._pod_changed)
        cache.namespaces.event_handlers.append(self._namespace_changed)
        cache.workloads.event_handlers.append(self._workload_changed)
        records.event_handlers.append(self._record_changed)

    async def run(self) -> None:
        """Work until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._workload_queue.run())
            tasks.create_task(self._namespace_queue.run())

    def _watch_namespace(self, namespace: str) -> None:
        """Watch a namespace's Jobs and workloads, until the namespace is deleted."""
        if namespace not in self._revisions and namespace in self._cache.namespaces.items:
            self._revisions[namespace] = set()
            kinds = [ObjectRef(kind, namespace, "") for kind in ("Job", *REPLICATED)]
            self._state_reader.watch(ObjectRef("Namespace", "", namespace), kinds)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        if after and after.requested.run and (after.job_uid or after.requested.conditions):
            self._watch_namespace(key.namespace)

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        # While an outcome is stored, a new Job of the same name must be seen, as the old outcome then stops counting.
        if after and (after.run or after.outcome):
            self._watch_namespace(key.namespace)
        if after is None and before and before.run and before.owner and before.owner.ref.kind in OF_WORKLOADS:
            self._namespace_queue.add(key.namespace)  # the revision may be gone

    def _namespace_changed(self, name: str, _before: Namespace | None, after: Namespace | None) -> None:
        if after is None and name in self._revisions:
            for revision in self._revisions.pop(name):
                self._outcome_recorder.forget(revision)
            self._state_reader.watch(ObjectRef("Namespace", "", name), ())
            self._namespace_queue.forget(name)
            self._cron_job_runs.forget_namespace(name)

    def _workload_changed(self, key: ObjectRef, before: AwaitedObject | None, after: AwaitedObject | None) -> None:
        """Queue a workload whose template has changed, and the namespaces whose revisions must be listed again."""
        old_template = before and before.template
        new_template = after and after.template
        if old_template != new_template:
            self._workload_queue.add(key)

        # A workload has made a new revision, or is gone.
        has_new_revision = (before and before.waiting_generation) != (after and after.waiting_generation)
        if (old_template or new_template) and key.kind in REPLICATED and has_new_revision:
            self._namespace_queue.add(key.namespace)

        # A Job with a run has appeared or ended.
        old_state = before and (before.uid, before.observed_state.is_final)
        is_new_state = after and old_state != (after.uid, after.observed_state.is_final)
        if after and after.job and after.observed_state.run and is_new_state:
            for namespace in self._namespaces_that_may_await(key.namespace):
                self._cron_job_runs.queue_namespace(namespace)
                is_watched = namespace in self._revisions
                if after.observed_state.is_final or not is_watched:
                    self._namespace_queue.add(namespace)

    def _namespaces_that_may_await(self, namespace: str) -> set[str]:
        """Return the namespaces whose templates may await the Jobs of this one, itself included.

        The namespace's annotation `gates-from` names the others. `*` is taken for all that use Konductor.
        """
        cached_namespace = self._cache.namespaces.items.get(namespace)
        if cached_namespace is None or not cached_namespace.gates_from:
            return {namespace}
        candidates = {*listed(cached_namespace.gates_from), *self._cache.namespaces_in_use(ENABLED_LABEL)}
        return {namespace, *(name for name in candidates if may_look(cached_namespace.gates_from, name))}

    async def _follow_workload(self, key: ObjectRef) -> float | None:
        """Follow or forget the template of a workload or Job. Return the seconds until the next try, or None."""
        self._watch_namespace(key.namespace)
        workload = self._cache.workloads.items.get(key)
        if workload is None and key.namespace in self._revisions and not self._state_reader.is_watched(key):
            return 1.0  # the workload may still exist: its watch has ended, and the next one is being started
        template = workload.template if workload else None
        job = workload.job if workload else None
        # The run may contain the scheduled time. For a Job made by hand, that time needs the time zone of its CronJob.
        if template and job and job.schedule and is_by_hand(job.schedule.job):
            scheduled = scheduled_time(job.schedule.job, await self._jobs.cron_job(key.namespace, job.known.cron_job))
            template = template._replace(variables=replace(template.variables, scheduled=scheduled))
        self._follow(key, template)
        self._workload_queue.forget(key)
        return None

    async def _list_revisions(self, namespace: str) -> None:
        """Follow the templates of a namespace's revisions, and forget those of the revisions that are gone."""
        self._watch_namespace(namespace)
        templates: dict[ObjectRef, Template] = {}
        for kind in OF_WORKLOADS:
            listed_templates, _ = await self._api.snapshot(Scope(kind, namespace), partial(Template.of, kind))
            templates |= {template.owner.ref: template for template in listed_templates if template}
        if namespace in self._revisions:  # it may have been deleted during the lists
            for key in sorted({*self._revisions[namespace], *templates}):
                self._follow(key, templates.get(key))
            self._revisions[namespace] = set(templates)

    def _follow(self, key: ObjectRef, template: Template | None) -> None:
        """Have outcomes recorded for a template that awaits Jobs. For any other template, or None, stop that."""
        dependent = template.dependent() if template else None
        if dependent:
            self._outcome_recorder.follow(dependent, {})
        else:
            self._outcome_recorder.forget(key)
