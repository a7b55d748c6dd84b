"""Processes race for a mutex, a lease and an RWMutex while some of them are killed; no waiter starves."""

import itertools
import random
import threading
import time
from typing import TYPE_CHECKING

import pytest

from konductor_core.values.amounts import MODE_PERMITS
from tests.races.victims import FOREVER_MS, holder_of, victim_among
from tests.support.checker import LATE_MS, Rules, check_permits
from tests.support.checker_clients import check_beliefs
from tests.support.history import server_ms
from tests.support.servers import until

if TYPE_CHECKING:
    from konductor_core.handles._sync.locks import RWMutex
    from tests.races.conftest import Lag, Place
    from tests.races.workers import Worker

pytestmark = pytest.mark.extended


RACERS = 20
GRANTS = 10
"""Grants between two kills."""
KILLS = 4
ALL = MODE_PERMITS["write"]


CASES = {"mutex": ((1, 1, 1), (0, 0)), "lease": ((1, 1, 1), (0, 5)), "rwmutex": ((1, ALL, ALL), (0, 0))}
"""Which amounts and which priorities are asked for."""


@pytest.mark.parametrize("kind", CASES)
def test_a_lock_is_held_by_one_or_by_readers_alone_while_racers_are_killed(kind: str, place: Place, lag: Lag) -> None:
    (amounts, priorities), total = CASES[kind], ALL if kind == "rwmutex" else 1
    handle, chance = place.k.permits(f"{kind}/dock"), random.Random(11)
    getattr(place.k, kind)("dock").define(ttl="500ms")
    away: dict[str, list[tuple[int, int]]] = {}
    killed: dict[str, float] = {}
    numbers = itertools.count()

    def race() -> Worker:
        number = next(numbers)
        base, ref = f"racer-{number}", f"{kind}/dock"
        options = {"base": base, "seed": number, "amounts": amounts, "priorities": priorities}
        return place.worker_pool.start("compete", name=ref, **options)

    with place.record("dock", kind) as recorder:
        racing = [race() for _ in range(RACERS)]
        for _ in range(KILLS):
            place.worker_pool.await_grants(GRANTS)
            victim = victim_among(racing, chance, holding=True)
            before = server_ms(place.client)
            victim.kill()
            away[holder_of(victim)] = [(before, FOREVER_MS)]
            killed[holder_of(victim)] = time.monotonic()
            racing[racing.index(victim)] = race()
        place.worker_pool.await_grants(GRANTS)
        place.worker_pool.finish()
        handle.take(total, timeout=20).release()
        events = recorder.complete()

    slow = lag.worst_ms
    assert check_permits(events, Rules(late_ms=LATE_MS + slow, script_ms=2 + slow, away=away)) == []
    assert check_beliefs(place.worker_pool.lines(), total, killed) == []
    status = handle.status()
    assert (status.holders_total, status.waiting) == (0, 0)
    assert sum(event.type == "granted" for event in events) > 12, "they raced"


def _stream(rw: RWMutex, mode: str, stop: threading.Event) -> threading.Thread:
    """Start a thread that locks repeatedly. With a second one, the lock is always held or waited for."""

    def go_on() -> None:
        while not stop.is_set():
            with getattr(rw, mode)(ttl="10s", timeout="30s"):
                stop.wait(0.02)

    thread = threading.Thread(target=go_on)
    thread.start()
    return thread


@pytest.mark.parametrize("stream,other", [("read", "write"), ("write", "read")])
def test_a_steady_stream_of_one_side_never_starves_the_other(stream: str, other: str, place: Place) -> None:
    rw, stop = place.k.rwmutex("dock"), threading.Event()
    rw.define()
    with place.record("dock", "rwmutex") as recorder:
        threads = [_stream(rw, stream, stop) for _ in range(5)]
        try:
            until(lambda: rw.status().holders_total > 0, "the stream flows")
            for _ in range(10):
                getattr(rw, other)(ttl="10s", timeout="20s").release()
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        events = recorder.complete()
    assert check_permits(events, Rules(script_ms=200)) == []
    turns = [event.permits for event in events if event.type == "granted"]
    assert turns.count(MODE_PERMITS["write"]) >= 10
    assert turns.count(MODE_PERMITS["read"]) >= 10
