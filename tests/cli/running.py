"""The installed `koncli` in subprocesses: run to the end, or in the background."""

from __future__ import annotations

import atexit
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
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from tests.support import needs
from tests.support.servers import Stopwatch

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.client import Konductor

ROOT = Path(__file__).resolve().parents[2]
KONCLI = str(Path(sys.executable).with_name("koncli"))
PATIENCE = 30.0
"""Seconds after which something that should happen within moments counts as never."""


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

    def __init__(self, process: subprocess.Popen[str]) -> None:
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

    def end(self, signum: int | None = None) -> Result:
        """Send a signal if one is given, and wait for the end."""
        if signum is not None:
            self.process.send_signal(signum)
        code = self.process.wait(PATIENCE)
        for reader in self._readers:
            reader.join(PATIENCE)
        return Result(code, "\n".join(self._out), "\n".join(self.lines))


class Forks:
    """A process that runs koncli in forks of itself, one after the other, as `role` of `forks.py`."""

    def __init__(self, role: Literal["wrapper", "caller"]) -> None:
        self._busy = threading.Lock()
        command = [sys.executable, "-m", "tests.cli.forks", role]
        env = {"LANG": "C.UTF-8", "PATH": os.environ["PATH"]}
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=env, cwd=ROOT, text=True
        )

    def close(self) -> None:
        """End the process, which ends with its input."""
        self._process.communicate()

    def run(self, arguments: Sequence[str], env: dict[str, str], cwd: Path, stdin: bytes = b"") -> Result | None:
        """Run koncli; None while another thread does."""
        if not self._busy.acquire(blocking=False):
            return None
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        order = {"arguments": arguments, "env": env, "cwd": str(cwd), "stdin": stdin.decode("latin-1")}
        try:
            self._process.stdin.write(json.dumps(order) + "\n")
            self._process.stdin.flush()
            return Result(*json.loads(self._process.stdout.readline()))
        except BaseException:  # the next reply would be the one to this order
            self._process.kill()
            forks.cache_clear()
            raise
        finally:
            self._busy.release()


@cache
def forks() -> Forks:
    """Return the process that runs koncli for this one."""
    made = Forks("wrapper")
    atexit.register(made.close)
    return made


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
        encoding = env.keys() & {"LANG", "LC_ALL", "PYTHONIOENCODING"}  # a fork has that of its parent
        if not encoding and (result := forks().run(arguments, self.env | env, self.cwd, given)):
            return result
        done = subprocess.run(
            [KONCLI, *arguments],
            input=given,
            capture_output=True,
            env=self.env | env,
            cwd=self.cwd,
            timeout=PATIENCE,
            check=False,
        )
        return Result(done.returncode, done.stdout.decode(), done.stderr.decode())

    def ok(self, *arguments: str, stdin: str | bytes | None = None, **env: str) -> Result:
        """Run koncli and expect exit code 0."""
        result = self(*arguments, stdin=stdin, **env)
        assert result.code == 0, result
        return result

    def lines(self, lines: list[str]) -> list[Result]:
        """Run lines one after the other, called by a process of their own; messages are among what they print."""
        caller = Forks("caller")
        try:
            done = [caller.run(shlex.split(line), self.env, self.cwd) for line in lines]
        finally:
            caller.close()
        return [Result(each.code, each.out + each.err, "") for each in done if each]

    def shell(self, script: str) -> Result:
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
        )
        return Result(done.returncode, done.stdout, done.stderr)

    def start(self, *arguments: str, under: Sequence[str] = (), **env: str) -> Running:
        """Start koncli in the background, `under` another program if one is given; it ends with the test."""
        process = subprocess.Popen(
            [*under, KONCLI, *arguments],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=self.env | env,
            cwd=self.cwd,
            text=True,
        )
        running = Running(process)
        self.running.append(running)
        return running

    def close(self) -> None:
        """End what still runs."""
        for running in self.running:
            if running.process.poll() is None:
                running.end(signal.SIGKILL)
            for stream in (running.process.stdout, running.process.stderr):
                if stream is not None:
                    stream.close()
