"""Plays a story in virtual time, without a fault or with one at a chosen call."""

import asyncio
from contextlib import suppress
from typing import NamedTuple

import pytest

from konductor_core.errors import Unavailable
from konductor_core.kube_client import ApiUnavailable
from tests.controller.wiring.fault_sweep import stories
from tests.controller.wiring.fault_sweep.cluster import Cluster
from tests.controller.wiring.fault_sweep.replicas import OUTAGE_SECONDS, Call, Fault, Replicas
from tests.controller.wiring.world import World
from tests.support.clocks import SkippingLoop

VARIANTS = [(story, is_keyed) for is_keyed in (False, True) for story in stories.STORIES]
MAX_SECONDS = 1_500
MAX_DELAY_SECONDS = 70
"""By how much a fault may delay the end, besides an outage. A step that only a periodic check repeats takes longer."""
AFTERMATH_SECONDS = 40
"""How long a play goes on after its end, in case the controller stops a healthy pod late."""


class Play(NamedTuple):
    problems: list[str]
    seconds: float
    calls: list[Call]
    """The calls until all pods had ended."""


def play(story, caplog, fault, call=None, *, is_keyed):
    async def tell():
        replicas = Replicas(world, monkeypatch, fault, call)
        cluster = Cluster(world, replicas.api_changed, is_keyed=is_keyed)
        problems = ["the story has not ended"]
        with suppress(TimeoutError):
            async with asyncio.timeout(MAX_SECONDS):
                await story(cluster)
                problems = []
                while cluster.problems():  # noqa: ASYNC110 - in virtual time
                    await asyncio.sleep(5)
        seconds, calls = world.now, replicas.calls.copy()
        await asyncio.sleep(AFTERMATH_SECONDS)
        if call and not replicas.has_met_fault:
            problems.append("the call was not made")
        problems += [repr(task) for task in replicas.ended_tasks()]
        problems += [repr(task.exception()) for task in cluster.tasks if task.done() and task.exception()]
        return Play(problems + cluster.problems() + tracebacks(caplog), seconds, calls)

    caplog.clear()
    with pytest.MonkeyPatch.context() as monkeypatch:
        world = World(monkeypatch, caplog)
        with world.redis, world.k, asyncio.Runner(loop_factory=SkippingLoop) as runner:
            return runner.run(tell())


def tracebacks(caplog):
    """Return the logged exceptions that may be bugs. An outage and a work queue's timeout are none."""
    errors = [record.exc_info[1] for record in caplog.records if record.exc_info]
    return [repr(error) for error in errors if not isinstance(error, TimeoutError | Unavailable | ApiUnavailable)]


def sweep(story, caplog, fault, choose, *, is_keyed):
    """Play a story for each call that `choose` returns, and fail for those after which it ends otherwise, or late."""
    usual = play(story, caplog, fault, is_keyed=is_keyed)
    assert usual.problems == []
    calls = choose(usual.calls)
    assert calls
    failures = [failure for call in calls for failure in disturb(story, caplog, usual, fault, call, is_keyed=is_keyed)]
    assert not failures, "\n".join(failures)


def disturb(story, caplog, usual, fault, call, *, is_keyed):
    """Play a story with a fault at one call. Return a sentence in a list if it ends otherwise than `usual`, or late."""
    disturbed = play(story, caplog, fault, call, is_keyed=is_keyed)
    caplog.clear()  # the log of the last play would only mislead
    latest = usual.seconds + MAX_DELAY_SECONDS + OUTAGE_SECONDS * (fault is Fault.OUTAGE)
    if disturbed.problems or disturbed.seconds > latest:
        return [f"{fault.name} at {call}: {disturbed.problems} after {disturbed.seconds:.0f} s"]
    return []


def name_of(story, is_keyed):
    return f"{story.__name__}-{'keyed' if is_keyed else 'plain'}"
