"""Waiters that were killed while they queued: the delay that they cause, and the grants that are left in a storm."""

import random
from time import monotonic, sleep
from typing import TYPE_CHECKING, Final

from benchmarks.crew import Crew
from benchmarks.figures import Line, at_least, at_most, line, ratios
from benchmarks.harness import NAMESPACE, Place, settle
from konductor_core import Konductor

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

__all__ = ["TITLE", "run"]

TITLE: Final = "Killed waiters"
DEAD: Final = {0: None, 1: 0.2, 10: 0.5, 30: 1.0}
"""Numbers of killed waiters ahead of a living one, and the seconds that they may cost it."""
PROCESSES: Final = 40
PERMITS: Final = 7
HOLD_S: Final = 0.03
TTL_S: Final = 1
"""The TTL of the storm: a killed holder costs its permit for as long."""
KILL_EVERY_S: Final = 0.15


def _wait_once(pipe: Connection, url: str, name: str) -> None:
    """Wait for the permit; send the moment of the grant."""
    with Konductor(url, namespace=NAMESPACE) as k:
        k.semaphore(name).acquire()
        pipe.send(monotonic())
        pipe.recv()  # never: it is killed


def _delay(place: Place, k: Konductor, dead: int, number: int) -> float:
    """Return the seconds from a release until the living waiter behind `dead` killed ones holds the permit."""
    name = f"behind-{dead}-{number}"
    semaphore = k.semaphore(name)
    semaphore.define(1)
    lease = semaphore.acquire()
    with Crew(dead, _wait_once, place.url, name) as victims:
        settle(lambda: semaphore.status().waiting == dead)
        with Crew(1, _wait_once, place.url, name) as living:
            settle(lambda: semaphore.status().waiting == dead + 1)
            victims.kill()
            sleep(0.2)
            began = monotonic()
            lease.release()
            return float(living.hear()[0]) - began


def _hold_for_ever(_: Connection, url: str) -> None:
    """Acquire, hold for a moment, release, until killed."""
    semaphore = Konductor(url, namespace=NAMESPACE).semaphore("storm")
    while True:
        lease = semaphore.acquire(ttl=TTL_S)
        sleep(HOLD_S)
        lease.release()


def _storm(place: Place, k: Konductor, seconds: float, *, killing: bool) -> float:
    """Return the grants per second of forty processes. With `killing`, one is killed and replaced again and again."""
    semaphore, chance = k.semaphore("storm"), random.Random(1)
    semaphore.define(PERMITS)
    semaphore.reset()
    with Crew(PROCESSES, _hold_for_ever, place.url) as crew:
        settle(lambda: semaphore.status().counters["grants"] > PROCESSES)
        before, began = semaphore.status().counters["grants"], monotonic()
        while (now := monotonic()) < began + seconds:
            if killing:
                crew.replace(chance.randrange(PROCESSES))
            sleep(max(0.0, now + KILL_EVERY_S - monotonic()))
        return (semaphore.status().counters["grants"] - before) / (monotonic() - began)


def run(place: Place) -> list[Line]:
    """Measure the delay behind killed waiters, and the throughput while processes are killed."""
    lines = []
    with place.konductor() as k:
        for dead, bound in DEAD.items():
            times = [_delay(place, k, dead, number) for number in range(place.options.rounds(5, 1))]
            what = f"from a release to a living waiter behind {dead} killed ones"
            lines.append(line(what, times, "s", None if bound is None else at_most(bound)))
        seconds = 12.0 if not place.options.quick else 5.0
        calm, storm = [], []
        for _ in range(place.options.rounds(3, 1)):
            calm.append(_storm(place, k, seconds, killing=False))
            storm.append(_storm(place, k, seconds, killing=True))
    what = f"{PROCESSES} processes, {PERMITS} permits"
    lines.append(line(f"{what}: grants", calm, "/s"))
    lines.append(line(f"{what}, one killed every {KILL_EVERY_S:g} s: grants", storm, "/s", at_least(100)))
    lines.append(line("… as a share of those without", ratios(storm, calm)))
    return lines
