"""The HTTP server of `koncli ui`, on loopback. It serves whole pages, and streams the changes of each open page.

Pages are rendered from *feeds*: threads that each follow one namespace in Redis, and report its changes.
"""

import asyncio
import json
import logging
import os
import signal
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from aiohttp import web

from koncli.output.failures import print_traceback
from koncli.output.formats import message
from koncli.ui.access import HEADERS, Access
from koncli.ui.browser import open_browser
from koncli.ui.feeds import Feeds
from koncli.ui.pages import Pages
from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from koncli.ui.pages import Page
    from koncli.ui.source import Source

__all__ = ["Server", "serve"]

REFRESH_SECONDS: Final = 10.0
"""The time after which a page is rendered again without a change, so that the durations in sentences stay current.

`SILENCE` of the page's script is longer.
"""

MIN_RENDER_GAP_SECONDS: Final = 0.4
"""The least time between two renderings of a streamed page."""

INCOMPLETE_REFRESH_SECONDS: Final = 1.0
"""The time after which a page is rendered again without a change, if it still lacks data from Redis."""

UNUSED_FEED_SECONDS: Final = 60.0
"""How long a namespace is still followed after its last page was closed."""


async def serve(source: Source, path: str, port: int, say: Callable[[str], object], *, opens: bool) -> None:
    """Serve until SIGINT or SIGTERM. Raises `InvalidInput` if the port is taken.

    `say` is called with a message that has the URL of `path`. With `opens`, that URL is also opened in a browser.
    """
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for signal_number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(signal_number, stop.set)
    server = Server(source)
    try:
        address = await server.start(port, path)
        say(f"{address}\nCtrl-C ends it")
        if opens:
            await asyncio.to_thread(open_browser, address)
        await stop.wait()
    finally:
        await server.stop()


class Server:
    """Serves the pages of a source, from `start` to `stop`."""

    def __init__(self, source: Source) -> None:
        self.access = Access()
        self._source = source
        self._feeds = Feeds(source.connect, self.changed, source.cluster)
        self._pages = Pages(source, self._feeds)
        self._change_events: dict[str, asyncio.Event] = {}
        """The event that the next change of each namespace sets. The page about all namespaces has the name ""."""
        self._runner: web.AppRunner | None = None
        self._loop = asyncio.get_running_loop()
        self._upkeep: asyncio.Task[None] | None = None

    async def start(self, port: int, path: str) -> str:
        """Listen on loopback, and return the address of `path` with the secret. A `port` of 0 chooses a free one.

        Raises `InvalidInput` if the port is taken.
        """
        app = web.Application(middlewares=[self._guard])
        app.router.add_get("/{path:.*}", self._answer)
        # aiohttp would print a traceback for each request that is no HTTP.
        disabled_logger = logging.getLogger(__name__)
        disabled_logger.disabled = True
        self._runner = web.AppRunner(
            app, access_log=None, logger=disabled_logger, shutdown_timeout=0.1, handler_cancellation=True
        )
        await self._runner.setup()
        try:
            await web.TCPSite(self._runner, "127.0.0.1", port).start()
        except OSError as error:
            hint = "koncli ui may run already; --port 0 chooses a free one"
            raise InvalidInput(f"port {port} cannot be used: {os.strerror(error.errno or 0)}", hint=hint) from None
        self._upkeep = asyncio.create_task(self._maintain())
        # Start the feed of the first namespace now, so that it reads while the browser starts.
        await asyncio.to_thread(self._feeds.get, self._source.namespace)
        separator = "&" if "?" in path else "?"
        bound_port = self._runner.addresses[0][1]
        return f"http://127.0.0.1:{bound_port}{path}{separator}secret={self.access.secret}"

    async def stop(self) -> None:
        """End all streams and feeds."""
        if self._upkeep is not None:
            self._upkeep.cancel()
        if self._runner is not None:
            await self._runner.cleanup()
        await asyncio.to_thread(self._feeds.close)

    # --------------------------------------------------------------------- requests

    @web.middleware
    async def _guard(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        """Refuse requests for other hosts, turn exceptions into responses, and add the security headers."""
        if not self.access.names_this_machine(request):
            return web.Response(status=421, text="this host's name is not localhost\n", headers=HEADERS)
        try:
            response = await handler(request)
        except web.HTTPException as error:
            response = web.Response(status=error.status, text=f"{error.reason}\n")
        except Exception as error:  # noqa: BLE001 - one page fails, and not the others
            print_traceback(error)
            text = f"internal error at {request.path}: {type(error).__name__}: {error}"
            message(text)
            response = web.Response(status=500, text=f"{text}\n")
        if not response.prepared:
            response.headers.update(HEADERS)
        return response

    async def _answer(self, request: web.Request) -> web.StreamResponse:
        """Answer an allowed request with a whole page, or with a stream of its changes if it accepts one."""
        query = {name: value for name, value in request.query.items() if name != "secret"}
        is_stream = "text/event-stream" in request.headers.get("Accept", "")
        if not self.access.is_allowed(request):
            # Answer with a page, not a bare error: if koncli has opened the address in this browser before, the page's
            # script still has the secret.
            return web.Response(status=401, text=self._pages.locked(), content_type="text/html")
        if is_stream:
            return await self._stream(request, query)
        page = await asyncio.to_thread(self._pages.render, request.path, query)
        return web.Response(status=page.status, text=self._pages.whole(page), content_type="text/html")

    async def _stream(self, request: web.Request, query: dict[str, str]) -> web.StreamResponse:
        """Send the page as server-sent events: at once, and whenever it differs from what was sent."""
        response = web.StreamResponse(headers={**HEADERS, "Content-Type": "text/event-stream"})
        await response.prepare(request)
        sent_page: Page | None = None
        with suppress(ConnectionError):
            await response.write(b"retry: 500\n\n")  # asks the browser to connect again 500 ms after a break
            while True:
                # Take the event before rendering, so that a change during the rendering is not missed.
                changed = self._change_events.setdefault(self._pages.namespace_of(request.path), asyncio.Event())
                page = await asyncio.to_thread(self._pages.render, request.path, query)
                if sent_page is None or page.html != sent_page.html:
                    data = json.dumps({"title": page.title, "html": page.html})
                    await response.write(f"data: {data}\n\n".encode())
                    sent_page = page
                else:
                    await response.write(b"event: same\ndata:\n\n")  # tells the page that it is current
                await asyncio.sleep(MIN_RENDER_GAP_SECONDS)
                with suppress(TimeoutError):
                    await asyncio.wait_for(
                        changed.wait(), REFRESH_SECONDS if page.is_complete else INCOMPLETE_REFRESH_SECONDS
                    )
        return response

    # ---------------------------------------------------------------------- changes

    def changed(self, namespace: str) -> None:
        """Wake the streams of a namespace, and of the page about all of them. May be called in any thread."""
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._wake, namespace)

    def _wake(self, namespace: str) -> None:
        """Set and drop the change events of a namespace, and of the page about all namespaces, whose name is ""."""
        for name in (namespace, ""):
            if event := self._change_events.pop(name, None):
                event.set()

    async def _maintain(self) -> None:
        """Compile the templates, and then keep ending the feeds that no page uses."""
        await asyncio.to_thread(self._pages.prepare)  # while the browser starts
        while True:
            await asyncio.sleep(UNUSED_FEED_SECONDS / 4)
            await asyncio.to_thread(self._feeds.end_unused, UNUSED_FEED_SECONDS)
