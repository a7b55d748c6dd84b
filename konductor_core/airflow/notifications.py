"""Callbacks that report the final state of a task or a DAG to a barrier."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from copy import copy
from typing import TYPE_CHECKING, Any

from airflow.sdk import DAG, BaseNotifier

from konductor_core.airflow import templates
from konductor_core.airflow.hooks import KonductorHook
from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from airflow.sdk import Context

__all__ = ["ArriveNotifier", "FailNotifier", "WithdrawNotifier", "task_callbacks"]


class _BarrierNotifier(BaseNotifier):
    """The base of the callbacks: reports to the barrier, and then runs the callbacks that this one has displaced."""

    template_fields = ("barrier", "run", "konductor_conn_id")
    argument = ""
    """The argument of a task for which `task_callbacks` has made this notifier, such as `on_failure_callback`."""

    def __init__(
        self, barrier: str, *, run: str | None = templates.RUN, konductor_conn_id: str = KonductorHook.default_conn_name
    ) -> None:
        super().__init__()
        self.barrier = barrier
        self.run = run
        self.konductor_conn_id = konductor_conn_id

    def __call__(self, context: Context) -> None:
        try:
            self._report(copy(context))
        finally:
            for callback in self._displaced_callbacks(context):
                try:
                    callback(context)
                except Exception:  # as in Airflow, the other callbacks still run
                    self.log.exception("the %s of default_args has failed", self.argument)

    def _displaced_callbacks(self, context: Context) -> list[Any]:
        """Return the callbacks that the task would have from `default_args`, were it not for `task_callbacks`.

        A task's own `on_failure_callback`, for example, replaces that of `default_args`, so the DAG's alert would not
        be sent. The callbacks are looked up only when this one runs, because a function may be decorated before its DAG
        exists.
        """
        task = context.get("task")
        if not self.argument or task is None or _is_dag_callback(context):
            return []
        if len(_as_list(getattr(task, self.argument))) != 1:
            return []  # the DAG's author has made a list, which may have the default callbacks already
        for defaults in _default_args(task):
            if self.argument in defaults:
                callbacks = _as_list(defaults[self.argument])
                # The task's own barrier replaces a default barrier.
                others = [callback for callback in callbacks if not isinstance(callback, _BarrierNotifier)]
                if others or not callbacks:
                    return others
        return []

    def _report(self, context: Context) -> None:
        """Have Airflow render the templates and call `notify`. May change `context`."""
        can_render_run = "dag" in context and ("dag_run" in context or self.run != templates.DAY)
        if not can_render_run:
            raise InvalidInput(
                f"Airflow has not told this DAG's callback its run, so barrier/{self.barrier} learns nothing: "
                "use KonductorFailOperator or task_callbacks"
            )
        if not isinstance(context["dag"], DAG):  # `airflow dags test` passes a serialized DAG, which cannot render
            context["dag"] = DAG(context["dag"].dag_id, schedule=None)
        # Airflow renders a notifier in place, and its DAG processor may call the same one for several runs.
        BaseNotifier.__call__(copy(self), context)

    @property
    def hook(self) -> KonductorHook:
        return KonductorHook(self.konductor_conn_id, run=self.run)

    def participant(self, context: Context) -> str:
        """Return the arrival ID: the DAG's ID in a DAG's callback, and otherwise the name of the task."""
        if _is_dag_callback(context):
            return str(context["dag"].dag_id)
        return str(self.render_template(templates.TASK, context))


def _as_list(callbacks: Any) -> list[Any]:
    """Return an argument such as `on_failure_callback` as a list. Airflow allows None, one callback, or several."""
    if isinstance(callbacks, Collection):
        return list(callbacks)
    return [callbacks] if callbacks else []


def _default_args(task: Any) -> Iterator[dict[str, Any]]:
    """Yield the `default_args` of a task's groups and of its DAG, the nearest first."""
    group = task.task_group
    while group is not None:
        yield group.default_args
        group = group.parent_group
    yield task.dag.default_args


def _is_dag_callback(context: Context) -> bool:
    """Return whether the callback is a DAG's. A task's or a DAG's context may have `ti`; only a DAG's has `reason`."""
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
        """Fail the barrier. The reason omits the exception's text, because Airflow masks secrets only in its logs."""
        subject = "DAG" if _is_dag_callback(context) else "task"
        reason = f"the Airflow {subject} {self.participant(context)} failed in {context['run_id']}"
        if _is_dag_callback(context):
            reason += f": {context['reason']}"
        else:
            error = context.get("exception")
            if isinstance(error, BaseException):
                reason += f": {type(error).__name__}"
        self.hook.fail(self.barrier, reason)


def task_callbacks(
    barrier: str, *, run: str | None = templates.RUN, konductor_conn_id: str = KonductorHook.default_conn_name
) -> dict[str, BaseNotifier]:
    """Return the arguments that make a task a participant of the barrier: `@task(**task_callbacks("loaded"))`.

    The callbacks of the DAG's or the task group's `default_args` run after these.
    """
    callbacks = {
        "on_execute_callback": WithdrawNotifier(barrier, run=run, konductor_conn_id=konductor_conn_id),
        "on_success_callback": ArriveNotifier(barrier, run=run, konductor_conn_id=konductor_conn_id),
        "on_failure_callback": FailNotifier(barrier, run=run, konductor_conn_id=konductor_conn_id),
    }
    for argument, notifier in callbacks.items():
        notifier.argument = argument
    return dict(callbacks)
