"""The timeline of a run: when each pod waited, worked and held, and the chain of waits that decided the end."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import urlencode

from konductor_core.explain.past.activity_text import activity_text
from konductor_core.explain.past.critical_path import critical_path
from konductor_core.explain.past.runs import runs
from konductor_core.explain.past.work import WorkSpan, start_of_work, work_of
from konductor_core.values.durations import DAY, SECOND, about, date_time, rfc3339

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from koncli.ui.state import State
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.past.activities import Activity
    from konductor_core.explain.past.runs import Run
    from konductor_core.values.identity import ObjectRef

__all__ = ["FAILURES", "LEAST_WIDTH", "WIDTH", "Scale", "view"]

WIDTH: Final = 1_000
"""The width of a drawing in its own units. It is as wide as the page has room."""

LEAST_WIDTH: Final = 2.0
"""Shorter bars cannot be seen."""

RUNS_SHOWN: Final = 20
ROWS_SHOWN: Final = 50
"""Rows that are shown unless all are asked for, besides those of pods that decided the end."""
FACTS_SHOWN: Final = 5

FAILURES: Final = {
    "expired": "lease expired",
    "lapsed": "grant not confirmed",
    "timeout": "gave up",
    "abandoned": "died",
    "ejected": "refused",
    "failed": "failed",
    "superseded": "superseded",
}
"""How a pod has failed or was dropped, by the event that ended what it did."""


class Scale(NamedTuple):
    """Maps a time to a place in a drawing."""

    start_ms: int
    end_ms: int

    def x(self, at_ms: int) -> float:
        """Return the place of a moment, at the edge for one outside."""
        share = (at_ms - self.start_ms) / max(1, self.end_ms - self.start_ms)
        return round(WIDTH * min(1.0, max(0.0, share)), 1)

    @property
    def ticks(self) -> list[str]:
        """The times at the quarters of the axis, without the end: `16:17:28`, `16:17:28.4` or `12-24 16:17`."""
        taken = self.end_ms - self.start_ms
        shown = slice(5, 16) if taken >= DAY else slice(11, 19 if taken > 40 * SECOND else 21)
        return [rfc3339(self.start_ms + taken * quarter // 4)[shown].replace("T", " ") for quarter in range(4)]


class Bar(NamedTuple):
    """One activity in a drawing."""

    x: float
    width: float
    kind: str
    is_critical: bool
    text: str
    is_superseded: bool


class Row(NamedTuple):
    """One pod, or a holder or arrival where the pod is not known."""

    actor: str
    bars: Sequence[Bar]
    facts: Sequence[str]
    is_critical: bool


def view(state: State, query: Mapping[str, str]) -> dict[str, Any]:
    """Return the timeline of the `run` that the query names, or of the newest one. `run` is None if there is none.

    The query may ask for the rows of `all` pods.
    """
    found, wanted = runs(state.past), query.get("run", "")
    run = next((each for each in found if each.name == wanted), found[0] if found and not wanted else None)
    return {
        "runs": [each.name for each in found[:RUNS_SHOWN]],
        "wanted": wanted,
        "run": run,
        **(_timeline(run, state, is_whole=bool(query.get("all"))) if run else {}),
    }


# ---------------------------------------------------------------------- the drawing


def _timeline(run: Run, state: State, *, is_whole: bool) -> dict[str, Any]:
    chain = critical_path(run, state.past, state.graph)
    work = work_of(run, state.past)
    scale = _scale(run, work, state.graph.now_ms)
    actors = {**dict.fromkeys(work, ()), **run.actors}
    order = sorted(actors, key=lambda actor: start_of_work(actors[actor], work.get(actor, ())))
    marked = {link.activity for link in chain}
    at_work = {activity.actor for activity in marked if activity.kind == "worked"}
    rows = [
        _with_work(
            _row(actor, actors[actor], scale, marked, state.graph),
            work.get(actor, ()),
            scale,
            is_critical=actor in at_work,
        )
        for place, actor in enumerate(order)
        if is_whole or place < ROWS_SHOWN or not marked.isdisjoint(actors[actor])
    ]
    return {
        "started": date_time(scale.start_ms),
        "taken": about(scale.end_ms - scale.start_ms),
        "scale": scale,
        "chain": chain,
        "rows": rows,
        "more": len(actors) - len(rows),
        "every": f"?{urlencode({'run': run.name, 'all': 1})}",
    }


def _scale(run: Run, work: Mapping[str, Sequence[WorkSpan]], now_ms: int) -> Scale:
    """Return the time of a run with the work of its Jobs, which may begin before the first wait or arrival."""
    moments = [run.start_ms, now_ms if run.end_ms is None else run.end_ms]
    for spans in work.values():
        for span in spans:
            if span.is_job:
                moments += span.start_ms, span.end_ms
    return Scale(min(moments), max(moments))


def _with_work(row: Row, spans: Iterable[WorkSpan], scale: Scale, *, is_critical: bool) -> Row:
    """Return a row with bars of work behind its other bars."""
    bars, total_ms, ending = [], 0, ""
    for span in spans:
        taken_ms = min(span.end_ms, scale.end_ms) - max(span.start_ms, scale.start_ms)
        if taken_ms < 0:
            continue
        total_ms += taken_ms
        has_failed = span.result.is_bad and span.end_ms <= scale.end_ms
        ending = f", {span.result}" if has_failed else ""
        x = scale.x(span.start_ms)
        width = max(LEAST_WIDTH, round(scale.x(span.end_ms) - x, 1))
        kind, text = "worked bad" if has_failed else "worked", f"worked {about(taken_ms)}{ending}"
        bars.append(Bar(x, width, kind, is_critical, text, is_superseded=False))
    if not bars:
        return row
    facts = [f"worked {about(total_ms)}{ending}", *row.facts]
    return Row(row.actor, [*bars, *row.bars], facts, row.is_critical or is_critical)


def _row(actor: str, found: Iterable[Activity], scale: Scale, marked: Collection[Activity], graph: WaitGraph) -> Row:
    bars = []
    found = [each for each in found if each.kind != "worked"]  # `_with_work` draws the work of all pods
    for each in found:
        x, end = scale.x(each.start_ms), scale.x(scale.end_ms if each.end_ms is None else each.end_ms)
        width = 0.0 if each.kind in {"arrived", "started", "failed"} else max(LEAST_WIDTH, round(end - x, 1))
        bars.append(Bar(x, width, each.kind, each in marked, activity_text(graph, each), each.outcome == "superseded"))
    bars.sort(key=lambda bar: bar.kind == "waited")  # thin ones are drawn over high ones
    facts = _facts(found, scale.end_ms)
    return Row(actor, bars, facts, any(bar.is_critical for bar in bars))


def _facts(found: Iterable[Activity], now_ms: int) -> list[str]:
    """Return what an actor did, in words: each object once, and how the last time failed if it did."""
    together: dict[tuple[str, ObjectRef], list[Activity]] = defaultdict(list)
    for each in found:
        together[each.kind, each.ref].append(each)
    facts = [_fact(kind, ref, some, now_ms) for (kind, ref), some in together.items()]
    return facts if len(facts) <= FACTS_SHOWN else [*facts[:FACTS_SHOWN], f"and {len(facts) - FACTS_SHOWN} more"]


def _fact(kind: str, ref: ObjectRef, some: Sequence[Activity], now_ms: int) -> str:
    if kind == "failed":
        return f"{FAILURES[some[-1].outcome]} before it arrived at {ref.id}"
    notes = [f"{len(some)} times"] if len(some) > 1 else []
    notes += [FAILURES[some[-1].outcome]] if some[-1].outcome in FAILURES else []
    noted = f" ({', '.join(notes)})" if notes else ""
    if kind in {"arrived", "started"}:
        return f"{'arrived at' if kind == 'arrived' else 'started by'} {ref.id}{noted}"
    taken = about(sum((now_ms if each.end_ms is None else each.end_ms) - each.start_ms for each in some))
    lasts = any(each.end_ms is None for each in some)
    if kind == "waited":
        return f"{'has waited' if lasts else 'waited'} {taken} for {ref.id}{noted}"
    return f"{'has held' if lasts else 'held'} {ref.id} for {taken}{noted}"
