"""The controller in a large cluster: pods that do not concern it, thousands of objects at rest, and a new leader."""

import asyncio
import json
import signal
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

from benchmarks.figures import Line, at_most
from konductor_core.pods.annotations import COORDINATED_LABEL
from konductor_core.values.identity import API_VERSION, Kind
from tests.controller.emulation.api import NAMESPACES, PODS, resource_of
from tests.controller.program import process
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.controller.program import Process

__all__ = ["PATIENCE", "fill", "is_done", "measure"]

OBJECTS: Final = 5_000
MORE_OBJECTS: Final = 7_000
"""Objects that are created while no replica is active."""
IN_NAMESPACES: Final = 222
CHANGES: Final = 20_000
OWN_CHANGES: Final = 2_000
SETTLE: Final = 3.0
"""Seconds for the last changes to arrive."""
PATIENCE: Final = 900
"""Seconds until everything must be reconciled."""


async def measure(url: str, directory: Path, *, quick: bool) -> list[Line]:
    """Return the figures of one replica, then those of another one that takes over from it."""
    objects, more = (OBJECTS // 10, MORE_OBJECTS // 10) if quick else (OBJECTS, MORE_OBJECTS)
    for name in ("one", "two"):
        (directory / name).mkdir()
    async with Stage(url) as stage:
        stage.api.continues = True
        for number in range(IN_NAMESPACES):
            await stage.api.add(NAMESPACES, f"team-{number}")
        fill(stage, range(objects))
        async with process(stage, directory / "one") as one:
            await eventually(lambda: is_done(one, objects), "all objects are reconciled", PATIENCE)
            await _calm(stage)
            rest = await _rest(one, 20 if quick else 60, f"{objects:,} objects in {IN_NAMESPACES} namespaces")
            foreign = await _pod_changes(stage, one, {}, CHANGES)
            own = await _pod_changes(stage, one, {COORDINATED_LABEL: "true"}, OWN_CHANGES)
            figures = [
                Line(f"CPU for {CHANGES:,} changes of pods without Konductor", foreign, "s", None, at_most(0.2)),
                Line("CPU for one change of a pod with Konductor", own / OWN_CHANGES * 1000, "ms", None, at_most(0.5)),
                rest,
                Line(f"memory of the controller with {objects:,} objects", one.memory(), "MB"),
            ]
            fill(stage, range(objects, objects + more))
            async with process(stage, directory / "two") as two:
                await eventually(two.is_ready, "another replica stands by", PATIENCE)
                one.process.send_signal(signal.SIGTERM)
                figures += await _take_over(two, objects + more, more)
    return figures


def fill(stage: Stage, numbers: range, namespaces: int = IN_NAMESPACES) -> None:
    """Put semaphores into the API, evenly in namespaces. Watches do not announce them, but new lists have them."""
    for number in numbers:
        metadata: dict[str, Any] = {"name": f"s-{number}", "namespace": f"team-{number % namespaces}"}
        metadata |= {"uid": f"uid-{number}", "generation": 1, "resourceVersion": "1"}
        body = {"apiVersion": API_VERSION, "kind": "Semaphore", "metadata": metadata, "spec": {"permits": 3}}
        stage.api.objects[resource_of(Kind.SEMAPHORE), metadata["namespace"], metadata["name"]] = body


async def is_done(controller: Process, objects: int) -> bool:
    """Tell if a replica leads, knows all objects, and has nothing left to do."""
    code, text = await controller.get("/status")
    if code != 200:
        return False
    status = json.loads(text)
    known = status["active"] and status["objects"]["Semaphore"] >= objects
    return bool(known and status["backlog"] == 0 and status["secondsSinceSweep"] is not None)


async def _calm(stage: Stage) -> None:
    """Wait until the controller has written nothing for ten seconds: each namespace gets a Redis user and a Secret."""
    writes = -1
    while writes != len(stage.api.writes):
        writes = len(stage.api.writes)
        await asyncio.sleep(10)


async def _pod_changes(stage: Stage, controller: Process, labels: dict[str, str], count: int) -> float:
    """Change pods with these labels many times; return the CPU time of the controller in seconds."""
    before = controller.cpu_seconds()
    for number in range(count):
        name = f"pod-{number % 500}"
        metadata = {"name": name, "namespace": "team-0", "uid": name, "resourceVersion": str(number), "labels": labels}
        body = {"metadata": metadata, "spec": {"containers": [{"name": "main"}]}, "status": {"phase": "Running"}}
        await stage.api.announce(PODS, "MODIFIED", body)
        if number % 100 == 0:
            await asyncio.sleep(0)
    await asyncio.sleep(SETTLE)
    return controller.cpu_seconds() - before


async def _rest(controller: Process, seconds: float, what: str) -> Line:
    """Watch the controller while nothing happens."""
    used = controller.cpu_seconds()
    await asyncio.sleep(seconds)
    used = (controller.cpu_seconds() - used) / seconds
    return Line(f"CPU for {what} at rest", used * 100, "% of a core", None, at_most(1))


async def _take_over(controller: Process, objects: int, new: int) -> Iterator[Line]:
    """Ask for the health of a replica until it has worked through all objects."""
    began, failed = monotonic(), 0
    while not await is_done(controller, objects):
        failed += (await controller.get("/healthz"))[0] != 200
        await asyncio.sleep(0.2)
    took = monotonic() - began
    what = f"a new leader with {objects:,} objects, {new:,} of them never reconciled"
    return iter(
        (
            Line(f"{what}: until all are checked", took, "s"),
            Line(f"{what}: failed probes", failed, "", None, at_most(0)),
        )
    )
