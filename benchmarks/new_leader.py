"""How late a status is while a new leader checks all objects, with the present code and with the last release.

A replica that becomes the leader checks every resource once. It handles changed resources and finished pods first, so
statuses stay current meanwhile.
"""

import asyncio
import signal
from time import monotonic
from typing import TYPE_CHECKING, Final

from benchmarks.figures import Line, at_most
from benchmarks.large_cluster import PATIENCE, fill, is_done
from benchmarks.last_release import PRESENT
from konductor_core.values.identity import Kind
from tests.controller.emulation.api import NAMESPACES
from tests.controller.program import process
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["measure"]

OBJECTS: Final = 2_000
IN_NAMESPACES: Final = 10
BARRIERS: Final = 20
"""They change in turns, so that none is slowed down as a busy object."""
MAIN: Final = "from konductor_core.controller.main import main; main()"


async def measure(url: str, directory: Path, *, quick: bool, version: str, python: list[str]) -> list[Line]:
    """Let one replica reconcile everything, and another one take over while barriers in the same namespace change."""
    objects, program = OBJECTS // 10 if quick else OBJECTS, (*python, "-c", MAIN)
    for name in ("one", "two"):
        (directory / name).mkdir()
    async with Stage(url) as stage:
        stage.api.continues = True
        for number in range(IN_NAMESPACES):
            await stage.api.add(NAMESPACES, f"team-{number}")
        fill(stage, range(objects), IN_NAMESPACES)
        for number in range(BARRIERS):
            await stage.api.apply(Kind.BARRIER, f"b-{number}", {"expected": 1_000_000}, namespace="team-0")
        async with process(stage, directory / "one", program=program) as one:
            await eventually(lambda: is_done(one, objects), "all objects are reconciled", PATIENCE)
            async with process(stage, directory / "two", program=program) as two:
                await eventually(two.is_ready, "another replica stands by", PATIENCE)
                one.process.send_signal(signal.SIGTERM)
                await one.ended()
                began, lags = monotonic(), list[float]()
                while not lags or not await is_done(two, objects):
                    lags.append(await _lag(stage, len(lags)))
                    await asyncio.sleep(0.1)
                took = monotonic() - began
    target = at_most(1) if version == PRESENT else None
    prefix = "" if version == PRESENT else f"{version}: "
    return [
        Line(
            f"{prefix}worst lag of a status while a new leader checks {objects:,} objects",
            max(lags),
            "s",
            None,
            target,
        ),
        Line(f"{prefix}until all are checked", took, "s"),
    ]


async def _lag(stage: Stage, number: int) -> float:
    name, arrived = f"b-{number % BARRIERS}", number // BARRIERS + 1
    async with stage.namespace("team-0") as k:
        await k.barrier(name).arrive(f"arrival-{arrived}")
    began = monotonic()
    await eventually(
        lambda: stage.api.status(Kind.BARRIER, name, "team-0").get("arrived") == arrived, "it shows", PATIENCE
    )
    return monotonic() - began
