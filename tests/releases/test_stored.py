"""What a release has stored, in Redis and in custom resources, opens whole."""

import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from konductor_core import Kind, Konductor, WouldBlock
from konductor_core.pods.annotations import WORK
from tests.controller.emulation import pods, workloads
from tests.controller.emulation.jobs import Job
from tests.controller.program import process
from tests.controller.stage import Stage, eventually
from tests.releases.choosing import stored_by, stored_by_controller_of
from tests.releases.comparing import lost
from tests.support.servers import until
from tools.releases import releases

pytestmark = pytest.mark.extended


def handle(k, ref):
    kind, name, *key = ref.split("/")
    return getattr(k, kind)(name, key=key[0] if key else None)


def take(k, ref, **options):
    """Ask for what the lease of the release keeps from others."""
    found = handle(k, ref)
    if found.kind is Kind.SEMAPHORE:
        return found.acquire(permits=found.status().spec.permits, **options)
    return getattr(found, {Kind.RWMUTEX: "write", Kind.LEASE: "acquire"}.get(found.kind, "lock"))(**options)


@pytest.fixture
def k(server):
    with Konductor(server.url, namespace="etl", holder="new") as made:
        made.mutex("theirs").define()
        made.mutex("theirs").lock(ttl="1h")
        yield made


@pytest.fixture
def old(past, server, k):
    """Yield the running program of the release, and what it has seen."""
    command = [sys.executable, "-P", str(Path(__file__).with_name("stores.py")), server.url]
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": past}
    with subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        try:
            seen = json.loads(program.stdout.readline())
            assert seen["code"].startswith(past.split(os.pathsep)[0])
            yield program, seen
        finally:
            program.kill()


@stored_by(releases())
def test_all_kinds_are_read_as_the_release_read_them(k, old):
    then = old[1]["objects"]
    assert {ref.partition("/")[0] for ref in then} == {kind.key for kind in Kind}
    assert {f"{kind.key}/{name}" for kind, name in k.objects()} == {ref for ref in then if ref.count("/") == 1}
    now = {
        ref: {"status": each.status().to_dict(), "events": [event.to_dict() for event in each.events()]}
        for ref in then
        for each in [handle(k, ref)]
    }
    assert list(lost(then, now)) == []


@stored_by(releases())
def test_its_locks_and_counts_stay_in_force_until_they_are_ended(k, old):
    program, seen = old
    program.kill()
    program.wait()
    locks = [ref for ref in seen["tokens"] if ref != "once/held"]
    for ref in (*locks, *(seen["objects"].keys() & {"semaphore/window"})):
        with pytest.raises(WouldBlock):
            take(k, ref, timeout=0)
    with pytest.raises(WouldBlock):
        k.once("held").begin(timeout=0)

    assert not k.barrier("half").arrive("a").counted
    assert k.barrier("half").arrive("b").phase == "Open"
    k.waitgroup("w").done("a")
    k.waitgroup("w").done()
    assert k.waitgroup("w").wait(timeout=0).added == 3
    k.once("held").complete(holder="old")
    assert k.once("held").wait(timeout=0).executor == "old"
    for ref in locks:
        handle(k, ref).force_release("old")
        assert take(k, ref, timeout=0).token > seen["tokens"][ref]


def test_locks_are_shared_with_the_previous_release_and_each_side_wakes_the_other(k, old):
    program, seen = old
    locks = [ref for ref in seen["tokens"] if ref != "once/held"]
    k.barrier("half").arrive("b")
    k.waitgroup("w").done("a")
    k.waitgroup("w").done()
    k.gate("g").open()
    k.once("held").complete(holder="old")
    theirs = k.mutex("theirs").status().holders[0].token
    k.mutex("theirs").unlock()
    with ThreadPoolExecutor(len(locks)) as threads:
        granted = {ref: threads.submit(take, k, ref, timeout="1m") for ref in locks}
        until(lambda: all(handle(k, ref).status().waiting for ref in locks), "all requests are queued")
        ended = json.loads(program.communicate("\n")[0])
    assert all(lease.result().token > seen["tokens"][ref] for ref, lease in granted.items())
    assert ended.pop("mutex/theirs") > theirs
    assert ended == {"barrier/half": 2, "waitgroup/w": 3, "gate/g": 1, "once/held": "old"}


SPECS = {
    Kind.BARRIER: ({"expected": 2}, {"arrived": 1}),
    Kind.WAITGROUP: ({}, {"counter": 1}),
    Kind.GATE: ({}, {"phase": "Open"}),
    Kind.ONCE: ({}, {"phase": "Done"}),
    Kind.SEMAPHORE: ({"permits": 2}, {"inUse": 1}),
    Kind.MUTEX: ({}, {"holder": "tester"}),
    Kind.RWMUTEX: ({}, {"readers": 1}),
    Kind.LEASE: ({}, {"holder": "tester"}),
}
"""The spec of each kind, and what its status shows after `use`."""


async def use(k):
    await k.barrier("x").arrive("a")
    await k.waitgroup("x").add("a")
    await k.gate("x").open()
    await (await k.once("x").begin()).complete("version 7")
    acquires = (k.semaphore("x").acquire, k.mutex("x").lock, k.rwmutex("x").read, k.lease("x").acquire)
    return [await acquire(ttl="1h") for acquire in acquires]


@stored_by_controller_of(releases())
async def test_an_empty_redis_is_restored_from_the_statuses_of_the_release(past, any_server, tmp_path, monkeypatch):
    async with Stage(any_server.url) as stage:
        monkeypatch.setenv("PYTHONPATH", past)
        async with process(stage, tmp_path) as controller:
            await eventually(controller.is_ready, "it is ready", 60)
            for kind, (spec, _) in SPECS.items():
                await stage.api.apply(kind, "x", spec)
            await eventually(lambda: all("epoch" in stage.api.status(kind, "x") for kind in SPECS), "all are defined")
            leases = await use(stage.konductor)
            for kind, (_, shown) in SPECS.items():
                await stage.shown("x", kind, **shown)
        with any_server.client() as admin:
            admin.flushall()

        async def is_restored():
            return len(await stage.konductor.objects()) == len(SPECS)

        async with stage.controller():
            await eventually(is_restored, "all are back")
            for kind, (_, shown) in SPECS.items():
                status = (await getattr(stage.konductor, kind.key)("x").status()).to_dict()
                assert list(lost({**shown, "epoch": stage.api.status(kind, "x")["epoch"]}, status)) == [], kind
            for lease in leases:
                await lease.renew()
            assert not (await stage.konductor.barrier("x").arrive("a")).counted


@stored_by_controller_of(releases())
@pytest.mark.parametrize(
    "kind, spec",
    [(Kind.BARRIER, {"expected": 9}), (Kind.BARRIER, {"expected": 9, "cyclic": True}), (Kind.WAITGROUP, {})],
)
async def test_jobs_that_the_release_has_counted_a_moment_ago_do_not_count_again(
    past, any_server, tmp_path, monkeypatch, *, kind, spec
):
    async def run(*names, work=""):
        """Run a Job of each name to its end. Only the present webhook names the `work`."""
        for name in names:
            owner = await pods.job(stage, name, 1)
            notes = {annotation: "x"} | ({WORK: name} if work else {})
            await pods.new(stage, name + work, metadata={"annotations": notes, "ownerReferences": [owner]})
            await pods.end(stage, name + work)

    def counted():
        status = stage.api.status(kind, "x")
        return status["arrived"] if kind is Kind.BARRIER else 9 - status["counter"]

    annotation = "konductor.io/arrive-barrier" if kind is Kind.BARRIER else "konductor.io/done-waitgroup"
    async with Stage(any_server.url) as stage:
        monkeypatch.setenv("PYTHONPATH", past)
        async with process(stage, tmp_path) as old:
            # The emulator sets no such time. A release reads it for a pod that has ended before its first list.
            await stage.api.apply(kind, "x", spec, creationTimestamp="2026-01-01T00:00:00Z")
            await eventually(lambda: "epoch" in stage.api.status(kind, "x"), "it is defined", 60)
            if kind is Kind.WAITGROUP:
                await stage.konductor.waitgroup("x").add(count=9)
            await run("extract")
            await eventually(lambda: counted() == 1, "the release has counted it")
            old.process.terminate()
            await old.ended()
        async with stage.controller() as controller:
            settled = controller.pods.arrivals._settled
            await eventually(lambda: settled.get(pods.uid_of(stage, "extract")), "the pod was looked at")
            await workloads.remove_job(stage, "extract")
            await pods.delete(stage, "extract")
            await run("extract", "other", work="-again")
            for name in ("extract-again", "other-again"):
                await eventually(lambda name=name: settled.get(pods.uid_of(stage, name)), "it has arrived")
        status = await getattr(stage.konductor, kind.key)("x").status()
        assert (status.arrived if kind is Kind.BARRIER else 9 - status.counter) == 2


@pytest.mark.parametrize("kind", [Kind.BARRIER, Kind.WAITGROUP])
async def test_repeated_jobs_count_once_after_a_rollback(past, any_server, tmp_path, monkeypatch, kind):
    async def start(name):
        return await Job(stage, name, **{"arrive_barrier" if kind is Kind.BARRIER else "done_waitgroup": "x"}).create()

    async def has_counted_last():
        return any(event.name == "last" for event in await getattr(stage.konductor, kind.key)("x").events())

    async def counts(wanted):
        async def is_so():
            status = await getattr(stage.konductor, kind.key)("x").status()
            return (status.arrived if kind is Kind.BARRIER else 9 - status.counter) == wanted

        await eventually(is_so, f"{wanted} count", 60)

    async with Stage(any_server.url) as stage:
        async with stage.controller():
            spec = {"expected": 9} if kind is Kind.BARRIER else {}
            await stage.api.apply(kind, "x", spec, creationTimestamp="2026-01-01T00:00:00Z")
            await eventually(lambda: "epoch" in stage.api.status(kind, "x"), "it is defined")
            if kind is Kind.WAITGROUP:
                await stage.konductor.waitgroup("x").add(count=9)
            for name in ("done", "running"):
                await (job := await start(name)).succeed(0)
                await counts(1 + (name == "running"))
                await job.delete()
                job = await start(name)
                await counts(int(name == "running"))
                if name == "done":
                    await job.succeed(0)
                    await counts(1)
        monkeypatch.setenv("PYTHONPATH", past)
        async with process(stage, tmp_path):
            await job.succeed(0)
            await counts(2)
            await (await start("last")).succeed(0)
            await eventually(has_counted_last, "the release has looked at all pods")
            await counts(3)
