"""docs/recipes/dagster.md, with `dagster asset materialize`."""

from collections.abc import Callable
from functools import partial
from subprocess import Popen

import pytest

from konductor_core import Konductor, NotFound
from tests.recipes.apps import soon
from tests.recipes.environments import programs_of
from tests.recipes.pages import block
from tests.recipes.processes import SHOP, Loads, Processes

MONDAY, TUESDAY = "2025-01-06", "2025-01-07"
Materialize = Callable[[str], Popen[bytes]]


@pytest.fixture
def materialize(k: Konductor, processes: Processes, monkeypatch: pytest.MonkeyPatch) -> Materialize:
    dagster = programs_of("dagster") / "dagster"
    (processes.folder / "shop.py").write_text(SHOP)
    (processes.folder / "assets.py").write_text(block("dagster", "@dg.asset"))
    (processes.folder / "dagster.yaml").write_text("telemetry: {enabled: false}")
    monkeypatch.setenv("DAGSTER_HOME", str(processes.folder))
    k.semaphore("warehouse").define(permits=1)
    for name in ("extract-complete", "load-complete"):
        k.barrier(name).define(expected=1, keyed=True)
    command = (dagster, "asset", "materialize", "--python-file=assets.py", "--select=orders")
    return lambda day: processes.start(*command, f"--partition={day}")


def is_loaded(k: Konductor, day: str) -> bool:
    try:
        return k.barrier("load-complete", key=day).status().phase == "Open"
    except NotFound:
        return False


def is_awaited(k: Konductor, day: str) -> bool:
    try:
        return k.barrier("extract-complete", key=day).status().waiting > 0
    except NotFound:
        return False


def test_each_day_in_a_row_waits_for_its_own_extract(k: Konductor, materialize: Materialize, loads: Loads) -> None:
    for day in (MONDAY, TUESDAY):
        run = materialize(day)
        soon(partial(is_awaited, k, day), "the asset waits")
        assert day not in loads.begun()
        k.barrier("extract-complete", key=day).arrive("extract")
        loads.end(day)
        assert run.wait() == 0
        assert is_loaded(k, day)


def test_two_days_at_once_take_turns(k: Konductor, materialize: Materialize, loads: Loads) -> None:
    for day in (MONDAY, TUESDAY):
        k.barrier("extract-complete", key=day).arrive("extract")
    first = materialize(MONDAY)
    loads.await_begun(MONDAY)
    second = materialize(TUESDAY)
    soon(lambda: k.semaphore("warehouse").status().waiting, "the second run queues")
    assert loads.begun() == [MONDAY]
    loads.end(MONDAY)
    assert first.wait() == 0
    assert (is_loaded(k, MONDAY), is_loaded(k, TUESDAY)) == (True, False)
    loads.end(TUESDAY)
    assert second.wait() == 0


def test_a_failed_try_does_not_arrive_and_its_retry_does(k: Konductor, materialize: Materialize, loads: Loads) -> None:
    k.barrier("extract-complete", key=MONDAY).arrive("extract")
    run = materialize(MONDAY)
    loads.end(MONDAY, "failure")
    loads.await_begun(MONDAY, MONDAY)
    assert not is_loaded(k, MONDAY)
    loads.end(MONDAY)
    assert run.wait() == 0
    assert is_loaded(k, MONDAY)
