"""A workload of the manifests, such as a Job or a Deployment: what its pods do, and how many pods it has.

A *step* is one thing that a pod does with a Konductor object, such as "acquire mutex/db".
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from konductor_core.check.documents import Document, Json, items_in
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import is_sidecar
from konductor_core.values.selectors import selected_owner

if TYPE_CHECKING:
    from konductor_core.check.steps import PodStep
    from konductor_core.models import Condition
    from konductor_core.pods.due_jobs import CronJobSchedule
    from konductor_core.values.identity import ObjectRef

__all__ = ["Workload"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Workload:
    """The pods of one pod template. A document with several templates, such as a JobSet, has several workloads."""

    ref: ObjectRef
    document: Document
    steps: tuple[PodStep, ...]
    ready: int
    """How many of the steps a pod must do: those before its app starts if the workload is `endless`, else all."""
    pods: int = 1
    """The replicas or completions. `COUNT_MAX` if that number is unknown, as for a DaemonSet."""
    optional_pods: int = 0
    """How many of the `pods` a Job can complete without, because of its `successPolicy`."""
    at_once: int = 1
    """How many pods can start at the same time: a Job's parallelism, or 1 for an ordered StatefulSet."""
    needed: int = 1
    """How many pods must be ready for an `endless` workload to be available."""
    overlapping: bool = False
    """True if an update ends the last `needed` old pods only when new ones are ready, as a rolling update does."""
    endless: bool = False
    """True if the pods never end, as those of a Deployment."""
    renewed: bool = False
    """True if a pod that replaces a failed one counts as a further arrival at a barrier."""
    deadline_ms: int | None = None
    """The shortest `activeDeadlineSeconds` of the Job and its pods that can end a wait."""
    host: str = ""
    """Its annotation `acquire-namespace`: the namespace whose locks it uses."""
    placed: bool = True
    """False if its namespace is a guess, because neither the manifests nor the caller name one."""
    run: str = ""
    """One value of `run_pattern`, with the variables replaced. A *run* names one execution of a pipeline."""
    annotations: Json = field(default_factory=dict)
    """The annotations of its pods as written, with their variables."""
    labels: Json = field(default_factory=dict)
    """The labels of its pods."""
    job_labels: Json | None = None
    """The labels of a Job, or of the Jobs of a CronJob. None for other kinds."""
    cron_schedule: CronJobSchedule | None = None
    """None for other kinds than CronJob, and for a malformed one."""
    pod_spec: Json = field(default_factory=dict)
    requested: ParsedAnnotations = field(default_factory=ParsedAnnotations)
    """What the annotations of its pods ask of Konductor."""

    @property
    def run_pattern(self) -> str:
        """Its annotation `run` as written, such as `$(scheduled:%Y-%m-%d)`."""
        return str(self.annotations.get(Annotation.RUN, ""))

    @property
    def has_dated_runs(self) -> bool:
        """True for a CronJob whose runs never recur, because they have the scheduled time from the year down."""
        return self.cron_schedule is not None and self.cron_schedule.dated_run is not None

    def awaits_due_jobs(self, selector: Condition) -> bool:
        """Return whether a selector of its `wait-for` waits for each Job that CronJobs schedule in the pod's run."""
        return selector.value is None and (self.has_dated_runs or bool(selected_owner(selector.name)))

    @property
    def has_init_work(self) -> bool:
        """True if its pods have an init container that is no native sidecar."""
        return not all(map(is_sidecar, items_in(self.pod_spec, "initContainers")))

    def releases(self, ref: ObjectRef, after: int, before: int, *, surely: bool = False) -> bool:
        """Return whether the pods release an object between the steps with the indexes `after` and `before`.

        With `surely`, a release that may be skipped, such as a call in a shell script, does not count.
        """
        steps = self.steps[after + 1 : before]
        return any(
            step.verb == "release" and ref in step.objects and (step.is_unconditional or not surely) for step in steps
        )

    def keeps(self, ref: ObjectRef, step_index: int) -> bool:
        """Return whether endless pods, while their app runs, still hold an object that they acquire in this step."""
        return self.endless and not self.releases(ref, step_index, self.ready)

    @property
    def hosts(self) -> set[str]:
        """The other namespaces whose objects it uses. A condition needs no shared namespace."""
        used = {ref.namespace for step in self.steps if not step.condition for ref in step.objects}
        return {self.host, *used} - {"", self.ref.namespace}

    @property
    def conditions(self) -> list[tuple[ObjectRef, Condition]]:
        """The conditions of its `wait-for`, each with its object. Waits for `SelectedJobs` are left out."""
        return [(step.ref, step.condition) for step in self.steps if step.condition and not step.selected]

    def anchors_for(self, ref: ObjectRef) -> tuple[str, ...]:
        """Return the texts by which to find the line of the manifest that first names an object."""
        return next((step.anchors_for(ref) for step in self.steps if ref in step.objects), (ref.name,))

    def name_of(self, ref: ObjectRef) -> str:
        """Return the name of an object or workload for a message. It has a namespace only if that is another one."""
        return ref.relative_to(self.ref.namespace)
