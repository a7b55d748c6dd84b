"""Explanations in a shared namespace: guests, the cap of each namespace, and the view from a guest's namespace."""

from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.errors import NotFound
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.live.overview import overview
from konductor_core.explain.past.history import history
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.models import NamespaceUse, SemaphoreSpec
from konductor_core.values.guests import split_guest
from konductor_core.values.identity import Kind
from tests.support.snapshots import barrier, commands, lease, lines, permits, told, waiter

if TYPE_CHECKING:
    from konductor_core.explain.live.explanation import Explanation


def shared(kind: Kind, name: str, holders: str, waiters: str = "", **more: Any) -> Any:
    """Return an object with holders and waiters such as `@a/x` or `@a/x*2`, each in the pod of its name."""

    def parsed(text: str) -> list[tuple[str, int, dict[str, Any]]]:
        words = [word.partition("*") for word in text.split()]
        places = [split_guest(holder) for holder, _, _ in words]
        return [
            (holder, int(amount or 1), {"namespace": namespace, "pod": pod.partition("/")[0]})
            for (holder, _, amount), (namespace, pod) in zip(words, places, strict=True)
        ]

    held = tuple(lease(holder, amount, **place) for holder, amount, place in parsed(holders))
    queue = tuple(
        waiter(holder, position, amount, request=f"{holder} {name}", **place)
        for position, (holder, amount, place) in enumerate(parsed(waiters), 1)
    )
    used = Counter(each.namespace or "etl" for each in held for _ in range(each.permits))
    waiting = Counter(each.namespace or "etl" for each in queue)
    rows = tuple(NamespaceUse(namespace=each, in_use=used[each], waiting=waiting[each]) for each in used | waiting)
    return permits(kind, name, held, queue, namespaces=rows, **more)


def db(holders: str, waiters: str = "", limit: int = 4, **spec: Any) -> Any:
    return shared(Kind.SEMAPHORE, "db", holders, waiters, spec=SemaphoreSpec(limit, max_per_namespace=2, **spec))


def lock(name: str, holder: str, waiters: str = "") -> Any:
    return shared(Kind.MUTEX, name, holder, waiters)


def about(found: Explanation, *types: str) -> list[str]:
    return [link.holder for link in found.chain if link.type in types]


# ----------------------------------------------------------------------------- actors


@pytest.mark.parametrize("other", ["@b/x", "x", "@a/y"])
def test_pods_of_one_name_or_of_one_namespace_are_two_actors(other: str) -> None:
    assert told("@a/x", lock("m", "@a/z", "@a/x"), lock("n", other, "@a/z")).deadlock is None


def test_two_holders_in_one_pod_of_a_guest_are_one_actor() -> None:
    found = told("@a/x", lock("m", "@a/z", "@a/x/1"), lock("n", "@a/x/2", "@a/z"))
    assert "which @a/x holds" in found.deadlock_text


def test_commands_within_holders_of_one_name_in_two_namespaces_are_two_actors() -> None:
    inner = permits(Kind.MUTEX, "m", (lease("z"),), (waiter("@a/inner", namespace="a", within="x"),))
    assert told("z", inner, lock("n", "x", "z")).deadlock is None
    assert told("z", inner, lock("n", "@a/x", "z")).deadlock is not None


def test_a_guest_is_not_taken_for_an_arrival_that_the_host_misses() -> None:
    found = told("x", barrier("b", 2, ("x",), ("x",)), lock("m", "x", "@a/y"))
    assert found.deadlock is None
    assert "@a/y" not in "".join(lines(found))


@pytest.mark.parametrize("name", ["load-x7k2p", "pod/load-x7k2p", "a/load-x7k2p", "@a/load-x7k2p", "a/load", "load"])
def test_a_guest_is_found_with_and_without_its_namespace(name: str) -> None:
    assert about(told(name, lock("m", "z", "@a/load-x7k2p/0123456789")), "wait") == ["@a/load-x7k2p/0123456789"]


def test_a_bare_name_is_the_hosts_own_pod_or_else_that_of_all_guests() -> None:
    assert about(told("x", lock("m", "z", "@a/x @b/x")), "wait") == ["@a/x", "@b/x"]
    assert about(told("x", lock("m", "z", "x @a/x")), "wait") == ["x"]
    assert about(told("a/x", lock("m", "z", "@a/x @b/x")), "wait") == ["@a/x"]
    with pytest.raises(NotFound):
        told("b/x", lock("m", "z", "@a/x"))


def test_hints_name_the_namespace_of_a_guests_pod() -> None:
    pod = "shop-7d9c5b8f64-x7k2p"
    held = permits(Kind.MUTEX, "m", (lease("@a/h", ends_in=None, pod=pod, uid="u", namespace="a"),), (waiter("w"),))
    found = told("w", held, notes=WaitNotes(obstacles=(Obstacle(pod, "of the host"),)))
    assert f"@a/h (pod {pod} of namespace a) has held" in lines(found)[1]
    assert "of the host" not in "".join(lines(found))
    assert found.remedies[1].command == f"kubectl -n a delete pod {pod}"
    assert "deployment/shop starts a pod" in found.remedies[1].risk
    found = told("w", held, notes=WaitNotes(obstacles=(Obstacle(f"@a/{pod}", "no image"),)))
    assert commands(found) == [f"kubectl -n a {verb} pod {pod}" for verb in ("describe", "delete")]


def test_the_past_has_a_row_for_the_pod_of_each_namespace() -> None:
    past = history({}, WaitGraph(NamespaceSnapshot("etl", (db("@a/x/0123456789 @b/x x"),))))
    assert {each.actor for each in past.activities} == {"@a/x", "@b/x", "x"}


# ---------------------------------------------------------------------------- the cap


def test_a_waiter_at_the_cap_waits_for_its_own_namespace() -> None:
    found = told("@a/w", db("@b/x @a/x @a/y", "@a/w"))
    assert lines(found)[0] == (
        "@a/w has waited for semaphore/db for 3s: it wants 1 permit, 1 of 4 is free; namespace a is at its cap, with "
        "2 of 2 permits held by @a/x and @a/y; it is number 1 of 1 in the queue, and other namespaces pass it"
    )
    assert about(found, "holder") == ["@a/x", "@a/y"]
    assert commands(found)[2:4] == [f"koncli semaphore force-release db @a/{name}" for name in "xy"]
    assert "--permits 4 " in commands(found)[4]
    assert commands(found)[4].endswith("--max-per-namespace 3")


def test_the_cap_counts_for_the_host_and_for_starts() -> None:
    assert "namespace etl is at its cap" in told("w", db("x y", "w")).summary
    started = replace(db("@a/x @a/y", "@a/w", window_ms=60_000), holders=(), holders_total=0)
    assert "namespace a is at its cap, with 2 of 2 permits started;" in told("@a/w", started).summary


def test_a_waiter_at_the_cap_stands_before_its_own_namespace_only() -> None:
    full = db("@a/x @b/x @c/x @c/y", "@a/large*2 @a/small @b/w @d/w")
    assert "has too little left of its cap" in told("@a/large", full).summary
    assert about(told("@a/small", full), "ahead") == ["@a/large"]
    assert about(told("@b/w", full), "ahead") == []
    assert told("@b/w", full).summary.endswith("it is next")
    assert about(told("@d/w", full), "ahead") == ["@b/w"]


def test_a_deadlock_at_the_cap_is_found_although_permits_are_free() -> None:
    snapshot = db("@a/x @a/y @b/x", "@a/w @b/w*2"), lock("m", "@a/w", "@a/x @a/y")
    found = told("@a/w", *snapshot)
    assert found.deadlock is not None
    assert found.deadlock.certain
    assert "which @a/x holds (namespace a is at its cap)" in found.deadlock_text
    assert any(each.endswith("--max-per-namespace 3") for each in commands(found))
    assert told("@b/w", *snapshot).deadlock is None


def test_one_holder_that_proceeds_frees_the_cap() -> None:
    assert told("@a/w", db("@a/x @a/y", "@a/w"), lock("m", "@a/w", "@a/x")).deadlock is None


def test_more_permits_keep_the_cap() -> None:
    found = told("@b/w", db("@a/x", "@b/w", limit=1), lock("m", "@b/w", "@a/x"))
    assert any("--permits 2 " in each and each.endswith("--max-per-namespace 2") for each in commands(found))


def test_use_and_waits_are_shown_by_namespace() -> None:
    capped = db("@a/x @a/y @b/x", "@a/w")
    rows = [{"namespace": "a", "inUse": 2, "waiting": 1}, {"namespace": "b", "inUse": 1, "waiting": 0}]
    text = "in use by namespace: a 2 of 2 (1 waiting), b 1 of 2"
    for name in ("semaphore/db", "@a/w"):
        assert f"  {text}" in lines(told(name, capped))
        usage = {"object": "semaphore/db", "namespace": "etl", "maxPerNamespace": 2, "namespaces": rows}
        assert told(name, capped).to_dict()["usage"] == [usage]
    stuck = overview(NamespaceSnapshot("etl", (capped,))).to_dict()["stuck"][0]
    assert stuck["text"].endswith(text)
    assert stuck["namespaces"] == rows
    assert "usage" not in told("x", permits(Kind.MUTEX, "m", (lease("x"),))).to_dict()
