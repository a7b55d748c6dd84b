"""Decides which of a pod's own containers get the connection to Redis, and so the namespace's password. Does no I/O.

Most pods leave their coordination to the added containers and the controller, so neither the app nor a third-party log
shipper needs the password. A container is *detected* as needing it if its image, command, arguments or variables name
koncli or Konductor. A namespace is *enabled* if it has the label `konductor.io/enabled=true`.
"""

import re
from collections.abc import Mapping
from typing import TYPE_CHECKING, Final, Literal

from konductor_core.pods.annotation_values import AnnotationValues
from konductor_core.pods.annotations import ENABLED_LABEL, RUN_DIRECTORY, SIDECAR_DROPPED, TRUE, Annotation
from konductor_core.pods.meshes import PROXIES
from konductor_core.pods.parsed_annotations import wants_sidecar
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import mapping, named
from konductor_webhook.injection.environment import INJECTED_VARIABLES, without_variable_reads

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.shapes import Json

__all__ = ["ConnectSetting", "connected_containers", "is_detected", "is_enabled", "namespace_may_decide"]

type ConnectSetting = Literal["auto", "all", "detected"]
"""The chart value `webhook.connect`. `auto` means `all` in enabled namespaces, and `detected` in the others."""

_KONDUCTOR_WORD: Final = re.compile(f"kon(?:cli|ductor(?<!{re.escape(RUN_DIRECTORY)}))")
"""Matches the names of Konductor's programs, packages and variables, but not the directory with a pod's grants.

It is for text in lower case: a pattern that begins with fixed letters is found many times faster.
"""


def connected_containers(
    pod: Json, requested: ParsedAnnotations, namespace: Json, setting: ConnectSetting
) -> list[str]:
    """Return the names of the containers and init containers of a pod or template that get the connection.

    `requested` is the pod's parsed annotations. `namespace` is the metadata of its namespace, and empty if unknown.
    """
    containers = list(_containers(pod))
    names = [container["name"] for container, _ in containers]
    if requested.connect is not None:
        return [name for name in names if requested.connect == ("*",) or name in requested.connect]
    if is_enabled(namespace):
        # Even with `detected`, the label connects a pod that neither waits, nor acquires, nor arrives.
        if setting != "detected" or not requested.asks:
            return names
    elif namespace and _needs_no_redis(pod):
        return []
    elif setting == "all":
        return names
    return [container["name"] for container, path in containers if is_detected(container, path)]


def namespace_may_decide(pod: Json, setting: ConnectSetting) -> bool:
    """Return whether `connected_containers` may need the pod's namespace. Raises `InvalidInput`."""
    if Annotation.CONNECT in _annotations(pod):
        return False
    if _needs_no_redis(pod):
        return True
    return setting != "all" and not all(is_detected(container, path) for container, path in _containers(pod))


def is_enabled(namespace: Json) -> bool:
    """Return whether the namespace with this metadata is enabled."""
    labels = namespace.get("labels")  # may be malformed in a manifest
    return isinstance(labels, Mapping) and labels.get(ENABLED_LABEL) in TRUE


def _annotations(pod: Json) -> AnnotationValues:
    return AnnotationValues(mapping(mapping(pod, "metadata"), "annotations", "metadata."))


def _containers(pod: Json) -> Iterator[tuple[Json, str]]:
    """Yield each container but the proxies of meshes, with the path of its list for error messages."""
    for key in ("initContainers", "containers"):
        for container in named(mapping(pod, "spec"), key, "spec."):
            if container["name"] not in PROXIES:
                yield container, f"spec.{key}."


def _needs_no_redis(pod: Json) -> bool:
    """Return whether the controller does everything for a pod: it has no sidecar, or it only has `wait-for`."""
    values = _annotations(pod)
    if not wants_sidecar(values):
        # If the webhook has dropped the sidecar, the pod's author may rely on the connection of `webhook.connect=all`.
        return SIDECAR_DROPPED not in KubeObject(pod).annotations
    return values.keys() - {Annotation.WAIT_TIMEOUT, Annotation.WAIT_MODE, Annotation.STATUS} == {Annotation.WAIT_FOR}


def is_detected(container: Json, path: str) -> bool:
    """Return whether a container's image, command, arguments or own variables name koncli or Konductor."""
    variables = named(container, "env", path)
    # In a second review, and in a copy of a pod, every container has variables of the first injection.
    if any(variable["name"] == "KONDUCTOR_POD_UID" for variable in variables):
        variables = [variable for variable in variables if variable["name"] not in INJECTED_VARIABLES]
    assignments = [f"{variable['name']}={variable.get('value')}" for variable in variables]
    # Take the fields as they are. The API server, or the local runner, reports a malformed one better.
    programs = [str(container.get(field)) for field in ("image", "command", "args")]
    return _KONDUCTOR_WORD.search(without_variable_reads("\n".join((*programs, *assignments))).lower()) is not None
