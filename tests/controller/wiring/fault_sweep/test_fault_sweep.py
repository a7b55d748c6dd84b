"""Whichever call of the controller to the API or to Redis meets a fault, all pods end as they do without it.

Each story is played once to list its calls, and then again for each call. `make test-sweep` takes all calls, and
`make test` a seeded sample.
"""

import asyncio
import itertools
import os
import random
import re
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

IS_COMPLETE = os.environ.get("KONDUCTOR_SWEEP") == "all"
SEED = 1
SAMPLE_SIZE = 3
MAX_SECONDS = 1_500
MAX_DELAY_SECONDS = 70
"""By how much a fault may delay the end, besides an outage. A step that only a periodic check repeats takes longer."""
AFTERMATH_SECONDS = 40
"""How long a play goes on after its end, in case the controller stops a healthy pod late."""

pytestmark = [pytest.mark.usefixtures("_no_pod"), *([pytest.mark.timeout(3600)] if IS_COMPLETE else [])]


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
    latest = usual.seconds + MAX_DELAY_SECONDS + OUTAGE_SECONDS * (fault is Fault.OUTAGE)
    failures = []
    for call in calls:
        disturbed = play(story, caplog, fault, call, is_keyed=is_keyed)
        if disturbed.problems or disturbed.seconds > latest:
            failures.append(f"{call}: {disturbed.problems} after {disturbed.seconds:.0f} s")
    caplog.clear()  # the log of the last play would only mislead
    assert not failures, "\n".join(failures)


def cases():
    """Return each story, with and without keys, with all faults; for the sample, with the faults in turn."""
    variants = [(story, is_keyed) for is_keyed in (False, True) for story in stories.STORIES]
    pairs = itertools.product(variants, Fault) if IS_COMPLETE else zip(variants, itertools.cycle(Fault))
    return [
        pytest.param(story, is_keyed, fault, id=f"{story.__name__}-{'keyed' if is_keyed else 'plain'}-{fault.name}")
        for (story, is_keyed), fault in pairs
    ]


@pytest.mark.parametrize("story, is_keyed, fault", cases())
def test_all_pods_end_as_they_do_without_the_fault(story, is_keyed, fault, caplog):
    def choose(calls):
        return calls if IS_COMPLETE else random.Random(SEED).sample(calls, SAMPLE_SIZE)

    sweep(story, caplog, fault, choose, is_keyed=is_keyed)


@pytest.mark.parametrize(
    "story, fault, site",
    [
        (stories.long_queue, Fault.OUTAGE, r"create Event .*parked_requests"),
        (stories.pods_that_cannot_start, Fault.FAILURE, r"permit_cancel < parked_requests\S*_start_timeouts"),
        (stories.data_loss, Fault.LOST_REPLY, r"(\w+_import|SET|SADD) < restore"),
    ],
)
def test_a_step_of_several_calls_is_finished_whichever_of_them_meets_the_fault(story, fault, site, caplog):
    sweep(story, caplog, fault, lambda calls: [call for call in calls if re.match(site, call.site)], is_keyed=False)
