"""An unexpected exception in the periodic check of one lease loses that lease, and no other."""

import asyncio
import sys
import threading

import pytest

from konductor_core import AsyncKonductor
from konductor_core.drivers.thread_runtime import watches
from konductor_core.flows.acquisition.leases import Watchdog
from tests.support.servers import PATIENCE, eventually, until

HOUR = 3600


def fail_for(monkeypatch, lease, error):
    """Let each check of the lease's deadline raise."""
    check = Watchdog.check

    def fail(watchdog, now):
        if watchdog._lease is lease._state:
            raise error
        return check(watchdog, now)

    monkeypatch.setattr(Watchdog, "check", fail)


@pytest.mark.parametrize("part, error", [("deadline", MemoryError()), ("renewal", SystemExit())])
def test_the_poller_survives_a_check_and_its_lease_is_lost(k, clock, monkeypatch, part, error):
    def add_or_fail(workers, call, deadline):
        if call.__self__._lease is broken._state:
            raise error
        add(workers, call, deadline)

    printed, told, add = [], threading.Event(), watches._Workers.add
    monkeypatch.setattr(sys, "excepthook", lambda *info: printed.append(info))
    broken = k.semaphore("two").acquire(ttl=HOUR, renew=True, on_lost=lambda _: told.set())
    healthy = k.semaphore("two").acquire(ttl=4 * HOUR, renew=True)
    if part == "deadline":
        fail_for(monkeypatch, broken, error)
    else:
        monkeypatch.setattr(watches._Workers, "add", add_or_fail)
    clock.advance(HOUR / 2)
    assert told.wait(PATIENCE)
    assert (broken.lost.is_set(), broken.expires_in, "has failed" in broken.reason) == (True, 0, True)
    until(lambda: printed, "the traceback is printed")
    assert [(raised, trace is not None) for _, raised, trace in printed] == [(error, True)]
    clock.outlast(4 * HOUR)
    assert not healthy.lost.is_set()
    assert healthy.release() == "released"


async def test_with_asyncio_only_the_lease_of_the_check_is_lost(k, any_server, clock, monkeypatch):
    logged, told, error = [], [], MemoryError()
    asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(context["exception"]))
    async with AsyncKonductor(any_server.url, namespace=k.namespace) as client:
        broken = await client.semaphore("two").acquire(ttl=HOUR, renew=True, on_lost=told.append)
        healthy = await client.semaphore("two").acquire(ttl=HOUR, renew=True)
        await eventually(lambda: broken._cancel_timer, "its deadline is watched")
        fail_for(monkeypatch, broken, error)
        await eventually(lambda: told, "on_lost is called")
        assert (broken.lost.is_set(), broken.expires_in, logged) == (True, 0, [error])
        await clock.async_outlast(HOUR)
        assert await healthy.release() == "released"
