"""Processes race for the keys of a mutex while some of them are killed, and unused keys vanish without a trace."""

import itertools
import random
from typing import TYPE_CHECKING, Any

import pytest

from tests.lua.audit import keys_without_ttl
from tests.races.conftest import NAMESPACE
from tests.races.victims import FOREVER_MS, holder_of, victim_among
from tests.support.checker import LATE_MS, Rules, check_permits
from tests.support.clocks import AgeingClock
from tests.support.history import Event, server_ms, stream_of

if TYPE_CHECKING:
    from tests.races.conftest import Lag, Place
    from tests.races.workers import Worker

pytestmark = pytest.mark.extended


RACERS = 40
KEYS = 200
GRANTS = 50
"""Grants between two kills."""
KILLS = 8


def test_each_key_has_one_holder_while_racers_are_killed_and_then_all_vanish(place: Place, lag: Lag) -> None:
    table, chance = place.k.mutex("table"), random.Random(13)
    table.define(ttl="500ms", keyed=True, key_ttl="2m")
    away: dict[str, list[tuple[int, int]]] = {}
    numbers = itertools.count()

    def race() -> Worker:
        number = next(numbers)
        options = {"name": "table", "keys": KEYS, "base": f"racer-{number}", "seed": number}
        return place.worker_pool.start("compete_for_keys", **options)

    racing = [race() for _ in range(RACERS)]
    for number in range(KILLS):
        place.worker_pool.await_grants(GRANTS)
        victim = victim_among(racing, chance, holding=bool(number % 2))
        before = server_ms(place.client)
        victim.kill()
        away[holder_of(victim)] = [(before, FOREVER_MS)]
        racing[racing.index(victim)] = race()
    place.worker_pool.await_grants(GRANTS)
    place.worker_pool.finish()

    slow, grants = lag.worst_ms, 0
    for key in range(KEYS):
        entries: Any = place.client.xrange(stream_of(NAMESPACE, "mutex", f"table/key-{key}"))
        events = [Event.of(*entry) for entry in entries]
        assert check_permits(events, Rules(late_ms=LATE_MS + slow, script_ms=2 + slow, away=away)) == []
        grants += sum(event.type == "granted" for event in events)
    assert grants > KEYS / 2, "they raced"

    assert not [each for each in keys_without_ttl(place.client) if "/key-" in str(each)]
    AgeingClock(place.client).advance(4 * 60_000)
    assert not list(place.client.scan_iter("*/key-*")), "all keys have vanished"
    table.delete()
    assert not keys_without_ttl(place.client)
