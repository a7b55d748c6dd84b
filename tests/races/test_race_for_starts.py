"""Forty processes start as often as a semaphore with a window allows, while some are killed and replies are lost.

`KONDUCTOR_STARTS=100000` makes it a long race.
"""

import os
import random
from collections import deque
from typing import TYPE_CHECKING

import pytest

from tests.support.proxy import Proxy
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.races.conftest import Place
    from tests.support.history import Event

pytestmark = pytest.mark.extended


RACERS = 40
STARTS = int(os.environ.get("KONDUCTOR_STARTS", "800"))
PERMITS = max(100, STARTS // 100)
WINDOW_MS = 500
KILLS = 8


def fullest(events: list[Event], started: set[int]) -> int:
    """Return the most permits that were granted within any window, without those whose requests never started.

    A token is the server's time in microseconds. That of the event may be some milliseconds later.
    """
    returned = {event.holder for event in events if event.type == "returned"}
    window: deque[tuple[int, int]] = deque()
    worst = total = 0
    for event in events:
        if event.type != "granted" or (event.holder in returned and event.token not in started):
            continue
        at_ms, permits = (event.token or 0) // 1000, event.permits or 0
        window.append((at_ms, permits))
        total += permits
        while window[0][0] <= at_ms - WINDOW_MS:
            total -= window.popleft()[1]
        worst = max(worst, total)
    return worst


@pytest.mark.timeout(120 + STARTS // 100)
def test_never_more_start_in_any_window_while_processes_die_and_replies_are_lost(place: Place) -> None:
    place.k.semaphore("api").define(PERMITS, window=f"{WINDOW_MS}ms")
    with place.record("api") as recorder, Proxy(place.server) as proxy:
        proxy.storm(random.Random(5), cut=0.01, delay=0.02)

        def race(number: int) -> None:
            url = proxy.url if number % 2 else place.server.url
            count = STARTS // RACERS
            place.worker_pool.start(
                "start_often", url=url, name="api", base=f"racer-{number}", seed=number, count=count
            )

        for number in range(RACERS):
            race(number)
        for number in range(KILLS):
            until(lambda: len(recorder.events()) > STARTS * (number + 1) // 12, "they start", timeout=60)  # noqa: B023
            place.worker_pool.workers[number].kill()
            race(RACERS + number)
        for racer in place.worker_pool.workers:
            assert racer.over.wait(60 + STARTS // 100), "a racer never came to its end"
        events = recorder.complete()
    started = {line["token"] for racer in place.worker_pool.workers for line in racer.lines if line["op"] == "began"}
    granted = {event.token for event in events if event.type == "granted"}
    assert started <= granted, "every start was granted"
    assert len(started) >= STARTS * (RACERS - KILLS) // RACERS
    assert PERMITS * 0.8 < fullest(events, started) <= PERMITS
