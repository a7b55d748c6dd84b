"""Pods on nodes that are not ready, or that do not start them; and the pulse that tells Redis of outages."""

import asyncio
from base64 import b64encode

import pytest

from konductor_core.controller.pods.reporting import long_waits
from konductor_core.rules.lifecycle.pods import Containers
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import KubePod
from tests.controller.emulation import pods
from tests.controller.emulation.api import EVENTS, NODES
from tests.controller.emulation.sharing import S, guest, until_shown, warehouse
from tests.controller.pods.explained import explained, message
from tests.controller.pods.gated import gated, holders, is_gated, scheduled, until_waiting
from tests.controller.pods.holders import expire, holder, states
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import NAME, connected, guarded

__all__ = ["guarded"]


def container(name, state, reason="", **more):
    return {"name": name, "state": {state: {"reason": reason} if reason else {}}, **more}


def restarted(reason):
    return container("app", "waiting", "CrashLoopBackOff", restartCount=2, lastState={"terminated": {"reason": reason}})


def exited(name, code, restarts):
    return {"name": name, "state": {"terminated": {"exitCode": code}}, "restartCount": restarts}


HELPER = container("helper", "running")


@pytest.mark.parametrize(
    "init, own, stuck",
    [
        ([], [container("app", "waiting", "ContainerCreating")], ""),
        ([container("migrate", "running")], [container("app", "waiting", "PodInitializing")], ""),
        ([container("migrate", "waiting", "CrashLoopBackOff")], [], "migrate"),
        ([exited("migrate", 1, restarts=1)], [], "migrate"),
        ([exited("migrate", 1, restarts=0)], [], ""),
        ([exited("migrate", 0, restarts=1)], [], ""),
        ([exited("konductor-acquire", 7, restarts=1)], [], ""),
        ([], [HELPER, container("app", "waiting", "PodInitializing")], ""),
        ([], [HELPER, container("app", "waiting", "ImagePullBackOff")], "app"),
        ([], [container("helper", "terminated"), container("app", "waiting", "ErrImagePull")], "app"),
        ([], [container("app", "waiting", "ReasonOfALaterKubelet")], "app"),
        ([], [restarted("StartError")], "app"),
        ([], [restarted("Error")], ""),
        ([container("proxy", "waiting", "CrashLoopBackOff")], [container("app", "running")], ""),
    ],
)
def test_a_container_is_stuck_unless_it_has_run_or_the_kubelet_is_at_work(init, own, stuck):
    assert Containers.of(KubePod({"status": {"initContainerStatuses": init, "containerStatuses": own}})).stuck == stuck


@pytest.mark.parametrize(
    "policy, own, restarts",
    [
        ("Never", {}, False),
        ("OnFailure", {}, True),
        ("Never", {"restartPolicy": "OnFailure"}, True),
        ("Never", {"restartPolicy": "Never", "restartPolicyRules": [{"action": "Restart"}]}, True),
        ("Always", {"restartPolicy": "Never"}, False),
    ],
)
def test_the_policy_and_rules_of_a_container_decide_if_it_restarts(policy, own, restarts):
    assert KubePod({"spec": {"restartPolicy": policy, "containers": [{"name": "app", **own}]}}).may_restart == restarts


async def lose_node(stage):
    await stage.api.add(NODES, "node-1", status={"conditions": [{"type": "Ready", "status": "Unknown"}]})


@pytest.mark.parametrize("cause", ["is on node node-1, which is not ready", "has no container on node node-1"])
async def test_a_scheduled_pod_that_its_node_does_not_start_gives_its_permits_back(server, cause):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await gated(stage, "a", start_timeout="1h" if "ready" in cause else "1s")
        await eventually(lambda: not is_gated(stage, "a"), "it has its permit")
        await gated(stage, "b")
        await until_waiting(stage, "b")
        await scheduled(stage, "a")
        if "ready" in cause:
            await lose_node(stage)
        assert "semaphore/s went to others" in await message(stage, "a", cause)
        assert await holders(stage) == ["b"]


async def test_a_holder_on_a_lost_node_keeps_its_lock_and_the_waiter_is_told_the_node_and_the_remedy(
    server, monkeypatch
):
    monkeypatch.setattr(long_waits, "LONG", 0.5)
    monkeypatch.setattr(long_waits, "INTERVAL", 0.1)
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await holder(stage, "delete-pod")
        await scheduled(stage, "p")
        await lose_node(stage)
        await gated(stage, "next")
        await explained(stage, "next", "p is on node node-1, which is not ready")
        monkeypatch.setattr(long_waits, "REPEAT", 500)  # the first Event may have come before the node's failure
        told = await message(stage, "next", "p is on node node-1, which is not ready")
        assert "bring the node back, or switch it off and then delete the Node" in told
        assert await holders(stage) == ["p"]


async def test_a_scheduled_pod_keeps_its_permits_while_it_pulls_or_runs_an_init_container(server):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(3)
        uids = {name: await gated(stage, name, start_timeout="1s") for name in ("pulls", "runs", "last")}
        await eventually(lambda: not any(is_gated(stage, name) for name in uids), "they have their permits")
        await stage.api.add(
            EVENTS, "pulls.1", "etl", reason="Pulling", involvedObject={"name": "pulls", "uid": uids["pulls"]}
        )
        status = {"initContainerStatuses": [container("migrate", "running")]}
        await stage.api._send("PATCH", "/api/v1/namespaces/etl/pods/runs", {"status": status})
        for name in uids:
            await scheduled(stage, name)
        await message(stage, "last", "went to others")
        assert sorted(await holders(stage)) == ["pulls", "runs"]


async def test_explain_and_the_event_name_the_node_of_a_holder_that_cannot_be_stopped(server):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await holder(stage, "continue")
        await scheduled(stage, "p")
        await lose_node(stage)
        wait = asyncio.create_task(pods.acquire(stage, "next", wait=True))
        found = await explained(stage, "next", "p is on node node-1, which is not ready")
        assert [remedy.type for remedy in found.remedies] == ["inspect", "repair", "override", "override"]
        assert found.remedies[0].command == "kubectl describe node node-1"
        await expire(stage)
        await wait
        assert "it expired without a renewal" in await message(stage, "p", "its node node-1 is not ready")


async def test_the_event_of_a_guest_names_the_team_that_has_released_its_lease(server, monkeypatch):
    annotations = {"konductor.io/acquire-semaphore": "s", "konductor.io/acquire-namespace": "warehouse"}
    async with Stage(server.url) as stage, stage.controller():
        await warehouse(stage)
        await until_shown(stage)
        await guest(stage, "etl", metadata={"annotations": annotations}, status=states())
        await until_shown(stage, "@etl/p")
        monkeypatch.setenv("KONDUCTOR_POD_NAMESPACE", "team-b")
        async with stage.namespace(S.namespace) as k:
            await k.semaphore("s").force_release("@etl/p")
        await message(stage, "p", "warehouse/semaphore/s: it was released by force, by tester of namespace team-b")


async def test_there_is_a_pulse_while_pods_acquire_in_a_namespace(server, monkeypatch):
    monkeypatch.setattr("konductor_core.flows.maintenance.pulse.INTERVAL_S", 0.05)
    key = "konductor:{etl}:pulse"
    async with Stage(server.url) as stage:
        await stage.api.apply(Kind.SEMAPHORE, "s", {"permits": 1})
        with server.client() as client:
            client.set(key, "1 0 0")
            async with stage.controller():
                await eventually(lambda: not client.exists(key), "that of an earlier replica is gone")
                await pods.new(stage, "p", metadata={"annotations": {"konductor.io/acquire-semaphore": "s"}})
                await eventually(lambda: client.exists(key), "there is a pulse")
                first = client.get(key)
                await eventually(lambda: client.get(key) != first, "it goes on")
                await pods.end(stage, "p")
                await eventually(lambda: not client.exists(key), "it has stopped")


async def test_a_new_address_in_the_secret_prolongs_the_leases_of_its_pods(guarded):
    async with Stage(guarded.url) as stage, stage.controller():
        await stage.api.apply(Kind.SEMAPHORE, "s", {"permits": 1})
        await connected(stage, "etl")
        await pods.new(stage, "p", metadata={"annotations": {"konductor.io/acquire-semaphore": "s"}})

        def left_ms():
            with guarded.client() as client:
                at, _, moving = map(int, (client.get("konductor:{etl}:pulse") or b"1 0 0").split())
            return moving - at

        await eventually(lambda: left_ms() < -1, "there is a pulse")
        former = {"data": {"redis-url": b64encode(b"redis://former:6379").decode()}}
        await stage.api._send("PATCH", f"/api/v1/namespaces/etl/secrets/{NAME}", former)
        await eventually(lambda: left_ms() > 120_000, "pods have time to read it")
