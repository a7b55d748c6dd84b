"""Binds a call of an asyncio handle to the task that makes it.

`mutex.unlock()` releases the lease of the calling task. But `shield` and `wait_for` may run the call in another task,
which has no lease.
"""

from collections.abc import Callable, Coroutine
from functools import partial, update_wrapper
from typing import Any, cast

from konductor_core.settings.callers import asking_thread_or_task, on_behalf_of

__all__ = ["for_calling_task"]


def for_calling_task[F: Callable[..., Coroutine[Any, Any, Any]]](method: F) -> F:
    """Let a method find the leases of the task that calls it, whichever task runs its coroutine."""
    return cast("F", update_wrapper(_ForCallingTask(method), method))


class _ForCallingTask(partial[Any]):
    """Wraps a method, and records the calling task when the coroutine is created.

    The body of an `async def` would start too late to see its caller. This is a `partial`, because that binds as a
    method, and still counts as a coroutine function.
    """

    def __call__(self, /, *args: Any, **kwargs: Any) -> Coroutine[Any, Any, Any]:  # noqa: ANN401 - those of the method
        return self._run(asking_thread_or_task(), partial(self.func, *args, **kwargs))

    @staticmethod
    async def _run(caller: object, call: Callable[[], Coroutine[Any, Any, Any]]) -> object:
        with on_behalf_of(caller):
            return await call()
