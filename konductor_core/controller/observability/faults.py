"""Containment of faults: an error of one namespace, or of one part of the controller, does not end the others.

Everything that the controller reads was written by users: keys in Redis, annotations, statuses. So each look at a
namespace may fail in any way.
"""

from __future__ import annotations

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
LONGEST_RESTART: Final = 30.0
"""Seconds until a part of the controller that has failed runs again."""


class ErrorReporter:
    """Reports the faults of namespaces: each new one in the log and in an Event there, all in the metrics."""

    def __init__(self, recorder: EventRecorder, metrics: Metrics) -> None:
        self._recorder = recorder
        self._metrics = metrics
        self._reported: dict[tuple[str, str], str] = {}

    @asynccontextmanager
    async def contained(self, namespace: str, purpose: str) -> AsyncIterator[None]:
        """Run the body; report an exception as a fault of the namespace and end the body there.

        Raises `Unavailable` and `ApiUnavailable`, which concern all namespaces.
        """
        try:
            yield
        except (Unavailable, ApiUnavailable):
            raise
        except Exception as error:  # noqa: BLE001 - of any kind, since users write what is read here
            self._metrics.namespace_failures.labels(namespace).inc()
            await self._report(namespace, purpose, error)
        else:
            self._reported.pop((namespace, purpose), None)

    async def _report(self, namespace: str, purpose: str, error: Exception) -> None:
        message = f"{purpose}: {describe(error)}"
        if self._reported.get((namespace, purpose)) == message:
            return
        self._reported[namespace, purpose] = message
        if may_be_bug(error):
            log.warning("%s: %s", namespace, message, exc_info=error)
        await self._recorder.emit(ObjectRef("Secret", namespace, CONNECTION_SECRET), "", "Unreadable", message)


def describe(error: Exception) -> str:
    """Return an exception as one line of a message: the text of a known error, else also its type."""
    return error.message if isinstance(error, KonductorError) else repr(error)[:200]


async def keep_running(part: Callable[[], Awaitable[None]], name: str) -> None:
    """Run a part of the controller until it is cancelled, and again with backoff after an exception."""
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
