"""The warning about a lease that is still renewed, although the program can no longer release it."""

import asyncio
import gc
import inspect
import subprocess
import sys
import threading
import warnings

import pytest

from konductor_core import AsyncKonductor, Konductor
from konductor_core.handles import abandonment
from tests.support.servers import PATIENCE, eventually

HOUR = 3600
IS_WARNING_DUE = abandonment.Reachability.is_warning_due
"""The real method, which tests/conftest.py turns off."""


async def done(result):
    return await result if inspect.isawaitable(result) else result


class Program:
    """A client of either sort, and the warnings that it gives."""

    def __init__(self, k, clock, caught, caplog):
        self.k, self.clock, self._caught, self._caplog = k, clock, caught, caplog

    def mutex(self, key):
        return self.k.mutex("m", key=key)

    @property
    def warned(self):
        """The objects of the `ResourceWarning`s so far."""
        return sorted(
            str(warning.message).split()[0] for warning in self._caught if warning.category is ResourceWarning
        )

    async def assert_abandoned(self, *refs):
        """Assert that just these objects are warned about, once each, by the time that later leaks are."""
        markers = []
        for key in ("first", "second"):
            await done(self.mutex(key).lock())
            markers.append(f"mutex/m/{key}")
            gc.collect()
            await eventually(self._has_warned([*refs, *markers]), "it warns")
        assert self.warned == sorted([*refs, *markers])
        assert sorted(text.split()[0] for text in self._caplog.messages) == self.warned

    def _has_warned(self, refs):
        def has_warned():
            self.clock.suspend(1)
            return set(refs) <= set(self.warned)

        return has_warned


@pytest.fixture(params=[Konductor, AsyncKonductor])
def program(request, k, clock, caplog, monkeypatch):
    monkeypatch.setattr("konductor_core.flows.acquisition.leases.LOOK", 0.01)
    k.mutex("m").define(ttl=HOUR, keyed=True)
    k.once("o").define(ttl=HOUR)
    client = request.param(request.getfixturevalue("any_server").url, namespace="team")
    # Leases that other tests have left stay without a warning.
    monkeypatch.setattr(
        abandonment.Reachability,
        "is_warning_due",
        lambda self, *arguments: self.lease()._driver is client.driver and IS_WARNING_DUE(self, *arguments),
    )
    with warnings.catch_warnings(record=True, action="always", category=ResourceWarning) as caught:
        yield Program(client, clock, caught, caplog)
    if request.param is Konductor:
        client.close()


async def test_each_dropped_lease_is_warned_about_once_and_stays_renewed(program, k):
    await done(program.mutex("dropped").lock())
    await done(program.k.once("o").begin())
    await done(program.k.acquire_all({"mutex/m/a": 1, "mutex/m/b": 1}))
    used = await done(program.mutex("used").lock())
    await done(used.renew())
    assert not any(event.is_set() for event in (used.lost, used.overdue, used.superseded))
    assert "mutex/m/used" in repr(used)
    del used
    await program.assert_abandoned("mutex/m/dropped", "once/o", "mutex/m/a", "mutex/m/b", "mutex/m/used")
    program.clock.advance(HOUR / 2)
    await eventually(lambda: k.mutex("m", key="dropped").status().counters["renewals"], "it is renewed")


async def test_a_task_that_fails_abandons_its_lease_although_the_handle_stays(program):
    mutex = program.mutex("task")

    async def fail():
        lease = await done(mutex.lock())
        raise ZeroDivisionError(lease.ref)

    await asyncio.gather(fail(), return_exceptions=True)
    await program.assert_abandoned("mutex/m/task")


@pytest.mark.parametrize("program", [Konductor], indirect=True)
async def test_a_thread_that_ends_abandons_its_lease_although_the_handle_stays(program):
    mutex = program.mutex("thread")
    thread = threading.Thread(target=mutex.lock)
    thread.start()
    thread.join()
    await program.assert_abandoned("mutex/m/thread")


async def test_a_lease_that_the_program_can_release_gets_no_warning(program):
    kept = await asyncio.create_task(done(program.mutex("kept").lock()))
    several = await done(program.k.acquire_all({"mutex/m/a": 1}))
    handle = program.mutex("handle")
    await done(handle.lock())
    await done(program.mutex("named").lock(holder="me"))
    holder = (await done(program.mutex("read").lock())).holder
    await done(program.mutex("expiring").lock(ttl=HOUR))
    await done((await done(program.mutex("released").lock())).release())
    other_handle = program.mutex("renewed")
    await done(other_handle.lock())
    renewed = await done(other_handle.renew())
    del other_handle
    if isinstance(program.k, Konductor):
        with program.mutex("block"), program.mutex("lock").lock():
            await program.assert_abandoned()
    else:
        async with program.mutex("block"), program.mutex("lock").lock():
            await program.assert_abandoned()
    releases = [kept.release, several[0].release, handle.unlock, renewed.release]
    assert [await done(release()) for release in releases] == ["released"] * 4
    assert await done(program.mutex("read").unlock(holder)) == "released"
    assert not handle._acquired._leases


async def test_on_lost_gets_the_programs_own_lease(program, k):
    told = []
    lease = await done(program.mutex("a").lock(on_lost=told.append))
    k.mutex("m", key="a").force_release(lease.holder)
    program.clock.advance(HOUR / 2)
    await eventually(lambda: told, "it is told")
    assert told[0] is lease


EXITING = """
import atexit, sys, time
from konductor_core import Konductor
from konductor_core.handles import abandonment
abandonment.GRACE_SECONDS = 0
kept = [Konductor(sys.argv[1], namespace="team").semaphore("two").acquire()]
atexit.register(lambda: (kept.clear(), time.sleep(0.6)))
"""


def test_a_program_that_exits_with_a_lease_gets_no_warning(k, any_server):
    command = [sys.executable, "-W", "error", "-c", EXITING, any_server.url]
    assert (
        "semaphore/two"
        not in subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=True).stderr
    )
