"""The machine sleeps over a lease: the boot clock goes on, timers and the monotonic clock stand still."""

import asyncio
import time
from typing import TYPE_CHECKING

import pytest

from konductor_core import AsyncKonductor, Konductor
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.support.servers import Server

HOUR = 3600.0


@pytest.fixture
def sleep_for(monkeypatch: pytest.MonkeyPatch) -> Callable[[float], None]:
    """Return what puts the boot clock forward alone, as a suspend of the machine does."""
    real = time.clock_gettime

    def sleep_for(seconds: float) -> None:
        monkeypatch.setattr(time, "clock_gettime", lambda clock: real(clock) + seconds * (clock == time.CLOCK_BOOTTIME))

    return sleep_for


def test_after_a_sleep_longer_than_its_ttl_a_lease_is_lost_before_its_next_renewal(
    any_server: Server, sleep_for: Callable[[float], None]
) -> None:
    with Konductor(any_server.url, namespace="races") as k:
        k.semaphore("one").define(permits=2)
        renewed, plain = (k.semaphore("one").acquire(ttl="30m", renew=renew) for renew in (True, False))
        sleep_for(HOUR)
        assert (renewed.expires_in, plain.expires_in) == (0, 0)
        assert renewed.lost.wait(PATIENCE)


def test_a_task_learns_before_its_next_renewal_that_the_machine_slept_over_its_lease(
    any_server: Server, sleep_for: Callable[[float], None]
) -> None:
    async def main() -> None:
        async with AsyncKonductor(any_server.url, namespace="races") as k:
            await k.semaphore("one").define(permits=1)
            lease = await k.semaphore("one").acquire(ttl="30m", renew=True)
            await asyncio.sleep(0)
            sleep_for(HOUR)
            assert lease.expires_in == 0
            async with asyncio.timeout(PATIENCE):
                await lease.lost.wait()

    asyncio.run(main())
