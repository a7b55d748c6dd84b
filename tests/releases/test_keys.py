"""The keys that last, in the data of earlier releases and beside the clients of the previous one."""

import pytest

from konductor_core.flows.acquisition import binding
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import DAY, HOUR
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.releases.choosing import stored_by
from tests.releases.programs import k, old
from tests.support.clocks import AgeingClock
from tools.releases import ELEVENTH, FIRST, releases, since

__all__ = ["k", "old"]

pytestmark = pytest.mark.extended

FINISH = "k.once('x', key='monday').run(lambda: 'ran')"


def let_a_year_pass(server):
    with server.client() as client:
        AgeingClock(client).advance(365 * DAY)


@stored_by([release for release in releases() if release != FIRST and release not in since(ELEVENTH)])
def test_a_stored_default_looks_written_until_the_object_is_defined_again(old, k, server):
    old("k.once('x').define(keyed=True)")
    assert old(FINISH) == "ran"
    assert k.once("x").status().spec.key_ttl_ms is not None
    assert k.once("x").define(keyed=True).action == "updated"
    let_a_year_pass(server)
    assert k.once("x", key="monday").status().phase == "Done"


def test_a_key_that_the_previous_release_has_used_lasts_once_it_is_read(old, k, server):
    k.once("x").define(keyed=True, owner="cr/1")
    assert old("k.once('x').define(keyed=True).action") == "unchanged"
    for result in ("ran", "None"):
        assert old(FINISH) == result
        assert [key.key for key in k.once("x").keys().statuses] == ["monday"]  # as the controller does
        let_a_year_pass(server)
    assert k.once("x", key="monday").status().phase == "Done"


def test_a_key_ttl_that_the_previous_release_writes_counts_as_written(old, k):
    k.once("x").define(keyed=True)
    old("k.once('x').define(keyed=True, key_ttl='2h')")
    assert k.once("x").status().spec.key_ttl_ms == 2 * HOUR


def test_a_key_that_the_previous_release_holds_outlasts_a_key_ttl_that_is_written_later(old, k, server):
    k.mutex("x").define(keyed=True, on_conflict="KeepNewest")
    k.mutex("x", key="a").lock().release()
    old("k.mutex('x', key='a').lock(ttl='9000h')")
    k.mutex("x").define(keyed=True, on_conflict="KeepNewest", key_ttl="1m")
    let_a_year_pass(server)
    assert k.mutex("x", key="a").status().phase == "Locked"


def bind_key(k):
    """Let a script in a pod hold `mutex/x/a`, of a custom resource."""
    pod, keys = Owner("load", "uid-load", "node", installation="blue"), ObjectKeys("etl", Kind.MUTEX, "x", "a")
    request = AcquireRequest((keys,), (1,), "script", owner=pod)
    k.mutex("x").define(keyed=True, owner="cr/1")
    k.driver.call(request.call("try"))
    assert k.driver.run(binding.bind([keys], "script", pod, 30_000))


def test_a_bound_key_outlasts_the_calls_of_the_previous_release_between_deletion_and_successor(old, k, server):
    bind_key(k)
    k.mutex("x").delete("cr/1")
    assert old("k.mutex('x', key='a').status().phase") == "Locked"
    k.mutex("x").define(keyed=True, owner="cr/2")
    let_a_year_pass(server)
    assert old("k.mutex('x', key='a').status().phase") == "Locked"
    assert old("k.mutex('x', key='a').force_release('script')") == "released"
    assert k.mutex("x", key="a").lock(timeout=0)


def test_a_successor_of_the_previous_release_keeps_a_bound_key(old, k, server):
    bind_key(k)
    k.mutex("x").delete("cr/1")
    assert old("k.mutex('x').define(keyed=True, owner='cr/2').action") == "created"
    let_a_year_pass(server)
    assert [key.phase for key in k.mutex("x").keys().statuses] == ["Locked"]


def test_a_successor_takes_over_a_bound_key_that_the_previous_release_has_deleted(old, k):
    bind_key(k)
    assert old("k.mutex('x').delete('cr/1')") == "True"
    k.mutex("x").define(keyed=True, owner="cr/2")
    assert k.mutex("x", key="a").status().phase == "Locked"
