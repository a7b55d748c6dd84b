"""Calls of the functions of barriers and gates."""

from typing import TYPE_CHECKING, Any

from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.handles._sync.latches import Gate
    from tests.lua.bench import Bench


def arrive(bench: Bench, request: str, arrival: str) -> list[Any]:
    """Arrive past the library, with a request id of the test's own."""
    reply: list[Any] = bench.fcall("barrier_arrive", bench.keys("b", Kind.BARRIER).meta, request, arrival)
    return reply


def wait(bench: Bench, request: str, holder: str = "w", cycle: int = 0, epoch: str = "") -> list[Any]:
    """Wait past the library: one look."""
    keys = bench.keys("b", Kind.BARRIER).meta
    reply: list[Any] = bench.fcall("barrier_wait", keys, request, holder, cycle, epoch, "- w")
    return reply


JOB = "job/migrate"


def gate(bench: Bench, *conditions: str, name: str = "g", timeout: str | None = None) -> Gate:
    """Return a gate that exists, with these conditions."""
    found = bench.k.gate(name)
    found.define(conditions, timeout)
    return found
