"""Cancellation of asyncio tasks."""

import asyncio
from typing import Any, Final

__all__ = ["end"]

INTERVAL: Final = 0.05
"""Seconds between two cancellations of one task."""


async def end(task: asyncio.Task[Any]) -> None:
    """Cancel a task until it has ended, in case it swallows a cancellation."""
    while not task.done():
        task.cancel()
        await asyncio.wait({task}, timeout=INTERVAL)
