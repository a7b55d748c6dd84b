"""`AsyncKonductor`, the client for asyncio."""

from konductor_core.handles._async.client import AsyncKonductor

__all__ = ["AsyncKonductor"]
