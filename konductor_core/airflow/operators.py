"""Tasks that report the final state of their upstream tasks to a barrier."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from airflow.sdk import BaseOperator
from airflow.sdk.exceptions import AirflowFailException

from konductor_core.airflow import templates
from konductor_core.airflow.hooks import KonductorHook

if TYPE_CHECKING:
    from airflow.sdk import Context

__all__ = ["KonductorArriveOperator", "KonductorFailOperator"]


class KonductorArriveOperator(BaseOperator):
    """Arrives at the `barrier`, `NAME` or `NAME/KEY`. All tries of the task count once.

    The arrival stays while a cleared upstream task runs again. `task_callbacks` on that task withdraws it.
    """

    template_fields = ("barrier", "run", "arrival_id", "konductor_conn_id")

    def __init__(
        self,
        *,
        barrier: str,
        run: str | None = templates.RUN,
        arrival_id: str = templates.TASK,
        konductor_conn_id: str = KonductorHook.default_conn_name,
        **kwargs: Any,
    ) -> None:
        # Airflow fills named parameters from the DAG's `default_args`, so `trigger_rule` is not one of them.
        # With a default rule such as `all_done`, this task would arrive after an upstream failure.
        kwargs.setdefault("trigger_rule", "all_success")
        super().__init__(**kwargs)
        self.barrier = barrier
        self.run = run
        self.arrival_id = arrival_id
        self.konductor_conn_id = konductor_conn_id

    def execute(self, context: Context) -> None:
        """Arrive."""
        KonductorHook(self.konductor_conn_id, run=self.run).arrive(self.barrier, str(self.arrival_id))


class KonductorFailOperator(BaseOperator):
    """Fails the `barrier` once an upstream task has failed its last try, and is skipped otherwise."""

    template_fields = ("barrier", "run", "reason", "konductor_conn_id")

    def __init__(
        self,
        *,
        barrier: str,
        run: str | None = templates.RUN,
        reason: str = "a task of the Airflow DAG {{ dag.dag_id }} failed in {{ run_id }}",
        konductor_conn_id: str = KonductorHook.default_conn_name,
        **kwargs: Any,
    ) -> None:
        kwargs.setdefault("trigger_rule", "one_failed")  # overrides a rule in the DAG's `default_args`
        super().__init__(**kwargs)
        self.barrier = barrier
        self.run = run
        self.reason = reason
        self.konductor_conn_id = konductor_conn_id

    def execute(self, context: Context) -> None:
        """Fail the barrier, and then this task. Airflow calls a run successful if its last tasks have succeeded."""
        KonductorHook(self.konductor_conn_id, run=self.run).fail(self.barrier, self.reason)
        raise AirflowFailException(self.reason)
