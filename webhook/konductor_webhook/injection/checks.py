"""Checks of a pod's spec against its annotations: refusals, and warnings about possible problems.

`requested` is the pod's parsed annotations. The *keeper* is the sidecar that renews the pod's *leases*, which are its
granted locks and permits. To *arrive* is to be counted at a barrier or wait group.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, quoted
from konductor_core.pods.annotations import ARRIVES, RUN_DIRECTORY, Annotation
from konductor_core.values.amounts import mode_of
from konductor_core.values.durations import SECOND, to_text
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import KubePod, containers_of
from konductor_core.values.shapes import items, mapping, named, words
from konductor_webhook.injection.containers import VOLUME_NAME
from konductor_webhook.injection.grant_volume import GRANTS_NAME

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from konductor_core.pods.parsed_annotations import Acquire, ParsedAnnotations
    from konductor_core.pods.plan import Plan
    from konductor_core.values.shapes import Json

__all__ = [
    "check_pod",
    "dns_warnings",
    "overrun",
    "summary",
    "unknown_containers",
    "user_of",
    "warnings_about",
    "windows_field",
]


def check_pod(plan: Plan, spec: Json) -> None:
    """Raise `InvalidInput` if the pod's spec contradicts its annotations."""
    requested = plan.requested
    # Konductor's containers need Linux. The scheduling gate does not depend on the node.
    only_waits_unscheduled = not (plan.adds_containers or requested.acquires or requested.arrives)
    field = windows_field(spec)
    if field and not only_waits_unscheduled:
        raise InvalidInput(
            f"{field} asks for Windows, where a pod can only wait before it is scheduled, and cannot take a lock or "
            f"arrive: keep only {Annotation.WAIT_FOR}, or other waits with {Annotation.WAIT_MODE}: schedule"
        )
    if requested.arrives and requested.arrive_on == "success" and spec.get("restartPolicy", "Always") == "Always":
        annotation = ARRIVES[requested.arrives[0].kind]
        raise InvalidInput(
            f"annotation {annotation} {quoted(requested.arrives[0].name)} counts when the pod succeeds, which "
            f"restartPolicy Always prevents: use OnFailure or Never, or {Annotation.ARRIVE_ON}: start"
        )
    if any(plan.scheduling_gate) and spec.get("nodeName"):
        # Such a pod skips the scheduler, so it cannot have a scheduling gate. Name the annotation that needs one.
        remedy = "replace spec.nodeName with a nodeSelector for kubernetes.io/hostname"
        if requested.conditions:
            cause = Annotation.WAIT_FOR.value
        elif requested.sidecar:
            cause = f"{Annotation.WAIT_MODE} 'schedule'"
            remedy = "take out spec.nodeName, or use init"
        else:
            cause = requested.no_sidecar_setting  # the annotation that has turned the sidecar off
        raise InvalidInput(f"annotation {cause} cannot hold back a pod that names its node: {remedy}")
    if requested.early_release:
        _check_early_release(spec)
    _check_volume(spec)


def _check_early_release(spec: Json) -> None:
    """Raise `InvalidInput` if a container could restart after the release, or the keeper could not see it exit."""
    if spec.get("restartPolicy") != "Never" or KubePod({"spec": spec}).may_restart:
        raise InvalidInput(
            f"annotation {Annotation.EARLY_RELEASE} would let a restarted container run without its leases: "
            "use restartPolicy Never without restart rules, or leave the annotation out; to lock only until the pod is "
            "ready, use the value ready"
        )
    if spec.get("hostPID") or spec.get("shareProcessNamespace") is False:
        raise InvalidInput(
            f"annotation {Annotation.EARLY_RELEASE} needs the pod's processes in a namespace of their own that they "
            "share: leave out spec.hostPID and spec.shareProcessNamespace, or the annotation"
        )


_OS_LABELS: Final = ("kubernetes.io/os", "beta.kubernetes.io/os")
_WINDOWS_BUILD: Final = "node.kubernetes.io/windows-build"
"""Label that only nodes with Windows have."""
_WINDOWS_OPTIONS: Final = "securityContext.windowsOptions"


def windows_field(spec: Json) -> str | None:
    """Return the field that selects Windows nodes; None if the pod may run on Linux."""
    selector = mapping(spec, "nodeSelector", "spec.")
    os_by_field = {"spec.os.name": mapping(spec, "os", "spec.").get("name")}
    os_by_field |= {f"spec.nodeSelector {label}": selector[label] for label in _OS_LABELS if label in selector}
    for field, system in os_by_field.items():
        if system == "windows":
            return field
    if _WINDOWS_BUILD in selector:
        return f"spec.nodeSelector {_WINDOWS_BUILD}"
    if "linux" in os_by_field.values():
        return None
    if _excludes_linux(spec):
        return "spec.affinity.nodeAffinity"
    if _has_windows_options(spec, "spec."):
        return f"spec.{_WINDOWS_OPTIONS}"
    for container in containers_of(spec):
        if _has_windows_options(container):
            return f"{container['name']}'s {_WINDOWS_OPTIONS}"
    return None


def _has_windows_options(parent: Json, path: str = "") -> bool:
    return bool(mapping(parent, "securityContext", path).get("windowsOptions"))


def _excludes_linux(spec: Json) -> bool:
    """Return whether every term of the required node affinity excludes Linux nodes."""
    path = "spec.affinity."
    affinity = mapping(mapping(spec, "affinity", "spec."), "nodeAffinity", path)
    required = mapping(affinity, "requiredDuringSchedulingIgnoredDuringExecution", f"{path}nodeAffinity.")
    terms = items(required, "nodeSelectorTerms", path)
    for term in terms:
        if not any(_expression_excludes_linux(expression) for expression in items(term, "matchExpressions", path)):
            return False
    return bool(terms)


def _expression_excludes_linux(expression: Json) -> bool:
    """Return whether an expression on the OS label is `NotIn` with `linux`, or `In` without `linux`."""
    has_linux = "linux" in words(expression, "values", "spec.affinity.")
    return expression.get("key") in _OS_LABELS and expression.get("operator") == ("NotIn" if has_linux else "In")


def _check_volume(spec: Json) -> None:
    """Raise `InvalidInput` if the pod uses the name or the mount path of Konductor's volume for one of its own."""
    for volume in named(spec, "volumes", "spec."):
        if volume["name"] == VOLUME_NAME and "emptyDir" not in volume:
            raise InvalidInput(f"the volume {VOLUME_NAME} is Konductor's: give the pod's own another name")
    for key in ("initContainers", "containers"):
        for container in named(spec, key, "spec."):
            for mount in named(container, "volumeMounts", f"spec.{key}.", by="mountPath"):
                is_at_our_path = mount["mountPath"].rstrip("/") == RUN_DIRECTORY
                if is_at_our_path and mount.get("name") not in (VOLUME_NAME, GRANTS_NAME):
                    raise InvalidInput(
                        f"container {quoted(container['name'])} mounts {quoted(mount.get('name'))} at {RUN_DIRECTORY}, "
                        "which is Konductor's: mount it elsewhere"
                    )


def user_of(requested: ParsedAnnotations, spec: Json, default: int | None, covered: Collection[str] = ()) -> int | None:
    """Return the user ID of added containers, or None to leave it to the pod's `securityContext` or the image.

    With `on-lost: signal` it is the app's user, so that the keeper can signal the app. Raises `InvalidInput` if the
    keeper still could not signal the app, or the init containers named in `covered`, which run under the leases.
    Without `on-lost: signal`, it is `default` unless the pod has a user other than root.
    """
    pod_user = mapping(spec, "securityContext", "spec.").get("runAsUser")
    if requested.on_lost != "signal":
        return None if pod_user else default
    if spec.get("hostPID") or spec.get("shareProcessNamespace") is False:
        raise InvalidInput(
            f"annotation {Annotation.ON_LOST} 'signal' needs the pod's processes in a namespace of their own that they "
            "share: leave out spec.hostPID and spec.shareProcessNamespace, or use delete-pod"
        )
    init = [container for container in named(spec, "initContainers", "spec.") if container["name"] in covered]
    containers = [*init, *named(spec, "containers", "spec.")]
    users = [
        mapping(container, "securityContext", "spec.containers.").get("runAsUser", pod_user) for container in containers
    ]
    are_all_equal = bool(users) and users.count(users[0]) == len(users)
    user = users[0] if are_all_equal else None
    if not isinstance(user, int) or isinstance(user, bool) or user <= 0:
        raise InvalidInput(_user_refusal([container["name"] for container in containers], users))
    return user


def _user_refusal(names: Sequence[str], users: Sequence[object]) -> str:
    """Return why `on-lost: signal` cannot work in containers with these `runAsUser` values, and the remedy.

    The text names the first container of each user. Another webhook may have added that container, so that the manifest
    shows only one user.
    """
    rule = f"annotation {Annotation.ON_LOST} 'signal' needs one user other than root for all containers"
    if all(user is None for user in users):
        return f"{rule}: give the pod a securityContext with runAsUser, or use delete-pod"
    name_by_setting: dict[str, str] = {}
    for name, user in zip(names, users, strict=True):
        setting = "no runAsUser" if user is None else f"runAsUser {user}"
        name_by_setting.setdefault(setting, name)
    settings = ", and ".join(f"{quoted(name)} has {setting}" for setting, name in name_by_setting.items())
    return f"{rule}, but {settings}: give all the same runAsUser above 0, or use delete-pod"


_ARRIVAL_VERBS: Final = {Kind.BARRIER: "arrives at", Kind.WAITGROUP: "is done in"}


def summary(requested: ParsedAnnotations) -> str:
    """Return one line that describes the pod's coordination, for the annotation `status`."""
    parts = []
    if requested.conditions:
        parts.append(f"waits unscheduled for {', '.join(map(str, requested.conditions))}")
    if requested.is_unscheduled:
        parts.append(
            f"waits unscheduled for {', '.join(target.id for target in (*requested.waits, *requested.acquires))}"
        )
    elif requested.waits:
        parts.append(f"waits for {', '.join(target.id for target in requested.waits)}")
    if requested.acquires:
        where = f" in namespace {requested.acquire_namespace}" if requested.acquire_namespace else ""
        until = {"": "", "job": " until its Job has ended"}.get(requested.hold_until, f" until {requested.hold_until}")
        if requested.releases_when_ready:
            until = " until it is ready"
        purpose = f" for {' and '.join(requested.acquire_for)}" if requested.acquire_for else ""
        parts.append(
            f"holds {', '.join(_describe_acquire(target) for target in requested.acquires)}{where}{purpose}{until}"
        )
    for kind, verb in _ARRIVAL_VERBS.items():
        if target_ids := [target.id for target in requested.arrives if target.kind is kind]:
            parts.append(f"{verb} {', '.join(target_ids)} on {requested.arrive_on}")
    if requested.api:
        parts.append("offers the API")
    if requested.run:
        parts.append(f"is part of run {requested.run}")
    return ", ".join(parts)


def _describe_acquire(acquire: Acquire) -> str:
    """Return an object with the number of permits or the mode."""
    if acquire.kind is Kind.RWMUTEX:
        return f"{acquire.id} to {mode_of(acquire.permits)}"
    return acquire.id + (f" ({acquire.permits} permits)" if acquire.permits > 1 else "")


def warnings_about(requested: ParsedAnnotations, spec: Json) -> list[str]:
    """Return warnings about valid settings that may fail later."""
    warnings = []
    if deadline_warning := overrun(requested, spec.get("activeDeadlineSeconds"), ends="the pod"):
        warnings.append(deadline_warning)
    warnings += unknown_containers(requested, spec)
    if requested.releases_after_main and not requested.main_containers:
        warnings.append(
            f"{Annotation.EARLY_RELEASE} waits for all containers: name some in {Annotation.MAIN_CONTAINER}"
        )
    if requested.releases_when_ready and not _has_probe(spec):
        warnings.append(
            f"{requested.no_sidecar_setting} releases as soon as the containers run, so starts can overlap: "
            "give the app a readinessProbe or a startupProbe"
        )
    return warnings


def _has_probe(spec: Json) -> bool:
    """Return whether a probe delays the pod's readiness beyond the start of its app.

    The startup probe of a native sidecar does not count, because it passes before the app runs.
    """
    if any(container.get("readinessProbe") for container in containers_of(spec)):
        return True
    return any(container.get("startupProbe") for container in named(spec, "containers", "spec."))


def unknown_containers(requested: ParsedAnnotations, spec: Json) -> list[str]:
    """Return a warning for each annotation that names containers which the pod does not have, or not yet."""
    init_names, app_names = (
        {container["name"] for container in named(spec, key, "spec.")} for key in ("initContainers", "containers")
    )
    warnings = []
    for annotation, names, known_names in (
        (Annotation.INIT_FIRST, requested.init_first, init_names),
        (Annotation.MAIN_CONTAINER, requested.main_containers, app_names),
        (Annotation.CONNECT, requested.connect or (), {*init_names, *app_names, "*"}),
    ):
        if missing := [name for name in names if name not in known_names]:
            warnings.append(f"{annotation} names {', '.join(missing)}, which the pod does not have")
    return warnings


def dns_warnings(spec: Json, service: str) -> list[str]:
    """Return a warning if the pod uses its node's DNS, although Redis has the name of a Service, `service`."""
    policy = spec.get("dnsPolicy", "ClusterFirst")
    on_host = bool(spec.get("hostNetwork"))
    uses_node_dns = policy == "Default" or (on_host and policy == "ClusterFirst")
    if not service or not uses_node_dns:
        return []
    advised_policy = "ClusterFirstWithHostNet" if on_host else "ClusterFirst"
    return [f"the pod uses its node's DNS, which may not know {service}: set dnsPolicy to {advised_policy}"]


def overrun(requested: ParsedAnnotations, deadline_s: object, *, ends: str) -> str | None:
    """Return a warning if `activeDeadlineSeconds` may pass while the pod waits; else None.

    `ends` says whose deadline it is: "the pod" or "the Job".
    """
    if not isinstance(deadline_s, int):
        return None
    # A pod's own deadline counts from when it is scheduled, so a wait before that uses none of it.
    unscheduled = requested.wait_mode == "schedule" and ends == "the pod"
    timeouts = [] if unscheduled else [wait.timeout_ms for wait in requested.waits]
    if requested.acquires and not unscheduled:
        timeouts.append(requested.acquire_timeout_ms)
    finite_timeouts = [ms for ms in timeouts if ms is not None]
    is_bounded = len(finite_timeouts) == len(timeouts)
    if is_bounded and sum(finite_timeouts) < deadline_s * SECOND:
        return None
    longest = f"up to {to_text(sum(finite_timeouts))}" if is_bounded else "without end"
    return f"may wait {longest}, and activeDeadlineSeconds {deadline_s} ends {ends} meanwhile"
