"""Computes the arrows and states that the annotation `wait-for` adds to the graph of a pipeline. Does no I/O.

A *use* is an arrow of the graph. A *tone* is the name of the style in which a box is drawn. A pod's *origin* is the
controller's record of it, with its workload, what it awaits, and its *run*: the execution of a pipeline, such as
tonight's date. `job_of` maps a pod to the name of its job's box.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from koncli.ui.uses import Use
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from koncli.ui.state import State

__all__ = ["RUNNING", "between_jobs", "recorded_uses", "running_jobs", "unmet_states"]

RUNNING: Final = ("running", "works")
"""The state and the tone of a job that runs."""
WORKLOADS_SHOWN: Final = 30
_JOB_KINDS: Final = frozenset({"job", "deployment"})
"""The kinds that the graph shows as jobs, by their names alone."""
_STATES: Final = {"pending": ("not met", "waiting"), "absent": ("missing", "waiting"), "failed": ("failed", "failed")}
"""The state and the tone of an awaited object, by the outlook of the unmet condition."""


def recorded_uses(state: State, job_of: Callable[[str], str], run: str | None = None) -> Iterator[Use]:
    """Yield what the newest pod of each workload waits for, or has waited for. With a `run`, only its pods count."""
    shown_workloads: set[str] = set()
    for pod, origin in sorted(state.snapshot.origins.items(), key=lambda item: -item[1].created_ms):
        if (
            origin.awaits
            and origin.group not in shown_workloads
            and run in {None, origin.run}
            and len(shown_workloads) < WORKLOADS_SHOWN
        ):
            shown_workloads.add(origin.group)
            for name in origin.awaits:
                keyed_name = f"{name}/{origin.run}"
                yield Use(job_of(pod), keyed_name if keyed_name in state.objects else name, "waits")


def between_jobs(use: Use) -> Use:
    """Turn a wait for `job/migrate` into an arrow from the box `migrate`, which has that Job's own uses too.

    Uses of anything but Jobs and Deployments are returned as they are.
    """
    name = _box_name(use.object)
    return use if name == use.object else use._replace(object=name, how="follows")


def unmet_states(state: State) -> dict[str, tuple[str, str]]:
    """Return the state and the tone of each object that keeps a pod waiting."""
    waits = state.graph.waits()
    return {_box_name(wait.ref.id): _STATES[wait.condition.outlook] for wait in waits if wait.condition}


def running_jobs(state: State, job_of: Callable[[str], str]) -> set[str]:
    """Return the Jobs with a pod whose app runs.

    A Job without annotations has no origin. That it runs is seen only in the conditions of the pods that wait for it.
    """
    waiting = {wait.actor for wait in state.graph.waits()}
    pods = ((pod, origin) for pod, origin in state.snapshot.origins.items() if pod not in waiting)
    jobs = {job_of(pod) for pod, origin in pods if origin.kind == "Job" and origin.started_ms and origin.is_live}
    unmet = ((wait.ref, wait.condition) for wait in state.graph.waits() if wait.condition)
    unmet = ((ref, each) for ref, each in unmet if not is_selector(ref.name))  # the box of a selector is no Job
    awaited = {_box_name(ref.id) for ref, each in unmet if (each.check.type, each.summary) == ("Job", "Running")}
    return jobs | (awaited - set(map(job_of, waiting)))


def _box_name(object_id: str) -> str:
    """Return the name of an object's box: `migrate` for `job/migrate`, but `mutex/db` for `mutex/db`."""
    kind, _, name = object_id.partition("/")
    return name if kind in _JOB_KINDS else object_id
