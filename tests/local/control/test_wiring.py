"""A local run releases and ends what is its own, and leaves the rest of its Redis alone."""

import subprocess
import sys
from unittest.mock import AsyncMock

import pytest

from koncli.local.control.follower import ObjectFollower
from konductor_core import Konductor
from konductor_core.errors import Unreadable
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.flows.protocol import objects
from konductor_core.flows.reading import origins
from konductor_core.models import GateSpec
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.origins import Origin
from konductor_core.values.process import Owner
from tests.local.control.annotated import annotated
from tests.local.control.staged import Staged, staged
from tests.local.running import job, konductor
from tests.support.servers import eventually

KEYED = konductor("Mutex", "m", keyed=True)
BARRIER = konductor("Barrier", "b", expected=1, timeout="1h", keyed=True)


def lock(k, key, holder, uid, *, name="m", is_hold=False):
    client = k.as_pod(is_hold=is_hold, owner=Owner(holder.rpartition("/")[2], uid, "node"))
    return client.mutex(name, key=key).lock(holder=holder, ttl="1h", timeout=0)


def held_keys(k, name="m"):
    return sorted(status.key for status in k.mutex(name).keys().statuses if status.holders)


async def test_an_ended_pod_loses_all_its_keys_and_a_pod_of_another_installation_none(any_server, tmp_path):
    async with staged(any_server, tmp_path, konductor("Mutex", "l", keyed=True), KEYED, job("j", "true")) as run:
        pod = run.pod("j")
        for name in "lm":
            for key, uid in (("a", pod.identity.uid), ("b", "uid-of-a-namesake"), ("c", pod.identity.uid)):
                lock(run.k, key, pod.name, uid, name=name)
        await run.finish("j")
        await run.end()
        assert [held_keys(run.k, name) for name in "lm"] == [["b"], ["b"]]
    assert f"mutex/l/a: released what {pod.name} still held (pod {pod.name} has ended)" in run.said


async def test_a_hold_ends_with_its_barrier_or_with_the_run_unless_it_is_anothers(any_server, tmp_path):
    jobs = [annotated(job(name, "true"), acquire_mutex=f"m/{name}", run=name, hold_until="barrier/b") for name in "ab"]
    async with staged(any_server, tmp_path, KEYED, BARRIER, *jobs) as run:
        for key in "abx":
            lock(run.k, key, f"barrier/b/{key}", f"uid-{key}", is_hold=True).release()
        lock(run.k, "y", "job/other/12345678", "uid-y", is_hold=True).release()
        await run.finish("a", "b")
        assert held_keys(run.k) == ["a", "b", "x", "y"]
        for key in "ax":
            run.k.barrier("b", key=key).arrive("test")
        await eventually(lambda: "a" not in held_keys(run.k), "the hold has ended")
        await run.end()
        assert held_keys(run.k) == ["x", "y"]


async def test_a_run_changes_nothing_that_others_have_left_in_its_namespace(any_server, tmp_path):
    spec = GateSpec.from_dict({"conditions": [{"type": "Job", "name": "j"}]})

    def define_gate(k, name, owner):
        k.driver.run(objects.define(ObjectKeys("default", Kind.GATE, name), spec, {}, owner))

    with Konductor(any_server.url, namespace="default") as k:
        define_gate(k, "earlier", "cli")
        k.driver.run(origins.publish("default", {"of-cluster": Origin("Pod", "of-cluster", uid="uid")}))
    async with staged(any_server, tmp_path, konductor("Gate", "own", **spec.to_dict()), job("j", "true")) as run:
        define_gate(run.k, "of-resource", "cr/uid")
        await run.finish("j")
        await run.end()
        phases = [run.k.gate(name).status().phase for name in ("own", "earlier", "of-resource")]
        assert phases == ["Open", "Waiting", "Waiting"]
        published = run.k.driver.run(origins.read("default"))
        assert (published["of-cluster"].gone_ms, published[run.pod("j").name].is_local) == (0, True)
        assert not run.k.driver.run(namespace_markers.is_marked("default"))
        run.objects.delete()
        assert sorted(name for _, name in run.k.objects()) == ["earlier", "of-resource"]


@pytest.mark.server
def test_a_run_needs_no_package_that_only_the_extra_controller_has():
    missing = dict.fromkeys(("kopf", "kubernetes", "prometheus_client", "cryptography"))
    script = f"import sys; sys.modules.update({missing}); import koncli.local.cli, koncli.local.runner"
    subprocess.run([sys.executable, "-c", script], check=True)


async def test_an_error_before_the_first_container_ends_the_run_and_blocks_no_stop(any_server, tmp_path, monkeypatch):
    monkeypatch.setattr(ObjectFollower, "read_all", AsyncMock(side_effect=Unreadable("damaged")))
    monkeypatch.setattr(Staged, "settle", AsyncMock())
    async with staged(any_server, tmp_path, job("j", "true")) as run:
        with pytest.raises(Unreadable):
            await run.controller.raise_error()
        was_blocked = not run.controller.kubelet.may_start.is_set()
        run.controller.kubelet.may_start.set()
    assert not was_blocked
