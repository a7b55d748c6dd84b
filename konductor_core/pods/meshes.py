"""Describes the service meshes that Konductor knows, and where their init containers must run. Does no I/O.

A mesh redirects a pod's connections to a proxy in the pod, and Konductor's containers need a connection to Redis.

- A proxy that is a native sidecar runs before and after all containers that need it, so it comes first.
- A proxy that is an ordinary container starts after all init containers, and redirected connections are refused until
  then. Konductor's init containers therefore run before the init container that starts the redirection.
- A CNI plugin redirects from the start of the pod. The port of Redis must then be excluded from the redirection.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Collection


@dataclass(frozen=True, slots=True)
class Mesh:
    """The names that one service mesh uses in pods."""

    proxy: str
    """The container of the proxy."""
    redirect: str
    """The init container that starts the redirection."""
    validator: str
    """The init container that checks the redirection of a CNI plugin."""
    excluded: str
    """The annotation that lists the ports which are not redirected."""
    wanted: tuple[str, ...]
    """The annotations and labels that turn the proxy on or off. The first that the pod or its namespace has decides."""
    native: str = "/"
    """The end of the annotation that makes the proxy a native sidecar. The default matches no annotation."""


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


PROXIES: Final = frozenset(name for mesh in MESHES for name in (mesh.proxy, mesh.redirect, mesh.validator) if name)
"""The names of all containers that meshes add."""


def mesh_positions(init_containers: Collection[str]) -> tuple[set[str], set[str]]:
    """Return the init containers of meshes that must run before Konductor's, and those that must run afterwards."""
    first: set[str] = set()
    last: set[str] = set()
    for mesh in MESHES:
        if mesh.proxy in init_containers:  # the proxy is a native sidecar
            first |= {mesh.redirect, mesh.validator, mesh.proxy}
        else:
            last.add(mesh.redirect)
    return first, last
