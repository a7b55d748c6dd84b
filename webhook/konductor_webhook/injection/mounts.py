"""The mounts of Konductor's volumes in a pod's own containers.

A runtime cannot create a mount point inside a read-only volume. A container with such a volume above the usual path
gets the mount at the root of its file system, and a variable with that path.
"""

import posixpath
from typing import TYPE_CHECKING, Final

from konductor_core.pods.annotations import CONNECTION_DIRECTORY, RUN_DIRECTORY
from konductor_core.values.kube_objects import containers_of
from konductor_core.values.shapes import items, named
from konductor_webhook.injection.containers import FILES_NAME, VOLUME_NAME

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.values.shapes import Json

__all__ = ["RUN_MOUNT", "moved_mounts", "with_mount"]

RUN_MOUNT: Final = {"name": VOLUME_NAME, "mountPath": RUN_DIRECTORY, "readOnly": True}
"""The mount of the volume with the pod's *grants*: files with the token and the state of each of its locks."""

_FALLBACKS: Final = {
    RUN_DIRECTORY: ("KONDUCTOR_RUN_DIRECTORY", "/konductor-run"),
    CONNECTION_DIRECTORY: ("KONDUCTOR_CONNECTION_DIR", "/konductor-connection"),
}
"""Usual path → the variable that tells a container the path, and the path to use if the usual one is blocked."""
_PARENT_DIRECTORIES: Final = frozenset({"/var", "/var/run", "/run"})
"""The directories that contain the usual paths. In most images, /var/run is a link to /run."""
_READ_ONLY_TYPES: Final = frozenset({"configMap", "downwardAPI", "image", "projected", "secret"})
"""The types of volumes that are always mounted read-only."""


def with_mount(container: Json, ours: Json, spec: Json) -> Json:
    """Return a container with Konductor's mount `ours`, unless it has a mount at the usual or the fallback path."""
    mounts = items(container, "volumeMounts", "spec.containers.")
    variable, fallback_path = _FALLBACKS[ours["mountPath"]]
    if any(_normalized_path(mount) in {ours["mountPath"], fallback_path} for mount in mounts):
        return container
    if not any(_blocks(mount, ours, spec) for mount in mounts):
        return {**container, "volumeMounts": [*mounts, ours]}
    # Mount at the fallback path, and point the variable there, unless the container has its own value for it.
    usual = {"name": variable, "value": ours["mountPath"]}
    moved = {"name": variable, "value": fallback_path}
    env = [moved if entry == usual else entry for entry in named(container, "env", "spec.containers.")]
    if not any(entry["name"] == variable for entry in env):
        env.append(moved)
    return {**container, "env": env, "volumeMounts": [*mounts, {**ours, "mountPath": fallback_path}]}


def moved_mounts(spec: Json) -> Iterator[str]:
    """Yield a warning for each container of an injected pod whose grants are not at the documented path."""
    variable, fallback_path = _FALLBACKS[RUN_DIRECTORY]
    for container in containers_of(spec):
        if any(
            _normalized_path(mount) == fallback_path for mount in items(container, "volumeMounts", "spec.containers.")
        ):
            yield (
                f"container {container['name']} has a read-only mount above {RUN_DIRECTORY}, so its grants are in "
                f"{fallback_path}: read that path from {variable}"
            )


def _normalized_path(mount: Json) -> str:
    return posixpath.normpath("/" + str(mount.get("mountPath")).lstrip("/"))


def _blocks(mount: Json, ours: Json, spec: Json) -> bool:
    """Return whether one of the container's mounts keeps `ours` from its usual path.

    A read-only mount of a parent directory does. For the connection's files, a writable one does too, because it may be
    a directory of the node.
    """
    if _normalized_path(mount) not in _PARENT_DIRECTORIES:
        return False
    volume = next((entry for entry in named(spec, "volumes", "spec.") if entry["name"] == mount.get("name")), {})
    is_read_only = any(isinstance(source, dict) and source.get("readOnly") for source in (mount, *volume.values()))
    return is_read_only or not _READ_ONLY_TYPES.isdisjoint(volume) or ours["name"] == FILES_NAME
