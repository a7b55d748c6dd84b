"""The roster of one barrier or wait group: who has done their work, who is at it, and who has failed.

A pod has succeeded if it ended so while nothing was stopping it. Of a pod that was evicted or deleted, the exit code
says nothing: it has succeeded only if its Job counts that.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.flows.upkeep import EXPECTED, Expected
from konductor_core.models.failures import Failure
from konductor_core.values.participants import Participant, participant_of
from konductor_core.work.attempts import UNKNOWN, Exit

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from konductor_core.work.attempts import Attempt, Goal
    from konductor_core.work.jobs import Job

__all__ = ["Entry", "Roster", "roster"]


class Entry(NamedTuple):
    """A pod at one object, and the participant that it is there."""

    pod: Attempt
    goal: Goal
    who: Participant

    @property
    def is_by_controller(self) -> bool:
        """True if the pod does not arrive by itself."""
        return self.goal.on in {"success", "completion"}


@dataclass(slots=True)
class Roster:
    """The pods that have `done` their work, and the workers of a gang that have `left`.

    `expected` are the participants that are at work or have failed, by ID. `unlisted` more are at work.
    """

    done: list[Entry] = field(default_factory=list)
    left: list[Entry] = field(default_factory=list)
    expected: dict[str, Expected] = field(default_factory=dict)
    unlisted: int = 0


def roster(pods: Iterable[tuple[Attempt, Goal]], jobs: Mapping[str, Job], since_ms: int = 0) -> Roster:
    """Return the roster of the pods at one object. `jobs` are by uid. Failures before `since_ms` are left out."""
    teams: defaultdict[str, list[Entry]] = defaultdict(list)
    for pod, goal in sorted(pods, key=lambda each: (each[0].created_ms, each[0].ended_ms)):
        teams[pod.job_uid or pod.uid].append(_entry(pod, goal, jobs.get(pod.job_uid)))
    found, failed = Roster(), dict[str, Expected]()
    for uid, team in teams.items():
        job = jobs.get(uid)
        succeeded = _succeeded(team, job)
        for each in team:
            if each.pod.uid in succeeded or _is_completed(each, job):
                found.done.append(each)
            elif each.goal.on == "gang" and (each.pod.is_over or each.pod.stopped):
                found.left.append(each)
        if 0 < (job.ended_ms if job else team[-1].pod.ended_ms) < since_ms:
            continue
        if job.outcome == "Failed" if job else _has_failed_alone(team[-1].pod):
            failed |= {each.id: each for each in _failures(team, job, succeeded)}
        else:
            _add_workers(found, team, job, succeeded)
    found.expected = failed | found.expected  # another attempt may still do the work of one that has failed
    return found


def _entry(pod: Attempt, goal: Goal, job: Job | None) -> Entry:
    who = participant_of(
        (pod.name, pod.uid),
        (pod.job, pod.job_uid),
        work=pod.work or (job.work if job else pod.job),
        index=pod.index,
        is_pool=pod.is_pool if pod.work or job is None else job.completions != 1,
        given=pod.given if goal.arrival in {"", UNKNOWN} else goal.arrival,
    )
    return Entry(pod, goal, who)


def _succeeded(team: list[Entry], job: Job | None) -> set[str]:
    """Return the uids of the pods of one Job that have succeeded."""
    pods = [each.pod for each in team if each.pod.is_over and each.pod.phase != "Failed"]
    found = {pod.uid for pod in pods if pod.finished or (job and job.counts(pod))}
    if job and job.outcome == "Complete" and team[0].who.pool:  # nobody may have watched which ones it counted
        unseen = max(0, job.succeeded - len(found.union(job.counted)))
        found.update([pod.uid for pod in pods if pod.ended and pod.uid not in found][:unseen])
    return found


def _is_completed(entry: Entry, job: Job | None) -> bool:
    """Tell if a pod arrives although it has failed. One that was stopped does not while its Job may replace it."""
    pod = entry.pod
    is_last = not pod.job_uid or (job is not None and job.outcome == "Failed")
    return entry.goal.on == "completion" and pod.ended and (pod.finished or is_last)


def _has_failed_alone(pod: Attempt) -> bool:
    return not pod.job_uid and not pod.restarts and pod.ended and (pod.phase == "Failed" or not pod.finished)


def _owed(team: list[Entry], job: Job | None, succeeded: set[str]) -> tuple[list[Entry], int]:
    """Return the last pod of each participant that has not succeeded, and the number of further ones.

    An index that has had no pod gets one with the Job's uid.
    """
    done = {each.who.id for each in team if each.pod.uid in succeeded}
    owed = {each.who.id: each for each in team if each.who.id not in done}
    pod, goal, _ = team[-1]
    if job is None or not pod.index or job.by_index or pod.given or goal.arrival not in {"", UNKNOWN}:
        return list(owed.values()), 0
    known = {each.pod.index for each in team}
    for index in islice((each for each in map(str, job.open_indexes()) if each not in known), EXPECTED):
        entry = _entry(replace(pod, uid=job.uid, index=index, stopped="", exit=Exit()), goal, job)
        owed[entry.who.id] = entry
    return list(owed.values()), max(0, job.completions - max(job.succeeded, len(done)) - len(owed))


def _add_workers(found: Roster, team: list[Entry], job: Job | None, succeeded: set[str]) -> None:
    """Add the participants of a Job that has not failed. Their former failures no longer count."""
    active = job if job and job.is_active else None
    workers, more = [each for each in team if not each.pod.is_over], 0
    cleared = [each for each in team if each.pod.uid in succeeded and each.goal.on == "command"]
    if pool := team[-1].who.pool:
        more = max(0, (active.completions or 1) - max(active.succeeded, len(succeeded)) - len(workers)) if active else 0
        if active or workers or (job and job.outcome):
            found.expected[pool] = Expected(pool, is_listed=False)
    elif active:
        workers, more = _owed(team, active, succeeded)
    for each in cleared:
        found.expected.setdefault(each.who.id, Expected(each.who.id, is_listed=False))
    for _, goal, who in workers:
        found.expected[who.id] = Expected(who.id, who.name, is_listed=goal.arrival != UNKNOWN)
    found.unlisted += more + sum(each.goal.arrival == UNKNOWN for each in workers)


def _failures(team: list[Entry], job: Job | None, succeeded: set[str]) -> list[Expected]:
    """Return the participants of a failed Job that did not succeed. A pool is one of them."""
    owed, more = _owed(team, job, succeeded)
    owed = [each for each in owed if not (job and job.counts(each.pod))]
    owed.sort(key=lambda each: (not each.pod.finished, not each.pod.why))  # causes before their victims
    if job and (pool := team[-1].who.pool):
        total = job.completions or job.succeeded + 1
        failure = _failure((owed or team)[0].pod, Participant(pool, job.name), job, max(1, total - job.succeeded))
        return [Expected(pool, job.name, failure, total)]
    more += len(owed[EXPECTED:])
    failures = [_failure(pod, who, job, 1 if at else 1 + more) for at, (pod, _, who) in enumerate(owed[:EXPECTED])]
    return [Expected(each.id, each.name, each, each.lost) for each in failures]


def _failure(pod: Attempt, who: Participant, job: Job | None, lost: int) -> Failure:
    has_logs = not pod.gone and pod.uid != pod.job_uid
    found = Failure(
        id=who.id,
        name=who.name,
        reason=pod.why or "the pod has failed",
        at_ms=pod.ended_ms,
        pod=pod.name if has_logs or job is None else "",
        container=pod.exit.container,
    )
    if job is None:
        return found
    reason = ", ".join(filter(None, (pod.why, f"job/{job.name} ended with {job.reason or 'a failure'}")))
    return replace(
        found,
        reason=reason,
        at_ms=job.ended_ms,
        lost=lost,
        job=job.name,
        cron_job=job.cron_job,
        scheduled=job.scheduled,
    )
