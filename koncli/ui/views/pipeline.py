"""The pipeline of a namespace: which jobs and objects depend on each other, and the state of each."""

from __future__ import annotations

from collections import Counter
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from koncli.output.tables import phase_of
from koncli.ui.uses import Use
from koncli.ui.views import timeline
from koncli.ui.views.graph import draw
from koncli.ui.views.shares import share_of
from koncli.ui.views.wait_for import RUNNING, between_jobs, recorded_uses, running_jobs, unmet_states
from konductor_core.explain.live.sentences import counted
from konductor_core.explain.live.statuses import failures, is_superseded, unmet
from konductor_core.explain.past.runs import PAUSE
from konductor_core.models import BarrierStatus, GateStatus, WaitGroupStatus
from konductor_core.values.legacy import workloads_of

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping

    from koncli.ui.state import State
    from koncli.ui.uses import How
    from konductor_core.explain.past.activities import Activity
    from konductor_core.explain.past.runs import Run
    from konductor_core.models import Check
    from konductor_core.values.origins import Origins

    States = dict[str, tuple[str, str]]
    """The state of each job and object, and its tone."""

    JobOf = Callable[[str], str]

__all__ = ["view"]

_DONE: Final[dict[str, How]] = {
    "waited": "waits",
    "held": "holds",
    "started": "holds",
    "arrived": "arrives",
    "failed": "arrives",
}
_SUPERSEDED: Final = ("superseded", "superseded")
_STANDING: Final = frozenset({"failed", "superseded", "upstream"})
"""The tones of a job that say more than that one of its pods runs."""
_DOING: Final = {"waits": "waits", "holds": "works", "arrives": "arrived"}


def view(
    state: State, query: Mapping[str, str], planned: Collection[Use] = (), phases: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """Return the content of pipeline.html. `planned` are the uses that manifests announce, `phases` those of Jobs.

    The query may have the name of a `run`. If that has ended, the graph shows only what took place in it.
    """
    shown, origins = timeline.view(state, query), state.graph.origins
    run, job_of = shown["run"], partial(_job_of, origins, {use.actor for use in planned})
    ended = {job_of(job): phase for job, phase in (phases or {}).items()}
    is_over = run is not None and _is_over(run, state, ended, job_of)
    used = [each for each in run.activities if each.kind in _DONE] if run else []
    done = {Use(job_of(each.actor), each.ref.id, _DONE[each.kind]) for each in used}
    if run and run.end_ms is not None and query.get("run"):
        objects = {use.object for use in done}
        uses = done | {use for use in _conditions(state) if use.object in objects}
        uses.update(recorded_uses(state, job_of, run.name))
        states = _past_shares(run.activities) | _past_states(run, origins, job_of, is_over=is_over)
    else:
        present = set(_present(state, job_of))
        uses = present | done | {*_conditions(state), *planned, *recorded_uses(state, job_of)}
        states = _past_shares(state.past.activities)
        states |= _past_states(run, origins, job_of, is_over=is_over) if run else {}
        states |= unmet_states(state) | _states(state, present, job_of)
        states |= {job: RUNNING for job in running_jobs(state, job_of) if states.get(job, RUNNING)[1] not in _STANDING}
        states |= {job: (phase.lower(), phase) for job, phase in ended.items() if states.get(job) != _SUPERSEDED}
    uses = set(map(between_jobs, uses))
    shown |= {"is_over": is_over, "uses": uses, "stuck": [cause for cause in state.causes if cause.needs_action]}
    return {"drawing": draw(uses, states, run.name if run else ""), **shown}


def _job_of(origins: Origins, planned: Collection[str], actor: str) -> str:
    """Return the name under which the graph has an actor: that of its Job, if possible a planned one."""
    names = [*origins.names(actor), *workloads_of(actor)]  # no origin names a StatefulSet
    return next((name for name in names if name in planned), names[0])


# ------------------------------------------------------------------------- the past


def _is_over(run: Run, state: State, ended: Collection[str], job_of: JobOf) -> bool:
    """Return whether a run has ended for sure. Between two waits its Jobs may work for some time."""
    jobs = {job_of(actor) for actor in run.actors if state.graph.origins.of(actor).kind != "Deployment"}
    return run.end_ms is not None and (jobs.issubset(ended) or state.graph.now_ms - run.end_ms > PAUSE)


def _past_states(run: Run, origins: Origins, job_of: JobOf, *, is_over: bool) -> States:
    """Return the states of jobs after what they did last."""
    return {job_of(actor): _past_state(found[-1], origins, is_over=is_over) for actor, found in run.actors.items()}


def _past_state(last: Activity, origins: Origins, *, is_over: bool) -> tuple[str, str]:
    if last.outcome == "superseded":
        return _SUPERSEDED
    if word := timeline.FAILURES.get(last.outcome):
        return word, "failed"
    if last.kind == "arrived":
        return "arrived", "arrived"
    if last.kind == "worked":
        return RUNNING if last.end_ms is None else ("ended", "ended")
    is_at_work = origins.of(last.actor).kind == "Deployment" or (last.kind != "held" and not is_over)
    return ("works", "works") if is_at_work else ("ended", "ended")


def _past_shares(found: Iterable[Activity]) -> States:
    """Return how often each object was used."""
    numbers = Counter((each.ref.id, each.kind) for each in found)
    texts = {"waited": "{} waited", "started": "{} started", "held": "held {}", "arrived": "{} arrived"}
    return {
        name: (text.format(counted(number, "time") if kind == "held" else number), "")
        for kind, text in texts.items()
        for (name, what), number in numbers.items()
        if what == kind
    }


# ---------------------------------------------------------------------- the present


def _present(state: State, job_of: JobOf) -> Iterator[Use]:
    """Return what snapshots tell: arrivals, expected pods, leases and waits."""
    for wait in state.graph.waits():
        yield Use(job_of(wait.actor), wait.ref.id, "waits", now=True)
    for held in state.graph.leases():
        yield Use(job_of(held.actor), held.ref.id, "holds", now=True)
    for status in state.snapshot.statuses:
        for name in _participants(status):
            yield Use(job_of(name), status.ref.id, "arrives")
        for failure in failures(status):
            awaited = (name for name in failure.waited_for.split() if name in state.objects)
            yield from (Use(job_of(failure.shown), name, "waits") for name in awaited)


def _participants(status: object) -> Iterable[str]:
    if isinstance(status, BarrierStatus):
        return [each.shown for each in (*status.arrivals, *status.missing, *status.failures)]
    if isinstance(status, WaitGroupStatus):
        return [each.shown for each in (*status.members, *status.missing, *status.failures)]
    return ()


def _conditions(state: State) -> Iterator[Use]:
    """Return the conditions of gates."""
    for status in state.snapshot.statuses:
        if isinstance(status, GateStatus):
            for check in status.latest_checks or unmet(status):
                yield Use(check.ref.relative_to(state.namespace), status.ref.id, "opens")


def _states(state: State, present: Iterable[Use], job_of: JobOf) -> States:
    """Return the states of the present. A wait says more about a job than a lease or an arrival."""
    found = {
        each.ref.relative_to(state.namespace): _condition_state(each, status)
        for status in state.snapshot.statuses
        if isinstance(status, GateStatus)
        for each in status.latest_checks
    }
    found |= {each.ref.id: (share_of(each).text, phase_of(each)) for each in state.snapshot.statuses}
    missing = {job_of(each.shown) for status in state.snapshot.statuses for each in getattr(status, "missing", ())}
    for use in sorted(present, key=lambda use: list(_DOING).index(use.how), reverse=True):
        word = "expected" if use.how == "arrives" and use.actor in missing else _DOING[use.how]
        found[use.actor] = word, word
    upstream, failed = ("upstream failed", "upstream"), ("failed", "failed")
    for pod, ref in state.graph.failed_waits.items():
        found[job_of(pod)] = _SUPERSEDED if is_superseded(state.graph.statuses.get(ref)) else upstream
    for status in state.snapshot.statuses:
        found |= {job_of(failure.shown): _SUPERSEDED for failure in failures(status) if not failure.needs_action}
    for status in state.snapshot.statuses:
        real = [failure for failure in failures(status) if failure.needs_action]
        found |= {job_of(failure.shown): upstream if failure.waited_for else failed for failure in real}
        if real and all(failure.waited_for for failure in real):
            found[status.ref.id] = share_of(status).text, "upstream"
    return found


def _condition_state(condition: Check, gate: GateStatus) -> tuple[str, str]:
    if condition.met:
        return "was met" if gate.verdict == "Open" else "met", "ready"
    return _SUPERSEDED if condition.is_superseded else ("not met", "waiting")
