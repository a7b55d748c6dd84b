"""The HTTP server of emulated APIs."""

import asyncio

from aiohttp.test_utils import RawTestServer


class AbruptServer(RawTestServer):
    """A server that closes all its connections without waiting for their requests, such as watches."""

    async def close(self) -> None:
        if self.runner is not None:
            self.runner._shutdown_timeout = 0.05
            await self._stop_accepting()
        await super().close()

    async def _stop_accepting(self) -> None:
        """Let accepted connections reach aiohttp. asyncio leaks the socket of one whose server closes before that."""
        for site in self.runner.sites:
            for listener in site._server.sockets:
                asyncio.get_running_loop().remove_reader(listener.fileno())
        for _ in ("transport", "protocol", "handler"):  # each is made in a turn of the loop
            await asyncio.sleep(0)
