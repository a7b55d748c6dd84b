"""`keep --api`: the keeper, the sidecar that renews a pod's leases, in asyncio so that it can serve the local API."""

import asyncio
import os
import signal
from contextlib import suppress
from functools import partial

from konductor_core.aio import AsyncKonductor
from konductor_core.settings.config import Settings
from konductor_core.values import process
from konductor_sidecar.api.http import HttpServer
from konductor_sidecar.api.pod_leases import ApiPodLeases
from konductor_sidecar.api.routes import Routes
from konductor_sidecar.keeper import RELEASE_TIMEOUT, KeeperOptions, reap
from konductor_sidecar.losses import react
from konductor_sidecar.tasks import end
from konductor_sidecar.volume import Volume, root

__all__ = ["keep"]


async def keep(options: KeeperOptions, *, loopback: bool) -> None:
    """Take over the grants in the volume, renew them and serve the API until SIGTERM or SIGINT, and release them.

    Raises `KonductorError` if the API cannot be served.
    """
    stop, wakeup = asyncio.Event(), asyncio.Event()
    _handle_signals(stop)
    volume = Volume(root(os.environ))
    uid = process.owner(os.environ).uid
    volume.remove("ready")
    async with AsyncKonductor(settings=Settings.load()) as k:
        k.driver.claims = False  # a lease needs its whole TTL from the start, as the API and volume show its expiry
        pod_leases = ApiPodLeases(k, volume, uid, partial(react, options.on_lost, uid), wakeup.set)
        options.assign(pod_leases, uid, partial(asyncio.get_running_loop().call_soon_threadsafe, wakeup.set))
        keeping = asyncio.create_task(_keep(pod_leases, wakeup, loopback=loopback))
        stopping = asyncio.create_task(stop.wait())
        await asyncio.wait({keeping, stopping}, return_when=asyncio.FIRST_COMPLETED)
        volume.remove("ready")
        stopping.cancel()
        await end(keeping)
        if not stop.is_set():
            keeping.result()  # raises; the kubelet restarts the keeper, which takes over the same grants
        await pod_leases.stop(RELEASE_TIMEOUT)


def _handle_signals(stop: asyncio.Event) -> None:
    """Make SIGTERM and SIGINT set `stop`, and unblock them. One that came during the program's start arrives now."""
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    if os.getpid() == 1:
        loop.add_signal_handler(signal.SIGCHLD, reap)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, (signal.SIGTERM, signal.SIGINT))


async def _keep(pod_leases: ApiPodLeases, wakeup: asyncio.Event, *, loopback: bool) -> None:
    """Take over the leases, start the API, and check the leases periodically or on `wakeup`, until cancelled."""
    await pod_leases.adopt_all()
    server = HttpServer(Routes(pod_leases).answer, pod_leases.volume.path("api.sock"))
    await server.start(loopback=loopback)
    pod_leases.begin()
    try:
        while True:
            wakeup.clear()
            await pod_leases.check()
            with suppress(TimeoutError):
                await asyncio.wait_for(wakeup.wait(), pod_leases.interval)
    finally:
        await server.stop()
