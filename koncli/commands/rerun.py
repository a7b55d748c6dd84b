"""`koncli rerun`: repair a failed run."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING

import click

from koncli.arguments.parameters import timeout_option
from koncli.arguments.usage import Command
from koncli.output.formats import message
from konductor_core.errors import Denied, InvalidInput, NotFound, quoted
from konductor_core.values.durations import timeout_ms
from konductor_core.values.identity import Kind
from konductor_core.values.names import check_name

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.app import App
    from koncli.rerun.plan import Plan
    from koncli.rerun.preflight import Replacement


@click.command(
    "rerun",
    cls=Command,
    example="koncli rerun --run 2026-12-14 --dry-run\nkoncli rerun job/extract-29954790\n"
    "koncli rerun cronjob/extract --scheduled 2026-12-14T22:30:00Z",
)
@click.argument("subject", required=False, metavar="[job/NAME|cronjob/NAME]")
@click.option(
    "--scheduled", metavar="TIME", help="With cronjob/NAME: the time to backfill, converted to the CronJob's zone."
)
@timeout_option("Timeout of the barriers that are reopened; by default their own.")
@click.option("--all-indexes", is_flag=True, help="Also repeat the indexes of an Indexed Job that have succeeded.")
@click.option(
    "--force",
    is_flag=True,
    help="Accept a time off the schedule or in the future, and ignore concurrencyPolicy: Forbid.",
)
@click.option("--skip-pod-check", is_flag=True, help="Do not try the new Jobs' pods with a server-side dry run.")
@click.option("--dry-run", is_flag=True, help="Check and print the plan, and change nothing.")
@click.pass_obj
def rerun(
    app: App,
    subject: str | None,
    scheduled: str | None,
    timeout: str | None,
    *,
    all_indexes: bool,
    force: bool,
    skip_pod_check: bool,
    dry_run: bool,
) -> None:
    """Reopen what has failed, and start again the failed Jobs and those that failed because of them.

    Name a Job, or a whole run with --run. Jobs that are complete or still run are left alone. A failed Job is deleted
    with its pods and their logs, and created again through kubectl, with your own rights. Other objects that it owns
    pass to the new Job. Nothing is deleted before the API server has accepted each step in a dry run.
    """
    from koncli.rerun import replace
    from koncli.rerun.api import KubernetesApi
    from koncli.rerun.plan import make_plan
    from koncli.rerun.preflight import Preflight
    from koncli.rerun.saved import SavedJobs
    from koncli.rerun.state import ClusterState

    name, moment = _subject(app, subject, scheduled)
    if timeout_ms(timeout) == 0:
        raise InvalidInput("--timeout 0 is too short: leave it out for the barriers' own")
    place = _context(app), app.settings.namespace, app.env
    api, saved, client = KubernetesApi(*place), SavedJobs(*place), app.client(whole=True)
    state = ClusterState(api, saved.read(), client, "" if name else app.settings.run or "")
    chosen = state.of_cron_job(name, moment, force=force) if moment else state.of_job(name) if name else state.of_run()
    plan = make_plan(state, chosen, state.objects, all_indexes=all_indexes, force=force)
    if name and not moment and name not in state.jobs:
        plan.left[name] = "is gone, and its work has arrived" if not chosen else "is gone"
    not_rerunnable = {job: why for job, why in state.not_rerunnable.items() if job in plan.left}
    plan.left |= not_rerunnable
    preflight = Preflight(api, state, dry_run=dry_run, try_pods=not skip_pod_check)
    steps = preflight.check(plan.start, list(plan.left))
    _show(app, plan, steps, preflight.warnings, dry_run=dry_run)
    has_work = plan.start or plan.reopen or any(step.dependents for step in steps)
    if dry_run:
        message("dry run: nothing was changed" if has_work else "nothing to do")
        return
    if has_work:
        replace.delete_jobs(api, saved, steps, [job.name for job in chosen], state.now_ms)
        replace.reopen(client, plan, timeout)
    replace.create_jobs(api, saved, steps)
    for job in plan.done:
        saved.remove(job)
    message(f"done: {len(plan.reopen)} reopened, {len(plan.start)} started" if has_work else "nothing to do")
    if not_rerunnable and not name:
        raise NotFound(_unrepaired(plan, list(not_rerunnable)))
    if plan.postponed:
        raise Denied(_unrepaired(plan, plan.postponed), hint="or add --force to run them at once")


def _unrepaired(plan: Plan, jobs: Sequence[str]) -> str:
    return "the run is not repaired yet: " + "; ".join(f"job/{job} {plan.left[job]}" for job in jobs)


def _subject(app: App, subject: str | None, scheduled: str | None) -> tuple[str, datetime | None]:
    """Return the name of a Job, or that of a CronJob with a time; no name for a run."""
    kind, _, name = (subject or "").rpartition("/")
    kind = kind.lower().removesuffix(".batch").removesuffix("s")
    if app.flags.run if subject else not app.settings.run:
        raise InvalidInput("name either a run or a Job", hint="koncli rerun --run RUN, or koncli rerun job/NAME")
    if kind not in {"", "job", "cronjob", "cj"}:
        raise InvalidInput(f"{quoted(subject)} is no Job: write job/NAME or cronjob/NAME")
    if (kind in {"cronjob", "cj"}) != (scheduled is not None):
        raise InvalidInput("cronjob/NAME and --scheduled go together", hint="give both, or name a Job or a run")
    try:
        if scheduled is not None and ":" not in scheduled:
            raise ValueError  # noqa: TRY301 - a date alone would mean midnight
        moment = None if scheduled is None else datetime.fromisoformat(scheduled)
    except ValueError:
        raise InvalidInput(f"--scheduled {quoted(scheduled)} is no time: write it like 2026-12-14T22:30:00Z") from None
    return check_name(name) if subject else "", moment


def _context(app: App) -> str:
    """Return the context of kubeconfig that has the Jobs; nothing in a pod."""
    from koncli.cluster.connection import find_cluster

    app.cluster = cluster = find_cluster(app.flags, app.settings, app.env)
    if cluster is None and not app.env.get("KUBERNETES_SERVICE_HOST"):
        hint = "choose one with --context; without a cluster, use koncli barrier reopen and start the work yourself"
        raise InvalidInput("a rerun needs a cluster, and kubeconfig has no current context", hint=hint)
    app.client(whole=True)
    if cluster and not cluster.has_redis:  # else the client has said so
        message(f"Jobs of context {cluster.context}, namespace {app.settings.namespace}")
    return cluster.context if cluster else ""


def _show(app: App, plan: Plan, steps: Sequence[Replacement], warnings: Sequence[str], *, dry_run: bool) -> None:
    rows = [("reset" if status.kind is Kind.GATE else "reopen", status.ref.id, "has failed") for status in plan.reopen]
    rows += [("start", f"job/{start.job.name}", start.reason) for start in plan.start]
    changed = [what for _, what, _ in rows]
    for step in steps:
        rows += [("keep", dependent.id, f"passes to the new job/{step.job.name}") for dependent in step.dependents]
    rows += [("leave", f"job/{job}", why) for job, why in plan.left.items()]
    actions = [{"action": action, "object": what, "reason": why} for action, what, why in rows]
    document = {"namespace": app.settings.namespace, "dryRun": dry_run, "plan": actions, "warnings": list(warnings)}
    app.out.show(lambda: document, lambda: app.out.table(["ACTION", "OBJECT", "REASON"], rows) if rows else "", changed)
    for warning in warnings:
        message(f"warning: {warning}")
