"""Histories made by hand, and random ones."""

from typing import TYPE_CHECKING, Any

from hypothesis import strategies as st

from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.past.activities import ACTS
from konductor_core.explain.past.history import History, history
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
from konductor_core.models import Event
from konductor_core.values.identity import ObjectRef
from tests.support.snapshots import MINUTE, NOW

if TYPE_CHECKING:
    from collections.abc import Iterable

SECOND = 1_000
START = NOW - 60 * MINUTE


def on(name: str, *lines: tuple[Any, ...], start_ms: int = START) -> tuple[ObjectRef, list[Event]]:
    """Return an object and its events. A line has the seconds since the start, the type, the holder, other fields."""
    events = []
    for n, (seconds, what, *rest) in enumerate(lines):
        at_ms = start_ms + int(seconds * SECOND)
        fields: dict[str, Any] = rest[1] if len(rest) > 1 else {}
        events.append(Event(at_ms=at_ms, id=f"{at_ms}-{n}", type=what, holder=rest[0] if rest else None, **fields))
    return ObjectRef.parse(name, "etl"), events


def since(seconds: float) -> dict[str, str]:
    """Return the fields of a wait that began then."""
    return {"detail": str(START + int(seconds * SECOND))}


def past(*objects: tuple[ObjectRef, list[Event]], now: Iterable[Any] = ()) -> tuple[History, WaitGraph]:
    graph = WaitGraph(NamespaceSnapshot("etl", tuple(now)))
    return history(dict(objects), graph), graph


def bars(found: History) -> list[tuple[str, str, float, float | None, str]]:
    """Return actor, kind, start and end in seconds, and outcome."""
    return [
        (
            each.actor,
            each.kind,
            (each.start_ms - START) / SECOND,
            None if each.end_ms is None else (each.end_ms - START) / SECOND,
            each.outcome,
        )
        for each in found.activities
    ]


TYPES = [*ACTS, "lost", "closed", "waiting", "decided", "added", "nonsense"]
NAMES = st.sampled_from(["", "a", "b", "a/0123456789", "shop-7d9c5b8f64-x7k2p", "load-x7k2p", "load", "<b>&'\"", "#"])
MOMENTS = st.integers(0, 2**64)
EVENTS = st.lists(
    st.builds(
        lambda at, kind, holder, name, token, many, detail, key: Event(
            at_ms=at, id="0-0", type=kind, holder=holder or None, name=name or None, token=token, permits=many,
            detail=detail, key=key or None,
        ),
        st.one_of(MOMENTS, st.integers(START, START + 60)),
        st.sampled_from(TYPES),
        NAMES,
        NAMES,
        st.none() | st.integers(-5, 5),
        st.none() | st.integers(-5, 5),
        st.none() | MOMENTS.map(str) | st.text(max_size=5) | st.integers(START, START + 60).map(str),
        st.sampled_from(["", "", "k"]),
    ),
    max_size=25,
)  # fmt: skip
OBJECTS = ["barrier/b", "barrier/b/k", "mutex/m", "semaphore/s", "gate/g", "once/o", "waitgroup/w"]
