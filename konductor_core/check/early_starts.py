"""Finds the CronJobs that would wait at a Barrier only once, and then start on an earlier run's work. Does no I/O.

Take a CronJob `report` that must follow each night's Job of a CronJob `extract`. `extract` *arrives* at a Barrier,
which means that the Barrier counts it, and `report` waits there. That works in the first night. But unless the Barrier
is *keyed*, and so has a copy for each *run* (the annotation that names the night), it is still open in the second.

The webhook refuses the change that adds such a fault, `koncli check` reports it, and `koncli doctor` lists the existing
ones. All three use this module.
"""

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.check.commands import PROGRAM, steps_of
from konductor_core.check.documents import items_in, list_in, mapping_in
from konductor_core.check.findings import finding
from konductor_core.check.selector_faults import ANY_TIME, NAMING_RUNS, Waiter, replaced_alone
from konductor_core.conditions.evaluate import reference_of
from konductor_core.errors import InvalidInput
from konductor_core.models import BarrierSpec
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.variables import TemplateVariables, Variables
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from konductor_core.check.documents import Json
    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.steps import PodStep

__all__ = [
    "CronJobBarriers",
    "SharedBarrier",
    "barriers_between_cron_jobs",
    "shared_barriers",
    "steps_in_commands",
    "unkeyed_spec",
]


@dataclass(frozen=True, slots=True)
class CronJobBarriers:
    """The barriers at which the pods of one CronJob wait and arrive. No reference has a key."""

    ref: ObjectRef
    """The CronJob."""
    waits: frozenset[ObjectRef]
    """The barriers whose opening the pods wait for."""
    arrivals: frozenset[ObjectRef]
    possible_arrivals: frozenset[ObjectRef]
    """The `arrivals`, and always also those in the containers' commands."""
    run_line: str
    """The annotation, as a line of YAML, that would give each of the CronJob's Jobs a run of its own."""
    has_scheduled_run: bool
    """True if the CronJob's run contains the scheduled time already."""

    @classmethod
    def read(cls, cron_job: Json, namespace: str, *, with_commands: bool) -> CronJobBarriers:
        """Read a CronJob of `namespace`. An invalid annotation names no barrier.

        With `with_commands`, the calls of koncli in commands and shell scripts count as waits and arrivals too. The
        webhook leaves them out, because it is not asked about a CronJob that has no annotation of Konductor.
        """
        waiter = Waiter.of("CronJob", cron_job)
        waits = [
            *_objects_in(Annotation.WAIT_BARRIER, waiter, namespace),
            *_objects_in(Annotation.WAIT_FOR, waiter, namespace),
        ]
        arrivals = _objects_in(Annotation.ARRIVE_BARRIER, waiter, namespace)

        steps = steps_in_commands(waiter.template, namespace)
        arrivals_in_commands = [step.ref for step in steps if step.verb == "arrive"]
        if with_commands:
            waits += [step.ref for step in steps if step.verb == "wait"]
            arrivals += arrivals_in_commands

        metadata = mapping_in(cron_job, "metadata")
        return cls(
            ref=ObjectRef("CronJob", namespace, str(metadata.get("name") or metadata.get("generateName") or "")),
            waits=_barriers_among(waits),
            arrivals=_barriers_among(arrivals),
            possible_arrivals=_barriers_among([*arrivals, *arrivals_in_commands]),
            run_line=waiter.run_line,
            has_scheduled_run="$(scheduled" in str(waiter.annotations.get(Annotation.RUN)),
        )


class SharedBarrier(NamedTuple):
    """A barrier without keys, which all runs of a waiting CronJob share, and a CronJob that arrives there."""

    barrier: ObjectRef
    is_cyclic: bool
    waiter: CronJobBarriers
    arriver: CronJobBarriers

    def cause(self, home: str) -> str:
        """Return the fault in words, for a reader in the namespace `home`."""
        waiter, arriver = _name_for(self.waiter.ref, home), _name_for(self.arriver.ref, home)
        effect = "may pass on the arrivals of another run" if self.is_cyclic else "finds it open from its second run on"
        return f"{self.barrier.relative_to(home)} is not keyed, so {waiter} {effect}, and does not wait for {arriver}"

    @property
    def remedy(self) -> str:
        """The lines to add to the manifests."""
        text = f"write keyed: true{' in place of cyclic: true' if self.is_cyclic else ''} in the Barrier's spec"
        if not (self.waiter.has_scheduled_run and self.arriver.has_scheduled_run):
            text += (
                f", and {self.waiter.run_line} in the annotations of both CronJobs' pods (for schedules around "
                f"midnight, see {NAMING_RUNS})"
            )
        return (
            f"{text}; keyed cannot be changed, so an existing Barrier must be deleted and created again between two "
            "runs, or renamed"
        )


def unkeyed_spec(barrier: Json) -> BarrierSpec | None:
    """Return the spec of a Barrier resource without keys. None if it is keyed, invalid or being deleted."""
    try:
        spec = BarrierSpec.from_dict(barrier.get("spec"))
    except InvalidInput:
        return None
    return None if spec.keyed or mapping_in(barrier, "metadata").get("deletionTimestamp") else spec


def shared_barriers(
    specs: Mapping[ObjectRef, BarrierSpec], waiters: Iterable[CronJobBarriers], arrivers: Iterable[CronJobBarriers]
) -> Iterator[SharedBarrier]:
    """Yield each pair of different CronJobs of which one waits at a barrier without keys, and the other arrives there.

    A barrier that is not in `specs` is not judged.
    """
    arrivers_by_barrier: dict[ObjectRef, list[CronJobBarriers]] = {}
    for arriver in arrivers:
        for barrier in arriver.arrivals:
            arrivers_by_barrier.setdefault(barrier, []).append(arriver)
    for waiter in waiters:
        for barrier in sorted(waiter.waits):
            spec = specs.get(barrier)
            # At a cyclic barrier, a waiter that arrives too waits for the cycle of its own arrival.
            if spec is None or spec.keyed or (spec.cyclic and barrier in waiter.possible_arrivals):
                continue
            for arriver in arrivers_by_barrier.get(barrier, ()):
                if arriver.ref != waiter.ref:
                    yield SharedBarrier(barrier, spec.cyclic, waiter, arriver)


def barriers_between_cron_jobs(search: Search) -> Iterator[Finding]:
    """Find the `shared_barriers` in manifests. Each barrier is reported once, at the first CronJob that waits there."""
    pipeline = search.pipeline
    documents = {workload.ref: workload.document for workload in pipeline.workloads if workload.ref.kind == "CronJob"}
    cron_jobs = [
        CronJobBarriers.read(document.body, ref.namespace, with_commands=True) for ref, document in documents.items()
    ]
    specs = {ref: spec for ref, spec in pipeline.objects.items() if isinstance(spec, BarrierSpec)}
    for fault in shared_barriers(specs, cron_jobs, cron_jobs):
        # Without its spec, a barrier is not judged for further waiters, each of which has a fault for each arriver.
        if specs.pop(fault.barrier, None) is not None:
            search.explained.add(fault.barrier)
            text = f"{fault.cause(fault.waiter.ref.namespace)}: {fault.remedy}"
            yield finding(documents[fault.waiter.ref], (fault.barrier.name,), text)


def _objects_in(annotation: Annotation, cron_job: Waiter, namespace: str) -> list[ObjectRef]:
    """Return the objects in `arrive-barrier` or `wait-barrier`, or those whose opening `wait-for` waits for.

    A variable gets the template's value. If one has a value only in real pods, the variables get placeholders.
    """
    for variables in (Variables, TemplateVariables):
        with suppress(InvalidInput):
            values = replaced_alone(annotation, variables(cron_job.labels, cron_job.annotations, ANY_TIME))
            targets = [target for target, _ in values.targets_with_timeouts(Annotation.WAIT_BARRIER)]
            targets += values.targets(Annotation.ARRIVE_BARRIER)
            refs = [ObjectRef(Kind.BARRIER, namespace, name) for name, _ in targets]
            # A wait for another state, as in `barrier/extracted=Failed`, is not met by a barrier that has stayed open.
            openings = [condition for condition in values.conditions(Annotation.WAIT_FOR) if condition.wanted == "Open"]
            return [*refs, *(reference_of(condition, namespace) for condition in openings)]
    return []


def steps_in_commands(template: Json, namespace: str) -> list[PodStep]:
    """Return what the calls of koncli in the commands of a pod template's containers do."""
    pod_spec = mapping_in(template, "spec")
    steps: list[PodStep] = []
    for container in (*items_in(pod_spec, "initContainers"), *items_in(pod_spec, "containers")):
        words = [str(word) for field in ("command", "args") for word in list_in(container, field)]
        if any(PROGRAM in word for word in words):
            steps += steps_of(words, namespace)
    return steps


def _barriers_among(refs: Iterable[ObjectRef]) -> frozenset[ObjectRef]:
    return frozenset(ref.parent for ref in refs if ref.kind == Kind.BARRIER)


def _name_for(cron_job: ObjectRef, home: str) -> str:
    """Return `cronjob/report`. A reader in `home` may lack the right to learn the names in another namespace."""
    return cron_job.id if cron_job.namespace == home else f"a CronJob of namespace {cron_job.namespace}"
