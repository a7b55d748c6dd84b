"""What waiting gates cost the controller, and how soon one of them opens.

A thousand gates are in one namespace. The CPU time is measured without clients, and with a client that waits at each
gate. An *opening* lasts from a resource becoming ready until its gate's client continues.
"""

import asyncio
from time import monotonic
from typing import TYPE_CHECKING, Final

from benchmarks.figures import Line, at_most
from benchmarks.large_cluster import PATIENCE
from konductor_core.values.identity import Kind
from tests.controller.emulation import databases
from tests.controller.program import Process, process
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["measure"]

GATES: Final = 1_000
OPENED: Final = 30


async def measure(url: str, directory: Path, *, quick: bool) -> list[Line]:
    """Let each gate wait for a StatefulSet, a Service or a custom resource of its own."""
    kinds = {f"db-{number}": databases.KINDS[number % len(databases.KINDS)] for number in range(GATES)}
    seconds = 25 if quick else 50  # waiters ask every 25 s
    async with Stage(url) as stage:
        api = stage.api
        api.continues = True
        databases.install_crd(api)
        for name, kind in kinds.items():
            await databases.create(api, kind, name)
            await api.apply(Kind.GATE, name, {"conditions": [databases.condition(kind, name)]})

        def all_show(field: str) -> bool:
            return all(api.status(Kind.GATE, name).get(field) for name in kinds)

        async with process(stage, directory, "--gate-kinds", databases.LISTED) as controller:
            await eventually(lambda: all_show("checks"), "all gates are evaluated", PATIENCE)
            alone = await _cpu_percent(controller, seconds)
            waiters = {}
            async with asyncio.TaskGroup() as tasks:
                for name in kinds:
                    waiters[name] = tasks.create_task(stage.konductor.gate(name).wait(timeout="1h"))
                    await asyncio.sleep(0.025)
                await eventually(lambda: all_show("waiting"), "all waiters are shown", PATIENCE)
                awaited = await _cpu_percent(controller, seconds)
                lags = []
                for name in list(kinds)[:OPENED]:
                    await asyncio.sleep(1)
                    began = monotonic()
                    await databases.make_ready(api, kinds[name], name)
                    await waiters[name]
                    lags.append(monotonic() - began)
                for waiter in waiters.values():
                    waiter.cancel()
    return [
        Line(f"CPU for {GATES:,} waiting gates", alone, "% of a core", None, at_most(5)),
        Line("with a waiter at each", awaited, "% of a core", None, at_most(5)),
        Line(f"slowest of {OPENED} openings", max(lags), "s", None, at_most(2)),
    ]


async def _cpu_percent(controller: Process, seconds: float) -> float:
    await asyncio.sleep(10)  # for the last status patches
    before, began = controller.cpu_seconds(), monotonic()
    await asyncio.sleep(seconds)
    return 100 * (controller.cpu_seconds() - before) / (monotonic() - began)
