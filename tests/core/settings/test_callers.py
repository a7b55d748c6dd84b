"""Names of processes: stable and unique, with a way to find out that a process has ended."""

import os
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from konductor_core.settings import callers
from tests.support import needs
from tests.support.servers import until
from tests.support.tiers import extended

if TYPE_CHECKING:
    from collections.abc import Iterator

PRINT_CALLER = "import os; from konductor_core.settings import callers; print(callers.calling(os.environ))"
WHEN_LEFT_BEHIND = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): pass\n"


@pytest.fixture(autouse=True)
def _without_a_cached_name() -> Iterator[None]:
    """Hiding /proc changes the name of this process, which no other test may inherit."""
    callers.this.cache_clear()
    yield
    callers.this.cache_clear()


@pytest.fixture(params=["proc", extended("ps")])
def system(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Look at processes by /proc, or as where there is none."""
    if request.param == "proc" and not Path("/proc/self/stat").exists():
        pytest.skip("needs /proc")
    if request.param == "ps":
        needs.program("ps")
        monkeypatch.setattr(callers, "read", lambda _: "")


@pytest.fixture
def child() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["sleep", "60"]) as process:
        yield process
        process.kill()


@pytest.mark.usefixtures("system")
@pytest.mark.server
def test_a_process_has_one_name_until_it_ends(child: subprocess.Popen[bytes]) -> None:
    own = callers.this()
    assert own == callers.this()
    assert not callers.has_ended(own)
    pid, _, machine = own.split("-")
    assert callers.has_ended(f"{pid}-1-{machine}"), "a later process of the same id"
    name = own.replace(pid, str(child.pid), 1)
    child.kill()
    child.wait()
    assert callers.has_ended(name)


def test_a_process_of_another_machine_or_boot_is_not_known_to_have_ended() -> None:
    pid, start, _ = callers.this().split("-")
    assert not callers.has_ended(f"{pid}-{int(start) + 1}-abcdef")
    assert not callers.has_ended("loader-1")


def test_a_quick_test_can_name_its_process_on_a_system_without_proc(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(callers, "read", lambda _: "")
    assert callers.this().startswith(f"{os.getpid()}-")


def called(*wrapper: str, code: str = PRINT_CALLER, **env: str) -> str:
    """Return the caller that a program sees which this process starts."""
    command = [*wrapper, sys.executable, "-c", code]
    return subprocess.run(command, env={**os.environ, **env}, capture_output=True, check=True, text=True).stdout.strip()


@pytest.mark.server
def test_the_caller_is_the_process_that_started_the_program_also_by_a_wrapper() -> None:
    assert called() == callers.this()
    assert called("timeout", "60") == callers.this()


@pytest.mark.server
def test_a_program_whose_caller_has_ended_has_its_own_name() -> None:
    needs.program("setsid")
    left_behind = called("sh", "-c", 'setsid "$@" $$ &', "sh", code=WHEN_LEFT_BEHIND + PRINT_CALLER)
    assert left_behind != callers.this()
    until(lambda: callers.has_ended(left_behind), "its process has ended")


@pytest.mark.server
def test_a_run_of_a_systemd_unit_is_one_caller() -> None:
    run = {"INVOCATION_ID": "0123456789abcdef"}
    started_by_systemd = ("sh", "-c", 'SYSTEMD_EXEC_PID=$$ exec "$@"', "sh")
    assert called(*started_by_systemd, **run) == "0123456789abcdef"
    assert called(**run, SYSTEMD_EXEC_PID="1") == callers.this()
