"""Answers which holds a rerun starts again, and whether a run may continue after it has lost its lock.

A *hold* is a lock that the Jobs of one *run* of a pipeline share until a barrier opens. Its *steps* are the Jobs or
pods that have joined it. It is *overtaken* if another holder has had the lock since the hold ended. The method compares
the steps in the hold's record with those that the plan repeats in full. Does no I/O of its own.

For example, `migrate` has succeeded, `verify` has failed, and the hold has ended. If nobody has had the lock since,
`verify` can continue the run. If another run has had it, what `migrate` did may no longer be there, so the rerun is
refused unless it repeats `migrate` too, or has `--force`.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from koncli.rerun.holds import Restart, RunHold
from koncli.rerun.plan import ROLLBACK
from koncli.rerun.victims import was_superseded
from konductor_core.errors import Denied
from konductor_core.explain.live.reruns import RerunTarget, may_run_again

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.rerun.plan import Namespace, Plan


def is_superseded(namespace: Namespace, hold: RunHold) -> bool:
    """Return whether the `onConflict` of a mutex has ended the hold, or would end it or one of its failed Jobs."""
    return may_run_again(_rerun_target(namespace, hold)) == "superseded"


def _rerun_target(namespace: Namespace, hold: RunHold) -> RerunTarget:
    """Return what `may_run_again` needs to know of a hold: its lock, its record, and whether a Job was superseded."""
    jobs = hold.members(job for job in namespace.jobs.values() if job.is_due)
    return RerunTarget(
        namespace=hold.barrier.namespace,
        was_superseded=any(was_superseded(job, lambda ref: namespace.read(ref, "")) for job in jobs),
        locks=[namespace.read(hold.lock, "")],
        hold=hold.barrier.id,
        records=[hold.record],
    )


def restart_holds(namespace: Namespace, plan: Plan, holds: Sequence[RunHold], *, force: bool) -> None:
    """Add the holds that have ended to a plan. Raises `Denied` if it continues an overtaken one without `force`."""
    superseded = {hold.barrier for hold in holds if is_superseded(namespace, hold)}
    for hold in holds:
        record = hold.record
        barrier = namespace.read(hold.barrier.parent, hold.barrier.key)
        is_over = record.outcome == "Opened" or (barrier is not None and barrier.phase == "Open")
        if is_over and not plan.from_start:
            continue
        if hold.barrier in superseded:
            plan.refusal = Denied(
                f"{hold.barrier.id} is superseded, as the onConflict of its mutex asks", hint=ROLLBACK
            )
            continue
        if barrier and barrier.phase == "Failed" and barrier not in plan.reopen:
            plan.reopen.insert(0, barrier)
        if record.state in {"active", "waiting"} and not record.overtaken_by:  # new pods can join it as it is
            continue
        steps = {job.work for job in hold.members(plan.starting.values())}
        target = replace(_rerun_target(namespace, hold), steps=steps, whole_steps=_whole_steps(namespace, plan, hold))
        anew = force or plan.from_start or all(step.name in target.whole_steps for step in record.steps)
        # "from-start" is the verdict for an overtaken hold that may not continue with these steps.
        if not anew and may_run_again(target) == "from-start":
            overtaken = f"{hold.lock_name} went to {record.overtaken_by} after the hold {hold.barrier.id} had ended"
            if not _begins_with_first_step(namespace, hold):
                raise Denied(
                    f"{overtaken}, so the run cannot continue where it stopped",
                    hint="nothing was changed; add --from-start to repeat the run from its first step, "
                    "or --force to continue it anyway",
                )
            plan.warnings.append(f"{overtaken}, so the run must begin with {record.steps[0].name}")
        plan.restart.append(Restart(hold, anew))


def _whole_steps(namespace: Namespace, plan: Plan, hold: RunHold) -> set[str]:
    """Return the steps that a plan repeats in full; none if an open object lets one step pass another."""
    jobs = hold.members(start.job for start in plan.start if not start.kept_indexes)
    for job in jobs:
        arrivals_of_others = {ref for other in jobs if other is not job for ref in other.arrives}
        for ref in job.waits & arrivals_of_others:
            status = namespace.read(ref, job.run)
            if status and status.phase in {"Open", "Done"}:
                return set()
    return {job.work for job in jobs}


def _begins_with_first_step(namespace: Namespace, hold: RunHold) -> bool:
    """Return whether an overtaken hold can begin again with its whole first step, although the plan does not start it.

    Redis can then be left to guard the hold, because it admits the first step. So it is enough that no later step is a
    Job, and that any Job of the first step has not ended and has no complete index.
    """
    steps = hold.record.steps
    if not steps or not steps[0].name or any(step.job for step in steps[1:]):
        return False
    first = [job for job in hold.members(namespace.jobs.values()) if job.work == steps[0].name]
    return all(job.is_active and not job.complete_indexes for job in first)
