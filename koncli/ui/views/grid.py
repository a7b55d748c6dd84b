"""Answers "how far has each run of a pipeline come?" with a grid of runs by stages. Does no I/O.

A *stage* is a keyed barrier, wait group, gate or Once, and a *run* is one of its keys: `barrier/loaded/monday` is the
cell of the stage `barrier/loaded` in the run `monday`.

Stages are sorted by how many stages lead to them. If the Job `load` waits for `barrier/extracted` and arrives at
`barrier/loaded`, then `extracted` comes first. Ties go to the stage that has tended to open earlier.
"""

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple

from koncli.output.tables import phase_of
from koncli.ui.views.shares import share_of
from konductor_core.explain.live.sentences import named
from konductor_core.explain.live.statuses import failures
from konductor_core.flows.reading.namespace_snapshots import named_object

if TYPE_CHECKING:
    from collections.abc import Iterable

    from koncli.ui.uses import Use
    from konductor_core.models import Status

__all__ = ["Grid", "grid"]

RUNS_SHOWN: Final = 20


class Cell(NamedTuple):
    """One stage of one run."""

    object: str
    phase: str
    progress: str
    failed: str
    """The names of the participants that have failed, as text."""
    tone: str
    """The style: `upstream` if all failed participants were waiting for another object, else `failed` or empty."""


class Grid(NamedTuple):
    """The stages in the order of their dependencies, and the cells of each run by stage, the newest run first."""

    stages: list[str]
    runs: dict[str, dict[str, Cell]]


def grid(statuses: Iterable[Status], uses: Iterable[Use] = ()) -> Grid:
    """Return the grid of these objects. Of two statuses of one key, the one later in `statuses` counts.

    Stages that no `uses` connect are in the order in which they have opened.
    """
    runs: defaultdict[str, dict[str, Status]] = defaultdict(dict)
    for status in statuses:
        if status.key and status.kind.opens:  # a key of a barrier, wait group, gate or Once
            runs[status.key][status.ref.parent.id] = status
    newest_first = sorted(
        runs, key=lambda run: (min(status.created_ms for status in runs[run].values()), run), reverse=True
    )
    shown_runs = {run: runs[run] for run in newest_first[:RUNS_SHOWN]}
    # In each run, the stage that opened last gets one point, the one before it two, and so on.
    earliness: Counter[str] = Counter()
    for stages in shown_runs.values():
        for points, status in enumerate(sorted(stages.values(), key=_opening_order, reverse=True), 1):
            earliness[status.ref.parent.id] += points
    cells = {run: {stage: _cell(status) for stage, status in stages.items()} for run, stages in shown_runs.items()}
    return Grid(_in_dependency_order([stage for stage, _ in earliness.most_common()], uses), cells)


def _in_dependency_order(stages: list[str], uses: Iterable[Use]) -> list[str]:
    """Sort stages by the number of stages from which a chain of uses leads to them. Ties keep their order."""
    successors: defaultdict[str, set[str]] = defaultdict(set)
    for use in uses:
        stage = use.object if use.how == "follows" else _without_key(use.object)
        if use.how in {"waits", "follows"}:
            successors[stage].add(use.actor)
        elif use.how == "opens":  # the actor is an object too, which a condition of this gate names
            successors[_without_key(use.actor)].add(stage)
        elif use.how != "holds":
            successors[use.actor].add(stage)
    # From each stage, follow the successors, and count one for everything that is reached.
    upstream_counts: Counter[str] = Counter()
    for stage in stages:
        reached = {stage}
        todo = [stage]
        while todo:
            name = todo.pop()
            todo += successors[name] - reached
            reached |= successors[name]
        upstream_counts.update(reached)
    return sorted(stages, key=upstream_counts.__getitem__)


def _without_key(object_id: str) -> str:
    """Return `barrier/loaded` for `barrier/loaded/monday`. The slashes in `job[a.io/b=c,d.io/e=f]` start no key."""
    ref = named_object(object_id, "")
    return ref.parent.relative_to("") if ref else object_id


def _opening_order(status: Status) -> tuple[float, int]:
    """Return a sort key: when a stage opened, and then when it was created. Stages that have not opened come last."""
    return getattr(status, "opened_ms", None) or getattr(status, "done_ms", None) or float("inf"), status.created_ms


def _cell(status: Status) -> Cell:
    real_failures = [failure for failure in failures(status) if failure.needs_action]  # not the superseded ones
    phase = phase_of(status)
    if real_failures and all(failure.waited_for for failure in real_failures):
        tone = "upstream"
    elif real_failures or phase == "Failed":
        tone = "failed"
    else:
        tone = ""
    failed_names = named([failure.shown for failure in real_failures])
    return Cell(status.ref.id, phase, share_of(status).text, failed_names, tone)
