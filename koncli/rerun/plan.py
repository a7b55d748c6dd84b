"""Answers what a rerun must start and reopen to repair some failed Jobs. Does no I/O of its own.

The caller has *chosen* the Jobs. Their *victims* are the Jobs that have failed only because they waited for them. The
method follows the graph of waits: to the closed objects at which the Jobs arrive, the gates that depend on those, and
the Jobs that wait for any of them. Then each Job is started, or is left alone with a reason. `preflight` later
tries the plan on the API server.

For example, `extract` fails, so `barrier/extracted` fails, and so does `load`, which waits there. The plan for
`extract` reopens the barrier, and starts both Jobs.

A *run* is one execution of a pipeline, such as tonight's. A Job is *due* if it has failed or does not exist. It is
*superseded* if the `onConflict` of a mutex has ended it in favour of other work, and then it cannot run again. Its
*work* is what the Job and all Jobs that repeat it, its *attempts*, are to do.

An *object* is a resource of Konductor, such as a barrier. It is *closed* while it is neither Open nor Done. A Job
*arrives* at a barrier or wait group when it is counted there. A *keyed* object has an independent copy for each *key*.
"""

from collections import deque
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from koncli.rerun.arrivals import JobArrivals
from koncli.rerun.victims import failed_behind, failed_in_wait, verdict_on, was_superseded
from koncli.rerun.wait_for import futile_waits, refuse_early_start
from konductor_core.errors import Denied, KonductorError
from konductor_core.explain.live.statuses import failures, unmet
from konductor_core.models import BarrierStatus, GateStatus, WaitGroupStatus
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.index_ranges import ranges_text

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from koncli.rerun.graph import Graph
    from koncli.rerun.holds import Restart
    from koncli.rerun.jobs import PipelineJob
    from koncli.rerun.victims import History
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

_SUPERSEDED: Final = "was superseded, as the onConflict of its mutex asks"
ROLLBACK: Final = "work that another run has overtaken cannot run again; to roll back to it, create it as a new run"
"""The hint for work that is superseded."""


class Namespace(Protocol):
    """What the plan needs to know of a namespace."""

    @property
    def jobs(self) -> Mapping[str, PipelineJob]:
        """All Jobs by name."""

    @property
    def graph(self) -> Graph:
        """The waits among all Jobs, and all gates."""

    def read(self, ref: ObjectRef, run: str) -> Status | None:
        """Return the object that a pod of a run means by a name, if it exists. The run is the default key."""

    def history(self, status: Status) -> History:
        """Return the past of a closed object."""

    def active_jobs(self, cron_job: str) -> Sequence[str]:
        """Return the names of a CronJob's Jobs that have not ended."""


@dataclass(slots=True)
class Start:
    """A Job to start."""

    job: PipelineJob
    kept_indexes: set[int]
    """The indexes of an Indexed Job that need not be repeated."""
    note: str = ""
    """Why complete indexes are repeated all the same, if they are."""
    is_victim: bool = False
    """True if the caller has not chosen the Job, and it has failed in its wait for a chosen one."""

    @property
    def reason(self) -> str:
        """Why the Job is started, and which indexes it keeps: `has failed: BackoffLimitExceeded; keeps indexes 0,2`."""
        job = self.job
        if job.outcome == "Complete":
            why = "is complete, and is repeated"
        elif job.is_abandoned:
            why = "has not started, and is replaced"
        elif job.uid:
            why = f"has failed in its wait: {job.reason}" if self.is_victim else f"has failed: {job.reason}"
        else:  # it is made from its CronJob, for a scheduled time
            why = f"for {job.annotations[SCHEDULED]}"
        if job.cron_job and job.cron_job["spec"].get("suspend"):
            why = f"(suspended CronJob) {why}"
        detail = f"keeps indexes {ranges_text(self.kept_indexes)}" if self.kept_indexes else self.note
        return f"{why}; {detail}" if detail else why


class Reset(NamedTuple):
    """A barrier, wait group or gate that must wait again for repeated work."""

    status: Status
    members: int = 0
    """How many members to add to a wait group after its reset. 0 if a repeated Job adds them itself."""

    @property
    def reason(self) -> str:
        """Why the object is reset: `must wait again, with a count of 3`."""
        return "must wait again" + (f", with a count of {self.members}" if self.members else "")


@dataclass(slots=True)
class Plan:
    """What a rerun does, and what it leaves alone."""

    reopen: list[Status] = field(default_factory=list)
    """The failed objects, which must wait again."""
    start: list[Start] = field(default_factory=list)
    left: dict[str, str] = field(default_factory=dict)
    """The name of each Job that is not started, with the reason."""
    postponed: list[str] = field(default_factory=list)
    """The Jobs in `left` that can start once another Job has ended."""
    done: list[str] = field(default_factory=list)
    """The Jobs in `left` that are deleted, and need no successor."""
    at_risk: list[Status] = field(default_factory=list)
    """Objects with `onFailure: Fail` that have not failed yet. They are reopened too, because the controller may be
    about to report a failed Job."""
    going_on: list[PipelineJob] = field(default_factory=list)
    """The Jobs that the plan starts or postpones, and the chosen Jobs and victims that have not ended."""
    restart: list[Restart] = field(default_factory=list)
    """The locks of `hold-until` for which the new pods may queue again."""
    from_start: bool = False
    """True for `--from-start`, which also repeats complete Jobs."""
    reset: list[Reset] = field(default_factory=list)
    """With `from_start`, the objects that must forget their arrivals."""
    gone: list[str] = field(default_factory=list)
    """With `from_start`, the Jobs that must be repeated, but are deleted."""
    warnings: list[str] = field(default_factory=list)
    refusal: KonductorError | None = None
    """Why work that the caller has chosen cannot run again."""

    @property
    def starting(self) -> dict[str, PipelineJob]:
        """The Jobs to start, by name."""
        return {start.job.name: start.job for start in self.start}

    def settle_refusal(self, chosen: Sequence[PipelineJob]) -> None:
        """Decide whether `refusal` is the command's error.

        It is dropped if the plan starts a chosen Job or restarts a lock of `hold-until`. Otherwise it stays, and the
        warning that only repeats its hint is dropped.
        """
        if self.restart or not self.starting.keys().isdisjoint(job.name for job in chosen):
            self.refusal = None
        elif self.refusal:
            self.warnings = [warning for warning in self.warnings if warning != self.refusal.hint]


def make_plan(
    namespace: Namespace,
    chosen: Sequence[PipelineJob],
    objects: Iterable[Status],
    *,
    all_indexes: bool,
    force: bool,
    from_start: bool = False,
) -> Plan:
    """Return the repair of these Jobs and objects, and of all that has failed because of them.

    With `from_start`, the chosen Jobs start even if their work is done.
    Raises `Denied` if a CronJob forbids it or a Job would start too early, unless `force` is given.
    """
    plan = Plan(from_start=from_start)

    # Superseded Jobs cannot run again, so their victims would wait in vain. Find the victims of the other Jobs.
    futile, staying_closed = _behind_superseded(namespace, chosen)
    jobs, statuses = _with_victims(namespace, [job for job in chosen if job.name not in futile])
    plan.left = {name: why for name, why in futile.items() if name not in jobs}
    if futile:
        plan.warnings.append(ROLLBACK)
        plan.refusal = Denied(f"job/{next(iter(futile))} {_SUPERSEDED}", hint=ROLLBACK)
    plan.done = [job.name for job in chosen if job.name in plan.left and not job.exists]
    _note_other_waiters(namespace, plan, jobs, statuses)
    statuses |= {status.ref: status for status in objects if status.ref not in staying_closed}

    # Start or leave each Job, and collect the objects that the Jobs which go on will wait for.
    chosen_names = {job.name for job in chosen}
    for job in jobs.values():
        arrivals = JobArrivals(job, _read_all(namespace, job.arrives, job.run))
        is_chosen = job.name in chosen_names
        must_repeat = from_start and is_chosen and not job.is_active
        why_not = "" if must_repeat else _why_not(namespace, job, arrivals)
        if why_not:
            plan.left[job.name] = why_not
            if not job.exists:
                plan.done.append(job.name)
        else:
            kept_indexes = set() if all_indexes else arrivals.indexes_to_keep()
            plan.start.append(Start(job, kept_indexes, is_victim=not is_chosen))
        if not why_not or job.is_active:
            statuses |= {status.ref: status for status in _read_all(namespace, job.waits, job.run).values()}
            plan.going_on.append(job)
            # The barrier of its `hold-until` may have failed too, and is then reopened with the others.
            hold_barrier = namespace.read(job.hold.parent, job.hold.key) if job.hold else None
            if hold_barrier:
                statuses[hold_barrier.ref] = hold_barrier

    # Refuse what must not start, and say what the plan cannot repair.
    if not force:
        _respect_forbid(namespace, plan)
        refuse_early_start(namespace.jobs, plan.starting)
    plan.warnings += futile_waits(namespace.graph, plan.starting)
    _note_failures(plan, statuses.values(), jobs)
    # A chosen Job is *stranded* if its work is undone and koncli cannot repeat it, as with the Job of a JobSet.
    if stranded := [job.name for job in chosen if job.name in plan.left and _needs_others(namespace, job)]:
        plan.refusal = plan.refusal or Denied(f"job/{stranded[0]} {plan.left[stranded[0]]}")
    _add_reopenings(plan, statuses.values())
    return plan


def _note_other_waiters(namespace: Namespace, plan: Plan, jobs: Collection[str], closed: Collection[ObjectRef]) -> None:
    """Add to `plan.left` the due Jobs that wait for a closed object, but are not among the chosen Jobs and victims.

    `jobs` has the names of the chosen Jobs and their victims.
    """
    for job in namespace.jobs.values():
        if not job.is_due or job.name in jobs:
            continue
        if waits := _waits_among(namespace, job, closed):
            awaited = next(iter(waits.values())).ref.id
            plan.left.setdefault(job.name, f"has failed, but not in its wait for {awaited} in this run and epoch")


def _add_reopenings(plan: Plan, statuses: Collection[Status]) -> None:
    """Plan to reopen those of the objects that have failed, or that may be about to."""
    failed = [status for status in statuses if status.phase == "Failed"]
    plan.reopen = sorted(failed, key=lambda status: isinstance(status, GateStatus))  # gates depend on the others
    barriers_and_groups = [status for status in statuses if isinstance(status, BarrierStatus | WaitGroupStatus)]
    plan.at_risk = [
        status for status in barriers_and_groups if status.spec.on_failure == "Fail" and status.phase == "Waiting"
    ]


def _with_victims(
    namespace: Namespace, chosen: Sequence[PipelineJob]
) -> tuple[dict[str, PipelineJob], dict[ObjectRef, Status]]:
    """Return the Jobs with all Jobs that they hold up, directly or not, and the closed objects in between."""
    jobs = {job.name: job for job in chosen}
    runs = {job.run for job in chosen if job.run}
    closed: dict[ObjectRef, Status] = {}
    graph = namespace.graph
    pending = deque(job.node for job in chosen)
    while pending:
        cause = pending.popleft()
        for node in sorted(graph.after[cause]):
            job = graph.jobs.get(node)
            if job is None:
                status = _read_even_if_unused(namespace, node, "") if node in graph.latches else None
                if status and node not in closed and _is_closed_by(status, cause):
                    closed[node] = status
                    pending.append(node)
            elif job.name not in jobs and (not runs or not job.run or job.run in runs):
                is_victim = _is_held_up(namespace, job, closed) or _is_behind(namespace, job, graph.jobs.get(cause))
                if is_victim:
                    jobs[job.name] = job
                    pending.append(node)
    # An unused key has only connected the Jobs. It has no state that the rerun could repair.
    return jobs, {ref: status for ref, status in closed.items() if namespace.read(ref, "")}


def _is_closed_by(status: Status, cause: ObjectRef) -> bool:
    """Return whether an object is closed, and, if it is a gate, whether its condition on `cause` is unmet."""
    if status.phase in {"Open", "Done"}:
        return False
    return not isinstance(status, GateStatus) or any(row.ref == cause for row in unmet(status))


def _behind_superseded(namespace: Namespace, chosen: Sequence[PipelineJob]) -> tuple[dict[str, str], set[ObjectRef]]:
    """Return the superseded Jobs and their victims, each with the reason to leave it, and the objects in between."""
    losers = [job for job in chosen if _is_superseded(namespace, job)]
    futile = {job.name: _SUPERSEDED for job in losers}
    closed: set[ObjectRef] = set()
    for loser in losers:
        jobs, statuses = _with_victims(namespace, [loser])
        closed |= statuses.keys()
        for job in jobs.values():
            if job.is_due:
                futile.setdefault(job.name, f"depends on job/{loser.name}, which was superseded")
    return futile, closed


def _is_superseded(namespace: Namespace, job: PipelineJob) -> bool:
    """Return whether `onConflict` has ended a Job, or would end its rerun."""
    if job.outcome == "Complete":
        # A Job that was stopped may have exited with 0, so look for it among the failures that its objects report.
        targets = _read_all(namespace, job.arrives, job.run).values()
        return any(row.job == job.name and row.is_superseded for status in targets for row in failures(status))
    return job.is_due and was_superseded(job, lambda ref: namespace.read(ref, ""))


def _is_held_up(namespace: Namespace, job: PipelineJob, closed: Collection[ObjectRef]) -> bool:
    """Return whether a Job waits for one of the closed objects, or has failed in that wait."""
    if job.outcome == "Complete":
        return False
    waits = _waits_among(namespace, job, closed)
    # A Job with `deleted_ms` was deleted by an interrupted rerun, which had already decided to repeat it. So there is
    # no need to find out how it has failed.
    if job.is_active or job.deleted_ms is not None:
        return bool(waits)
    return any(failed_in_wait(job, wait, namespace.history(status)) for wait, status in waits.items())


def _is_behind(namespace: Namespace, job: PipelineJob, awaited: PipelineJob | None) -> bool:
    """Return whether a Job's `wait-for` waits for the success of another Job, or the Job has failed in that wait."""
    if job.outcome == "Complete" or not awaited or awaited.name not in job.awaited_jobs:
        return False
    if has_succeeded(namespace, awaited):
        return False
    # A Job with `deleted_ms` was deleted by an interrupted rerun, to be repeated.
    return job.is_active or job.deleted_ms is not None or failed_behind(job, awaited)


def has_succeeded(namespace: Namespace, job: PipelineJob) -> bool:
    """Return whether a Job is complete, and is not reported as failed. A stopped Job may have exited with 0."""
    targets = _read_all(namespace, job.arrives, job.run).values()
    return job.outcome == "Complete" and not any(row.job == job.name for status in targets for row in failures(status))


def _needs_others(namespace: Namespace, job: PipelineJob) -> bool:
    """Return whether a Job's work is undone, and only its manager, such as a JobSet, or its manifest can repeat it."""
    if namespace.graph.last_attempt(job) is not job:  # another Job has repeated it
        return False
    if job.outcome == "Complete":
        return not has_succeeded(namespace, job)
    return job.is_due and verdict_on(job, lambda ref: namespace.read(ref, "")) == "by-its-manager"


def _why_not(namespace: Namespace, job: PipelineJob, arrivals: JobArrivals) -> str:
    """Return why a Job is not started again, such as `was repeated by job/load-2`. Return "" if it is started."""
    if not job.is_due:
        return "is complete" if job.outcome else "has not ended"
    verdict = verdict_on(job, lambda ref: namespace.read(ref, ""))
    if verdict == "by-its-manager":
        manager = job.manager or "a tool that retries it (last-try)"
        return f"has failed, and belongs to {manager}: run that again"
    if verdict == "superseded":
        return _SUPERSEDED
    last = namespace.graph.last_attempt(job)
    if last is not job:
        return f"was repeated by job/{last.name}"
    if arrivals.is_done():
        return "its work has arrived at " + ", ".join(sorted({ref.parent.id for ref in job.arrives}))
    return ""


def _note_failures(plan: Plan, statuses: Iterable[Status], jobs: Mapping[str, PipelineJob]) -> None:
    """Add to `plan.left` the Jobs that the objects report as failed, but that the plan does not repair."""
    for status in statuses:
        for failure in failures(status):
            if not failure.job:
                continue
            job = jobs.get(failure.job)
            if job is None:
                plan.left.setdefault(failure.job, "has failed too, and needs a rerun of its own")
            elif job.outcome == "Complete" and job.name in plan.left:
                again = "delete it and repeat this command" if job.cron_job else "create it anew from its manifest"
                plan.left[job.name] = f"is complete without its arrival at {status.ref.id}: to run it again, {again}"


def _respect_forbid(namespace: Namespace, plan: Plan) -> None:
    """Let no two Jobs of a CronJob with `concurrencyPolicy: Forbid` run. Of several, the first by name starts."""
    started: dict[str, str] = {}
    for start in sorted(plan.start, key=lambda start: start.job.name):
        job = start.job
        if job.cron_job is None or job.cron_job["spec"].get("concurrencyPolicy") != "Forbid":
            continue
        cron_job = job.cron_job["metadata"]["name"]
        policy = f"cronjob/{cron_job} has concurrencyPolicy: Forbid"
        if active := namespace.active_jobs(cron_job):
            message = f"job/{job.name} cannot start: {policy}, and job/{active[0]} has not ended"
            raise Denied(message, hint="repeat the command when it has ended, or add --force to run both at once")
        first = started.setdefault(cron_job, job.name)
        if first != job.name:
            plan.start.remove(start)
            plan.postponed.append(job.name)
            plan.left[job.name] = f"needs a rerun once job/{first} has ended: {policy}"


def _read_all(namespace: Namespace, refs: Collection[ObjectRef], run: str) -> dict[ObjectRef, Status]:
    """Return the objects that exist, by the names that a Job has for them."""
    return {ref: status for ref in sorted(refs) if (status := namespace.read(ref, run))}


def _read_even_if_unused(namespace: Namespace, ref: ObjectRef, run: str) -> Status | None:
    """Return the object that a pod of a run means by a name, or a closed stand-in for a key that nothing has used yet.

    `wait-for` creates no key. So a Job can have timed out at one whose first participant still waits itself.
    """
    status = namespace.read(ref, run)
    parent = namespace.read(ref.parent, "")
    key = ref.in_run(run).key
    if not status and parent and parent.spec.keyed and key:
        return replace(parent, key=key, created_ms=parent.now_ms)  # as if it were first used now
    return status


def _waits_among(namespace: Namespace, job: PipelineJob, refs: Collection[ObjectRef]) -> dict[ObjectRef, Status]:
    """Return the objects among `refs` that a Job waits for, by the names that the Job has for them."""
    statuses = {wait: _read_even_if_unused(namespace, wait, job.run) for wait in sorted(job.waits)}
    return {wait: status for wait, status in statuses.items() if status and status.ref in refs}
