"""The arrows and states that `wait-for` adds to the graph of a pipeline."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from koncli.ui.uses import Use
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from koncli.ui.state import State

__all__ = ["RUNNING", "between_jobs", "recorded_uses", "running_jobs", "unmet_states"]

RUNNING: Final = ("running", "works")
WORKLOADS_SHOWN: Final = 30
_JOB_KINDS: Final = frozenset({"job", "deployment"})
"""The kinds that the graph shows as jobs, by their names alone."""
_STATES: Final = {"pending": ("not met", "waiting"), "absent": ("missing", "waiting"), "failed": ("failed", "failed")}


def recorded_uses(state: State, job_of: Callable[[str], str], run: str | None = None) -> Iterator[Use]:
    """Yield what the newest pod of each workload waits for, or has waited for. With a `run`, only its pods count."""
    shown: set[str] = set()
    for pod, origin in sorted(state.snapshot.origins.items(), key=lambda item: -item[1].created_ms):
        if origin.awaits and origin.group not in shown and run in {None, origin.run} and len(shown) < WORKLOADS_SHOWN:
            shown.add(origin.group)
            for name in origin.awaits:
                in_run = f"{name}/{origin.run}"
                yield Use(job_of(pod), in_run if in_run in state.objects else name, "waits")


def between_jobs(use: Use) -> Use:
    """Lead the arrow of a wait for a Job from the box that shows this Job's own waits and arrivals."""
    name = _box_name(use.object)
    return use if name == use.object else use._replace(object=name, how="follows")


def unmet_states(state: State) -> dict[str, tuple[str, str]]:
    """Return the state and the tone of each object that keeps a pod waiting."""
    waits = state.graph.waits()
    return {_box_name(wait.ref.id): _STATES[wait.condition.outlook] for wait in waits if wait.condition}


def running_jobs(state: State, job_of: Callable[[str], str]) -> set[str]:
    """Return the Jobs with a pod whose app works. Of a Job without annotations, only its waiters know that."""
    waiting = {wait.actor for wait in state.graph.waits()}
    pods = ((pod, origin) for pod, origin in state.snapshot.origins.items() if pod not in waiting)
    jobs = {job_of(pod) for pod, origin in pods if origin.kind == "Job" and origin.started_ms and origin.is_live}
    unmet = ((wait.ref, wait.condition) for wait in state.graph.waits() if wait.condition)
    unmet = ((ref, each) for ref, each in unmet if not is_selector(ref.name))  # the box of a selector is no Job
    awaited = {_box_name(ref.id) for ref, each in unmet if (each.check.type, each.summary) == ("Job", "Running")}
    return jobs | (awaited - set(map(job_of, waiting)))


def _box_name(object_id: str) -> str:
    kind, _, name = object_id.partition("/")
    return name if kind in _JOB_KINDS else object_id
