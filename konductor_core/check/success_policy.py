"""Warns of barriers that need the arrivals of pods without which a Job may complete.

An Indexed Job with a `successPolicy` completes as soon as some of its indexes have succeeded, such as the leader of a
training. Kubernetes then deletes the Job's other pods, which therefore never *arrive*: no barrier counts them.
"""

from typing import TYPE_CHECKING

from konductor_core.explain.live.sentences import counted
from konductor_core.models import BarrierSpec
from konductor_core.pods.annotations import Annotation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.check.findings import Search
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["endangered_barriers", "missing_arrivals"]


def missing_arrivals(search: Search) -> None:
    """Warn of each Job whose `successPolicy` can keep a barrier from opening."""
    for barrier, spec, jobs in endangered_barriers(search):
        for job in jobs:
            text = (
                f"{job.name_of(barrier.parent)} needs {counted(spec.needed, 'arrival')}, but {job.ref.id} may complete "
                f"without {job.optional_pods} of its pods because of its successPolicy, and then the barrier never "
                f"opens: wait for the Job with {Annotation.WAIT_FOR} instead"
            )
            search.pipeline.warn(job.document, "successPolicy", [text])


def endangered_barriers(search: Search) -> Iterator[tuple[ObjectRef, BarrierSpec, list[Workload]]]:
    """Yield each barrier that can open only with optional pods, with its spec and the workloads of those pods."""
    pipeline = search.pipeline
    for barrier, sources in pipeline.sources.items():
        spec = pipeline.objects.get(barrier)
        if not isinstance(spec, BarrierSpec):
            continue
        # By index, so that a pod that arrives in two steps counts once.
        jobs = {
            index: pipeline.workloads[index]
            for index, step_index in sources
            if _may_lose_arrivals(pipeline.workloads[index], step_index)
        }
        if not jobs:
            continue
        most_arrivals = search.unhindered.arrivals(barrier)
        fewest_arrivals = most_arrivals - sum(job.optional_pods for job in jobs.values())
        if fewest_arrivals < spec.needed <= most_arrivals:
            yield barrier, spec, list(jobs.values())


def _may_lose_arrivals(workload: Workload, step_index: int) -> bool:
    """Return whether a Job can complete before all its pods have made the arrival of this step."""
    arrival = workload.steps[step_index]
    if not workload.optional_pods:
        return False
    if arrival.on == "completion":  # an index that has not succeeded arrives too
        return False
    if arrival.arrival:  # the pods may share this arrival ID, so that one of them is enough
        return False
    # If the pods wait for the barrier themselves, none succeeds before it has opened.
    return not any(step.verb == "wait" and step.ref == arrival.ref for step in workload.steps)
