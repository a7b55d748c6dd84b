"""Answers whether a pipeline that finishes also keeps its order, in each of its runs.

A *run* is one execution of a pipeline, such as tonight's. Its name is the default *key* of a keyed barrier, so that
each run has a barrier of its own. The searches compare each object's spec with the workloads that wait and arrive
there. They warn of objects that open too early, or that runs do not share as meant.
"""

from typing import TYPE_CHECKING

from konductor_core.explain.live.sentences import counted, named
from konductor_core.models import BarrierSpec, WaitGroupSpec
from konductor_core.pods.annotations import Annotation
from konductor_core.values.identity import Kind
from konductor_core.values.names import COUNT_MAX

if TYPE_CHECKING:
    from konductor_core.check.findings import Search
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["arriving_at", "opens_early", "unkeyed", "without_key"]


def _waiters_by_object(search: Search) -> dict[ObjectRef, list[Workload]]:
    waiters: dict[ObjectRef, list[Workload]] = {}
    for workload in search.pipeline.workloads:
        for ref in {step.ref for step in workload.steps if step.verb == "wait"}:
            waiters.setdefault(ref, []).append(workload)
    return waiters


def arriving_at(search: Search, ref: ObjectRef) -> list[Workload]:
    """Return the workloads that arrive at an object or open it, each once."""
    indexes = dict.fromkeys(index for index, _ in search.pipeline.sources.get(ref, ()))
    return [search.pipeline.workloads[index] for index in indexes]


def unkeyed(search: Search) -> None:
    """Warn of a barrier without keys that several runs use: it stays open after the first."""
    pipeline = search.pipeline
    for ref, waiters in _waiters_by_object(search).items():
        spec = pipeline.objects.get(ref)
        if not isinstance(spec, BarrierSpec | WaitGroupSpec) or spec.keyed or getattr(spec, "cyclic", False):
            continue
        if ref in search.explained:  # as between two CronJobs, where it is a finding
            continue
        repeated = [workload for workload in arriving_at(search, ref) if workload.ref.kind == "CronJob" or workload.run]
        if repeated and (isinstance(spec, BarrierSpec) or repeated[0].run):
            remedy = "set keyed: true" + ("" if repeated[0].run else f", and give the pods a {Annotation.RUN}")
            text = (
                f"{ref.id} is not keyed, so all runs share it, and {waiters[0].ref.id} may start before "
                f"{repeated[0].ref.id} of its run has finished: {remedy}"
            )
            pipeline.warn(pipeline.documents[ref], "spec", [text])


def without_key(search: Search) -> None:
    """Warn of a keyed object that an annotation or a command names with neither a key nor a run."""
    pipeline = search.pipeline
    for workload in pipeline.workloads:
        steps = (step for step in workload.steps if step.verb not in {"define", "pause", "delay", "resume"})
        anchors = {ref: step.anchor for step in steps for ref in step.objects}
        for ref, anchor in anchors.items():
            spec = pipeline.objects.get(ref)
            if not ref.key and spec and spec.keyed:
                run = f", or give the pods a {Annotation.RUN}" if Kind(ref.kind).opens else ""
                text = (
                    f"{workload.name_of(ref)} is keyed, and {workload.ref.id} names no key: write {ref.name}/KEY{run}"
                )
                pipeline.warn(workload.document, anchor, [text])


def opens_early(search: Search) -> None:
    """Warn of a barrier that expects fewer arrivals than there are: it opens while some are still at work."""
    pipeline, reach = search.pipeline, search.unhindered
    for ref, spec in pipeline.objects.items():
        if not isinstance(spec, BarrierSpec) or spec.cyclic or ref not in pipeline.documents:
            continue
        steps = [pipeline.workloads[index].steps[step_index] for index, step_index in pipeline.sources.get(ref, ())]
        count = reach.arrivals(ref)
        is_count_known = count < COUNT_MAX and all(step.is_unconditional for step in steps)
        if count > spec.expected and is_count_known and ref.parent not in search.explained:
            names = named([workload.ref.id for workload in arriving_at(search, ref)])
            text = (
                f"{ref.parent.id} expects {counted(spec.expected, 'arrival')}, and {count} come from {names}, so it "
                f"opens before the last: set expected: {count}, with quorum: {spec.needed} if that is meant"
            )
            pipeline.warn(pipeline.documents[ref], "expected", [text])
