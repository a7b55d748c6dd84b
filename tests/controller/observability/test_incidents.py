"""Incidents that stop users' pods are told in Events and metrics, as docs/incidents.md shows them."""

import asyncio
import contextlib
import re
import socket
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import redis

from konductor_core import AsyncKonductor
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods, workloads
from tests.controller.observability.reports import labelled, metric, told
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, label

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from tests.conftest import FreshServer
    from tests.support.servers import Server

B, G, M, S = Kind.BARRIER, Kind.GATE, Kind.MUTEX, Kind.SEMAPHORE
EXTRACTED = "extract-complete"


@pytest.fixture(autouse=True)
def _soon(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, seconds in (("INTERVAL", 0.2), ("LONG", 0.5), ("LONG_IF_UNDEFINED", 0.2)):
        monkeypatch.setattr(f"konductor_core.controller.pods.reporting.long_waits.{name}", seconds)
    monkeypatch.setattr("konductor_core.controller.observability.dependencies.REDIS_INTERVAL", 0.2)


PAGE = (Path(__file__).parents[3] / "docs/incidents.md").read_text(encoding="utf-8")


async def described(stage: Stage, name: str, reason: str, uid: str) -> str:
    """Wait for the Event that `kubectl describe` shows of this object. It must be on the page."""
    await eventually(lambda: told(stage, name, reason, uid), f"{name} has an Event {reason}")
    message = told(stage, name, reason, uid)[0]
    lines = re.findall(rf"^Warning  {reason}  (.*)$", PAGE, re.MULTILINE)
    patterns = [".*".join(map(re.escape, line.split("…"))) for line in lines]
    assert any(re.fullmatch(pattern, message) for pattern in patterns), f"the page does not have: {message}"
    return message


def test_the_page_shows_only_events_that_these_tests_have_seen() -> None:
    shown = set(re.findall(r"^Warning  (\w+)  ", PAGE, re.MULTILINE))
    seen = set(re.findall(r'await described\(stage, "[^"]+", "(\w+)"', Path(__file__).read_text(encoding="utf-8")))
    assert shown == seen


# ------------------------------------------------------------------------------------------------- a full Redis


async def test_a_full_redis_is_told_in_the_metrics_and_to_pods_that_cannot_queue(fresh_server: FreshServer) -> None:
    server = fresh_server(options={"maxmemory-policy": "noeviction"})
    async with Stage(server.url) as stage, stage.controller() as controller:
        await stage.api.apply(S, "s", {"permits": 1})
        await stage.shown("s", S, available=1)
        await eventually(lambda: metric(controller, "konductor_redis_writable") == 1, "the check is accepted")
        server.client().config_set("maxmemory", 1)
        await eventually(lambda: metric(controller, "konductor_redis_writable") == 0, "the check is refused")
        await eventually(
            lambda: (metric(controller, "konductor_redis_memory_used_ratio") or 0) > 1, "more is used than allowed"
        )
        assert metric(controller, "konductor_redis_up") == 1
        annotations = {"annotations": {"konductor.io/acquire-semaphore": "s"}}
        uid = await pods.new(stage, "load", "Pending", metadata=annotations)
        message = await described(stage, "load", "Refused", uid)
        assert message.removeprefix("cannot wait or acquire: ") in (await stage.get(controller, "/status"))[1]
        server.client().config_set("maxmemory", 0)
        await eventually(lambda: metric(controller, "konductor_redis_writable") == 1, "the check is accepted again")


async def test_the_metrics_show_that_redis_is_nearly_out_of_connections(fresh_server):
    server = fresh_server(options={"maxclients": "200"})
    async with Stage(server.url) as stage, stage.controller(tenancy="shared") as controller:
        name = "konductor_redis_connections_used_ratio"
        await eventually(lambda: 0 < metric(controller, name) < 0.8, "few connections are used")
        with contextlib.ExitStack() as clients:
            for _ in range(161):
                clients.enter_context(socket.socket(socket.AF_UNIX)).connect(str(server.socket))
            await eventually(lambda: metric(controller, name) > 0.8, "most connections are used")


async def test_the_metrics_count_the_servers_of_redis(fresh_server):
    master = fresh_server(tcp=True, options={"repl-diskless-sync-delay": "0"})
    replicas = [fresh_server(tcp=True, options={"replicaof": f"127.0.0.1 {master.port}"}) for _ in range(2)]
    async with Stage(master.tcp_url) as stage, stage.controller() as controller:
        await eventually(lambda: metric(controller, "konductor_redis_servers") == 3, "all are counted")
        replicas[0].kill()
        await eventually(lambda: metric(controller, "konductor_redis_servers") == 2, "one is missing")
        master.kill()
        await eventually(lambda: metric(controller, "konductor_redis_servers") == 0, "no old count stays")


async def test_a_namespace_that_takes_too_much_of_redis_is_told_why_it_is_disabled(fresh_server: FreshServer) -> None:
    server = fresh_server(options={"requirepass": "sesame", "maxclients": "100"})
    async with Stage(server.url) as stage, stage.controller() as controller:
        await label(stage, "etl")
        url = await connected(stage)
        taken = [redis.Redis.from_url(url) for _ in range(100)]
        with pytest.raises(redis.ConnectionError):
            all(each.ping() for each in taken)
        await described(stage, "konductor-connection", "OverQuota", "")
        assert metric(controller, 'konductor_namespace_disabled{namespace="etl"}') == 1


# -------------------------------------------------------------------------------------------------- long waits


@contextlib.asynccontextmanager
async def waiting_pod(stage: Stage, name: str, uid: str) -> AsyncIterator[AsyncKonductor]:
    """Yield the client of a process in a pod."""
    variables = {"KONDUCTOR_POD_NAME": name, "KONDUCTOR_POD_UID": uid, "KONDUCTOR_HOLDER": name}
    with pytest.MonkeyPatch.context() as patched:
        for variable, value in variables.items():
            patched.setenv(variable, value)
        konductor = AsyncKonductor(stage.redis_url, namespace="etl")
    async with konductor:
        yield konductor


async def test_a_pod_that_waits_long_is_told_for_what_and_who_is_missing(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, EXTRACTED, {"expected": 2})
        await stage.shown(EXTRACTED, arrived=0)
        await stage.konductor.barrier(EXTRACTED).arrive("extract-orders")
        annotations = {"annotations": {"konductor.io/arrive-barrier": EXTRACTED}}
        expected = await pods.new(stage, "extract-products", metadata=annotations)
        uid = await pods.new(stage, "load")
        await stage.shown(EXTRACTED, missing=[{"id": expected, "name": "extract-products"}])
        async with waiting_pod(stage, "load", uid) as konductor:
            waiting = asyncio.create_task(konductor.barrier(EXTRACTED).wait())
            message = await described(stage, "load", "LongWait", uid)
            assert message.endswith("1 of 2 have arrived, 1 is missing: extract-products")
            assert (metric(controller, labelled("konductor_stalled_seconds", EXTRACTED)) or 0) > 0.5
            waiting.cancel()


async def test_a_pod_that_waits_long_for_a_lock_is_told_its_place(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(M, "warehouse", {})
        await stage.shown("warehouse", M, phase="Unlocked")
        await stage.konductor.mutex("warehouse").lock(holder="hangs")
        uid = await pods.new(stage, "load")
        async with waiting_pod(stage, "load", uid) as konductor:
            waiting = asyncio.create_task(konductor.mutex("warehouse").lock(holder="load"))
            assert (await described(stage, "load", "LongWait", uid)).endswith(": it is next")
            longest = 'konductor_mutex_longest_wait_seconds{name="warehouse",namespace="etl"}'
            assert (metric(controller, longest) or 0) > 0.5  # it grows while the request still waits
            waiting.cancel()


@pytest.mark.parametrize("wanted", ["mutex/stagin", "semaphore/staging", "lease/stagin"])
async def test_a_wrong_name_or_kind_is_not_repaired_by_a_second_lock(any_server, wanted):
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(M, "staging", {})
        await stage.api.apply(B, "staging", {"expected": 1})
        await stage.shown("staging", M, phase="Unlocked")
        await stage.shown("staging", arrived=0)
        uid = await pods.new(stage, "load")
        async with waiting_pod(stage, "load", uid) as konductor:
            waiting = asyncio.ensure_future(konductor.acquire_all({wanted: 1}))
            await eventually(lambda: told(stage, "load", "LongWait"), "the pod has an Event")
            waiting.cancel()
        message = told(stage, "load", "LongWait")[0]
        assert "if you meant mutex/staging" in message
        assert " create " not in message


async def test_a_wait_for_a_name_that_nothing_defines_is_told_soon(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, EXTRACTED, {"expected": 2})
        await stage.shown(EXTRACTED, arrived=0)
        uid = await pods.new(stage, "load")
        line = labelled("konductor_undefined_wait_seconds", "extract-compleet")
        async with waiting_pod(stage, "load", uid) as konductor:
            waiting = asyncio.create_task(konductor.barrier("extract-compleet").wait())
            assert (await described(stage, "load", "LongWait", uid)).endswith(": it does not exist yet")
            assert (metric(controller, line) or 0) > 0
            waiting.cancel()
        await eventually(lambda: metric(controller, line) is None, "nothing waits for it any more")


# --------------------------------------------------------------------------------------------- what has failed


async def test_a_barrier_that_cannot_fill_because_a_job_has_failed_is_told(any_server: Server) -> None:
    line = labelled("konductor_failed_arrivals", EXTRACTED)
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, EXTRACTED, {"expected": 2})
        await stage.shown(EXTRACTED, arrived=0)
        await stage.konductor.barrier(EXTRACTED).arrive("extract-orders")
        owner = await pods.job(stage, "extract-products", 1)
        metadata = {"annotations": {"konductor.io/arrive-barrier": EXTRACTED}, "ownerReferences": [owner]}
        await pods.new(stage, "extract-products-1", metadata=metadata)
        await pods.end(stage, "extract-products-1", "Failed")
        await pods.new(stage, "extract-products-2", metadata=metadata)
        assert metric(controller, line) is None  # the Job tries again
        await pods.delete(stage, "extract-products-2")  # as a Job does with its pods when it fails
        await fail(stage, "extract-products")
        await described(stage, "extract-complete", "CannotOpen", stage.api.uid(B, EXTRACTED))
        assert metric(controller, line) == 1
        await stage.konductor.barrier(EXTRACTED).arrive("extract-products")
        await eventually(lambda: metric(controller, line) is None, "it has opened after all")


async def test_what_has_failed_and_a_lease_that_has_ended_are_told(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await workloads.job(stage, "migrate", "Failed")
        await stage.api.apply(B, "late", {"expected": 1, "timeout": "200ms"})
        await stage.api.apply(G, "ready", {"conditions": [{"type": "Job", "name": "migrate"}]})
        await stage.api.apply(M, "warehouse", {})
        await stage.shown("warehouse", M, phase="Unlocked")
        await stage.konductor.mutex("warehouse").lock(holder="nightly-load", ttl="300ms")
        await described(stage, "late", "Failed", stage.api.uid(B, "late"))
        assert "job/migrate" in await described(stage, "ready", "Failed", stage.api.uid(G, "ready"))
        await described(stage, "warehouse", "Expired", stage.api.uid(M, "warehouse"))


async def fail(stage: Stage, name: str) -> None:
    """Let a Job fail for good."""
    at = "2100-01-01T00:00:00Z"
    status = {"conditions": [{"type": "Failed", "status": "True", "lastTransitionTime": at}]}
    await stage.api._send("PATCH", f"/apis/batch/v1/namespaces/etl/jobs/{name}", {"status": status})


# -------------------------------------------------------------------------------------- lost data, and new objects


async def test_a_loss_of_all_state_is_told_and_counted(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", arrived=0)
        assert metric(controller, "konductor_data_losses_total") == 0
        with any_server.client() as admin:
            admin.flushall()
        await described(stage, "b", "Restored", stage.api.uid(B, "b"))
        # An object gets its Event as soon as it is back. The loss is counted when its whole namespace is.
        await eventually(lambda: metric(controller, "konductor_data_losses_total") == 1, "the loss is counted")


async def test_a_recreated_object_does_not_have_the_events_of_its_predecessor(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        first = await stage.api.apply(B, "b", {"expected": 1, "timeout": "200ms"})
        await eventually(lambda: told(stage, "b", "Failed", first), "the first one has failed")
        await stage.api.remove(B, "b")
        second = await stage.api.apply(B, "b", {"expected": 1})
        await stage.shown("b", phase="Waiting")
        await stage.konductor.barrier("b").arrive("x")
        await eventually(lambda: told(stage, "b", "Opened", second), "the second one has opened")
        assert told(stage, "b", "Failed", second) == []


async def test_the_work_of_the_active_replica_is_no_backlog_of_the_standby(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as active:
        await eventually(lambda: active.leader.leads, "it leads")
        async with stage.controller(instance="controller-1") as standby:
            await eventually(lambda: standby.cache.synced, "it stands by")
            await stage.api.apply(B, "b", {"expected": 1})
            await stage.shown("b", arrived=0)
            await eventually(standby.queue.backlog, "the standby has heard of it")
            assert "konductor_backlog 0.0" in (await stage.get(standby, "/metrics"))[1]
