"""The overview of a namespace lists all that waits, the worst first, each in a sentence."""

from typing import Any

import pytest

from konductor_core.explain.live.overview import Overview, overview
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.models import SemaphoreSpec
from konductor_core.values.identity import Kind, ObjectRef
from tests.support.snapshots import MINUTE, barrier, lease, mutex, permits, waiter


def seen(*statuses: Any, notes: WaitNotes | None = None) -> Overview:
    return overview(NamespaceSnapshot("etl", tuple(statuses), notes or WaitNotes()))


def test_deadlocks_come_first_then_what_never_ends_by_itself_then_the_longest_wait() -> None:
    early = WaitNotes(waiters={ObjectRef(Kind.MUTEX, "etl", "absent"): (waiter("early", age=1_000),)})
    found = seen(
        mutex("free"),
        permits(Kind.MUTEX, "short", (lease("x"),), (waiter("y", age=2_000),)),
        permits(Kind.MUTEX, "long", (lease("x"),), (waiter("z", age=12 * MINUTE), waiter("y", 2, request="r"))),
        mutex("a", "p", "q"),
        mutex("b", "q", "p"),
        permits(Kind.SEMAPHORE, "paused", (), (waiter("w"),), spec=SemaphoreSpec(permits=0)),
        notes=early,
    )
    assert [each.text for each in found.stuck] == [
        "deadlock: q waits for mutex/a, which p holds; p waits for mutex/b, which q holds",
        "semaphore/paused: 1 waiting for 3s: it is paused: it has no permits",
        "mutex/absent: 1 waiting for 1s: it does not exist yet",
        "mutex/long: 2 waiting, longest for 12m: it is locked, by x",
        "mutex/short: 1 waiting for 2s: it is locked, by x",
    ]
    assert [(each.deadlock, each.waiting) for each in found.stuck[:2]] == [(True, 2), (False, 1)]


def test_each_of_several_deadlocks_is_listed_once() -> None:
    found = seen(mutex("a", "p", "q"), mutex("b", "q", "p"), mutex("c", "r", "s"), mutex("d", "s", "r"))
    assert [(each.object, each.deadlock, each.certain) for each in found.stuck] == [
        ("mutex/a", True, True),
        ("mutex/c", True, True),
    ]


@pytest.mark.parametrize("arrived,text", [((), "0 of 2 have arrived, 2 are missing"), (("a",), "1 is missing")])
def test_a_barrier_says_how_many_are_missing(arrived: tuple[str, ...], text: str) -> None:
    found = seen(barrier("b", 2, arrived, ("w",)))
    assert found.stuck[0].text.startswith("barrier/b: 1 waiting for 2s: ")
    assert text in found.stuck[0].text


def test_commands_of_koncli_exec_wait_on_behalf_of_its_holder() -> None:
    """Two commands hold one lock each, and within them others wait under names of their own."""
    found = seen(
        permits(Kind.MUTEX, "a", (lease("p"),), (waiter("inner-2", within="q"),)),
        permits(Kind.MUTEX, "b", (lease("q"),), (waiter("inner-1", within="p"),)),
    )
    assert [each.text for each in found.stuck] == [
        "deadlock: q waits for mutex/a, which p holds; p waits for mutex/b, which q holds"
    ]
