"""Finds the workloads that the new defaults affect. Does no I/O."""

from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from koncli.doctor.upgrade.changes import Affected, Change
from konductor_core.check.early_starts import steps_in_commands
from konductor_core.check.selector_faults import ANY_TIME, Waiter, WrittenSelector
from konductor_core.check.templates import templates_in
from konductor_core.errors import InvalidInput
from konductor_core.explain.live.sentences import named
from konductor_core.pods.annotations import ACQUIRES, PREFIX, WAITS, Annotation, resembled
from konductor_core.pods.due_jobs import CronJobSchedule, due_jobs
from konductor_core.pods.typo_warnings import typo_warnings
from konductor_core.pods.variables import TemplateVariables, Variables
from konductor_core.rules.schedules import FIRST_CREATED
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import KubeObject, KubePod, containers_of
from konductor_core.values.references import Typo
from konductor_webhook.injection.connection import is_detected
from konductor_webhook.injection.environment import INJECTED_VARIABLES, without_variable_reads
from konductor_webhook.validation.faults import is_surely_meant

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from koncli.doctor.upgrade.inventory import Inventory

__all__ = ["affected_workloads"]


class _Workload(NamedTuple):
    """The object whose manifest a user would change: the CronJob of a Job, the owner of a pod, or else the pod."""

    namespace: str
    kind: str
    name: str


def affected_workloads(inventory: Inventory) -> Iterator[Affected]:
    """Yield each change that affects a workload, once for all its pods."""
    for workload, pod in _pod_of_each_workload(inventory).items():
        is_injected = not inventory.is_ignored(workload.namespace) and not _has(pod, Annotation.INJECT, "false")
        if not is_injected:
            continue
        place = workload.namespace, f"{workload.kind.lower()}/{workload.name}"
        if _has(pod, Annotation.API, "true"):
            yield Affected(Change.API_LOCKS, *place)
        if names := _annotations_with_slips(pod):
            yield Affected(Change.SLIPS, *place, ", ".join(names))
        if _is_annotated(pod) and Annotation.CONNECT not in pod.annotations and (names := _reading_containers(pod)):
            yield Affected(Change.READ_VARIABLES, *place, ", ".join(names))
        if workload.kind in {"Job", "CronJob"} and (names := _groups_with_unnamed_tasks(pod, workload.namespace)):
            yield Affected(Change.UNNAMED_TASKS, *place, ", ".join(names))
        if workload.kind == "StatefulSet" and pod.annotations.keys() & {*WAITS.values(), *ACQUIRES.values()}:
            yield Affected(Change.OUTDATED_PODS, *place)
    yield from _affected_selectors(inventory)


def _annotations_with_slips(pod: KubePod) -> list[str]:
    """Return the names of the annotations that have a wrong prefix or a `Typo`, and that the webhook now refuses."""
    names = [name for name in pod.annotations if (similar := resembled(name)) and is_surely_meant(name, similar)]
    with suppress(InvalidInput):  # the webhook has always refused such annotations
        replaced = TemplateVariables(pod.labels, pod.annotations, ANY_TIME).replaced()
        names += [name for name, text in typo_warnings(replaced, pod.annotations) if isinstance(text, Typo)]
    return sorted(set(names))


def _reading_containers(pod: KubePod) -> list[str]:
    """Return the containers whose only sign of using Redis was that they read one of Konductor's variables."""
    names = []
    for container in containers_of(pod.spec):
        own_variables = [entry for entry in container.get("env") or () if entry["name"] not in INJECTED_VARIABLES]
        code = str([container.get("command"), container.get("args"), own_variables])
        if without_variable_reads(code) != code and not is_detected(container, ""):
            names.append(container["name"])
    return names


def _groups_with_unnamed_tasks(pod: KubePod, namespace: str) -> list[str]:
    """Return the wait groups for which the pod's commands call `koncli waitgroup done` without naming a task."""
    arrivals = [step for step in steps_in_commands(pod.body, namespace) if step.verb == "arrive"]
    return sorted({step.ref.id for step in arrivals if step.ref.kind == Kind.WAITGROUP and not step.arrival})


def _affected_selectors(inventory: Inventory) -> Iterator[Affected]:
    """Yield the workloads and pods with a selector by label that has no count, if that now has another effect."""
    schedules: dict[str, list[CronJobSchedule]] = defaultdict(list)
    for body in inventory.workloads:
        if body["kind"] == "CronJob":
            schedules[KubeObject(body).namespace].append(CronJobSchedule.of(body))
    for body in (*inventory.workloads, *inventory.pods):
        listed, waiter = KubeObject(body), Waiter.of(body["kind"], body)
        if inventory.is_ignored(listed.namespace) or FIRST_CREATED in listed.annotations:
            continue
        name = f"{waiter.kind.lower()}/{listed.name}"
        if uncounted := waiter.uncounted_selectors:
            yield Affected(Change.SELECTOR_COUNTS, listed.namespace, name, ", ".join(uncounted))
        selectors = [selector for selector in waiter.selectors if not selector.has_count and not selector.is_by_owner]
        if selectors and waiter.is_dated_cron_job:
            details = [_describe(selector, waiter, schedules[listed.namespace]) for selector in selectors]
            yield Affected(Change.DUE_JOBS, listed.namespace, name, "; ".join(details))


def _describe(selector: WrittenSelector, cron_job: Waiter, schedules: Sequence[CronJobSchedule]) -> str:
    """Return a CronJob's selector with the CronJobs among `schedules` that it awaits, or with why it would block."""
    if "$(" in selector.text or selector.condition.namespace:
        return selector.text
    run = Variables(cron_job.labels, cron_job.annotations, ANY_TIME).value_of(Annotation.RUN)
    due = due_jobs(selector.condition.name, run, schedules, own_cron_job=KubeObject(cron_job.body).name)
    if due.unknown or not due.cron_jobs:
        return f"{selector.text} would block, because {named(due.unknown) or 'it selects no CronJob'}"
    return f"{selector.text} awaits {named([f'cronjob/{name}' for name in due.cron_jobs])}"


def _has(pod: KubePod, annotation: Annotation, value: str) -> bool:
    return bool(pod.annotations.get(annotation, "").strip().lower() == value)


def _pod_of_each_workload(inventory: Inventory) -> dict[_Workload, KubePod]:
    """Return the pod template of each workload, or one of its pods where that shows more."""
    templates: dict[_Workload, KubePod] = {}
    cron_jobs: dict[_Workload, _Workload] = {}  # by their Jobs
    for body in inventory.workloads:
        listed = KubeObject(body)
        workload = _Workload(listed.namespace, body["kind"], listed.name)
        if listed.controller.get("kind") == "CronJob":
            cron_jobs[workload] = _Workload(listed.namespace, "CronJob", listed.controller["name"])
            continue
        for template in templates_in(body):
            templates[workload] = KubePod(template.body)

    pods: dict[_Workload, KubePod] = {}
    for pod in map(KubePod, inventory.pods):
        workload = _owner(pod, templates)
        workload = cron_jobs.get(workload, workload)
        # Another webhook may annotate the pods of a plain template. But a pod that has ended, or whose template has
        # annotations, may only be older than its template.
        template_pod = templates.get(workload)
        if template_pod is None or (_is_annotated(pod) and not pod.has_ended and not _is_annotated(template_pod)):
            pods.setdefault(workload, pod)
    return templates | pods


def _owner(pod: KubePod, templates: Mapping[_Workload, KubePod]) -> _Workload:
    """Return a pod's Deployment, its other controller, or the pod itself."""
    if not pod.controller:
        return _Workload(pod.namespace, "Pod", pod.name)
    owner = _Workload(pod.namespace, pod.controller["kind"], pod.controller["name"])
    # Kubernetes names a ReplicaSet after its Deployment and the hash in this label.
    deployment_name = owner.name.removesuffix(f"-{pod.labels.get('pod-template-hash')}")
    deployment = _Workload(pod.namespace, "Deployment", deployment_name)
    is_of_deployment = owner.kind == "ReplicaSet" and deployment_name != owner.name and deployment in templates
    return deployment if is_of_deployment else owner


def _is_annotated(pod: KubePod) -> bool:
    return any(name.startswith(PREFIX) for name in pod.annotations)
