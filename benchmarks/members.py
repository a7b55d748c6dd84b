"""Redis' time for members that join one lease and leave it again, for 100 members and for 1,000."""

from typing import TYPE_CHECKING, Any, Final, cast

from benchmarks.figures import Line, at_most, line, ratios
from benchmarks.harness import NAMESPACE
from konductor_core.flows.acquisition.permits import AcquireRequest, release_call
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Callable

    import redis

    from benchmarks.harness import Place
    from konductor_core.flows.protocol.steps import Call

__all__ = ["TITLE", "run"]

TITLE: Final = "Members of one lease"
FEW, MANY = 100, 1_000
MUTEX: Final = ObjectKeys(NAMESPACE, Kind.MUTEX, "shared")

MEMBERS: Final[dict[str, Callable[[int], tuple[Owner, str]]]] = {
    "pods": lambda number: (Owner(f"pod-{number}", f"uid-{number}", "node"), ""),
    "clients": lambda number: (Owner(), f"client-{number}/0"),
    "threads": lambda number: (Owner(), f"client/{number}"),
}
"""The pod and the client of each member."""


def run(place: Place) -> list[Line]:
    """Let all members join, and then leave in the same or in the opposite order."""
    lines = []
    with place.konductor() as k, place.client() as client:
        k.mutex(MUTEX.name).define(ttl="1h")
        for kind in MEMBERS:
            for order, step in (("oldest", 1), ("newest", -1)):
                times: dict[int, list[float]] = {FEW: [], MANY: []}
                for _ in range(place.options.rounds(9, 3)):
                    for count, samples in times.items():
                        samples.append(_milliseconds(client, kind, count, step))
                what = f"{kind}, the {order} leaves first"
                lines += [line(f"{count:,} {what}", samples, "ms") for count, samples in times.items()]
                lines.append(line(f"{MANY:,} / {FEW} {what}", ratios(times[MANY], times[FEW]), target=at_most(12)))
    return lines


def _milliseconds(client: redis.Redis, kind: str, count: int, step: int) -> float:
    """Return the time that Redis spends in its functions."""

    def send(call: Call) -> Any:  # noqa: ANN401 - the reply
        return client.execute_command("FCALL", call.function, 1, call.key, *call.args)  # type: ignore[no-untyped-call]

    members = map(MEMBERS[kind], range(count))
    requests = [AcquireRequest((MUTEX,), (1,), "all", owner=owner, client=name) for owner, name in members]
    client.config_resetstat()
    for request in requests:
        request.succeed("")
    (token,) = {int(send(request.call("try"))[2]) for request in requests}
    for request in requests[::step]:
        send(release_call(MUTEX, "all", token, member=request.member))
    return float(cast("Any", client.info("commandstats"))["cmdstat_fcall"]["usec"]) / 1000
