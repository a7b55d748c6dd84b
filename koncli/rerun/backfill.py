"""Plans a rerun with `--from-start`, including the missing Jobs that it makes from their CronJobs. Does no I/O.

A *run* is one execution of a pipeline, such as tonight's. Suppose that its `report` is repeated, and that a history
limit has deleted its `extract`. The new `report` would wait in vain, or start on the old data. So the plan gets a new
`extract` too, then the missing Jobs that `extract` awaits, and so on. `awaited` finds these Jobs, and `from_start`
decides what is repeated and reset between them.

A *backfill* is `koncli rerun cronjob/report --run RUN --from-start`. It also repeats the awaited Jobs that exist.
"""

from collections import Counter
from graphlib import CycleError, TopologicalSorter
from typing import TYPE_CHECKING, Final

from koncli.rerun.awaited import Awaited, awaited_by, cron_jobs_after
from koncli.rerun.from_start import plan_from_start, repeated_jobs
from koncli.rerun.plan import make_plan
from koncli.rerun.victims import is_gated
from konductor_core.errors import Denied, NotFound
from konductor_core.models.failures import command_line

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from koncli.rerun.jobs import PipelineJob
    from koncli.rerun.plan import Plan
    from koncli.rerun.state import ClusterState

MAX_JOBS: Final = 100
"""The most Jobs that a rerun starts if it makes any from CronJobs."""


def plan_with_missing(
    state: ClusterState, chosen: Sequence[PipelineJob], *, is_backfill: bool, force: bool, ignore_deleted: bool
) -> Plan:
    """Return the plan that repeats the chosen Jobs from their start, with the missing Jobs that they await.

    Raises `InvalidInput` for ambiguous and future times, `NotFound` if an awaited Job cannot be made, and `Denied`.
    """
    if any(state.is_replaced(job.name) and state.saved[job.name].from_start for job in chosen):
        return _continuation(state, chosen, force=force)

    awaited: dict[str, Awaited] = {}  # by the name of the waiting Job
    seeds = _with_earlier_stages(state, chosen, awaited) if is_backfill else {job.name: job for job in chosen}

    # A missing Job can put further Jobs between two repeated ones, and those may await missing Jobs in turn.
    while True:
        usual = make_plan(state, [*seeds.values()], state.objects, all_indexes=True, force=force)
        repeated = repeated_jobs(state, [*seeds.values()], usual)
        for job in repeated:
            if job.name not in awaited:
                awaited[job.name] = awaited_by(state, job, needs_whole_run=False)
        missing = {other.name: other for job in repeated for other in awaited[job.name].jobs if not other.exists}
        if missing.keys() <= seeds.keys():
            break
        seeds |= missing
        _check_number(len({job.name for job in repeated} | missing.keys()))

    for job in repeated:
        was_abandoned = job.is_active and job.is_deleting and job.name in state.saved  # by an interrupted rerun
        job.is_abandoned = was_abandoned or _may_pass_old_success(job, awaited[job.name], repeated)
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
    state: ClusterState, chosen: Sequence[PipelineJob], awaited: dict[str, Awaited]
) -> dict[str, PipelineJob]:
    """Return the Jobs with all Jobs of their run that they await, directly or not, and note each wait in `awaited`."""
    jobs: dict[str, PipelineJob] = {}
    pending = list(chosen)
    while pending:
        job = pending.pop()
        if job.name not in jobs:
            jobs[job.name] = job
            awaited[job.name] = awaited_by(state, job, needs_whole_run=True)
            # A plain Job without a run, such as a migration, serves all runs, and is not repeated for one of them.
            pending += [other for other in awaited[job.name].jobs if other.run or other.cron_job]
            _check_number(len({other.work for other in (*jobs.values(), *pending)}))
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
        for node in sorted(state.graph.before[waiter.node]):
            job = state.graph.jobs.get(node)
            if job and not job.exists and starting.pop(job.name, None):
                plan.left[job.name] = "was started by the interrupted rerun, and has been deleted since"
                plan.done.append(job.name)
                begun.append(job)
    plan.start = [start for start in plan.start if start.job.name in starting]
    return plan


def _may_pass_old_success(job: PipelineJob, awaited: Awaited, repeated: Sequence[PipelineJob]) -> bool:
    """Return whether a CronJob's Job still waits for a repeated Job that has succeeded, or that is gone.

    The controller remembers successes, so such a waiter could start before all new Jobs exist. It has done no work,
    and is replaced with the others.
    """
    if not _still_waits(job) or job.succeeded or job.hold or not job.cron_job:
        return False
    if len(awaited.jobs) == 1 and not awaited.jobs[0].exists:  # the new Job voids any such success at once
        return False
    return any(other in repeated and (other.outcome == "Complete" or not other.exists) for other in awaited.jobs)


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
    _check_number(len(plan.start))
    _check_no_cycle(plan.starting)
    if not force:
        _check_no_overlap(plan.starting)


def _check_number(count: int) -> None:
    if count > MAX_JOBS:
        raise Denied(
            f"the rerun would start at least {count} Jobs, and at most {MAX_JOBS} may start at once from CronJobs",
            hint="nothing was changed; start them in their order with koncli rerun cronjob/NAME --scheduled TIME",
        )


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


def _check_no_shortage(plan: Plan, awaited: Mapping[str, Awaited]) -> None:
    """Raise `NotFound` if a new Job would wait for a Job that neither exists nor starts."""
    shortages = [shortage for name in plan.starting for shortage in awaited.get(name, Awaited()).shortages]
    if shortages:
        raise NotFound(
            shortages[0],
            hint="nothing was changed; apply the missing manifests first, or add --ignore-deleted and apply them "
            "afterwards",
        )
