"""Carries out the plan of a rerun, once `preflight` has tried it.

The caller first deletes the failed Jobs, then reopens the objects, and then creates the new Jobs. A *dependent*, such
as a ConfigMap that a failed Job owns, has no reference to that Job meanwhile. So at no moment does an object refer to
an owner that is gone.

Each step may be repeated, and the Jobs are saved in files before the first one. So the same command finishes a rerun
that was interrupted anywhere, or that has lost a reply.
"""

from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

from koncli.rerun.api import Forbidden, Rejected
from koncli.rerun.order import creation_order
from koncli.rerun.ownership import with_job, without_owners
from koncli.rerun.saved import SavedJob
from koncli.rerun.state import keys_of
from konductor_core.flows.holds import start_again
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from koncli.rerun.api import KubernetesApi
    from koncli.rerun.graph import Graph
    from koncli.rerun.plan import Plan
    from koncli.rerun.preflight import Replacement
    from koncli.rerun.saved import SavedJobs
    from konductor_core.client import Konductor


def delete_jobs(
    api: KubernetesApi,
    saved: SavedJobs,
    steps: Sequence[Replacement],
    chosen: Sequence[str],
    now_ms: int,
    *,
    from_start: bool,
) -> None:
    """Save the failed Jobs, free their dependents, and delete the Jobs and their pods.

    A later rerun of one of these Jobs, or of those that the caller has `chosen`, continues this one. With `from_start`,
    the Jobs that are made from CronJobs are saved too, because that rerun does not look for missing Jobs again.
    """
    failed = [step for step in steps if step.manifest and step.job.exists]
    repair = sorted({*chosen, *(step.job.name for step in steps)})
    made = [step for step in steps if from_start and not step.job.uid]
    for step in (*failed, *made):
        job = step.job
        # Kueue's Workload may be gone when the rerun continues, so save the spec without Kueue's changes.
        body = {**job.body, "metadata": {**job.metadata, "uid": job.uid}, "spec": job.submitted_spec}
        saved.write(SavedJob(body, step.dependents, repair, job.work, now_ms, from_start, job.added_waits))
        repair = []
    for step in failed:
        uids = {step.job.uid, *(pod.uid for pod in step.pods)}
        # Deleting with the policy Orphan is not enough: the garbage collector may not know a new kind or object yet.
        for dependent in step.dependents:
            with _naming_refusal(step, f"cannot be removed from the owners of {dependent.id}"):
                api.change_owners(dependent, partial(without_owners, uids=uids))
    for step in failed:
        with _naming_refusal(step, "cannot be deleted"):
            # A Job that has not ended would replace a deleted pod, and that pod would run beside the new Job.
            if not step.job.is_abandoned:
                for pod in step.pods:
                    api.delete_pod(pod.name, pod.uid)
            api.delete_job(step.job.name, step.job.uid, with_owned=step.job.is_abandoned)
    for step in failed:
        api.await_deletion(step.job.name, step.job.uid)


def reopen(client: Konductor, plan: Plan, timeout: str | None) -> None:
    """Let the objects wait again, and let pods queue again for the locks of `hold-until`.

    Call it when no failed Job can fail the objects again, and before a new Job waits for them.
    """
    resets = {reset.status.ref: reset for reset in plan.reset}
    refs = dict.fromkeys([*resets, *(status.ref for status in (*plan.at_risk, *plan.reopen))])
    for ref in sorted(refs, key=lambda ref: ref.kind == Kind.GATE):  # gates depend on the others
        name, key = ref.name, ref.key or None
        reset = resets.get(ref)
        if ref.kind == Kind.BARRIER:
            barrier = client.barrier(name, key=key)
            if reset:
                barrier.reset()
            barrier.reopen(timeout)
        elif ref.kind == Kind.WAITGROUP:
            group = client.waitgroup(name, key=key)
            if reset:
                group.reset()
            if reset and reset.members:
                group.add(count=reset.members)
            group.reopen()
        else:
            client.gate(name, key=key).reset()
    for hold, anew in plan.restart:  # a *hold* is a lock of `hold-until`
        client.driver.run(start_again(keys_of(hold.lock), hold.record.holder, anew=anew))


def create_jobs(api: KubernetesApi, graph: Graph, steps: Sequence[Replacement]) -> None:
    """Create the new Jobs, and give them the dependents of the failed ones. A dependent may be one of these Jobs."""
    # A Job without a uid is made from its CronJob. It comes last, or it could take the quota of a Job that was deleted.
    steps = sorted(steps, key=lambda step: not step.job.uid)
    steps = [steps[position] for position in creation_order(graph, [step.job for step in steps])]
    uids = []
    for step in steps:
        with _naming_refusal(step, "cannot be created"):
            uids.append(api.create_job(step.manifest) if step.manifest else step.job.uid)
    for step, uid in zip(steps, uids, strict=True):
        for dependent in step.dependents:
            with _naming_refusal(step, f"cannot become the owner of {dependent.id}"):
                api.change_owners(
                    dependent, partial(with_job, dependent=dependent, job_name=step.job.name, job_uid=uid)
                )


@contextmanager
def _naming_refusal(step: Replacement, problem: str) -> Iterator[None]:
    """Put the Job's name and the `problem` before a refusal of the API server. That of a webhook may name no object."""
    try:
        yield
    except (Forbidden, Rejected) as error:
        raise type(error)(f"job/{step.job.name} {problem}: {error.message}", hint=error.hint) from None
