"""Over any lives of Jobs, a barrier is open exactly when enough distinct participants have succeeded."""

import asyncio
import os
import random

import pytest

from konductor_core.errors import Unavailable
from konductor_core.pods.annotations import POOL, WORK
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import JOBS, PODS
from tests.controller.emulation.jobs import Job
from tests.controller.stage import Stage, eventually
from tests.support.tiers import extended

SHAPES = {"single": (1, False), "shards": (3, True), "pool": (2, False)}
TOTAL = 6
ACTS = ["succeed"] * 4 + ["crash", "evict", "counted", "suspend", "fail", "delete", "repeat", "repeat", "outage"]


class Night:
    """The Jobs of one barrier and one wait group, the work that is `done` and not begun again, and all done `ever`."""

    def __init__(self, stage, controller, dice):
        self.stage, self.controller, self.dice = stage, controller, dice
        self.jobs, self.done, self.ever, self.is_down = {}, set(), set(), False
        self._run, controller.store.run = controller.store.run, self._unless_down

    async def _unless_down(self, flow):
        if self.is_down:
            raise Unavailable("Redis is away")
        return await self._run(flow)

    async def act(self, name, act):
        job = self.jobs.get(name)
        if act == "outage":
            self.is_down = not self.is_down
        elif job is None or job.ended or act in {"delete", "repeat"}:
            if job:
                await self.jobs.pop(name).delete()
            if act != "delete":
                size, indexed = SHAPES[name]
                self.done = {work for work in self.done if work[0] != name}
                self.jobs[name] = await Job(
                    self.stage, name, size, indexed=indexed, arrive_barrier="b", done_waitgroup="g"
                ).create()
        elif act in {"suspend", "fail"}:
            await getattr(job, act)()
        else:
            await job.fill()
            slot = self.dice.choice(sorted(job.running))
            await (job.evict(slot, counted=True) if act == "counted" else getattr(job, act)(slot))
            self.done |= {(name, each) for each in (job.done if job.indexed else range(len(job.done)))}
            self.ever |= self.done

    async def counts(self):
        """Return the barrier's status and the members that are done. Neither may ever be ahead of the work."""
        barrier = await self.stage.konductor.barrier("b").status()
        finished = TOTAL - (await self.stage.konductor.waitgroup("g").status()).counter
        assert max(barrier.arrived, finished) <= len(self.ever)
        return barrier, finished

    def is_quiet(self):
        objects, attempt_cache = self.stage.api.objects.items(), self.controller.pods.attempt_cache
        living = {each.raw["metadata"]["uid"] for key, each in objects if key[0] in (JOBS, PODS) and not each.deleted}
        known = {
            each.uid for each in (*attempt_cache.pods.items.values(), *attempt_cache.jobs.values()) if not each.gone
        }
        return living == known and not self.controller.pods.arrivals._unreported

    async def is_exact(self):
        is_quiet = self.is_quiet()
        barrier, finished = await self.counts()
        is_barrier_exact = barrier.phase == "Open" or barrier.arrived == len(self.done)
        return is_quiet and is_barrier_exact and finished in {TOTAL, len(self.done)}


@pytest.mark.parametrize("seed", [0, *map(extended, range(1, int(os.environ.get("KONDUCTOR_NIGHTS", "8"))))])
async def test_a_barrier_is_open_exactly_when_enough_distinct_participants_have_succeeded(
    any_server, seed, monkeypatch
):
    monkeypatch.setattr("konductor_core.controller.pods.arrivals.counting.LIST_SPACING_S", 0.05)
    monkeypatch.setattr("konductor_core.rules.arrivals.outcomes.REPLACEMENT_MS", 0)
    # Each change during a played outage doubles the back-off, which can reach the whole time that a test waits.
    monkeypatch.setattr("konductor_core.controller.work_queue.MAX_RETRY_SECONDS", 0.5)
    dice = random.Random(seed)
    quorum = dice.randint(3, TOTAL)
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(Kind.BARRIER, "b", {"expected": TOTAL, "quorum": quorum})
        await stage.konductor.waitgroup("g").define()
        await stage.konductor.waitgroup("g").add(count=TOTAL)
        await stage.shown("b", phase="Waiting")
        night = Night(stage, controller, dice)
        await night.act("single", "repeat")
        await eventually(night.is_exact, "the controller watches Jobs")
        for _ in range(5):
            for _ in range(8):
                await night.act(dice.choice(sorted(SHAPES)), dice.choice(ACTS))
                await night.counts()
            night.is_down = False
            await eventually(night.is_exact, f"exactly {sorted(night.done)} count")
            is_open = (await night.counts())[0].phase == "Open"
            assert len(night.ever) >= quorum if is_open else len(night.done) < quorum


@pytest.mark.parametrize("name", ["single", extended("pool")])
async def test_an_arrival_that_is_written_after_its_job_was_created_again_is_withdrawn(any_server, monkeypatch, name):
    async def arrive_late(flow):
        if flow.__name__ == "arrive_once":
            is_arriving.set()
            await is_repeated.wait()
        return await run(flow)

    async def has_second_passed():
        return await controller.store.now_ms() > repeated_ms + 1_000

    async def is_withdrawn():
        return "withdrawn" in [event.type for event in await barrier.events()] and not (await barrier.status()).arrived

    is_arriving, is_repeated = asyncio.Event(), asyncio.Event()
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        barrier, run, (size, _) = stage.konductor.barrier("b"), controller.store.run, SHAPES[name]
        monkeypatch.setattr(controller.store, "run", arrive_late)
        await stage.api.apply(Kind.BARRIER, "b", {"expected": TOTAL})
        await stage.shown("b", phase="Waiting")
        first = await Job(stage, name, size, arrive_barrier="b").create()
        for slot in range(size):
            await first.succeed(slot)
        await is_arriving.wait()
        await first.delete()
        await Job(stage, name, size, arrive_barrier="b").create()
        repeated_ms = await controller.store.now_ms()
        await eventually(has_second_passed, "the arrival is later than the second of the Job's creation")
        is_repeated.set()
        await eventually(is_withdrawn, "the work is being done again")


async def test_work_of_a_pool_that_has_ended_after_a_new_jobs_creation_is_not_withdrawn(any_server):
    async def create(name, seconds_ago):
        created = {"creationTimestamp": rfc3339(now_ms - seconds_ago * 1_000)}
        annotations = {"konductor.io/arrive-barrier": "b"}
        owner = await pods.job(stage, name, 2, created, template={"metadata": {"annotations": annotations}})
        metadata = {**created, "annotations": {**annotations, WORK: "w", POOL: "true"}, "ownerReferences": [owner]}
        for number in range(2):
            await pods.new(stage, f"{name}-{number}", metadata=metadata)
        await eventually(night.is_quiet, f"job/{name} is reported")

    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(Kind.BARRIER, "b", {"expected": TOTAL})
        await stage.shown("b", phase="Waiting")
        night, now_ms = Night(stage, controller, None), await controller.store.now_ms()
        await create("old", 60)
        for number, seconds_ago in enumerate((10, 50)):
            await pods.end(stage, f"old-{number}", finished=rfc3339(now_ms - seconds_ago * 1_000))
            await stage.shown("b", arrived=number + 1)
        await create("new", 30)
        assert (await stage.konductor.barrier("b").status()).arrived >= 1
