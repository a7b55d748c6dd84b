"""Answers "which activities belong to the same *run*, or execution of a pipeline?" Does no I/O.

An *activity* is a wait, a lease, an arrival or work, and its *actor* is the pod, Job or holder that did it. There are
two methods:

1. By name. The key of a keyed barrier, wait group, gate or Once names a run, and so does the `run` of a pod with
   `wait-for`. If `load` arrives at `barrier/loaded/monday`, its wait for `mutex/db` belongs to the run `monday` too.
2. By time, for all other activities. A new run begins after a pause of more than five minutes, or after a reset.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from dataclasses import dataclass, replace
from itertools import chain
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.explain.past.history import BY_JOB
from konductor_core.flows.reading.namespace_snapshots import named_object
from konductor_core.values.durations import MINUTE, date_time

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.explain.past.activities import Activity
    from konductor_core.explain.past.history import History
    from konductor_core.values.origins import Origins

__all__ = ["PAUSE", "Run", "end_of", "of_jobs", "part_of", "runs"]

PAUSE: Final = 5 * MINUTE
"""A run without a key ends when nothing was waited for and nothing was held for longer than this."""


@dataclass(frozen=True, slots=True)
class Run:
    """One execution of a pipeline."""

    name: str
    """Its key, or else the time of its start."""
    start_ms: int
    end_ms: int | None
    """None if it has not ended yet."""
    actors: Mapping[str, tuple[Activity, ...]]
    """The activities of each actor. The actors are in the order of their first activity."""
    is_keyed: bool = False

    @property
    def activities(self) -> tuple[Activity, ...]:
        """All activities, by actor."""
        return tuple(chain.from_iterable(self.actors.values()))


def runs(past: History) -> list[Run]:
    """Return all runs, the newest first.

    A pod belongs to the run in which it arrived, else to that for which it waited. An activity of another run's pod
    belongs to this one, too, if it is about an object of this run.
    """
    finder = _RunFinder(past)
    keyed: defaultdict[str, list[Activity]] = defaultdict(list)
    unkeyed = []
    for activity in past.activities:
        keys = {_key_of(activity), finder.key_of(activity)} - {""}
        for key in keys:
            keyed[key].append(activity)
        if not keys:
            unkeyed.append(activity)
    all_runs = [_run(key, members, past.origins) for key, members in keyed.items()]
    all_runs += [_run("", members, past.origins) for members in _split_by_time(unkeyed, past)]
    return sorted(all_runs, key=lambda run: (run.start_ms, run.name), reverse=True)


def end_of(each: Activity) -> int | None:
    """Return when an actor was done with an activity, or None if it is not.

    A start that a semaphore with a window has allowed takes no time, although the semaphore counts it for longer.
    """
    return each.start_ms if each.kind == "started" else each.end_ms


def of_jobs(found: Sequence[Activity], origins: Origins) -> Sequence[Activity]:
    """Return the activities without the leases and lock waits of Deployments. If nothing would be left, return all.

    A Deployment holds and waits for as long as it exists, so a run that included those activities would never end.
    """
    return [
        activity
        for activity in found
        if activity.is_at_latch or activity.is_condition or origins.of(activity.actor).kind != "Deployment"
    ] or found


def part_of(run: Run, activities: Sequence[Activity], origins: Origins) -> Run:
    """Return a run with only some of its activities, and with their start and end."""
    ordered = sorted(activities, key=lambda activity: activity.start_ms)
    return replace(_run("", ordered, origins), name=run.name, is_keyed=run.is_keyed)


def _key_of(activity: Activity) -> str:
    """Return the run that an activity's object names, or "". The key of a lock, such as a table, is no run."""
    return activity.ref.key if activity.is_at_latch else ""


def _run(key: str, members: Sequence[Activity], origins: Origins) -> Run:
    jobs = of_jobs(members, origins)
    start_ms = jobs[0].start_ms
    ends = [end_of(activity) for activity in jobs]
    actors = defaultdict(list)
    for activity in members:
        actors[activity.actor].append(activity)
    return Run(
        name=key or date_time(start_ms),
        start_ms=start_ms,
        end_ms=None if None in ends else max(end for end in ends if end is not None),
        actors={actor: tuple(activities) for actor, activities in actors.items()},
        is_keyed=bool(key),
    )


def _recorded_run(pod: str, origins: Origins) -> str:
    """Return the key that a pod's first keyed wait names, such as `monday` in `barrier/loaded/monday`; else its run."""
    targets = origins.pods[pod].waits_at if pod in origins.pods else ()
    latches = (named_object(target, "default") for target in targets)
    return next((latch.key for latch in latches if latch and latch.key), origins.run_of(pod))


class _RunFinder:
    """Finds the run to which an actor belongs at a time: that of its nearest arrival, else of its nearest wait.

    A pod that has done neither, because it failed, still works or found its barrier open, belongs to the run that is
    recorded for the pod, else to the run of its Job. A hold, which is a lock of a whole run, has the run in its record.
    """

    def __init__(self, past: History) -> None:
        waits = defaultdict[str, list[tuple[int, str]]](list)
        arrivals = defaultdict[str, list[tuple[int, str]]](list)
        self._origins = past.origins
        self._runs_by_job = defaultdict[str, list[tuple[int, str]]](list)
        """By Job or index: the time and the run of each of its waits and arrivals at keyed objects."""
        for activity in past.activities:
            if key := _key_of(activity):
                by_actor = arrivals if activity.kind in BY_JOB else waits
                by_actor[activity.actor].append((activity.start_ms, key))
                self._runs_by_job[self._origins.of(activity.actor).work].append((activity.start_ms, key))
        for name, key in past.expected:
            self._runs_by_job[self._origins.of(name).work].append((past.now_ms, key))
        keys = {key for moments in self._runs_by_job.values() for _, key in moments}
        keys.update(origin.run for origin in self._origins.pods.values() if origin.awaits and origin.run)
        holds = {actor: [(hold.since_ms, hold.run)] for actor, hold in past.holds.items() if hold.run in keys}
        recorded = {actor: _recorded_run(actor, past.origins) for actor in past.actors.values()}
        pods = {actor: [(0, run)] for actor, run in recorded.items() if run in keys}
        # The later sources override the earlier ones. Each has a list of (time, run) for an actor.
        self._runs_by_actor = {**pods, **holds, **waits, **arrivals}

    def key_of(self, activity: Activity) -> str:
        """Return the key of the run to which an activity belongs because of its actor, or nothing."""
        timed_runs = self._runs_by_actor.get(activity.actor) or self._runs_by_job.get(
            self._origins.of(activity.actor).work
        )
        if not timed_runs:
            return ""
        after = bisect_left(timed_runs, (activity.start_ms, ""))
        neighbours = timed_runs[max(0, after - 1) : after + 1]
        _, nearest_run = min(neighbours, key=lambda timed_run: abs(timed_run[0] - activity.start_ms))
        return nearest_run


def _split_by_time(activities: Sequence[Activity], past: History) -> list[list[Activity]]:
    """Split activities at pauses and resets. Those of Deployments belong to each run in which they take place."""
    jobs = of_jobs(activities, past.origins)
    spans: list[tuple[int, int, Activity | None]] = [
        (activity.start_ms, _end_or_now(activity, past), activity) for activity in jobs
    ]
    # The time between the first arrival at a barrier and its opening is no pause: the other Jobs are at work.
    spans += [(start_ms, end_ms, None) for start_ms, end_ms in past.arriving]
    groups: list[list[Activity]] = []
    last_ms = -inf
    # The last Job of a pipeline often resets its barriers for the next run, so work does not bridge a reset.
    last_event_ms = -inf
    for start_ms, end_ms, activity in sorted(spans, key=lambda span: span[:2]):
        if start_ms > last_ms + PAUSE or _has_reset(past, last_event_ms, start_ms):
            groups.append([])
        last_ms = max(last_ms, end_ms)
        is_work = activity is not None and activity.kind == "worked"
        last_event_ms = max(last_event_ms, start_ms if is_work else end_ms)
        if activity:
            groups[-1].append(activity)
    groups = [group for group in groups if group]
    if len(jobs) < len(activities):
        job_activity_ids = {id(activity) for activity in jobs}
        services = [activity for activity in activities if id(activity) not in job_activity_ids]
        groups = [_with_overlapping(services, group, past) for group in groups]
    return groups


def _with_overlapping(services: Sequence[Activity], group: list[Activity], past: History) -> list[Activity]:
    """Return the activities of a run, with those of `services` that overlap it in time."""
    start_ms = group[0].start_ms
    end_ms = max(_end_or_now(activity, past) for activity in group)
    during = [
        activity for activity in services if activity.start_ms <= end_ms and _end_or_now(activity, past) >= start_ms
    ]
    return sorted([*group, *during], key=lambda activity: activity.start_ms)


def _end_or_now(activity: Activity, past: History) -> int:
    end_ms = end_of(activity)
    return past.now_ms if end_ms is None else end_ms


def _has_reset(past: History, after_ms: float, until_ms: int) -> bool:
    return bisect_right(past.resets, after_ms) < bisect_right(past.resets, until_ms)
