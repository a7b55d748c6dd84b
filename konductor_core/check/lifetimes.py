"""Awaited Jobs that are gone when a pod needs them, or that are left over from the last release."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.check.doubts import Doubt
from konductor_core.check.findings import finding
from konductor_core.check.selectors import JobWait
from konductor_core.check.tools import ARGO_CD, HELM, tools_of
from konductor_core.check.wait_for import TTL, WITH_REVISIONS
from konductor_core.conditions.wait_for import is_remembered
from konductor_core.models.wait_conditions import JobSelector
from konductor_core.pods.annotations import Annotation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.tools import Tool, Turn
    from konductor_core.check.workloads import Workload

__all__ = ["of_awaited_jobs"]

_NO_TTL: Final = f"{TTL}: 0"
_SAME_RUN: Final = f"give the pod templates of both the same {Annotation.RUN}, such as the version"


def of_awaited_jobs(search: Search) -> Iterator[Finding]:
    """Warn of Jobs that do not exist at the right time. In a whole release, find those that no pod can see."""
    pipeline = search.pipeline
    tools = tools_of(part for _, part in pipeline.definitions)
    for wait in _job_waits(search):
        waiter = wait.waiter
        missed = next((found for tool in tools for found in _deleted_first(pipeline, tool, wait)), None)
        if missed is None:
            for job in wait.jobs:
                _warn_of_deletion(pipeline, waiter, job)
            for tool in tools:
                pipeline.warn(waiter.part, Annotation.WAIT_FOR, _in_next_release(tool, wait))
            _warn_of_reinstall(pipeline, wait)
        elif pipeline.is_whole:
            yield missed
        else:
            pipeline.warn(waiter.part, Annotation.WAIT_FOR, [missed.text])


def _job_waits(search: Search) -> Iterator[JobWait]:
    workloads = search.pipeline.workloads
    yield from search.pipeline.selections.waits
    for waiter in workloads:
        for ref, condition in waiter.conditions:
            numbers = search.unhindered.numbers.get(ref)
            if numbers and is_remembered(condition) and not isinstance(condition, JobSelector):
                yield JobWait(waiter, ref, [workloads[at] for at in numbers])


def _deleted_first(pipeline: Pipeline, tool: Tool, wait: JobWait) -> Iterator[Finding]:
    """Find each operation in which too few of the Jobs are left when the tool applies their waiter."""
    waiter = wait.waiter
    for operation in tool.operations:
        own = tool.turn(waiter.part, operation)
        if own is None:
            continue
        jobs = [job for job in wait.jobs if tool.turn(job.part, operation)]
        if own.hook and not jobs:  # a hook is a new workload, and has no memory of the installation's Jobs
            jobs = [job for job in wait.jobs if tool.turn(job.part, tool.operations[0])]
        gone = [(job, why) for job in jobs if (why := _deleted_before(pipeline, tool, operation, job, own))]
        if not gone or len(jobs) - len(gone) >= wait.needed:
            continue
        job, setting = gone[0]
        is_certain = tool is HELM or setting == _NO_TTL
        text = (
            f"{waiter.ref.id} waits for {waiter.name_of(job.ref)}, which {setting} deletes "
            f"{'before' if is_certain else 'just as'} {tool.name} applies {waiter.ref.id} during {operation}: do not "
            "wait for that Job, which has succeeded by then, or keep the Job"
        )
        yield finding(waiter.part, (Annotation.WAIT_FOR,), text, certain=is_certain)


def _deleted_before(pipeline: Pipeline, tool: Tool, operation: str, job: Workload, waiter: Turn) -> str:
    """Return the setting that has deleted a Job by the turn of its waiter, or nothing."""
    setting, turn = _deleting_setting(job, tool), tool.turn(job.part, operation)
    if setting in {"", TTL}:
        return ""
    if turn is None:  # an earlier operation has run the Job
        return setting
    if turn.rank >= waiter.rank or turn.repeats:
        return ""
    if tool is HELM:
        # Helm waits only for Jobs that are hooks, and deletes them when all hooks of their phase have ended.
        is_gone = bool(turn.hook) and (setting == _NO_TTL or turn.rank[0] < waiter.rank[0])
    else:
        # Argo CD deletes hooks when the sync ends, and does not wait for the ordinary resources of its last wave.
        turns = filter(None, (tool.turn(part, operation) for _, part in pipeline.definitions))
        goes_on = any(other.rank > waiter.rank or (other.rank == waiter.rank and other.hook) for other in turns)
        is_gone = setting == _NO_TTL or not goes_on
    return setting if is_gone else ""


def _deleting_setting(job: Workload, tool: Tool) -> str:
    """Return the setting that first deletes a Job after its success, or nothing."""
    ttl = job.part.spec.get(TTL)
    if ttl == 0:
        return _NO_TTL
    return tool.delete_policy(job.part) or (TTL if ttl else "")


def _warn_of_deletion(pipeline: Pipeline, waiter: Workload, job: Workload) -> None:
    """Warn of a Job that is deleted, unless its outcome counts for all later pods of the waiter."""
    setting = _deleting_setting(job, ARGO_CD)  # which also follows the policy of Helm
    has_revisions, is_task = waiter.ref.kind in WITH_REVISIONS, waiter.ref.kind in {"Job", "Pod"}
    if not setting or (is_task and not waiter.part.spec.get("suspend")):  # the pods of a task are waiting by then
        return
    stranded, remedy = f"pods that {waiter.ref.id} creates after that wait for ever", f"leave out {setting}"
    if has_revisions or is_task:
        if waiter.run and job.run_pattern:  # `of_other_run` reports runs that differ
            return
        remedy = f"{_SAME_RUN}, or {remedy}"
    if has_revisions:
        stranded = "a changed pod template, or one that had no replicas then, waits for ever"
    text = f"{waiter.ref.id} waits for {waiter.name_of(job.ref)}, which {setting} deletes, so {stranded}: {remedy}"
    pipeline.doubts.append(Doubt(job.part, setting, text, subject=waiter.ref.id))


def _in_next_release(tool: Tool, wait: JobWait) -> Iterator[str]:
    """Yield a warning if the next release would start on the last release's hook, or would get no Job of its run."""
    waiter = wait.waiter
    own = tool.turn(waiter.part, tool.update)
    if own is None:
        return
    waits = f"{waiter.ref.id} waits for {waiter.name_of(wait.ref)}"
    is_repeated = any(tool.turn(job.part, tool.update) for job in wait.jobs)
    for job in wait.jobs:
        turn = tool.turn(job.part, tool.update)
        if waiter.run and job.run_pattern:
            if not is_repeated and tool.turn(job.part, tool.operations[0]):
                yield (
                    f"{waits}, a hook that {tool.name} does not create during {tool.update}, so the pods of the next "
                    f"run wait for ever: take it out of {Annotation.WAIT_FOR} before then"
                )
        # A hook that comes first has been replaced by the time the new pods look at it.
        elif turn and turn.hook and turn.rank > own.rank and _is_kept_under_its_name(tool, wait, job):
            yield (
                f"{waits}, a {turn.hook} hook that {tool.name} keeps, so new pods start on the last release's Job of "
                f"that name: {_SAME_RUN}"
            )


def _is_kept_under_its_name(tool: Tool, wait: JobWait, job: Workload) -> bool:
    is_named_without_variable = wait.ref == job.ref and f"/{job.ref.name}" in wait.waiter.wait_pattern
    return is_named_without_variable and not _deleting_setting(job, tool)


def _warn_of_reinstall(pipeline: Pipeline, wait: JobWait) -> None:
    """Warn of a hook that `helm uninstall` leaves behind, and that a reinstall replaces only after the waiter is there.

    A run does not help, because a reinstall of the same version has the same run.
    """
    waiter = wait.waiter
    waiter_turn = HELM.turn(waiter.part, "install")
    # A hook that waits for a later hook hangs, and has a warning for that. A CronJob has no pod until its next time.
    if waiter_turn is None or waiter_turn.hook or waiter.ref.kind == "CronJob":
        return
    for job in wait.jobs:
        job_turn = HELM.turn(job.part, "install")
        if job_turn is None or job_turn.rank <= waiter_turn.rank:
            continue
        # A TTL above 0 does not help, because the reinstall may come before the TTL has passed.
        if _deleting_setting(job, HELM) in {"", TTL}:
            text = (
                f"{waiter.ref.id} waits for {waiter.name_of(job.ref)}, a {job_turn.hook} hook that outlives helm "
                "uninstall, so a reinstall of this version starts on that old Job: take its hook annotation off, add "
                "hook-succeeded to its helm.sh/hook-delete-policy, or delete the Job after each uninstall"
            )
            pipeline.warn(waiter.part, Annotation.WAIT_FOR, [text])
