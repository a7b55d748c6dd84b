"""Random delays for the controller and the webhook, which make races show: `--jitter SEED`, or `make test-jitter`.

Each of their calls to Redis and to the emulated API is delayed before it is sent, and again before its reply is seen.
So is each event of a watch. The test's own calls stay quick, so a test finds the states between two of their writes.

The seed and the test's name decide the sequence of delays. Which call gets which delay also depends on the machine, so
a seed repeats a failure often, but not always.

`python -m tests.support.jitter SEED ARGUMENTS` runs `konductor-controller` with such delays.
"""

import asyncio
import random
import sys
from contextvars import ContextVar

import pytest

from konductor_core.controller import main
from konductor_core.controller.controller import Controller
from konductor_core.controller.leader import Leader
from konductor_core.drivers.asyncio_runtime.connection import AsyncConnection
from konductor_core.kube_http import HttpKubernetesClient

__all__ = ["Jitter"]

LONGEST_DELAYS = {0.0: 70, 0.01: 15, 0.06: 13, 0.3: 2}
"""The percentage of delays that are drawn up to so many seconds. Tests look every 10 ms, and must hit the gaps."""
_IN_CONTROLLER = ContextVar("in_controller", default=False)


class Jitter:
    def __init__(self, seed):
        self.seed = seed
        self._random = random.Random(seed)

    def draw(self):
        """Return the next delay in seconds."""
        (longest,) = self._random.choices(tuple(LONGEST_DELAYS), tuple(LONGEST_DELAYS.values()))
        return self._random.uniform(0, longest)

    async def delay(self):
        if seconds := self.draw():
            await asyncio.sleep(seconds)

    def delay_calls(self, patch):
        """Delay the calls that controllers and webhooks of this process make."""
        call_api, exchange = HttpKubernetesClient._call, AsyncConnection.exchange

        async def delayed_call(client, *arguments, **options):
            await self.delay()
            try:
                return await call_api(client, *arguments, **options)
            finally:
                await self.delay()

        async def delayed_exchange(connection, command, seconds=None):
            if not _IN_CONTROLLER.get():
                return await exchange(connection, command, seconds)
            if command:
                await self.delay()
            reply = await exchange(connection, command, seconds)
            await self.delay()
            return reply

        patch.setattr(HttpKubernetesClient, "_call", delayed_call)
        patch.setattr(AsyncConnection, "exchange", delayed_exchange)
        for part in (Controller, Leader):
            patch.setattr(part, "run", _in_controller(part.run))

    def delay_watches(self, patch, api_class):
        """Delay the events that an emulated API sends, also to kopf and to other processes. Their order stays."""
        serve_watch = api_class._serve_watch

        async def delayed_watch(api, request):
            async for event in serve_watch(api, request):
                await self.delay()
                yield event

        patch.setattr(api_class, "_serve_watch", delayed_watch)


def _in_controller(run):
    """Wrap a coroutine method. The tasks that it starts inherit the mark."""

    async def marked(part, *arguments):
        token = _IN_CONTROLLER.set(True)
        try:
            await run(part, *arguments)
        finally:
            _IN_CONTROLLER.reset(token)

    return marked


if __name__ == "__main__":
    Jitter(sys.argv.pop(1)).delay_calls(pytest.MonkeyPatch())
    sys.exit(main.main())
