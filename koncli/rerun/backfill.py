"""Plans a rerun together with the missing Jobs that it makes from their CronJobs. Does no I/O of its own.

A *run* is one execution of a pipeline, such as tonight's. Suppose that its `report` is repeated, and that a history
limit has deleted its `extract`. The new `report` would wait in vain, or start on the old data. So the plan gets a new
`extract` too, then the missing Jobs that `extract` awaits, and so on. `awaited` finds these Jobs.

`koncli rerun --run RUN` makes only the Jobs that have not succeeded. With `--from-start` it makes all, and `from_start`
decides what is repeated and reset between them. A *backfill* is `koncli rerun cronjob/report --run RUN --from-start`.
It also repeats the awaited Jobs that exist.
"""

from collections import Counter
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from itertools import chain
from typing import TYPE_CHECKING, Final

from koncli.rerun.api import Forbidden
from koncli.rerun.awaited import cron_jobs_after, wait_for_run, waits_at_latches, waits_in_conditions
from koncli.rerun.from_start import plan_from_start, repeated_jobs
from koncli.rerun.plan import make_plan
from koncli.rerun.victims import is_gated
from konductor_core.errors import Denied, InvalidInput, NotFound
from konductor_core.models.failures import command_line

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from koncli.rerun.awaited import Wait
    from koncli.rerun.jobs import PipelineJob
    from koncli.rerun.plan import Plan
    from koncli.rerun.state import ClusterState

_CANNOT_LIST_RECORDS: Final = "you may not list WaitRecords, so it is not created; --from-start creates it anyway"


@dataclass(slots=True)
class _Awaited:
    """What one Job awaits."""

    jobs: list[PipelineJob] = field(default_factory=list)
    """The Jobs that exist, and those that can be made."""
    shortages: list[str] = field(default_factory=list)
    """A sentence for each wait that these Jobs cannot meet."""


def plan_of_run(state: ClusterState, chosen: Sequence[PipelineJob], *, all_indexes: bool, force: bool) -> Plan:
    """Return the repair of a run, with the past Jobs that its waiting and restarted Jobs await, directly or not."""
    jobs = list(chosen)
    examined: set[str] = set()
    left: dict[str, str] = {}
    warnings: dict[str, None] = {}
    while True:
        plan = make_plan(state, jobs, state.objects, all_indexes=all_indexes, force=force)
        waiters = [job for job in (*plan.going_on, *state.pods_without_job) if job.name not in examined]
        examined.update(job.name for job in waiters)
        former_count = len(jobs)
        for wait in chain.from_iterable(_unmet_waits(state, waiter) for waiter in waiters):
            try:
                succeeded = [job for job in wait.missing if _is_remembered_as_complete(state, job)]
            except Forbidden:
                warnings[f"the missing job/{wait.missing[0].name} may have succeeded: {_CANNOT_LIST_RECORDS}"] = None
                continue
            if not wait.needs_all and wait.amount_of([*wait.known, *succeeded]) >= wait.needed:
                continue
            warnings |= {f"{problem.message}: {problem.hint}": None for problem in wait.problems}
            left |= {job.name: "is gone, and its WaitRecord says that it has succeeded" for job in succeeded}
            for job in wait.missing:
                if job.name not in left:
                    state.add(job)
                    jobs.append(job)
        if len(jobs) == former_count:
            break
    if len(jobs) > len(chosen):
        _check_together(plan, force=force)
    plan.left |= left
    plan.warnings += warnings
    return plan


def _unmet_waits(state: ClusterState, job: PipelineJob) -> Iterator[Wait]:
    """Yield the waits that a Job, or its successor if it has ended, has yet to get past."""
    has_passed_conditions = job.is_active and bool(job.pods) and not any(map(is_gated, job.pods))
    if not has_passed_conditions:
        yield from waits_in_conditions(state, job)
    yield from waits_at_latches(state, job, only_closed=True)


def _is_remembered_as_complete(state: ClusterState, job: PipelineJob) -> bool:
    outcome = state.outcomes.get((job.work, job.run))
    return outcome is not None and "Complete" in outcome.observed_state.states


def jobs_of_run(state: ClusterState, cron_job: str, run: str) -> list[PipelineJob]:
    """Return a CronJob's Jobs of a run, and add the missing ones to `state`. Raises `NotFound` and `InvalidInput`."""
    return _all_jobs_of(state, wait_for_run(state, cron_job, run), needs_whole_run=True)


def _all_jobs_of(state: ClusterState, wait: Wait, *, needs_whole_run: bool) -> list[PipelineJob]:
    """Return the known and the missing Jobs of a wait, and add the missing ones to `state`.

    Raises `InvalidInput` if some cannot be determined, or if the wait needs a time in the future, whose Job would take
    the name of the scheduled one. With `needs_whole_run`, every time counts as needed.
    """
    if wait.problems:
        raise InvalidInput(wait.problems[0].message, hint=f"nothing was changed; {wait.problems[0].hint}")
    jobs = [*wait.known, *wait.missing]
    if wait.future and (needs_whole_run or wait.amount_of(jobs) < wait.needed):
        last = max(wait.future, key=lambda job: job.time)
        raise InvalidInput(
            f"the run needs the Job of cronjob/{last.cron_job} for {last.time.isoformat()}, which is in the future",
            hint="nothing was changed; repeat the command after that time, or name an earlier run",
        )
    for job in wait.missing:
        state.add(job)
    return jobs


def _awaited_by(state: ClusterState, waiter: PipelineJob, *, needs_whole_run: bool) -> _Awaited:
    """Return the Jobs of all waits of a Job, as `_all_jobs_of` finds them."""
    awaited = _Awaited()
    for wait in chain(waits_in_conditions(state, waiter), waits_at_latches(state, waiter, only_closed=False)):
        jobs = _all_jobs_of(state, wait, needs_whole_run=needs_whole_run)
        awaited.jobs += [job for job in jobs if job.work != waiter.work]
        amount = wait.amount_of(jobs)
        if wait.subject and amount < wait.needed:
            supply = f"the Jobs and CronJobs of its run give {f'only {amount}' if amount else 'none'}"
            awaited.shortages.append(f"job/{waiter.name} would wait for {wait.subject}, but {supply}")
    return awaited


def plan_with_missing(
    state: ClusterState, chosen: Sequence[PipelineJob], *, is_backfill: bool, force: bool, ignore_deleted: bool
) -> Plan:
    """Return the plan that repeats the chosen Jobs from their start, with the missing Jobs that they await.

    Raises `InvalidInput` for unknown and future times, `NotFound` if an awaited Job cannot be made, and `Denied`.
    """
    if any(state.is_replaced(job.name) and state.saved[job.name].from_start for job in chosen):
        return _continuation(state, chosen, force=force)

    awaited: dict[str, _Awaited] = {}  # by the name of the waiting Job
    seeds = _with_earlier_stages(state, chosen, awaited) if is_backfill else {job.name: job for job in chosen}

    # A missing Job can put further Jobs between two repeated ones, and those may await missing Jobs in turn.
    while True:
        usual = make_plan(state, [*seeds.values()], state.objects, all_indexes=True, force=force)
        repeated = repeated_jobs(state, [*seeds.values()], usual)
        for job in repeated:
            if job.name not in awaited:
                awaited[job.name] = _awaited_by(state, job, needs_whole_run=False)
        missing = {other.name: other for job in repeated for other in awaited[job.name].jobs if not other.exists}
        if missing.keys() <= seeds.keys():
            break
        seeds |= missing

    for job in repeated:
        was_abandoned = job.is_active and job.is_deleting and job.name in state.saved  # by an interrupted rerun
        # A Job that has done no work is replaced, or it could keep an outdated template, or pass on an old success.
        job.is_abandoned = was_abandoned or (job.is_active and not job.has_started and not job.manager)
    plan = plan_from_start(state, [*seeds.values()], usual, force=force)
    if is_backfill or missing:
        _check_together(plan, force=force)
    # The gone Jobs of a `hold-until` are applied by hand after the rerun, and the command's last message asks for that.
    if not ignore_deleted and not plan.gone:
        _check_no_shortage(plan, awaited)
    if not is_backfill:  # which names its last stage
        plan.warnings += _later_stages(state, plan)
    return plan


def _with_earlier_stages(
    state: ClusterState, chosen: Sequence[PipelineJob], awaited: dict[str, _Awaited]
) -> dict[str, PipelineJob]:
    """Return the Jobs with all Jobs of their run that they await, directly or not, and note each wait in `awaited`."""
    jobs: dict[str, PipelineJob] = {}
    pending = list(chosen)
    while pending:
        job = pending.pop()
        if job.name not in jobs:
            jobs[job.name] = job
            awaited[job.name] = _awaited_by(state, job, needs_whole_run=True)
            # A plain Job without a run, such as a migration, serves all runs, and is not repeated for one of them.
            pending += [other for other in awaited[job.name].jobs if other.run or other.cron_job]
    return jobs


def _continuation(state: ClusterState, chosen: Sequence[PipelineJob], *, force: bool) -> Plan:
    """Return the rest of an interrupted rerun that has reset the objects, and has begun to create the Jobs.

    A history limit may already have deleted a new Job. A rerun creates each Job after those that it awaits, so a Job is
    not created again if one of its waiters has begun: it would rewrite the data that the waiter reads.
    """
    plan = make_plan(state, chosen, (), all_indexes=True, force=force)
    starting = plan.starting
    created = [job for job in chosen if job.name in state.saved and (job.exists or job.name not in starting)]
    begun = [job for job in created if not _still_waits(job)]
    while begun:
        waiter = begun.pop()
        for job in state.graph.jobs_before(waiter.node):
            if not job.exists and job.name in starting:
                del starting[job.name]
                plan.left[job.name] = "was started by the interrupted rerun, and has been deleted since"
                plan.done.append(job.name)
                begun.append(job)
    plan.start = [start for start in plan.start if start.job.name in starting]
    return plan


def _still_waits(job: PipelineJob) -> bool:
    return job.is_active and bool(job.pods) and all(map(is_gated, job.pods))


def _later_stages(state: ClusterState, plan: Plan) -> Iterator[str]:
    """Yield a warning for each CronJob that follows the repeated Jobs, but has no Job of their run left to repeat."""
    for run in sorted({job.run for job in plan.starting.values()} - {""}):
        for name in cron_jobs_after(state, [job for job in plan.starting.values() if job.run == run], run):
            words = ("koncli", "rerun", f"cronjob/{name}", "--run", run, "--from-start", "-n", state.namespace)
            yield (
                f"cronjob/{name} waits for these Jobs, but has no Job of run {run}, so it is not repeated. To repeat "
                f"the run up to that CronJob: {command_line(*words)}"
            )


def _check_together(plan: Plan, *, force: bool) -> None:
    """Raise `Denied` if the Jobs of a plan cannot all be created at once."""
    _check_no_cycle(plan.starting)
    if not force:
        _check_no_overlap(plan.starting)


def _check_no_cycle(jobs: Mapping[str, PipelineJob]) -> None:
    """Raise `Denied` if the Jobs would wait for each other, as those of a CronJob that selects its own Jobs do."""
    try:
        TopologicalSorter({name: job.awaited_jobs & jobs.keys() for name, job in jobs.items()}).prepare()
    except CycleError as error:
        first, second, *_ = error.args[1]
        raise Denied(
            f"job/{first} and job/{second} would wait for each other if they were created together",
            hint="nothing was changed; start them in their order with koncli rerun cronjob/NAME --scheduled TIME",
        ) from None


def _check_no_overlap(jobs: Mapping[str, PipelineJob]) -> None:
    """Raise `Denied` if several Jobs of a CronJob with `concurrencyPolicy: Replace` start. `plan` checks `Forbid`."""
    cron_jobs = [job.cron_job for job in jobs.values() if job.cron_job]
    names = [cron["metadata"]["name"] for cron in cron_jobs if cron["spec"].get("concurrencyPolicy") == "Replace"]
    for name, count in Counter(names).items():
        if count > 1:
            raise Denied(
                f"{count} Jobs of cronjob/{name} would run at once, but it has concurrencyPolicy: Replace",
                hint="nothing was changed; add --force to run them at once",
            )


def _check_no_shortage(plan: Plan, awaited: Mapping[str, _Awaited]) -> None:
    """Raise `NotFound` if a new Job would wait for a Job that neither exists nor starts."""
    shortages = [shortage for name in plan.starting for shortage in awaited.get(name, _Awaited()).shortages]
    if shortages:
        raise NotFound(
            shortages[0],
            hint="nothing was changed; apply the missing manifests first, or add --ignore-deleted and apply them "
            "afterwards",
        )
