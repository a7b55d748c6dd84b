"""Runs `koncli` and `konductor-sidecar` in forks of a process that has imported them.

Importing takes ten times as long as most commands. A fork is a real process, with signals, streams and an exit code.
Tests of the start itself ask for a `cold` one: the installed program in a new interpreter.
"""

import multiprocessing
import os
import signal
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack, suppress
from importlib import import_module
from multiprocessing.connection import Connection, wait
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Final

from koncli.execution.processes import die_with, set_name

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

__all__ = ["Process", "run", "run_in_script", "start"]

_MAIN_MODULES: Final = {"koncli": "koncli.main", "konductor-sidecar": "konductor_sidecar.main"}
_READ_AT_START: Final = {
    "LANG": "C.UTF-8",
    "LC_ALL": None,
    "LC_CTYPE": None,
    "PYTHONIOENCODING": None,
    "PYTHONPATH": os.environ.get("PYTHONPATH", ""),
}
"""Variables that Python reads when it starts, and the values that a fork has. Other values need a new interpreter."""

_CONTEXT: Final = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload(["tests.support.preloaded"])
_COLLECTING: Final = threading.Lock()
"""multiprocessing loses an exit code that two threads read at once."""


class Fork:
    """A process that calls `target` with these three streams. It has the methods of `subprocess.Popen`."""

    stdout: IO[str] | None = None
    stderr: IO[str] | None = None

    def __init__(self, target: Callable[..., int], arguments: tuple[Any, ...], streams: Sequence[IO[Any]]) -> None:
        with ExitStack() as stack, _COLLECTING:
            passed = [stack.enter_context(Connection(os.dup(stream.fileno()))) for stream in streams]
            self._process = _CONTEXT.Process(target=_run_with_streams, args=(passed, target, arguments))
            self._process.start()
        self.pid = self._process.pid

    def poll(self) -> int | None:
        with _COLLECTING:
            return self._process.exitcode

    returncode = property(poll)

    def wait(self, timeout: float | None = None) -> int:
        wait([self._process.sentinel], timeout)
        if (code := self.poll()) is None:
            raise subprocess.TimeoutExpired(f"process {self.pid}", timeout)
        return code

    def send_signal(self, signum: int) -> None:
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, signum)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


Process = Fork | subprocess.Popen


def start(command: Sequence[str], env: Mapping[str, str], cwd: Path | str, *, cold: bool = False) -> Process:
    """Start a command without input. Its `stdout` and `stderr` are pipes of text, which the caller closes."""
    (out, to_out), (err, to_err) = os.pipe(), os.pipe()
    with Path(os.devnull).open("rb") as nothing, os.fdopen(to_out, "wb") as stdout, os.fdopen(to_err, "wb") as stderr:
        process = _start(command, env, cwd, (nothing, stdout, stderr), cold=cold)
    process.stdout, process.stderr = (os.fdopen(pipe, encoding="utf-8") for pipe in (out, err))
    return process


def run(
    command: Sequence[str], env: Mapping[str, str], cwd: Path, timeout: float, stdin: bytes = b""
) -> tuple[int, str, str]:
    """Run a command to its end; return its exit code, stdout and stderr."""
    with tempfile.TemporaryFile() as given, tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        given.write(stdin)
        given.seek(0)
        return _finish(_start(command, env, cwd, (given, out, err)), timeout), _read(out), _read(err)


def run_in_script(
    commands: Sequence[Sequence[str]], env: Mapping[str, str], cwd: Path, timeout: float
) -> list[tuple[int, str]]:
    """Run commands one after the other, called by one new process. Return exit code and all output of each."""
    with Path(os.devnull).open("rb") as nothing, tempfile.TemporaryFile() as out:
        assert _finish(Fork(_script, (commands, env, cwd), (nothing, out, out)), timeout) == 0, _read(out)
        parts = _read(out).split("\0")
    return [(int(code), output) for output, code in zip(parts[:-1:2], parts[1::2], strict=True)]


def _start(
    command: Sequence[str], env: Mapping[str, str], cwd: Path | str, streams: Sequence[IO[Any]], *, cold: bool = False
) -> Process:
    is_same_python = all(env.get(name, value) == value for name, value in _READ_AT_START.items())
    if is_same_python and not cold and Path(command[0]).name in _MAIN_MODULES:
        return Fork(_main, (command, env, cwd), streams)
    return subprocess.Popen(command, stdin=streams[0], stdout=streams[1], stderr=streams[2], env=env, cwd=cwd)


def _finish(process: Process, timeout: float) -> int:
    try:
        return process.wait(timeout)
    finally:
        process.kill()
        process.wait()


def _read(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode()


# ---- in the fork


def _run_with_streams(streams: Sequence[Connection], target: Callable[..., int], arguments: tuple[Any, ...]) -> None:
    die_with(os.getppid())
    for number, stream in enumerate(streams):
        os.dup2(stream.fileno(), number)
    for stream in streams:
        stream.close()
    os.closerange(3, 256)  # a program starts with three files
    sys.stdin = os.fdopen(0, encoding="utf-8", errors="surrogateescape", closefd=False)
    sys.stdout = os.fdopen(1, "w", encoding="utf-8", errors="surrogateescape", closefd=False)
    sys.stderr = os.fdopen(2, "w", buffering=1, encoding="utf-8", errors="backslashreplace", closefd=False)
    os._exit(target(*arguments))


def _main(command: Sequence[str], env: Mapping[str, str], cwd: Path | str) -> int:
    program = Path(command[0]).name
    set_name(program)
    os.environ.clear()
    os.environ.update(env)
    os.chdir(cwd)
    tempfile.tempdir = None  # the environment may name another one
    sys.argv = list(command)
    code: int = import_module(_MAIN_MODULES[program]).main()
    with suppress(OSError):
        sys.stdout.flush()
    return code


def _script(commands: Sequence[Sequence[str]], env: Mapping[str, str], cwd: Path) -> int:
    """Write the exit code of each command after its output, between NUL bytes."""
    set_name("script")
    script = os.getpid()
    for command in commands:
        if (pid := os.fork()) == 0:
            die_with(script)
            os._exit(_main(command, env, cwd))
        os.write(1, b"\0%d\0" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
    return 0
