"""Decides which pods get `sidecar: "false"` by default, if the chart value `webhook.sidecar.inject` is `when-needed`.

Nobody has asked for that annotation on such a pod, so the pod must work as it would with a sidecar. `inject` leaves the
sidecar in a pod that `sidecar: "false"` would get refused or warned about. `may_drop_sidecar` finds the pods that would
be admitted, but behave differently.

The webhook writes `sidecar: "false"` into the pod, because the controller and the admission policy read it there.
`SIDECAR_DROPPED` tells that annotation from one of the pod's author. The API server calls the webhook again after other
webhooks, which may have added something that needs the sidecar, and that second review must be able to decide anew.

Does no I/O.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.pods.annotations import SCHEDULING_GATE, SIDECAR_DROPPED, Annotation
from konductor_core.pods.meshes import PROXIES
from konductor_core.pods.plan import Plan, is_sidecar
from konductor_core.pods.tools import is_tool_container
from konductor_core.values.kube_objects import KubeObject, KubePod, containers_of
from konductor_core.values.shapes import items, mapping, named
from konductor_webhook.injection.containers import FILES_NAME
from konductor_webhook.injection.environment import CONNECTION, INJECTED_VARIABLES, without_variable_reads
from konductor_webhook.injection.grant_volume import GRANTS_NAME

if TYPE_CHECKING:
    from collections.abc import Collection

    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.shapes import Json

__all__ = ["may_drop_sidecar", "with_sidecar_dropped", "with_sidecar_undecided"]

_ADDED_VARIABLES: Final = INJECTED_VARIABLES | {variable["name"] for variable in CONNECTION}
"""The variables that the webhook may have added to a container of a pod without a sidecar."""


def may_drop_sidecar(sent: Json, requested: ParsedAnnotations, rate_limits: Collection[str]) -> bool:
    """Return whether a pod takes locks, leaves the choice to the webhook, and would behave the same without a sidecar.

    `requested` is the pod's parsed annotations after an injection with a sidecar. `rate_limits` are the IDs of its
    semaphores that have a `window`.
    """
    pod = KubePod(with_sidecar_undecided(sent))
    if not requested.acquires or not requested.sidecar or Annotation.SIDECAR in pod.annotations:
        return False
    # Without a sidecar, a pod counts before it has a node. Pods that wait for one node would then start all at once.
    if rate_limits:
        return False
    # If a pod is force-deleted, only its sidecar keeps the locks that its programs have taken with koncli or the
    # library. Only a sidecar writes the files `state`, `holder` and `expires-at`.
    was_injected = SIDECAR_DROPPED in KubeObject(sent).annotations
    if requested.connect or _mentions_konductor(pod, was_injected=was_injected):
        return False
    return not _limits_its_wait_on_the_node(pod, requested) and not _may_block_before_its_locks(pod, requested)


def _mentions_konductor(pod: KubePod, *, was_injected: bool) -> bool:
    """Return whether any field of a container, such as its command or a probe, names koncli or Konductor.

    That includes the directory with the files of the pod's locks, and the containers of an injection with a sidecar. If
    the pod `was_injected` without a sidecar, the variables and mounts of that injection do not count. Nor does a
    read of a variable that every container gets.
    """
    for container in containers_of(pod.spec):
        if container["name"] in PROXIES:  # a mesh copies the pod's annotations into its proxy's variables
            continue
        fields = dict(container)
        variables = named(container, "env")
        if was_injected:
            variables = [entry for entry in variables if entry["name"] not in _ADDED_VARIABLES]
            fields["volumeMounts"] = _mounts_without(container, FILES_NAME)
        fields["env"] = [f"{entry['name']}={entry.get('value') or entry.get('valueFrom')}" for entry in variables]
        text = without_variable_reads(str(fields)).lower()
        if "konductor" in text or "koncli" in text:
            return True
    return False


def _limits_its_wait_on_the_node(pod: KubePod, requested: ParsedAnnotations) -> bool:
    """Return whether a timeout or deadline fails the pod while it waits. An unscheduled pod would keep waiting."""
    if requested.is_unscheduled:
        return False
    timeouts = [requested.acquire_timeout_ms, *(wait.timeout_ms for wait in requested.waits)]
    return any(timeout is not None for timeout in timeouts) or "activeDeadlineSeconds" in pod.spec


def _may_block_before_its_locks(pod: KubePod, requested: ParsedAnnotations) -> bool:
    """Return whether an init container that the locks do not cover may hold the pod back.

    Without a sidecar the locks cover each init container. One that waits for other pods would keep the locks from them.
    """
    plan = Plan.of(requested, pod.init_containers)
    for container in plan.ordinary:
        name = container["name"]
        if name in plan.covered or name in PROXIES or is_tool_container(pod, container):
            continue
        # The next container starts as soon as a native sidecar runs, unless a probe or a hook delays that.
        has_start_check = container.get("startupProbe") or mapping(container, "lifecycle").get("postStart")
        if not is_sidecar(container) or has_start_check:
            return True
    return False


def with_sidecar_dropped(sent: Json) -> Json:
    """Return the pod with `sidecar: "false"`, and with the annotation that marks this as the webhook's choice."""
    pod = KubeObject(sent)
    annotations = {**pod.annotations, str(Annotation.SIDECAR): "false", SIDECAR_DROPPED: "true"}
    return {**sent, "metadata": {**pod.metadata, "annotations": annotations}}


def with_sidecar_undecided(sent: Json) -> Json:
    """Return a pod without the annotations, scheduling gate and volume that it has because its sidecar was dropped.

    Any other pod is returned unchanged.
    """
    pod = KubeObject(sent)
    if SIDECAR_DROPPED not in pod.annotations:
        return sent
    annotations = {name: value for name, value in pod.annotations.items() if name != SIDECAR_DROPPED}
    if annotations.get(Annotation.SIDECAR) == "false":  # another value was written after the webhook's
        del annotations[Annotation.SIDECAR]
    spec = dict(pod.spec)
    for key, added_name in (("schedulingGates", SCHEDULING_GATE), ("volumes", GRANTS_NAME)):
        spec[key] = [entry for entry in named(spec, key, "spec.") if entry["name"] != added_name]
        if not spec[key]:
            del spec[key]
    for key in ("initContainers", "containers"):
        if containers := named(spec, key, "spec."):
            spec[key] = [
                {**container, "volumeMounts": _mounts_without(container, GRANTS_NAME)} for container in containers
            ]
    return {**sent, "metadata": {**pod.metadata, "annotations": annotations}, "spec": spec}


def _mounts_without(container: Json, volume_name: str) -> list[Json]:
    return [mount for mount in items(container, "volumeMounts", "spec.containers.") if mount.get("name") != volume_name]
