"""`koncli rerun`: repairs a failed *run*, one execution of a pipeline, such as tonight's.

The command reads the cluster, plans, tries the plan with dry runs, prints it, and then carries it out. The package
`koncli.rerun` implements these steps. The *chosen* Jobs are those that the command line names, directly or by their
run.

A *hold* is a lock that belongs to a whole Job or run. The command line can name a run's hold, by the barrier that ends
it. A Job's *dependents* are the other Kubernetes objects that it owns. The Jobs that an interrupted rerun has *saved*
in files still count.
"""

from contextlib import closing, contextmanager, nullcontext
from datetime import datetime
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from koncli.arguments.parameters import COUNT, timeout_option
from koncli.arguments.usage import Command
from koncli.output.formats import as_called, message
from koncli.terminated import TerminatedError
from konductor_core.errors import Denied, InvalidInput, KonductorError, NotFound, quoted
from konductor_core.models.failures import command_line
from konductor_core.values.durations import timeout_ms
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind
from konductor_core.values.names import check_name

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from koncli.app import App
    from koncli.rerun.api import KubernetesApi
    from koncli.rerun.jobs import PipelineJob
    from koncli.rerun.plan import Plan
    from koncli.rerun.preflight import Replacement
    from koncli.rerun.state import ClusterState
    from konductor_core.values.identity import ObjectRef


class _Options(NamedTuple):
    """The options of the command that do not name Jobs."""

    timeout: str | None = None
    parallel: int | None = None
    all_indexes: bool = False
    from_start: bool = False
    force: bool = False
    ignore_deleted: bool = False
    skip_pod_check: bool = False
    dry_run: bool = False


@click.command(
    "rerun",
    cls=Command,
    example="koncli rerun --run 2026-12-14 --dry-run\nkoncli rerun job/extract-29954790\n"
    "koncli rerun barrier/tested/v42 --from-start\n"
    "koncli rerun cronjob/report --run 2026-12-14 --from-start\n"
    "koncli rerun cronjob/report --run 2026-12-07..2026-12-13 --from-start --parallel 2\n"
    "koncli rerun cronjob/extract --scheduled 2026-12-14T22:30:00Z",
)
@click.argument("subject", required=False, metavar="[job/NAME|cronjob/NAME|barrier/NAME/RUN]")
@click.option(
    "--scheduled", metavar="TIME", help="With cronjob/NAME: the time to backfill, converted to the CronJob's zone."
)
@timeout_option("Timeout of the barriers that are reopened; by default their own.")
@click.option("--all-indexes", is_flag=True, help="Also repeat the indexes of an Indexed Job that have succeeded.")
@click.option(
    "--from-start",
    is_flag=True,
    help="Also repeat complete Jobs: those named, those of their holds, and those in between. "
    "Missing Jobs that they await are created from their CronJobs.",
)
@click.option("--parallel", type=COUNT, metavar="N", help="With --run FIRST..LAST: runs at a time; by default 1.")
@click.option(
    "--force",
    is_flag=True,
    help="Accept a time off the schedule or in the future, ignore concurrencyPolicy: Forbid, "
    "and continue a run although another holder has had its lock.",
)
@click.option(
    "--ignore-deleted", is_flag=True, help="Do not fail for deleted Jobs: you apply their manifests afterwards."
)
@click.option("--skip-pod-check", is_flag=True, help="Do not try the new Jobs' pods with a server-side dry run.")
@click.option("--dry-run", is_flag=True, help="Check and print the plan, and change nothing.")
@click.pass_obj
def rerun(app: App, /, subject: str | None, scheduled: str | None, **values: Any) -> None:  # noqa: ANN401 - `_Options`
    """Reopen what has failed, and start again the failed Jobs and those that failed because of them.

    Name a Job, or a whole run with --run. Jobs that are complete or still run are left alone. A failed Job is deleted
    with its pods and their logs, and created again through kubectl, with your own rights. Other objects that it owns
    pass to the new Job. Nothing is deleted before the API server has accepted each step in a dry run. --run also
    creates, from their CronJobs, the missing Jobs that the run still waits for.

    barrier/NAME/RUN names a hold, which is started again even if its pods have no Jobs. A run does not continue after
    another holder has had the lock of its hold: repeat it with --from-start.

    cronjob/NAME --run RUN --from-start backfills a run: it starts that CronJob's Jobs of the run, and all Jobs that
    they await, whether those exist or not. With --run FIRST..LAST it backfills each run of that range, oldest first,
    and waits until they have succeeded.
    """
    from koncli.rerun.api import KubernetesApi

    options = _Options(**values)
    named = _parse_subject(app, subject, scheduled, from_start=options.from_start)
    if timeout_ms(options.timeout) == 0:
        raise InvalidInput("--timeout 0 is too short: leave it out for the barriers' own")
    if options.parallel and not named.last_run:
        raise InvalidInput("--parallel needs a range of runs", hint="write cronjob/NAME --run FIRST..LAST --from-start")
    with closing(KubernetesApi(_find_context(app), app.settings.namespace, app.env)) as api:
        if named.last_run:
            _backfill_range(app, api, named, options)
        else:
            _repair(app, api, named, options)


def _backfill_range(app: App, api: KubernetesApi, named: _Subject, options: _Options) -> None:
    """Backfill each run of a range. If that stops early, print the command for the remaining runs."""
    from koncli.rerun.ranges import RangeBackfill, runs_of_range
    from koncli.rerun.state import ClusterState

    state = ClusterState(api, {}, app.client(whole=True), "")
    runs = runs_of_range(state.cron_job(named.name), named.run, named.last_run, state.now)

    def start_run(run: str) -> list[str]:
        return [job.name for job in _repair(app, api, named._replace(run=run), options).going_on]

    if options.dry_run:
        for run in runs:
            message(f"run {run}:")
            start_run(run)
        return
    backfill = RangeBackfill(api, runs, options.parallel or 1)
    try:
        backfill.run(start_run)
    except BaseException as error:
        remaining = backfill.unfinished or runs[-1:]  # a signal may come just after the last run has ended
        command = _range_command(app, named._replace(run=remaining[0]), options)
        advice = f"the backfill has stopped at run {remaining[0]}; once none of its Jobs is working, run {command}"
        if isinstance(error, KonductorError):
            # A hint may say to repeat the command, but the whole range would repeat the runs that have succeeded.
            error.hint = f"{error.hint}; {advice}" if error.hint else advice
        else:
            message(advice)
        raise
    message(f"done: all runs from {runs[0]} to {runs[-1]} have ended")


def _range_command(app: App, named: _Subject, options: _Options) -> str:
    """Return the command line that backfills a range in the same cluster, with the same options."""
    words = ["koncli", "rerun", f"cronjob/{named.name}", "--run", f"{named.run}..{named.last_run}"]
    connection = {
        "namespace": app.settings.namespace,
        "context": app.flags.context,
        "kubeconfig": app.flags.kubeconfig,
        "redis_url": app.flags.redis_url and "URL",  # the real one may contain a password
    }
    for name, value in (options._asdict() | connection).items():
        option = "--" + name.replace("_", "-")
        if value:
            words += [option] if value is True else [option, str(value)]
    return as_called(command_line(*words))


def _repair(app: App, api: KubernetesApi, named: _Subject, options: _Options) -> Plan:
    """Read the cluster, plan the rerun of what is `named`, carry it out, and return the plan."""
    from koncli.rerun import replace
    from koncli.rerun.backfill import plan_of_run, plan_with_missing
    from koncli.rerun.plan import make_plan
    from koncli.rerun.preflight import Preflight
    from koncli.rerun.restarts import restart_holds
    from koncli.rerun.saved import SavedJobs
    from koncli.rerun.state import ClusterState

    force, dry_run, ignore_deleted = options.force, options.dry_run, options.ignore_deleted

    # Read the Jobs and the objects.
    saved = SavedJobs(api.context, app.settings.namespace, app.env)
    client = app.client(whole=True)  # `whole` ignores --run, which `ClusterState` gets separately
    whole_run = "" if named.name or named.barrier else app.settings.run
    state = ClusterState(api, saved.read(), client, whole_run or "")

    # Plan. A rerun that was interrupted with --from-start continues that way.
    chosen = named.jobs(state, force=force, from_start=options.from_start)
    if options.from_start or any(state.saved[job.name].from_start for job in chosen if job.name in state.saved):
        plan = plan_with_missing(state, chosen, is_backfill=bool(named.run), force=force, ignore_deleted=ignore_deleted)
    elif whole_run:
        plan = plan_of_run(state, chosen, all_indexes=options.all_indexes, force=force)
    else:
        plan = make_plan(state, chosen, state.objects, all_indexes=options.all_indexes, force=force)
    _explain_left_jobs(plan, state, named, chosen)
    # `plan.left` has the Jobs that the plan does not start, each with the reason.
    not_rerunnable = [job for job in state.not_rerunnable if job in plan.left]

    # Try the plan on the API server, complete it, and print it.
    preflight = Preflight(api, state, dry_run=dry_run, try_pods=not options.skip_pod_check)
    steps = preflight.check(plan.start, list(plan.left))
    # Add the holds that must start again to the plan. That comes after the check, because the check settles
    # which indexes of the Indexed Jobs are kept.
    restart_holds(state, plan, state.holds_of(plan.going_on), force=force)
    plan.settle_refusal(chosen)  # a refusal stays the command's error only if no other chosen work starts
    _show_plan(app, named, plan, steps, [*plan.warnings, *preflight.warnings], dry_run=dry_run)

    # Carry it out. Objects reopen when no failed Job can fail them again, and before a new Job waits for them.
    has_work = _has_work(plan, steps)
    if not dry_run:
        with nullcontext() if named.last_run else _advice_after_signal():
            if has_work:
                chosen_names = [job.name for job in chosen]
                replace.delete_jobs(api, saved, steps, chosen_names, state.now_ms, from_start=plan.from_start)
                replace.reopen(client, plan, options.timeout)
            replace.create_jobs(api, state.graph, steps)
        saved.remove([*(step.job.name for step in steps), *plan.done])

    # Report the result.
    if has_work and (dry_run or not named.last_run):
        message("dry run: nothing was changed" if dry_run else _summary(plan))
    missing = _missing_jobs(plan, state, named, not_rerunnable, ignore_deleted=ignore_deleted)
    _check_repaired(plan, missing, dry_run=dry_run)
    if not has_work:
        hint = "" if chosen else state.backfill_hint()
        message(f"nothing to do; {hint}" if hint else "nothing to do")
    return plan


def _explain_left_jobs(plan: Plan, state: ClusterState, named: _Subject, chosen: Sequence[PipelineJob]) -> None:
    """Give the reasons in `plan.left` for a named Job that is gone, and for the Jobs that cannot be started."""
    names_job = named.name and not named.moment and not named.run
    if names_job and named.name not in state.jobs:
        plan.left.setdefault(named.name, "is gone" if chosen else "is gone, and its work has arrived")
    plan.left |= {job: reason for job, reason in state.not_rerunnable.items() if job in plan.left}


@contextmanager
def _advice_after_signal() -> Iterator[None]:
    """Say how to finish the rerun if Ctrl-C or SIGTERM ends the block."""
    try:
        yield
    except KeyboardInterrupt, TerminatedError:
        message("the rerun is unfinished, and Jobs may be missing: repeat the same command to finish it")
        raise


def _has_work(plan: Plan, steps: Sequence[Replacement]) -> bool:
    """Return whether the rerun changes anything, if only by passing dependents to a new Job."""
    if plan.start or plan.reopen or plan.reset or plan.restart:
        return True
    return any(step.dependents for step in steps)


def _missing_jobs(
    plan: Plan, state: ClusterState, named: _Subject, not_rerunnable: Sequence[str], *, ignore_deleted: bool
) -> list[str]:
    """Return the Jobs that the repair needs but cannot start. `not_rerunnable` counts for a whole run or hold only."""
    missing = list(plan.gone)
    if not named.name:
        missing += not_rerunnable
    if ignore_deleted:
        existing_jobs = state.bodies
        return [job for job in missing if job in existing_jobs]
    return missing


def _check_repaired(plan: Plan, missing: Sequence[str], *, dry_run: bool) -> None:
    """Raise an error that says how to proceed, unless the plan does all that the user has asked for.

    `missing` names the Jobs that should have been started, but cannot be.
    """
    if plan.refusal:
        raise plan.refusal
    if dry_run:
        return
    if missing:
        raise NotFound(_unrepaired_message(plan, list(dict.fromkeys(missing))))
    if plan.postponed:  # Jobs that can start only after another Job has ended
        raise Denied(_unrepaired_message(plan, plan.postponed), hint="or add --force to run them at once")


class _Subject(NamedTuple):
    """What the command line names: a Job, a CronJob with a time or run, or a hold. For a whole run, all are empty."""

    name: str = ""
    """The name of the Job or CronJob."""
    moment: datetime | None = None
    """For a CronJob, the time of `--scheduled`."""
    barrier: ObjectRef | None = None
    """The barrier that ends the hold."""
    run: str = ""
    """For a CronJob, the run to backfill, or the first of a range."""
    last_run: str = ""
    """The last run of a range."""

    def jobs(self, state: ClusterState, *, force: bool, from_start: bool) -> list[PipelineJob]:
        """Return the chosen Jobs."""
        from koncli.rerun.backfill import jobs_of_run

        if self.barrier:
            return state.of_hold(self.barrier)
        if self.run:
            return state.with_interrupted(jobs_of_run(state, self.name, self.run))
        if self.moment:
            return state.of_cron_job(self.name, self.moment, force=force)
        is_gone = bool(self.name) and self.name not in state.jobs
        if from_start and is_gone:
            barrier = state.barrier_of_step(self.name)  # of the hold that the deleted Job had joined, if any
            if barrier:
                return state.of_hold(barrier)
        return state.of_job(self.name) if self.name else state.of_run()


def _summary(plan: Plan) -> str:
    """Return the last message of a rerun that has changed something, such as "done: 1 reopened, 3 started"."""
    reopened = {status.ref for status in plan.reopen} | {reset.status.ref for reset in plan.reset}
    text = f"done: {len(reopened)} reopened, {len(plan.start)} started"
    if hold_names := sorted({hold.barrier.id for hold, _ in plan.restart if hold.has_tasks}):
        text += f"; the tasks of {' and '.join(hold_names)} that have no Job can now be started again"
        text += ", from the first" if plan.from_start else ""
    return text


def _unrepaired_message(plan: Plan, jobs: Sequence[str]) -> str:
    """Return a text such as "the run is not repaired yet: job/load is gone", with each Job's reason in the plan."""
    return "the run is not repaired yet: " + "; ".join(f"job/{job} {plan.left[job]}" for job in jobs)


def _parse_subject(app: App, subject: str | None, scheduled: str | None, *, from_start: bool) -> _Subject:
    """Return what the command's argument, `--run` and `--scheduled` name. Raises `InvalidInput`."""
    kind, _, name = (subject or "").rpartition("/")
    kind = kind.lower().removesuffix(".batch").removesuffix("s")
    # Only the flag --run goes with an argument, or conflicts with it. A run from the environment does not.
    if kind in {"cronjob", "cj"} and app.flags.run:
        if scheduled is not None or not from_start:
            hint = "add --from-start to start all Jobs of the run up to this CronJob; for one Job, use only --scheduled"
            raise InvalidInput("cronjob/NAME with --run needs --from-start, and no --scheduled", hint=hint)
        first, dots, last = app.flags.run.partition("..")
        if dots and not (first and last):
            raise InvalidInput(f"--run {quoted(app.flags.run)} lacks one end", hint="write the range as FIRST..LAST")
        return _Subject(check_name(name), run=first, last_run=last)
    names_both = subject and app.flags.run
    names_neither = not subject and not app.settings.run
    if names_both or names_neither:
        raise InvalidInput("name either a run or a Job", hint="koncli rerun --run RUN, or koncli rerun job/NAME")
    hold_end = HoldEnd.of(subject or "", app.settings.namespace)
    # Only a hold that a barrier ends can be named here. A `uid` marks one that a Job ends.
    barrier = hold_end.ref if hold_end and not hold_end.uid else None
    if barrier and barrier.namespace == app.settings.namespace and scheduled is None:
        return _Subject(barrier=barrier)
    if kind not in {"", "job", "cronjob", "cj"}:
        raise InvalidInput(f"{quoted(subject)} is no Job: write job/NAME, cronjob/NAME or barrier/NAME/RUN")
    if (kind in {"cronjob", "cj"}) != (scheduled is not None):
        hint = "give both, or cronjob/NAME --run RUN --from-start, or name a Job or a run"
        raise InvalidInput("cronjob/NAME and --scheduled go together", hint=hint)
    moment = None if scheduled is None else _parse_scheduled(scheduled)
    return _Subject(check_name(name) if subject else "", moment)


def _parse_scheduled(scheduled: str) -> datetime:
    try:
        if ":" not in scheduled:
            raise ValueError  # noqa: TRY301 - a date alone would mean midnight
        return datetime.fromisoformat(scheduled)
    except ValueError:
        raise InvalidInput(f"--scheduled {quoted(scheduled)} is no time: write it like 2026-12-14T22:30:00Z") from None


def _find_context(app: App) -> str:
    """Return the kubeconfig context of the cluster that has the Jobs, or "" for the pod's own cluster."""
    from koncli.cluster.connection import find_cluster

    app.cluster = cluster = find_cluster(app.flags, app.settings, app.env)
    if cluster is None and not app.env.get("KUBERNETES_SERVICE_HOST"):
        hint = "choose one with --context; without a cluster, use koncli barrier reopen and start the work yourself"
        raise InvalidInput("a rerun needs a cluster, and kubeconfig has no current context", hint=hint)
    app.client(whole=True)  # looks for Redis, which sets `cluster.has_redis`; `whole` ignores --run
    if cluster and not cluster.has_redis:  # otherwise `app.client` has printed which cluster it uses
        message(f"Jobs of context {cluster.context}, namespace {app.settings.namespace}")
    return cluster.context if cluster else ""


def _show_plan(
    app: App, named: _Subject, plan: Plan, steps: Sequence[Replacement], warnings: Sequence[str], *, dry_run: bool
) -> None:
    """Print the plan, with one row of action, object and reason for each step, and then the warnings."""
    rows = [("reset", reset.status.ref.id, reset.reason) for reset in plan.reset]
    failed = [status for status in plan.reopen if all(status.ref != reset.status.ref for reset in plan.reset)]
    rows += [("reset" if status.kind is Kind.GATE else "reopen", status.ref.id, "has failed") for status in failed]
    rows += [("restart", restart.hold.barrier.id, restart.reason) for restart in plan.restart]
    rows += [("start", f"job/{start.job.name}", start.reason) for start in plan.start]
    changed_objects = list(dict.fromkeys(object_id for _, object_id, _ in rows))
    for job in plan.starting.values():
        rows += [
            ("order", f"job/{job.name}", f"gets wait-for: job/{name}, which it followed") for name in job.added_waits
        ]
    for step in steps:
        rows += [("keep", dependent.id, f"passes to the new job/{step.job.name}") for dependent in step.dependents]
    rows += [("leave", f"job/{job}", reason) for job, reason in plan.left.items()]
    actions = [{"action": action, "object": object_id, "reason": reason} for action, object_id, reason in rows]
    document = {"namespace": app.settings.namespace, "dryRun": dry_run, "plan": actions, "warnings": list(warnings)}
    table = app.out.table(["ACTION", "OBJECT", "REASON"], rows) if rows else ""
    if named.last_run:  # one document for each run
        app.out.stream({"run": named.run, **document}, table, "\n".join(changed_objects))
    else:
        app.out.show(lambda: document, lambda: table, changed_objects)
    for warning in warnings:
        message(f"warning: {warning}")
