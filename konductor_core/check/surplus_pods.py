"""Finds the Jobs that alone bring more arrivals than their Barrier expects. Does no I/O.

A Barrier counts pods, and not Jobs. With `expected: 1`, meant as one Job, it opens at the first of that Job's three
pods, and the next stage starts while two still work.

The webhook refuses the change that adds such a fault, and `koncli check` reports it.
"""

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.check.documents import mapping_in
from konductor_core.check.early_starts import steps_in_commands
from konductor_core.check.findings import finding
from konductor_core.check.selector_faults import ANY_TIME, Waiter, replaced_alone
from konductor_core.errors import InvalidInput
from konductor_core.models import BarrierSpec
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.variables import TemplateVariables
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import JOB_INDEX

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.check.documents import Json
    from konductor_core.check.findings import Finding, Search

__all__ = ["CountedPods", "too_many_pods"]


class CountedPods(NamedTuple):
    """The barriers that count each pod of a Job, or of a CronJob's Jobs."""

    ref: ObjectRef
    """The Job or CronJob."""
    size: int
    """The pods of one Job that must succeed."""
    barriers: frozenset[ObjectRef]
    """Without their keys. Empty for a Job of one pod."""
    has_run_for_each_pod: bool
    """True if the pods arrive at different keys of a keyed barrier."""

    @classmethod
    def read(cls, kind: str, body: Json, namespace: str) -> CountedPods:
        """Read a Job or CronJob of `namespace`. It may be empty or malformed."""
        metadata = mapping_in(body, "metadata")
        ref = ObjectRef(kind, namespace, str(metadata.get("name") or metadata.get("generateName") or ""))
        spec = mapping_in(mapping_in(mapping_in(body, "spec"), "jobTemplate") if kind == "CronJob" else body, "spec")
        sizes = (spec.get("completions"), spec.get("parallelism"), 1)
        size = next(number for number in sizes if isinstance(number, int))
        pods = Waiter.of(kind, body)
        # With a `successPolicy`, the Job needs fewer pods. With one `arrival-id` for all its pods, it counts once.
        arrival_id = str(pods.annotations.get(Annotation.ARRIVAL_ID, JOB_INDEX))
        has_opted_out = str(pods.annotations.get(Annotation.INJECT)).strip().lower() == "false"
        if size <= 1 or spec.get("successPolicy") or JOB_INDEX not in arrival_id or has_opted_out:
            return cls(ref, size, frozenset(), has_run_for_each_pod=False)
        has_run_for_each_pod = JOB_INDEX in str(pods.annotations.get(Annotation.RUN))
        return cls(ref, size, frozenset(_barriers_of(pods, namespace)), has_run_for_each_pod)

    def fault(self, barrier: ObjectRef, spec: BarrierSpec) -> str:
        """Return the cause and the remedy if a barrier would open before the last of the pods has arrived, else ""."""
        is_meant = spec.quorum is not None or spec.cyclic or (spec.keyed and self.has_run_for_each_pod)
        if barrier not in self.barriers or is_meant or self.size <= spec.expected:
            return ""
        return (
            f"{barrier.id} counts pods and expects {spec.expected}, so it would open before all {self.size} pods of "
            f"{self.ref.id} have arrived: wait for the whole Job with {Annotation.WAIT_FOR}: {self.ref.id}, or raise "
            f"expected to count each pod, with quorum: {spec.expected} if the barrier is to open early"
        )


def _barriers_of(pods: Waiter, namespace: str) -> Iterator[ObjectRef]:
    """Yield the barriers at which all pods arrive under their default IDs, and at the same key."""
    variables = TemplateVariables(pods.labels, pods.annotations, ANY_TIME)
    with suppress(InvalidInput):
        for name, key in replaced_alone(Annotation.ARRIVE_BARRIER, variables).targets(Annotation.ARRIVE_BARRIER):
            if JOB_INDEX not in variables.restored(key):
                yield ObjectRef(Kind.BARRIER, namespace, name)
    for step in steps_in_commands(pods.template, namespace):
        is_default_arrival = step.verb == "arrive" and not step.arrival and not step.run
        if is_default_arrival and step.ref.kind == Kind.BARRIER and "$" not in step.ref.key:
            yield step.ref.parent


def too_many_pods(search: Search) -> Iterator[Finding]:
    """Find the faults of `CountedPods` in manifests. Each barrier is reported once."""
    pipeline = search.pipeline
    specs = {ref.parent: spec for ref, spec in pipeline.objects.items() if isinstance(spec, BarrierSpec)}
    for workload in pipeline.workloads:
        if workload.ref.kind not in {"Job", "CronJob"}:
            continue
        pods = CountedPods.read(workload.ref.kind, workload.document.body, workload.ref.namespace)
        for barrier in sorted(pods.barriers):
            text = pods.fault(barrier, specs[barrier]) if barrier in specs else ""
            if text:
                del specs[barrier]
                search.explained.add(barrier)
                yield finding(workload.document, (barrier.name,), text)
