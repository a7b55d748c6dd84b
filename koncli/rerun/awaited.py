"""Answers which Jobs of its run a Job awaits, also those that are missing but that a CronJob can make. Does no I/O.

A *run* is one execution of a pipeline, such as tonight's. A Job *awaits* the Jobs that its `wait-for` names or selects,
and those that arrive at the keyed barriers and wait groups for which it waits, also through a gate. A *keyed* object
has an independent copy for each *key*, which is by default the run.

For example, `report` of the run `2026-12-14` has `wait-for: job[stage=extract]:24`. The hourly CronJob `extract` gives
its Jobs that label, and 24 of its times have that run. If three of these Jobs still exist, the other 21 are *missing*.
"""

from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from koncli.rerun.jobs import PipelineJob, local_time, time_of
from konductor_core.check.run_times import AmbiguousRun, RunSchedule
from konductor_core.conditions.evaluate import references
from konductor_core.conditions.selections import is_of_run
from konductor_core.errors import InvalidInput, quoted
from konductor_core.explain.live.sentences import counted
from konductor_core.models import BarrierSpec, GateStatus
from konductor_core.models.wait_conditions import JobSelector
from konductor_core.pods.annotations import ARRIVES, Annotation
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import KubeJob
from konductor_core.values.selectors import selects

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from koncli.rerun.jobs import Json
    from koncli.rerun.state import ClusterState
    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

_MAX_TIMES: Final = 1_000
"""The most times of one CronJob and run that are computed. That is far more than one command may start."""
_BY_TIME_HINT: Final = "nothing was changed; start its Job with koncli rerun cronjob/{} --scheduled TIME"


@dataclass(slots=True)
class Awaited:
    """What one Job awaits."""

    jobs: list[PipelineJob] = field(default_factory=list)
    """The Jobs that exist, and those that can be made."""
    shortages: list[str] = field(default_factory=list)
    """A sentence for each wait that these Jobs cannot meet."""


def jobs_of_run(state: ClusterState, cron_job: Json, run: str) -> list[PipelineJob]:
    """Return a CronJob's Jobs of a run, and add the missing ones to `state`.

    Raises `InvalidInput` if the run has no time, an ambiguous time, or a time in the future.
    """
    name, pattern = cron_job["metadata"]["name"], _run_pattern(cron_job)
    if not pattern:
        raise InvalidInput(f"the pods of cronjob/{name} have no {Annotation.RUN}", hint=_BY_TIME_HINT.format(name))
    times = _times_of(cron_job, pattern, run)
    known = [job for job in state.jobs.values() if job.cron_job is cron_job and job.run == run]
    if not times and not known:
        schedule = quoted(cron_job["spec"]["schedule"])
        raise InvalidInput(
            f"no time of cronjob/{name}, with the schedule {schedule}, gives the run {quoted(run)}",
            hint=f"nothing was changed; name a run that its {Annotation.RUN} {quoted(pattern)} has at such a time",
        )
    _refuse_future(state, cron_job, run, times)
    return known + _add_missing(state, cron_job, times, known)


def awaited_by(state: ClusterState, waiter: PipelineJob, *, needs_whole_run: bool) -> Awaited:
    """Return the Jobs that a Job awaits, and add the missing ones to `state`.

    Raises `InvalidInput` if the times of a CronJob are ambiguous and none of its Jobs is left, or if a wait needs a
    time in the future. With `needs_whole_run`, every time of the run counts as needed.
    """
    search = _Search(state, waiter, needs_whole_run=needs_whole_run)
    for condition in waiter.job_conditions:
        if isinstance(condition, JobSelector):
            search.add_selected(condition)
        else:
            search.add_named(condition.name)
    for ref in sorted(waiter.waits):
        search.add_behind(ref)
    return search.awaited


def cron_jobs_after(state: ClusterState, jobs: Sequence[PipelineJob], run: str) -> Iterator[str]:
    """Yield the CronJobs that wait for one of these Jobs of a run, and whose own Job of that run is gone."""
    with_job = {job.cron_job["metadata"]["name"] for job in state.jobs.values() if job.cron_job and job.run == run}
    for name in sorted(state.cron_jobs.keys() - with_job):
        cron_job = state.cron_jobs[name]
        with suppress(InvalidInput):  # its times are ambiguous, or the webhook refuses its pods
            times = _times_of(cron_job, _run_pattern(cron_job), run)
            if times and times[0] <= _now(state):
                waiter = PipelineJob.scheduled(cron_job, times[0])
                if any(
                    waiter.selects_job(job)
                    or job.name in waiter.awaited_jobs
                    or not waiter.waits.isdisjoint(job.arrives)
                    for job in jobs
                ):
                    yield name


class _Search:
    """Collects what one Job awaits, wait by wait."""

    def __init__(self, state: ClusterState, waiter: PipelineJob, *, needs_whole_run: bool) -> None:
        self._state = state
        self._waiter = waiter
        self._needs_whole_run = needs_whole_run
        self._seen_objects: set[ObjectRef] = set()
        self.awaited = Awaited()

    def add_named(self, name: str) -> None:
        """Add the Job of `job/NAME`. A CronJob can make it if the name has that CronJob's name and a time."""
        state, run = self._state, self._waiter.run
        cron_job_name = name.rpartition("-")[0]
        moment = time_of(name, cron_job_name) if cron_job_name in state.cron_jobs else None
        if moment and name not in state.jobs and name not in state.bodies:
            cron_job = state.cron_jobs[cron_job_name]
            _refuse_future(state, cron_job, run, [local_time(moment, cron_job)])
            state.add(PipelineJob.scheduled(cron_job, moment))
        job = state.jobs.get(name)
        if job and is_of_run(job.run, run, is_selected=False):
            self.awaited.jobs.append(job)
        elif job:
            self._note_shortage(f"job/{name}, which is of run {job.run}")
        elif name not in state.bodies:
            self._note_shortage(f"job/{name}, which is gone, and which no CronJob can make")

    def add_selected(self, selector: Condition) -> None:
        """Add the Jobs of `job[LABELS]`."""
        waiter = self._waiter
        patterns = {}
        for name, cron_job in self._state.cron_jobs.items():
            pattern = _run_pattern(cron_job)
            if selects(selector.name, _template(cron_job).own_labels) and (pattern or not waiter.run):
                patterns[name] = pattern if waiter.run else ""  # a pod without a run selects the Jobs of all times

        def is_selected(job: PipelineJob) -> bool:
            return is_of_run(job.run, waiter.run, is_selected=True) and selects(selector.name, job.own_labels)

        def count(jobs: Sequence[PipelineJob]) -> int:
            return len({job.work for job in jobs if job.work != waiter.work})

        needed = selector.value or 1
        jobs = self._collect(patterns, waiter.run, is_selected, lambda jobs: count(jobs) >= needed)
        if count(jobs) < needed:
            self._note_shortage(f"{counted(needed, 'Job')} of {selector}, but {_only(count(jobs))}")

    def add_behind(self, ref: ObjectRef) -> None:
        """Add the Jobs that open a barrier, wait group or gate. Only the key of a keyed one belongs to a run."""
        state, waiter = self._state, self._waiter
        is_own_latch = ref.kind in set(Kind) and Kind(ref.kind).opens and ref.namespace == state.namespace
        parent = state.read(ref.parent, "") if is_own_latch else None
        ref = ref.in_run(waiter.run)
        if not parent or not parent.spec.keyed or not ref.key or ref in self._seen_objects:
            return
        self._seen_objects.add(ref)
        if isinstance(parent, GateStatus):
            for named in references(parent.spec, ref.namespace):
                self.add_behind(named.in_run(ref.key))  # a gate passes its key to its conditions
            return

        def opens(job: PipelineJob) -> bool:
            targets = {target.in_run(job.run) for target in job.arrives | job.adds}
            return ref in targets and is_of_run(job.run, waiter.run, is_selected=False)

        def count(jobs: Sequence[PipelineJob]) -> int:
            return sum({job.work: job.size for job in jobs}.values())

        needed = parent.spec.needed if isinstance(parent.spec, BarrierSpec) else 1
        by_run, by_key = self._patterns_of_arriving(ref)
        self._collect(by_key, ref.key, opens, lambda jobs: count(jobs) >= needed)
        jobs = self._collect(by_run, waiter.run or ref.key, opens, lambda jobs: count(jobs) >= needed)
        # Programs and people can arrive too, and Jobs do not show that. So a wait that lacks no Job is not judged.
        lacks_jobs = not jobs or not all(job.exists for job in jobs)
        if (by_run or by_key) and lacks_jobs and count(jobs) < needed:
            self._note_shortage(f"{counted(needed, 'arrival')} at {ref.id}, but {_only(count(jobs))}")

    def _patterns_of_arriving(self, ref: ObjectRef) -> tuple[dict[str, str], dict[str, str]]:
        """Return the CronJobs that arrive at some key of an object: with their run, or else with the key's pattern."""
        by_run, by_key = {}, {}
        for name, cron_job in self._state.cron_jobs.items():
            with suppress(InvalidInput):  # the webhook refuses the pods of this CronJob, so they never arrive
                sample = PipelineJob.scheduled(cron_job, _now(self._state))
                if all(target.parent != ref.parent for target in sample.arrives | sample.adds):
                    continue
                if sample.run:
                    by_run[name] = _run_pattern(cron_job)
                elif cron_job is not self._waiter.cron_job:  # else it is a key of one of the waiter's earlier nights
                    by_key[name] = _key_pattern(cron_job, ref)
        return by_run, by_key

    def _collect(
        self,
        patterns: dict[str, str],
        run: str,
        is_awaited: Callable[[PipelineJob], bool],
        is_enough: Callable[[Sequence[PipelineJob]], bool],
    ) -> list[PipelineJob]:
        """Add and return the Jobs of one wait. `patterns` has the CronJobs that may make them, with their runs."""
        state = self._state
        cron_jobs_with_times = []
        for name, pattern in patterns.items():
            cron_job = state.cron_jobs[name]
            known = [job for job in state.jobs.values() if job.cron_job is cron_job and is_awaited(job)]
            try:
                times = _times_of(cron_job, pattern, run)
            except AmbiguousRun:
                if known:  # its Jobs show the times
                    continue
                raise
            times = [moment for moment in times if is_awaited(PipelineJob.scheduled(cron_job, moment))]
            cron_jobs_with_times.append((cron_job, times))
            _add_missing(state, cron_job, [moment for moment in times if moment <= _now(state)], known)
        jobs = [job for job in state.jobs.values() if is_awaited(job)]
        if self._needs_whole_run or not is_enough(jobs):
            for cron_job, times in cron_jobs_with_times:
                _refuse_future(state, cron_job, run, times)
        self.awaited.jobs += [job for job in jobs if job.work != self._waiter.work]
        return jobs

    def _note_shortage(self, what: str) -> None:
        self.awaited.shortages.append(f"job/{self._waiter.name} would wait for {what}")


def _only(count: int) -> str:
    return f"the Jobs and CronJobs of its run give {f'only {count}' if count else 'none'}"


def _now(state: ClusterState) -> datetime:
    return datetime.fromtimestamp(state.now_ms / 1000, UTC)


def _template(cron_job: Json) -> KubeJob:
    return KubeJob(cron_job["spec"]["jobTemplate"])


def _run_pattern(cron_job: Json) -> str:
    """Return the `konductor.io/run` of a CronJob's pods, with its variables."""
    return str(_template(cron_job).template.annotations.get(Annotation.RUN) or "").strip()


def _key_pattern(cron_job: Json, ref: ObjectRef) -> str:
    """Return the key, with its variables, at which a CronJob's annotations arrive; "" if only its commands do."""
    annotations = _template(cron_job).template.annotations
    entries = (entry for name in ARRIVES.values() for entry in annotations.get(name, "").replace("\n", ",").split(","))
    names_and_keys = (entry.strip().partition("/") for entry in entries)
    return next((key for name, _, key in names_and_keys if name == ref.name), "")


def _times_of(cron_job: Json, pattern: str, run: str) -> list[datetime]:
    """Return the times at which a CronJob's `pattern` has the value `run`. Raises `AmbiguousRun` and `InvalidInput`."""
    name, spec, pod = cron_job["metadata"]["name"], cron_job["spec"], _template(cron_job).template
    schedule = RunSchedule(spec["schedule"].strip(), spec.get("timeZone") or "", pattern, pod.labels, pod.annotations)
    try:
        if pattern:
            return schedule.times_of(run, _MAX_TIMES)
        reason = f"no {Annotation.RUN} links it to the waiting Job"
    except InvalidInput as error:  # the run recurs, or its pattern has a label that only the pods have
        reason = error.message
    except ValueError, LookupError, OverflowError:
        reason = f"they cannot be computed from the schedule {quoted(spec['schedule'])} and its time zone"
    of_run = f" in run {quoted(run)}" if run else ""
    message = f"the times of cronjob/{name}{of_run} are ambiguous: {reason}"
    raise AmbiguousRun(message, hint=_BY_TIME_HINT.format(name))


def _refuse_future(state: ClusterState, cron_job: Json, run: str, times: Sequence[datetime]) -> None:
    """Raise `InvalidInput` for a time in the future, because its Job would take the name of the scheduled one."""
    if times and times[-1] > _now(state):
        raise InvalidInput(
            f"run {quoted(run)} needs the Job of cronjob/{cron_job['metadata']['name']} for {times[-1].isoformat()}, "
            "which is in the future",
            hint="nothing was changed; repeat the command after that time, or name an earlier run",
        )


def _add_missing(
    state: ClusterState, cron_job: Json, times: Sequence[datetime], known: Sequence[PipelineJob]
) -> list[PipelineJob]:
    """Add to `state` a CronJob's Jobs for those times that none of its `known` Jobs has, and return them.

    Raises `InvalidInput` if another Job has taken the name of one, or if a known Job may stand for one.
    """
    name = cron_job["metadata"]["name"]
    works = {job.work for job in known}
    if len(works) >= len(times):  # even if the schedule has moved since, no Job is missing
        return []
    scheduled = [PipelineJob.scheduled(cron_job, moment) for moment in times]
    if strays := sorted(works - {job.work for job in scheduled}):
        raise AmbiguousRun(
            f"the times of cronjob/{name} are ambiguous: job/{strays[0]} is of the same run, but off the schedule",
            hint="nothing was changed; delete that Job if the scheduled ones replace it",
        )
    missing = [job for job in scheduled if job.work not in works]
    for job in missing:
        if job.name in state.jobs or job.name in state.bodies:
            raise InvalidInput(
                f"job/{job.name} has another run or other labels than cronjob/{name} now gives to that time",
                hint="nothing was changed; delete that Job, then repeat this command",
            )
        state.add(job)
    return missing
