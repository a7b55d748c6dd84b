"""Makes the plan of a pod: its steps in their order, the containers that its locks cover, and who keeps its leases.

The webhook turns the plan into a scheduling gate and init containers. `koncli check`, local runs and the controller
read the same plan. An admitted pod may have its init containers in another order, so the controller takes those
from the pod's spec, and makes the plan from the annotations that the webhook has recorded. Does no I/O.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, NamedTuple, Self

from konductor_core.models.wait_conditions import is_in_redis
from konductor_core.pods.meshes import mesh_positions

if TYPE_CHECKING:
    from konductor_core.models.gate import Condition
    from konductor_core.pods.parsed_annotations import Acquire, Arrive, AwaitedLatch, ParsedAnnotations
    from konductor_core.values.shapes import Json

__all__ = ["Custody", "LeaseStep", "Plan", "SchedulingGateSteps", "is_sidecar"]


class Custody(Enum):
    """Who gets a pod's leases, and keeps them alive."""

    KEEPER = auto()
    """An init container acquires, and the sidecar (the *keeper*) renews."""
    PARKED = auto()
    """The controller acquires for the unscheduled pod, and renews until the pod's init container takes the leases
    over."""
    BOUND = auto()
    """The controller acquires, and binds the leases to the pod, which has no sidecar. Nothing renews them."""


class SchedulingGateSteps(NamedTuple):
    """What a pod waits for behind the scheduling gate, in this order. A pod without such steps gets no gate."""

    conditions: tuple[Condition, ...] = ()
    waits: tuple[AwaitedLatch, ...] = ()
    acquires: tuple[Acquire, ...] = ()

    @property
    def in_redis(self) -> list[str]:
        """The objects of these steps that live in Redis. A pod without any starts even while Redis is down."""
        conditions = [str(condition) for condition in self.conditions if is_in_redis(condition)]
        return [*conditions, *(target.id for target in (*self.waits, *self.acquires))]


class LeaseStep(Enum):
    """A step among the init containers that concerns the pod's leases."""

    ACQUIRE = auto()
    """The pod acquires, or takes over the leases that the controller has acquired."""
    SERVE_API = auto()
    """The keeper starts, although the annotations acquire nothing."""
    END_INIT = auto()
    """The init containers that the leases cover have succeeded."""


class Plan(NamedTuple):
    """The steps of a pod: it passes its scheduling gate, runs its init containers and its app, and then *arrives*.

    To arrive is to be counted at a barrier or wait group.
    """

    requested: ParsedAnnotations
    scheduling_gate: SchedulingGateSteps
    init: tuple[AwaitedLatch | Arrive | LeaseStep | Json, ...]
    """Konductor's steps and the pod's own init containers, in the order in which they run."""
    end: tuple[Arrive, ...]
    """The arrivals that the controller makes when the pod has ended."""
    custody: Custody | None
    """None if the annotations acquire nothing."""
    acquire_for: tuple[str, ...]
    """The value of `acquire-for` that is in effect."""
    covered: tuple[str, ...]
    """The init containers that start under the leases."""
    releases_after_init: bool
    """True if `acquire-for` names only init containers, so that the app runs without the leases."""
    ordinary: tuple[Json, ...]
    """The pod's own init containers, without those that `init-first` or a service mesh puts first or last."""

    @classmethod
    def of(cls, requested: ParsedAnnotations, init_containers: Sequence[Json] = (), *, is_gated: bool = False) -> Self:
        """Return the plan of a pod that has these init containers of its own.

        `is_gated` says that the webhook gave the pod Konductor's scheduling gate. If such a pod has no `wait-for`
        conditions, it had `wait-mode: schedule` then, and so got no init containers that wait or acquire. Its waits and
        acquires must stay behind the gate, even if someone has edited that annotation since.
        """
        # What happens behind the scheduling gate.
        scheduling_gate = SchedulingGateSteps(requested.conditions)
        # `is_unscheduled` means `wait-mode: schedule`: the waits and acquires also come before the pod is scheduled.
        if requested.is_unscheduled or (is_gated and not requested.conditions):
            scheduling_gate = SchedulingGateSteps(requested.conditions, requested.waits, requested.acquires)

        # The leases cover the init containers from the first one that `acquire-for` names. They end after the last
        # one that it names, unless it also names the app.
        custody = _custody(requested)
        # A pod without a sidecar acquires before it is scheduled, so its leases cover all containers.
        acquire_for = ("*",) if custody is Custody.BOUND else requested.acquire_for
        first, ordinary, last = _split(init_containers, requested.init_first)
        names = [str(container.get("name")) for container in ordinary]
        positions = [position for position, name in enumerate(names) if acquire_for == ("*",) or name in acquire_for]
        releases_after_init = bool(positions) and set(acquire_for) <= set(names)
        start = min(positions, default=len(names))
        stop = positions[-1] + 1 if releases_after_init else len(names)

        # Konductor's steps around those containers.
        covered_steps: list[LeaseStep | Json] = [*ordinary[start:stop]]
        # The keeper, if the pod has one, must learn when the covered init containers have ended. Sidecars never end.
        if requested.keeper and not all(is_sidecar(container) for container in ordinary[start:stop]):
            covered_steps.append(LeaseStep.END_INIT)
        if custody in {Custody.KEEPER, Custody.PARKED}:
            covered_steps.insert(0, LeaseStep.ACQUIRE)
        elif requested.api:
            covered_steps.insert(0, LeaseStep.SERVE_API)

        waits_in_pod = () if scheduling_gate.waits else requested.waits
        waits, arrivals = _waits_and_arrivals(waits_in_pod, requested)
        return cls(
            requested,
            scheduling_gate,
            init=(*first, *waits, *ordinary[:start], *covered_steps, *ordinary[stop:], *arrivals, *last),
            end=() if requested.arrive_on == "start" else requested.arrives,
            custody=custody,
            acquire_for=acquire_for,
            covered=tuple(names[start:stop]),
            releases_after_init=releases_after_init,
            ordinary=tuple(ordinary),
        )

    @property
    def adds_containers(self) -> bool:
        """True if Konductor has steps among the init containers."""
        return any(not isinstance(step, Mapping) for step in self.init)


def is_sidecar(init_container: Json) -> bool:
    """Return whether an init container is a native sidecar, which runs for as long as its pod."""
    return bool(init_container.get("restartPolicy") == "Always")


def _custody(requested: ParsedAnnotations) -> Custody | None:
    if not requested.acquires:
        return None
    if not requested.sidecar:  # the annotation `sidecar: "false"`
        return Custody.BOUND
    return Custody.PARKED if requested.is_unscheduled else Custody.KEEPER


def _split(containers: Sequence[Json], init_first: Sequence[str]) -> tuple[list[Json], list[Json], list[Json]]:
    """Return the init containers that run before all steps of Konductor, the ordinary ones, and those after all."""
    mesh_first, mesh_last = mesh_positions({str(container.get("name")) for container in containers})
    first, ordinary, last = [], [], []
    for container in containers:
        name = str(container.get("name"))
        if name in init_first or name in mesh_first:
            first.append(container)
        elif name in mesh_last:
            last.append(container)
        else:
            ordinary.append(container)
    return first, ordinary, last


def _waits_and_arrivals(
    waits: Sequence[AwaitedLatch], requested: ParsedAnnotations
) -> tuple[list[AwaitedLatch | Arrive], list[Arrive]]:
    """Return the steps that wait, and the remaining arrivals of a pod with `arrive-on: start`.

    An arrival at an object that the pod also waits for comes just before that wait. Otherwise the pods of a gang would
    all wait for each other, and none would arrive.
    """
    arrivals = {arrive.id: arrive for arrive in requested.arrives if requested.arrive_on == "start"}
    steps: list[AwaitedLatch | Arrive] = []
    for wait in waits:
        if wait.id in arrivals:
            steps.append(arrivals.pop(wait.id))
        steps.append(wait)
    return steps, [*arrivals.values()]
