"""The active controller next to many pods: those that do not concern it, and its own as they come and go."""

import asyncio
from time import monotonic, time
from typing import TYPE_CHECKING, Final

from benchmarks.control_plane import concurrently
from benchmarks.figures import Line, at_most, line
from konductor_core import AsyncKonductor
from konductor_core.flows.acquisition import permits
from konductor_core.flows.protocol import objects
from konductor_core.pods.annotations import COORDINATED_LABEL
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.process import Owner
from tests.controller.stage import eventually

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from benchmarks.control_plane import ControlPlane
    from tests.controller.program import Process

__all__ = ["foreign", "own"]

FOREIGN: Final = 20_000
CHANGES_PER_SECOND: Final = 200
LIST_AFTER: Final = 75.0
"""Seconds from the start of the controller until it has listed all pods once more."""
OWN_PER_MINUTE: Final = 2_000
OTHERS: Final = tuple(f"other-{number}" for number in range(10))
TEAMS: Final = tuple(f"team-{number}" for number in range(10))
"""The namespaces of the pods without Konductor, and of those with it."""
LIFE: Final = 2.0
"""Seconds for which each of the controller's pods runs."""
TTL_MS: Final = 600_000
"""The TTL of their leases: much longer than a run, so that only the controller ends them."""


async def foreign(plane: ControlPlane, controller: Process, *, quick: bool) -> list[Line]:
    """Create pods without Konductor and change them; measure CPU and memory of the controller.

    It lists all pods when it starts, and one and ten minutes later. The benchmark waits for the second of these lists.
    """
    count, seconds = (FOREIGN // 10, 10) if quick else (FOREIGN, 30)
    listed = monotonic() + LIST_AFTER
    async with plane.namespaces(*OTHERS):
        memory = controller.memory()
        await concurrently(count, lambda number: plane.create_pod(OTHERS[number % 10], f"foreign-{number}"))
        await asyncio.sleep(listed - monotonic())
        at_rest = await _share(controller, asyncio.sleep(seconds))
        busy = await _share(controller, _change(plane, seconds))
        more = controller.memory() - memory
    return [
        Line(f"{count:,} pods without Konductor: CPU of the controller", at_rest, "% of a core", None, at_most(1)),
        Line(f"… with {CHANGES_PER_SECOND} changes of them a second", busy, "% of a core", None, at_most(1)),
        Line("… memory that the controller needs for them", more, "MB", None, at_most(1)),
    ]


async def _share(controller: Process, work: Awaitable[None]) -> float:
    """Await some work, and return the CPU that the controller used meanwhile, in % of a core."""
    before, began = controller.cpu_seconds(), monotonic()
    await work
    return (controller.cpu_seconds() - before) / (monotonic() - began) * 100


async def _change(plane: ControlPlane, seconds: int) -> None:
    """Change the statuses of foreign pods at a steady rate."""

    async def change(number: int) -> None:
        await asyncio.sleep(began + number / CHANGES_PER_SECOND - monotonic())
        condition = {"type": "Ready", "status": "False", "message": f"change {number}"}
        await plane.change_pod(OTHERS[number % 10], f"foreign-{number % 1_000}", conditions=[condition])

    began = monotonic()
    await concurrently(seconds * CHANGES_PER_SECOND, change)


class _Team:
    """A namespace whose pods acquire a permit, end without a release, and arrive by the controller."""

    def __init__(self, plane: ControlPlane, konductor: AsyncKonductor, name: str, pods: int) -> None:
        self._plane = plane
        self._konductor = konductor
        self._name = name
        self._pods = pods
        self._ended_ms: dict[str, float] = {}
        self.shown = 0.0
        """Seconds from the end of the last pod until the resource showed the barrier open."""

    async def prepare(self) -> None:
        """Create the barrier and the semaphore."""
        await self._plane.api.create(ObjectRef(Kind.BARRIER, self._name, "batch"), {"spec": {"expected": self._pods}})
        await self._plane.api.create(ObjectRef(Kind.SEMAPHORE, self._name, "pool"), {"spec": {"permits": 1_000}})
        await eventually(lambda: self._has(Kind.SEMAPHORE, "pool", "available", 1_000), "it is defined", 60)

    async def run_pod(self, name: str) -> None:
        """Be scheduler, kubelet and process of a pod."""
        annotations = {"konductor.io/arrive-barrier": "batch", "konductor.io/acquire-semaphore": "pool"}
        labels = {COORDINATED_LABEL: "true"}
        uid = await self._plane.create_pod(self._name, name, labels=labels, annotations=annotations)
        pool = ObjectKeys(self._name, Kind.SEMAPHORE, "pool")
        request = permits.AcquireRequest((pool,), (1,), name, ttl_ms=TTL_MS, owner=Owner(name, uid, ""))
        await self._konductor.driver.run(permits.acquire(request, 0))
        await self._plane.change_pod(self._name, name, phase="Running")
        await asyncio.sleep(LIFE)
        self._ended_ms[name] = time() * 1000
        await self._plane.change_pod(self._name, name, phase="Succeeded")

    async def finish(self) -> None:
        """Wait until the resource shows that all have arrived."""
        await eventually(lambda: self._has(Kind.BARRIER, "batch", "phase", "Open"), "the barrier is shown as open", 120)
        self.shown = time() - max(self._ended_ms.values()) / 1000

    async def delays(self, kind: Kind, name: str, event: str) -> list[float]:
        """Return the ms from the end of each pod until Redis recorded this event of it, as far as the history goes."""
        history = objects.events(ObjectKeys(self._name, kind, name), 10_000, None)
        events = await self._konductor.driver.run(history)
        found = [(each.name or each.holder or "", each.at_ms) for each in events if each.type == event]
        return [at_ms - self._ended_ms[pod] for pod, at_ms in found if pod in self._ended_ms]

    async def _has(self, kind: Kind, name: str, field: str, value: object) -> bool:
        body = await self._plane.api.get(ObjectRef(kind, self._name, name)) or {}
        return bool(body.get("status", {}).get(field) == value)


async def own(plane: ControlPlane, controller: Process, redis_url: str, *, quick: bool) -> list[Line]:
    """Run pods with annotations at a steady rate; measure how late the controller is for them."""
    count = OWN_PER_MINUTE // 4 if quick else OWN_PER_MINUTE
    async with AsyncKonductor(redis_url) as konductor, plane.namespaces(*TEAMS):
        teams = [_Team(plane, konductor, name, count // len(TEAMS)) for name in TEAMS]
        for team in teams:
            await team.prepare()
        used, began = controller.cpu_seconds(), monotonic()
        async with asyncio.TaskGroup() as running:
            for number in range(count):
                await asyncio.sleep(began + number * 60 / OWN_PER_MINUTE - monotonic())
                running.create_task(teams[number % len(teams)].run_pod(f"own-{number}"))
        for team in teams:
            await team.finish()
        took, used = monotonic() - began, controller.cpu_seconds() - used
        arrivals = [ms for team in teams for ms in await team.delays(Kind.BARRIER, "batch", "arrived")]
        releases = [ms for team in teams for ms in await team.delays(Kind.SEMAPHORE, "pool", "reclaimed")]
    what = f"{OWN_PER_MINUTE:,} pods with Konductor a minute"
    return [
        line(f"{what}: from the end of a pod to its arrival", arrivals, "ms", at_most(250)),
        line("… from the end of a pod to the release of its lease", releases, "ms", at_most(1_000)),
        line("… from the last end until a barrier is shown as open", [team.shown for team in teams], "s", at_most(2)),
        Line("… CPU of the controller", used / took * 100, "% of a core"),
        Line("… CPU of the controller for each pod", used / count * 1000, "ms"),
    ]
