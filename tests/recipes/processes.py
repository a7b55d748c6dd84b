"""A tool's processes on this machine, and the function `shop.load_orders` that the Python recipes call."""

import os
import signal
import subprocess
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Final

from tests.recipes.apps import soon

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["SHOP", "Loads", "Processes"]

SHOP: Final = """
import pathlib, time

def load_orders(day):
    with open("begun", "a") as begun:
        begun.write(day + "\\n")
    outcome = pathlib.Path(day)
    while not (outcome.exists() and (text := outcome.read_text())):
        time.sleep(0.05)
    outcome.unlink()
    if text == "failure":
        raise ValueError("the export is empty")
"""


class Processes(ExitStack):
    """Runs programs in a folder, and kills them with their children at the end. pytest captures their output."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder

    def start(self, *command: str | Path) -> subprocess.Popen[bytes]:
        """Start a program in the background."""
        process = self.enter_context(subprocess.Popen(command, cwd=self.folder, start_new_session=True))
        self.callback(_kill, process)
        return process


def _kill(process: subprocess.Popen[bytes]) -> None:
    if process.returncode is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


class Loads:
    """Watches and ends the calls of `load_orders` in a folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        (folder / "begun").touch()

    def begun(self) -> list[str]:
        """Return the day of each call so far, by the function's own record."""
        return (self._folder / "begun").read_text().split()

    def await_begun(self, *days: str) -> None:
        """Wait until exactly these calls have begun."""
        soon(lambda: len(self.begun()) >= len(days), f"the loads {days} have begun")
        assert self.begun() == list(days)

    def end(self, day: str, outcome: str = "success") -> None:
        """Let the call for a day return, or with `failure` raise."""
        (self._folder / day).write_text(outcome)
        soon(lambda: not (self._folder / day).exists(), f"the load of {day} has ended")
