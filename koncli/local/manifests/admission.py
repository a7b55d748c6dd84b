"""Admission of manifests in a local run: reviewed and injected as by the webhook in a cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from konductor_core import __version__
from konductor_core.pods.annotations import RUN_DIRECTORY, Annotation
from konductor_core.pods.parsed_annotations import WHEN_READY
from konductor_core.pods.plan import Custody, Plan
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
"""Names the variable that tells the sidecar the path of the shared volume, which differs without mounts."""

_DEFAULTS: Final = Defaults(image=f"{SLIM_IMAGE}:{__version__}")
_MEANINGLESS: Final = ("resources", "securityContext")


class Admission:
    """Reviews documents in order. `warnings` has each warning once, as kubectl prints them."""

    def __init__(self, refusals: Refusals) -> None:
        self.warnings: dict[str, None] = {}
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
    """Return a pod template with the labels that its controller adds; also with a completion `index`."""
    metadata = template.get("metadata")
    if metadata is not None and not isinstance(metadata, Mapping):
        return template
    metadata = metadata or {}
    labels, annotations = metadata.get("labels") or {}, metadata.get("annotations") or {}
    if not isinstance(labels, Mapping) or not isinstance(annotations, Mapping):
        return template
    added = {**metadata, "labels": {**labels, **added_labels}}
    if index is not None:
        added["labels"][JOB_INDEX] = str(index)
        added["annotations"] = {**annotations, JOB_INDEX: str(index)}
    return {**template, "metadata": added}


def completions_of(spec: Mapping[str, Any]) -> int | None:
    """Return the completions of a Job's spec; 0 for a work queue of several pods, None if the spec is invalid."""
    completions, parallelism = spec.get("completions"), spec.get("parallelism")
    if completions is None:
        return 1 if parallelism is None or parallelism == 1 else 0
    return completions if isinstance(completions, int) else None


def in_run(pod: Mapping[str, Any], run: str) -> Mapping[str, Any]:
    """Return a pod with the annotation of a run, unless that is empty."""
    return _with_annotations(pod, {Annotation.RUN: run}) if run else pod


def _with_annotations(pod: Mapping[str, Any], added: Mapping[str, str]) -> Mapping[str, Any]:
    metadata = mapping(pod, "metadata")
    annotations = {**mapping(metadata, "annotations", "metadata."), **added}
    return {**pod, "metadata": {**metadata, "annotations": annotations}}


def inject_into(pod: Mapping[str, Any], programs: Programs, job: PodJob) -> Mapping[str, Any]:
    """Return a pod with the webhook's containers, and with programs of this machine.

    Inject as into a pod of the host's network: all local pods share it, so the local API uses its socket.
    """
    spec = pod.get("spec")
    if not isinstance(spec, Mapping):
        return pod
    injected = _inject_with_keeper({**pod, "spec": {**spec, "hostNetwork": True}}, job)
    changed = {name: value for name, value in injected["spec"].items() if name != "hostNetwork" or name in spec}
    changed["volumes"] = [each for each in named(changed, "volumes") if each != FILES]
    for key in ("initContainers", "containers"):
        own = {each["name"] for each in named(spec, key)}
        if key in changed:
            changed[key] = [
                _fitted(programs.fit(each) if each["name"] in own else each, added=each["name"] not in own)
                for each in named(changed, key)
            ]
    return {**injected, "spec": changed}


def _inject_with_keeper(pod: Mapping[str, Any], job: PodJob) -> Mapping[str, Any]:
    """Inject as the webhook does, but give a pod that acquires with `sidecar: "false"` a keeper.

    The runner acquires for no pod, so that pod would run without its permits. It is first validated as it is written.
    """
    injection = inject(pod, _DEFAULTS, job)
    plan = Plan.of(injection.requested)
    if plan.custody is not Custody.BOUND:
        return injection.pod
    equivalent: dict[str, str] = {
        Annotation.SIDECAR: "true",
        Annotation.WAIT_MODE: "schedule",
        Annotation.ACQUIRE_FOR: ",".join(plan.acquire_for),
        Annotation.ON_LOST: injection.requested.on_lost,  # acquire-for would change the default
        Annotation.EARLY_RELEASE: "false",
    }
    injected = inject(_with_annotations(pod, equivalent), _DEFAULTS, job).pod
    if injection.requested.releases_when_ready:  # the runner releases, by stopping the keeper
        return _with_annotations(injected, {Annotation.SIDECAR: "false", Annotation.EARLY_RELEASE: WHEN_READY})
    return injected


def _local_args(args: Sequence[str]) -> list[str]:
    """Drop `signal` and `--init-grace`: the runner stops containers itself."""
    # Containers cannot signal each other here.
    local = ["continue" if word == "signal" else word for word in args]
    if "--init-grace" in local:
        # The runner stops a keeper only after the init containers, so the keeper can release. A lease that the keeper
        # bound to its pod would stay in an external Redis for ever if the runner were killed.
        at = local.index("--init-grace")
        del local[at : at + 2]
    return local


def _fitted(container: Mapping[str, Any], *, added: bool) -> Mapping[str, Any]:
    """Return a container with the path of the shared volume, and injected ones without fields that would be noted.

    The connection does not change during a run, so it needs no files.
    """
    fitted = {name: value for name, value in container.items() if not added or name not in _MEANINGLESS}
    for name, unneeded in (("env", CONNECTION[0]), ("volumeMounts", FILES_MOUNT)):
        if unneeded in (container.get(name) or ()):
            fitted[name] = [each for each in container[name] if each != unneeded]
    if added:
        fitted["args"] = _local_args(container.get("args", ()))
    mounts = container.get("volumeMounts")
    if isinstance(mounts, list) and any(
        isinstance(each, Mapping) and each.get("name") == VOLUME_NAME for each in mounts
    ):
        fitted["env"] = [*fitted.get("env", ()), {"name": RUN_VARIABLE, "value": RUN_DIRECTORY}]
    return fitted
