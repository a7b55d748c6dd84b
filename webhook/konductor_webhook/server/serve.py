"""Start and end of the servers: probes first, admission once there is a certificate, and a delayed shutdown."""

from __future__ import annotations

import asyncio
import logging
import signal
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING

from aiohttp import web

from konductor_webhook.server.app import Server
from konductor_webhook.server.rotation import Certificate, keep_loaded

if TYPE_CHECKING:
    import ssl

    from konductor_webhook.injection.containers import Defaults
    from konductor_webhook.kube.deletions import TombstoneWriter
    from konductor_webhook.kube.lookups import GateLookup, JobLookup
    from konductor_webhook.kube.references import NamespaceLimits, ObjectLookup
    from konductor_webhook.server.app import Namespaces
    from konductor_webhook.server.rotation import CertificateSource

__all__ = ["ServerOptions", "serve"]

log = logging.getLogger(__name__)

_STALLED_PASSES = 5
"""Missed checks of the certificate after which the liveness probe fails."""

_KEEP_ALIVE = 300.0
"""Seconds for idle connections. API servers close theirs after 90 s: one that ended here first would fail a review."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerOptions:
    """Addresses, the seconds between checks of the certificate, and the seconds of serving after SIGTERM.

    `client_ca` is that of `Certificate`.
    """

    host: str
    port: int
    health_port: int
    interval_s: float = 60.0
    linger_s: float = 5.0
    client_ca: str = ""


async def serve(
    defaults: Defaults,
    source: CertificateSource,
    listening: ServerOptions,
    *,
    jobs: JobLookup | None = None,
    gates: GateLookup | None = None,
    namespaces: Namespaces | None = None,
    limits: NamespaceLimits | None = None,
    objects: ObjectLookup | None = None,
    deletions: TombstoneWriter | None = None,
) -> None:
    """Serve until `linger_s` seconds after SIGTERM or SIGINT."""
    loop = asyncio.get_running_loop()
    certificate = Certificate(listening.client_ca)
    certificate.looked_at = loop.time()
    stall_s = _STALLED_PASSES * listening.interval_s
    server = Server(defaults, certificate, jobs, gates, namespaces, limits, objects, deletions, stall_s=stall_s)
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    async with AsyncExitStack() as ends:
        await _listen(ends, server.health(), listening.host, listening.health_port)
        keeping = asyncio.create_task(keep_loaded(certificate, source, listening.interval_s))
        ends.callback(keeping.cancel)
        if await _before(certificate.loaded, stop, keeping):
            await _listen(ends, server.admission(), listening.host, listening.port, certificate.context)
            server.state = "ok"
            log.info("listening on %s:%d", listening.host, listening.port)
            await _before(stop, None, keeping)
            server.state = "ending"
            log.info("shutting down in %g seconds", listening.linger_s)
            await asyncio.sleep(listening.linger_s)  # API servers may still send requests here


async def _before(event: asyncio.Event, other: asyncio.Event | None, keeping: asyncio.Task[None]) -> bool:
    """Wait for one of the events and return whether `event` is set. Raises the error that ends `keeping`."""
    waits = [asyncio.create_task(each.wait()) for each in (event, other) if each is not None]
    try:
        await asyncio.wait([keeping, *waits], return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()
    if keeping.done():
        keeping.result()
    return event.is_set()


async def _listen(
    ends: AsyncExitStack, app: web.Application, host: str, port: int, tls: ssl.SSLContext | None = None
) -> None:
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=10.0, keepalive_timeout=_KEEP_ALIVE)
    ends.push_async_callback(runner.cleanup)
    await runner.setup()
    await web.TCPSite(runner, host, port, ssl_context=tls).start()
