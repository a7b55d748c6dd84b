"""Timeouts for calls, for threads. `async_limits` has the same functions for asyncio."""

import _thread
from functools import partial
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

from konductor_core.drivers.thread_runtime.runtime import Background
from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["all_in_time", "in_time"]


def in_time[T](seconds: float, call: Callable[[], T]) -> T:
    """Return the result of a call. Raises what it raises, and `TimeoutError` after `seconds`."""
    return Background().within(boottime() + seconds, call, timeout=lambda: TimeoutError("no answer in time"))


def all_in_time(seconds: float, calls: Sequence[Callable[[], Any]]) -> list[object]:
    """Make all calls at once. Return the result or error of each, a `TimeoutError` for one that takes longer.

    If no thread can start, the calls come one after the other.
    """
    outcomes: list[SimpleQueue[object]] = [SimpleQueue() for _ in calls]
    for call, outcome in zip(calls, outcomes, strict=True):
        work = partial(_run, partial(in_time, seconds, call), outcome)
        try:
            _thread.start_new_thread(work, ())
        except RuntimeError:
            work()
    return [outcome.get() for outcome in outcomes]


def _run(call: Callable[[], object], outcome: SimpleQueue[object]) -> None:
    """Put a call's result, or the exception that it raises, into `outcome`."""
    try:
        outcome.put(call())
    except BaseException as error:  # noqa: BLE001 - for the caller
        outcome.put(error)
