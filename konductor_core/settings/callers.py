"""Names processes, threads and tasks, and tells whether a named process has ended.

Outside pods each process is a holder by default, so that the processes of one host exclude each other. A process's name
is `<pid>-<start>-<machine>`. A later process with the same PID has another start time. `<machine>` identifies one boot
and one process namespace, because only there can the end of a process be seen.
"""

import os
import re
import sys
import threading
from contextlib import contextmanager
from functools import cache
from stat import S_IWUSR
from typing import TYPE_CHECKING, Final, NamedTuple
from weakref import WeakKeyDictionary
from zlib import crc32

from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.process import LOCAL_CONTAINER, random_suffix, read

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

__all__ = [
    "asking_thread_or_task",
    "calling",
    "current_thread_or_task",
    "has_ended",
    "is_name",
    "is_running",
    "lineage",
    "name_of",
    "on_behalf_of",
    "output_of_ps",
    "pid_of",
    "read_process",
    "script",
    "start_of",
    "this",
    "thread_or_task",
]

WRAPPERS: Final = {"doas", "flock", "runuser", "setsid", "su", "sudo", "time", "timeout", "tini", "uv", "xargs"}
"""Programs that run a command and wait for it. The real caller of that command is their parent process."""

_NAME: Final = re.compile(r"([0-9]{1,9})-([0-9]+)-([0-9a-f]+)")

_names: WeakKeyDictionary[object, str] = WeakKeyDictionary()
"""The names of threads and tasks."""
os.register_at_fork(after_in_child=_names.clear)

_askers: Final[dict[object, object]] = {}
"""Task → the thread or task on whose behalf it runs a call now."""


class _Process(NamedTuple):
    """A running process."""

    pid: int
    parent: int
    program: str
    start: int
    """In clock ticks since the boot, or on systems without /proc in seconds since 1970."""

    @property
    def name(self) -> str:
        return f"{self.pid}-{self.start}-{_machine()}"


@cache
def this() -> str:
    """Return the name of this process."""
    return name_of(os.getpid())


os.register_at_fork(after_in_child=this.cache_clear)


def name_of(pid: int) -> str:
    """Return the name of a running process."""
    return (read_process(pid) or _Process(pid, 0, "", 0)).name


def current_thread_or_task() -> object:
    """Return the calling asyncio task, or outside tasks the calling thread."""
    asyncio = sys.modules.get("asyncio")
    # Without a loop, `current_task` raises an exception, which takes too long for each acquire.
    if asyncio and asyncio._get_running_loop() and (task := asyncio.current_task()):  # noqa: SLF001 - in its `__all__`
        return task
    return threading.current_thread()


def asking_thread_or_task() -> object:
    """Return the thread or task that has asked for the present call, even if another task runs that call."""
    running = current_thread_or_task()
    return _askers.get(running, running)


@contextmanager
def on_behalf_of(asker: object) -> Iterator[None]:
    """Make `asker` the `asking_thread_or_task` of the running task. Tasks that this one creates do not inherit that."""
    running = current_thread_or_task()
    _askers[running] = asker
    try:
        yield
    finally:
        _askers.pop(running, None)


def thread_or_task() -> str:
    """Return a unique name for the calling thread or asyncio task, the same at each call."""
    return _names.setdefault(current_thread_or_task(), random_suffix())


def calling(env: Mapping[str, str]) -> str:
    """Return the name of the process that has started this program, or the ID of the systemd unit's run that did.

    `koncli acquire` ends at once, so its holder is the script that called it. The subshell of a command
    substitution counts as its shell. If the caller has ended or is outside this container, return the name of this
    program.
    """
    if env.get("SYSTEMD_EXEC_PID") == str(os.getpid()) and env.get("INVOCATION_ID", "").isalnum():
        return env["INVOCATION_ID"]
    return script(env) or this()


def script(env: Mapping[str, str]) -> str:
    """Return the name of the process that has started this program, as `calling` does.

    Return "" if there is none: this program is the own command of a container or a systemd unit, or its caller has
    ended.
    """
    process = read_process(os.getppid())
    while process and (process.program in WRAPPERS or _is_substitution(process)):
        process = read_process(process.parent)
    if process is None or _is_reaper(process):
        return ""
    # `koncli local run` starts each container's command in a session of its own.
    is_local_runner = LOCAL_CONTAINER in env and _is_of_other_session(process)
    return "" if is_local_runner else process.name


def lineage(pid: int) -> Iterator[str]:
    """Yield the names of a running process and of its ancestors."""
    process = read_process(pid)
    while process:
        yield process.name
        process = read_process(process.parent) if process.parent else None


def is_name(text: str) -> bool:
    """Return whether a text has the form of a process's name."""
    return _NAME.fullmatch(text) is not None


def start_of(name: str) -> int:
    """Return the start time of the process with a name."""
    return int(name.split("-")[1])


def pid_of(name: str) -> int:
    """Return the ID of the process with a name."""
    return int(name.partition("-")[0])


def is_running(name: str) -> bool:
    """Return whether a process of this machine has that name. Return False if it may be of another machine."""
    match = _NAME.fullmatch(name)
    return match is not None and match[3] == _machine() and not has_ended(name)


def has_ended(name: str) -> bool:
    """Return whether a process of this machine had that name and has ended. Return False if that is unknown."""
    match = _NAME.fullmatch(name)
    if match is None:
        return False
    pid_text, start_text, machine = match.groups()
    if machine != _machine():
        return False
    pid = int(pid_text)
    start = int(start_text)
    if process := read_process(pid):
        return process.start != start
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    except OSError as error:  # another user's process, which /proc may hide
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return False
    # The PID exists, but shows no running process. If /proc showed its start before, it is a zombie now.
    return bool(start)


def read_process(pid: int) -> _Process | None:
    """Return a running process, or None if it has ended or is not visible."""
    text = read(f"/proc/{pid}/stat")
    if not text:
        has_proc = bool(read("/proc/self/stat"))
        return None if has_proc else _read_process_with_ps(pid)
    # The line is `PID (PROGRAM) STATE PPID …`. The states Z and X are those of a process that has ended.
    program, _, rest = text.partition("(")[2].rpartition(")")
    fields = rest.split()
    if fields[0] in {"Z", "X"}:
        return None
    return _Process(pid, parent=int(fields[1]), program=program, start=int(fields[19]))


def _read_process_with_ps(pid: int) -> _Process | None:
    """Return a running process of a system without /proc, such as macOS."""
    from calendar import timegm
    from time import strptime

    try:
        parent, state, *start, program = output_of_ps("-o", "ppid=,stat=,lstart=,comm=", "-p", str(pid)).split(None, 7)
        started = timegm(strptime(" ".join(start), "%a %b %d %H:%M:%S %Y"))
    except ValueError as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return None
    return None if state.startswith("Z") else _Process(pid, int(parent), program.strip().rpartition("/")[2], started)


def output_of_ps(*arguments: str) -> str:
    """Return what `ps` prints, or "" if it fails."""
    import subprocess

    env = {**os.environ, "LC_ALL": "C", "TZ": "UTC"}
    try:
        result = subprocess.run(["ps", *arguments], env=env, capture_output=True, check=True)  # noqa: S603, S607
    except (OSError, subprocess.SubprocessError) as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return ""
    return result.stdout.decode(errors="replace")


def _is_substitution(process: _Process) -> bool:
    """Return whether a process is the subshell of `$(...)`: its parent is a shell that reads its output."""
    own = f"/proc/{process.pid}"
    parent = f"/proc/{process.parent}"
    if read(f"{own}/cmdline") != read(f"{parent}/cmdline"):  # a subshell is a fork of its shell
        return False
    try:
        output = os.readlink(f"{own}/fd/1")  # noqa: PTH115 - pathlib is slow to import
        read_by_parent = {
            os.readlink(file.path)  # noqa: PTH115
            for file in os.scandir(f"{parent}/fd")
            if not file.stat(follow_symlinks=False).st_mode & S_IWUSR  # the writing end has the same name
        }
    except OSError as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return False
    return output.startswith("pipe:") and output in read_by_parent


def _is_reaper(process: _Process) -> bool:
    """Return whether a process adopts programs whose parent has ended: systemd, or a container's first process."""
    if process.program == "systemd":
        return True
    return process.pid == 1 and _is_of_other_session(process)


def _is_of_other_session(process: _Process) -> bool:
    """Return whether a process is not known to be of this program's session."""
    try:
        return os.getsid(0) != os.getsid(process.pid)
    except OSError as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return True


def _machine() -> str:
    """Return an ID of this boot and process namespace. Without /proc, start times already differ between boots."""
    try:
        identity = read("/proc/sys/kernel/random/boot_id") + os.readlink("/proc/self/ns/pid")  # noqa: PTH115 - slow import
    except OSError as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        identity = os.uname().nodename
    return f"{crc32(identity.encode()):x}"
