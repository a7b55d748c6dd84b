"""`koncli ui` as a process, and requests that wait without a process of their own."""

from dataclasses import dataclass
from typing import TYPE_CHECKING
from urllib.parse import parse_qs, urlsplit

from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.flows.opening.latches import waiter_name
from konductor_core.flows.protocol.steps import Call
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.amounts import leased_object
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner, new_request_id

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core import Konductor
    from tests.cli.running import Cli, Running

__all__ = ["Served", "crowd", "deadlock", "hold", "listen", "queue", "serve"]


@dataclass(frozen=True, slots=True)
class Served:
    """A running `koncli ui`. `address` is the one that it has printed, with the secret."""

    process: Running
    address: str

    @property
    def origin(self) -> str:
        parts = urlsplit(self.address)
        return f"{parts.scheme}://{parts.netloc}"

    @property
    def secret(self) -> str:
        return parse_qs(urlsplit(self.address).query)["secret"][0]

    def page(self, path: str) -> str:
        """Return the address of a page with the secret, as koncli would open it."""
        return f"{self.origin}{path}{'&' if '?' in path else '?'}secret={self.secret}"


def serve(cli: Cli, *, port: int = 0, under: Sequence[str] = (), **env: str) -> Served:
    """Start `koncli ui`, `under` another program if one is given, and wait until it has printed its address."""
    process = cli.start("ui", "--no-browser", f"--port={port}", under=under, cold=True, **env)
    return Served(process, process.said("http://"))


def queue(k: Konductor, ref: str, *holders: str, permits: int = 1, pod: str = "") -> list[AcquireRequest]:
    """Queue a request for each holder. It waits as long as one whose process is busy: a minute."""
    kind, name, key = leased_object(ref)
    keys = ObjectKeys(k.namespace, kind, name, key)
    requests = [AcquireRequest((keys,), (permits,), holder, ttl_ms=600_000, owner=Owner(pod)) for holder in holders]
    for request in requests:
        k.driver.call(request.call("wait"))
    return requests


def hold(k: Konductor, ref: str, *pods: str) -> None:
    """Let each pod hold a permit, as one on a node does."""
    kind, name, key = leased_object(ref)
    keys = ObjectKeys(k.namespace, kind, name, key)
    for number, pod in enumerate(pods, 1):
        owner = Owner(pod, f"uid-{pod}", f"node-{number}")
        k.driver.call(AcquireRequest((keys,), (1,), pod, ttl_ms=1_800_000, owner=owner).call("try"))


def listen(k: Konductor, name: str, *holders: str, kind: Kind = Kind.BARRIER) -> None:
    """Let each holder wait at a barrier, gate or wait group, for as long as one whose process is busy: a minute."""
    keys = ObjectKeys(k.namespace, kind, *name.split("/"))
    for holder in holders:
        own_arguments = {Kind.BARRIER: (holder, 0, ""), Kind.GATE: (), Kind.WAITGROUP: (0, 0)}[kind]
        arguments = (new_request_id(), *own_arguments, waiter_name(holder, ""))
        k.driver.call(Call(FUNCTIONS[f"{kind.key}_wait"], keys.meta, arguments))


def crowd(k: Konductor, objects: int = 2_000, waiters: int = 500) -> None:
    """Fill a namespace with mutexes. For each tenth one, requests wait."""
    for number in range(objects):
        k.mutex(f"m{number:04}").define(ttl="1h", labels={"team": f"t{number % 7}"})
    awaited = range(0, objects, 10)
    for number in awaited:
        k.mutex(f"m{number:04}").lock(holder=f"worker-{number}", timeout=0)
    for number in range(waiters):
        queue(k, f"mutex/m{awaited[number % len(awaited)]:04}", f"waiter-{number}")


def deadlock(k: Konductor, first: str = "merge-orders", second: str = "merge-customers") -> None:
    """Let two holders each lock a mutex, and wait for that of the other."""
    for name, holder in (("orders", first), ("customers", second)):
        k.mutex(name).define(ttl="1h")
        k.mutex(name).lock(holder=holder, timeout=0)
    queue(k, "mutex/customers", first)
    queue(k, "mutex/orders", second)


def expect(actual):
    """Return Playwright's assertions, for modules that also have tests of the quick tier, which does not install it."""
    from playwright import sync_api

    return sync_api.expect(actual)
