"""The plan of a pod: its steps in their order, the containers that its locks cover, and who keeps its leases. Pure.

The webhook turns the plan into a scheduling gate and init containers. `koncli check`, local runs and the controller
read the same plan. An admitted pod may have the init containers of an earlier release, so the controller takes those
from the pod's spec, and makes the plan from the annotations that the webhook has recorded.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import NamedTuple, Self

from konductor_core.models.gate import Condition
from konductor_core.models.wait_conditions import is_in_redis
from konductor_core.pods.meshes import mesh_positions
from konductor_core.pods.parsed_annotations import Acquire, Arrive, AwaitedLatch, ParsedAnnotations
from konductor_core.values.shapes import Json

__all__ = ["Custody", "LeaseStep", "Plan", "SchedulingGateSteps", "is_sidecar"]


class Custody(Enum):
    """Who gets a pod's leases, and keeps them alive."""

    KEEPER = auto()
    """An init container acquires, and the keeper renews."""
    PARKED = auto()
    """The controller acquires with a parked request, and renews until the init container continues the leases."""
    BOUND = auto()
    """The controller acquires, and binds the leases to the pod, which has no sidecar. Nothing renews them."""


class SchedulingGateSteps(NamedTuple):
    """What a pod waits for behind the scheduling gate, in this order. A pod without such steps gets no gate."""

    conditions: tuple[Condition, ...] = ()
    waits: tuple[AwaitedLatch, ...] = ()
    acquires: tuple[Acquire, ...] = ()

    @property
    def in_redis(self) -> list[str]:
        """The objects among them that live in Redis. Without any, the pod starts while Redis is away."""
        named = [str(condition) for condition in self.conditions if is_in_redis(condition)]
        return [*named, *(target.id for target in (*self.waits, *self.acquires))]


class LeaseStep(Enum):
    """A step among the init containers that concerns the pod's leases."""

    ACQUIRE = auto()
    SERVE_API = auto()
    """The keeper starts, although the annotations acquire nothing."""
    END_INIT = auto()
    """The init containers that the leases cover have succeeded."""


class Plan(NamedTuple):
    """A pod passes its `scheduling_gate`, takes the steps of `init`, runs its app, and arrives at its `end`."""

    requested: ParsedAnnotations
    scheduling_gate: SchedulingGateSteps
    init: tuple[AwaitedLatch | Arrive | LeaseStep | Json, ...]
    """The steps of Konductor among the pod's own init containers."""
    end: tuple[Arrive, ...]
    custody: Custody | None
    """None if the annotations acquire nothing."""
    acquire_for: tuple[str, ...]
    """The value of `acquire-for` that is in effect."""
    covered: tuple[str, ...]
    """The init containers that start under the leases."""
    releases_after_init: bool
    ordinary: tuple[Json, ...]
    """The pod's own init containers, without those that `init-first` or a service mesh puts first or last."""

    @classmethod
    def of(cls, requested: ParsedAnnotations, init_containers: Sequence[Json] = (), *, is_gated: bool = False) -> Self:
        """Return the plan of a pod with these init containers of its own.

        An admitted pod that `is_gated` without conditions got the gate for its waits and acquires. An edit of its
        `wait-mode` must not let it pass, because it has no container that would wait.
        """
        scheduling_gate = SchedulingGateSteps(requested.conditions)
        if requested.is_unscheduled or (is_gated and not requested.conditions):
            scheduling_gate = SchedulingGateSteps(requested.conditions, requested.waits, requested.acquires)
        custody = _custody(requested)
        # A pod without a sidecar acquires before it is scheduled, so its leases cover all containers.
        acquire_for = ("*",) if custody is Custody.BOUND else requested.acquire_for
        first, ordinary, last = _split(init_containers, requested.init_first)
        names = [str(container.get("name")) for container in ordinary]
        named = [place for place, name in enumerate(names) if acquire_for == ("*",) or name in acquire_for]
        releases_after_init = bool(named) and set(acquire_for) <= set(names)
        start, stop = min(named, default=len(names)), named[-1] + 1 if releases_after_init else len(names)
        locked: list[LeaseStep | Json] = [*ordinary[start:stop]]
        if requested.keeper and not all(map(is_sidecar, ordinary[start:stop])):
            locked.append(LeaseStep.END_INIT)
        if custody in {Custody.KEEPER, Custody.PARKED}:
            locked.insert(0, LeaseStep.ACQUIRE)
        elif requested.api:
            locked.insert(0, LeaseStep.SERVE_API)
        waits, arrivals = _waits_and_arrivals(() if scheduling_gate.waits else requested.waits, requested)
        return cls(
            requested,
            scheduling_gate,
            init=(*first, *waits, *ordinary[:start], *locked, *ordinary[stop:], *arrivals, *last),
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
    """Tell if an init container runs for as long as its pod."""
    return bool(init_container.get("restartPolicy") == "Always")


def _custody(requested: ParsedAnnotations) -> Custody | None:
    if not requested.acquires:
        return None
    if not requested.sidecar:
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
    """Return the waits, and the later arrivals on start. A pod of a gang arrives just before it waits for the rest."""
    arrivals = {arrive.id: arrive for arrive in requested.arrives if requested.arrive_on == "start"}
    steps: list[AwaitedLatch | Arrive] = []
    for wait in waits:
        if wait.id in arrivals:
            steps.append(arrivals.pop(wait.id))
        steps.append(wait)
    return steps, [*arrivals.values()]
