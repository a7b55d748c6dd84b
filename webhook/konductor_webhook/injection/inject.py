"""Changes a new pod as its annotations ask, in a cluster and in a local run alike. Does no I/O.

A pod with annotations gets

- the scheduling gate and the init containers of its `Plan`;
- if it acquires: the annotations `on-lost` and `acquire-for`, where it relies on their defaults;
- if it needs no sidecar, and `Defaults.sidecar` says so: the annotation `sidecar: "false"`;
- if it acquires without a sidecar: a volume with the tokens and slots of its leases;
- in all its containers: variables for its identity;
- with a keeper, which is Konductor's sidecar: the shared volume in the app, and in init containers under the leases;
- in the containers that `connected_containers` chooses: variables for the connection to Redis.

Any other pod gets the variables only. Each changed pod gets a label, by which the controller finds it. The webhook's
configuration selects the pods. Pods of a Job are recognised by their owner, or else by their labels. A
second injection changes nothing.

A *lease* is a granted lock or permit. A *hold* is a lock that several pods keep between them, with `hold-until`. To
*arrive* is to be counted at a barrier or wait group. `requested` is always the pod's parsed annotations.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.check.lock_scope import default_acquire_for
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import (
    COORDINATED_LABEL,
    DONE_INDEXES,
    POOL,
    PREFIX,
    SCHEDULING_GATE,
    STOPPED,
    WORK,
    Annotation,
)
from konductor_core.pods.grants import GRANT_PREFIX
from konductor_core.pods.meshes import PROXIES
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import Custody, Plan, is_sidecar
from konductor_core.pods.tools import exit_code_warning, has_tool_init, results_warning
from konductor_core.pods.typo_warnings import typo_warnings
from konductor_core.pods.variables import Variables
from konductor_core.rules.arrivals.attempts import called
from konductor_core.values.index_ranges import is_within, ranges_of
from konductor_core.values.kube_objects import JOB_INDEX, KubePod
from konductor_core.values.references import Typo
from konductor_core.values.shapes import items, mapping, named
from konductor_webhook.injection.checks import (
    check_pod,
    dns_warnings,
    summary,
    unknown_containers,
    user_of,
    warnings_about,
    windows_field,
)
from konductor_webhook.injection.connection import connected_containers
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
    with_missing,
    work_annotations,
)
from konductor_webhook.injection.grant_volume import with_grant_volume
from konductor_webhook.injection.init_order import check_scope, order_warnings
from konductor_webhook.injection.limits import enough_memory, fitted, starved
from konductor_webhook.injection.lock_defaults import ambiguous_scope, missing_defaults
from konductor_webhook.injection.meshes import mesh_warnings
from konductor_webhook.injection.mounts import RUN_MOUNT, moved_mounts, with_mount
from konductor_webhook.injection.placement import is_ours, own_init_containers, place, with_volume
from konductor_webhook.injection.pod_resources import within_pod
from konductor_webhook.injection.sidecar_default import may_drop_sidecar, with_sidecar_dropped, with_sidecar_undecided

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.values.quantities import Amount
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults
    from konductor_webhook.injection.environment import PodJob

__all__ = ["Injection", "inject"]


MAX_CONTAINERS: Final = 1_000
"""The most containers of a pod that is injected. No kubelet runs as many."""

_MIRROR_POD: Final = "kubernetes.io/config.mirror"
"""Annotation of mirror pods, which show the static pods of a kubelet: added containers would not run."""

_EVICTABLE: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
"""Annotation with the local volumes that do not keep the cluster autoscaler from moving a pod."""

_CONTAINER_ANNOTATIONS: Final = (
    "container.apparmor.security.beta.kubernetes.io/",
    "container.seccomp.security.alpha.kubernetes.io/",
    "kubectl.kubernetes.io/default-container",
)
"""Prefixes of annotations that name a container. The API server refuses AppArmor's for one that the pod lacks."""


@dataclass(frozen=True, slots=True)
class Injection:
    """The result of `inject`: the changed pod, its parsed annotations, and warnings for its author."""

    pod: Json
    requested: ParsedAnnotations
    warnings: tuple[str, ...] = ()
    typos: tuple[tuple[Annotation, str], ...] = ()
    """Each annotation that has a `Typo`, with the explanation. Only the change that adds one is refused."""
    ambiguity: str = ""
    """Why the pod needs `acquire-for`, if it does. Only the change that adds such a pod or template is refused."""
    false_arrival: str = ""
    """Why the pod would arrive after failed work, if it would. Only the change that adds this fault is refused."""


def inject(pod: Json, defaults: Defaults, job: PodJob = NO_JOB) -> Injection:
    """Return the changed pod. `pod` itself is not modified; both share the unchanged parts.

    Raises `InvalidInput` for unknown and malformed annotations, and for a spec that contradicts them.
    """
    # Inject as if a sidecar were the default. Only this injection refuses, so the default changes no refusal.
    usual = _inject_as_annotated(with_sidecar_undecided(pod), defaults, job)
    if defaults.sidecar == "always" or not may_drop_sidecar(pod, usual.requested, defaults.windows):
        return usual
    try:
        without_sidecar = _inject_as_annotated(with_sidecar_dropped(pod), defaults, job)
    except InvalidInput:  # an annotation or a field of the pod needs the sidecar
        return usual
    adds_warning = not set(without_sidecar.warnings) <= set(usual.warnings)
    return usual if adds_warning else without_sidecar


def _inject_as_annotated(pod: Json, defaults: Defaults, job: PodJob) -> Injection:
    """Do the work of `inject` for a pod whose annotations alone say whether it gets a sidecar."""
    original = pod
    pod = as_copy(original)  # changes only a pod that was copied from another, as by `kubectl debug`
    metadata = mapping(pod, "metadata")
    spec = mapping(pod, "spec")
    _check_container_count(spec)
    annotations = mapping(metadata, "annotations", "metadata.")
    if _MIRROR_POD in annotations:
        return Injection(original, ParsedAnnotations(inject=False))

    # Parse the annotations, with their variables replaced.
    labels = mapping(metadata, "labels", "metadata.")
    replaced = Variables(labels, annotations, job.scheduled).replaced()
    resolved = _with_wait_mode(replaced, defaults, spec)
    requested = ParsedAnnotations.from_annotations(resolved)
    if added_annotations := missing_defaults(requested, KubePod(pod)):
        resolved = {**resolved, **added_annotations}
        requested = ParsedAnnotations.from_annotations(resolved)
    acquires_only_rate_limits = defaults.windows.issuperset(acquire.id for acquire in requested.acquires)
    if acquires_only_rate_limits:
        requested = replace(requested, renews=False)  # the permits of rate limits need no renewal
    if not requested.inject:  # the pod has opted out
        return Injection(original, requested)
    doubts = typo_warnings(resolved, annotations)
    typos = tuple((annotation, text) for annotation, text in doubts if isinstance(text, Typo))
    if _is_index_done(annotations) and not windows_field(spec):  # the container of an idle pod needs Linux
        return Injection(_as_idle_pod(pod, requested, defaults), ParsedAnnotations())
    # The pod's arrival ID depends on its Job, which the API has not shown. `job.scheduled` then has the reason.
    if job.is_unread and _arrives(requested, spec):
        raise InvalidInput(f"the pod has no arrival ID yet: {job.scheduled}")

    # Replace the annotations that Konductor itself writes, which the pod may have from another pod.
    resolved = _without_own_annotations(resolved) | work_annotations(metadata, job)
    resolved_metadata = {**metadata, "annotations": resolved}

    # Add the variables. A pod that asks for no coordination gets nothing else.
    variables = environment(resolved_metadata, requested, job, defaults.installation)
    resolved_pod = {"metadata": resolved_metadata, "spec": spec}
    connected_names = connected_containers(resolved_pod, requested, defaults.namespace, defaults.connect)
    connected_spec = _with_variables(spec, variables, connected_names, defaults)
    if not requested.asks:
        # `starved` warns of containers whose memory limit is too low for koncli.
        warnings = [*unknown_containers(requested, spec), *starved(spec)]
        connected_pod = _final_pod(pod, resolved, _with_volumes(connected_spec))
        return Injection(connected_pod, requested, _prefixed(warnings), typos)

    # Check the spec against the annotations, and prepare Konductor's containers.
    plan = Plan.of(requested, own_init_containers(connected_spec))
    check_pod(plan, spec)
    check_scope(plan, spec)
    resources, resource_warnings = _resources(spec, requested, defaults)
    builder = _container_builder(
        resolved_metadata, spec, requested, defaults, job, plan=plan, variables=variables, resources=resources
    )

    # Collect the warnings about the pod as its author wrote it.
    warnings = [text for _, text in doubts if not isinstance(text, Typo)] + [
        *warnings_about(requested, spec),
        *starved(spec),
    ]
    if plan.adds_containers:
        warnings += resource_warnings
        warnings += mesh_warnings(metadata, spec, defaults)
        warnings += dns_warnings(spec, defaults.redis_service)

    # Add Konductor's containers, and the warnings about the result.
    injected_spec = _with_plan(connected_spec, plan, builder)
    injected_spec = _with_volumes(injected_spec)
    injected_spec = _with_pull_secrets(injected_spec, defaults)
    warnings += _injected_pod_warnings(KubePod({"metadata": metadata, "spec": injected_spec}), plan)
    warnings += moved_mounts(injected_spec)
    final_annotations = {**resolved, str(Annotation.STATUS): summary(requested)}
    injected_pod = _final_pod(pod, final_annotations, injected_spec)
    return Injection(
        injected_pod,
        requested,
        _prefixed(warnings),
        typos,
        ambiguity=ambiguous_scope(plan, KubePod(pod)),
        false_arrival=exit_code_warning(KubePod(pod), requested),
    )


def _check_container_count(spec: Json) -> None:
    """Raise `InvalidInput` if a pod has more than `MAX_CONTAINERS` containers and init containers."""
    count = len(items(spec, "containers", "spec.")) + len(items(spec, "initContainers", "spec."))
    if count > MAX_CONTAINERS:
        raise InvalidInput(f"the pod has {count} containers: split it into pods of at most {MAX_CONTAINERS}")


def _arrives(requested: ParsedAnnotations, spec: Json) -> bool:
    """Return whether a pod arrives by an annotation, or by a call of koncli in a container's command."""
    if requested.arrives:
        return True
    return any(step.verb == "arrive" for step in called(spec, ""))


def _without_own_annotations(annotations: Mapping[str, str]) -> dict[str, str]:
    """Return the annotations without those in which Konductor records a pod's work, its stop and its leases.

    A copy of a pod, or one from a backup, does not have the leases of its original.
    """
    return {
        name: value
        for name, value in annotations.items()
        if name not in {WORK, POOL, STOPPED} and not name.startswith(GRANT_PREFIX)
    }


def _container_builder(
    metadata: Json,
    spec: Json,
    requested: ParsedAnnotations,
    defaults: Defaults,
    job: PodJob,
    *,
    plan: Plan,
    variables: Sequence[tuple[dict[str, Any], ...]],
    resources: tuple[Amount, ...],
) -> ContainerBuilder:
    """Return the builder of the containers that Konductor adds to a pod. They get `variables` and `resources`."""
    job_name, job_uid = job_of(metadata)
    hold = requested.hold_holder(job_name, job_uid)  # the hold's holder name, or ""
    # `on-lost: signal` needs the app's user in the covered init containers. That must not refuse the pods of a workload
    # that has not asked to cover them. If the signal does not reach such a container, the controller stops the pod.
    is_default_scope = plan.acquire_for == default_acquire_for(plan, KubePod({"metadata": metadata, "spec": spec}))
    return ContainerBuilder(
        requested=requested,
        defaults=defaults,
        environment=[variable for group in (CONNECTION, *variables) for variable in group],
        resources=resources,
        user=user_of(requested, spec, defaults.run_as_user, () if is_default_scope else plan.covered),
        host_network=bool(spec.get("hostNetwork")),
        token=token_mounts(spec),
        restarts_always=spec.get("restartPolicy") == "Always",
        never_restarts=not KubePod({"spec": spec}).may_restart and not any(map(is_sidecar, own_init_containers(spec))),
        hold=hold,
        role=role_in_hold(metadata, requested, job) if hold else None,
        app=[container["name"] for container in named(spec, "containers", "spec.")],
        grace_ms=KubePod({"spec": spec}).grace_ms,
    )


def _prefixed(warnings: Sequence[str]) -> tuple[str, ...]:
    """Return the warnings with Konductor's name in front, because kubectl does not say which webhook has warned."""
    return tuple(f"konductor: {warning}" for warning in warnings)


def _injected_pod_warnings(pod: KubePod, plan: Plan) -> list[str]:
    """Return warnings about the order of a pod's init containers, and about pods of Tekton or Argo Workflows."""
    warnings = [] if has_tool_init(pod) else list(order_warnings(plan))
    if warning := results_warning(pod, plan):
        warnings.append(warning)
    return warnings


def _resources(spec: Json, requested: ParsedAnnotations, defaults: Defaults) -> tuple[tuple[Amount, ...], list[str]]:
    """Return the resources of added containers, and warnings about them."""
    wanted_amounts = resources_for(spec, defaults.resources, requested.resources, has_api=requested.api)
    amounts, warnings = enough_memory(fitted(wanted_amounts, defaults.limits, own=requested.resources), defaults.limits)
    amounts, conflicts = within_pod(spec, amounts, defaults, has_sidecar=requested.keeper)
    return amounts, [*warnings, *conflicts]


def _is_index_done(annotations: Mapping[str, str]) -> bool:
    """Return whether `koncli rerun` has marked the pod's completion index as done in an earlier attempt.

    A new Job cannot leave an index out, so it creates this pod nevertheless.
    """
    return is_within(str(annotations.get(JOB_INDEX, "")), ranges_of(str(annotations.get(DONE_INDEXES, ""))))


def _as_idle_pod(pod: Json, requested: ParsedAnnotations, defaults: Defaults) -> Json:
    """Return the pod with one container that succeeds at once. It neither waits, nor acquires, nor arrives."""
    spec, annotations = mapping(pod, "spec"), mapping(pod["metadata"], "annotations")
    resources, _ = _resources(spec, requested, defaults)
    user = user_of(ParsedAnnotations(), spec, defaults.run_as_user)
    idle = ContainerBuilder(
        requested, defaults, (), resources, user, host_network=False, token=token_mounts(spec)
    ).idle()
    if any(container["name"] == idle["name"] for container in named(spec, "containers", "spec.")):
        return pod
    # Drop the annotations that ask for coordination, or that name the pod's former containers.
    kept_annotations = {
        name: value for name, value in annotations.items() if not name.startswith((PREFIX, *_CONTAINER_ANNOTATIONS))
    }
    kept_annotations[str(Annotation.STATUS)] = "does nothing: its index has succeeded in an earlier attempt"
    spec = _with_volumes({**spec, "initContainers": [], "containers": [idle]})
    return _final_pod(pod, kept_annotations, _with_pull_secrets(spec, defaults))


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
    """Return the annotations with `wait-mode: schedule` if that is the default, and applies to this pod.

    It applies if the pod names no mode, and can wait unscheduled. The mode is written down because the controller reads
    it from the pod.
    """
    if defaults.wait_mode == "init" or Annotation.WAIT_MODE in annotations or spec.get("nodeName"):
        return annotations
    with_mode = {**annotations, str(Annotation.WAIT_MODE): defaults.wait_mode}
    try:
        return with_mode if ParsedAnnotations.from_annotations(with_mode).is_unscheduled else annotations
    except InvalidInput:  # the annotations are invalid in this mode, or in both modes
        return annotations


def _final_pod(pod: Json, annotations: Json, spec: Json) -> Json:
    """Return the pod with this spec, the controller's label and, if it has any, these annotations.

    A value that the pod has for the label stays, because the selector of the pod's workload may ask for it.
    """
    metadata = mapping(pod, "metadata")
    if any(volume.get("name") == VOLUME["name"] for volume in items(spec, "volumes", "spec.")):
        evictable_volumes = [name for name in str(annotations.get(_EVICTABLE, "")).split(",") if name]
        annotations = {**annotations, _EVICTABLE: ",".join(dict.fromkeys([*evictable_volumes, str(VOLUME["name"])]))}
    changed: dict[str, Any] = {"labels": {COORDINATED_LABEL: "true", **mapping(metadata, "labels", "metadata.")}}
    if annotations:
        changed["annotations"] = annotations
    return {**pod, "metadata": {**metadata, **changed}, "spec": spec}


def _with_variables(
    spec: Json, variables: Sequence[tuple[dict[str, Any], ...]], connected_names: Sequence[str], defaults: Defaults
) -> Json:
    """Return the spec with `variables` in all containers but those of meshes, and the connection in the named ones."""

    def connected(container: Json, path: str) -> Json:
        if container["name"] in PROXIES:
            return container
        is_added = path == "spec.initContainers." and is_ours(container)
        unprefixed = () if is_added else plain_identity(container, path, defaults.pod_variables)
        with_identity = with_missing(container, [*variables, *unprefixed], path)
        if container["name"] not in connected_names:
            return with_identity
        with_connection = with_missing(with_identity, [CONNECTION], path)
        if with_connection is with_identity:  # the container sets the URL of Redis already
            return with_identity
        return with_mount(with_connection, FILES_MOUNT, spec)

    changed = {}
    for key in ("initContainers", "containers"):
        if containers := named(spec, key, "spec."):
            changed[key] = [connected(container, f"spec.{key}.") for container in containers]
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
    """Return the spec with the plan's init containers and scheduling gate, and the mounts and settings for them."""
    requested, names_under_leases = plan.requested, plan.covered
    changed: dict[str, Any] = {}
    containers = place(spec, builder.init_containers(plan))
    if requested.keeper:
        containers = [
            with_mount(container, RUN_MOUNT, spec) if container["name"] in names_under_leases else container
            for container in containers
        ]
        changed["containers"] = [
            with_mount(container, RUN_MOUNT, spec) for container in named(spec, "containers", "spec.")
        ]
    if containers or "initContainers" in spec:
        changed["initContainers"] = containers
    if any(plan.scheduling_gate):  # the pod waits or acquires before it is scheduled
        scheduling_gates = items(spec, "schedulingGates", "spec.")
        if not any(gate.get("name") == SCHEDULING_GATE for gate in scheduling_gates):
            changed["schedulingGates"] = [*scheduling_gates, {"name": SCHEDULING_GATE}]
    if requested.on_lost == "signal" or (requested.early_release and builder.hands_over):
        changed["shareProcessNamespace"] = True  # the keeper must signal the app's processes, or see them exit
    spec = {**spec, **changed}
    # A `BOUND` pod acquires without a keeper, so a volume of another sort shows its tokens and slots.
    return with_grant_volume(spec, requested) if plan.custody is Custody.BOUND else spec
