"""A workload of the manifests: the steps of its pods, and their numbers."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from konductor_core.check.documents import Document, Json, items_in
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import is_sidecar

if TYPE_CHECKING:
    from konductor_core.check.steps import PodStep
    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

__all__ = ["Workload"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Workload:
    """The pods of one template.

    `at_once` of them run together. An `endless` workload never ends; it is up when `needed` pods have done the first
    `ready` steps. With `renewed`, the pod that replaces a failed one arrives again. An update of an `overlapping` one
    ends the last `needed` old pods only when new ones are ready. `host` is its `acquire-namespace`. Its own namespace
    is a guess unless it is `placed`. `run_pattern` is its annotation `run` as written, and `run` one value of that.
    """

    ref: ObjectRef
    document: Document
    steps: tuple[PodStep, ...]
    ready: int
    pods: int = 1
    at_once: int = 1
    needed: int = 1
    overlapping: bool = False
    endless: bool = False
    renewed: bool = False
    deadline_ms: int | None = None
    host: str = ""
    placed: bool = True
    run: str = ""
    run_pattern: str = ""
    wait_pattern: str = ""
    """Its annotation `wait-for` as written."""
    labels: Json = field(default_factory=dict)
    """Those of its pods."""
    job_labels: Json | None = None
    """Those of a Job, or of the Jobs of a CronJob."""
    pod_spec: Json = field(default_factory=dict)
    requested: ParsedAnnotations = field(default_factory=ParsedAnnotations)

    @property
    def has_init_work(self) -> bool:
        """True if its pods have an init container that is no native sidecar."""
        return not all(map(is_sidecar, items_in(self.pod_spec, "initContainers")))

    def releases(self, ref: ObjectRef, after: int, before: int, *, surely: bool = False) -> bool:
        """Tell if the pods release an object between two steps. Unless `surely`, a call in a shell script counts."""
        steps = self.steps[after + 1 : before]
        return any(
            step.verb == "release" and ref in step.objects and (step.is_unconditional or not surely) for step in steps
        )

    def keeps(self, ref: ObjectRef, number: int) -> bool:
        """Tell if pods without an end still have what they acquire in a step while their app runs."""
        return self.endless and not self.releases(ref, number, self.ready)

    @property
    def hosts(self) -> set[str]:
        """The other namespaces whose objects it uses. A condition needs no shared namespace."""
        used = {ref.namespace for step in self.steps if not step.condition for ref in step.objects}
        return {self.host, *used} - {"", self.ref.namespace}

    @property
    def conditions(self) -> list[tuple[ObjectRef, Condition]]:
        """The conditions of its `wait-for`, each with its object."""
        return [(step.ref, step.condition) for step in self.steps if step.condition]

    def anchors_for(self, ref: ObjectRef) -> tuple[str, ...]:
        """Return the texts with which the manifest first names an object."""
        return next((step.anchors_for(ref) for step in self.steps if ref in step.objects), (ref.name,))

    def name_of(self, ref: ObjectRef) -> str:
        """Return the name of an object or a workload in a finding about this one."""
        return ref.relative_to(self.ref.namespace)
