"""Starts, signals and reaps a child program, and kills it together with everything that it started.

Two processes use this module: the guardian, which ends the command of `koncli exec` before its lease ends, and the
first process of a local container. On Linux no descendant escapes, because these processes adopt orphans and find all
descendants in /proc. Elsewhere each call does as much as the system allows.

The first process of a container imports this module before its program starts, so it imports little itself.
"""

import errno
import os
import signal
import sys
import time
from contextlib import suppress

TYPE_CHECKING = False  # type checkers know the name; importing `typing` takes longer than all of this
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from typing import NoReturn

LINUX = sys.platform == "linux"

KILL_TIMEOUT = 5.0
"""Seconds after which a killed process is left behind: one that waits for a broken disk does not end."""

_PR_SET_PDEATHSIG = 1
_PR_SET_NAME = 15
_PR_SET_CHILD_SUBREAPER = 36


class Program:
    """A program to run as a child of this process.

    `path` is looked for on the PATH if it has no slash. `ignored` are the signals that the program is to ignore; all
    others start with their default action. With `new_session` it leaves the session and the process group.
    """

    def __init__(
        self, path: str, argv: Sequence[str], *, ignored: frozenset[int] = frozenset(), new_session: bool = False
    ) -> None:
        self.path = path
        self.argv = list(argv)
        self.ignored = ignored
        self.new_session = new_session
        self.pid = 0
        """0 until `start` has forked."""
        self.status: int | None = None
        """The wait status, once the program has ended."""
        self.stopped = False
        """True while the program is suspended, as by Ctrl-Z."""
        self.on_stop: Callable[[bool], None] = lambda stopped: None  # noqa: ARG005
        """Called with True when the program stops, and with False when it continues or ends."""
        self.has_children = False
        """True while this process has children: the program, or adopted orphans of it."""

    @property
    def ended_by(self) -> int | None:
        """The signal that ended the program, if one did."""
        return os.WTERMSIG(self.status) if self.status is not None and os.WIFSIGNALED(self.status) else None

    @property
    def code(self) -> int:
        """The exit code, 128 + n for signal n; that of SIGKILL if it is unknown."""
        if self.status is None:
            return 128 + signal.SIGKILL
        return os.WEXITSTATUS(self.status) if self.ended_by is None else 128 + self.ended_by

    def start(self, env: Mapping[str, str]) -> None:
        """Fork and execute. Raises OSError if the program cannot be executed."""
        parent = os.getpid()
        # The child writes to this pipe only if exec fails. A successful exec closes it, so the read returns nothing.
        failed_read, failed_write = os.pipe()
        # Until the child has reset its handlers, a signal would run this process's handler there.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        self.pid = os.fork()
        if self.pid == 0:
            self._execute(env, parent, failed_write, mask)
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        os.close(failed_write)
        failure = os.read(failed_read, 4096)
        os.close(failed_read)
        self.has_children = True
        if failure:
            error_number, _, reason = failure.decode().partition(" ")
            raise OSError(int(error_number), reason)

    def _execute(self, env: Mapping[str, str], parent: int, failure_pipe: int, mask: Iterable[int]) -> NoReturn:
        """In the fork: become the program, or write the errno and its meaning to `failure_pipe`."""
        try:
            signal.set_wakeup_fd(-1)
            for signum in signal.valid_signals() - self.ignored - {signal.SIGKILL, signal.SIGSTOP}:
                with suppress(OSError):  # the C library keeps some signals for itself
                    signal.signal(signum, signal.SIG_DFL)
            if self.new_session:
                os.setsid()
            die_with(parent)
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            os.execvpe(self.path, self.argv, env)  # noqa: S606 - the user's program, not a shell
        except OSError as error:
            os.write(failure_pipe, f"{error.errno or errno.EINVAL} {error.strerror}".encode())
        except ValueError as error:  # a NUL in an argument or a variable
            os.write(failure_pipe, f"{errno.EINVAL} {error}".encode())
        os._exit(127)

    def collect(self) -> bool:
        """Reap children that have ended, and note changes of the program's state; return whether children are left."""
        self.has_children = reap(self._note)
        return self.has_children

    def _note(self, pid: int, status: int) -> None:
        """Record a wait status, if it is the program's own and not that of an adopted orphan."""
        if pid != self.pid:
            return
        stopped = os.WIFSTOPPED(status)
        if not stopped and not os.WIFCONTINUED(status):
            self.status = status
        if stopped != self.stopped:
            self.stopped = stopped
            self.on_stop(stopped)

    def send(self, signum: int) -> None:
        """Send a signal to the program itself, if it runs."""
        if self.pid and self.status is None:
            send(self.pid, signum)

    def below(self) -> list[int]:
        """Return the living processes of the program and of all that it started; without /proc only the program."""
        if LINUX:
            return descendants(os.getpid())
        return [self.pid] if self.pid and self.status is None else []

    def kill(self) -> int:
        """Kill the program and everything it started; return how many processes are left."""
        if not self.pid:
            return 0
        # Only Linux hands the program's orphans to this process. Elsewhere, their process group still reaches them.
        if self.new_session and not LINUX:
            send(-self.pid, signal.SIGKILL)
        return kill_all(self.below, self.collect)


def nonblocking_pipe() -> tuple[int, int]:
    """Return the reading and the writing end of a pipe that never blocks."""
    ends = os.pipe()
    for end in ends:
        os.set_blocking(end, False)
    return ends


def write_signals_to(pipe: int, signals: Iterable[int]) -> None:
    """Handle these signals by writing a byte, the signal's number, to `pipe`."""
    signal.set_wakeup_fd(pipe, warn_on_full_buffer=False)
    for signum in signals:
        signal.signal(signum, lambda *_: None)


def read_signals(pipe: int) -> bytes:
    """Return the numbers of the signals that have come since the last call."""
    try:
        return os.read(pipe, 4096)
    except BlockingIOError:
        return b""


def _prctl(option: int, value: int | bytes) -> None:
    """Set a property of this process with prctl(2). Does nothing on other systems, which lack that protection."""
    if LINUX:
        import ctypes

        argument = value if isinstance(value, bytes) else ctypes.c_ulong(value)
        ctypes.CDLL(None).prctl(option, argument, 0, 0, 0)


def load() -> None:
    """Import what `_prctl` needs, before a fork whose child should do little."""
    if LINUX:
        import ctypes

        ctypes.CDLL(None)


def adopt_orphans() -> None:
    """Become the parent of every descendant whose own parent ends."""
    _prctl(_PR_SET_CHILD_SUBREAPER, 1)


def continue_after_parent() -> None:
    """Have this process continued, if it is stopped, when its parent ends."""
    _prctl(_PR_SET_PDEATHSIG, signal.SIGCONT)


def die_with(parent: int) -> None:
    """Have this process killed when its parent ends; end at once if the parent has ended already.

    A change of credentials, such as entering a user namespace, clears this: call it after that.
    """
    _prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() not in (parent, 0):  # 0: the parent is outside of this PID namespace
        os._exit(128 + signal.SIGKILL)


def set_name(name: str) -> None:
    """Set the name (15 bytes at most) that `ps` and `top` show for this process."""
    _prctl(_PR_SET_NAME, name.encode()[:15])


def send(pid: int, signum: int) -> None:
    """Send a signal, unless the process has ended or now runs as another user."""
    with suppress(ProcessLookupError, PermissionError):
        os.kill(pid, signum)


def is_in_own_group(pid: int) -> bool:
    """Return whether a process is in the process group of this one."""
    try:
        return os.getpgid(pid) == os.getpgrp()
    except OSError:  # it has ended, or the system hides other sessions
        return False


def descendants(root: int) -> list[int]:
    """Return all living descendants of `root`, parents before their children; none where there is no /proc."""
    children: dict[int, list[int]] = {}
    for name in os.listdir("/proc") if LINUX else ():  # noqa: PTH208 - pathlib is slow to import
        if not name.isdigit():
            continue
        try:
            with open(f"/proc/{name}/stat", "rb") as stat:  # noqa: PTH123 - as above
                # The fields follow the process's name, which is in parentheses and may contain any character.
                fields = stat.read().rpartition(b")")[2].split()
            state, parent, threads = fields[0], fields[1], fields[17]
        except OSError, IndexError:  # it has just ended
            continue
        # Skip zombies (Z) and dead processes (X). But a process looks like a zombie as soon as its first thread has
        # ended, while its other threads run on.
        if state not in b"ZX" or int(threads) > 1:
            children.setdefault(int(parent), []).append(int(name))
    pids: list[int] = []
    generation = [root]
    while generation:
        generation = [child for parent in generation for child in children.get(parent, ())]
        pids += generation
    return pids


def reap(note: Callable[[int, int], None] = lambda pid, status: None) -> bool:  # noqa: ARG005
    """Call `note(pid, wait status)` for each child that has ended, stopped or continued; return whether any is left."""
    try:
        while True:
            pid, status = os.waitpid(-1, os.WNOHANG | os.WUNTRACED | os.WCONTINUED)
            if pid == 0:
                return True
            note(pid, status)
    except ChildProcessError:
        return False


def kill_all(below: Callable[[], list[int]], collect: Callable[[], bool] = reap) -> int:
    """Kill all processes below this one; return how many are left after `KILL_TIMEOUT`.

    `below` lists them. `collect` reaps those that have ended and returns whether children are left.
    """
    deadline = time.monotonic() + KILL_TIMEOUT
    while True:
        pids = below()
        for pid in pids:
            send(pid, signal.SIGKILL)
        if not collect():
            return 0
        if time.monotonic() > deadline:
            return len(pids)
        time.sleep(0.005)  # noqa: TID251 - for the kernel to end them; each end makes new orphans


def release_pipes() -> None:
    """Close stdin and stdout here, so that the programs at their other ends notice when the command closes them."""
    devnull = os.open(os.devnull, os.O_RDWR)
    for number, stream in ((0, sys.stdin), (1, sys.stdout)):
        if stream is not None:  # else another file may have this number
            os.dup2(devnull, number)
    os.close(devnull)
