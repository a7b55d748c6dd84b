"""Keeps an error in one namespace, or in one part of the controller, from stopping the others.

Users can write everything that the controller reads: keys in Redis, annotations, statuses. So any work on a namespace
may fail with any exception.
"""

import asyncio
import logging
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows.protocol.unreadable import may_be_bug
from konductor_core.kube_client import ApiUnavailable
from konductor_core.pods.annotations import CONNECTION_SECRET
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.monitoring import Metrics

__all__ = ["ErrorReporter", "keep_running"]

log = logging.getLogger(__name__)

FIRST_RESTART: Final = 1.0
"""Seconds until a part of the controller that has failed runs again. The pause doubles with each failure."""
LONGEST_RESTART: Final = 30.0
"""The limit of that pause in seconds. A part that has run for longer than this starts over with the first pause."""


class ErrorReporter:
    """Reports errors in namespaces. All are counted in a metric, and each new one is logged and gets an Event."""

    def __init__(self, recorder: EventRecorder, metrics: Metrics | None) -> None:
        self._recorder = recorder
        self._metrics = metrics
        self._last_messages: dict[tuple[str, str], str] = {}
        """The last reported error for each namespace and purpose, until that work succeeds."""

    @asynccontextmanager
    async def contained(self, namespace: str, purpose: str) -> AsyncIterator[None]:
        """Catch an exception of the `async with` body, and report it as an error of the namespace.

        `purpose` begins the message, as in "cannot list the objects". `Unavailable` and `ApiUnavailable` are not
        caught, because they concern all namespaces.
        """
        try:
            yield
        except Unavailable, ApiUnavailable:
            raise
        except Exception as error:  # noqa: BLE001 - of any kind, since users write what is read here
            if self._metrics:
                self._metrics.namespace_failures.labels(namespace).inc()
            await self._report(namespace, purpose, error)
        else:
            self._last_messages.pop((namespace, purpose), None)

    async def _report(self, namespace: str, purpose: str, error: Exception) -> None:
        """Report an error in an Event on the namespace's connection Secret, unless it repeats the last one."""
        message = f"{purpose}: {describe(error)}"
        if self._last_messages.get((namespace, purpose)) == message:
            return
        self._last_messages[namespace, purpose] = message
        if may_be_bug(error):
            log.warning("%s: %s", namespace, message, exc_info=error)
        await self._recorder.emit(ObjectRef("Secret", namespace, CONNECTION_SECRET), "", "Unreadable", message)


def describe(error: Exception) -> str:
    """Return an exception as one line: the message of a `KonductorError`, or the start of any other's `repr`."""
    return error.message if isinstance(error, KonductorError) else repr(error)[:200]


async def keep_running(part: Callable[[], Awaitable[None]], name: str) -> None:
    """Run a part of the controller until it returns or is cancelled. After an exception, restart it with backoff."""
    pause = FIRST_RESTART
    while True:
        started = asyncio.get_running_loop().time()
        try:
            await part()
        except Exception:
            log.exception("%s has failed, and starts again in %g s", name, pause)
        else:
            return
        if asyncio.get_running_loop().time() - started > LONGEST_RESTART:
            pause = FIRST_RESTART
        await asyncio.sleep(pause)
        pause = min(2 * pause, LONGEST_RESTART)
