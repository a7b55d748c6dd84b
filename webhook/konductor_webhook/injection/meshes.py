"""Warns about service meshes that would cut a pod off from Redis.

A mesh redirects the pod's connections to its proxy. Unless that proxy is a native sidecar, it may not be running when
Konductor's containers need Redis. The remedy is to exclude the ports of Redis from the redirection.
"""

from collections.abc import Iterator

from konductor_core.pods.meshes import MESHES
from konductor_core.values.shapes import Json, mapping, named
from konductor_webhook.injection.containers import Defaults


def mesh_warnings(metadata: Json, spec: Json, defaults: Defaults) -> Iterator[str]:
    """Yield a warning for each mesh that may keep the pod from Redis, with the annotation that prevents it."""
    init, app = ({each["name"] for each in named(spec, key, "spec.")} for key in ("initContainers", "containers"))
    annotations = mapping(metadata, "annotations", "metadata.")
    marks: dict[str, object] = {}
    for each in (defaults.namespace, metadata):
        marks |= {**mapping(each, "labels", "metadata."), **mapping(each, "annotations", "metadata.")}
    for mesh in MESHES:
        is_injected = mesh.proxy in app or bool({mesh.redirect, mesh.validator} & init)
        wanted = next((marks[name] for name in mesh.wanted if name in marks), "false")
        is_native = any(str(name).endswith(mesh.native) and value == "true" for name, value in marks.items())
        if mesh.proxy in init or not (is_injected or (wanted not in {"false", "disabled"} and not is_native)):
            continue
        excluded = str(annotations.get(mesh.excluded) or "")
        if missing := [str(port) for port in defaults.redis_ports if not _includes_port(excluded, port)]:
            value = ",".join([excluded, *missing] if excluded else missing)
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
