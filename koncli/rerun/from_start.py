"""Answers which Jobs `--from-start` repeats, and which objects it resets so that they run in their order again.

A *hold* is a lock that the Jobs of one *run* of a pipeline share until a barrier opens. Its *steps* are the Jobs or
pods that have joined it. A *latch* is here a barrier, a wait group or a gate. A *keyed* latch has an independent copy
for each *key*, which is by default the run. A Job's *work* is the name that it shares with the Jobs that repeat it. It
is *superseded* if the `onConflict` of a mutex has ended it in favour of another Job.

The *seeds* are the chosen Jobs, the other Jobs of their holds, and the barriers of those holds. The method repeats
every node of the graph of waits that lies on a path from one seed to another. For example, `migrate` and `verify` share
a hold, `migrate` arrives at `barrier/migrated`, and `verify` waits there. If `verify` has failed, both Jobs are
repeated, and the barrier is reset so that `verify` waits for the new `migrate`.
"""

from typing import TYPE_CHECKING

from koncli.rerun.arrivals import arrivals_of, is_of_job
from koncli.rerun.graph import Graph, reachable
from koncli.rerun.plan import ROLLBACK, Reset, has_succeeded, make_plan
from koncli.rerun.restarts import is_superseded
from koncli.rerun.victims import is_gated, was_superseded
from konductor_core.errors import Denied, NotFound
from konductor_core.explain.live.sentences import named
from konductor_core.models import GateStatus, WaitGroupStatus
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from koncli.rerun.holds import RunHold
    from koncli.rerun.jobs import PipelineJob
    from koncli.rerun.plan import Plan
    from koncli.rerun.state import ClusterState
    from konductor_core.models import Arrival, Member, Status
    from konductor_core.models.holds import HoldStep


def plan_from_start(state: ClusterState, chosen: Sequence[PipelineJob], usual: Plan, *, force: bool) -> Plan:
    """Return the plan that also repeats complete Jobs, beside the Jobs of the `usual` plan without `--from-start`.

    Raises `Denied` if the Jobs would not run in their order, or if the `onConflict` of a mutex has superseded them.
    Raises `NotFound` if all of them are gone.
    """
    seeds, holds = _seed_jobs_and_holds(state, chosen, usual)
    _check_not_superseded(state, seeds, holds)

    # Find what lies between the seeds, and make sure that all of it will run in its order.
    span = _Span(state, seeds, holds)
    jobs, latches = span.repeated()
    if not jobs and not holds:
        hint = state.backfill_hint() or "apply the manifests as a new run"
        raise NotFound("no Job of this work is left to repeat", hint=f"nothing was changed; {hint}")
    repeated = {*latches, *span.absent, *(job.node for job in jobs)}
    for job in jobs:
        _check_repeatable(state, job, repeated)
        if force:
            continue
        # A Job that waits for nothing that is repeated would start at once, ahead of the earlier steps of its hold.
        would_start_at_once = span.graph.before[job.node].isdisjoint(repeated)
        if would_start_at_once and job.hold:
            job.added_waits = _predecessors(job, jobs, holds)

    # Plan the Jobs, name those that cannot be repeated because they are gone, and plan the resets.
    plan = make_plan(state, jobs, state.objects, all_indexes=True, force=force, from_start=True)
    if plan.postponed:
        name = plan.postponed[0]
        raise Denied(f"job/{name} {plan.left[name]}", hint="nothing was changed; add --force to run them at once")
    plan.gone = [step.job for step in span.absent.values() if step.job]
    plan.left |= dict.fromkeys(plan.gone, "is gone: apply its manifest again")
    for ref in latches:
        if status := state.read(ref, ""):
            _add_reset(plan, status, jobs, span.absent.values())
    return plan


def repeated_jobs(state: ClusterState, chosen: Sequence[PipelineJob], usual: Plan) -> list[PipelineJob]:
    """Return the Jobs that `plan_from_start` repeats, or leaves waiting, without its checks."""
    jobs, _ = _Span(state, *_seed_jobs_and_holds(state, chosen, usual)).repeated()
    return jobs


def _seed_jobs_and_holds(
    state: ClusterState, chosen: Sequence[PipelineJob], usual: Plan
) -> tuple[list[PipelineJob], list[RunHold]]:
    """Return the Jobs among the seeds, and their holds. The Jobs that the `usual` plan starts count as chosen."""
    usual_jobs = [start.job for start in usual.start]
    jobs = [*chosen, *usual_jobs]
    holds_and_runs = {(job.hold, job.run) for job in jobs if job.hold}
    jobs += [job for job in state.jobs.values() if (job.hold, job.run) in holds_and_runs]
    holds = state.holds_of(jobs)
    current_jobs = [job for job in jobs if not _is_of_earlier_epoch(state, job, holds)]
    return current_jobs, holds


def _check_not_superseded(state: ClusterState, jobs: Sequence[PipelineJob], holds: Sequence[RunHold]) -> None:
    """Raise `Denied` if the `onConflict` of a mutex has superseded one of the Jobs or holds."""
    superseded = [f"job/{job.name}" for job in jobs if was_superseded(job, lambda ref: state.read(ref, ""))]
    superseded += [hold.barrier.id for hold in holds if is_superseded(state, hold)]
    if superseded:
        raise Denied(
            f"{superseded[0]} is superseded, as the onConflict of its mutex asks, so the run cannot be repeated",
            hint=f"nothing was changed; {ROLLBACK}",
        )


class _Span:
    """Finds what lies between the seeds, in the part of the graph that has the last attempts of the seeds' runs."""

    def __init__(self, state: ClusterState, seeds: Sequence[PipelineJob], holds: Sequence[RunHold]) -> None:
        self._state = state
        jobs = [job for job in _jobs_of_runs(state, seeds, holds) if state.graph.last_attempt(job) is job]
        self.graph = Graph(state.namespace, state.read, jobs)
        self._seeds = {state.graph.last_attempt(job).node for job in seeds}
        hold_barriers = {job.hold for job in seeds if job.hold} | {hold.barrier for hold in holds}
        # The barrier of a hold has the run in place of a key, even if the barrier is not keyed.
        self._seeds |= {self.graph.add_object(barrier.parent, run=barrier.key) for barrier in hold_barriers}

        self.absent: dict[ObjectRef, HoldStep] = {}
        """The steps of holds that no known Job does: deleted Jobs, and pods without a Job."""
        for hold in holds:
            self._add_absent_steps(hold)
        if self.absent:
            self._add_possible_waits()

    def repeated(self) -> tuple[list[PipelineJob], list[ObjectRef]]:
        """Return the Jobs to repeat, and the latches to reset.

        A reset barrier or wait group needs all its arrivals again, so all Jobs that arrive there are repeated, too.
        """
        graph = self.graph
        nodes = set(self._seeds)
        former_size = 0
        while len(nodes) != former_size:  # an added Job can put further nodes between two others
            former_size = len(nodes)
            # What comes both after one of the nodes and before one lies between them.
            nodes = reachable(nodes, graph.after) & reachable(nodes, graph.before)
            for latch in nodes & graph.latches:
                if latch.kind != Kind.GATE:
                    nodes |= graph.before[latch]
        # A gate that is reset before the latches that it depends on opens again at once. It has more nodes before it.
        latches = sorted(nodes & graph.latches, key=lambda latch: (len(reachable([latch], graph.before)), latch))
        return [job for node, job in graph.jobs.items() if node in nodes], latches

    def _add_absent_steps(self, hold: RunHold) -> None:
        """Add the steps of a hold that have no manifest here. Only their arrivals show which latches follow them."""
        works = {job.work for job in self.graph.jobs.values()}
        for step in hold.record.steps:
            if not step.name or step.name in works:
                continue
            kind = "Job" if step.job else "Pod"
            node = ObjectRef(kind, hold.barrier.namespace, step.job or step.name)
            self.absent[node] = step
            # The step may have arrived at a latch of its run that no known Job names.
            for status in self._state.latches_of(hold.record.run):
                self.graph.add_object(status.ref, hold.record.run)
            for latch in self.graph.latches:
                arrivals = arrivals_of(self._state.read(latch, ""))
                if any(_is_of_step(arrival, step) for arrival in arrivals):
                    self.graph.link(node, latch)
            self._seeds.add(node)

    def _add_possible_waits(self) -> None:
        """Make seeds of the latches that follow a seed, directly or through gates: an absent step may wait for any."""
        graph, seeds = self.graph, self._seeds
        for status in self._state.latches_of(""):
            if isinstance(status, GateStatus):
                graph.add_object(status.ref, "")
        self._seeds |= graph.latches & reachable(
            seeds, graph.after, lambda node: node in seeds or node in graph.latches
        )


def _jobs_of_runs(state: ClusterState, seeds: Sequence[PipelineJob], holds: Sequence[RunHold]) -> list[PipelineJob]:
    """Return the Jobs that belong to the runs of the seeds and of their holds, with all their attempts."""
    runs = {job.run for job in seeds} | {hold.record.run for hold in holds}
    awaited_names = {name for job in state.jobs.values() for name in job.awaited_jobs}
    jobs = []
    for job in state.jobs.values():
        # `wait-for` accepts a Job without a run in every run, so such a Job belongs to the graph if it is awaited.
        is_awaited_in_any_run = not job.run and job.name in awaited_names
        if job.run in runs or is_awaited_in_any_run:
            jobs.append(job)
    return [job for job in jobs if not _is_of_earlier_epoch(state, job, holds)]


def _is_of_earlier_epoch(state: ClusterState, job: PipelineJob, holds: Sequence[RunHold]) -> bool:
    """Return whether a Job without a run had ended before the last reset of its objects, as yesterday's Job has.

    An object's *epoch* is the time since it was created or last reset.
    """
    is_step = any(step.name == job.work for hold in holds for step in hold.record.steps)
    if job.run or is_step:
        return False
    has_ended = job.exists and not job.is_active
    if not has_ended:
        return False
    refs_without_key = [ref for ref in (*job.arrives, job.hold) if ref and not ref.key]
    statuses = [state.read(ref, "") for ref in refs_without_key]
    return any(status and job.ended_ms < state.history(status).epoch_ms for status in statuses)


def _is_of_step(arrival: Arrival | Member, step: HoldStep) -> bool:
    """Return whether a step of a hold has made an arrival at a barrier or wait group."""
    return arrival.id == step.name or is_of_job(arrival, step.job or step.name)


def _still_waits(state: ClusterState, job: PipelineJob, repeated: Collection[ObjectRef]) -> bool:
    """Return whether a Job that has not ended will wait for the repeated work."""
    repeated_names = [name for name in job.awaited_jobs if ObjectRef("Job", job.namespace, name) in repeated]
    if repeated_names:
        # Once `wait-for` has seen a Job succeed, it does not wait for that Job again, even if the pod is still gated.
        awaited_jobs = [state.jobs[name] for name in repeated_names if name in state.jobs]
        if any(has_succeeded(state, awaited_job) for awaited_job in awaited_jobs):
            return False
        return all(is_gated(pod) for pod in job.pods)
    statuses = [state.read(ref, job.run) for ref in job.annotated_waits]
    has_passed_all_waits = all(status and status.phase in {"Open", "Done"} for status in statuses)
    return not has_passed_all_waits


def _check_repeatable(state: ClusterState, job: PipelineJob, repeated: Collection[ObjectRef]) -> None:
    """Raise `Denied` unless a Job can be replaced, or has not got past its waits yet."""
    if job.is_active:
        if not _still_waits(state, job, repeated):
            raise Denied(
                f"job/{job.name} has not ended, so the run cannot be repeated from its start",
                hint="nothing was changed; repeat the command when the Job has ended, or delete the Job",
            )
    elif job.manager:
        raise Denied(
            f"job/{job.name} belongs to {job.manager}, so koncli cannot repeat it",
            hint=f"nothing was changed; delete {job.manager}, repeat the command, and apply it again",
        )


def _predecessors(job: PipelineJob, jobs: Sequence[PipelineJob], holds: Sequence[RunHold]) -> list[str]:
    """Return the names of the Jobs that a Job must wait for when it is repeated, although it has no wait for them.

    CI may create each Job only when the one before has ended. A rerun creates all at once, so it adds a `wait-for` on
    the earlier steps of the Job's holds. Raises `Denied` if no `wait-for` can keep that order.
    """
    jobs_by_work = {other.work: other for other in jobs}
    # The record of a lock that this Job does not use says nothing about the Job's place.
    joined_holds = [hold for hold in holds if hold.members([job])]
    own_and_later_steps = _steps_from(job.work, joined_holds)
    names = set()
    for hold in joined_holds:
        for step in hold.record.steps:
            if not step.name:  # it stands for unknown pods: the record was lost, or stored format 4 had none
                continue
            if step.name in own_and_later_steps:
                break
            earlier_job = jobs_by_work.get(step.name)
            # A Job that ran beside this one need not be waited for.
            if earlier_job and not _was_created_after(job, earlier_job):
                continue
            # An active Job is not replaced, so it gets no new wait. And `wait-for` cannot name a pod without a Job.
            can_add_wait = not job.is_active and bool(step.job)
            if not can_add_wait:
                raise Denied(
                    f"job/{job.name} came after {step.name}, but has no wait that would keep this order",
                    hint=f"nothing was changed; delete the Job, run koncli rerun {hold.barrier.id} --from-start, and "
                    "apply the Job in its turn. Or add --force to start it at once",
                )
            names.add(earlier_job.name if earlier_job else step.job)
    return sorted(names)


def _steps_from(work: str, holds: Sequence[RunHold]) -> set[str]:
    """Return the name of the step `work`, and of each step that has joined one of the holds after it."""
    names: set[str] = set()
    for hold in holds:
        step_names = [step.name for step in hold.record.steps]
        if work in step_names:
            position = step_names.index(work)
            names.update(step_names[position:])
    return names


def _was_created_after(job: PipelineJob, earlier: PipelineJob) -> bool:
    """Return whether a Job was first created when the `earlier` Job had already ended."""
    is_newer = earlier.first_created_ms < job.first_created_ms
    had_earlier_ended = 0 < earlier.ended_ms <= job.first_created_ms  # 0 for a Job that has not ended
    return is_newer and had_earlier_ended


def _add_reset(plan: Plan, status: Status, jobs: Sequence[PipelineJob], absent: Collection[HoldStep]) -> None:
    """Plan the reset of a latch, and warn of the arrivals that no repeated work brings back.

    A wait group gets its old number of members again, unless one of the repeated `jobs` adds members itself.
    """
    is_added_to = any(ref.parent == status.ref.parent for job in jobs for ref in job.adds)
    members = status.added if isinstance(status, WaitGroupStatus) and not is_added_to else 0
    plan.reset.append(Reset(status, members))
    lost_names = _lost_arrivals(status, jobs, absent)
    if lost_names:
        warning = f"{status.ref.id} loses the arrival of {named(lost_names)}, which you must repeat yourself"
        plan.warnings.append(warning)


def _lost_arrivals(status: Status, jobs: Sequence[PipelineJob], absent: Collection[HoldStep]) -> list[str]:
    """Return the names of a latch's arrivals that neither the repeated `jobs` nor the `absent` steps have made."""
    job_names: set[str] = set()
    arrival_ids: set[str] = set()
    for job in jobs:
        job_names.update((job.name, job.work))
        for index in job.indexes or [0]:
            arrival_ids.update(job.arrival_ids(index).values())

    lost_names = []
    for arrival in arrivals_of(status):
        is_of_jobs = arrival.id in arrival_ids or any(is_of_job(arrival, name) for name in job_names)
        if is_of_jobs or any(_is_of_step(arrival, step) for step in absent):
            continue
        lost_names.append(arrival.name or arrival.id)
    return lost_names
