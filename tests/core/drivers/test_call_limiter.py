"""The turns of concurrent calls."""

import asyncio
from math import inf
from types import SimpleNamespace

import pytest
import redis

from konductor_core.drivers._async.call_limiter import AsyncCallLimiter
from konductor_core.drivers._async.multiplexer import AsyncWaitMultiplexer
from konductor_core.drivers._sync.call_limiter import CallLimiter
from konductor_core.drivers.asyncio_runtime import runtime as tasks
from konductor_core.drivers.thread_runtime import runtime as threads
from konductor_core.flows.protocol.steps import Block, Call, Lane
from konductor_core.values.clock import boottime


@pytest.mark.parametrize("crowded", [Lane.JOINING, Lane.WAITING, Lane.LEAVING])
def test_a_renewal_passes_a_crowded_lane_which_keeps_its_order(crowded):
    call_limiter, order = AsyncCallLimiter(), []

    async def call(name, lane):
        await call_limiter.enter(name, lane, inf)
        order.append(name)
        assert len(call_limiter.running) <= tasks.CALLS_AT_ONCE
        await asyncio.sleep(0)
        call_limiter.leave(name)

    async def main():
        await asyncio.gather(*(call(number, crowded) for number in range(100)), call("renewal", Lane.ORDINARY))

    asyncio.run(main())
    assert order.index("renewal") <= tasks.CALLS_AT_ONCE + 1
    assert [name for name in order if name != "renewal"] == list(range(100))


def test_a_long_lane_recovers_after_all_its_calls_have_run_out_of_time(monkeypatch):
    call_limiter, now = AsyncCallLimiter(), [0]
    monkeypatch.setattr("konductor_core.drivers._async.call_limiter.boottime", lambda: now[0])

    async def call(number):
        try:
            until = await call_limiter.enter(number, Lane.JOINING, 100)
            await asyncio.sleep(0)
            now[0] = 200  # the event loop was busy for so long
            if until > now[0]:
                call_limiter.answered_at = now[0]
            return until > now[0]
        finally:
            call_limiter.leave(number)

    async def main():
        return await asyncio.gather(*(call(number) for number in range(1200)), return_exceptions=True)

    assert asyncio.run(main())[-100:] == [True] * 100


@pytest.mark.parametrize("is_queued", [False, True])
def test_a_message_lets_its_waiters_heartbeat_pass_the_others(is_queued):
    call_limiter, order = AsyncCallLimiter(), []
    calls = [Call("acquire", "key", (), lane=Lane.WAITING) for _ in range(100)]
    mailbox = AsyncWaitMultiplexer(SimpleNamespace(master_identity=None), call_limiter).mailbox(
        Block("ns", "r", ("wake",), 1), print
    )

    async def perform(call):
        await call_limiter.enter(call, call.lane, inf)
        order.append(call)
        await asyncio.sleep(0)
        call_limiter.leave(call)

    async def main():
        mailbox.note_call(calls[-1])
        performing = asyncio.gather(*map(perform, calls))
        if is_queued:
            await asyncio.sleep(0)
        mailbox.deliver("wake", "look")
        await performing

    asyncio.run(main())
    assert order.index(calls[-1]) <= tasks.CALLS_AT_ONCE + 1


def taken(until):
    call_limiter = CallLimiter()
    for number in range(threads.CALLS_AT_ONCE):
        call_limiter.enter(number, Lane.ORDINARY, until)
    return call_limiter


def test_a_call_that_has_given_up_gets_no_turn():
    call_limiter = taken(inf)
    with pytest.raises(redis.TimeoutError):
        call_limiter.enter("late", Lane.ORDINARY, boottime() + 0.01)
    call_limiter.leave("late")
    call_limiter.leave(0)
    assert "late" not in call_limiter.running


def test_turns_that_were_never_left_end_with_their_deadlines():
    call_limiter = taken(boottime() - 1)
    call_limiter.enter("next", Lane.ORDINARY, boottime() + 30)
    assert list(call_limiter.running) == ["next"]
