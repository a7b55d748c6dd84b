"""Finds the selectors in one workload's `wait-for` that would start its pods early, or never. Does no I/O.

A *selector* stands for several Jobs: `job[stage=extract]` by label, and `cronjob/extract` by owner. A *run* is the
annotation that names one execution of a pipeline. It is *dated* if it has the scheduled time from the year down.

A pod must be told how many Jobs to await, or it starts before a late Job exists, or once a failed one has expired.
Either the selector has a count, as in `job[stage=extract]:3`, or the schedules of CronJobs say which Jobs are *due* in
the pod's run.

The webhook refuses the change that adds one of the `REFUSALS`, and `koncli doctor` lists the existing faults.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from konductor_core.check.documents import annotations_of, mapping_in
from konductor_core.errors import InvalidInput, quoted
from konductor_core.models.wait_conditions import JobSelector
from konductor_core.pods.annotation_values import AnnotationValues
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.dated_runs import DatedRun
from konductor_core.pods.variables import TemplateVariables
from konductor_core.values.cron import Schedule
from konductor_core.values.selectors import selected_owner

if TYPE_CHECKING:
    from konductor_core.check.documents import Json
    from konductor_core.pods.variables import Variables

__all__ = ["ANY_TIME", "NAMING_RUNS", "REFUSALS", "Waiter", "WrittenSelector", "replaced_alone"]

ANY_TIME: Final = datetime(2026, 1, 1, tzinfo=UTC)
"""Stands in for the scheduled time of a CronJob's Jobs."""
NAMING_RUNS: Final = "docs/every-night.md#name-the-run"
_TEMPLATE_PATHS: Final = {"Pod": (), "CronJob": ("spec", "jobTemplate", "spec", "template")}


class WrittenSelector(NamedTuple):
    """A selector of a pod template."""

    text: str
    """With its variables, and without its state and count."""
    condition: JobSelector
    """With placeholders for the variables."""

    @property
    def is_by_owner(self) -> bool:
        """True for `cronjob/NAME`."""
        return bool(selected_owner(self.condition.name))

    @property
    def has_count(self) -> bool:
        """True if the selector ends in the least number of Jobs."""
        return self.condition.value is not None


@dataclass(frozen=True, slots=True)
class Waiter:
    """A workload or a pod, with the selectors of its `wait-for`."""

    kind: str
    body: Json
    template: Json
    """The pod template, or the pod itself."""

    @classmethod
    def of(cls, kind: str, body: Json) -> Self:
        """Read a manifest, or an object of the API. It may be empty or malformed."""
        template = body
        for key in _TEMPLATE_PATHS.get(kind, ("spec", "template")):
            template = mapping_in(template, key)
        return cls(kind, body, template)

    @property
    def labels(self) -> Json:
        """The labels of the pods."""
        return mapping_in(mapping_in(self.template, "metadata"), "labels")

    @property
    def annotations(self) -> Json:
        """The annotations of the pods."""
        return annotations_of(self.template)

    @property
    def selectors(self) -> list[WrittenSelector]:
        """The selectors of `wait-for`. An invalid `wait-for` has none."""
        variables = TemplateVariables(self.labels, self.annotations, ANY_TIME)
        try:
            conditions = replaced_alone(Annotation.WAIT_FOR, variables).conditions(Annotation.WAIT_FOR)
        except InvalidInput:
            return []
        selectors = [condition for condition in conditions if isinstance(condition, JobSelector)]
        return [WrittenSelector(variables.restored(str(selector)), selector) for selector in selectors]

    @property
    def is_dated_cron_job(self) -> bool:
        """True for a CronJob with a dated run. All its selectors without a count wait for the due Jobs."""
        return self.kind == "CronJob" and DatedRun.of(self.labels, self.annotations) is not None

    @property
    def constant_selectors(self) -> list[str]:
        """The selectors that the Jobs of an earlier run would meet: they have no variable, and the pods have no run."""
        if Annotation.RUN in self.annotations:
            return []
        # Without a count and a run, `cronjob/NAME` is never met.
        selectors = [selector for selector in self.selectors if selector.has_count or not selector.is_by_owner]
        return [selector.text for selector in selectors if "$(" not in selector.text]

    @property
    def uncounted_selectors(self) -> list[str]:
        """The selectors by label without a count, if this is a Job or a pod that has no owner."""
        if self.kind not in {"Job", "Pod"} or mapping_in(self.body, "metadata").get("ownerReferences"):
            return []
        return [selector.text for selector in self.selectors if not selector.has_count and not selector.is_by_owner]

    @property
    def run_line(self) -> str:
        """The annotation with the shortest run that differs from each of a CronJob's starts to the next.

        The date alone would not do for an hourly CronJob: its second Job of the day would start early.
        """
        time_format = "%Y-%m-%dT%H%M"
        with suppress(ValueError, LookupError, OSError):  # a schedule such as `@every 90m`
            fields = Schedule.parse(str(mapping_in(self.body, "spec").get("schedule")), "").fields
            if len(fields.minutes) == 1:
                time_format = "%Y-%m-%d" if len(fields.hours) == 1 else "%Y-%m-%dT%H"
        return f'{Annotation.RUN}: "$(scheduled:{time_format})"'

    def warnings(self) -> list[str]:
        """Return a warning for each selector that the last run may meet."""
        return [
            f"annotation {Annotation.WAIT_FOR}: the Jobs of the last run would also meet {selector}; give the pod and "
            f"the Jobs the same {Annotation.RUN}, or select a version as in version=$(label:version)"
            for selector in self.constant_selectors
            if self.kind != "CronJob"  # for a CronJob, that is one of the `REFUSALS`
        ]


def replaced_alone(annotation: Annotation, variables: Variables) -> AnnotationValues:
    """Return one annotation with values in place of its variables; none if it has no effect. Raises `InvalidInput`.

    Each annotation is read alone, so that a workload has the same faults before and after the repair of another one.
    """
    written = AnnotationValues(variables.annotations)
    if annotation not in written or not written.flag(Annotation.INJECT, default=True):
        return AnnotationValues({})
    return AnnotationValues({annotation: variables.value_of(annotation)})


def _missing_run_refusal(waiter: Waiter) -> str:
    """Return a refusal if `cronjob/NAME` has no count, and no run says which of its Jobs are due. Else ""."""
    texts = [selector.text for selector in waiter.selectors if selector.is_by_owner and not selector.has_count]
    run = waiter.annotations.get(Annotation.RUN)
    has_usable_run = waiter.is_dated_cron_job if waiter.kind == "CronJob" else run is not None
    if not texts or has_usable_run:
        return ""
    why = "the pods have no run" if run is None else f"{quoted(run)} lacks the scheduled time from the year down"
    remedy = f'add the run of those Jobs to the annotations of the pods, such as {Annotation.RUN}: "2026-12-14"'
    if waiter.kind == "CronJob":
        remedy = f"write {waiter.run_line} in the annotations of the pods of both CronJobs (see {NAMING_RUNS})"
    return (
        f"annotation {Annotation.WAIT_FOR}: {texts[0]} waits for the Jobs that are due in the pod's run, but {why}, so "
        f"no pod would ever start: {remedy}"
    )


def _constant_refusal(waiter: Waiter) -> str:
    """Return a refusal if a CronJob has one of the `constant_selectors`. Else ""."""
    selectors = waiter.constant_selectors if waiter.kind == "CronJob" else []
    if not selectors:
        return ""
    return (
        f"annotation {Annotation.WAIT_FOR}: the Jobs of an earlier run would meet {' and '.join(selectors)}, so this "
        f"CronJob would start early from its second run on: add {waiter.run_line} to the annotations of its pods "
        f"and of the selected Jobs' pods (for schedules around midnight, see {NAMING_RUNS}); to wait for a Job that "
        f'runs only once, write job/NAME, or give both the same constant run, such as {Annotation.RUN}: "v1"'
    )


def _missing_count_refusal(waiter: Waiter) -> str:
    """Return a refusal if a Job or a pod has one of the `uncounted_selectors`. Else ""."""
    selectors = waiter.uncounted_selectors
    if not selectors:
        return ""
    return (
        f"annotation {Annotation.WAIT_FOR}: {selectors[0]} has no count, so the pod could start before a later Job "
        "exists, or once a failed Job is deleted: end the condition with the number of Jobs, such as :1 or :3, or "
        "write cronjob/NAME for the Jobs of a CronJob"
    )


REFUSALS: Final = (_missing_run_refusal, _constant_refusal, _missing_count_refusal)
"""For each fault, the function that returns its cause and remedy, or "" if a `Waiter` does not have it."""
