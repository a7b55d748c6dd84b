"""A habit of threading, asyncio or redis-py that does not work fails with Konductor's spelling."""

import re

import pytest

from konductor_core import AsyncKonductor, InvalidInput, WaitTimeout


def enter(handle):
    with handle:
        pass


@pytest.mark.parametrize(
    "habit, error, ours",
    [
        (lambda k: k.lock("m"), AttributeError, "mutex(name)"),
        (lambda k: k.mutex("m").acquire(), AttributeError, "lock()"),
        (lambda k: k.mutex("m", timeout=3), TypeError, "lock(ttl="),
        (lambda k: k.mutex("m").renew(30), InvalidInput, "renew(ttl="),
        (lambda k: k.mutex("m").locked(), AttributeError, "status().holders"),
        (lambda k: k.mutex("m").extend(5), AttributeError, "renew(ttl=lease.expires_in + SECONDS)"),
        (lambda k: k.mutex("m").lock(blocking=False), TypeError, "timeout=0"),
        (lambda k: k.mutex("m").lock(False), InvalidInput, "timeout=0"),  # noqa: FBT003
        (lambda k: k.mutex("m").lock(timeout=-1), InvalidInput, "timeout=None"),
        (lambda k: enter(k.mutex("m").guard(blocking_timeout=1)), TypeError, "use timeout="),
        (lambda k: k.rwmutex("m").acquire(), AttributeError, "read() or write()"),
        (lambda k: enter(k.rwmutex("m")), TypeError, "write_guard()"),
        (lambda k: k.lease("m").unlock(), AttributeError, "release()"),
        (lambda k: k.semaphore("two").acquire(blocking=False), TypeError, "timeout=0"),
        (lambda k: k.semaphore("two").acquire(False), InvalidInput, "timeout=0"),  # noqa: FBT003
        (lambda k: k.semaphore("two").release(2), InvalidInput, "release() for each acquire"),
        (lambda k: k.semaphore("two").release(n=2), TypeError, "release() for each acquire"),
        (lambda k: k.semaphore("two").acquire().owned(), AttributeError, "expires_in"),
        (lambda k: enter(k.once("o")), TypeError, "begin("),
        (lambda k: enter(k.barrier("b")), TypeError, "arrive_and_wait()"),
        (lambda k: k.barrier("b").abort(), AttributeError, "fail(reason)"),
        (lambda k: k.barrier("b").wait("1ms"), WaitTimeout, "arrive_and_wait()"),
        (lambda k: k.gate("g").set(), AttributeError, "open()"),
        (lambda k: k.waitgroup("w").join(), AttributeError, "wait()"),
    ],
)
def test_the_error_names_our_spelling(k, habit, error, ours):
    with pytest.raises(error, match=re.escape(ours)):
        habit(k)


async def test_in_asyncio_too(any_server):
    async with AsyncKonductor(any_server.url, namespace="team") as k:
        with pytest.raises(TypeError, match="timeout=0"):
            await k.semaphore("s").acquire(blocking=False)
        with pytest.raises(TypeError, match="write_guard"):
            async with k.rwmutex("m"):
                pass
        assert not hasattr(k.mutex("m"), "acquire")
