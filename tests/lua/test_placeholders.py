"""Placeholders keep the permits of running pods whose own leases could not be restored."""

from typing import TYPE_CHECKING

import pytest

from konductor_core import WouldBlock
from konductor_core.errors import KonductorError
from konductor_core.flows.maintenance.restore import add_placeholders
from tests.lua.bench import UID

if TYPE_CHECKING:
    from tests.lua.bench import Bench


def placeholder(bench: Bench, name: str, **fields):
    names = {"object": bench.keys().id, "holder": f"{name}/placeholder", "names": f"\n{name}", "pod": name}
    return {**names, "uid": f"uid-{name}", "permits": 1, "grace": 2_000, **fields}


def add(bench: Bench, *placeholders) -> int:
    return bench.k.driver.run(add_placeholders(bench.keys(), list(placeholders)))


def test_only_pods_without_a_lease_get_one_also_if_it_does_not_fit_and_a_retry_adds_none(bench: Bench) -> None:
    bench.semaphore(2)
    bench.ask("a", 1, pod="a").attempt()
    placeholders = placeholder(bench, "a", uid=UID), placeholder(bench, "b", permits=2), placeholder(bench, "c")
    assert [add(bench, *placeholders) for _ in range(2)] == [2, 0]
    assert bench.holders() == {"a": 1, "b/placeholder": 2, "c/placeholder": 1}


def test_no_slot_is_granted_until_the_last_placeholder_has_ended(bench: Bench) -> None:
    semaphore = bench.k.semaphore("x")
    semaphore.define(slots=["one", "two", "three"])
    add(bench, placeholder(bench, "a"), placeholder(bench, "b"))
    for name in "ab":
        with pytest.raises(WouldBlock):
            semaphore.acquire(timeout=0)
        semaphore.force_release(f"{name}/placeholder")
    assert len(semaphore.acquire(3, timeout=0).slots) == 3


def test_a_missing_object_is_not_created(bench: Bench) -> None:
    assert add(bench, placeholder(bench, "a")) == 0
    assert bench.k.objects() == []


def test_an_incomplete_placeholder_is_refused_before_any_is_added(bench: Bench) -> None:
    bench.semaphore(2)
    with pytest.raises(KonductorError, match="a placeholder must have"):
        add(bench, placeholder(bench, "a"), placeholder(bench, "b", permits=0))
    assert bench.holders() == {}
