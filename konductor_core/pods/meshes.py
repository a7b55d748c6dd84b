"""Service meshes: their names, and the position of their init containers.

A mesh redirects a pod's connections to a proxy in the pod. A proxy that is a native sidecar runs before and after all
containers that need it. A proxy that is an ordinary container starts after all init containers, and redirected
connections are refused until then. Konductor's init containers therefore run before the one that starts the
redirection. A CNI plugin redirects from the start of the pod: then the port of Redis must be excluded.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final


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
