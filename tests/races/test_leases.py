"""Leases of the library: renewed, lost, released, shared between threads, and inherited by forked processes."""

import _thread
import math
import os
import signal
import subprocess
import sys
import threading
import time
from typing import TYPE_CHECKING

import pytest

from konductor_core.client import Konductor
from konductor_core.drivers.thread_runtime import poller
from konductor_core.drivers.thread_runtime.spare_threads import FOR_CALLS
from konductor_core.errors import LeaseLost, NotHolder, Unavailable
from konductor_core.flows.acquisition import leases
from konductor_core.flows.acquisition.permits import Released
from konductor_core.settings.config import Settings
from konductor_core.values.clock import boottime
from tests.support.clocks import SteppedClock
from tests.support.proxy import Proxy
from tests.support.servers import PATIENCE, full_of_threads, until
from tests.support.tiers import SERVERS

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.races.conftest import Place
    from tests.support.servers import Server

TTL = 3600.0
"""Seconds. Only the test's `clock` makes them pass."""


def signal_during_renewal(proxy: Proxy) -> None:
    """Withhold the reply to the next renewal, and send SIGUSR1 to this thread once Redis has that renewal."""
    thread = threading.get_ident()

    def send() -> None:
        until(lambda: proxy.seen("permit_renew"), "it renews")
        signal.pthread_kill(thread, signal.SIGUSR1)

    proxy.swallow_reply("permit_renew")
    threading.Thread(target=send).start()


def holders(k: Konductor) -> list[str]:
    return [row.holder for row in k.semaphore("one").status().holders]


@pytest.fixture
def k(any_server: Server) -> Iterator[Konductor]:
    with Konductor(any_server.url, namespace="races") as konductor:
        konductor.semaphore("one").define(permits=1)
        yield konductor


def test_a_renewed_lease_is_kept_over_several_ttls(k, clock):
    with k.semaphore("one").acquire(ttl=TTL, renew=True, holder="a") as lease:
        clock.outlast(TTL)
        assert holders(k) == ["a"]
        assert k.semaphore("one").status().holders[0].token == lease.token
        assert not lease.lost.is_set()
        assert 0 < lease.expires_in <= TTL
    assert holders(k) == []


def test_loss_is_said_once_the_server_says_so(k, clock):
    said: list[int] = []
    lease = k.semaphore("one").acquire(ttl=TTL, renew=True, holder="a", on_lost=lambda lost: said.append(lost.token))
    k.semaphore("one").force_release("a")
    clock.advance(TTL / 2)
    assert lease.lost.wait(PATIENCE)
    until(lambda: said, "the loss is said")
    assert said == [lease.token]
    assert lease.expires_in == 0
    with pytest.raises(LeaseLost, match="ended or was given to another"), lease:
        pass


def test_a_release_ends_the_renewals_first(k, clock):
    lease = k.semaphore("one").acquire(ttl=TTL, renew=True)
    clock.outlast(TTL)
    watch = lease._renewal._watch
    assert watch._check() is not None
    assert lease.release() is Released.RELEASED
    assert watch._check() is None
    assert lease.release() is Released.NOT_HELD
    assert not lease.lost.is_set()


def test_a_renewed_lease_may_be_given_a_shorter_ttl(k, clock):
    with k.semaphore("one").acquire(ttl=10 * TTL, renew=True, holder="a") as lease:
        lease.renew(TTL)
        clock.outlast(TTL)
        assert holders(k) == ["a"]
        assert lease.ttl_ms == TTL * 1000
        assert not lease.lost.is_set()


def test_redis_ends_no_lease_before_its_holder_does(k: Konductor) -> None:
    """The server counts in whole milliseconds, and the holder does not."""
    semaphore = k.semaphore("one")
    ahead = time.time() - boottime()  # noqa: TID251 - the server's clock: it is on this machine
    for _ in range(50):
        with semaphore.acquire(ttl="1m") as lease:
            for held in (lease, lease.renew()):
                (shown,) = semaphore.status().holders
                assert shown.expires_ms is not None
                assert held._state.deadline + ahead < shown.expires_ms / 1000


def test_renewals_by_hand_and_by_the_clock_do_not_disagree(k, clock):
    """In any order of renewals, the expiry that the holder knows is never later than the server's."""
    with k.semaphore("one").acquire(ttl=TTL, renew=True, holder="a") as lease:
        for number in range(30):
            lease.renew(100 * TTL if number % 2 else TTL)
            if number % 2 == 0:
                clock.advance(TTL / 2)  # a renewal in the background is due now
            deadline = lease._state.deadline + time.time() - boottime()  # noqa: TID251 - the server's clock
            assert deadline < k.semaphore("one").status().holders[0].expires_ms / 1000 + 1
        clock.advance(3 * TTL)
        assert lease.expires_in > 50 * TTL
        assert holders(k) == ["a"]


def test_a_guard_holds_inside_a_block_and_around_a_function(k: Konductor) -> None:
    guard = k.semaphore("one").guard(ttl=TTL, holder="a")

    @guard
    def inside(number: int) -> tuple[int, list[str]]:
        return number, holders(k)

    with guard as lease:
        assert lease.token
        assert holders(k) == ["a"]
    assert holders(k) == []
    assert inside(7) == (7, ["a"])
    assert holders(k) == []


def test_threads_may_share_a_guard(k: Konductor) -> None:
    k.semaphore("one").define(permits=2)
    guard, both = k.semaphore("one").guard(ttl="30s"), threading.Barrier(2)
    tokens: list[int] = []

    def use() -> None:
        with guard as lease:
            both.wait(PATIENCE)
            tokens.append(lease.token)
            both.wait(PATIENCE)

    threads = [threading.Thread(target=use) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(PATIENCE)
    assert len(set(tokens)) == 2
    assert holders(k) == []


def test_threads_exclude_each_other(k: Konductor) -> None:
    inside: list[int] = []
    crowds: list[int] = []

    def use(number: int) -> None:
        for _ in range(10):
            with k.semaphore("one").acquire(ttl=TTL, renew=True, timeout=30):
                inside.append(number)
                crowds.append(len(inside))
                inside.remove(number)

    threads = [threading.Thread(target=use, args=(number,)) for number in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(30)
    assert crowds == [1] * 20


def test_processes_of_one_host_exclude_each_other(place: Place) -> None:
    """With the library's default holder, and with renewals going on."""
    place.k.semaphore("one").define(permits=1)
    first, second = place.worker_pool.start(), place.worker_pool.start()
    one = first.ask("acquire", "held", name="one", ttl="3s", renew=True)
    second.tell("acquire", name="one", ttl="3s", renew=True)
    second.hear_text("position 1")
    until(lambda: place.k.semaphore("one").status().counters["renewals"], "the first one renews")
    assert holders(place.k) == [one["holder"]]
    first.ask("release", "released")
    two = second.hear("held")
    assert two["holder"] != one["holder"]
    assert two["token"] > one["token"]


def test_the_clock_of_a_test_ignores_a_lease_that_an_earlier_test_has_left(any_server, k, monkeypatch):
    with Konductor(any_server.url, namespace=k.namespace) as earlier:
        left = earlier.semaphore("one").acquire(ttl=TTL, renew=True)
    earlier.driver.is_closed = False  # as if the lease's renewals had started before the client was closed
    with any_server.client() as client:
        clock = SteppedClock(monkeypatch, client)
        clock.advance(TTL / 2)
        until(lambda: left._state.failure, "a renewal has failed")
        clock.advance(TTL)
        until(lambda: left._state.reason, "it is lost")
        assert clock._paused_until == 0


def test_closing_ends_the_renewals(any_server, k, clock):
    with Konductor(any_server.url, namespace=k.namespace) as other:
        lease = other.semaphore("one").acquire(ttl=TTL, renew=True, holder="a")
    assert holders(k) == ["a"]
    clock.advance(TTL / 2)
    clock.advance(TTL)
    assert holders(k) == []
    until(lease.lost.is_set, "its holder knows")
    assert lease.expires_in == 0


def test_a_failing_release_does_not_hide_why_the_block_failed(any_server: Server, k: Konductor) -> None:
    with (
        Proxy(any_server) as proxy,
        Konductor(settings=Settings.load({"redis_url": proxy.url, "retries": 0})) as other,
    ):
        other.semaphore("one").define(permits=1)

        def lose(*, fail: bool) -> None:
            with other.semaphore("one").acquire(ttl="30s", holder="a"):
                proxy.refuse()
                if fail:
                    raise ZeroDivisionError

        with pytest.raises(ZeroDivisionError):
            lose(fail=True)
        proxy.heal()
        with pytest.raises(Unavailable):
            lose(fail=False)


def test_without_a_thread_to_renew_it_a_lease_is_given_back(k: Konductor, monkeypatch: pytest.MonkeyPatch) -> None:
    def no_more(*_: object) -> None:
        raise RuntimeError("can't start new thread")

    with monkeypatch.context() as patch:
        patch.setattr(_thread, "start_new_thread", no_more)
        patch.setattr(poller, "_POLLERS", {})
        with pytest.raises(RuntimeError, match="can't start new thread"):
            k.semaphore("one").acquire(ttl="30s", renew=True)
    assert holders(k) == []


def test_a_lease_is_renewed_as_soon_as_a_thread_can_start(k, clock, monkeypatch):
    refused = []

    def no_more(*arguments: object) -> None:
        refused.append(arguments)
        raise RuntimeError("can't start new thread")

    k.semaphore("one").acquire(ttl="30s", renew=True).release()
    with monkeypatch.context() as patch:
        patch.setattr(_thread, "start_new_thread", no_more)
        patch.setattr(FOR_CALLS, "_values", {})  # the spare thread could not start either
        lease = k.semaphore("one").acquire(ttl=TTL, renew=True)
        clock.advance(TTL / 2)
        until(lambda: len(refused) >= 2, "it was tried again")
    until(lambda: k.semaphore("one").status().counters["renewals"] > 0, "it is renewed")
    assert not lease.lost.is_set()
    lease.release()


def test_a_lease_is_kept_over_a_lost_connection_although_no_thread_can_start(any_server, k, clock):
    lease = k.semaphore("one").acquire(ttl=TTL, renew=True)
    clock.outlast(TTL)
    with full_of_threads(), any_server.client() as client:
        client.client_kill_filter(_type="normal", skipme=True)
        clock.outlast(TTL)
    assert not lease.lost.is_set()
    lease.release()


def test_a_renewal_by_hand_that_a_signal_interrupts_leaves_the_lease_renewed(any_server, k, clock):
    class EnoughError(Exception):
        """Raised by a signal."""

    def strike(*_: object) -> None:
        raise EnoughError

    before = signal.signal(signal.SIGUSR1, strike)
    try:
        with Proxy(any_server) as proxy, Konductor(proxy.url, namespace="races") as slow:
            lease = slow.semaphore("one").acquire(ttl=TTL, renew=True, holder="a")
            signal_during_renewal(proxy)
            with pytest.raises(EnoughError):
                lease.renew()
            proxy.heal()
            clock.outlast(TTL)
            assert holders(k) == ["a"]
            assert lease.expires_in > 0
            lease.release()
    finally:
        signal.signal(signal.SIGUSR1, before)


@pytest.mark.parametrize("renew", [False, True])
def test_a_signal_handler_may_renew_a_lease_during_its_renewal(
    any_server: Server, k: Konductor, *, renew: bool
) -> None:
    with Proxy(any_server) as proxy, Konductor(proxy.url, namespace="races") as slow:
        lease = slow.semaphore("one").acquire(ttl="30s", renew=renew, holder="a")

        def strike(*_: object) -> None:
            lease.renew(ttl="1m")
            proxy.cut()  # the interrupted call is repeated

        before = signal.signal(signal.SIGUSR1, strike)
        try:
            signal_during_renewal(proxy)
            lease.renew()
        finally:
            signal.signal(signal.SIGUSR1, before)
        assert holders(k) == ["a"]
        assert lease.release() == Released.RELEASED


@pytest.mark.parametrize("renew", [False, True])
def test_a_forked_child_cannot_touch_the_lease_of_its_parent(k: Konductor, *, renew: bool) -> None:
    lease = k.semaphore("one").acquire(ttl="30s", holder="a", renew=renew)
    child = os.fork()
    if child == 0:
        code = 1
        try:
            signal.alarm(int(PATIENCE))
            for use in (lease.release, lease.renew, lambda: lease.lost):
                with pytest.raises(NotHolder, match="held by another process"):
                    use()
            lease.__exit__(None)  # it leaves the block in which it was forked
            code = 0
        finally:
            os._exit(code)
    assert os.waitpid(child, 0)[1] == 0
    assert holders(k) == ["a"]
    assert lease.release() is Released.RELEASED


def test_a_forked_child_has_connections_of_its_own(k: Konductor) -> None:
    k.semaphore("two").define(permits=1)
    child = os.fork()
    if child == 0:
        code = 1
        try:
            with k.semaphore("two").acquire(ttl="30s", timeout=PATIENCE, renew=True):
                code = 0
        finally:
            os._exit(code)
    with k.semaphore("one").acquire(ttl="30s", holder="a"):
        assert holders(k) == ["a"]
    assert os.waitpid(child, 0)[1] == 0


def test_a_forked_child_uses_no_connection_that_its_parent_had_borrowed(k: Konductor) -> None:
    pool = k.driver.servers.owner("").pool
    connection = pool.borrow_for_wait(math.inf)
    child = os.fork()
    if child == 0:
        pool.release(connection)
        os._exit(0 if k.driver.servers.owner("").pool.borrow_idle() is None else 1)
    assert os.waitpid(child, 0)[1] == 0
    assert connection.exchange(("PING",)) == "PONG"
    pool.release(connection)


@pytest.mark.parametrize("kind", SERVERS)
def test_a_renewed_lease_outlives_a_crash_of_a_server_that_keeps_a_log(fresh_server, kind, monkeypatch):
    server = fresh_server(kind, options={"appendonly": "yes", "appendfsync": "always"})
    with Konductor(server.url, namespace="races") as k, server.client() as client:
        clock = SteppedClock(monkeypatch, client)
        k.semaphore("one").define(permits=1)
        with k.semaphore("one").acquire(ttl=TTL, renew=True, holder="a") as lease:
            clock.outlast(TTL)
            server.kill()
            clock.suspend(TTL / 2)
            until(lambda: 0 < clock.pause_left <= leases.RETRY, "a renewal has failed")
            server.start()
            until(lambda: lease.expires_in > 0.9 * TTL, "it is renewed again")
            assert holders(k) == ["a"]
            assert not lease.lost.is_set()


WITHOUT_FILES = """
import os, resource, sys
from konductor_core import Konductor
with Konductor(sys.argv[1], namespace="races") as k:
    lease = k.semaphore("one").acquire(ttl="1m", renew=True)
    free = os.dup(0)
    os.close(free)
    resource.setrlimit(resource.RLIMIT_NOFILE, (free, free))  # from here on no file can be opened
    print(lease.renew().release())
"""


def test_a_holder_that_can_read_no_more_files_renews_and_releases(k: Konductor, any_server: Server) -> None:
    process = subprocess.run(
        [sys.executable, "-c", WITHOUT_FILES, any_server.url], check=True, capture_output=True, text=True
    )
    assert process.stdout == "released\n"
    assert holders(k) == []
