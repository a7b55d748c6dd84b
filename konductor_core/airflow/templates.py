"""The Jinja templates for the names of a task and its run. Pods, operators and callbacks must use the same names."""

from typing import Final

__all__ = ["DAY", "LAST_TRY", "RUN", "TASK"]

RUN: Final = "{{ run_id }}"
"""The default run: the ID of the DAG run. With a date, the second run of a day would find its barriers open."""

DAY: Final = (
    "{{ (dag_run.run_after if dag_run.run_type in ('scheduled', 'backfill')"
    " else dag_run.logical_date or dag_run.run_after) | ds }}"
)
"""The day in UTC on which a run is due, like a CronJob's `$(scheduled:%Y-%m-%d)`.

Airflow's `{{ ds }}` would not do: it is the day before under a timetable with data intervals, and undefined in a run
without a logical date. `run_after` alone would be today in a manual run that repeats an earlier day.
"""

TASK: Final = "{{ ti.dag_id }}/{{ ti.task_id }}{% if ti.map_index not in (none, -1) %}/{{ ti.map_index }}{% endif %}"
"""The name of a task: `DAG/TASK`, or `DAG/TASK/INDEX` for a mapped task. All its tries have the same name."""

LAST_TRY: Final = "{{ 'true' if ti.try_number > ti.max_tries else 'false' }}"
"""`true` if Airflow will not retry the task after this try, else `false`.

The template uses `max_tries`, because clearing a task raises that, but not `retries`. The words are in lower case,
because native rendering would turn `True` into a bool.
"""
