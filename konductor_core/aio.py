"""`AsyncKonductor`, the client for asyncio."""

from konductor_core.handles._async.client import AsyncKonductor
from konductor_core.handles._async.permits import AsyncSemaphore

__all__ = ["AsyncKonductor", "AsyncSemaphore"]
