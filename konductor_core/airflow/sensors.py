"""The sensor that waits for a barrier, gate, wait group or once."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, Any, Final

from airflow.sdk import BaseSensorOperator, conf, timezone
from airflow.sdk.exceptions import AirflowFailException, AirflowSensorTimeout, AirflowSkipException

from konductor_core.airflow import templates
from konductor_core.airflow.hooks import KonductorHook
from konductor_core.airflow.triggers import KonductorTrigger, event_of, latch_of
from konductor_core.errors import KonductorError, Unavailable, WaitTimeout

if TYPE_CHECKING:
    from airflow.sdk import Context

__all__ = ["KonductorSensor"]

_TIMEOUT_MARGIN: Final = timedelta(minutes=1)
"""How long after the trigger's deadline Airflow's own timeout comes.

The trigger should time out first, because its message names the cause. Airflow's timeout only ends a wait that no
triggerer runs.
"""


class KonductorSensor(BaseSensorOperator):
    """Waits until a barrier, gate, wait group or once is open. `target` is like `barrier/NAME` or `gate/NAME/KEY`.

    `run` is the key of a keyed object. A `deferrable` sensor waits in the triggerer, and any other pokes. The default
    is Airflow's `default_deferrable`. If the object fails or the `timeout` passes, the task fails without retries.
    """

    template_fields = ("target", "run", "konductor_conn_id")

    def __init__(
        self,
        *,
        target: str,
        run: str | None = templates.RUN,
        konductor_conn_id: str = KonductorHook.default_conn_name,
        deferrable: bool | None = None,
        **kwargs: Any,
    ) -> None:
        if deferrable is None:
            deferrable = conf.getboolean("operators", "default_deferrable", fallback=False)
            if not deferrable and "mode" not in kwargs.get("default_args", {}):
                # In `poke` mode, sensors could occupy all workers, and leave none for the tasks that they wait for.
                kwargs.setdefault("mode", "reschedule")
        super().__init__(**kwargs)
        self.target = target
        self.run = run
        self.konductor_conn_id = konductor_conn_id
        self.deferrable = deferrable

    def execute(self, context: Context) -> None:
        """Hand the wait to the triggerer, or poke."""
        self.log.info("waiting for %s in run %s", self.target, self.run)
        if not self.deferrable:
            super().execute(context)
            return
        deadline = timezone.utcnow().timestamp() + self.timeout
        waiter = self.render_template(templates.TASK, context)
        self.defer(
            trigger=KonductorTrigger(self.target, self.run, waiter, deadline, self.konductor_conn_id),
            method_name="execute_complete",
            timeout=timedelta(seconds=self.timeout) + _TIMEOUT_MARGIN,
        )

    def poke(self, context: Context) -> bool:
        """Return whether the object is open, and log what is missing."""
        try:
            with KonductorHook(self.konductor_conn_id, run=self.run).plain_client() as client:
                latch_of(client, self.target).wait(0)
        except KonductorError as error:
            is_outage = isinstance(error, Unavailable) and error.is_transient
            if isinstance(error, WaitTimeout) or is_outage:
                self.log.info("%s", str(error).removeprefix("timed out after 0s "))  # a poke is no timeout
            else:
                self.execute_complete(context, event_of(error))
            return False
        return True

    def execute_complete(self, context: Context, event: dict[str, str]) -> None:
        """Let the task succeed if the event's `status` is `open`. Otherwise raise the exception for that status."""
        status = event["status"]
        message = event["message"]
        self.log.info("%s", message)  # with `soft_fail`, Airflow drops the exception's text
        if status == "open":
            return
        if status == "timeout":
            raise AirflowSensorTimeout(message)
        if status == "failed":
            raise AirflowFailException(message)
        if self.never_fail:
            raise AirflowSkipException(message)
        raise KonductorError(message)  # no AirflowException, or `soft_fail` would hide a wrong password
