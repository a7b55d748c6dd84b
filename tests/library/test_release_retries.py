"""A release without an answer goes on in the background, and ends only the acquires that the failed call covered."""

import asyncio
import inspect
import os
import subprocess
import sys
import threading

import pytest

from konductor_core import AsyncKonductor, Konductor, LeaseLost, Unavailable, WouldBlock
from konductor_core.drivers.thread_runtime import poller
from konductor_core.flows.acquisition.release_retries import ReleaseRetry
from konductor_core.flows.protocol.steps import Sleep
from konductor_core.settings.config import Settings
from konductor_core.storage.functions import FUNCTIONS
from tests.support.proxy import Proxy
from tests.support.servers import PATIENCE, eventually, full_of_threads

RELEASE = FUNCTIONS["permit_release"]


async def done(result):
    """Return the result of a call of either client."""
    return await result if inspect.isawaitable(result) else result


async def end_block(lease, error=None):
    end = getattr(lease, "__aexit__", None) or lease.__exit__
    await done(end(error and type(error), error, None))


async def release(lease):
    await done(lease.release())


class Outage:
    """The client `k` behind a proxy, and the client `direct` that always reaches Redis.

    The retries of `k` pause until `let_retries_end`, so that a test decides what happens before them.
    """

    def __init__(self, server, proxy, client_class, monkeypatch):
        self.server, self.proxy, self._client_class = server, proxy, client_class
        self.k = self.client()
        self.direct = Konductor(server.url, namespace="team")
        self.direct.mutex("m").define(ttl="1h")
        self.results, self.begun = [], 0
        self.is_paused = True
        persist = ReleaseRetry.persist

        def pause_and_persist(retry):
            while self.is_paused:
                yield Sleep(0.01)
            self.results.append((yield from persist(retry)))
            return self.results[-1]

        def begin(retry):
            self.begun += 1
            return pause_and_persist(retry)

        monkeypatch.setattr(ReleaseRetry, "persist", begin)

    def client(self, **options):
        settings = Settings.load({"redis_url": self.proxy.url, "namespace": "team"})._replace(retries=0)
        return self._client_class(settings=settings, **options)

    async def fail(self, call, fault="refused"):
        """Let a call fail, either before Redis gets it or after Redis has run it."""
        if fault == "refused":
            self.proxy.refuse()
        else:
            self.proxy.lose_reply(RELEASE)
        with pytest.raises(Unavailable):
            await done(call())
        self.proxy.heal()

    def forget_replies(self):
        """Do what Redis does after 60 s."""
        with self.server.client() as redis:
            for key in redis.keys("konductor:*:did:*"):
                redis.delete(key)

    async def let_retries_end(self):
        assert self.begun
        self.is_paused = False
        await eventually(lambda: len(self.results) == self.begun, "the retries have ended")

    def holders(self, ref="mutex/m"):
        return [lease.holder for lease in self.direct.permits(ref).status().holders]


@pytest.fixture(params=[Konductor, AsyncKonductor])
def outage(request, any_server, monkeypatch):
    with Proxy(any_server) as proxy:
        outage = Outage(any_server, proxy, request.param, monkeypatch)
        with outage.direct:
            yield outage
        if isinstance(outage.k, Konductor):  # the connections of the other client end with their event loop
            outage.k.close()
        outage.is_paused = False


ends = pytest.mark.parametrize("end", [end_block, release])
faults = pytest.mark.parametrize("fault", ["refused", "reply lost"])


@ends
@pytest.mark.parametrize("holder", [None, "loader"])
async def test_a_failed_release_frees_each_kind_of_lock(outage, end, holder):
    outage.direct.rwmutex("rw").define(ttl="1h")
    outage.direct.lease("leader").define(ttl="1h")
    outage.direct.semaphore("db").define(slots=["a", "b"], ttl="1h")
    outage.direct.mutex("table").define(keyed=True, ttl="1h")
    amounts = {"mutex/m": 1, "rwmutex/rw": "write", "lease/leader": 1, "semaphore/db": 2, "mutex/table/orders": 1}
    leases = await done(outage.k.acquire_all(amounts, holder=holder, renew=True))
    await outage.fail(lambda: end(leases))
    assert all(outage.holders(ref) for ref in amounts)
    await outage.let_retries_end()
    assert outage.direct.acquire_all(amounts, timeout=0)
    assert not leases.lost.is_set()


async def test_the_retry_goes_on_until_redis_answers(outage, monkeypatch):
    attempts, attempt = [], ReleaseRetry.attempt
    monkeypatch.setattr(ReleaseRetry, "attempt", lambda *arguments: attempts.append(1) or attempt(*arguments))
    lease = await done(outage.k.mutex("m").lock())
    outage.proxy.refuse()
    await end_block(lease, ValueError())  # the error of the block hides that of the release
    outage.is_paused = False
    await eventually(lambda: len(attempts) > 1, "an attempt has failed")
    outage.proxy.heal()
    await outage.let_retries_end()
    assert outage.holders() == []


@ends
@faults
@pytest.mark.parametrize("is_forgotten", [False, True], ids=["at once", "a minute later"])
@pytest.mark.parametrize("later_client", ["same", "other"])
async def test_a_later_acquire_under_the_same_name_keeps_the_lock(outage, end, fault, is_forgotten, later_client):
    # Another client's share keeps the lease, and so its token, even if Redis runs the failed call.
    bridge = outage.direct.mutex("m").lock(holder="loader")
    first = await done(outage.k.mutex("m").lock(holder="loader"))
    await outage.fail(lambda: end(first), fault)
    client = outage.k if later_client == "same" else outage.direct
    later = await done(client.mutex("m").lock(holder="loader"))
    await end_block(bridge)
    if is_forgotten:
        outage.forget_replies()
    await outage.let_retries_end()
    assert (later.token, later.lost.is_set()) == (first.token, False)
    with pytest.raises(WouldBlock):
        outage.direct.mutex("m").lock(timeout=0)
    await done(later.renew())
    await end_block(later)
    assert outage.holders() == []


@ends
@faults
@pytest.mark.parametrize("holder", [None, "loader"])
@pytest.mark.parametrize("later_client", ["same", "pod"])
async def test_a_later_acquire_keeps_a_lock_that_had_one_member(outage, end, fault, holder, later_client):
    """`koncli mutex lock` acts for its pod or host, which is also the member under a made-up name."""
    first = await done(outage.k.mutex("m").lock(holder=holder))
    await outage.fail(lambda: end(first), fault)
    client = outage.k if later_client == "same" else outage.direct.as_pod()
    later = await done(client.mutex("m").lock(holder=first.holder))
    outage.forget_replies()
    await outage.let_retries_end()
    assert (later.token == first.token, outage.holders()) == (fault == "refused", [first.holder])
    await done(later.renew())


async def test_the_retry_takes_nothing_over(outage):
    client = outage.client(holder_takeover=True)
    first = await done(client.mutex("m").lock(holder="loader"))
    await outage.fail(first.release)
    later = outage.direct.mutex("m").lock(holder="loader")
    await outage.let_retries_end()
    assert later.renew().token == first.token
    await done(client.close())


@pytest.mark.parametrize("through", ["lease", "handle"])
async def test_the_retry_of_a_release_ends_the_clients_earlier_acquires(outage, through):
    mutex = outage.k.mutex("m")
    earlier, lease = await done(mutex.lock(holder="loader")), await done(mutex.lock(holder="loader"))
    await outage.fail(lease.release if through == "lease" else mutex.unlock)
    assert earlier.lost.is_set()
    for ended in (earlier, lease):
        with pytest.raises(LeaseLost):
            await done(ended.renew())
    await outage.let_retries_end()
    assert outage.holders() == []


async def test_the_retry_of_a_block_spares_the_clients_other_blocks(outage):
    mutex = outage.k.mutex("m")
    outer, inner = await done(mutex.lock(holder="loader")), await done(mutex.lock(holder="loader"))
    await outage.fail(lambda: end_block(inner))
    await outage.let_retries_end()
    assert (outer.lost.is_set(), outage.holders()) == (False, ["loader"])
    await end_block(outer)
    assert outage.holders() == []


async def test_an_acquire_during_the_failed_call_learns_that_the_call_may_have_ended_it(outage):
    mutex, joined = outage.k.mutex("m"), []
    first = await done(mutex.lock(holder="loader"))

    def join(*_):
        del outage.k.driver.call
        joined.append(mutex.lock(holder="loader"))

    def join_and_fail(*_):
        join()
        raise Unavailable("no answer", passing=True)

    async def await_join_and_fail(*_):
        join()
        joined[0] = await joined[0]
        raise Unavailable("no answer", passing=True)

    outage.k.driver.call = join_and_fail if isinstance(outage.k, Konductor) else await_join_and_fail
    with pytest.raises(Unavailable):
        await release(first)
    await outage.let_retries_end()
    assert (joined[0].lost.is_set(), outage.holders()) == (True, ["loader"])


@faults
@pytest.mark.parametrize("kind", ["semaphore", "rwmutex"])
async def test_a_handles_release_that_may_have_meant_the_default_holder_is_not_retried(outage, fault, kind):
    outage.direct.semaphore("x").define(2, ttl="1h")
    outage.direct.rwmutex("x").define(ttl="1h")
    handle = outage.k.permits(f"{kind}/x")
    outage.direct.permits(f"{kind}/x").take(1, holder=handle.holder_name())
    other = await done(handle.take(1, holder="other"))
    await outage.fail(handle.release, fault)
    assert (outage.begun, other.lost.is_set()) == (0, False)
    assert "other" in outage.holders(f"{kind}/x")


@pytest.mark.parametrize("ref", ["mutex/m", "lease/x", "rwmutex/x", "semaphore/x"])
async def test_a_handles_release_that_can_mean_only_the_callers_lease_is_retried(outage, ref):
    outage.direct.lease("x").define(ttl="1h")
    outage.direct.rwmutex("x").define(ttl="1h")
    outage.direct.semaphore("x").define(2, ttl="1h")
    handle = outage.k.permits(ref)
    lease = await done(handle.write() if ref == "rwmutex/x" else handle.take(1))
    await outage.fail(lambda: handle.release(token=lease.token if ref == "semaphore/x" else None))
    await outage.let_retries_end()
    assert outage.holders(ref) == []


async def test_a_handles_release_is_retried_once_the_default_holder_is_known_to_have_nothing(outage, monkeypatch):
    outage.direct.semaphore("two").define(2, ttl="1h")
    two = outage.k.semaphore("two")
    lease = await done(two.acquire())
    release_lease = lease.release
    monkeypatch.setattr(lease, "release", lambda: outage.proxy.refuse() or release_lease())
    with pytest.raises(Unavailable):
        await done(two.release())
    outage.proxy.heal()
    await outage.let_retries_end()
    assert outage.holders("semaphore/two") == []


@pytest.mark.parametrize("holder", [None, "loader"])
@pytest.mark.parametrize("renewer", ["client", "pod"])
@pytest.mark.parametrize("how", ["name", "token", "adopt"])
async def test_the_retry_spares_a_lease_that_was_renewed_by_name_or_adopted(outage, holder, renewer, how):
    lease = await done(outage.k.mutex("m").lock(holder=holder))
    await outage.fail(lease.release)
    mutex = (outage.direct if renewer == "client" else outage.direct.as_pod()).mutex("m")
    if how == "adopt":
        mutex.adopt(lease.holder, lease.token, ttl="1h", expires_in=3600).renew()
    else:
        mutex.renew(lease.holder, lease.token if how == "token" else None)
    await outage.let_retries_end()
    assert outage.holders() == [lease.holder]


@pytest.mark.parametrize("holder", [None, "loader"])
async def test_renewals_through_the_lease_do_not_prevent_the_retry(outage, holder):
    lease = await done(outage.k.mutex("m").lock(holder=holder))
    await done(lease.renew())
    await outage.fail(lease.release)
    await outage.let_retries_end()
    assert outage.holders() == []


async def test_the_release_of_a_lease_that_was_marked_as_lost_is_retried(outage):
    lease = await done(outage.k.mutex("m").lock(holder="loader"))
    lease._taker = threading.Thread()  # as if another thread or task had acquired it
    await outage.fail(lambda: outage.k.mutex("m").unlock("loader"))
    assert lease.lost.is_set()
    await outage.fail(lambda: end_block(lease))
    await outage.let_retries_end()
    assert outage.holders() == []


@pytest.mark.parametrize("holder", [None, "service"])
@pytest.mark.parametrize("is_retried_first", [False, True])
async def test_a_repeated_release_means_the_same_lease_and_reports_no_loss(outage, caplog, holder, is_retried_first):
    outage.direct.semaphore("two").define(2, ttl="1h")
    client = outage.client(holder=holder)
    two = client.semaphore("two")
    await done(two.acquire(holder="earlier"))
    lease = await done(two.acquire(renew=True))
    await outage.fail(two.release if holder else lease.release)
    if is_retried_first:
        await outage.let_retries_end()
        outage.forget_replies()
    assert await done(two.release()) == "released"
    await outage.let_retries_end()
    assert (outage.holders("semaphore/two"), caplog.messages) == (["earlier"], [])
    await done(client.close())


async def test_a_repeated_release_spares_a_later_acquire(outage):
    first = await done(outage.k.mutex("m").lock(holder="loader"))
    await outage.fail(first.release)
    later = await done(outage.k.mutex("m").lock(holder="loader"))
    await release(first)
    await end_block(first)
    assert (later.lost.is_set(), outage.holders()) == (False, ["loader"])


async def test_releases_by_name_and_by_force_are_not_retried(outage):
    mutex = outage.k.mutex("m")
    lease = await done(mutex.lock(holder="loader"))
    await outage.fail(lambda: mutex.unlock("loader"))
    await outage.fail(lambda: mutex.force_release("loader"))
    await outage.fail(mutex.adopt("loader", lease.token, ttl="1h", expires_in=3600).release)
    of_pod = await done(outage.k.as_pod().mutex("m").lock(holder="loader"))
    await outage.fail(of_pod.release)
    assert outage.begun == 0


@pytest.mark.parametrize("is_joined", [False, True])
async def test_a_failed_run_of_a_once_is_released_unless_it_is_begun_again(outage, is_joined):
    once = outage.k.once("o")
    await done(once.define(ttl="1h"))
    await done(once.begin(holder="migrate", renew=True))
    await outage.fail(once.fail)
    later = outage.direct.once("o").begin(holder="migrate") if is_joined else None
    await outage.let_retries_end()
    if later:
        assert later.complete().counted
    else:
        assert outage.direct.once("o").status().holders == ()
        await done(once.fail())


async def test_fail_means_a_newer_run_after_the_retry_has_ended_the_callers_run(outage):
    client = outage.client(holder="migrate")
    once = client.once("o")
    await done(once.define(ttl="1h"))
    run = await done(once.begin())
    await outage.fail(once.fail)
    await outage.let_retries_end()
    await eventually(lambda: not run.expires_in, "the run has got the answer")
    await done(client.once("o").begin())
    await done(once.fail())
    assert outage.direct.once("o").status().holders == ()
    await done(client.close())


async def test_a_run_whose_completion_has_failed_stays_held(outage):
    outage.direct.once("o").define(ttl="1h")
    run = await done(outage.k.once("o").begin())
    await outage.fail(run.complete)
    await outage.fail(run.fail)  # as at the end of the block in which `complete` has raised
    assert (outage.begun, (await done(run.complete())).counted) == (0, True)


async def test_the_retry_ends_when_the_lease_has_expired(outage, clock):
    lease = await done(outage.k.mutex("m").lock(renew=True))
    await outage.fail(lease.release)
    outage.proxy.refuse()
    clock.advance(3601)
    await outage.let_retries_end()
    assert (outage.results, outage.direct.mutex("m").status().counters["renewals"]) == ([None], 0)


async def test_the_retry_ends_when_the_client_is_closed(outage):
    tasks = asyncio.all_tasks()
    lease = await done(outage.k.mutex("m").lock())
    await outage.fail(lease.release)
    await done(outage.k.close())
    if isinstance(outage.k, Konductor):
        await outage.let_retries_end()
    assert (asyncio.all_tasks(), outage.holders()) == (tasks, [lease.holder])


@pytest.mark.parametrize("outage", [AsyncKonductor], indirect=True)
async def test_the_retry_outlasts_a_cancelled_task(outage):
    async def work():
        async with outage.k.mutex("m"):
            outage.proxy.refuse()
            asyncio.current_task().cancel()

    with pytest.raises(asyncio.CancelledError):
        await asyncio.create_task(work())
    outage.proxy.heal()
    await outage.let_retries_end()
    assert outage.holders() == []


@pytest.mark.parametrize("outage", [Konductor], indirect=True)
@pytest.mark.parametrize("has_poller", [False, True])
async def test_the_call_raises_as_usual_if_no_thread_can_start(outage, monkeypatch, has_poller):
    lease = outage.k.mutex("m").lock(renew=has_poller)
    if not has_poller:
        monkeypatch.setattr(poller, "_POLLERS", {})
    with full_of_threads():
        await outage.fail(lease.release)
    if has_poller:
        await outage.let_retries_end()
    else:
        assert lease.release() == "released"
    assert outage.holders() == []


PROGRAMS = {
    "threads": """
with suppress(Unavailable), Konductor(namespace="team").mutex("m"):
    input("held\\n")
if os.fork() == 0:
    sys.exit()
os.wait()
""",
    "asyncio": """
async def main():
    with suppress(Unavailable):
        async with AsyncKonductor(namespace="team").mutex("m"):
            input("held\\n")
asyncio.run(main())
""",
    "asyncio, at the end of the loop": """
async def work(held):
    async with AsyncKonductor(namespace="team").mutex("m"):
        held.set()
        await asyncio.Event().wait()
async def main():
    held = asyncio.Event()
    task = asyncio.create_task(work(held))
    await held.wait()
    input("held\\n")
asyncio.run(main())
""",
}
IMPORTS = """
import asyncio, os, sys
from contextlib import suppress
from konductor_core import AsyncKonductor, Konductor, Unavailable
"""


@pytest.mark.parametrize("program", PROGRAMS)
def test_the_retry_does_not_keep_a_process_from_exiting(any_server, program):
    with Konductor(any_server.url, namespace="team") as direct, Proxy(any_server) as proxy:
        direct.mutex("m").define(ttl="1h")
        env = {**os.environ, "KONDUCTOR_REDIS_URL": proxy.url, "KONDUCTOR_RETRIES": "0"}
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", IMPORTS + PROGRAMS[program]]
        with subprocess.Popen(command, env=env, text=True, **pipes) as process:
            assert process.stdout.readline() == "held\n"
            proxy.refuse()
            _, errors = process.communicate("\n", PATIENCE)
        assert (process.returncode, errors) == (0, "")
