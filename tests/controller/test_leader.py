"""One replica leads at a time, and another takes over when the leader is stopped or killed."""

import asyncio
import os
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack
from types import SimpleNamespace
from typing import TYPE_CHECKING, Protocol

import pytest

from konductor_core import Konductor, Settings, Unavailable
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.leader import EXPIRY_MARGIN_SECONDS, Leader
from tests.support.servers import PATIENCE, until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.conftest import FreshServer
    from tests.support.servers import Server

TTL = 3.0
LONG = 3600.0
"""Seconds, longer than any test waits."""


class Replica:
    """A process. `spans` has the start and end of each time that it led; the last has no end while it leads."""

    def __init__(self, url: str, pod: str, ttl: float) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-m", "tests.controller.replica", url, str(ttl)],
            env={**os.environ, "POD_NAME": pod, "HOSTNAME": "host", "KONDUCTOR_CONNECT_TIMEOUT": "1s"},
            stdout=subprocess.PIPE,
            text=True,
        )
        self.ready = False
        self.token = ""
        self.spans: list[list[float]] = []
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            word, self.token, moment = line.split()
            if word == "ready":
                self.ready = True
            elif word == "leads":
                self.spans.append([float(moment)])
            else:
                self.spans[-1].append(float(moment))

    @property
    def leads(self) -> bool:
        return bool(self.spans) and len(self.spans[-1]) == 1

    def end(self, number: int = signal.SIGKILL) -> None:
        """Send a signal and wait until the process has ended."""
        self.process.send_signal(number)
        self.process.wait(PATIENCE)
        self._reader.join()
        if self.process.stdout:
            self.process.stdout.close()


class Start(Protocol):
    def __call__(self, server: Server, pod: str, ttl: float = TTL) -> Replica: ...


@pytest.fixture
def start() -> Iterator[Start]:
    with ExitStack() as stack:

        def make(server: Server, pod: str, ttl: float = TTL) -> Replica:
            replica = Replica(server.url, pod, ttl)
            stack.callback(replica.end)
            until(lambda: replica.ready, "the replica runs")
            return replica

        yield make


def test_a_standby_leads_as_soon_as_the_leader_stops(any_server: Server, start: Start) -> None:
    first = start(any_server, "one", LONG)
    until(lambda: first.leads, "the first leads")
    second = start(any_server, "two", LONG)
    with Konductor(any_server.url, namespace="konductor-system") as k:
        until(lambda: k.semaphore("konductor-controller").status().waiting, "the second waits")
    assert not second.leads
    first.end(signal.SIGTERM)
    until(lambda: second.leads, "the second leads")
    assert first.spans[0][1] < second.spans[0][0]


def test_a_standby_takes_over_when_the_lease_of_a_dead_leader_expires(any_server: Server, start: Start) -> None:
    first = start(any_server, "one")
    until(lambda: first.leads, "the first leads")
    second = start(any_server, "two")
    with Konductor(any_server.url, namespace="konductor-system") as k:
        election = k.semaphore("konductor-controller")
        until(lambda: election.status().waiting, "the second waits")
        first.end()
        until(lambda: second.leads, "the second leads")
        assert [event.type for event in election.events()][-2:] == ["expired", "granted"]


def test_a_restarted_container_takes_over_the_lease_of_its_pod(any_server: Server, start: Start) -> None:
    first = start(any_server, "one", LONG)
    until(lambda: first.leads, "it leads")
    first.end()
    again = start(any_server, "one", LONG)
    until(lambda: again.leads, "it leads again")
    assert again.token == first.token


def test_a_leader_that_cannot_renew_stops_without_an_answer_of_redis(fresh_server: FreshServer, start: Start) -> None:
    server = fresh_server()
    first = start(server, "one")
    until(lambda: first.leads, "it leads")
    second = start(server, "two")
    server.pause()
    until(lambda: not first.leads, "it has stopped")
    server.resume()
    until(lambda: first.leads or second.leads, "one of them leads")
    assert not (first.leads and second.leads)


async def test_the_work_ends_a_margin_before_the_lease_does(any_server):
    """So it has stopped when another replica begins, although a cancellation takes time."""
    lease = SimpleNamespace(expires_in=EXPIRY_MARGIN_SECONDS + 0.05, lost=asyncio.Event())

    async def work():
        lease.expires_in = EXPIRY_MARGIN_SECONDS - 0.05
        await asyncio.Event().wait()

    settings = Settings.load({"redis_url": any_server.url})
    async with RedisStore(settings) as store, asyncio.timeout(PATIENCE):
        await Leader(store, settings, work)._lead(lease)
    assert 0 < lease.expires_in < EXPIRY_MARGIN_SECONDS


def test_without_redis_no_replica_leads_and_all_keep_trying(fresh_server: FreshServer, start: Start) -> None:
    server = fresh_server()
    server.kill()
    replica = start(server, "one")
    assert not replica.leads
    server.start()
    until(lambda: replica.leads, "it leads")


def test_one_replica_leads_again_after_redis_was_wiped(any_server: Server, start: Start) -> None:
    replicas = [start(any_server, "one"), start(any_server, "two")]
    until(lambda: any(each.leads for each in replicas), "one leads")
    with any_server.client() as admin:
        admin.flushall()
    first = next(each for each in replicas if each.leads)
    until(lambda: not first.leads or len(first.spans) > 1, "its lease has ended")
    until(lambda: any(each.leads for each in replicas), "one leads again")


@pytest.mark.parametrize("restarts", [False, True])
def test_a_standby_leads_after_the_leader_and_the_data_of_redis_were_lost_together(
    fresh_server: FreshServer, start: Start, *, restarts: bool
) -> None:
    server = fresh_server()
    first = start(server, "one")
    until(lambda: first.leads, "the first leads")
    second = start(server, "two")
    with Konductor(server.url, namespace="konductor-system") as k:
        until(lambda: k.semaphore("konductor-controller").status().waiting, "the second waits")
    first.end()
    with server.client() as admin:
        admin.flushall()
    if restarts:
        server.kill()
        server.start()
    until(lambda: second.leads, "the second leads")


def test_a_full_redis_elects_a_leader_through_a_rollout(fresh_server: FreshServer, start: Start) -> None:
    """Only a leader frees the locks of ended pods, and the memory of deleted objects."""
    server = fresh_server()
    with Konductor(server.url, namespace="konductor-system") as k, server.client() as admin:
        k.mutex("other").define()  # loads the functions
        admin.config_set("maxmemory", 1)
        first = start(server, "one", LONG)
        until(lambda: first.leads, "the first leads")
        second = start(server, "two", LONG)
        until(lambda: k.semaphore("konductor-controller").status().waiting, "the second waits")
        first.end(signal.SIGTERM)
        until(lambda: second.leads, "the second leads")
        with pytest.raises(Unavailable, match="out of memory"):
            k.mutex("other").lock(timeout=0)
