"""Processes race for named slots while holders are killed, the list changes, and Redis fails over."""

import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from konductor_core import Konductor, WouldBlock
from tests.races.victims import holder_of, victim_among
from tests.support.checker_clients import check_beliefs
from tests.support.sentinels import SentinelSet
from tests.support.servers import PATIENCE, until

pytestmark = pytest.mark.extended

LISTS = ("abcd", "bcde", "abcde", "eabc")


def test_no_slot_has_two_holders_while_they_are_killed_and_the_list_changes(place):
    semaphore, chance, numbers, killed = place.k.semaphore("dbs"), random.Random(7), itertools.count(), {}
    semaphore.define(slots=[*"abcde"], ttl="500ms")

    def race():
        number = next(numbers)
        return place.worker_pool.start("compete", name="dbs", base=f"racer-{number}", seed=number)

    racing = [race() for _ in range(10)]
    for slots in LISTS:
        place.worker_pool.await_grants(15)
        victim = victim_among(racing, chance, holding=True)
        victim.kill()
        killed[holder_of(victim)] = time.monotonic()
        semaphore.pause("100ms")
        semaphore.define(slots=[*slots], ttl="500ms")
        racing[racing.index(victim)] = race()
    place.worker_pool.finish()

    lines = place.worker_pool.lines()
    held = {line["holder"]: line for line in lines if line["op"] == "held"}
    assert all(len(line["slots"]) == line["permits"] for line in held.values())
    for slot in "abcde":
        users = {holder for holder, line in held.items() if slot in line["slots"]}
        assert users
        assert check_beliefs([line | {"permits": 1} for line in lines if line.get("holder") in users], 1, killed) == []


def test_slots_and_pauses_outlast_a_failover(tmp_path):
    with (
        SentinelSet("valkey", tmp_path) as sentinels,
        Konductor(sentinels.url, namespace="races") as k,
        ThreadPoolExecutor() as pool,
    ):
        sentinels.await_whole()
        dbs = k.semaphore("dbs")
        dbs.define(slots=["a", "b"])
        held = dbs.acquire(holder="first")
        dbs.pause(reason="maintenance")
        waiter = pool.submit(dbs.acquire, holder="second", timeout=2 * PATIENCE)
        until(lambda: dbs.status().waiting, "it waits")
        master = sentinels.master
        with master.client() as client:
            client.set("last", "write")
            assert client.wait(1, 20_000) == 1
        master.kill()
        sentinels.await_other_master(master, timeout=40)
        held.renew()
        with pytest.raises(WouldBlock, match="maintenance"):
            dbs.acquire(timeout=0)
        dbs.resume()
        assert (held.slots, waiter.result().slots) == (("a",), ("b",))
