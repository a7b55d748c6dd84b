"""The server's memory is full under load: refusals are clean, and what is held goes on, ends and is handed on."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.client import Konductor
from konductor_core.errors import Unavailable
from konductor_core.storage import acl
from tests.faults.objects import NAMESPACE, PERMITS, SEMAPHORE
from tests.support.checker import check_permits

if TYPE_CHECKING:
    import redis

    from tests.conftest import FreshServer
    from tests.faults.conftest import Trials
    from tests.support.servers import Kind


def fill(client: redis.Redis) -> None:
    """Leave no byte: from here on every command that may need memory is refused."""
    client.config_set("maxmemory", 1)


@pytest.mark.parametrize("kind", ["redis", "valkey"])
def test_at_maxmemory_the_waiting_get_what_is_freed_and_the_new_are_refused(
    fresh_server: FreshServer, trial: Trials, kind: Kind
) -> None:
    server = fresh_server(kind, options={"maxmemory-policy": "noeviction"})
    this = trial(server)
    semaphore = this.k.semaphore(SEMAPHORE)
    first = semaphore.acquire(permits=PERMITS, ttl=60, holder="first")
    waiters = [this.worker_pool.start("serve") for _ in range(3)]
    for number, waiter in enumerate(waiters):
        waiter.tell("acquire", name=SEMAPHORE, permits=PERMITS, holder=f"waiter-{number}", ttl="30s")
        waiter.hear_text("position")
    fill(this.client)
    with Konductor(server.url, namespace=NAMESPACE) as late, pytest.raises(Unavailable, match="out of memory"):
        late.semaphore(SEMAPHORE).acquire(holder="late", timeout=0)
    with pytest.raises(Unavailable, match="out of memory"):
        this.k.barrier("round").arrive(holder="late")
    assert first.renew().expires_in > 50
    assert str(first.release()) == "released"
    tokens = [first.token]
    for waiter in waiters:
        tokens.append(int(waiter.hear("held")["token"]))
        waiter.ask("renew", "renewed")
        assert waiter.ask("release", "released")["what"] == "released"
    assert tokens == sorted(tokens)
    status = semaphore.status()
    assert (status.in_use, status.waiting) == (0, 0)
    assert this.k.barrier("round").status().arrived == 0
    this.client.config_set("maxmemory", 0)
    semaphore.acquire(holder="late", timeout=0).release()
    assert check_permits(this.history()) == []


@pytest.mark.parametrize("kind", ["redis", "valkey"])
def test_at_maxmemory_only_the_controllers_get_the_semaphore_of_their_election(
    fresh_server: FreshServer, kind: Kind
) -> None:
    server = fresh_server(kind)
    users = {"konductor-system": acl.controller(), "etl": acl.tenant("etl")}

    def acquire(namespace: str) -> int:
        with Konductor(server.url.replace("unix://", f"unix://{namespace}:pw@"), namespace=namespace) as k:
            return k.semaphore("konductor-controller").acquire(timeout=0).token

    with server.client() as admin:
        for namespace, rights in users.items():
            admin.execute_command("ACL", "SETUSER", namespace, "on", ">pw", *rights)
            with Konductor(server.url, namespace=namespace) as k:
                k.semaphore("konductor-controller").define(1)
        fill(admin)
    assert acquire("konductor-system")
    with pytest.raises(Unavailable, match="out of memory"):
        acquire("etl")
