"""Waits for what opens: the history has them when they end, and followers are told when they begin too early."""

from typing import TYPE_CHECKING, Any, Final

import pytest

from konductor_core.storage import keys as layout
from konductor_core.values.durations import WAITER_TTL
from konductor_core.values.identity import Kind
from tests.lua.bench import NAMESPACE
from tests.lua.channels import Channel

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.models import Event
    from tests.lua.bench import Bench

ARGUMENTS: Final[dict[Kind, tuple[str | int, ...]]] = {
    Kind.BARRIER: ("holder", 0, ""),
    Kind.WAITGROUP: (0, 0),
    Kind.GATE: (),
    Kind.ONCE: (),
}
"""The arguments of a wait between its request and the waiter's name."""


def wait(bench: Bench, kind: Kind, request: str, who: str) -> Any:
    return bench.fcall(f"{kind.key}_wait", bench.keys("x", kind).meta, request, *ARGUMENTS[kind], who)


def finish_members(bench: Bench) -> None:
    bench.k.waitgroup("x").add("a")
    bench.k.waitgroup("x").done("a")


def run_once(bench: Bench) -> None:
    bench.k.once("x").begin(holder="runner", timeout=0).complete()


def fail(bench: Bench) -> None:
    bench.k.barrier("x").define(1, timeout="10s")
    bench.clock.advance(11_000)
    bench.k.barrier("x").status()


ENDINGS: Final[dict[str, tuple[Kind, Callable[[Bench], object], str]]] = {
    "a barrier opens": (Kind.BARRIER, lambda bench: bench.k.barrier("x").arrive("a"), "opened"),
    "a barrier fails": (Kind.BARRIER, fail, "failed"),
    "a wait group is done": (Kind.WAITGROUP, finish_members, "done"),
    "a gate opens": (Kind.GATE, lambda bench: bench.k.gate("x").open(), "opened"),
    "a once is completed": (Kind.ONCE, run_once, "completed"),
}


def ended(events: list[Event]) -> list[tuple[str | None, str | None]]:
    return [(event.holder, event.name) for event in events if event.type == "waited"]


@pytest.mark.parametrize("ending", ENDINGS)
def test_the_history_has_the_waits_that_end_as(bench: Bench, ending: str) -> None:
    kind, end, last = ENDINGS[ending]
    bench.define(kind)
    began = bench.clock.now_ms()
    for who in ("load-x7k2p load-x7k2p", "report-9mdgt report/main", "- laptop", "/shell inner"):
        wait(bench, kind, who, who)
    end(bench)
    events = getattr(bench.k, kind.key)("x").events()
    assert set(ended(events)) == {
        ("load-x7k2p", None),
        ("report/main", "report-9mdgt"),
        ("laptop", None),
        ("inner", None),
    }
    assert events[-1].type == last, "what has ended them comes after them"
    first = next(event for event in events if event.type == "waited")
    assert first.since_ms == pytest.approx(began, abs=5_000)
    assert first.until_ms is None


def test_no_wait_has_ended_for_those_that_left_died_or_wait_for_a_new_object(bench: Bench) -> None:
    barrier = bench.barrier(1, name="x")
    wait(bench, Kind.BARRIER, "dead", "- dead")
    bench.clock.advance(WAITER_TTL + 1_000)
    wait(bench, Kind.BARRIER, "left", "- left")
    bench.fcall("latch_leave", bench.keys("x", Kind.BARRIER).meta, "left")
    wait(bench, Kind.BARRIER, "patient", "- patient")
    barrier.reset()
    barrier.delete()
    assert ended(barrier.events()) == []


def test_an_opening_records_the_longest_waits_up_to_a_limit(bench: Bench) -> None:
    barrier = bench.barrier(1, name="x")
    for n in range(60):
        wait(bench, Kind.BARRIER, f"r{n}", f"- w{n:02}")
        bench.clock.advance(2)
    barrier.arrive("a")
    assert [holder for holder, _ in ended(barrier.events())] == [f"w{n:02}" for n in range(50)]


@pytest.mark.parametrize("kind", ARGUMENTS)
def test_followers_are_told_once_of_each_new_wait_for_an_absent_object(bench: Bench, kind: Kind) -> None:
    nudges = Channel(bench, layout.nudge(NAMESPACE))
    for _ in range(2):
        wait(bench, kind, "r1", "- early")
    assert nudges.heard() == [f"{kind.key}/x"]
    wait(bench, kind, "r2", "- later")
    assert nudges.heard() == [f"{kind.key}/x"]
    assert not bench.client.exists(layout.dirty(NAMESPACE)), "the controller has nothing to reconcile"


def test_followers_are_told_once_of_a_request_for_an_absent_object(bench: Bench) -> None:
    nudges = Channel(bench, layout.nudge(NAMESPACE))
    request = bench.ask("early")
    for _ in range(2):
        request.wait()
    assert nudges.heard() == ["semaphore/x"]
