"""Starts and stops the HTTP servers: probes first, admission once there is a certificate, and a delayed shutdown."""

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

_MAX_MISSED_CHECKS = 5
"""Missed checks of the certificate after which the liveness probe fails."""

_KEEP_ALIVE_S = 300.0
"""How long an idle connection stays open. API servers close theirs after 90 s. Closing first could fail a review."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerOptions:
    """Where the servers listen, and their timing."""

    host: str
    port: int
    health_port: int
    interval_s: float = 60.0
    """The time between two checks for a new certificate."""
    linger_s: float = 5.0
    """How long the servers keep answering after SIGTERM."""
    client_ca: str = ""
    """Certificate authorities as PEM, one of which must have signed a client's certificate. Empty for any client."""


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
    """Serve until `linger_s` seconds after SIGTERM or SIGINT. `Server` describes the lookups."""
    loop = asyncio.get_running_loop()
    certificate = Certificate(listening.client_ca)
    certificate.looked_at = loop.time()
    stall_s = _MAX_MISSED_CHECKS * listening.interval_s
    server = Server(defaults, certificate, jobs, gates, namespaces, limits, objects, deletions, stall_s=stall_s)
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    async with AsyncExitStack() as cleanups:
        await _listen(cleanups, server.health(), listening.host, listening.health_port)
        loader = asyncio.create_task(keep_loaded(certificate, source, listening.interval_s))
        cleanups.callback(loader.cancel)
        if await _wait_for_event(certificate.loaded, stop, loader):
            await _listen(cleanups, server.admission(), listening.host, listening.port, certificate.context)
            server.state = "ok"
            log.info("listening on %s:%d", listening.host, listening.port)
            await _wait_for_event(stop, None, loader)
            server.state = "ending"
            log.info("shutting down in %g seconds", listening.linger_s)
            await asyncio.sleep(listening.linger_s)  # API servers may still send requests here


async def _wait_for_event(event: asyncio.Event, other: asyncio.Event | None, loader: asyncio.Task[None]) -> bool:
    """Wait until `event` or `other` is set, and return whether `event` is. Raises the error of a failed `loader`."""
    waits = [asyncio.create_task(awaited.wait()) for awaited in (event, other) if awaited is not None]
    try:
        await asyncio.wait([loader, *waits], return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()
    if loader.done():
        loader.result()
    return event.is_set()


async def _listen(
    cleanups: AsyncExitStack, app: web.Application, host: str, port: int, tls: ssl.SSLContext | None = None
) -> None:
    """Serve an application until `cleanups` is closed."""
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=10.0, keepalive_timeout=_KEEP_ALIVE_S)
    cleanups.push_async_callback(runner.cleanup)
    await runner.setup()
    await web.TCPSite(runner, host, port, ssl_context=tls).start()
