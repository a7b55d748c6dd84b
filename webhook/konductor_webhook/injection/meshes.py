"""Service meshes: the position of their init containers, and warnings if they keep a pod from Redis.

A mesh redirects a pod's connections to a proxy in the pod. A proxy that is a native sidecar runs before and after all
containers that need it. A proxy that is an ordinary container starts after all init containers, and redirected
connections are refused until then. Konductor's init containers therefore run before the one that starts the
redirection. A CNI plugin redirects from the start of the pod: then the port of Redis must be excluded.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from konductor_core.values.shapes import mapping, named

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults

__all__ = ["PROXIES", "mesh_positions", "mesh_warnings"]


@dataclass(frozen=True, slots=True)
class Mesh:
    """Names that a mesh uses: its containers, and the annotations and labels of pods.

    `redirect` is the init container that starts the redirection, `validator` the one that checks a CNI plugin's.
    The annotation `excluded` lists ports that are not redirected. The first name of `wanted` that the pod or its
    namespace has turns the proxy on or off. An annotation that ends with `native` makes it a native sidecar.
    """

    proxy: str
    redirect: str
    validator: str
    excluded: str
    wanted: tuple[str, ...]
    native: str = "/"


MESHES: Final = (
    Mesh(
        proxy="istio-proxy",
        redirect="istio-init",
        validator="istio-validation",
        excluded="traffic.sidecar.istio.io/excludeOutboundPorts",
        wanted=("sidecar.istio.io/inject", "istio-injection", "istio.io/rev"),
        native="/nativeSidecar",
    ),
    Mesh(
        proxy="linkerd-proxy",
        redirect="linkerd-init",
        validator="linkerd-network-validator",
        excluded="config.linkerd.io/skip-outbound-ports",
        wanted=("linkerd.io/inject",),
        native="/proxy-enable-native-sidecar",
    ),
    Mesh(
        proxy="consul-dataplane",
        redirect="consul-connect-inject-init",
        validator="",
        excluded="consul.hashicorp.com/transparent-proxy-exclude-outbound-ports",
        wanted=("consul.hashicorp.com/connect-inject",),
    ),
    Mesh(
        proxy="kuma-sidecar",
        redirect="kuma-init",
        validator="kuma-validation",
        excluded="traffic.kuma.io/exclude-outbound-ports",
        wanted=("kuma.io/sidecar-injection",),
    ),
)


PROXIES: Final = frozenset(name for each in MESHES for name in (each.proxy, each.redirect, each.validator) if name)
"""The containers of meshes."""


def mesh_positions(init_containers: Collection[str]) -> tuple[set[str], set[str]]:
    """Return which init containers of meshes must run before Konductor's, and which after them."""
    first: set[str] = set()
    last: set[str] = set()
    for mesh in MESHES:
        if mesh.proxy in init_containers:
            first |= {mesh.redirect, mesh.validator, mesh.proxy}
        else:
            last.add(mesh.redirect)
    return first, last


def mesh_warnings(metadata: Json, spec: Json, defaults: Defaults) -> Iterator[str]:
    """Yield a warning for each mesh that may keep the pod from Redis, with the annotation that prevents it."""
    init, app = ({each["name"] for each in named(spec, key, "spec.")} for key in ("initContainers", "containers"))
    annotations = mapping(metadata, "annotations", "metadata.")
    marks: dict[str, object] = {}
    for each in (defaults.namespace, metadata):
        marks |= {**mapping(each, "labels", "metadata."), **mapping(each, "annotations", "metadata.")}
    for mesh in MESHES:
        is_there = mesh.proxy in app or bool({mesh.redirect, mesh.validator} & init)
        wanted = next((marks[name] for name in mesh.wanted if name in marks), "false")
        is_native = any(str(name).endswith(mesh.native) and value == "true" for name, value in marks.items())
        if mesh.proxy in init or not (is_there or (wanted not in {"false", "disabled"} and not is_native)):
            continue
        excluded = str(annotations.get(mesh.excluded) or "")
        if missing := [str(port) for port in defaults.redis_ports if not _lists(excluded, port)]:
            value = ",".join([excluded, *missing] if excluded else missing)
            unless = "" if is_there else ", unless it is a native sidecar"
            yield (
                f"Redis may be out of reach before {mesh.proxy} starts and after it ends{unless}: "
                f'add the annotation {mesh.excluded}: "{value}"'
            )


def _lists(ports: str, port: int) -> bool:
    """Return whether a list like `443,6000-7000` has the port."""
    for entry in ports.split(","):
        low, _, high = entry.strip().partition("-")
        if low.isdecimal() and (high or low).isdecimal() and int(low) <= port <= int(high or low):
            return True
    return False
