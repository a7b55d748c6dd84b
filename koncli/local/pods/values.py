"""Computes the values of a local pod's variables and files: from the downward API, ConfigMaps and Secrets."""

import json
import os
import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from koncli.local.pods.references import FIELD, RESOURCE
from konductor_core.errors import InvalidInput
from konductor_core.values.quantities import milli

if TYPE_CHECKING:
    from collections.abc import Mapping

    from koncli.local.pods.podspec import Container, PodSpec
    from koncli.local.pods.references import Reference, Sources

_VARIABLE: Final = re.compile(r"\$\$|\$\(([^()$]*)\)")
_SUBSCRIPT: Final = re.compile(r"metadata\.(labels|annotations)\['(.+)'\]")


def expand(text: str, variables: Mapping[str, str]) -> str:
    """Replace `$(NAME)` by its value and `$$` by one dollar sign; an unknown name stays as it is."""

    def value(match: re.Match[str]) -> str:
        if match[0] == "$$":
            return "$"
        return variables.get(match[1], match[0])

    return _VARIABLE.sub(value, text)


@dataclass(frozen=True, slots=True)
class Identity:
    """What tells one pod from the other pods of its template."""

    name: str
    namespace: str
    uid: str
    node: str
    index: int | None = None
    """Its completion index in an Indexed Job."""
    labels: Mapping[str, str] = field(default_factory=dict)
    """The labels that its owner gives to this pod alone."""
    prefix: str = ""
    """What stands before its name in the output: `team-a/`, or nothing if the run has one namespace."""
    owner: Mapping[str, str] = field(default_factory=dict)
    """The `kind` and `name` of its Deployment, or of another owner of replicas."""


def field_value(path: str, identity: Identity, pod: PodSpec) -> str | None:
    """Return the value of a downward API field; None for fields without a value here."""
    labels = {**pod.labels, **identity.labels}
    annotations = dict(pod.annotations)
    if identity.index is not None:
        for mapping in (labels, annotations):
            mapping["batch.kubernetes.io/job-completion-index"] = str(identity.index)
    values_by_path = {
        "metadata.name": identity.name,
        "metadata.namespace": identity.namespace,
        "metadata.uid": identity.uid,
        "metadata.labels": _as_file_content(labels),
        "metadata.annotations": _as_file_content(annotations),
        "spec.nodeName": identity.node,
        "spec.serviceAccountName": pod.service_account,
        "status.podIP": "127.0.0.1",
        "status.podIPs": "127.0.0.1",
        "status.hostIP": "127.0.0.1",
        "status.hostIPs": "127.0.0.1",
    }
    if path in values_by_path:
        return values_by_path[path]
    if not (match := _SUBSCRIPT.fullmatch(path)):
        return None
    mapping_name, key = match.groups()  # from a path such as `metadata.labels['app']`
    mapping = labels if mapping_name == "labels" else annotations
    return mapping.get(key, "")


def _as_file_content(mapping: Mapping[str, str]) -> str:
    """Return labels or annotations as the kubelet writes them into a file: `key="value"`."""
    return "\n".join(f"{key}={json.dumps(value, ensure_ascii=False)}" for key, value in sorted(mapping.items()))


def resource_value(reference: Reference, containers: Mapping[str, Container], own: str) -> str:
    """Return the value of a `resourceFieldRef`: a request or limit in multiples of the divisor, rounded up.

    `own` names the container that is meant if the reference names none. A missing request is the limit, or else 0. A
    missing limit is what this machine has.

    Raises `InvalidInput` for an unknown container or resource, and for a malformed quantity.
    """
    container = containers.get(reference.container or own)
    if container is None:
        raise InvalidInput(f"the pod has no container called {reference.container or own!r}")
    kind, _, resource = reference.name.partition(".")
    amount = container.amounts.get(reference.name) or container.amounts.get(f"limits.{resource}")
    if amount is None and kind == "requests":
        return "0"
    if amount is None:
        amount = {"cpu": str(os.cpu_count() or 1), "memory": str(_machine_memory_bytes())}.get(resource)
    if amount is None:
        raise InvalidInput(f"the container has no {reference.name}")
    divisor = reference.key if reference.key not in ("", "0") else "1"
    amount_milli = milli(amount, reference.name, may_be_zero=True)
    divisor_milli = milli(divisor, "divisor")
    return str(-(-amount_milli // divisor_milli))  # integer division that rounds up


def _machine_memory_bytes() -> int:
    return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")


def resolve(reference: Reference, pod: PodSpec, identity: Identity, sources: Sources, own: str = "") -> bytes | None:
    """Return the value of a reference, None if there is none. `own` is the container of a variable."""
    if reference.source == FIELD:
        value = field_value(reference.name, identity, pod)
        return None if value is None else value.encode()
    if reference.source == RESOURCE:
        return resource_value(reference, {container.name: container for container in pod.containers}, own).encode()
    return (sources.keys(reference.source, reference.name) or {}).get(reference.key)


def environment(
    container: Container, pod: PodSpec, identity: Identity, sources: Sources, base: Mapping[str, str]
) -> dict[str, str]:
    """Return the container's variables: `base`, `envFrom` and `env` in this order; later ones replace earlier ones."""
    variables = dict(base)
    for entry in container.env_from:
        for key, content in (sources.keys(entry.source, entry.name) or {}).items():
            variables[entry.prefix + key] = content.decode(errors="replace")
    for variable in container.env:
        if variable.reference is None:
            variables[variable.name] = expand(variable.value, variables)
        elif (value := resolve(variable.reference, pod, identity, sources, container.name)) is not None:
            variables[variable.name] = value.decode(errors="replace")
    return variables
