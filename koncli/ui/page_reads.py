"""Performs the reads that a page needs beyond the feed of its namespace, without letting the page wait for Redis.

A *feed* follows a namespace in a thread, and notices a silent Redis only after its socket timeout. A page may need
several reads, and the browser gives up on it long before each of them has timed out too. So a page's reads have a
shorter timeout, the first that fails reports the outage, and no read is tried during an outage.
"""

from math import ceil
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Unavailable

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.client import Konductor
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.settings.config import Settings

__all__ = ["PageReader", "for_pages"]

TIMEOUT_SHARE: Final = 0.3
"""The share of the socket timeout for which a page waits for a connection or a reply: by default 3 s.

That time and `REFRESH_SECONDS` of the server must together be shorter than `SILENCE` of the page's script.
"""


def for_pages(settings: Settings) -> Settings:
    """Return the settings of a client for which a page waits. The page shows an outage, and does not await its end."""
    timeout_ms = ceil(settings.socket_timeout_ms * TIMEOUT_SHARE)
    return settings._replace(retries=0, connect_timeout_ms=timeout_ms, socket_timeout_ms=timeout_ms)


class PageReader:
    """Reads for the pages of one namespace, with a client that has the settings `for_pages`.

    `outage` returns why Redis cannot be reached, or "" if it can. `on_outage` is called when a read finds that out.
    """

    def __init__(self, client: Konductor, outage: Callable[[], str], on_outage: Callable[[Unavailable], None]) -> None:
        self._client = client
        self._outage = outage
        self._on_outage = on_outage

    def read[T](self, flow: Flow[T]) -> T:
        """Return the result of a flow. Raises `Unavailable`, during an outage at once."""
        return self.run(self.guarded(flow))

    def run[T](self, flow: Flow[T]) -> T:
        """Return the result of a flow that has `guarded` its reads itself, so that it can go on without them."""
        return self._client.driver.run(flow)

    def guarded[T](self, flow: Flow[T]) -> Flow[T]:
        """Return the result of a flow, and report an outage. Raises `Unavailable`, during an outage at once."""
        if outage := self._outage():
            raise Unavailable(outage)
        try:
            return (yield from flow)
        except Unavailable as error:
            if error.is_transient:  # a refusal, as for a missing right, concerns only this read
                self._on_outage(error)
            raise

    def close(self) -> None:
        """Close the connections."""
        self._client.close()
