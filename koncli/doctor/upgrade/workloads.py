"""Finds the workloads that the new defaults affect, by asking the webhook's rules about their pods. Does no I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from koncli.doctor.upgrade.changes import Affected, Change
from koncli.doctor.upgrade.settings import installed_connect
from konductor_core.check.commands import locks_without_ttl
from konductor_core.check.lock_scope import first_working_init
from konductor_core.check.templates import templates_in
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import PREFIX, Annotation
from konductor_core.pods.plan import Plan
from konductor_core.pods.tools import exit_code_warning
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import KubeObject, KubePod, command_of
from konductor_webhook.injection.connection import connected_containers
from konductor_webhook.injection.environment import CONNECTION
from konductor_webhook.injection.lock_defaults import ambiguous_scope, missing_defaults
from konductor_webhook.injection.placement import own_init_containers
from konductor_webhook.validation.templates import Template, parse_annotations

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from koncli.doctor.upgrade.inventory import Inventory
    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.connection import ConnectSetting

__all__ = ["affected_workloads"]


class _Workload(NamedTuple):
    """The object whose manifest a user would change: the CronJob of a Job, the owner of a pod, or else the pod."""

    namespace: str
    kind: str
    name: str


def affected_workloads(inventory: Inventory) -> Iterator[Affected]:
    """Yield each change that affects a workload, once for all its pods."""
    connect = installed_connect(inventory)
    specs = {KubeObject(body).ref(Kind(body["kind"])): KubeObject(body).spec for body in inventory.resources}
    for workload, pod in _pod_of_each_workload(inventory).items():
        for change, detail in (*_script_changes(pod), *_annotation_changes(workload, pod, inventory, connect, specs)):
            yield Affected(change, workload.namespace, f"{workload.kind.lower()}/{workload.name}", detail)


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


def _script_changes(pod: KubePod) -> Iterator[tuple[Change, str]]:
    """Yield the change for the calls of koncli in a pod's commands, with those calls."""
    containers = [*own_init_containers(pod.spec), *pod.app_containers]
    calls = [call for container in containers for call in locks_without_ttl(command_of(container))]
    if calls:
        yield Change.SCRIPT_LOCKS, ", ".join(dict.fromkeys(calls))


def _annotation_changes(
    workload: _Workload, pod: KubePod, inventory: Inventory, connect: ConnectSetting, specs: Mapping[ObjectRef, Json]
) -> Iterator[tuple[Change, str]]:
    """Yield the changes for a pod's annotations, each with its detail. `specs` are those of Konductor's resources."""
    if not _is_annotated(pod) or pod.annotations.get(Annotation.INJECT, "").strip().lower() == "false":
        return
    if inventory.ignoring_labels(workload.namespace):
        if inventory.refuses_annotations(workload.namespace) and "kubernetes.io/config.mirror" not in pod.annotations:
            yield Change.IGNORED_NAMESPACE, ", ".join(name for name in pod.annotations if name.startswith(PREFIX))
        return
    try:
        requested = parse_annotations(Template(workload.kind), {"spec": {"template": pod.body}})
    except InvalidInput as error:
        yield Change.INVALID, error.message
        return

    if names := _disconnected(pod, requested, inventory.namespace(workload.namespace), connect):
        yield Change.CONNECT, f"no connection for {', '.join(names)}"
    if warning := exit_code_warning(pod, requested):
        yield Change.EXIT_CODE, warning
    if requested.image:
        yield Change.OWN_IMAGE, pod.annotations[Annotation.IMAGE]

    lock_specs = [specs.get(acquire.ref(workload.namespace).parent, {}) for acquire in requested.acquires]
    if not all("window" in spec for spec in lock_specs):  # nothing is held in a rate limit
        yield from _lock_changes(pod, requested)
        is_replaced = any(spec.get("onConflict") == "Replace" for spec in lock_specs)
        if workload.kind in {"Job", "CronJob"} and (requested.on_lost == "delete-pod" or is_replaced):
            yield Change.BACKOFF_LIMIT, ""


def _disconnected(pod: KubePod, requested: ParsedAnnotations, namespace: Json, installed: ConnectSetting) -> list[str]:
    """Return the containers that get the connection to Redis before the upgrade, and not after it."""
    written_spec = {
        "initContainers": [_without_added_connection(container) for container in own_init_containers(pod.spec)],
        "containers": [_without_added_connection(container) for container in pod.app_containers],
    }
    pod_body = {"metadata": pod.metadata, "spec": written_spec}
    # The previous release detects only in pods that wait, acquire or arrive. Its chart writes `all` also by default.
    before = connected_containers(pod_body, requested, namespace, installed if requested.asks else "all")
    after = connected_containers(pod_body, requested, namespace, "auto" if installed == "all" else installed)
    return [name for name in before if name not in after]


def _without_added_connection(container: Json) -> Json:
    """Return a container without the connection from the webhook, which would count as naming Konductor."""
    variables = container.get("env") or ()
    directory_variable, *_ = CONNECTION
    if directory_variable not in variables:  # any other variable of the connection is then the user's own
        return container
    return {**container, "env": [variable for variable in variables if variable not in CONNECTION]}


def _lock_changes(pod: KubePod, requested: ParsedAnnotations) -> Iterator[tuple[Change, str]]:
    """Yield the changes for a pod that holds locks or permits."""
    plan = Plan.of(requested, own_init_containers(pod.spec))
    defaults = missing_defaults(requested, pod)
    if ambiguous_scope(plan, pod):
        yield Change.ACQUIRE_FOR, f"init container {first_working_init(plan, pod)}"
    if Annotation.ACQUIRE_FOR in defaults:
        yield Change.INIT_CONTAINERS, f"from init container {first_working_init(plan, pod)} on"
    if Annotation.ON_LOST in defaults and requested.on_lost == "continue":  # `acquire-for` has always stopped the pod
        yield Change.ON_LOST, ""
    if requested.sidecar:  # without one, the locks have always lasted until the pod has stopped
        yield Change.LOCKS_UNTIL_STOPPED if requested.ttl_ms is None else Change.TAKEOVER_BY_EXPIRY, ""
