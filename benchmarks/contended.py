"""Sixteen processes on a semaphore of four permits: throughput, fairness, and who was turned away.

Each permit is held for 0 or 1 ms. Jain's index of fairness is 1 if all processes get equally many permits. The row "no
library" sends Konductor's commands over a bare connection, and so shows the most that a faster library could reach.

Redis takes most of the time, because a contended permit takes three function calls: one queues the request, one grants
the permit, and with the third the waiter confirms the grant. Without the confirmation, a dead waiter would keep the
permit for a whole TTL.
"""

from functools import partial
from time import monotonic, sleep
from typing import TYPE_CHECKING, Final

from benchmarks.bare import bare
from benchmarks.crew import Crew
from benchmarks.figures import Line, at_least, at_most, jain, line, ratios
from benchmarks.harness import NAMESPACE, Place, plain, quiet
from benchmarks.peers import EVAL, FailedToAcquireLock, eval_semaphore
from konductor_core import Konductor

if TYPE_CHECKING:
    from collections.abc import Callable
    from multiprocessing.connection import Connection

__all__ = ["TITLE", "run"]

TITLE: Final = "Sixteen processes, four permits"
PROCESSES: Final = 16
PERMITS: Final = 4
OURS: Final = "Konductor"
BLOCKS: Final = "Konductor in with blocks"
BARE: Final = "the same commands, no library"
PIPELINED: Final = "… queueing and blocking in one write"

# Each returns an operation: True when it held a permit, False when it was turned away.


def _konductor(url: str, hold: float) -> Callable[[], bool]:
    semaphore = Konductor(url, namespace=NAMESPACE).semaphore("x")

    def once() -> bool:
        lease = semaphore.acquire(timeout=60)
        sleep(hold)
        return lease.release() == "released"

    return once


def _blocks(url: str, hold: float) -> Callable[[], bool]:
    permit = Konductor(url, namespace=NAMESPACE).semaphore("x").guard(timeout=60)

    def once() -> bool:
        with permit:
            sleep(hold)
        return True

    return once


def _eval(url: str, hold: float) -> Callable[[], bool]:
    client = plain(url)

    def once() -> bool:
        try:
            with eval_semaphore(client, "semaphore", PERMITS):
                sleep(hold)
        except FailedToAcquireLock:
            return False
        return True

    return once


CONTENDERS: Final[dict[str, Callable[[str, float], Callable[[], bool]]]] = {
    OURS: _konductor,
    BLOCKS: _blocks,
    BARE: bare,
    PIPELINED: partial(bare, pipelined=True),
    EVAL: _eval,
}


def _work(pipe: Connection, make: Callable[[], Callable[[], bool]]) -> None:
    """Get ready, then work from one moment to another: sends how often it worked and how often not."""
    once = make()
    once()
    pipe.send("ready")
    begin, end = pipe.recv()
    held = failed = 0
    with quiet():
        sleep(max(0.0, begin - monotonic()))
        while True:
            done = once()
            if monotonic() >= end:
                break
            held += done
            failed += not done
    pipe.send((held, failed))


def _round(make: Callable[[], Callable[[], bool]], seconds: float) -> tuple[list[int], int]:
    """Return how often each process held a permit, and how often any was turned away."""
    with Crew(PROCESSES, _work, make) as crew:
        crew.hear()
        begin = monotonic() + 0.1
        crew.tell((begin, begin + seconds))
        told = crew.hear()
    return [held for held, _ in told], sum(failed for _, failed in told)


def run(place: Place) -> list[Line]:
    """Let the contenders take turns, with no hold and with holds of a millisecond."""
    with place.konductor() as k:
        k.semaphore("x").define(PERMITS, ttl="60s")
    return [each for hold_ms in (0, 1) for each in _with_hold(place, hold_ms)]


def _with_hold(place: Place, hold_ms: int) -> list[Line]:
    seconds = 3.0 if not place.options.quick else 1.5
    speed: dict[str, list[float]] = {name: [] for name in CONTENDERS}
    fair: dict[str, list[float]] = {name: [] for name in CONTENDERS}
    failed = dict.fromkeys(CONTENDERS, 0)
    for _ in range(place.options.rounds(7, 3)):
        for name, make in CONTENDERS.items():
            counts, failed_waits = _round(partial(make, place.url, hold_ms / 1000), seconds)
            speed[name].append(sum(counts) / seconds)
            fair[name].append(jain(counts))
            failed[name] += failed_waits
    hold = f"holds of {hold_ms} ms"
    return [
        *[line(f"{hold}, {name}: permits", speed[name], "/s") for name in CONTENDERS],
        *[
            each
            for name in (OURS, BLOCKS)
            for each in (
                line(f"{hold}, {name} / {EVAL}: permits", ratios(speed[name], speed[EVAL]), target=at_least(1)),
                line(f"{hold}, {name}: Jain's index of fairness", fair[name], target=at_least(0.99)),
                Line(f"{hold}, {name}: failed acquires", failed[name], target=at_most(0)),
            )
        ],
        *[line(f"{hold}, {name} / {EVAL}: permits", ratios(speed[name], speed[EVAL])) for name in (BARE, PIPELINED)],
        Line(f"{hold}, {EVAL}: failed acquires", failed[EVAL]),
    ]
