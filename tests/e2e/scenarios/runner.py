"""Plays scenarios side by side. Those with an outage come in waves, and the installation has it once for each wave."""

import asyncio
import secrets
import tempfile
import traceback
from concurrent.futures import ThreadPoolExecutor
from math import ceil
from pathlib import Path
from typing import TYPE_CHECKING, Final

from tests.e2e.api import connect
from tests.e2e.scenarios import safety
from tests.e2e.scenarios.director import Director
from tests.e2e.scenarios.metrics import Metrics
from tests.e2e.scenarios.recorder import recording
from tests.e2e.scenarios.rest import Pace
from tests.e2e.scenarios.stage import Cluster, Stage
from tests.e2e.scenarios.table import TABLE
from tests.e2e.scenarios.timeline import Finding
from tests.e2e.scenarios.tunnel import forwarding
from tests.e2e.scenarios.verdicts import Verdict

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from tests.e2e.scenarios.scenario import Scenario

AT_ONCE: Final = 24
"""A scenario has up to five pods at a time, mostly three, and a node takes 110."""
LONGEST: Final = 1200
"""Seconds after which a scenario that keeps changing has failed."""


class Wave:
    """Its outage waits until each member is ready for it or has ended, and all earlier scenarios have ended."""

    def __init__(self, members: dict[int, Scenario]) -> None:
        self.members = members
        self.outage = next(iter(members.values())).traits.outage
        self.ready = {number: asyncio.Event() for number in members}
        self.recovered = asyncio.Event()

    async def join(self, number: int) -> None:
        self.ready[number].set()
        await self.recovered.wait()


def waves(scenarios: Sequence[Scenario], size: int) -> Iterator[Wave]:
    """Scenarios without an outage come last: they fill the machine while the last wave ends."""
    for outage in reversed(TABLE["outage"]):
        members = [(number, scenario) for number, scenario in enumerate(scenarios, 1) if scenario["outage"] == outage]
        count = ceil(len(members) / size)
        for offset in range(count):
            yield Wave(dict(members[offset::count]))


def play(scenarios: Sequence[Scenario], tell: Callable[[Verdict], None], at_once: int = AT_ONCE) -> list[Verdict]:
    """Return the verdicts in the order of the scenarios. `tell` gets each one as soon as it is known."""
    with tempfile.TemporaryDirectory() as folder:
        verdicts = asyncio.run(_play(scenarios, tell, at_once, Path(folder)))
    return sorted(verdicts, key=lambda verdict: verdict.number)


async def _play(scenarios: Sequence[Scenario], tell: Callable, at_once: int, folder: Path) -> list[Verdict]:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(at_once + 1))
    prefix, places, playing = f"scenario-{secrets.token_hex(2)}", asyncio.Semaphore(at_once), []
    async with (
        connect(folder) as session,
        forwarding() as port,
        recording(prefix) as recorder,
        asyncio.TaskGroup() as tasks,
    ):
        metrics, pace = Metrics(session), Pace()

        async def play_one(wave: Wave, number: int) -> Verdict:
            stage = Stage(wave.members[number], f"{prefix}-{number}", Cluster(session, recorder, port, folder))
            pace.stages.add(stage)
            verdict = await _judge(number, stage, Director(stage, metrics, pace, lambda: wave.join(number)))
            pace.stages.remove(stage)
            wave.ready[number].set()
            places.release()
            tell(verdict)
            return verdict

        for wave in waves(scenarios, at_once):
            earlier = list(playing)
            for number in wave.members:
                await places.acquire()
                await pace.turn()
                playing.append(tasks.create_task(play_one(wave, number)))
            if wave.outage:
                await asyncio.gather(*earlier, *(ready.wait() for ready in wave.ready.values()))
                await wave.outage(metrics)
                wave.recovered.set()
    return [task.result() for task in playing]


async def _judge(number: int, stage: Stage, director: Director) -> Verdict:
    try:
        async with stage.set_up(), asyncio.timeout(LONGEST):
            await director.play()
    except Exception as error:  # the other scenarios go on, and the report has the traceback
        if asyncio.current_task().cancelling() and not isinstance(error, ExceptionGroup):
            raise asyncio.CancelledError from error  # Ctrl-C has ended kubectl's proxy too
        stage.timeline.add(traceback.format_exc())
        stage.timeline.add(Finding(4, "aborted", "the scenario could not be played; its timeline ends with the error"))
    findings = list(dict.fromkeys(safety.judge(stage.scenario, stage.timeline.facts) + stage.timeline.of(Finding)))
    return Verdict(number, stage.scenario, findings, stage.timeline, stage.applied, director.has_missed_event)
