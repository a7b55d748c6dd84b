"""Forty processes race for seven permits while some of them are killed."""

import itertools
import random
import time
from typing import TYPE_CHECKING

import pytest

from tests.races.victims import FOREVER_MS, holder_of, victim_among
from tests.support.checker import LATE_MS, Rules, check_permits
from tests.support.checker_clients import check_beliefs
from tests.support.history import server_ms
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from tests.races.conftest import Lag, Place
    from tests.races.workers import Worker

pytestmark = pytest.mark.extended


RACERS = 40
PERMITS = 7
GRANTS = 25
"""Grants between two kills."""
KILLS = 12
WAITERS_KILLED = 3
"""Of the first victims. Each costs a claim window, in which its grant blocks permits."""


def test_never_more_than_the_permits_live_while_racers_are_killed(place: Place, lag: Lag) -> None:
    semaphore = place.k.semaphore("dock")
    chance = random.Random(7)
    semaphore.define(permits=PERMITS, ttl="500ms", max_bypass="400ms")
    away: dict[str, list[tuple[int, int]]] = {}
    killed: dict[str, float] = {}
    numbers = itertools.count()

    def race() -> Worker:
        number = next(numbers)
        return place.worker_pool.start("compete", name="dock", base=f"racer-{number}", seed=number)

    with place.record("dock") as recorder:
        racing = [race() for _ in range(RACERS)]
        for number in range(KILLS):
            place.worker_pool.await_grants(GRANTS)
            victim = victim_among(racing, chance, holding=number >= WAITERS_KILLED)
            before = server_ms(place.client)
            victim.kill()
            away[holder_of(victim)] = [(before, FOREVER_MS)]
            killed[holder_of(victim)] = time.monotonic()
            racing[racing.index(victim)] = race()
        place.worker_pool.await_grants(GRANTS)
        place.worker_pool.finish()
        with semaphore.acquire(permits=PERMITS, timeout=PATIENCE):
            pass
        events = recorder.complete()

    slow = lag.worst_ms
    assert check_permits(events, Rules(bypass_ms=400, late_ms=LATE_MS + slow, script_ms=2 + slow, away=away)) == []
    assert check_beliefs(place.worker_pool.lines(), PERMITS, killed) == []
    status = semaphore.status()
    assert (status.in_use, status.holders_total, status.waiting) == (0, 0, 0)
    assert sum(event.type == "granted" for event in events) > 150, "they raced"
