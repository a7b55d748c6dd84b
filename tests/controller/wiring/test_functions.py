"""Which versions of the Redis Functions are loaded again and which are removed, on two masters."""

import pytest

from konductor_core.controller.datastore import functions
from konductor_core.controller.datastore.functions import INTERVAL, RESERVE, UNUSED_FOR
from konductor_core.pods.annotations import CONNECTION_SECRET
from konductor_core.storage.functions import LAST_USED
from konductor_core.storage.library import NAME
from konductor_core.values.durations import DAY, rfc3339
from tests.controller.wiring.world import START

pytestmark = pytest.mark.skipping_loop

NOW = START * 1000
LONG_AGO = NOW - UNUSED_FOR - DAY
OWN = {NAME, RESERVE}


class Masters(list):
    """Stands for `RedisServers`. Each master has the names of its libraries, with the time of their last call."""

    async def run(self, *words, **_):
        return {number: answer(libraries, words) for number, libraries in enumerate(self)}

    def names(self):
        return [set(libraries) for libraries in self]


def answer(libraries, words):
    match words:
        case "FUNCTION", "LIST", "LIBRARYNAME", pattern, *_:
            names = [name for name in libraries if pattern in {name, "konductor_*"}]
            return [{"library_name": name, "library_code": f"#!lua name={name}\n"} for name in names]
        case "FUNCTION", "LOAD", text:
            return libraries.update({text.partition("\n")[0].removeprefix("#!lua name="): NOW})
        case "FUNCTION", "DELETE", name:
            return libraries.pop(name)
        case "FCALL", function, "0":
            return libraries[function.removesuffix(LAST_USED)]
    raise AssertionError(words)


async def start(world, monkeypatch, *others):
    """Let the loader check once on masters that have these other versions. Nothing has called its own for long."""
    masters = Masters(dict.fromkeys(OWN, LONG_AGO) | libraries for libraries in others)
    monkeypatch.setattr(functions, "RedisServers", lambda *_: masters)
    world.store.driver = None
    world.start(functions.FunctionLoader(None, world.store, world.cache, lambda _: None))
    await world.wait(INTERVAL / 2)
    return masters


async def test_every_version_is_loaded_again_on_the_one_master_that_has_lost_it(world, monkeypatch):
    masters = await start(world, monkeypatch, {}, {"a": NOW, "b": NOW})
    assert masters.names() == [{*OWN, "a", "b"}] * 2
    masters[1].clear()
    await world.wait(INTERVAL)
    assert masters.names() == [{*OWN, "a", "b"}] * 2


async def test_each_other_version_that_no_master_has_run_for_a_month_is_removed_for_good(world, monkeypatch):
    world.cache.synced = True
    unused = dict.fromkeys("abc", LONG_AGO)
    masters = await start(world, monkeypatch, unused, unused | {"b": NOW})
    assert masters.names() == [{*OWN, "b"}] * 2
    await world.wait(INTERVAL)
    assert masters.names() == [{*OWN, "b"}] * 2


async def test_a_version_stays_until_the_pods_are_listed_and_none_of_its_time_runs(world, monkeypatch):
    masters = await start(world, monkeypatch, {"a": LONG_AGO})
    url = {"name": "KONDUCTOR_REDIS_URL", "valueFrom": {"secretKeyRef": {"name": CONNECTION_SECRET}}}
    connected = {"spec": {"containers": [{"name": "app", "env": [url]}]}}
    world.add_pod("new", connected)
    world.add_pod("old", connected, {"metadata": {"creationTimestamp": rfc3339(LONG_AGO - DAY)}})
    world.cache.synced = True
    await world.wait(INTERVAL)
    assert masters.names() == [{*OWN, "a"}]
    world.end_pod("old")
    await world.wait(INTERVAL)
    assert masters.names() == [OWN]
