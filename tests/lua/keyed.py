"""Keyed objects of every kind."""

from typing import TYPE_CHECKING, Any

from konductor_core.flows.reading import snapshots
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.lua.bench import NAMESPACE, Bench

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core import Konductor
    from konductor_core.flows.reading.snapshots import KeysStatus

USES: dict[str, Callable[[Konductor], object]] = {
    "semaphore": lambda k: k.semaphore("x", key="new").acquire(timeout=0),
    "rwmutex": lambda k: k.rwmutex("x", key="new").read(timeout=0),
    "barrier": lambda k: k.barrier("x", key="new").arrive("a"),
    "waitgroup": lambda k: k.waitgroup("x", key="new").add("a"),
    "gate": lambda k: k.gate("x", key="new").open(),
    "once": lambda k: k.once("x", key="new").begin(timeout=0),
}


def define(bench: Bench, kind: str, name: str = "x", **spec: Any) -> Any:
    """Define a keyed object of any kind, and return its handle."""
    handle = getattr(bench.k, kind)(name)
    needs = {"semaphore": {"permits": 1}, "barrier": {"expected": 2}}.get(kind, {})
    handle.define(**needs | {"keyed": True} | spec)
    return handle


def parts(bench: Bench, key: str = "new") -> list[str]:
    """Return the keys in Redis that have the state of a key."""
    return [each for each in bench.all_keys() if f"/{key}" in each and ":did:" not in each]


def read_keys(bench: Bench, kind: str, **limits: Any) -> KeysStatus:
    keys = ObjectKeys(NAMESPACE, Kind.parse(kind), "x")
    return bench.k.driver.run(snapshots.read_keys(keys, **{"busiest": 10, "latest": 10, "items": 10} | limits))
