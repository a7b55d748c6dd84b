"""Validates the manifests of a local run and injects Konductor's containers, with the webhook's own functions.

The result is then adapted to local processes. The *keeper* is the injected sidecar that renews and releases a pod's
*leases*: its granted locks and permits. The *runner* is the process of `koncli local run`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core import __version__
from konductor_core.pods.annotations import RUN_DIRECTORY, Annotation
from konductor_core.values.kube_objects import JOB_INDEX
from konductor_core.values.shapes import mapping, named
from konductor_webhook.admit import review
from konductor_webhook.injection.containers import FILES, FILES_MOUNT, SLIM_IMAGE, VOLUME_NAME, Defaults
from konductor_webhook.injection.environment import CONNECTION
from konductor_webhook.injection.inject import inject

if TYPE_CHECKING:
    from koncli.local.fields import Refusals
    from koncli.local.manifests.standins import Programs
    from konductor_core.values.identity import ObjectRef
    from konductor_webhook.injection.environment import PodJob

RUN_VARIABLE: Final = "KONDUCTOR_RUN_DIRECTORY"
"""The variable that tells the sidecar the path of its shared volume. Where mounts are not allowed, that path
differs."""

_DEFAULTS: Final = Defaults(image=f"{SLIM_IMAGE}:{__version__}")
_IGNORED_FIELDS: Final = ("resources", "securityContext")
"""Fields that a local run ignores with a note. The user should get no note about those of injected containers."""


class Admission:
    """Validates documents in order, as the webhook does."""

    def __init__(self, refusals: Refusals) -> None:
        self.warnings: dict[str, None] = {}
        """The webhook's warnings in order, each only once, as kubectl prints them."""
        self._refusals = refusals
        self._gates: dict[ObjectRef, list[ObjectRef]] = {}

    def allows(self, document: Mapping[str, Any], where: str) -> bool:
        """Return whether the webhook admits the document; add its refusal otherwise."""
        verdict = review(document, _DEFAULTS, self._gates)
        self.warnings |= dict.fromkeys(verdict.warnings)
        if verdict.refusal is not None:
            self._refusals.refuse(where, verdict.refusal)
        return verdict.refusal is None


def as_pod_of(
    template: Mapping[str, Any], added_labels: Mapping[str, str], *, index: int | None = None
) -> Mapping[str, Any]:
    """Return a pod template with the labels that its controller adds, and with its completion `index` if it has one.

    A template with malformed metadata is returned unchanged.
    """
    metadata = template.get("metadata")
    if metadata is not None and not isinstance(metadata, Mapping):
        return template
    metadata = metadata or {}
    labels, annotations = metadata.get("labels") or {}, metadata.get("annotations") or {}
    if not isinstance(labels, Mapping) or not isinstance(annotations, Mapping):
        return template
    new_metadata = {**metadata, "labels": {**labels, **added_labels}}
    if index is not None:
        new_metadata["labels"][JOB_INDEX] = str(index)
        new_metadata["annotations"] = {**annotations, JOB_INDEX: str(index)}
    return {**template, "metadata": new_metadata}


def completions_of(spec: Mapping[str, Any]) -> int | None:
    """Return the completions of a Job's spec; 0 for a work queue of several pods, None if the spec is invalid."""
    completions, parallelism = spec.get("completions"), spec.get("parallelism")
    if completions is None:
        return 1 if parallelism is None or parallelism == 1 else 0
    return completions if isinstance(completions, int) else None


def in_run(pod: Mapping[str, Any], run: str) -> Mapping[str, Any]:
    """Return a pod with `run`, such as tonight's date, as its `run` annotation. An empty `run` changes nothing."""
    if not run:
        return pod
    metadata = mapping(pod, "metadata")
    annotations = {**mapping(metadata, "annotations", "metadata."), Annotation.RUN: run}
    return {**pod, "metadata": {**metadata, "annotations": annotations}}


def inject_into(
    pod: Mapping[str, Any], programs: Programs, job: PodJob, namespace: Mapping[str, Any]
) -> Mapping[str, Any]:
    """Return a pod with the webhook's containers, and with programs of this machine.

    `namespace` is the metadata of the pod's namespace, and empty if the manifests do not have that Namespace.

    The webhook is told that the pod has `hostNetwork`, because all local pods share this machine's network. The
    keeper's local API then uses its socket.
    """
    spec = pod.get("spec")
    if not isinstance(spec, Mapping):
        return pod
    defaults = replace(_DEFAULTS, namespace=namespace)
    injected = inject({**pod, "spec": {**spec, "hostNetwork": True}}, defaults, job).pod
    # Drop `hostNetwork` again unless the user wrote it, and the volume with the connection's files (see `_adapted`).
    local_spec = {name: value for name, value in injected["spec"].items() if name != "hostNetwork" or name in spec}
    local_spec["volumes"] = [volume for volume in named(local_spec, "volumes") if volume != FILES]
    for key in ("initContainers", "containers"):
        own_names = {container["name"] for container in named(spec, key)}
        if key not in local_spec:
            continue
        containers = []
        for container in named(local_spec, key):
            if container["name"] in own_names:
                containers.append(_adapted(programs.fit(container), added=False))
            else:
                containers.append(_adapted(container, added=True))
        local_spec[key] = containers
    return {**injected, "spec": local_spec}


def _local_args(args: Sequence[str]) -> list[str]:
    """Return the arguments of an injected container, with `continue` for `signal` and without `--init-grace`.

    The runner stops containers itself.
    """
    # Containers cannot signal each other here.
    local_args = ["continue" if word == "signal" else word for word in args]
    if "--init-grace" in local_args:
        # The option is not needed: the runner stops a keeper only after the init containers, so the keeper can release.
        # It could also do harm: a lease that the keeper bound to its pod, so that it does not expire, would stay in an
        # external Redis for ever if the runner were killed.
        position = local_args.index("--init-grace")
        del local_args[position : position + 2]
    return local_args


def _adapted(container: Mapping[str, Any], *, added: bool) -> Mapping[str, Any]:
    """Return a container as it runs locally. `added` is true for one that the webhook has injected."""
    adapted = {name: value for name, value in container.items() if not added or name not in _IGNORED_FIELDS}

    # The connection does not change during a run, so it needs no files: drop their mount, and the variable with
    # their directory.
    directory_variable = CONNECTION[0]
    for name, unneeded in (("env", directory_variable), ("volumeMounts", FILES_MOUNT)):
        if unneeded in (container.get(name) or ()):
            adapted[name] = [entry for entry in container[name] if entry != unneeded]

    if added:
        adapted["args"] = _local_args(container.get("args", ()))

    mounts = container.get("volumeMounts")
    has_shared_volume = isinstance(mounts, list) and any(
        isinstance(mount, Mapping) and mount.get("name") == VOLUME_NAME for mount in mounts
    )
    if has_shared_volume:
        adapted["env"] = [*adapted.get("env", ()), {"name": RUN_VARIABLE, "value": RUN_DIRECTORY}]
    return adapted
