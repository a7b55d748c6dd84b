"""The wait of a deferred sensor, in Airflow's triggerer."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from airflow.sdk import timezone
from airflow.triggers.base import BaseTrigger, TriggerEvent

from konductor_core.airflow.hooks import KonductorHook
from konductor_core.errors import Failed, InvalidInput, KonductorError, WaitTimeout, quoted
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from konductor_core.aio import AsyncKonductor
    from konductor_core.client import Konductor
    from konductor_core.flows.protocol.steps import Progress

__all__ = ["KonductorTrigger", "event_of", "latch_of"]


class KonductorTrigger(BaseTrigger):
    """Fires when `target` has opened or failed, or at the `deadline`.

    The deadline is in seconds since 1970, so that it holds when another triggerer takes over. `waiter` is the name that
    `koncli explain` shows. The event has a `message`, and the `status` open, timeout, failed or error.
    """

    def __init__(self, target: str, run_key: str | None, waiter: str, deadline: float, konductor_conn_id: str) -> None:
        super().__init__()
        self._target = target
        self._run_key = run_key
        self._waiter = waiter
        self._deadline = deadline
        self._conn_id = konductor_conn_id

    def serialize(self) -> tuple[str, dict[str, Any]]:
        """Return the path of the class and its arguments, from which a triggerer creates the trigger again."""
        return "konductor_core.airflow.triggers.KonductorTrigger", {
            "target": self._target,
            "run_key": self._run_key,
            "waiter": self._waiter,
            "deadline": self._deadline,
            "konductor_conn_id": self._conn_id,
        }

    async def run(self) -> AsyncIterator[TriggerEvent]:
        """Wait, and log what is missing whenever that changes."""
        hook = KonductorHook(self._conn_id, run=self._run_key)
        try:
            async with await hook.aget_conn(self._waiter) as client:
                seconds = max(0, round(self._deadline - timezone.utcnow().timestamp()))
                await latch_of(client, self._target).wait(seconds, on_progress=self._log_progress)
            event = {"status": "open", "message": f"{self._target} is open"}
        except KonductorError as error:
            event = event_of(error)
        yield TriggerEvent(event)

    def _log_progress(self, progress: Progress) -> None:
        self.log.info("%s: %s", self._target, progress.text)


def latch_of(client: Konductor | AsyncKonductor, target: str) -> Any:
    """Return the handle of a barrier, gate, wait group or once. Raises `InvalidInput` for any other kind.

    `target` is `KIND/NAME`, which may have a namespace before it and a key after it.
    """
    ref = ObjectRef.parse(target, client.namespace)
    kind = Kind(ref.kind)
    if not kind.opens:
        raise InvalidInput(
            f"{quoted(target)} never opens: a sensor waits for a barrier, gate, waitgroup or once",
            hint="acquire it in the task that needs it, with pod_annotations or KonductorHook",
        )
    make_handle = getattr(client.in_namespace(ref.namespace), kind.key)  # such as the client's method `barrier`
    return make_handle(ref.name, key=ref.key or None)


def event_of(error: KonductorError) -> dict[str, str]:
    """Return the event for the error that has ended a wait."""
    message = f"{error.message}; hint: {error.hint}" if error.hint else error.message
    if isinstance(error, WaitTimeout):
        return {"status": "timeout", "message": message}
    if isinstance(error, Failed):
        return {"status": "failed", "message": message}
    return {"status": "error", "message": message}
