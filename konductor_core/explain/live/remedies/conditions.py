"""The remedies for unmet conditions of `wait-for` and of gates, and for awaited objects that do not exist.

A condition's `outlook` is `pending` if its object may yet meet it, and `absent` or `failed` if someone must create or
replace the object. A *run* names one execution of a pipeline, such as tonight's date.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.conditions.missing_jobs import rerun_command
from konductor_core.conditions.observed_states import UNUSED_KEY
from konductor_core.conditions.wait_for import SCHEDULED
from konductor_core.explain.live.awaited_pods import pod_in_the_way
from konductor_core.explain.live.misspellings import suggestion_for
from konductor_core.explain.live.nodes import FailedWork
from konductor_core.explain.live.remedies.failed_work import (
    after_correction,
    logs_of_job,
    reopening,
    rerun,
    rerun_of_job,
)
from konductor_core.explain.live.remedies.pods import look_at_pod, of_awaited_pod
from konductor_core.explain.live.remedies.remedy import Remedy, describe, koncli, kubectl, reopen_command
from konductor_core.explain.live.statuses import failures, unmet
from konductor_core.models.failures import command_line
from konductor_core.models.gate import ABSENT, REPLICATED, observed_state
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.selectors import is_selector, selected_owner
from konductor_core.values.similar import behind_kind, kind_advice, similar_object

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Wait
    from konductor_core.models import Check, GateStatus

__all__ = ["BACKFILL_PAGE", "advice_for", "meeting", "of_absent", "of_gate"]

BACKFILL_PAGE: Final = "docs/tasks/chain-cronjobs.md#backfill"
EARLY_START: Final = "the waiters start although that work may not be done"
"""The risk of letting waiters start by hand."""
_REQUIRED_OPTIONS: Final = {"Semaphore": ("--permits", "N"), "Barrier": ("--expected", "N")}
"""The options that `koncli KIND create` requires."""


_IN_MANIFEST: Final = "change the manifest, and replace the waiting pods or their Job"
"""An edit of a pod's annotations has no effect, and a Job's template cannot be changed."""


def meeting(graph: WaitGraph, condition: Unmet) -> Iterator[Remedy]:  # noqa: C901 - a table
    """Yield the steps towards a condition of `wait-for`. The pods start by themselves afterwards."""
    target = condition.subjects[0]
    pod = pod_in_the_way(graph, condition)
    # A missing object has no `summary` of its state. An absent one with a summary is a Job of another run.
    exists_in_another_run = condition.outlook == "absent" and bool(condition.summary)
    if condition.outlook == "absent" and condition.jobs:  # the Jobs were due by the schedules of their CronJobs
        yield Remedy("create the missing Jobs", rerun_command(condition.run, target.namespace), is_rerun=True)
        if not selected_owner(condition.check.name):
            text = "to go on without them, delete their CronJob, or remove the selected label from its jobTemplate"
            yield Remedy(text, type="override", risk="no run waits for that CronJob any more")
    elif condition.check.remedy:
        yield _of_deleted_job(graph, target, condition) or Remedy(condition.check.remedy)
    elif is_selector(target.name):
        yield from _of_selector(graph, target, condition)
    elif exists_in_another_run:
        # That Job may be a migration that still runs, so no command deletes it.
        yield Remedy(f"see whether {target.id} has ended, and which run is newer", describe(target), "inspect")
        text = f"if its run is over, delete {target.id}, and apply its manifest again for the run of the waiting pods"
        yield Remedy(text, risk="the Job stops if it still runs, and the pods of its own run may still need it")
    elif condition.outlook == "absent" and target.kind in set(Kind) and target.namespace == graph.namespace:
        yield from of_absent(graph, target)
    elif condition.outlook == "absent":
        yield from _of_absent_target(graph, target)
    elif condition.outlook == "failed" and condition.may_stay_unmet:
        yield Remedy(f"{target.id} has not failed, so you can delete what waits for its failure")
    elif condition.outlook == "failed" and target.kind == "Job":
        yield from _of_failed_job(graph, target, condition)
    elif pod:
        cron_job = graph.failed_jobs.cron_job_of(target.name) if target.kind == "Job" else ""
        yield from of_awaited_pod(target, pod, cron_job)
    else:
        yield Remedy(f"see why {target.id} is not {condition.check.state}", describe(target), "inspect")
        if (target.kind, condition.summary) == ("Job", "Pending") and target not in graph.awaited_pods:
            pods = command_line("kubectl", "-n", target.namespace, "get", "pods", f"--selector=job-name={target.name}")
            yield Remedy("see why its pods do not run", pods, "inspect")


def _of_deleted_job(graph: WaitGraph, target: ObjectRef, condition: Unmet) -> Remedy | None:
    """Return the rerun of an awaited Job that has failed and was deleted, if its CronJob can make it again."""
    is_failed_job = target.kind == "Job" and target.namespace == graph.namespace and condition.outlook == "failed"
    cron_job = graph.failed_jobs.cron_job_of(target.name) if is_failed_job and not graph.is_local else ""
    return after_correction(cron_job, rerun_of_job(graph, target)) if cron_job else None


def _of_selector(graph: WaitGraph, selector: ObjectRef, condition: Unmet) -> Iterator[Remedy]:
    """Yield the steps for a selector whose report names no Job."""
    namespace = selector.namespace
    if cron_job := selected_owner(selector.name):
        yield Remedy("see its schedule and its Jobs", kubectl(namespace, "describe", f"cronjob/{cron_job}"), "inspect")
    elif condition.summary == SCHEDULED:
        yield Remedy("see the schedules", kubectl(namespace, "get", "cronjobs"), "inspect")
    else:
        listing = command_line("kubectl", "-n", namespace, "get", "jobs", f"--selector={selector.name[1:-1]}")
        yield Remedy("see which Jobs have these labels", listing, "inspect")
    if condition.outlook == "absent":
        yield _supplying_selected(graph, selector)


def _supplying_selected(graph: WaitGraph, selector: ObjectRef) -> Remedy:
    """Return the step that creates the missing Jobs of a selector. A waiting Job with a run may need a backfill."""
    text = f"apply the missing Jobs of {selector.id}; if the waiting pod has a run, only Jobs of that run count"
    origins = (graph.origins.pods.get(wait.pod) for wait in graph.waiting_for(selector))
    has_run = any(origin and origin.kind == "Job" and origin.run for origin in origins)
    if has_run and not graph.is_local:
        text += f". If CronJobs make them, and their time has passed, backfill the run: {BACKFILL_PAGE}"
    return Remedy(text)


def _of_absent_target(graph: WaitGraph, target: ObjectRef) -> list[Remedy]:
    """Return the steps towards an awaited Kubernetes resource that does not exist, the more likely one first."""
    creating = Remedy(f"if the name is right, apply the manifest of {target.id}")
    if suggestion := suggestion_for(graph, target):
        return [Remedy(f"{suggestion} Then {_IN_MANIFEST}"), creating]
    return [creating, Remedy(f"if the name is wrong, {_IN_MANIFEST}")]


def _of_failed_job(graph: WaitGraph, target: ObjectRef, condition: Unmet) -> Iterator[Remedy]:
    """Yield the steps for an awaited Job that cannot meet its condition: look at it, replace it, or run it again."""
    if pod := pod_in_the_way(graph, condition):
        yield look_at_pod(target.namespace, pod)
    else:
        yield logs_of_job(graph, target, f"see how {target.id} has ended", has_pods=condition.has_pods)
    job_rerun = rerun_of_job(graph, target) if condition.summary == "Failed" else None
    cron_job = graph.failed_jobs.cron_job_of(target.name)
    if job_rerun and cron_job:  # the rerun takes the CronJob's present template, so it is the way to correct the Job
        yield after_correction(cron_job, job_rerun)
        return
    text = f"replace {target.id} with a corrected Job"
    if condition.jobs:
        text += ", or delete it if another selected Job does its work"
    elif any(_is_of_app(graph, wait) for wait in graph.waiting_for(target)):
        text += ", or roll out a release that waits for another Job"
    # Only the user knows whether to correct the Job or to rerun it. The short form of a cause shows only the first
    # repair, so that one also mentions the rerun, as its `alternative`.
    if job_rerun and job_rerun.is_rerun and not job_rerun.risk and not graph.is_local:
        yield Remedy(text, alternative=f"; to run it again unchanged: {job_rerun.command}")
    else:
        yield Remedy(text)
    if job_rerun:
        yield job_rerun


def _is_of_app(graph: WaitGraph, wait: Wait) -> bool:
    """Return whether the waiting pod belongs to a long-running app, such as a Deployment."""
    kinds = {owner.partition("/")[0] for owner in graph.origins.owners(wait.pod)}
    return bool(kinds & {"replicaset", "statefulset", "daemonset"})


def advice_for(graph: WaitGraph, waits: Iterable[Wait]) -> str:
    """Return the better condition for an app that waits for a whole rollout, while old replicas may still serve."""
    for wait in waits:
        condition = wait.condition
        if not condition or condition.check.type not in REPLICATED or condition.check.value:
            continue
        if _is_of_app(graph, wait):
            workload = condition.check.ref
            service = workload._replace(kind="Service").relative_to(graph.namespace)
            return (
                f"{workload.relative_to(graph.namespace)} is met only when its whole rollout is ready; "
                f"let a long-running app wait for its Service instead, as in {service}"
            )
    return ""


def of_absent(graph: WaitGraph, ref: ObjectRef) -> Iterator[Remedy]:
    """Yield the steps that correct the name of a missing object, or create the object."""
    how = f": {_IN_MANIFEST}" if any(wait.pod for wait in graph.waiting_for(ref)) else ""
    if graph.is_unused_key(ref):
        yield Remedy(_use_the_key(ref) + how)
        return
    # `acquire-semaphore: semaphore/warehouse` names the key `warehouse` of a semaphore that is called `semaphore`.
    if ref.parent not in graph.statuses and (meant := behind_kind(ref)):
        # Do not offer to create a semaphore named `semaphore`: its users would bypass the limit of `warehouse`.
        yield Remedy(kind_advice(ref) + how)
        if meant not in graph.statuses:
            yield Remedy(f"apply the manifest of {meant.id} too")
        return
    # Offer both readings: the name is a mistake for that of a similar object, or the object has yet to be created.
    risk = ""
    if meant := similar_object(ref, graph.statuses):
        wrong = []
        if meant.kind != ref.kind:
            wrong.append("kind")
        if meant.name != ref.name:
            wrong.append("name")
        yield Remedy(f"correct the {' and the '.join(wrong)}, if you meant {meant.id}{how}")
        risk = f"its users do not wait for those of {meant.id}"
    elif Kind(ref.kind).opens and not ref.key:
        # Whether the waiters have a run is unknown until the object exists. So warn, instead of adding `--keyed`.
        risk = "without --keyed, it opens for all runs at once"
    elif not Kind(ref.kind).opens:
        # After a loss of data, Redis has no trace of the holders until a controller restores the resource.
        risk = "if kubectl lists it, only a controller can restore its holders, and a new one grants beside them"
    options = [*_REQUIRED_OPTIONS.get(ref.kind, ())]
    if ref.key:
        options.append("--keyed")
    command = command_line("koncli", ref.kind.lower(), "create", ref.name, *options, "-n", ref.namespace)
    yield Remedy(f"if the name is right, apply the manifest of {ref.parent.id}, or create it", command, risk=risk)


def _use_the_key(ref: ObjectRef) -> str:
    """Return the advice for a key that nothing has used, of an object that exists and so must not be created."""
    return f"{ref.parent.id} exists, but nothing has used this key: start the work that uses it, or correct the key"


def of_gate(graph: WaitGraph, gate: GateStatus) -> Iterator[Remedy]:
    """Yield the steps towards one unmet condition of a gate, a failed one if any, and those that open it by hand."""
    conditions = [] if gate.override else unmet(gate)
    failed = [check for check in conditions if observed_state(check.message) in {"Failed", "Stopped"}]
    yield from map(Remedy, dict.fromkeys(check.remedy for check in conditions if check.remedy))
    candidates = failed or [check for check in conditions if not check.remedy]
    for condition in candidates[:1]:
        yield from _of_gate_condition(graph, gate, condition)
    if gate.phase == "Failed" and gate.present_checks and not failed:
        yield reopening(gate)
    if gate.override == "Closed":
        yield Remedy("let its conditions decide again", koncli(gate.ref, "auto"))
    if gate.total:
        yield Remedy("open it without its conditions", koncli(gate.ref, "open"), "override", EARLY_START)
    else:
        yield Remedy("open it, when its waiters may start", koncli(gate.ref, "open"))


def _of_gate_condition(graph: WaitGraph, gate: GateStatus, condition: Check) -> Iterator[Remedy]:
    """Yield the steps towards one unmet condition of a gate."""
    target = condition.ref
    state = observed_state(condition.message)
    # The snapshot also lacks the keys that are not busy, such as that of a reopened barrier. So ask the gate's check.
    if graph.is_unused_key(target) and state in {ABSENT, UNUSED_KEY.summary}:
        yield Remedy(f"{_use_the_key(target)} in the gate")
    elif state == ABSENT and (suggestion := suggestion_for(graph, target)):
        yield Remedy(f"{suggestion} Then correct the name in the gate; else create {target.id}")
    elif state == ABSENT:
        yield Remedy(f"create {target.id}, or correct its name in the gate")
    elif target.kind == "Job" and state == "Failed":
        yield logs_of_job(graph, target, f"see why {target.id} has failed")
        yield rerun_of_job(graph, target)
    elif target.kind == "Job" and state == "Stopped":
        command = f"{kubectl(target.namespace, 'delete', target.id)} && {reopen_command(gate.ref)}"
        text = f"if it has not run again since, delete it, reset the gate, and apply the manifest of {target.id} again"
        yield Remedy(text, command, is_partial=True)
    else:
        yield Remedy(f"see why {target.id} is not {condition.state}", describe(target), "inspect")
        reports = failures(graph.statuses.get(target))
        if state == "Failed" and reports:
            yield rerun(graph, FailedWork(target, reports[0].shown, reports[0]))
