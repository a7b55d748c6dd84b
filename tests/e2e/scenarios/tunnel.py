"""One forwarded port to the chart's Redis. Left to itself, each call of koncli would start kubectl twice."""

import asyncio
import base64
from contextlib import asynccontextmanager
from subprocess import DEVNULL
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from tests.e2e.cluster import SYSTEM
from tests.support import needs
from tests.support.servers import free_port

if TYPE_CHECKING:
    from collections.abc import AsyncIterator


@asynccontextmanager
async def forwarding() -> AsyncIterator[int]:
    """Yield the local port."""
    port = free_port()
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(_forward(port))
        yield port
        task.cancel()


async def _forward(port: int) -> None:
    command = (needs.program("kubectl"), "-n", SYSTEM, "port-forward", "pod/konductor-redis-0", f"{port}:6380")
    while True:  # kubectl ends with the pod
        process = await asyncio.create_subprocess_exec(*command, stdout=DEVNULL, stderr=DEVNULL)
        try:
            await process.wait()
        except asyncio.CancelledError:
            process.kill()
            await process.wait()
            raise
        await asyncio.sleep(0.2)


def variables(secret: dict[str, str], port: int) -> dict[str, str]:
    """Return koncli's variables for the data of a namespace's connection Secret."""
    url, authority = (base64.b64decode(secret[key]).decode() for key in ("redis-url", "ca.crt"))
    address = urlsplit(url).netloc.rpartition("@")[2]
    return {"KONDUCTOR_REDIS_URL": url.replace(address, f"localhost:{port}"), "KONDUCTOR_REDIS_CA": authority}
