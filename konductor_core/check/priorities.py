"""Warns of a pod's `priority` that has little effect, because the lock's `maxBypass` limits overtaking."""

from typing import TYPE_CHECKING

from konductor_core.pods.annotations import Annotation
from konductor_core.pods.priorities import priority_warning

if TYPE_CHECKING:
    from konductor_core.check.findings import Search

__all__ = ["with_default_max_bypass"]


def with_default_max_bypass(search: Search) -> None:
    """Warn of each lock with the default `maxBypass` that a workload with a raised priority acquires."""
    pipeline = search.pipeline
    for workload in pipeline.workloads:
        for acquire in workload.requested.acquires:
            lock = acquire.ref(workload.ref.namespace).parent
            text = priority_warning(workload.requested.priority, workload.name_of(lock), pipeline.objects.get(lock))
            if text:
                pipeline.warn(workload.document, Annotation.PRIORITY, [f"{workload.ref.id}: {text}"])
