"""Runs one container as a local process: starts it, reads its output, signals it, and gets its exit code.

The runner does not start the container's program itself, but `isolation.py`, the container's *first process*. That sets
up Linux namespaces, starts the program, and kills every descendant at the end. It also ends the container when the
*control pipe* from the runner closes, so no process is left however the runner ends.
"""

import asyncio
import contextlib
import marshal
import os
import signal
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from koncli.execution import processes
from koncli.local.containers import isolation

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

_IMPORT_ROOT = Path(__file__).resolve().parents[3]
_START = (
    "import sys; sys.path.insert(0, sys.argv[1]); "
    "from koncli.local.containers.isolation import main; main(*sys.argv[2:4])"
)
"""The Python code that starts the first process. Its arguments are `_IMPORT_ROOT` and two file descriptors."""

LONGEST_LINE = 64 * 1024
"""Bytes after which an unfinished line is printed."""

_OUTPUT_TIMEOUT_S = 1.0
"""Time for the rest of the output after the container's end; an escaped process may keep the pipe open."""


@dataclass(frozen=True, slots=True)
class Launch:
    """Everything that is needed to start a container: its program and its surroundings."""

    argv: Sequence[str]
    env: Mapping[str, str]
    cwd: str
    mode: str = isolation.NONE
    """The Linux namespaces to use: one of the modes of `isolation`."""
    hostname: str = ""
    mounts: Sequence[isolation.Mount] = ()
    """The bind mounts. They need a mode with namespaces."""
    staging: str = ""
    """An empty directory, on which the container's root file system is built."""
    label: str = ""
    """The name that `ps` shows for its first process."""

    def encode(self) -> bytes:
        """Return the spec as `isolation.py` reads it: eight hex digits, the size, and a marshalled dict."""
        spec = {
            "argv": list(self.argv),
            "env": dict(self.env),
            "cwd": self.cwd,
            "mode": self.mode,
            "hostname": self.hostname,
            "mounts": list(self.mounts),
            "staging": self.staging,
        }
        body = marshal.dumps(spec)
        return b"%08x" % len(body) + body


@dataclass(frozen=True, slots=True)
class Exit:
    """How a container has ended."""

    code: int
    """The exit code, which is 128 + n after signal n."""
    signal: int | None = None
    error: str | None = None
    """Why the program never started. None if it did."""

    def __str__(self) -> str:
        if self.error is not None:
            return f"did not start: {self.error}"
        if self.signal is not None:
            return f"killed by {signal.Signals(self.signal).name}"
        return f"exit code {self.code}"


KILLED = Exit(128 + signal.SIGKILL, signal.SIGKILL)


@dataclass(slots=True)
class Process:
    """A started container. Make it with `start`."""

    _process: asyncio.subprocess.Process
    """The container's first process."""
    _control: int | None
    """Our end of the control pipe, or None once it is closed. Each byte is a signal; closing it kills the container."""
    _status: int
    """Our end of the pipe on which the first process reports how the program has ended."""
    _output: int
    """Our end of the pipe with the container's stdout and stderr."""
    _exit: asyncio.Task[Exit] = field(init=False)
    _terminated: bool = field(init=False, default=False)
    """True once `stop` has sent TERM."""

    @classmethod
    async def start(cls, launch: Launch, on_lines: Callable[[list[str]], None]) -> Process:
        """Start `launch`; `on_lines` gets the lines of its stdout and stderr, one or more at a time.

        Must be called on the main thread: the kernel ties the container's life to the thread that started it.
        """
        control_read, control_write = os.pipe()
        status_read, status_write = os.pipe()
        # Make the output pipe here. With one of asyncio's own, the wait for the process would last as long as any
        # descendant that has outlived the container keeps that pipe open.
        output_read, output_write = os.pipe()
        arguments = (str(_IMPORT_ROOT), str(control_read), str(status_write), launch.label)
        try:
            process = await asyncio.create_subprocess_exec(
                sys.executable,
                # Ignore the PYTHON… variables and all site packages.
                *("-E", "-s", "-S", "-c", _START),
                *arguments,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=output_write,
                stderr=asyncio.subprocess.STDOUT,
                pass_fds=(control_read, status_write),
                env={},
                cwd="/",
            )
        except BaseException:
            os.close(control_write)
            os.close(status_read)
            os.close(output_read)
            raise
        finally:
            os.close(control_read)
            os.close(status_write)
            os.close(output_write)
        with contextlib.suppress(BrokenPipeError):  # the first process has ended already: `_finish` finds out how
            _write_all(control_write, launch.encode())
        self = cls(process, control_write, status_read, output_read)
        self._exit = asyncio.create_task(self._finish(on_lines))
        return self

    async def wait(self) -> Exit:
        """Wait until all processes of the container have ended."""
        return await asyncio.shield(self._exit)

    async def while_running(self, work: asyncio.Task[Any]) -> None:
        """Wait until `work` is done; cancel it when the container ends first. Raises the errors of `work`."""
        await asyncio.wait({work, self._exit}, return_when=asyncio.FIRST_COMPLETED)
        work.cancel()
        await asyncio.wait({work})
        if not work.cancelled():
            work.result()

    @property
    def running(self) -> bool:
        """True until the container has ended."""
        return not self._exit.done()

    def signal(self, number: int) -> None:
        """Send a signal to the container's main program, if it runs."""
        if self._control is not None:
            with contextlib.suppress(BrokenPipeError):
                os.write(self._control, bytes([number]))

    async def stop(self, grace_ms: int) -> Exit:
        """Send TERM, then KILL after the grace. Further calls send no second TERM."""
        if not self._terminated:  # a second TERM could interrupt the program's cleanup
            self._terminated = True
            self.signal(signal.SIGTERM)
        done, _ = await asyncio.wait([self._exit], timeout=grace_ms / 1000)
        return self._exit.result() if done else await self.kill()

    async def kill(self) -> Exit:
        """Kill all processes of the container. The first process does that when the control pipe closes."""
        self._close_control()
        done, _ = await asyncio.wait([self._exit], timeout=processes.KILL_TIMEOUT)
        if not done:  # its first process is stopped or stuck
            with contextlib.suppress(ProcessLookupError):
                self._process.kill()
        return await self.wait()

    def _close_control(self) -> None:
        if self._control is not None:
            os.close(self._control)
            self._control = None

    async def _finish(self, on_lines: Callable[[list[str]], None]) -> Exit:
        """Pass on the output until the container has ended, close the pipes, and return the exit."""
        output = asyncio.StreamReader()
        pipe, _ = await asyncio.get_running_loop().connect_read_pipe(
            lambda: asyncio.StreamReaderProtocol(output), os.fdopen(self._output, "rb", buffering=0)
        )
        reading = asyncio.create_task(_read_lines(output, on_lines))
        with contextlib.closing(pipe):
            await self._process.wait()
            await asyncio.wait([reading], timeout=_OUTPUT_TIMEOUT_S)
        await asyncio.wait([reading])  # the closed pipe ends the stream, after what has been read from it
        self._close_control()
        report = _read_report(self._status)
        os.close(self._status)
        # Without a report, the first process itself was killed.
        return Exit(report["code"], report.get("signal"), report.get("error")) if report else KILLED


async def _read_lines(stream: asyncio.StreamReader, on_lines: Callable[[list[str]], None]) -> None:
    """Call `on_lines` with the complete lines of each chunk of output, and at the end with the unfinished line."""
    unfinished = b""
    while chunk := await stream.read(LONGEST_LINE):
        *lines, unfinished = (unfinished + chunk).split(b"\n")
        if len(unfinished) >= LONGEST_LINE:
            lines.append(unfinished)
            unfinished = b""
        if lines:
            on_lines([_visible_text(line) for line in lines])
    if unfinished:
        on_lines([_visible_text(unfinished)])


def _visible_text(line: bytes) -> str:
    """Return the text after the last carriage return, so that a progress bar shows only its last state."""
    return line.rstrip(b"\r").rpartition(b"\r")[2].decode(errors="replace")


def _write_all(fd: int, data: bytes) -> None:
    while data:
        data = data[os.write(fd, data) :]


def _read_report(fd: int) -> dict[str, Any]:
    """Return what the first process has written to the status pipe, without blocking. Empty if it wrote nothing."""
    os.set_blocking(fd, False)
    try:
        data = os.read(fd, 65536)
    except BlockingIOError:
        return {}
    report: dict[str, Any] = marshal.loads(data) if data else {}  # noqa: S302 - from our own child
    return report


async def allowed_mode(folder: Path) -> str:
    """Return the first of `isolation`'s modes that this system allows. `folder` is an empty directory to try it in."""
    for mode in (isolation.PLAIN, isolation.USER, isolation.MOUNTS):
        if await is_allowed(mode, folder):
            return mode
    return isolation.NONE


async def is_allowed(mode: str, folder: Path) -> bool:
    """Return whether a container in `mode` starts here and sees its volumes, one of them read-only."""
    if not processes.LINUX or (mode == isolation.PLAIN and os.geteuid() != 0):
        return False
    volume = folder / "volume"
    stage = folder / "stage"
    target = "/konductor-probe"
    for directory in (volume, stage):
        directory.mkdir(parents=True, exist_ok=True)
    (volume / "here").touch()
    mounts = [(str(volume), f"{target}/0", False), (str(volume), f"{target}/1", True)]
    command = ("test", "-e", f"{target}/0/here", "-a", "-e", f"{target}/1/here")
    launch = Launch(command, {"PATH": os.defpath}, "/", mode, hostname="probe", mounts=mounts, staging=str(stage))
    process = await Process.start(launch, lambda _: None)
    return (await process.wait()).code == 0
