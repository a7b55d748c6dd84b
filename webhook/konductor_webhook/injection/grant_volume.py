"""Gives a pod without a sidecar the files with its fencing tokens and slots.

A *fencing token* is a number that is higher than that of the lock's previous holder. A *slot* is a permit with a name.
The controller acquires for such a pod, and writes both (its *grants*) to the pod's annotations. A downward API volume
shows those annotations as files.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import RUN_DIRECTORY
from konductor_core.pods.grants import grant_annotation, grant_folder
from konductor_core.values.shapes import Json, named
from konductor_webhook.injection.mounts import with_mount
from konductor_webhook.injection.placement import with_volume

if TYPE_CHECKING:
    from konductor_core.pods.parsed_annotations import ParsedAnnotations

__all__ = ["GRANTS_NAME", "with_grant_volume"]

GRANTS_NAME: Final = "konductor-grants"
_MOUNT: Final = {"name": GRANTS_NAME, "mountPath": RUN_DIRECTORY, "readOnly": True}


def with_grant_volume(spec: Json, requested: ParsedAnnotations) -> Json:
    """Return the spec with the files `token` and `slot` of each acquire in all containers. Raises `InvalidInput`."""
    volumes = named(spec, "volumes", "spec.")
    if any(volume["name"] == GRANTS_NAME and "downwardAPI" not in volume for volume in volumes):
        raise InvalidInput(f"the volume {GRANTS_NAME} is Konductor's: give the pod's own another name")
    files = []
    for index, acquire in enumerate(requested.acquires):
        for name in ("token", "slot"):
            source = {"apiVersion": "v1", "fieldPath": f"metadata.annotations['{grant_annotation(name, index)}']"}
            files.append({"path": f"{grant_folder(acquire.ref(''))}/{name}", "fieldRef": source})
    changed = {"volumes": with_volume(volumes, {"name": GRANTS_NAME, "downwardAPI": {"items": files}})}
    for key in ("initContainers", "containers"):
        if containers := named(spec, key, "spec."):
            changed[key] = [with_mount(container, _MOUNT, spec) for container in containers]
    return {**spec, **changed}
