"""`koncli` in processes: run to the end, or in the background."""

import json
import os
import shlex
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from koncli.renewer_name import is_renewer
from tests.support import forks, needs
from tests.support.servers import PATIENCE, Stopwatch

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.client import Konductor

ROOT = Path(__file__).resolve().parents[2]
KONCLI = str(Path(sys.executable).with_name("koncli"))


@dataclass(frozen=True, slots=True)
class Result:
    """Result of one run of koncli."""

    code: int
    out: str
    err: str

    @property
    def json(self) -> Any:
        return json.loads(self.out)

    @property
    def error(self) -> str:
        """The message of the one error line; fails if there is a traceback or anything else."""
        lines = self.err.splitlines()
        assert lines, self
        assert lines[0].startswith("error: "), self
        assert len(lines) == 1 or (len(lines) == 2 and lines[1].startswith("hint: ")), self
        return lines[0].removeprefix("error: ")


class Running:
    """A koncli in the background; its stderr is collected line by line, so that a test can wait for one."""

    def __init__(self, process: forks.Process) -> None:
        self.process = process
        self.lines: list[str] = []
        self._out: list[str] = []
        self._news = threading.Condition()
        self._readers = [
            threading.Thread(target=self._read, args=(process.stderr, self.lines), daemon=True),
            threading.Thread(target=self._read, args=(process.stdout, self._out), daemon=True),
        ]
        for reader in self._readers:
            reader.start()

    def _read(self, stream: Any, lines: list[str]) -> None:
        for line in stream:
            with self._news:
                lines.append(line.rstrip("\n"))
                self._news.notify_all()

    def said(self, text: str) -> str:
        """Wait until a line of stderr or stdout has the text; return the line."""
        deadline = time.monotonic() + PATIENCE
        with self._news:
            while True:
                for line in (*self.lines, *self._out):
                    if text in line:
                        return line
                left = deadline - time.monotonic()
                assert left > 0, f"never said {text!r}: {self.lines} {self._out}"
                self._news.wait(left)

    def over(self, seconds: float) -> bool:
        """Return whether the process ends in time. Time that it spends waiting for a processor does not count."""
        watch = Stopwatch(self.process.pid)
        while watch.seconds < seconds:
            with suppress(subprocess.TimeoutExpired):
                self.process.wait(0.01)
                return True
        return False

    def handles(self, signum: int) -> bool:
        """Return whether the process has set a handler for a signal."""
        status = Path(f"/proc/{self.process.pid}/status").read_text(encoding="ascii")
        caught = next(line for line in status.splitlines() if line.startswith("SigCgt:"))
        return bool(int(caught.split()[1], 16) >> (signum - 1) & 1)

    def end(self, signum: int | None = None) -> Result:
        """Send a signal if one is given, and wait for the end."""
        if signum is not None:
            self.process.send_signal(signum)
        code = self.process.wait(PATIENCE)
        for reader in self._readers:
            reader.join(PATIENCE)
        return Result(code, "\n".join(self._out), "\n".join(self.lines))


@dataclass
class Cli:
    """Runs koncli with an environment and a working directory of the test's own."""

    env: dict[str, str]
    cwd: Path
    k: Konductor
    """The library on the same server and namespace: faster than a process to prepare things and to look at them."""
    running: list[Running] = field(default_factory=list)

    def __call__(self, *arguments: str, stdin: str | bytes | None = None, **env: str) -> Result:
        given = stdin.encode() if isinstance(stdin, str) else stdin or b""
        return Result(*forks.run([KONCLI, *arguments], self.env | env, self.cwd, PATIENCE, given))

    def ok(self, *arguments: str, stdin: str | bytes | None = None, **env: str) -> Result:
        """Run koncli and expect exit code 0."""
        result = self(*arguments, stdin=stdin, **env)
        assert result.code == 0, result
        return result

    def lines(self, lines: list[str]) -> list[Result]:
        """Run lines one after the other, called by a process of their own; messages are among what they print."""
        commands = [[KONCLI, *shlex.split(line)] for line in lines]
        done = forks.run_in_script(commands, self.env, self.cwd, PATIENCE + len(lines))
        return [Result(code, output, "") for code, output in done]

    def shell(self, script: str, *, new_session: bool = False) -> Result:
        """Run a line of shell with koncli on the PATH."""
        needs.programs_of(script)
        done = subprocess.run(
            ["bash", "-c", script],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env=self.env,
            cwd=self.cwd,
            timeout=PATIENCE,
            check=False,
            text=True,
            start_new_session=new_session,
        )
        return Result(done.returncode, done.stdout, done.stderr)

    def start(self, *arguments: str, under: Sequence[str] = (), cold: bool = False, **env: str) -> Running:
        """Start koncli in the background, `under` another program if one is given; it ends with the test."""
        running = Running(forks.start([*under, KONCLI, *arguments], self.env | env, self.cwd, cold=cold))
        self.running.append(running)
        return running

    def renewers(self) -> list[int]:
        """Return the IDs of the renewers that this test's koncli has left behind."""
        pids = []
        for folder in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if is_renewer(int(folder.name)) and (folder / "cwd").readlink().is_relative_to(self.cwd.resolve()):
                    pids.append(int(folder.name))
        return pids

    def close(self) -> None:
        """End what still runs, also the renewers that would follow this long-lived session."""
        for pid in self.renewers():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for running in self.running:
            if running.process.poll() is None:
                running.end(signal.SIGKILL)
            for stream in (running.process.stdout, running.process.stderr):
                if stream is not None:
                    stream.close()
