"""The requests that the controller makes for unscheduled pods."""

from typing import TYPE_CHECKING, Any

from konductor_core.flows.acquisition import parked
from konductor_core.values.process import Owner
from tests.lua.bench import NAMESPACE, Bench, Request

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.parked import ParkedState
    from konductor_core.flows.acquisition.permits import AcquireRequest

SECOND = 1_000
TTL = 30 * SECOND


class Parked:
    """The request that the controller makes for one pod, whose holder is its name."""

    def __init__(self, bench: Bench, pod: str, several: dict[str, int] | None = None, **more: Any) -> None:
        self.bench = bench
        self.pod = pod
        self.uid = more.pop("uid", f"uid-{pod}")
        wanted = several or {"x": 1}
        objects = tuple(bench.keys(each) for each in wanted)
        options = {"ttl_ms": TTL, "priority": 0, **more}
        holder = options.pop("holder", pod)
        self.request: AcquireRequest = parked.request_for(
            objects, tuple(wanted.values()), holder, pod=pod, uid=self.uid, **options
        )

    def ask(self) -> str:
        return self.bench.k.driver.run(parked.ask(self.request))[0]

    @property
    def standing(self) -> ParkedState:
        (found,) = beat(self)
        return found

    def cancel(self) -> None:
        self.bench.run(self.request.cancel("abandoned"))

    def container(self, several: dict[str, int] | None = None) -> Request:
        """Return the request of the pod's own acquire container, which has the same holder."""
        request = self.bench.ask(self.request.holder, several=several, ttl_ms=TTL, pod=self.pod)
        ask = request.spec
        own = type(ask)(
            ask.objects, ask.permits, ask.holder, ttl_ms=TTL, endless=True, owner=Owner(self.pod, self.uid, "node-1")
        )
        return Request(self.bench, own)


def beat(*pods: Parked) -> list[ParkedState]:
    bench = pods[0].bench
    return bench.k.driver.run(parked.heartbeat(NAMESPACE, [each.request.request for each in pods]))
