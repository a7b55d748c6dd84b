"""Arrivals keep their IDs and have names, and the pods that are known to come are missing until they have."""

import queue
import threading
from typing import TYPE_CHECKING

from konductor_core import Konductor
from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    import pytest

    from tests.lua.bench import Bench
    from tests.support.servers import Server


def expect(bench: Bench, kind: Kind, name: str, **pods: str) -> bool:
    return bench.k.driver.run(pod_arrivals.expect(bench.keys(name, kind), pods))


def test_an_arrival_is_counted_by_its_id_and_shown_by_its_name(bench: Bench) -> None:
    barrier = bench.k.barrier("b")
    barrier.define(expected=3)
    barrier.arrive("uid-1", name="extract-orders")
    assert not barrier.arrive("uid-1", name="another").counted
    barrier.arrive("plain")
    assert {(each.id, each.name, each.shown) for each in barrier.status().arrivals} == {
        ("uid-1", "extract-orders", "extract-orders"),
        ("plain", "", "plain"),
    }
    assert [(each.holder, each.who) for each in barrier.events() if each.type == "arrived"] == [
        ("uid-1", "extract-orders"),
        ("plain", "plain"),
    ]


def test_the_name_of_the_callers_own_arrival_comes_from_its_pod(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KONDUCTOR_ARRIVAL_ID", "uid-7")
    monkeypatch.setenv("KONDUCTOR_ARRIVAL_NAME", "load-3")
    barrier, group = bench.k.barrier("b"), bench.k.waitgroup("g")
    barrier.define(expected=2)
    group.define()
    barrier.arrive()
    barrier.arrive("other")
    group.add("uid-7")
    assert {each.shown for each in barrier.status().arrivals} == {"load-3", "other"}
    assert [each.shown for each in group.status().members] == ["load-3"]


def test_pods_that_are_known_to_come_are_missing_until_they_have(bench: Bench) -> None:
    barrier, group = bench.k.barrier("b"), bench.k.waitgroup("g")
    assert not expect(bench, Kind.BARRIER, "b", one="extract-1")
    barrier.define(expected=3)
    group.define()
    group.add(count=2)
    for kind, name in ((Kind.BARRIER, "b"), (Kind.WAITGROUP, "g")):
        assert expect(bench, kind, name, gone="deleted", one="extract-1")
        assert expect(bench, kind, name, one="extract-1", two="extract-2")
    barrier.arrive("one")
    group.done("two")
    assert [(each.id, each.name) for each in barrier.status().missing] == [("two", "extract-2")]
    assert [each.shown for each in group.status().missing] == ["extract-1"]
    barrier.arrive("three")
    barrier.arrive("four")
    assert barrier.status().missing == ()


def test_a_pod_keeps_its_name_when_a_user_arrives_for_it(bench: Bench) -> None:
    barrier, group = bench.k.barrier("b"), bench.k.waitgroup("g")
    barrier.define(expected=3)
    group.define()
    group.add(count=2)
    for kind, name in ((Kind.BARRIER, "b"), (Kind.WAITGROUP, "g")):
        expect(bench, kind, name, uid10="extract-10", uid1="extract-1")
    barrier.arrive("uid1")
    group.done("uid1")
    assert [each.shown for each in barrier.status().arrivals] == ["extract-1"]
    assert [each.who for each in group.events() if each.type == "finished"] == ["extract-1"]


def test_a_wait_names_the_last_that_are_missing_if_all_are_known(any_server: Server) -> None:
    said: queue.Queue[str] = queue.Queue()
    with Konductor(any_server.url, namespace="etl") as k:
        barrier = k.barrier("b")
        barrier.define(expected=3)
        pods = {"one": "extract-1", "two": "extract-2"}
        assert k.driver.run(pod_arrivals.expect(ObjectKeys("etl", Kind.BARRIER, "b"), pods))
        waiter = threading.Thread(target=lambda: barrier.wait("30s", on_progress=lambda step: said.put(step.text)))
        waiter.start()
        assert said.get(timeout=10) == "0/3 arrived, waiting for 3 more"
        barrier.arrive("zero")
        assert said.get(timeout=10) == "1/3 arrived, waiting for extract-1, extract-2"
        barrier.arrive("one")
        barrier.arrive("two")
        waiter.join(10)


def test_no_name_outlives_its_barrier_or_its_epoch(bench: Bench) -> None:
    barrier = bench.k.barrier("b")
    barrier.define(expected=3)
    barrier.arrive("uid", name="extract")
    expect(bench, Kind.BARRIER, "b", two="extract-2")
    barrier.reset()
    assert barrier.status().missing == ()
    barrier.arrive("uid")
    assert [each.name for each in barrier.status().arrivals] == [""]
    barrier.arrive("other", name="extract")
    barrier.delete()
    assert not [key for key in bench.client.scan_iter("*:barrier:*") if bench.client.ttl(key) == -1]
