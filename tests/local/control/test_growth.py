"""The work of a local run for one pod does not grow with the number of pods. The pods have no processes."""

import asyncio
import time
from unittest.mock import AsyncMock, Mock

import pytest
import yaml

from koncli.local.containers.process import Exit
from koncli.local.control import arrivals, conditions, leases, pacing
from koncli.local.control.conditions import LocalWaitForTracker
from koncli.local.control.gates import GateLoop
from koncli.local.control.leases import LeaseReleaser
from koncli.local.pipeline import LocalCluster
from koncli.local.pods.pod import FAILED, SUCCEEDED
from konductor_core import AsyncKonductor, Konductor
from konductor_core.flows.maintenance import dirty_set
from konductor_core.values.process import Owner
from tests.local.control.annotated import annotated
from tests.local.manifests.reading import read
from tests.local.running import job, konductor
from tests.support.servers import PATIENCE, eventually


@pytest.fixture
def k(any_server):
    """A client that the test must enter."""
    return AsyncKonductor(any_server.url, namespace="default")


def spy(monkeypatch, module, name):
    function = Mock(wraps=getattr(module, name))
    monkeypatch.setattr(module, name, function)
    return function


def end(pod, code=0):
    pod.started, pod.ended = pod.started or time.monotonic(), time.monotonic()
    pod.containers["main"].exit = Exit(code)
    pod.phase = FAILED if code else SUCCEEDED


def cluster_of(folder, manifests, run_pod, events=None, report=None):
    documents = read(folder, yaml.safe_dump_all(manifests))
    return LocalCluster(documents, {"default": Mock()}, events or Mock(), run_pod, report or AsyncMock())


@pytest.mark.parametrize("count", [5, 20])
async def test_a_pod_of_a_chain_is_judged_only_when_its_job_changes(k, tmp_path, monkeypatch, count):
    async def run_pod(pod):
        await pod.until_conditions_judged()
        await pod.conditions_met.wait()
        end(pod)

    judgements, events = spy(monkeypatch, conditions, "unmet_conditions"), Mock()
    chain = [annotated(job(f"j{n}", "true"), wait_for=f"job/j{n - 1}") for n in range(1, count)]
    cluster = cluster_of(tmp_path, [job("j0", "true"), *chain], run_pod, events)
    loop = GateLoop(k, cluster, (), LocalWaitForTracker(k, cluster, Mock()))
    events.changed.side_effect = loop.wake
    async with k:
        judging = asyncio.create_task(loop.run())
        await asyncio.wait_for(cluster.run(), PATIENCE)
        judging.cancel()
    assert judgements.call_count <= 5 * count


async def fan_in(k, folder, count, run_pod):
    """Return a cluster whose Jobs all arrive at barrier/b, and its `LocalArrivals`."""
    await k.barrier("b").define(count)
    jobs = [annotated(job(f"j{n}", "true"), arrive_barrier="b") for n in range(count)]
    for manifest in jobs:
        manifest["spec"]["backoffLimit"] = 0
    reporter = arrivals.LocalArrivals(k, Mock(prefix=lambda _: ""), Mock(), lambda: False)

    async def run_and_report(pod):
        await reporter.report([pod])
        await run_pod(pod)
        await reporter.report([pod])

    cluster = cluster_of(
        folder, [konductor("Barrier", "b", expected=count), *jobs], run_and_report, None, reporter.report
    )
    reporter.jobs = {each.spec.uid: each for each in cluster.jobs}
    return cluster, reporter


@pytest.mark.parametrize("count", [40, 160])
async def test_many_jobs_open_a_barrier_with_a_bounded_number_of_rosters(k, tmp_path, monkeypatch, count):
    rosters = spy(monkeypatch, arrivals, "roster")
    async with k:
        cluster, _ = await fan_in(k, tmp_path, count, AsyncMock(side_effect=end))
        await cluster.run()
        assert (await k.barrier("b").status()).phase == "Open"
    assert rosters.call_count < 140


@pytest.mark.parametrize("code,pause_s", [(0, 0.001), (1, 3600)], ids=["success", "failure"])
async def test_a_success_among_many_is_sent_after_the_pause_and_a_failure_at_once(
    k, tmp_path, monkeypatch, code, pause_s
):
    monkeypatch.setattr(pacing, "_PAUSE_PER_ITEM_S", pause_s)
    monkeypatch.setattr(arrivals, "_BATCHES", 1)
    started, finish = [], asyncio.Event()

    async def run_pod(pod):
        started.append(pod)
        if len(started) < 40:
            await finish.wait()
        end(pod, code)

    async with k:
        cluster, reporter = await fan_in(k, tmp_path, 40, run_pod)
        sending, running = asyncio.create_task(reporter.run()), asyncio.create_task(cluster.run())
        with Konductor(k.settings.redis_url, namespace="default") as client:
            status = client.barrier("b").status
            await eventually(lambda: status().failures if code else status().arrivals, "the pod's end is reported")
        finish.set()
        await running
        await cluster.stop("the test is over")
        sending.cancel()


@pytest.mark.parametrize("count", [5, 40])
def test_the_end_of_a_pod_reads_only_the_locks_that_changed_or_that_it_holds(any_server, monkeypatch, count):
    monkeypatch.setattr(leases, "_LISTING_INTERVAL_S", 3600)
    with Konductor(any_server.url, namespace="default") as client:

        def lock(name, uid):
            client.mutex(name).define()
            client.as_pod(owner=Owner(uid, uid, "node")).mutex(name).lock(holder=uid, ttl="1h", timeout=0)

        for n in range(count):
            lock(f"m{n}", f"pod{n}")
        releaser = LeaseReleaser(client, ["default"], owns_server=True)
        # A change in the millisecond of a look stays in the dirty set.
        changed_ms = client.driver.run(dirty_set.now_ms("default"))
        while client.driver.run(dirty_set.now_ms("default")) == changed_ms:
            pass
        assert releaser.release("other") == []
        lock("late", "pod1")
        reads = spy(monkeypatch, leases, "read_permits")
        assert [ref.name for ref, _ in releaser.release("pod1")] == ["late", "m1"]
        assert reads.call_count == 2
