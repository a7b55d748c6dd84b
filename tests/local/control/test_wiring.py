"""A local run stops, releases and deletes at keys, and more than one thing. The pods have no processes."""

import asyncio
import json
from contextlib import asynccontextmanager
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
import yaml

from koncli.local.containers.process import Exit
from koncli.local.control import holds
from koncli.local.control.controller import LocalController
from koncli.local.control.objects import RunObjects
from koncli.local.pods.pod import Pod
from koncli.local.pods.values import Identity
from konductor_core import AsyncKonductor, Konductor
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.local.control.annotated import annotated
from tests.local.manifests.reading import read
from tests.local.running import job, konductor
from tests.support.servers import eventually


@pytest.fixture
def k(any_server, monkeypatch):
    monkeypatch.setattr(holds, "_INTERVAL_S", 0.01)
    with Konductor(any_server.url, namespace="default") as client:
        yield client


def pod_of(folder, name, **annotations):
    spec = read(folder, json.dumps(annotated(job(name, "true"), **annotations))).jobs[0].pod
    return Pod(Identity(name, "default", f"uid-{name}", "node"), spec, Mock(), Mock())


def lock(k, pod, key, *, name="m", hold=None):
    client = k.as_pod(is_hold=bool(hold), owner=Owner(pod, f"uid-{pod}", "node"))
    return client.mutex(name, key=key).lock(holder=hold or pod, ttl="1h", timeout=0)


def queue_rival(k, key):
    keys = ObjectKeys("default", Kind.MUTEX, "m", key)
    k.driver.call(AcquireRequest((keys,), (1,), "rival", owner=Owner()).call("wait"))


def held_keys(k, name="m"):
    return sorted(status.key for status in k.mutex(name).keys().statuses if status.holders)


@asynccontextmanager
async def hold_loop(k, pods):
    async with AsyncKonductor(k.settings.redis_url, namespace="default") as client:
        loop = holds.HoldLoop(client, SimpleNamespace(pods=pods, jobs=[]), Mock(), may_stop=True)
        running = asyncio.create_task(loop.run())
        try:
            yield
        finally:
            while not running.done():
                running.cancel()
                await asyncio.wait({running}, timeout=0.1)


async def test_replace_deletes_each_pod_that_is_superseded_at_any_of_its_keys(k, tmp_path):
    k.mutex("m").define(keyed=True, on_conflict="Replace")
    # No rival wants the shared key, which the loop reads before the key of the last pod.
    pods = [pod_of(tmp_path, name, acquire_mutex=f"m/shared, m/{name}") for name in "abc"]
    for pod in pods:
        lock(k, pod.name, "shared", hold="barrier/b")
        lock(k, pod.name, pod.name)
    for key in "ac":
        queue_rival(k, key)
    async with hold_loop(k, pods):
        await eventually(lambda: pods[-1].evicted, "the last pod is deleted")
    assert [pod.stop_mark for pod in pods] == ["Superseded", "", "Superseded"]


async def test_the_hold_of_each_run_ends_with_its_own_barrier(k, tmp_path):
    k.mutex("m").define(keyed=True)
    k.barrier("b").define(1, timeout="1h", keyed=True)
    pods = [pod_of(tmp_path, run, acquire_mutex=f"m/{run}", hold_until="barrier/b", run=run) for run in "abc"]
    for run in "abc":
        lock(k, run, run, hold=f"barrier/b/{run}").release()
    for run in "ac":
        k.barrier("b", key=run).arrive("test")
    async with hold_loop(k, pods):
        await eventually(lambda: held_keys(k) == ["b"], "two holds have ended")


async def test_a_run_can_end_during_the_look_that_ends_a_hold(k, tmp_path):
    k.mutex("m").define(keyed=True)
    k.barrier("b").define(1, timeout="1h")
    pods = [pod_of(tmp_path, "a", acquire_mutex="m/k", hold_until="barrier/b")]
    lock(k, "a", "k", hold="barrier/b").release()
    k.barrier("b").arrive("test")
    async with AsyncKonductor(k.settings.redis_url, namespace="default") as client:
        loop = holds.HoldLoop(client, SimpleNamespace(pods=pods, jobs=[]), Mock(), may_stop=True)
        await asyncio.gather(loop.tend(), loop.tend(is_over=True))
    assert held_keys(k) == []


async def test_the_pods_of_a_hold_that_cannot_start_give_way_together(k, tmp_path):
    k.mutex("m").define(keyed=True)
    k.barrier("b").define(1, timeout="1h")
    hold = {"acquire_mutex": "m/k", "hold_until": "barrier/b"}
    pods = [pod_of(tmp_path, "a", start_timeout="1s", **hold), pod_of(tmp_path, "b", start_timeout="1h", **hold)]
    for pod in pods:
        pod.containers["main"].phase, pod.containers["main"].exit = "backoff", Exit(128, error="no such program")
        lock(k, pod.name, "k", hold="barrier/b")
    queue_rival(k, "k")
    async with hold_loop(k, pods):
        await eventually(lambda: all(pod.evicted for pod in pods), "both pods are deleted")


async def test_an_ended_pod_loses_all_its_keys_and_the_run_deletes_only_the_objects_that_it_created(k, tmp_path):
    k.mutex("earlier").define()
    manifests = [*(konductor("Mutex", name, keyed=True) for name in "lm"), job("j", "true")]
    objects = RunObjects(k, read(tmp_path, yaml.safe_dump_all(manifests)))
    objects.define(use_existing=False)
    for name in "lm":
        for holder, key in (("ended", "a"), ("other", "b"), ("ended", "c")):
            lock(k, holder, key, name=name)
    pod = pod_of(tmp_path, "ended")
    pod.run = AsyncMock()
    async with AsyncKonductor(k.settings.redis_url, namespace="default") as client:
        await LocalController(client, objects, Mock(), lambda: False, keep=True).run(pod)
    assert [held_keys(k, name) for name in "lm"] == [["b"], ["b"]]
    objects.close(delete=True)
    assert k.objects() == [(Kind.MUTEX, "earlier")]
