"""The cost of two calls of each kind, without contention."""

from itertools import cycle
from typing import TYPE_CHECKING, Final

from benchmarks.figures import Line, line
from benchmarks.harness import Place, interleave
from benchmarks.peers import TTL

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from konductor_core import Konductor
    from konductor_core.handles._sync.once import Once

__all__ = ["TITLE", "run"]

TITLE: Final = "Two calls of each kind, one process"

EACH: Final = 50


def run(place: Place) -> list[Line]:
    """Time one pair of calls after the other."""
    rounds = place.options.rounds(60, 15)
    with place.konductor() as k:
        seconds = interleave(_permits(k) | _latches(k, EACH * (rounds + 1)), rounds=rounds, each=EACH)
    return [line(name, [each * 1e6 for each in times], "µs") for name, times in seconds.items()]


def _permits(k: Konductor) -> dict[str, Callable[[], object]]:
    semaphore, lease, mutex, rwmutex = k.semaphore("x"), k.lease("x"), k.mutex("x"), k.rwmutex("x")
    semaphore.define(4, ttl=TTL)
    starts = k.semaphore("starts")
    starts.define(1_000_000, window="1s")
    for each in (lease, mutex, rwmutex):
        each.define(ttl=TTL)
    return {
        "semaphore: acquire+release": lambda: semaphore.acquire(timeout=10).release(),
        "semaphore with a window: 2 starts": lambda: (starts.acquire(timeout=10), starts.acquire(timeout=10)),
        "lease: acquire+release": lambda: lease.acquire(timeout=10).release(),
        "mutex: lock+unlock": lambda: mutex.lock(timeout=10).release(),
        "rwmutex: read+unlock": lambda: rwmutex.read(timeout=10).release(),
        "rwmutex: write+unlock": lambda: rwmutex.write(timeout=10).release(),
    }


def _latches(k: Konductor, number: int) -> dict[str, Callable[[], object]]:
    """Return those; what is done once is there `number` times, because it is done for good."""
    barrier, group, arrivals = k.barrier("x"), k.waitgroup("x"), cycle(("a", "b"))
    barrier.define(expected=2, cyclic=True)
    group.define()
    gate = k.gate("x")
    gate.define()
    gate.open()
    onces, members = _onces(k, number), map("member-{}".format, range(number))

    def arrive() -> None:
        barrier.arrive(next(arrivals))
        barrier.arrive(next(arrivals))

    def count() -> None:
        group.add()
        group.done()

    def name() -> None:
        member = next(members)
        group.add(member)
        group.done(member)

    def pass_through() -> None:
        gate.wait()
        gate.wait()

    return {
        "gate: two waits for an open one": pass_through,
        "once: begin+complete": lambda: next(onces).begin(timeout=10).complete(),
        "waitgroup: add+done": count,
        "waitgroup: add+done by name": name,
        "barrier: two arrivals, with which a cycle opens": arrive,
    }


def _onces(k: Konductor, number: int) -> Iterator[Once]:
    found = [k.once(f"x-{n}") for n in range(number)]
    for each in found:
        each.define(ttl=TTL)
    return iter(found)
