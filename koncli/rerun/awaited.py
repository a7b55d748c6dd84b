"""Answers which Jobs of its run a Job awaits, also those that are missing but that a CronJob can make. Does no I/O.

A *run* is one execution of a pipeline, such as tonight's. A Job *awaits* the Jobs that its `wait-for` names or selects,
and those that arrive at the keyed barriers and wait groups for which it waits, also through a gate. A *keyed* object
has an independent copy for each *key*, which is by default the run. A Job's *work* is the name that it shares with the
Jobs that repeat it.

For example, `report` of the run `2026-12-14` has `wait-for: cronjob/extract`. The hourly CronJob `extract` has 24 times
in that run, so 24 Jobs are *due*. If three of these Jobs still exist, the other 21 are *missing*.
"""

from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from koncli.rerun.jobs import PipelineJob, local_time, time_of
from konductor_core.conditions.selections import is_of_run
from konductor_core.errors import InvalidInput, quoted
from konductor_core.explain.live.sentences import counted
from konductor_core.models import BarrierSpec
from konductor_core.models.wait_conditions import JobSelector
from konductor_core.pods.annotations import ARRIVES, Annotation
from konductor_core.pods.dated_runs import DatedRun, run_expression
from konductor_core.pods.due_jobs import UnknownTimes, due_jobs
from konductor_core.pods.variables import Variables
from konductor_core.values.cron import DueJob
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import KubeJob, KubePod
from konductor_core.values.selectors import selected_owner, selects

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from koncli.rerun.state import ClusterState
    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

_BY_TIME_HINT: Final = "start its Job with koncli rerun cronjob/{} --scheduled TIME"
_FIRST_YEAR: Final = 1990
"""Before it, the minutes since 1970 in a Job's name have fewer than eight digits. Such a year is mistyped."""


@dataclass(slots=True)
class Wait:
    """The Jobs behind one condition of `wait-for`, or behind one barrier or wait group."""

    subject: str
    """What is awaited, as in `2 Jobs of job[stage=extract]`. Empty if programs or people may arrive instead of Jobs."""
    known: list[PipelineJob]
    """The Jobs that the rerun knows of, whether or not they exist."""
    needed: int = 1
    """The least number of Jobs, or with `counts_pods` of their pods."""
    counts_pods: bool = False
    needs_all: bool = False
    """True if each due Job is awaited, however many others there are."""
    missing: list[PipelineJob] = field(default_factory=list)
    """The further Jobs that CronJobs can make, because their times have passed."""
    future: list[DueJob] = field(default_factory=list)
    problems: list[InvalidInput] = field(default_factory=list)
    """Why the Jobs of some CronJob cannot be determined, or cannot be made."""

    def amount_of(self, jobs: Iterable[PipelineJob]) -> int:
        """Return how much these Jobs contribute to `needed`. Jobs that repeat each other count once."""
        return sum({job.work: job.size if self.counts_pods else 1 for job in jobs}.values())


def wait_for_run(state: ClusterState, name: str, run: str) -> Wait:
    """Return the Jobs that one CronJob has in a run. Raises `NotFound`, and `InvalidInput` if it has none."""
    cron_job, pattern = state.cron_job(name), state.schedules[name].run_pattern
    try:
        due = _due_in(state, name, pattern, run)
    except UnknownTimes as error:
        raise InvalidInput(error.message, hint=f"nothing was changed; {_BY_TIME_HINT.format(name)}") from None
    wait = Wait(f"cronjob/{name}", [job for job in state.jobs.values() if job.cron_job is cron_job and job.run == run])
    if not due and not wait.known:
        schedule = quoted(cron_job["spec"]["schedule"])
        raise InvalidInput(
            f"no time of cronjob/{name}, with the schedule {schedule}, gives the run {quoted(run)}",
            hint=f"nothing was changed; name a run that its {Annotation.RUN} {quoted(pattern)} has at such a time",
        )
    _add_due(state, wait, due)
    return wait


def waits_in_conditions(state: ClusterState, waiter: PipelineJob) -> Iterator[Wait]:
    """Yield the Jobs behind each condition of a Job's `wait-for` that names or selects Jobs."""
    for condition in waiter.job_conditions:
        if isinstance(condition, JobSelector):
            yield _wait_for_selector(state, waiter, condition)
        elif condition.name in state.jobs or condition.name not in state.bodies:  # else it exists, but is invalid
            yield _wait_for_name(state, waiter, condition.name)


def waits_at_latches(state: ClusterState, waiter: PipelineJob, *, only_closed: bool) -> Iterator[Wait]:
    """Yield the Jobs behind each barrier and wait group that a Job waits for. Only a key belongs to a run."""

    def is_relevant(latch: ObjectRef) -> bool:
        status = state.read(latch, "") if only_closed else None
        return bool(latch.key) and not (status and status.phase in {"Open", "Done"})

    for node in state.graph.behind(waiter, is_relevant):
        if node in state.graph.latches and node.kind != Kind.GATE and is_relevant(node):
            yield _wait_at_latch(state, waiter, node)


def cron_jobs_after(state: ClusterState, jobs: Sequence[PipelineJob], run: str) -> Iterator[str]:
    """Yield the CronJobs that wait for one of these Jobs of a run, and whose own Job of that run is gone."""
    with_job = {job.cron_job_name for job in state.jobs.values() if job.run == run}
    for name in sorted(state.cron_jobs.keys() - with_job):
        with suppress(InvalidInput):  # its times are unknown, or the webhook refuses its pods
            due = state.schedules[name].due_in(run)
            if due and due[0].time <= state.now:
                waiter = PipelineJob.scheduled(state.cron_jobs[name], due[0].time)
                for job in jobs:
                    if job.name in waiter.awaited_jobs or waiter.selects_job(job) or waiter.waits & job.arrives:
                        yield name
                        break


def _wait_for_name(state: ClusterState, waiter: PipelineJob, name: str) -> Wait:
    """Return the Job of `job/NAME`. A CronJob can make it if the name has that CronJob's name and a time."""

    def counts(job: PipelineJob) -> bool:
        return is_of_run(job.run, waiter.run, is_selected=False)

    if job := state.jobs.get(name):
        return Wait(f"job/{name}", [job] if counts(job) else [])
    wait = Wait(f"job/{name}", [])
    cron_job_name = name.rpartition("-")[0]
    moment = time_of(name, cron_job_name)
    if moment and cron_job_name in state.cron_jobs:
        _add_due(state, wait, [DueJob(name, cron_job_name, local_time(moment, state.cron_jobs[cron_job_name]))], counts)
    return wait


def _wait_for_selector(state: ClusterState, waiter: PipelineJob, selector: Condition) -> Wait:
    """Return the Jobs of `job[LABELS]` or `cronjob/NAME`."""
    earlier_jobs = state.graph.jobs_before(waiter.node)
    known = [job for job in earlier_jobs if selects(selector.name, job.selectable_labels) and waiter.selects_job(job)]
    needed = selector.value or 1
    wait = Wait(f"{counted(needed, 'Job')} of {selector}", [job for job in known if job.work != waiter.work], needed)

    own_schedule = state.schedules.get(waiter.cron_job_name)
    has_dated_run = bool(own_schedule and own_schedule.dated_run)
    wait.needs_all = not selector.value and (has_dated_run or bool(selected_owner(selector.name)))
    if wait.needs_all:
        due = due_jobs(selector.name, waiter.run, state.schedules.values(), own_cron_job=waiter.cron_job_name)
        hint = f"correct that CronJob, or the {Annotation.WAIT_FOR} that selects it"
        wait.problems += [InvalidInput(f"{selector} cannot be met: {reason}", hint=hint) for reason in due.unknown]
        _add_due(state, wait, due.jobs)
        return wait

    patterns = {}
    for name, schedule in state.schedules.items():
        if schedule.is_selected_by(selector.name) and (schedule.run_pattern or not waiter.run):
            patterns[name] = schedule.run_pattern
    due_of_others = [job for job in _due_of(state, wait, patterns, waiter.run) if job.name != waiter.work]
    _add_due(state, wait, due_of_others)
    return wait


def _wait_at_latch(state: ClusterState, waiter: PipelineJob, latch: ObjectRef) -> Wait:
    """Return the Jobs that arrive at one key of a barrier or wait group, or add to it."""

    def counts(job: PipelineJob) -> bool:
        targets = {target.in_run(job.run) for target in job.arrives | job.adds}
        return latch in targets and is_of_run(job.run, waiter.run, is_selected=False)

    by_run, by_key = {}, {}  # the CronJobs that arrive at some key: with their run, or else with the key's pattern
    for name, sample in state.sample_jobs.items():
        if all(target.parent != latch.parent for target in sample.arrives | sample.adds):
            continue
        if sample.run:
            by_run[name] = state.schedules[name].run_pattern
        elif name != waiter.cron_job_name:  # else it is a key of one of the waiter's earlier nights
            by_key[name] = _key_pattern(_pod_template(state, name), latch)

    parent = state.read(latch.parent, "")
    needed = parent.spec.needed if parent and isinstance(parent.spec, BarrierSpec) else 1
    known = [job for job in state.graph.jobs_before(latch) if counts(job)]
    wait = Wait("", known, needed, counts_pods=True, needs_all=latch.kind == Kind.WAITGROUP)
    due = _due_of(state, wait, by_key, latch.key) + _due_of(state, wait, by_run, waiter.run or latch.key)
    _add_due(state, wait, due, counts)
    # Programs and people can arrive too, and Jobs do not show that. So a wait that lacks no Job is not judged.
    lacks_jobs = bool(wait.missing) or not known or not all(job.exists for job in known)
    if (by_run or by_key) and lacks_jobs:
        wait.subject = f"{counted(needed, 'arrival')} at {latch.id}"
    return wait


def _pod_template(state: ClusterState, name: str) -> KubePod:
    return KubeJob(state.cron_jobs[name]["spec"]["jobTemplate"]).template


def _key_pattern(template: KubePod, ref: ObjectRef) -> str:
    """Return the key, with its variables, at which a pod's annotations arrive; "" if only its commands do."""
    annotations = template.annotations
    entries = (entry for name in ARRIVES.values() for entry in annotations.get(name, "").replace("\n", ",").split(","))
    names_and_keys = (entry.strip().partition("/") for entry in entries)
    return next((key for name, _, key in names_and_keys if name == ref.name), "")


def _due_of(state: ClusterState, wait: Wait, patterns: dict[str, str], run: str) -> list[DueJob]:
    """Return the due Jobs of some CronJobs, whose names and patterns `_due_in` takes, and note unknown times."""
    due = []
    with_job = {job.cron_job_name for job in wait.known}
    for name, pattern in patterns.items():
        try:
            due += _due_in(state, name, pattern, run)
        except UnknownTimes as error:
            if name not in with_job:  # else its Jobs show the times
                wait.problems.append(InvalidInput(error.message, hint=_BY_TIME_HINT.format(name)))
    return due


def _due_in(state: ClusterState, name: str, pattern: str, run: str) -> list[DueJob]:
    """Return a CronJob's Jobs for which `pattern`, its run or a key, has the value `run`. Raises `UnknownTimes`."""
    if not run:  # a pod without a run selects the Jobs of all times
        raise UnknownTimes(f"no {Annotation.RUN} tells which Jobs of cronjob/{name} are awaited")
    pod = _pod_template(state, name)
    annotations = {**pod.annotations, Annotation.RUN: pattern}
    dated_run = DatedRun.of(pod.labels, annotations)
    with suppress(InvalidInput):  # the pattern has a label that only the pods have, so it may give any run
        parts = Variables(pod.labels, annotations, "it is a template").run_parts()
        if pattern and not run_expression(parts).fullmatch(run):
            return []
    due = replace(state.schedules[name], run_pattern=pattern, dated_run=dated_run).due_in(run)
    return [job for job in due if job.time.year >= _FIRST_YEAR]


def _add_due(
    state: ClusterState, wait: Wait, due: Sequence[DueJob], counts: Callable[[PipelineJob], bool] = lambda _: True
) -> None:
    """Add to a wait the due Jobs that none of its known Jobs stands for, as far as `counts` accepts them."""
    works = {job.work for job in wait.known}
    due_names = {job.name for job in due}
    strays = {job.cron_job_name: job.name for job in wait.known if job.work not in due_names}
    for due_job in due:
        if due_job.name in works:
            continue
        job = PipelineJob.scheduled(state.cron_jobs[due_job.cron_job], due_job.time)
        if not counts(job):
            continue
        if due_job.time > state.now:
            wait.future.append(due_job)
            continue
        if job.name in state.jobs or job.name in state.bodies:
            text = f"job/{job.name} has another run or other labels than its CronJob now gives to that time"
            wait.problems.append(InvalidInput(text, hint="delete that Job, then repeat this command"))
            continue
        if stray := strays.get(due_job.cron_job):
            text = f"job/{stray} is off the schedule of its CronJob, and may do the work of a scheduled Job of its run"
            wait.problems.append(InvalidInput(text, hint="delete that Job if the scheduled ones replace it"))
        if wait.needs_all or not stray:
            wait.missing.append(job)
