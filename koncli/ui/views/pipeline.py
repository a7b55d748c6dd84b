"""Answers "which jobs and objects of a namespace depend on each other, and in what state is each?" Does no I/O.

The method is to collect *uses*, the arrows of the graph, from past events, present statuses, the conditions of gates,
`wait-for` and manifests. Pods are shown as their jobs. If a pod of `extract` has arrived at `barrier/extracted`, and a
pod of `load` waits for it, the graph is `extract` (arrived) → `barrier/extracted` → `load` (waits).

The states of the boxes are merged from several sources, in which later ones override earlier ones: the past, the
results of pods, the present, and the phases of ended Jobs. Each state has a *tone*, the name of the style in which its
box is drawn.

A *run* is one execution of a pipeline. An *activity* is a wait, a lease, an arrival or work, and its *actor* is the
pod, Job or holder that did it. A pod's *origin* is the controller's record of it, which names its workload.
*Superseded* work was skipped or cancelled because of a mutex's `onConflict`.
"""

from collections import Counter
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from koncli.output.tables import phase_of
from koncli.ui.hosts import host_statuses
from koncli.ui.uses import Use
from koncli.ui.views import timeline
from koncli.ui.views.graph import draw
from koncli.ui.views.job_boxes import JobBoxes, selections
from koncli.ui.views.job_results import (
    FAILED,
    SUPERSEDED,
    UPSTREAM_FAILED,
    excused,
    results_of,
    victims_of,
    with_results,
)
from koncli.ui.views.selector_boxes import SelectorBoxes, without_other_runs
from koncli.ui.views.shares import share_of
from koncli.ui.views.wait_for import (
    RUNNING,
    present_selections,
    recorded_uses,
    running_jobs,
    unmet_states,
    without_namesakes,
)
from konductor_core.explain.live.sentences import counted
from konductor_core.explain.live.statuses import failures, is_superseded, unmet
from konductor_core.explain.past.runs import PAUSE
from konductor_core.flows.reading.namespace_snapshots import named_object
from konductor_core.models import BarrierStatus, GateStatus, WaitGroupStatus
from konductor_core.values.pod_names import workloads_of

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

_HOW_BY_ACTIVITY: Final[dict[str, How]] = {
    "waited": "waits",
    "held": "holds",
    "started": "holds",
    "arrived": "arrives",
    "failed": "arrives",
}
_TONES_ABOVE_RUNNING: Final = frozenset({"failed", "superseded", "upstream"})
"""The tones that a job keeps even while one of its pods runs."""


def view(
    state: State, query: Mapping[str, str], planned: Collection[Use] = (), phases: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """Return the content of pipeline.html. `planned` are the uses that manifests announce, `phases` those of Jobs.

    The query may have the name of a `run`. If that has ended, the graph shows only what took place in it.
    """
    content = timeline.view(state, query)
    origins = state.graph.origins
    run = content["run"]
    job_of = partial(_job_of, origins, {use.actor for use in planned})
    ended_phases = {job_of(job): phase for job, phase in (phases or {}).items()}
    is_over = run is not None and _is_over(content["pipeline"], state, ended_phases, job_of)
    past_uses = set(_past_uses(run, origins, job_of)) if run else set()
    boxes = JobBoxes(state.snapshot.origins, job_of)

    shows_ended_run = run and run.end_ms is not None and query.get("run")
    if shows_ended_run:
        objects = {use.object for use in past_uses}
        uses = past_uses | {use for use in _gate_uses(state) if use.object in objects}
        uses.update(recorded_uses(state, job_of, run.name))  # the `wait-for` conditions of the run's pods
        selectors = SelectorBoxes(uses)
        run_pods = {
            pod: origin for pod, origin in state.snapshot.origins.items() if pod in run.actors or origin.run == run.name
        }
        latch_uses = set(_expired_latch_uses(state, run_pods, job_of))
        results = results_of(run_pods, job_of)
        past_states = with_results(_past_states(run, origins, job_of, is_over=is_over), results)
        states = _usage_counts(run.activities, origins, selectors) | past_states
    else:
        present_uses = set(_present_uses(state, job_of))
        uses = present_uses | past_uses | {*_gate_uses(state), *planned, *recorded_uses(state, job_of)}
        uses.update(present_selections(state), _unlisted_arrivals(state, job_of))
        if run and run.is_keyed and query.get("run"):
            uses = without_other_runs(uses, run.name)
        selectors = SelectorBoxes(without_namesakes(state, uses))
        latch_uses = set(_expired_latch_uses(state, state.snapshot.origins, job_of))
        # The controller has no record of a Job without Konductor's annotations, but the cluster may list it as failed.
        results = {boxes.name_of(f"job/{job}"): FAILED for job in state.graph.failed_jobs.listed}
        results |= results_of(state.snapshot.origins, job_of)
        # Each source of states overrides those before it.
        past_states = _past_states(run, origins, job_of, is_over=is_over) if run else {}
        states = _usage_counts(state.past.activities, origins, selectors) | _condition_states(state, boxes)
        states |= with_results(past_states, results)
        states |= unmet_states(state, boxes, selectors) | _present_states(state, present_uses, job_of)
        for job in running_jobs(state, job_of, boxes):
            _, tone = states.get(job, RUNNING)
            if tone not in _TONES_ABOVE_RUNNING:
                states[job] = RUNNING
        for job, phase in ended_phases.items():
            if states.get(job) != SUPERSEDED:
                states[job] = phase.lower(), phase
        results |= victims_of(state.causes, job_of)

    uses = boxes.connected(selectors.uses | latch_uses)
    latch_victims = {use.actor: UPSTREAM_FAILED for use in latch_uses if results.get(use.actor) != SUPERSEDED}
    states = excused(states, results | latch_victims, uses)
    content |= {"is_over": is_over, "uses": uses, "stuck": [cause for cause in state.causes if cause.needs_action]}
    return {"drawing": draw(uses, states, run.name if run else ""), **content}


def _job_of(origins: Origins, planned: Collection[str], actor: str) -> str:
    """Return the name of an actor's box: that of its Job or other workload, if possible one among `planned`.

    `planned` has the names of the workloads in the manifests.
    """
    # No origin names a StatefulSet, so `workloads_of` adds the names that can be guessed from that of the actor.
    names = [*origins.names(actor), *workloads_of(actor)]
    return next((name for name in names if name in planned), names[0])


# ------------------------------------------------------------------------- the past


def _is_over(run: Run, state: State, ended: Collection[str], job_of: JobOf) -> bool:
    """Return whether a run has ended for sure: all its Jobs have `ended`, or its last activity was long ago.

    That nothing waits is not enough, because a Job may work for some time between two waits.
    """
    # Deployments never end, so they are not waited for.
    jobs = {job_of(actor) for actor in run.actors if state.graph.origins.of(actor).kind != "Deployment"}
    return run.end_ms is not None and (jobs.issubset(ended) or state.graph.now_ms - run.end_ms > PAUSE)


def _past_uses(run: Run, origins: Origins, job_of: JobOf) -> Iterator[Use]:
    """Yield the uses that the activities of a run show."""
    for activity in run.activities:
        if how := _HOW_BY_ACTIVITY.get(activity.kind):
            actor_run = origins.run_of(activity.actor)
            yield Use(job_of(activity.actor), activity.ref.id, how, run=actor_run)
            yield from selections(activity.ref.id, [activity.job], actor_run)


def _past_states(run: Run, origins: Origins, job_of: JobOf, *, is_over: bool) -> States:
    """Return the states of jobs after what they did last."""
    return {
        job_of(actor): _past_state(activities[-1], origins, is_over=is_over) for actor, activities in run.actors.items()
    }


def _past_state(last: Activity, origins: Origins, *, is_over: bool) -> tuple[str, str]:
    """Return the state and tone of a job whose latest activity is `last`. `is_over` is about the whole run."""
    if last.outcome == "superseded":
        return SUPERSEDED
    if word := timeline.FAILURES.get(last.outcome):
        return word, "failed"
    if last.kind == "arrived":
        return "arrived", "arrived"
    if last.kind == "worked":
        return RUNNING if last.end_ms is None else ("ended", "ended")
    # Its end is not known. A Deployment works on. So does a Job in a run that is not over, unless its last activity
    # was to hold a lock.
    is_at_work = origins.of(last.actor).kind == "Deployment" or (last.kind != "held" and not is_over)
    return ("works", "works") if is_at_work else ("ended", "ended")


def _expired_latch_uses(state: State, pods: Collection[str], job_of: JobOf) -> Iterator[Use]:
    """Yield the waits for a barrier, wait group, gate or Once in which one of `pods` has failed.

    A wait that times out leaves no event at its object.
    """
    for pod, latch in state.graph.failed_waits.items():
        if pod in pods:
            yield Use(job_of(pod), latch.id, "waits")
    failed_jobs = state.graph.failed_jobs
    for job in failed_jobs.victims():
        if job.pod in pods:
            yield from (Use(job_of(job.pod), latch.id, "waits") for latch in failed_jobs.awaited_latches(job))


def _usage_counts(activities: Iterable[Activity], origins: Origins, selectors: SelectorBoxes) -> States:
    """Return how often each object was used, as its state, such as `3 arrived` or `held 2 times`."""
    counts = Counter(
        (selectors.name_of(activity.ref.id, origins.run_of(activity.actor)), activity.kind) for activity in activities
    )
    states: States = {}
    for shown_kind in ("waited", "started", "held", "arrived"):  # the last one that an object has is shown
        for (object_id, kind), count in counts.items():
            if kind == shown_kind:
                text = f"held {counted(count, 'time')}" if kind == "held" else f"{count} {kind}"
                states[object_id] = text, ""
    return states


# ---------------------------------------------------------------------- the present


def _present_uses(state: State, job_of: JobOf) -> Iterator[Use]:
    """Yield the uses that the present statuses show: waits, leases, arrivals, expected pods and failed waits."""
    for wait in state.graph.waits():
        yield Use(job_of(wait.actor), wait.ref.id, "waits", now=True, run=state.graph.origins.run_of(wait.actor))
    for held in state.graph.leases():
        yield Use(job_of(held.actor), held.ref.id, "holds", now=True)
    for request in state.host_requests:
        yield Use(job_of(request.actor), str(request.ref), "waits" if request.is_waiting else "holds", now=True)
    for status in state.snapshot.statuses:
        for name in _participants(status):
            yield Use(job_of(name), status.ref.id, "arrives")
        for failure in failures(status):
            awaited = (name for name in failure.waited_for.split() if name in state.objects)
            yield from (Use(job_of(failure.shown), name, "waits") for name in awaited)


def _unlisted_arrivals(state: State, job_of: JobOf) -> Iterator[Use]:
    """Yield the arrivals that unfinished work will make at unused keys and idle wait groups, which list none."""
    for pod, origin in state.graph.unfinished_work.items():
        for object_id in origin.arrives_at:
            named_ref = named_object(object_id, state.namespace)
            ref = state.graph.defined(named_ref) if named_ref else None
            if ref and (state.graph.is_unused_key(ref) or state.graph.statuses[ref].phase == "Idle"):
                yield Use(job_of(pod), ref.id, "arrives")


def _participants(status: object) -> Iterable[str]:
    """Return the names of all that a barrier or wait group counts, still expects, or has seen fail."""
    if isinstance(status, BarrierStatus):
        return [participant.shown for participant in (*status.arrivals, *status.missing, *status.failures)]
    if isinstance(status, WaitGroupStatus):
        return [participant.shown for participant in (*status.members, *status.missing, *status.failures)]
    return ()


def _gate_uses(state: State) -> Iterator[Use]:
    """Yield an arrow to each gate from each object that its conditions name."""
    for status in state.snapshot.statuses:
        if isinstance(status, GateStatus):
            for check in status.latest_checks or unmet(status):
                yield Use(check.ref.relative_to(state.namespace), status.ref.id, "opens")


def _present_states(state: State, present_uses: Collection[Use], job_of: JobOf) -> States:
    """Return the present state and tone of objects and jobs. Each step overrides those before it."""
    statuses = state.snapshot.statuses
    states: States = {}

    # The objects of the namespace, and of those that share their locks with it.
    status_by_name = host_statuses(state.graph) | {status.ref.id: status for status in statuses}
    states |= {name: (share_of(status).text, phase_of(status)) for name, status in status_by_name.items()}

    # Jobs, by what they do. Work says more about a job than an arrival, and a wait says most.
    expected_jobs = {job_of(missing.shown) for status in statuses for missing in getattr(status, "missing", ())}
    unfinished_members = {job_of(member.shown) for status in statuses for member in getattr(status, "members", ())}
    jobs_by_state = {
        "arrived": {use.actor for use in present_uses if use.how == "arrives"},
        "expected": expected_jobs,
        "works": unfinished_members | {use.actor for use in present_uses if use.how == "holds"},
        "waits": {use.actor for use in present_uses if use.how == "waits"},
    }
    for word, jobs in jobs_by_state.items():
        states |= dict.fromkeys(jobs, (word, word))

    # Jobs whose wait has failed, then superseded participants, then those that have really failed.
    for pod, ref in state.graph.failed_waits.items():
        states[job_of(pod)] = SUPERSEDED if is_superseded(state.graph.statuses.get(ref)) else UPSTREAM_FAILED
    # A failure is real if it `needs_action`, and `shown` is the name of its participant.
    for status in statuses:
        states |= {job_of(failure.shown): SUPERSEDED for failure in failures(status) if not failure.needs_action}
    for status in statuses:
        real_failures = [failure for failure in failures(status) if failure.needs_action]
        for failure in real_failures:
            states[job_of(failure.shown)] = UPSTREAM_FAILED if failure.waited_for else FAILED
        if real_failures and all(failure.waited_for for failure in real_failures):
            states[status.ref.id] = share_of(status).text, "upstream"
    return states


def _condition_states(state: State, boxes: JobBoxes) -> States:
    """Return the state and tone of each job and object that the condition of a gate names."""
    states: States = {}
    for status in state.snapshot.statuses:
        if isinstance(status, GateStatus):
            for check in status.latest_checks:
                states[boxes.name_of(check.ref.relative_to(state.namespace))] = _condition_state(check, status)
    return states


def _condition_state(condition: Check, gate: GateStatus) -> tuple[str, str]:
    """Return the state and tone of the object that a condition of a gate names."""
    if condition.met:
        return "was met" if gate.verdict == "Open" else "met", "ready"
    return SUPERSEDED if condition.is_superseded else ("not met", "waiting")
