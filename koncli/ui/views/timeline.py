"""Answers "when did each pod of a run wait, work and hold, and which waits decided its end?" Does no I/O.

A *run* is one execution of a pipeline. An *activity* is a wait, a lease, an arrival or work, and its *actor* is the
pod, Job or holder that did it. The *critical path* is the chain of activities that decided when the run ended.

Each actor gets a row, in the order of their starts, and each activity a bar on a linear scale from 0 to `WIDTH`. In a
run from 1:00 to 1:10, a wait from 1:02 to 1:05 is a bar at x = 200 with a width of 300.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import urlencode

from konductor_core.explain.past.activity_text import activity_text
from konductor_core.explain.past.critical_path import critical_path
from konductor_core.explain.past.pipeline import newest_pipeline_run
from konductor_core.explain.past.runs import runs
from konductor_core.explain.past.work import WorkSpan, start_of_work, work_of
from konductor_core.models.failures import command_line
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
"""The width of a drawing in SVG units. The browser stretches it to the width of the page."""

LEAST_WIDTH: Final = 2.0
"""The least width of a bar. A shorter one could not be seen."""

RUNS_SHOWN: Final = 20
ROWS_SHOWN: Final = 50
"""The most rows that are shown unless all are asked for. Rows on the critical path are shown in addition."""
SUMMARIES_SHOWN: Final = 5
"""The most phrases that sum up one row."""

FAILURES: Final = {
    "expired": "lease expired",
    "lapsed": "grant not confirmed",
    "timeout": "gave up",
    "abandoned": "died",
    "ejected": "refused",
    "failed": "failed",
    "superseded": "superseded",
}
"""The words for how a pod has failed or was dropped, by the type of the event that ended its activity."""


class Scale(NamedTuple):
    """Maps a time to a place in a drawing."""

    start_ms: int
    end_ms: int

    def x(self, at_ms: int) -> float:
        """Return the x of a moment. A moment outside the scale is put at the nearer edge."""
        share = (at_ms - self.start_ms) / max(1, self.end_ms - self.start_ms)
        return round(WIDTH * min(1.0, max(0.0, share)), 1)

    @property
    def ticks(self) -> list[str]:
        """The times at the quarters of the axis, without the end: `16:17:28`, `16:17:28.4` or `12-24 16:17`."""
        span_ms = self.end_ms - self.start_ms
        if span_ms >= DAY:
            part = slice(5, 16)  # from the month to the minute
        elif span_ms > 40 * SECOND:
            part = slice(11, 19)  # from the hour to the second
        else:
            part = slice(11, 21)  # from the hour to the tenth of a second
        return [rfc3339(self.start_ms + span_ms * quarter // 4)[part].replace("T", " ") for quarter in range(4)]


class Bar(NamedTuple):
    """One activity in a drawing."""

    x: float
    width: float
    kind: str
    is_critical: bool
    """True if it is on the critical path."""
    text: str
    is_superseded: bool
    """True if the activity was cancelled in favour of another Job, because of a mutex's `onConflict`."""


class Row(NamedTuple):
    """One pod, or a holder or arrival where the pod is not known."""

    actor: str
    bars: Sequence[Bar]
    facts: Sequence[str]
    """Phrases that sum up the row, such as `waited 3m for mutex/db`."""
    is_critical: bool


def view(state: State, query: Mapping[str, str]) -> dict[str, Any]:
    """Return the timeline of the `run` that the query names, or else of the newest run of a pipeline.

    `run` is None if there is none. The query may ask for the rows of `all` pods.
    """
    all_runs = runs(state.past)
    wanted_name = query.get("run", "")
    default_run = newest_pipeline_run(all_runs, state.past, state.graph) if all_runs and not wanted_name else None
    run = next((candidate for candidate in all_runs if candidate.name == wanted_name), default_run)
    content: dict[str, Any] = {
        "runs": [listed_run.name for listed_run in all_runs[:RUNS_SHOWN]],
        "wanted": wanted_name,
        "run": run,
    }
    if run:
        content |= _timeline(run, state, is_whole=bool(query.get("all")))
    return content


# ---------------------------------------------------------------------- the drawing


def _timeline(run: Run, state: State, *, is_whole: bool) -> dict[str, Any]:
    """Return the template's variables for one run. With `is_whole`, no row is left out."""
    pipeline, chain, failed_jobs = critical_path(run, state.past, state.graph)
    work = work_of(run, state.past)
    scale = _scale(run, work, state.graph.now_ms)
    pipeline_work = work if pipeline is run else {actor: work[actor] for actor in work if actor in pipeline.actors}
    duration = _scale(pipeline, pipeline_work, state.graph.now_ms)
    activities_of = {**dict.fromkeys(work, ()), **run.actors}  # a pod that only worked gets a row too
    actors = sorted(activities_of, key=lambda actor: start_of_work(activities_of[actor], work.get(actor, ())))
    critical_activities = {link.activity for link in chain}
    critical_actors = {activity.actor for activity in critical_activities}
    # An activity of the kind `worked` is work itself, and not a wait, a lease or an arrival.
    critical_workers = {activity.actor for activity in critical_activities if activity.kind == "worked"}
    rows = []
    for index, actor in enumerate(actors):
        activities = activities_of[actor]
        is_shown = is_whole or index < ROWS_SHOWN or actor in critical_actors
        if is_shown:
            row = _row(actor, activities, scale, critical_activities, state.graph)
            rows.append(_with_work(row, work.get(actor, ()), scale, is_critical=actor in critical_workers))
    return {
        "pipeline": pipeline,
        "started": date_time(duration.start_ms),
        "taken": about(duration.end_ms - duration.start_ms),
        "scale": scale,
        "chain": chain,
        "failed_jobs": [(name, _explain_command(name, state.graph)) for name in failed_jobs],
        "rows": rows,
        "more": len(actors) - len(rows),
        "every": f"?{urlencode({'run': run.name, 'all': 1})}",
    }


def _explain_command(name: str, graph: WaitGraph) -> str:
    """Return the command that explains a Job or another actor. A Job without annotations is known only by its kind."""
    is_job = name in graph.failed_jobs.listed or (name in graph.jobs.values() and not name.startswith("@"))
    return command_line("koncli", "explain", f"job/{name}" if is_job else name, "-n", graph.namespace)


def _scale(run: Run, work: Mapping[str, Sequence[WorkSpan]], now_ms: int) -> Scale:
    """Return the scale of a run, widened to the work of its Jobs, which may begin before the first wait or arrival."""
    moments = [run.start_ms, now_ms if run.end_ms is None else run.end_ms]
    for spans in work.values():
        for span in spans:
            if span.is_job:
                moments += span.start_ms, span.end_ms
    return Scale(min(moments), max(moments))


def _with_work(row: Row, spans: Iterable[WorkSpan], scale: Scale, *, is_critical: bool) -> Row:
    """Return a row with bars of work behind its other bars. `is_critical` says if the work is on the critical path."""
    bars = []
    total_ms = 0
    ending = ""
    for span in spans:
        taken_ms = min(span.end_ms, scale.end_ms) - max(span.start_ms, scale.start_ms)
        if taken_ms < 0:  # the span lies outside the scale
            continue
        total_ms += taken_ms
        has_failed = span.result.is_bad and span.end_ms <= scale.end_ms
        ending = f", {span.result}" if has_failed else ""
        x = scale.x(span.start_ms)
        width = max(LEAST_WIDTH, round(scale.x(span.end_ms) - x, 1))
        kind = "worked bad" if has_failed else "worked"
        text = f"worked {about(taken_ms)}{ending}"
        bars.append(Bar(x, width, kind, is_critical, text, is_superseded=False))
    if not bars:
        return row
    facts = [f"worked {about(total_ms)}{ending}", *row.facts]
    return Row(row.actor, [*bars, *row.bars], facts, row.is_critical or is_critical)


def _row(
    actor: str, activities: Iterable[Activity], scale: Scale, critical: Collection[Activity], graph: WaitGraph
) -> Row:
    """Return the row of an actor, with a bar for each of its activities except work, which `_with_work` draws."""
    bars = []
    activities = [activity for activity in activities if activity.kind != "worked"]
    for activity in activities:
        x = scale.x(activity.start_ms)
        end_x = scale.x(scale.end_ms if activity.end_ms is None else activity.end_ms)
        is_instant = activity.kind in {"arrived", "started", "failed"}
        width = 0.0 if is_instant else max(LEAST_WIDTH, round(end_x - x, 1))
        text = activity_text(graph, activity)
        bars.append(Bar(x, width, activity.kind, activity in critical, text, activity.outcome == "superseded"))
    bars.sort(key=lambda bar: bar.kind == "waited")  # the thin bars of waits come last, to be drawn over the others
    facts = _summaries(activities, scale.end_ms)
    return Row(actor, bars, facts, any(bar.is_critical for bar in bars))


def _summaries(activities: Iterable[Activity], now_ms: int) -> list[str]:
    """Return what an actor did, in words: one phrase for each kind of activity at each object."""
    groups: dict[tuple[str, ObjectRef], list[Activity]] = defaultdict(list)
    for activity in activities:
        groups[activity.kind, activity.ref].append(activity)
    phrases = [_summary(kind, ref, group, now_ms) for (kind, ref), group in groups.items()]
    return (
        phrases
        if len(phrases) <= SUMMARIES_SHOWN
        else [*phrases[:SUMMARIES_SHOWN], f"and {len(phrases) - SUMMARIES_SHOWN} more"]
    )


def _summary(kind: str, ref: ObjectRef, activities: Sequence[Activity], now_ms: int) -> str:
    """Return one phrase for activities of one kind at one object. If the last one failed, it says how.

    For example: `waited 3m for mutex/db (2 times, gave up)`, or `has held mutex/db for 5s` while the actor holds it.
    """
    last_outcome = activities[-1].outcome
    if kind == "failed":
        return f"{FAILURES[last_outcome]} before it arrived at {ref.id}"
    notes = []
    if len(activities) > 1:
        notes.append(f"{len(activities)} times")
    if last_outcome in FAILURES:
        notes.append(FAILURES[last_outcome])
    suffix = f" ({', '.join(notes)})" if notes else ""
    if kind == "arrived":
        return f"arrived at {ref.id}{suffix}"
    if kind == "started":
        return f"started by {ref.id}{suffix}"

    total_ms = 0
    for activity in activities:
        end_ms = now_ms if activity.end_ms is None else activity.end_ms
        total_ms += end_ms - activity.start_ms
    is_ongoing = any(activity.end_ms is None for activity in activities)
    auxiliary = "has " if is_ongoing else ""
    if kind == "waited":
        return f"{auxiliary}waited {about(total_ms)} for {ref.id}{suffix}"
    return f"{auxiliary}held {ref.id} for {about(total_ms)}{suffix}"
