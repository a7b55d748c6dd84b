"""Injection: changes a pod as its annotations ask for. Pure, and the same in a cluster and in a local run.

A pod with annotations gets

- the scheduling gate and the init containers of its `Plan`;
- with bound leases a volume with their tokens and slots;
- in all its containers: variables for the identity, and with a keeper the shared volume;
- in its own containers, or those that `uses_redis` chooses: variables for the connection to Redis.

Any other pod gets the variables only. Each changed pod gets a label, by which the controller finds it. The webhook's
configuration selects the pods. Pods of a Job are recognised by their owner, or else by their labels. A
second injection changes nothing.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotation_values import AnnotationValues
from konductor_core.pods.annotations import (
    COORDINATED_LABEL,
    DONE_INDEXES,
    ENABLED_LABEL,
    POOL,
    PREFIX,
    SCHEDULING_GATE,
    STOPPED,
    TRUE,
    WORK,
    Annotation,
)
from konductor_core.pods.grants import GRANT_PREFIX
from konductor_core.pods.meshes import PROXIES
from konductor_core.pods.parsed_annotations import ParsedAnnotations, wants_sidecar
from konductor_core.pods.plan import Custody, Plan
from konductor_core.pods.tools import exit_code_warning, has_tool_init, results_warning
from konductor_core.pods.typo_warnings import typo_warnings
from konductor_core.pods.variables import Variables
from konductor_core.rules.arrivals.attempts import called
from konductor_core.rules.arrivals.jobs import is_within, ranges_of
from konductor_core.values.kube_objects import JOB_INDEX, KubePod
from konductor_core.values.shapes import items, mapping, named
from konductor_webhook.injection.checks import (
    check_pod,
    dns_warnings,
    summary,
    unknown_containers,
    user_of,
    warnings_about,
)
from konductor_webhook.injection.containers import (
    FILES,
    FILES_MOUNT,
    VOLUME,
    ContainerBuilder,
    resources_for,
    token_mounts,
)
from konductor_webhook.injection.copies import as_copy
from konductor_webhook.injection.environment import (
    CONNECTION,
    NO_JOB,
    environment,
    job_of,
    plain_identity,
    role_in_hold,
    uses_redis,
    with_missing,
    work_annotations,
)
from konductor_webhook.injection.grant_volume import with_grant_volume
from konductor_webhook.injection.init_order import check_scope, order_warnings
from konductor_webhook.injection.limits import enough_memory, fitted, starved
from konductor_webhook.injection.meshes import mesh_warnings
from konductor_webhook.injection.mounts import RUN_MOUNT, moved_mounts, with_mount
from konductor_webhook.injection.placement import is_earlier_injection, is_ours, own_init_containers, place, with_volume
from konductor_webhook.injection.pod_resources import within_pod

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.values.quantities import Amount
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults
    from konductor_webhook.injection.environment import PodJob

__all__ = ["Injection", "inject", "needs_no_redis"]


MAX_CONTAINERS: Final = 1_000
"""The most containers of a pod that is injected. No kubelet runs as many."""

_MIRROR: Final = "kubernetes.io/config.mirror"
"""Annotation of mirror pods, which show the static pods of a kubelet: added containers would not run."""

_EVICTABLE: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
"""Annotation with the local volumes that do not keep the cluster autoscaler from moving a pod."""

_NAME_CONTAINERS: Final = (
    "container.apparmor.security.beta.kubernetes.io/",
    "container.seccomp.security.alpha.kubernetes.io/",
    "kubectl.kubernetes.io/default-container",
)
"""Prefixes of annotations that name a container. The API server refuses AppArmor's for one that the pod lacks."""


@dataclass(frozen=True, slots=True)
class Injection:
    """The changed pod, the coordination that it asks for, and warnings."""

    pod: Json
    requested: ParsedAnnotations
    warnings: tuple[str, ...] = ()


def inject(pod: Json, defaults: Defaults, job: PodJob = NO_JOB) -> Injection:
    """Return the changed pod. `pod` itself is not modified; both share the unchanged parts.

    Raises `InvalidInput` for unknown and malformed annotations, and for a spec that contradicts them.
    """
    given, pod = pod, as_copy(pod)
    metadata, spec = mapping(pod, "metadata"), mapping(pod, "spec")
    count = len(items(spec, "containers", "spec.")) + len(items(spec, "initContainers", "spec."))
    if count > MAX_CONTAINERS:
        raise InvalidInput(f"the pod has {count} containers: split it into pods of at most {MAX_CONTAINERS}")
    annotations = mapping(metadata, "annotations", "metadata.")
    if _MIRROR in annotations:
        return Injection(given, ParsedAnnotations(inject=False))
    replaced = Variables(mapping(metadata, "labels", "metadata."), annotations, job.scheduled).replaced()
    plain = _with_wait_mode(replaced, defaults, spec)
    requested = ParsedAnnotations.from_annotations(plain)
    if defaults.windows.issuperset(each.id for each in requested.acquires):
        requested = replace(requested, renews=False)
    if not requested.inject:
        return Injection(given, requested)
    doubted = typo_warnings(plain)
    if _is_done(annotations):
        return Injection(_without_work(pod, requested, defaults), ParsedAnnotations())
    if job.is_unread and (requested.arrives or any(each.verb == "arrive" for each in called(spec, ""))):
        raise InvalidInput(f"the pod has no arrival ID yet: {job.scheduled}")
    plain = {name: value for name, value in plain.items() if name not in {WORK, POOL, STOPPED}}
    # A copy of a pod, or one from a backup, does not have the leases of its original.
    plain = {name: value for name, value in plain.items() if not name.startswith(GRANT_PREFIX)}
    plain |= work_annotations(metadata, job)
    variables = environment({**metadata, "annotations": plain}, requested, job, defaults.installation)
    connected = _with_variables(spec, _with_connect(requested, plain, defaults.namespace), variables, defaults)
    if not requested.asks:
        warned = tuple(f"konductor: {each}" for each in (*unknown_containers(requested, spec), *starved(spec)))
        return Injection(_with(pod, plain, _with_volumes(connected)), requested, warned)
    plan = Plan.of(requested, own_init_containers(connected))
    check_pod(plan, spec)
    check_scope(plan, spec)
    resources, raised = _resources(spec, requested, defaults)
    hold = requested.hold_holder(*job_of(metadata))
    builder = ContainerBuilder(
        requested=requested,
        defaults=defaults,
        environment=[variable for group in (CONNECTION, *variables) for variable in group],
        resources=resources,
        user=user_of(requested, spec, defaults.run_as_user, plan.covered),
        host_network=bool(spec.get("hostNetwork")),
        token=token_mounts(spec),
        is_current=bool(hold or plan.covered)
        or (requested.image in {None, defaults.image} and not is_earlier_injection(spec, defaults.image)),
        restarts_always=spec.get("restartPolicy") == "Always",
        hold=hold,
        role=role_in_hold({**metadata, "annotations": plain}, requested, job) if hold else None,
        app=[container["name"] for container in named(spec, "containers", "spec.")],
        grace_ms=KubePod({"spec": spec}).grace_ms,
    )
    found = [*doubted, *warnings_about(requested, spec), *starved(spec)]
    if requested.early_release and not builder.is_current:
        found.append(f"{Annotation.EARLY_RELEASE} has no effect with an image that may be of an earlier release")
    if plan.adds_containers:
        found += [*raised, *mesh_warnings(metadata, spec, defaults), *dns_warnings(spec, defaults.redis_service)]
    injected = _with_pull_secrets(_with_volumes(_with_plan(connected, plan, builder)), defaults)
    changed = KubePod({"metadata": metadata, "spec": injected})
    found += [] if has_tool_init(changed) else order_warnings(plan)
    found += filter(None, (exit_code_warning(changed, requested), results_warning(changed, plan)))
    warned = tuple(f"konductor: {each}" for each in (*found, *moved_mounts(injected)))
    return Injection(_with(pod, {**plain, str(Annotation.STATUS): summary(requested)}, injected), requested, warned)


def needs_no_redis(annotations: Json) -> bool:
    """Tell if the controller does all for a pod: it has no sidecar, or only `wait-for`. Raises `InvalidInput`."""
    values = AnnotationValues(annotations)
    if not wants_sidecar(values):
        return Annotation.CONNECT not in values
    return values.keys() - {Annotation.WAIT_TIMEOUT, Annotation.WAIT_MODE, Annotation.STATUS} == {Annotation.WAIT_FOR}


def _with_connect(requested: ParsedAnnotations, annotations: Json, namespace: Json) -> ParsedAnnotations:
    """Withhold the Redis password from a pod that needs no Redis, unless its namespace is enabled or unreadable."""
    if needs_no_redis(annotations) and namespace and mapping(namespace, "labels").get(ENABLED_LABEL) not in TRUE:
        return replace(requested, connect=())
    return requested


def _resources(spec: Json, requested: ParsedAnnotations, defaults: Defaults) -> tuple[tuple[Amount, ...], list[str]]:
    """Return the resources of added containers, and warnings about them."""
    asked = resources_for(spec, defaults.resources, requested.resources)
    amounts, warnings = enough_memory(fitted(asked, defaults.limits, own=requested.resources), defaults.limits)
    amounts, conflicts = within_pod(spec, amounts, defaults, has_sidecar=requested.keeper)
    return amounts, [*warnings, *conflicts]


def _is_done(annotations: Mapping[str, str]) -> bool:
    """Tell if `koncli rerun` has marked the pod's index as complete. A new Job cannot leave an index out."""
    return is_within(str(annotations.get(JOB_INDEX, "")), ranges_of(str(annotations.get(DONE_INDEXES, ""))))


def _without_work(pod: Json, requested: ParsedAnnotations, defaults: Defaults) -> Json:
    """Return the pod with one container that succeeds at once. It neither waits, nor acquires, nor arrives."""
    spec, annotations = mapping(pod, "spec"), mapping(pod["metadata"], "annotations")
    resources, _ = _resources(spec, requested, defaults)
    user = user_of(ParsedAnnotations(), spec, defaults.run_as_user)
    idle = ContainerBuilder(
        requested, defaults, (), resources, user, host_network=False, token=token_mounts(spec)
    ).idle()
    if any(each["name"] == idle["name"] for each in named(spec, "containers", "spec.")):
        return pod
    kept = {name: value for name, value in annotations.items() if not name.startswith((PREFIX, *_NAME_CONTAINERS))}
    kept[str(Annotation.STATUS)] = "does nothing: its index has succeeded in an earlier attempt"
    spec = _with_volumes({**spec, "initContainers": [], "containers": [idle]})
    return _with(pod, kept, _with_pull_secrets(spec, defaults))


def _with_pull_secrets(spec: Json, defaults: Defaults) -> Json:
    """Add the pull secrets to a pod that has Konductor's image. Those of its service account are in the pod already."""
    if not defaults.pull_secrets:
        return spec
    containers = [*named(spec, "initContainers", "spec."), *named(spec, "containers", "spec.")]
    if all(container.get("image") != defaults.image for container in containers):
        return spec
    own = items(spec, "imagePullSecrets", "spec.")
    added = [{"name": name} for name in defaults.pull_secrets if {"name": name} not in own]
    return {**spec, "imagePullSecrets": [*own, *added]}


def _with_wait_mode(annotations: Mapping[str, str], defaults: Defaults, spec: Json) -> Mapping[str, str]:
    """Return the annotations with the default mode if that is `schedule`, and the pod names none and can wait so.

    The controller reads the mode there.
    """
    if defaults.wait_mode == "init" or Annotation.WAIT_MODE in annotations or spec.get("nodeName"):
        return annotations
    found = {**annotations, str(Annotation.WAIT_MODE): defaults.wait_mode}
    try:
        return found if ParsedAnnotations.from_annotations(found).is_unscheduled else annotations
    except InvalidInput:  # for another mode, or for both
        return annotations


def _with(pod: Json, annotations: Json, spec: Json) -> Json:
    """Return the pod with this spec, the controller's label and, if it has any, these annotations.

    A value that the pod has for the label stays, because the selector of the pod's workload may ask for it.
    """
    metadata = mapping(pod, "metadata")
    if any(each.get("name") == VOLUME["name"] for each in items(spec, "volumes", "spec.")):
        listed = [name for name in str(annotations.get(_EVICTABLE, "")).split(",") if name]
        annotations = {**annotations, _EVICTABLE: ",".join(dict.fromkeys([*listed, str(VOLUME["name"])]))}
    changed: dict[str, Any] = {"labels": {COORDINATED_LABEL: "true", **mapping(metadata, "labels", "metadata.")}}
    if annotations:
        changed["annotations"] = annotations
    return {**pod, "metadata": {**metadata, **changed}, "spec": spec}


def _with_variables(
    spec: Json, requested: ParsedAnnotations, variables: Sequence[tuple[dict[str, Any], ...]], defaults: Defaults
) -> Json:
    """Return the spec with these variables in all containers but those of meshes, and the connection where needed."""
    added = {variable["name"] for group in variables for variable in group}

    def connected(container: Json, path: str) -> Json:
        if container["name"] in PROXIES:
            return container
        is_added = path == "spec.initContainers." and is_ours(container)
        plain = () if is_added else plain_identity(container, path, defaults.pod_variables)
        known = with_missing(container, [*variables, *plain], path)
        if not uses_redis(container, requested, added, path, is_strict=defaults.connect == "detected"):
            return known
        found = with_missing(known, [CONNECTION], path)
        return known if found is known else with_mount(found, FILES_MOUNT, spec)

    changed = {}
    for key in ("initContainers", "containers"):
        if containers := named(spec, key, "spec."):
            changed[key] = [connected(each, f"spec.{key}.") for each in containers]
    return {**spec, **changed}


def _with_volumes(spec: Json) -> Json:
    """Return the spec with those of Konductor's volumes that its containers mount."""
    mounted = {
        mount.get("name")
        for key in ("initContainers", "containers")
        for container in named(spec, key, "spec.")
        for mount in items(container, "volumeMounts", f"spec.{key}.")
    }
    volumes = named(spec, "volumes", "spec.")
    for ours in (VOLUME, FILES):
        if ours["name"] in mounted:
            volumes = with_volume(volumes, ours)
    return {**spec, "volumes": volumes} if volumes else spec


def _with_plan(spec: Json, plan: Plan, builder: ContainerBuilder) -> Json:
    requested, covered = plan.requested, plan.covered
    changed: dict[str, Any] = {}
    containers = place(spec, builder.init_containers(plan))
    if requested.keeper:
        containers = [with_mount(each, RUN_MOUNT, spec) if each["name"] in covered else each for each in containers]
        changed["containers"] = [with_mount(each, RUN_MOUNT, spec) for each in named(spec, "containers", "spec.")]
    if containers or "initContainers" in spec:
        changed["initContainers"] = containers
    if any(plan.scheduling_gate):
        gates = items(spec, "schedulingGates", "spec.")
        if not any(gate.get("name") == SCHEDULING_GATE for gate in gates):
            changed["schedulingGates"] = [*gates, {"name": SCHEDULING_GATE}]
    if requested.on_lost == "signal" or (requested.early_release and builder.hands_over):
        changed["shareProcessNamespace"] = True
    spec = {**spec, **changed}
    return with_grant_volume(spec, requested) if plan.custody is Custody.BOUND else spec
