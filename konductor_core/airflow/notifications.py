"""Callbacks that report the final state of a task or a DAG to a barrier."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING

from airflow.sdk import DAG, BaseNotifier

from konductor_core.airflow import templates
from konductor_core.airflow.hooks import KonductorHook

if TYPE_CHECKING:
    from airflow.sdk import Context

__all__ = ["ArriveNotifier", "FailNotifier", "WithdrawNotifier", "task_callbacks"]


class _BarrierNotifier(BaseNotifier):
    template_fields = ("barrier", "run", "konductor_conn_id")

    def __init__(
        self, barrier: str, *, run: str | None = templates.RUN, konductor_conn_id: str = KonductorHook.default_conn_name
    ) -> None:
        super().__init__()
        self.barrier = barrier
        self.run = run
        self.konductor_conn_id = konductor_conn_id

    def __call__(self, context: Context) -> None:
        context = copy(context)
        if not isinstance(context["dag"], DAG):  # `airflow dags test` passes a serialized DAG, which cannot render
            context["dag"] = DAG(context["dag"].dag_id, schedule=None)
        # Airflow renders a notifier in place, and its DAG processor may call the same one for several runs.
        BaseNotifier.__call__(copy(self), context)

    @property
    def hook(self) -> KonductorHook:
        return KonductorHook(self.konductor_conn_id, run=self.run)

    def participant(self, context: Context) -> str:
        if _is_of_dag(context):
            return str(context["dag"].dag_id)
        return str(self.render_template(templates.TASK, context))


def _is_of_dag(context: Context) -> bool:
    """Tell a DAG's callback from a task's. Both may have a `ti`, but only the DAG's has a `reason`."""
    return "reason" in context


class ArriveNotifier(_BarrierNotifier):
    """As `on_success_callback`, arrives at the `barrier` under the name of the task or DAG."""

    def notify(self, context: Context) -> None:
        """Arrive."""
        self.hook.arrive(self.barrier, self.participant(context))


class WithdrawNotifier(_BarrierNotifier):
    """As `on_execute_callback`, takes back the arrival of a cleared task, unless the `barrier` has opened."""

    def notify(self, context: Context) -> None:
        """Withdraw."""
        self.hook.withdraw(self.barrier, self.participant(context))


class FailNotifier(_BarrierNotifier):
    """As `on_failure_callback` of a task or DAG, fails the `barrier`, which ends its waits and holds."""

    def notify(self, context: Context) -> None:
        """Fail the barrier. The reason omits the exception's text, whose secrets only Airflow's own logs mask."""
        subject = "DAG" if _is_of_dag(context) else "task"
        reason = f"the Airflow {subject} {self.participant(context)} failed in {context['run_id']}"
        if _is_of_dag(context):
            reason += f": {context['reason']}"
        elif isinstance(error := context.get("exception"), BaseException):
            reason += f": {type(error).__name__}"
        self.hook.fail(self.barrier, reason)


def task_callbacks(
    barrier: str, *, run: str | None = templates.RUN, konductor_conn_id: str = KonductorHook.default_conn_name
) -> dict[str, BaseNotifier]:
    """Return the arguments that make a task a participant of the barrier: `@task(**task_callbacks("loaded"))`."""
    return {
        "on_execute_callback": WithdrawNotifier(barrier, run=run, konductor_conn_id=konductor_conn_id),
        "on_success_callback": ArriveNotifier(barrier, run=run, konductor_conn_id=konductor_conn_id),
        "on_failure_callback": FailNotifier(barrier, run=run, konductor_conn_id=konductor_conn_id),
    }
