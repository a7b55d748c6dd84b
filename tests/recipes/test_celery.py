"""docs/recipes/celery.md, with a worker of two forked processes and a semaphore of one permit."""

import json
import subprocess
from collections.abc import Callable
from typing import TYPE_CHECKING

import pytest

from tests.recipes.apps import soon
from tests.recipes.environments import programs_of
from tests.recipes.pages import block
from tests.recipes.processes import SHOP, Loads, Processes

if TYPE_CHECKING:
    from konductor_core import Konductor
    from tests.conftest import FreshServer

APP = """
import celery
app = celery.Celery(broker={url!r}, backend={url!r})
app.conf.result_extended = True

@app.task
def other(day):
    pass
"""


class Task:
    """A task that was sent, as Celery's result backend has it."""

    def __init__(self, read: Callable[[], bytes | None]) -> None:
        self._read = read

    def reaches(self, state: str, retries: int = 0) -> None:
        def has_reached() -> bool:
            result = json.loads(self._read() or "{}")
            return result.get("status") == state and result["retries"] >= retries

        soon(has_reached, f"the task is in {state} after {retries} or more retries")


Send = Callable[[str, str], Task]


@pytest.fixture
def send(k: Konductor, fresh_server: FreshServer, processes: Processes) -> Send:
    celery = (programs_of("celery") / "celery", "--app=tasks")
    broker = fresh_server(tcp=True)
    results = processes.enter_context(broker.client())
    (processes.folder / "shop.py").write_text(SHOP + APP.format(url=broker.tcp_url))
    (processes.folder / "tasks.py").write_text(block("celery", "@app.task"))
    k.semaphore("warehouse").define(permits=1)
    processes.start(*celery, "worker", "--concurrency=2", "--without-mingle")

    def call(name: str, day: str) -> Task:
        command = [*celery, "call", name, "--args", json.dumps([day])]
        task_id = subprocess.check_output(command, cwd=processes.folder, text=True).strip()
        return Task(lambda: results.get(f"celery-task-meta-{task_id}"))

    return call


@pytest.mark.parametrize("first", ["success", "failure"])
def test_a_task_frees_its_permit_for_the_next_one_or_its_retry(
    first: str, k: Konductor, send: Send, loads: Loads
) -> None:
    for outcome in (first, "success"):
        task = send("tasks.load", "monday")
        loads.end("monday", outcome)
        task.reaches(outcome.upper())
        assert k.semaphore("warehouse").status().in_use == 0


def test_the_second_of_two_tasks_at_once_leaves_its_worker_free(send: Send, loads: Loads) -> None:
    first = send("tasks.load", "monday")
    loads.await_begun("monday")
    second = send("tasks.load", "tuesday")
    second.reaches("RETRY", retries=4)  # beyond Celery's default limit
    send("shop.other", "monday").reaches("SUCCESS")
    assert loads.begun() == ["monday"]
    for day, task in (("monday", first), ("tuesday", second)):
        loads.end(day)
        task.reaches("SUCCESS")
