"""Each public call is interrupted at every step: by a signal, by asyncio and by anyio. Nothing may be left of it."""

import asyncio
import gc
import itertools
import signal
import sys
from contextlib import nullcontext, suppress

import anyio
import pytest
import redis

from konductor_core import AsyncKonductor, Konductor, WaitTimeout
from tests.support.servers import until

pytestmark = pytest.mark.connections

BRIEF = "3ms"


class AlarmError(TimeoutError, ValueError, RuntimeError, LookupError, redis.ResponseError, redis.TimeoutError):
    """Of all the classes that Konductor and redis-py catch."""


class World:
    """The objects, as another client sees them."""

    def __init__(self, k, client):
        self.k, self._client = k, client
        for name in ("free", "taken"):
            k.mutex(name).define()
        k.lease("leader").define()
        k.rwmutex("shared").define()
        k.once("setup").define()
        k.barrier("all").define(expected=9)
        k.waitgroup("group").define()
        k.waitgroup("group").add("member")
        self.reset()
        assert not self.leftovers()

    def reset(self):
        self.k.once("setup").reset()
        self.k.mutex("taken").lock(holder="other")

    def hand_over(self, _):
        self.k.mutex("taken").release("other")

    def leftovers(self):
        k, left = self.k, {}
        for handle in (k.mutex("free"), k.mutex("taken"), k.lease("leader"), k.rwmutex("shared"), k.once("setup")):
            status = handle.status()
            left[f"leases of {handle.name}"] = [row.holder for row in status.holders if row.holder != "other"]
            left[f"waiters of {handle.name}"] = status.waiting
        barrier = k.barrier("all").status()
        left |= {"arrivals": barrier.arrived, "waiters": barrier.waiting + k.waitgroup("group").status().waiting}
        left["waiting connections"] = [row for row in self._client.client_list() if {"b", "P"} & set(row["flags"])]
        return {what: value for what, value in left.items() if value}


@pytest.fixture
def world(any_server):
    with Konductor(any_server.url, namespace="steps") as k, any_server.client() as client:
        yield World(k, client)


def block(k, _):
    with k.mutex("free"):
        pass


def block_after_a_wait(k, world):
    with k.mutex("taken").guard(on_progress=world.hand_over):
        pass


def renewed_lease_in_a_block(k, _):
    with k.rwmutex("shared").read(renew=True) as lease:
        lease.renew()


def several(k, _):
    with k.acquire_all({"mutex/free": 1, "rwmutex/shared": "write"}, renew=True):
        pass


def values():
    yield 1


def lock_and_release(k, _):
    lease = k.mutex("free").lock(renew=True)
    lease.release()


CALLS = {
    **{
        call.__name__: call for call in (block, block_after_a_wait, renewed_lease_in_a_block, several, lock_and_release)
    },
    "decorator": lambda k, _: k.mutex("free").guard()(str)(),
    "generator": lambda k, _: list(k.mutex("free").guard()(values)()),
    "lead": lambda k, _: k.lease("leader").lead(str),
    "once": lambda k, _: k.once("setup").run(str),
    "timeout": lambda k, _: k.mutex("taken").lock(timeout=BRIEF),
    "arrive_and_wait": lambda k, _: k.barrier("all").arrive_and_wait(timeout=BRIEF),
    "wait": lambda k, _: k.waitgroup("group").wait(timeout=BRIEF),
    "status": lambda k, _: k.mutex("taken").status(),
}


class Striker:
    """Raises a signal at the first place that it has not struck yet, of those where Python runs signal handlers."""

    def __init__(self):
        self.struck, self.last = set(), None

    def __call__(self, frame, event, function):
        is_ours = frame.f_globals["__name__"].startswith("konductor_core.")
        is_io = event == "c_return" and getattr(function, "__name__", "") in {"recv", "recv_into", "sendall"}
        if event not in {"call", "c_return"} or not (is_ours or is_io) or self._is_out_of_reach(frame, event):
            return
        place = (frame.f_code, frame.f_lasti, event, frame.f_back.f_code, frame.f_back.f_lasti)
        if place not in self.struck:
            self.struck.add(place)
            self.last = f"{frame.f_code.co_qualname}:{frame.f_lineno} in {frame.f_back.f_code.co_qualname}"
            signal.raise_signal(signal.SIGUSR1)

    @staticmethod
    def _is_out_of_reach(frame, event):
        """The first instruction of what the program calls with a lease in hand, and a generator that is closing."""
        is_called_here = frame.f_back.f_globals is globals()
        is_first = frame.f_code.co_qualname in {
            *("Guarded.__exit__", "Lease.__enter__", "Leases.__enter__", "even_if_interrupted.<locals>.run")
        }
        return event == "call" and (
            (is_called_here and is_first) or (frame.f_code.co_flags & 0x20 and frame.f_lasti > 8)
        )


@pytest.mark.parametrize("name", CALLS)
def test_a_signals_exception_reaches_the_program_and_leaves_nothing(world, any_server, name):
    def ring(*_):
        raise AlarmError

    def is_interrupted():
        try:
            gc.disable()  # Python drops an exception in a generator of an earlier round that the collector closes
            sys.setprofile(striker)
            CALLS[name](k, world)
        except WaitTimeout:
            pass
        except AlarmError:
            return True
        finally:
            sys.setprofile(None)
            gc.enable()
        return False

    def hand_over(progress, unprofiled=world.hand_over):
        sys.setprofile(None)
        unprofiled(progress)
        sys.setprofile(striker)

    striker, former = Striker(), signal.signal(signal.SIGUSR1, ring)
    try:
        with Konductor(any_server.url, namespace="steps") as k:
            with suppress(WaitTimeout):
                CALLS[name](k, world)  # imports what it needs
            world.hand_over = hand_over
            while True:
                world.reset()
                striker.last = None
                assert is_interrupted() == bool(striker.last), f"the exception was lost at {striker.last}"
                until(lambda: not world.leftovers(), f"nothing is left after an exception at {striker.last}")
                if striker.last is None:
                    break
    finally:
        signal.signal(signal.SIGUSR1, former)
    assert len(striker.struck) > 50


async def hold(context):
    async with context:
        await asyncio.sleep(0)


async def serve(*_):
    await asyncio.sleep(0)


async def renew(k, _):
    async with k.rwmutex("shared").read(renew=True) as lease:
        await lease.renew()


COROUTINES = {
    "block": lambda k, _: hold(k.mutex("free")),
    "block_after_a_wait": lambda k, world: hold(k.mutex("taken").guard(on_progress=world.hand_over)),
    "renew": renew,
    "several": lambda k, _: hold(k.acquire_all({"mutex/free": 1, "rwmutex/shared": "write"}, renew=True)),
    "decorator": lambda k, _: k.mutex("free").guard()(serve)(),
    "lead": lambda k, _: k.lease("leader").lead(serve),
    "once": lambda k, _: k.once("setup").run(serve),
    "timeout": lambda k, _: k.mutex("taken").lock(timeout=BRIEF),
    "arrive_and_wait": lambda k, _: k.barrier("all").arrive_and_wait(timeout=BRIEF),
    "wait": lambda k, _: k.waitgroup("group").wait(timeout=BRIEF),
    "status": lambda k, _: k.mutex("taken").status(),
}


class Suspensions:
    """Runs a coroutine, and calls `cancel` when it suspends for the `nth` time, and with `again` each later time."""

    def __init__(self, coroutine, nth, cancel, *, again):
        self._coroutine, self._nth, self._cancel, self._again = coroutine, nth, cancel, again
        self.count = 0

    def __await__(self):
        resume, value = self._coroutine.send, None
        while True:
            try:
                future = resume(value)
            except StopIteration:
                return
            self.count += 1
            if self.count == self._nth or (self._again and self.count > self._nth):
                self._cancel()
            try:
                resume, value = self._coroutine.send, (yield future)
            except asyncio.CancelledError as error:
                resume, value = self._coroutine.throw, error


@pytest.mark.parametrize("name", COROUTINES)
@pytest.mark.parametrize("by", ["anyio", "asyncio", "asyncio, again and again"])
def test_a_cancelled_call_leaves_nothing(world, any_server, name, by):
    async def is_cancelled(nth):
        """On a new client, so that it is also cancelled while it connects and closes."""

        async def call():
            async with AsyncKonductor(any_server.url, namespace="steps") as k:
                with suppress(WaitTimeout):
                    await COROUTINES[name](k, world)

        with anyio.CancelScope() if by == "anyio" else nullcontext(asyncio.current_task()) as scope:
            steps = Suspensions(call(), nth, scope.cancel, again="again" in by)
            with suppress(asyncio.CancelledError):
                await steps
        return steps.count >= nth

    with any_server.client() as client:
        for nth in itertools.count(1):
            world.reset()
            before = len(client.client_list())
            was_cancelled = asyncio.run(is_cancelled(nth))
            until(lambda: not world.leftovers(), f"nothing is left after a cancellation at step {nth}")
            until(lambda: len(client.client_list()) <= before, "its connections are closed")  # noqa: B023
            if not was_cancelled:
                break
    assert nth > 3
