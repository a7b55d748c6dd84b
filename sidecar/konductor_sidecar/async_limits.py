"""Timeouts for calls, for asyncio. `limits` has the same functions for threads."""

import asyncio
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Sequence

__all__ = ["all_in_time", "in_time"]


async def in_time[T](seconds: float, call: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Return the result of a call. Raises what it raises, and `TimeoutError` after `seconds`."""
    async with asyncio.timeout(seconds):
        return await call()


async def all_in_time(seconds: float, calls: Sequence[Callable[[], Coroutine[Any, Any, Any]]]) -> list[object]:
    """Make all calls at once. Return the result or error of each, a `TimeoutError` for one that takes longer."""
    tasks = [asyncio.create_task(in_time(seconds, call)) for call in calls]
    return list(await asyncio.gather(*tasks, return_exceptions=True))
