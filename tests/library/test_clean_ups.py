"""A clean-up in asyncio, such as a release, runs to its end although its task is cancelled."""

import asyncio
import gc

from konductor_core import Unavailable
from konductor_core.drivers.asyncio_runtime.runtime import finish


async def test_a_clean_up_that_fails_after_a_cancellation_logs_nothing():
    has_begun, may_fail, logged = asyncio.Event(), asyncio.Event(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(context["message"]))

    async def release():
        has_begun.set()
        await may_fail.wait()
        raise Unavailable("Redis is down")

    task = asyncio.create_task(finish(release))
    await has_begun.wait()
    task.cancel()
    may_fail.set()
    await asyncio.wait({task})
    assert task.cancelled()
    del task  # its cancellation refers to the task of the clean-up, which logs when it is collected
    gc.collect()
    assert logged == []
