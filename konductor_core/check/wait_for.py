"""Answers whether a `wait-for` breaks one of the rules that it has beyond those of a gate's conditions.

These rules concern replicas, label selectors, deleted Jobs and runs. A *run* names one execution of a pipeline, and a
pod with a run does not accept a Job of another run. Each search compares a *waiter*, the workload with `wait-for`, with
the manifests of what it waits for. For example, a Deployment of run `v2` waits for ever for a `job/migrate` of run
`v1`.
"""

from functools import cache
from typing import TYPE_CHECKING, Final

from konductor_core.check.findings import finding
from konductor_core.check.warnings import CheckWarning
from konductor_core.conditions.selections import is_of_run
from konductor_core.models.gate import REPLICATED
from konductor_core.models.wait_conditions import StatusField
from konductor_core.pods.annotations import Annotation
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.selectors import selected_owner
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.selectors import Selection
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "TTL",
    "WITH_REVISIONS",
    "forgotten_failures",
    "of_other_run",
    "running_jobs",
    "scaled_to_zero",
    "selected_without_run",
    "short_histories",
    "too_few_jobs",
]

TTL: Final = "ttlSecondsAfterFinished"
_HISTORY_LIMIT: Final = "successfulJobsHistoryLimit"
_DAY_S: Final = 86_400
WITH_REVISIONS: Final = frozenset({*REPLICATED, "ReplicaSet", "Rollout"})
"""The kinds that keep versions of their pod template. `wait-for` remembers finished Jobs for each version."""


def scaled_to_zero(search: Search) -> Iterator[Finding]:
    """Find waits for a workload without replicas, or for its Service. An autoscaler may still add replicas."""
    for waiter, ref, awaited in _awaited(search):
        if all(workload.endless and not workload.pods for workload in awaited):
            text = (
                f"{waiter.ref.id} waits for {waiter.name_of(ref)}, but {waiter.name_of(awaited[0].ref)} is scaled to "
                "zero: raise its replicas"
            )
            yield finding(waiter.document, (Annotation.WAIT_FOR,), text, certain=False)


def of_other_run(search: Search) -> Iterator[Finding]:
    """Find waits for a Job whose run differs from that of the pod."""
    for waiter, job in _awaited_jobs(search):
        depends_on_time = "$(scheduled" in waiter.run_pattern + job.run_pattern
        if not is_of_run(job.run, waiter.run, is_selected=False) and not depends_on_time:
            text = (
                f"{waiter.ref.id} of run {waiter.run} waits for {waiter.name_of(job.ref)}, which is of run {job.run}: "
                f"give both the same {Annotation.RUN}"
            )
            yield finding(waiter.document, (Annotation.WAIT_FOR,), text)


def too_few_jobs(search: Search) -> Iterator[Finding]:
    """Find each `cronjob/NAME` that the manifests cannot meet, and in a whole release each such selector by label."""
    selections = search.pipeline.selections
    for waiter, selector in selections.unmet:
        if selected_owner(selector.name):
            remedy = "correct the name or the runs, or add the CronJob"
        elif search.pipeline.is_whole:
            remedy = "correct the selector, its count or the runs, or add the Jobs"
        else:
            continue
        search.explained.add(selector)
        gap = selections.gaps[waiter.ref, selector]
        text = f"{waiter.ref.id} waits for {waiter.name_of(selector)}, but {gap}: {remedy}"
        yield finding(waiter.document, (Annotation.WAIT_FOR,), text)


def selected_without_run(search: Search) -> None:
    """Warn of a Job that has the labels of a selector, but does not count because it lacks the run."""
    for waiter, jobs in search.pipeline.selections.without_run:
        texts = (
            f"{waiter.ref.id} does not wait for {waiter.name_of(job.ref)}, which has the selected labels but no run: "
            f"give both the same {Annotation.RUN}"
            for job in jobs
        )
        search.pipeline.warn(waiter.document, Annotation.WAIT_FOR, texts)


def forgotten_failures(search: Search) -> None:
    """Warn of a selector that has more Jobs than its count, if a TTL can take a failed Job out of it."""

    @cache
    def first_with_ttl(selection: Selection) -> Workload | None:
        return next((job for job in selection.workloads if TTL in job.document.spec), None)

    for waiter, selector, selection in search.pipeline.selections.uncounted:
        if job := first_with_ttl(selection):
            text = (
                f"{waiter.ref.id} would start once {TTL} has deleted a failed {waiter.name_of(job.ref)}: add the "
                f"number of Jobs after {waiter.name_of(selector)}"
            )
            search.pipeline.warnings.append(
                CheckWarning(waiter.document, Annotation.WAIT_FOR, text, cause=(selector, TTL))
            )


def running_jobs(search: Search) -> None:
    """Warn of replicas that wait for a Job to run. Their replacements come after its end."""
    for waiter in search.pipeline.workloads:
        if waiter.ref.kind not in WITH_REVISIONS:
            continue
        for ref, condition in waiter.conditions:
            if (ref.kind, condition.wanted) == ("Job", "Running"):
                text = (
                    f"{waiter.ref.id} waits for {waiter.name_of(ref)} to run, so no new replica starts after that Job "
                    "has ended: wait for the Job's success, or for a Service"
                )
                search.pipeline.warn(waiter.document, Annotation.WAIT_FOR, [text])


def short_histories(search: Search) -> None:
    """Warn of a selected CronJob whose Jobs may be gone, and not remembered, when the waiting pod is created."""
    remembering = {workload.ref for workload in search.pipeline.workloads if workload.has_dated_runs}
    short_settings = cache(_short_settings)
    for (waiter, selector), selection in search.pipeline.selections.cron_jobs.items():
        if waiter in remembering:
            continue
        for cron_job, setting in short_settings(selection):
            text = (
                f"{waiter.id} waits for {selector.relative_to(waiter.namespace)}, but {setting} may delete the Job "
                f"of {cron_job.ref.id} before its pod exists: keep that Job for longer"
            )
            search.pipeline.warnings.append(CheckWarning(cron_job.document, setting, text, subject=waiter.id))


def _short_settings(selection: Selection) -> list[tuple[Workload, str]]:
    """Return each selected CronJob with each of its settings that deletes its Jobs soon."""
    settings = []
    for cron_job in selection.cron_jobs:
        spec = cron_job.document.spec
        ttl = KubeObject(mapping(spec, "jobTemplate")).spec.get(TTL)
        if isinstance(ttl, int) and ttl < _DAY_S:
            settings.append((cron_job, TTL))
        if spec.get(_HISTORY_LIMIT) == 0:
            settings.append((cron_job, _HISTORY_LIMIT))
    return settings


def _awaited(search: Search) -> Iterator[tuple[Workload, ObjectRef, list[Workload]]]:
    """Yield each waiter with a workload or a Service that it names, and the workloads that this name stands for."""
    workloads = search.pipeline.workloads
    for waiter in workloads:
        for ref, condition in waiter.conditions:
            if isinstance(condition, StatusField):
                continue
            if indexes := search.pipeline.numbers.get(ref):
                yield waiter, ref, [workloads[index] for index in indexes]


def _awaited_jobs(search: Search) -> Iterator[tuple[Workload, Workload]]:
    for waiter, ref, awaited in _awaited(search):
        if ref.kind == "Job":
            yield waiter, awaited[0]
