"""The Jinja templates by which pods, operators and callbacks name a task and its run alike."""

from typing import Final

__all__ = ["LAST_TRY", "RUN", "TASK"]

RUN: Final = "{{ run_id }}"
"""The default run. With a date, the second run of a day would find its barriers open."""

TASK: Final = "{{ ti.dag_id }}/{{ ti.task_id }}{% if ti.map_index not in (none, -1) %}/{{ ti.map_index }}{% endif %}"

LAST_TRY: Final = "{{ 'true' if ti.try_number > ti.max_tries else 'false' }}"
"""Clearing a task raises `max_tries`, but not `retries`. Native rendering would turn `True` into a bool."""
