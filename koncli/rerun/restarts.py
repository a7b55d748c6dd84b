"""Decide which holds a rerun starts again, and refuse to continue a run after another holder has had its lock. Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING

from koncli.rerun.holds import Restart, RunHold
from koncli.rerun.victims import was_superseded
from konductor_core.errors import Denied
from konductor_core.models import MutexStatus

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.rerun.plan import Namespace, Plan


def is_superseded(namespace: Namespace, hold: RunHold) -> bool:
    """Tell if `onConflict` has ended the hold, or would end it or one of its failed Jobs."""
    lock = namespace.read(hold.lock, "")
    if isinstance(lock, MutexStatus) and lock.would_supersede(0, hold.record.holder):
        return True
    jobs = hold.members(job for job in namespace.jobs.values() if job.is_due)
    has_loser = any(was_superseded(job, lambda ref: namespace.read(ref, "")) for job in jobs)
    return has_loser or hold.record.state == "superseded"


def restart_holds(namespace: Namespace, plan: Plan, holds: Sequence[RunHold], *, force: bool) -> None:
    """Add the holds that have ended to a plan. Raises `Denied` if it continues an overtaken one without `force`."""
    superseded = {hold.barrier for hold in holds if is_superseded(namespace, hold)}
    for hold in holds:
        record, barrier = hold.record, namespace.read(hold.barrier.parent, hold.barrier.key)
        is_over = record.outcome == "Opened" or (barrier is not None and barrier.phase == "Open")
        if hold.barrier in superseded or (is_over and not plan.from_start):
            continue
        if barrier and barrier.phase == "Failed" and barrier not in plan.reopen:
            plan.reopen.insert(0, barrier)
        if record.state in {"active", "waiting"} and not record.overtaken_by:
            continue
        anew = force or plan.from_start or _repeats_all_steps(namespace, plan, hold)
        if record.overtaken_by and not anew and not _is_next_run(plan, hold):
            overtaken = f"{hold.lock_name} went to {record.overtaken_by} after the hold {hold.barrier.id} had ended"
            if not _begins_with_first_step(namespace, hold):
                raise Denied(
                    f"{overtaken}, so the run cannot continue where it stopped",
                    hint="nothing was changed; add --from-start to repeat the run from its first step, "
                    "or --force to continue it anyway",
                )
            plan.warnings.append(f"{overtaken}, so the run must begin with {record.steps[0].name}")
        plan.restart.append(Restart(hold, anew))


def _repeats_all_steps(namespace: Namespace, plan: Plan, hold: RunHold) -> bool:
    """Tell if a plan repeats all the work of a hold, and no open object lets one step pass another."""
    jobs = hold.members(start.job for start in plan.start if not start.kept_indexes)
    for job in jobs:
        fed = {ref for other in jobs if other is not job for ref in other.arrives}
        for ref in job.waits & fed:
            status = namespace.read(ref, job.run)
            if status and status.phase in {"Open", "Done"}:
                return False
    return {step.name for step in hold.record.steps} <= {job.work for job in jobs}


def _is_next_run(plan: Plan, hold: RunHold) -> bool:
    """Tell if the record is of earlier Jobs. Pods without a run use one holder again and again."""
    works = {job.work for job in hold.members(start.job for start in plan.start)}
    return bool(works) and not hold.record.run and works.isdisjoint(step.name for step in hold.record.steps)


def _begins_with_first_step(namespace: Namespace, hold: RunHold) -> bool:
    """Tell if Redis can be left to guard an overtaken hold: it admits the first step, which others start in full."""
    steps = hold.record.steps
    if not steps or not steps[0].name or any(step.job for step in steps[1:]):
        return False
    first = [job for job in hold.members(namespace.jobs.values()) if job.work == steps[0].name]
    return all(job.is_active and not job.complete_indexes for job in first)
