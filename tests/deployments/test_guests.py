"""Pods that use a shared namespace with the Redis users of their own, on one server and on a cluster."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core import AsyncKonductor, InvalidInput, Konductor, NotShared, WouldBlock
from konductor_core.flows.maintenance.guests import note_guests
from konductor_core.settings.redis_url import with_user
from konductor_core.storage import acl
from konductor_core.storage.source import read_source
from konductor_core.values import process
from tests.deployments.conftest import directory
from tests.support.clusters import ClusterSet
from tests.support.servers import Server, until
from tests.support.tiers import extended

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.connections, pytest.mark.server]


HOST = "warehouse"
GUESTS = ("team-a", "team-b")
STRANGER = "team-c"


@pytest.fixture(
    scope="module", params=["valkey server", *map(extended, ("valkey cluster", "redis server", "redis cluster"))]
)
def deployment(request: pytest.FixtureRequest) -> Iterator[Any]:
    kind, name = request.param.split()
    with ClusterSet(kind, directory()) if name == "cluster" else Server(kind, directory()) as running:
        if isinstance(running, ClusterSet):
            assert any(running.owner(guest) is not running.owner(HOST) for guest in GUESTS)
        for node in getattr(running, "nodes", [running]):
            with node.client() as admin:
                admin.function_load(read_source())
                for each in (*GUESTS, STRANGER):
                    more = acl.keys_and_channels(HOST) if each in GUESTS else ()
                    admin.execute_command("ACL", "SETUSER", f"konductor-{each}", "on", ">pw", *acl.tenant(each), *more)
        yield running


class Teams:
    """`host` is an administrator's client in the shared namespace."""

    def __init__(self, url: str, stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
        self._url, self._stack, self._patch = url, stack, monkeypatch
        self.host = stack.enter_context(Konductor(url, namespace=HOST))

    def url(self, namespace: str) -> str:
        return with_user(self._url, f"konductor-{namespace}", "pw")

    def pod(self, namespace: str) -> Konductor:
        """Return the client of the pod `load` of a namespace, for the shared one."""
        for name, value in (("POD_NAMESPACE", namespace), ("POD_NAME", "load"), ("POD_UID", f"uid-{namespace}")):
            self._patch.setenv(name, value)
        return self._stack.enter_context(Konductor(self.url(namespace))).in_namespace(HOST)


@pytest.fixture
def teams(deployment: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Teams]:
    for name in ("KONDUCTOR_POD_NAMESPACE", "POD_NAMESPACE"):
        monkeypatch.delenv(name, raising=False)
    with deployment.client() as admin, ExitStack() as stack:
        admin.flushall()
        made = Teams(deployment.url, stack, monkeypatch)
        made.host.semaphore("x").define(3, max_per_namespace=2)
        yield made


@pytest.mark.parametrize("holder", ["load", "h" * 253], ids=len)
def test_equal_names_in_two_namespaces_are_two_holders(teams: Teams, holder: str) -> None:
    first, second = (teams.pod(each).semaphore("x") for each in GUESTS)
    lease, other = first.acquire(holder=holder), second.acquire(holder=holder)
    holders = teams.host.semaphore("x").status().holders
    assert {(each.holder, each.namespace, each.pod, each.uid) for each in holders} == {
        (f"@{each}/{holder}", each, "load", f"uid-{each}") for each in GUESTS
    }
    assert first.renew(holder).token == first.renew(lease.holder).token == lease.token != other.token
    assert [first.release(holder), first.release(holder), other.release()] == ["released", "not-held", "released"]


def test_default_holders_are_guests_only_in_the_shared_namespace(teams: Teams) -> None:
    pod = teams.pod("team-a")
    own = pod.in_namespace("team-a").mutex("m")
    own.define()
    assert own.lock().holder.startswith("load/")
    assert pod.semaphore("x").acquire().holder.startswith("@team-a/load/")
    pod.semaphore("x").acquire(holder="load")
    assert pod.semaphore("x").renew().holder == "@team-a/load"
    assert pod.semaphore("x").release() == "released"


def test_a_guest_that_waits_at_a_barrier_is_shown_with_its_namespace(teams: Teams) -> None:
    barrier = teams.host.barrier("b")
    barrier.define(1)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(teams.pod("team-a").barrier("b").wait, timeout="30s", holder="load")
        until(lambda: barrier.status().waiters, "it waits")
        shown = [each.holder for each in barrier.status().waiters]
        barrier.arrive("x")
        waiting.result()
    assert shown == ["@team-a/load"]


@pytest.mark.parametrize("value", ["$(POD_NAMESPACE)", "Team A", "team-a,team-b"])
def test_a_variable_that_names_no_namespace_makes_no_guest(
    teams: Teams, monkeypatch: pytest.MonkeyPatch, value: str
) -> None:
    monkeypatch.setenv("POD_NAMESPACE", value)
    with Konductor(teams.url("team-a"), namespace=HOST) as k:
        assert k.semaphore("x").acquire(holder="load").holder == "load"


def test_a_team_at_its_cap_waits_and_is_woken_while_another_passes(teams: Teams) -> None:
    first, second = (teams.pod(each).semaphore("x") for each in GUESTS)
    lease = first.acquire(2)
    with pytest.raises(WouldBlock, match="2/3 permits in use, 2/2 by this namespace"):
        first.acquire(timeout=0)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(first.acquire, timeout="30s")
        until(lambda: first.status().waiting, "it waits")
        second.acquire(timeout=0)
        found = [(each.namespace, each.in_use, each.waiting) for each in second.status().namespaces]
        assert found == [("team-a", 2, 1), ("team-b", 1, 0)]
        lease.release()
        assert waiting.result().release() == "released"


def test_a_guest_uses_onces_keys_and_several_objects_also_from_tasks(teams: Teams) -> None:
    teams.host.once("o").define()
    teams.host.mutex("m").define(keyed=True)
    once = teams.pod("team-a").once("o")
    once.begin(holder="load")
    once.fail()
    once.begin(holder="load")
    once.complete()

    async def use() -> set[str]:
        async with (
            AsyncKonductor(teams.url("team-a")) as k,
            k.in_namespace(HOST).acquire_all({"semaphore/x": 2, "mutex/m/orders": 1}, holder="task") as leases,
        ):
            return {each.holder for each in leases}

    assert asyncio.run(use()) == {"@team-a/task"}


def test_a_request_across_namespaces_is_refused_with_the_reason(teams: Teams) -> None:
    with pytest.raises(InvalidInput, match="only within one namespace"):
        teams.pod("team-a").acquire_all({f"{HOST}/semaphore/x": 1, "mutex/m": 1})


@pytest.mark.parametrize("own, other", [(STRANGER, HOST), ("team-a", "team-b")])
def test_redis_refuses_a_namespace_that_is_not_shared_with_the_user(teams: Teams, own: str, other: str) -> None:
    k = teams.pod(own).in_namespace(other)
    for verb in (k.semaphore("x").acquire, k.semaphore("x").status, k.barrier("b").wait, k.objects):
        with pytest.raises(NotShared) as caught:
            verb()
        assert f"add {own} to its annotation konductor.io/shared-with" in str(caught.value.hint)


def test_after_an_invitation_is_withdrawn_waiters_are_refused_and_holders_finish(teams: Teams) -> None:
    semaphore = teams.pod("team-a").semaphore("x")
    lease = semaphore.acquire(2)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(semaphore.acquire, timeout="30s")
        until(lambda: semaphore.status().waiting, "it waits")
        teams.host.driver.run(note_guests(HOST, ["team-b"]))
        assert lease.renew().release() == "released"
        with pytest.raises(NotShared, match="namespace warehouse is not shared with team-a"):
            waiting.result()
    assert teams.host.semaphore("x").status().namespaces == ()


@pytest.mark.parametrize("user, holder", [("team-a", "@team-a/load"), ("team-b", "load")])
def test_the_service_account_counts_only_with_the_user_of_its_namespace(
    teams: Teams, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, user: str, holder: str
) -> None:
    (tmp_path / "namespace").write_text("team-a\n")
    monkeypatch.setattr(process, "SERVICE_ACCOUNT_NAMESPACE", str(tmp_path / "namespace"))
    with Konductor(teams.url(user), namespace=HOST) as k:
        assert k.semaphore("x").acquire(holder="load").holder == holder
