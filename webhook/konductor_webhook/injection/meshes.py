"""Warns about service meshes that would cut a pod off from Redis.

A mesh redirects the pod's connections to its proxy. Unless that proxy is a native sidecar, it may not be running when
Konductor's containers need Redis. The remedy is to exclude the ports of Redis from the redirection.
"""

from typing import TYPE_CHECKING

from konductor_core.pods.meshes import MESHES
from konductor_core.values.shapes import Json, mapping, named

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_webhook.injection.containers import Defaults


def mesh_warnings(metadata: Json, spec: Json, defaults: Defaults) -> Iterator[str]:
    """Yield a warning for each mesh that may keep the pod from Redis, with the annotation that prevents it."""
    init_names = {container["name"] for container in named(spec, "initContainers", "spec.")}
    app_names = {container["name"] for container in named(spec, "containers", "spec.")}
    annotations = mapping(metadata, "annotations", "metadata.")
    # A mesh is switched on by a label or an annotation. Those of the pod override those of its namespace.
    settings: dict[str, object] = {}
    for source in (defaults.namespace, metadata):
        settings |= {**mapping(source, "labels", "metadata."), **mapping(source, "annotations", "metadata.")}
    for mesh in MESHES:
        is_injected = mesh.proxy in app_names or bool({mesh.redirect, mesh.validator} & init_names)
        # `mesh.wanted` are the settings that turn the proxy on or off. `mesh.native` ends the name of the setting that
        # makes the proxy a native sidecar.
        switch = next((settings[name] for name in mesh.wanted if name in settings), "false")
        is_native = any(str(name).endswith(mesh.native) and value == "true" for name, value in settings.items())
        if mesh.proxy in init_names:  # a native sidecar runs as long as any container needs it
            continue
        may_block_redis = is_injected or (switch not in {"false", "disabled"} and not is_native)
        if not may_block_redis:
            continue
        excluded_ports = str(annotations.get(mesh.excluded) or "")
        if missing := [str(port) for port in defaults.redis_ports if not _includes_port(excluded_ports, port)]:
            value = ",".join([excluded_ports, *missing] if excluded_ports else missing)
            unless = "" if is_injected else ", unless it is a native sidecar"
            yield (
                f"Redis may be out of reach before {mesh.proxy} starts and after it ends{unless}: "
                f'add the annotation {mesh.excluded}: "{value}"'
            )


def _includes_port(ports: str, port: int) -> bool:
    """Return whether a list like `443,6000-7000` has the port."""
    for entry in ports.split(","):
        low, _, high = entry.strip().partition("-")
        if low.isdecimal() and (high or low).isdecimal() and int(low) <= port <= int(high or low):
            return True
    return False
