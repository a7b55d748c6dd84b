"""Computes the arrows and states that the annotation `wait-for` adds to the graph of a pipeline. Does no I/O.

A *use* is an arrow of the graph. A *tone* is the name of the style in which a box is drawn. A pod's *origin* is the
controller's record of it, with its workload, what it awaits, and its *run*: the execution of a pipeline, such as
tonight's date. `job_of` maps a pod to the name of its job's box.
"""

from typing import TYPE_CHECKING, Final

from koncli.ui.uses import Use
from koncli.ui.views.job_boxes import selections
from koncli.ui.views.job_results import SUPERSEDED
from konductor_core.explain.live.failed_jobs import awaited_job
from konductor_core.flows.reading.namespace_snapshots import named_object
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from koncli.ui.state import State
    from koncli.ui.views.job_boxes import JobBoxes
    from koncli.ui.views.selector_boxes import SelectorBoxes
    from konductor_core.conditions.wait_for import Unmet

__all__ = ["RUNNING", "present_selections", "recorded_uses", "running_jobs", "unmet_states", "without_namesakes"]

RUNNING: Final = ("running", "works")
"""The state and the tone of a job that runs."""
WORKLOADS_SHOWN: Final = 30
_STATES: Final = {"pending": ("not met", "waiting"), "absent": ("missing", "waiting"), "failed": ("failed", "failed")}
"""The state and the tone of an awaited object, by the *outlook* of the unmet condition: whether that may yet be met, or
its object is missing or has failed."""


def recorded_uses(state: State, job_of: Callable[[str], str], run: str | None = None) -> Iterator[Use]:
    """Yield what the newest pod of each workload waits for, or has waited for. With a `run`, only its pods count."""
    shown_workloads: set[str] = set()
    newest_first = sorted(state.snapshot.origins.items(), key=lambda item: -item[1].created_ms)
    for pod, origin in newest_first:
        if not origin.awaits or run not in {None, origin.run}:
            continue
        workload = origin.group  # the Jobs of one CronJob count as one
        if workload in shown_workloads or len(shown_workloads) >= WORKLOADS_SHOWN:
            continue
        shown_workloads.add(workload)
        for name in origin.awaits:
            yield Use(job_of(pod), _with_default_key(state, name, origin.run), "waits", run=origin.run)
        for wait in origin.waited:
            yield from selections(wait.target, [wait.job], origin.run)


def _with_default_key(state: State, name: str, run: str) -> str:
    """Return `barrier/loaded/monday` for a keyed `barrier/loaded` in the run `monday`, even if that key is unused."""
    ref = named_object(name, state.namespace)
    if ref is None or ref.in_run(run) == ref:
        return name
    meant_ref = state.graph.defined(ref.in_run(run))
    return meant_ref.id if meant_ref else name


def present_selections(state: State) -> Iterator[Use]:
    """Yield a use from each Job that keeps a pod waiting to the selector that matches it."""
    for wait in state.graph.waits():
        if wait.condition:
            yield from selections(wait.ref.id, wait.condition.jobs, state.graph.origins.run_of(wait.actor))


def without_namesakes(state: State, uses: Iterable[Use]) -> set[Use]:
    """Return the uses, except those that lead to a selector from a Job whose name has since gone to another run."""
    return {use for use in uses if use.how != "belongs" or _is_of_run(state, use.actor, use.run)}


def _is_of_run(state: State, object_id: str, run: str) -> bool:
    """Return whether an object counts for the pods of a run. Only a Job of another run does not."""
    return state.graph.failed_jobs.is_of_run(awaited_job(object_id), run)


def unmet_states(state: State, boxes: JobBoxes, selectors: SelectorBoxes) -> dict[str, tuple[str, str]]:
    """Return the state and the tone of each object that keeps a pod waiting, and of the Jobs of such a selector."""
    states = {}
    for wait in state.graph.waits():
        condition = wait.condition
        if not condition:
            continue
        run = state.graph.origins.run_of(wait.actor)
        selected_ids = [use.actor for use in selections(wait.ref.id, condition.jobs, run)]
        for object_id in (wait.ref.id, *selected_ids):
            # Tuesday's `extract` is missing for Monday's pod, but has not failed because Monday's `extract` did.
            if condition.outlook == "absent" or _is_of_run(state, object_id, run):
                states[selectors.name_of(boxes.name_of(object_id), run)] = _state_of(condition)
    return states


def _state_of(condition: Unmet) -> tuple[str, str]:
    if condition.check.is_superseded:
        return SUPERSEDED
    if condition.outlook == "failed" and condition.may_stay_unmet:  # `=Failed` is lost because the Job has succeeded
        return _STATES["pending"]
    return _STATES[condition.outlook]


def running_jobs(state: State, job_of: Callable[[str], str], boxes: JobBoxes) -> set[str]:
    """Return the Jobs with a pod whose app runs.

    That a Job without annotations runs is seen only in the conditions of the pods that wait for it.
    """
    waiting_pods = {wait.actor for wait in state.graph.waits()}
    waiting_pods.update(request.actor for request in state.host_requests if request.is_waiting)

    # A pod runs if it has started, has not ended, and waits for nothing.
    jobs = set()
    for pod, origin in state.snapshot.origins.items():
        if pod not in waiting_pods and origin.kind == "Job" and origin.started_ms and origin.is_live:
            jobs.add(job_of(pod))

    awaited_jobs = set()
    for wait in state.graph.waits():
        condition = wait.condition
        if not condition or is_selector(wait.ref.name):  # the box of a selector is no Job
            continue
        if condition.check.type == "Job" and condition.summary == "Running":
            awaited_jobs.add(boxes.name_of(wait.ref.id))
    waiting_jobs = {job_of(pod) for pod in waiting_pods}
    return jobs | (awaited_jobs - waiting_jobs)
