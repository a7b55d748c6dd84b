"""Answers whether the `onConflict` of a mutex suits the workloads that lock it, and warns if not.

`onConflict` can *supersede* work: skip or stop it in favour of other work. The searches look for workloads that must
not be superseded. For example, with `Replace`, each new pod of a Deployment stops the holder, whose replacement then
stops that pod. With `Skip`, a Job may never arrive at a barrier that needs it.
"""

from typing import TYPE_CHECKING

from konductor_core.check.latches import awaited_objects
from konductor_core.models import BarrierSpec, MutexSpec
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from konductor_core.check.findings import Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.steps import PodStep
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["competing_replicas", "replaced_forever", "skipped_arrivals"]


def replaced_forever(search: Search) -> None:
    """Warn of workloads such as Deployments whose own pods supersede each other."""
    for workload, step, text in competing_replicas(search.pipeline):
        search.pipeline.warn(workload.document, step.anchor, [text])


def competing_replicas(pipeline: Pipeline) -> Iterator[tuple[Workload, PodStep, str]]:
    """Find a workload such as a Deployment whose own pods supersede each other. Yield its step and a warning."""
    for workload in pipeline.workloads:
        if not workload.endless or workload.ref.kind == "Pod":
            continue
        effects = {"Replace": "the successor of each stopped pod is the newest, and stops the next holder"}
        if (workload.requested.acquire_for or workload.requested.releases_when_ready) and workload.pods > 1:
            effects["KeepNewest"] = "a replica that a newer one has superseded never starts"
        for on_conflict, effect in effects.items():
            if lock := _first_lock(pipeline, workload.steps, on_conflict):
                step, mutex = lock
                text = (
                    f"{workload.ref.id} locks {workload.name_of(mutex)}, whose onConflict is {on_conflict}, so "
                    f"{effect}: use Queue, or run this work as a Job"
                )
                yield workload, step, text


def skipped_arrivals(search: Search) -> None:
    """Warn of `Skip` for work without which a barrier or a wait group cannot open."""
    pipeline = search.pipeline
    awaited = awaited_objects(pipeline)
    for latch, sources in pipeline.sources.items():
        if latch.kind not in {Kind.BARRIER, Kind.WAITGROUP}:
            continue
        skippable = []
        other_pods = {}
        for index, step_index in sources:
            workload = pipeline.workloads[index]
            if lock := _first_lock(pipeline, workload.steps[:step_index], "Skip"):
                skippable.append((workload, *lock))
            else:
                other_pods[index] = workload.pods
        spec = pipeline.objects.get(latch)
        if isinstance(spec, BarrierSpec) and sum(other_pods.values()) >= spec.needed:  # it opens without them
            continue
        for workload, step, mutex in skippable:
            if step.until == latch and latch not in awaited:  # the barrier only ends the hold that was skipped
                continue
            text = (
                f"{workload.name_of(latch)} needs {workload.ref.id}, which never arrives if it finds "
                f"{workload.name_of(mutex)} held, whose onConflict is Skip: use Queue, or do not count this work there"
            )
            pipeline.warn(workload.document, step.anchor, [text])


def _first_lock(pipeline: Pipeline, steps: Iterable[PodStep], on_conflict: str) -> tuple[PodStep, ObjectRef] | None:
    """Return the first step that locks a mutex with this `onConflict`, and the mutex."""
    for step in steps:
        for ref in step.objects:
            spec = pipeline.objects.get(ref)
            if step.verb == "acquire" and isinstance(spec, MutexSpec) and spec.on_conflict == on_conflict:
                return step, ref
    return None
