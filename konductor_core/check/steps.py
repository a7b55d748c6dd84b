"""The *steps* of a pod: what its annotations and commands do with Konductor's objects, in their order.

A pod with `wait-for: job/migrate` and `acquire-mutex: db` has two: it waits for the Job, and then acquires the mutex.
This module makes the steps of annotations, and `commands` those of calls of koncli.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from konductor_core.conditions.evaluate import reference_of
from konductor_core.pods.annotation_values import PLACEHOLDER
from konductor_core.pods.annotations import ACQUIRES, ARRIVES, WAITS, Annotation
from konductor_core.pods.parsed_annotations import Arrive, AwaitedLatch, ParsedAnnotations
from konductor_core.pods.plan import Custody, LeaseStep, Plan
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

__all__ = ["PodStep", "SelectedJobs", "Verb", "planned", "release"]

Verb = Literal[
    "wait", "acquire", "release", "arrive", "open", "define", "pause", "delay", "resume", "refused", "warned"
]


@dataclass(frozen=True, slots=True, eq=False)
class SelectedJobs:
    """The Jobs that a selector stands for. All steps that wait for the same state of these Jobs share one."""

    refs: tuple[ObjectRef, ...]
    condition: Condition
    """What each of the Jobs must meet."""


@dataclass(frozen=True, slots=True)
class PodStep:
    """One step with one object, or an acquire of several objects at once."""

    verb: Verb
    """What the pod does.

    `open` stands for each step that helps a wait group, a Once or a gate to open. `define` creates the object. A
    `delay` is a pause with an end. A call of koncli that is `refused` or `warned` about has no object.
    """
    objects: Mapping[ObjectRef, int]
    """The objects, with the permits of an acquire."""
    anchor: str
    """A text in the manifest, by which the step's line is found."""
    is_unconditional: bool = True
    """False if the step may be left out, because a shell decides."""
    timeout_ms: int | None = None
    arrival: str = ""
    """The ID under which an arrival counts. Empty for the pod's default, `*` for one that only the pod knows."""
    on: str = ""
    """The end of the pod at which the controller arrives for it, `success` or `completion`; else empty."""
    run: str = ""
    """The pod's run, such as tonight's date. It is the default key of keyed barriers and other objects that open."""
    shared: bool = False
    """True for an acquire under a holder's name that several pods share, so that they hold one lease."""
    until: ObjectRef | None = None
    """The barrier until which the pods of a run hold what they acquire, with the run in place of a key."""
    is_hold: bool = False
    """True for an acquire with `hold-until`, whose lock outlasts the pod: until a barrier opens or its Job ends."""
    condition: Condition | None = None
    """What a wait of `wait-for` asks of its object, which may be of any kind. Such a wait only reads the object."""
    selected: SelectedJobs | None = None
    """The Jobs for which the step waits, one after the other. Its object is then only the selector's name."""
    reason: str = ""
    """Why koncli would refuse the call, or warn about it."""

    @property
    def ref(self) -> ObjectRef:
        """The only object of every step but an acquire."""
        return next(iter(self.objects))

    @property
    def awaited(self) -> ObjectRef | SelectedJobs:
        """What a wait is for."""
        return self.selected or self.ref

    def anchors_for(self, ref: ObjectRef) -> tuple[str, str]:
        """Return the texts by which to find the line that names an object. Each kind has its own annotation."""
        anchor = ACQUIRES[Kind(ref.kind)] if self.anchor in ACQUIRES.values() else self.anchor
        return anchor, ref.name

    @property
    def acquired(self) -> Mapping[ObjectRef, int]:
        """The objects and permits of an acquire. Empty for any other step."""
        return self.objects if self.verb == "acquire" else {}

    @property
    def blocks(self) -> bool:
        """True if the pod may have to wait here."""
        return self.verb in {"wait", "acquire"}


def planned(
    plan: Plan, namespace: str, steps_of: Callable[[Json], list[PodStep]]
) -> tuple[list[PodStep], list[PodStep]]:
    """Return the steps that a pod does before its app starts, and those at its end.

    `steps_of` returns the steps of one of the pod's own init containers.
    """
    requested = plan.requested
    steps = []
    for condition in plan.scheduling_gate.conditions:
        objects = {reference_of(condition, namespace): 0}
        timeout_ms = requested.conditions_timeout_ms
        steps.append(PodStep("wait", objects, Annotation.WAIT_FOR, timeout_ms=timeout_ms, condition=condition))
    # The controller may acquire for a pod that is behind its scheduling gate. That is a step only if the lease is
    # *bound* to the pod, which then needs no sidecar. A *parked* lease waits for the pod's init container to take it
    # over, and may be lost to others before that, so then only the acquire of the init container is sure.
    controller_acquire = [LeaseStep.ACQUIRE] if plan.custody is Custody.BOUND else []
    for step in (*plan.scheduling_gate.waits, *controller_acquire, *plan.init):
        if isinstance(step, AwaitedLatch):
            steps.append(PodStep("wait", {step.ref(namespace): 0}, WAITS[step.kind], timeout_ms=step.timeout_ms))
        elif isinstance(step, Arrive):
            steps.append(_arrival(step, requested, namespace))
        elif step is LeaseStep.ACQUIRE:
            steps.append(_acquire(requested, namespace))
        elif step is LeaseStep.END_INIT and plan.releases_after_init:
            steps.append(release(requested, namespace))
        elif not isinstance(step, LeaseStep):
            steps += steps_of(step)
    return steps, [_arrival(arrive, requested, namespace) for arrive in plan.end]


def release(requested: ParsedAnnotations, namespace: str, *, is_unconditional: bool = True) -> PodStep:
    """Return the step that releases what a pod's annotations acquire."""
    acquire = _acquire(requested, namespace)
    return PodStep("release", dict.fromkeys(acquire.objects, 0), acquire.anchor, is_unconditional=is_unconditional)


def _arrival(arrive: Arrive, requested: ParsedAnnotations, namespace: str) -> PodStep:
    on = "" if requested.arrive_on == "start" else requested.arrive_on
    return PodStep("arrive", {arrive.ref(namespace): 1}, ARRIVES[arrive.kind], arrival=requested.arrival_id, on=on)


def _acquire(requested: ParsedAnnotations, namespace: str) -> PodStep:
    has_fixed_holder = requested.holder is not None and not PLACEHOLDER.search(requested.holder)
    hold_end = HoldEnd.of(requested.hold_until, namespace)
    return PodStep(
        "acquire",
        {acquire.ref(namespace): acquire.permits for acquire in requested.acquires},
        ACQUIRES[requested.acquires[0].kind],
        timeout_ms=requested.acquire_timeout_ms,
        shared=bool(requested.hold_until) or has_fixed_holder,
        is_hold=bool(requested.hold_until),
        until=hold_end.ref if hold_end else None,
    )
