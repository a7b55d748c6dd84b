"""The supervisor: koncli's own process while a command runs. It watches the leases and reports to the guardian."""

from __future__ import annotations

import os
import select
import signal
import socket
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Self

from koncli.execution import processes
from koncli.execution.guardian import FORWARDED, Channel, become_guardian
from konductor_core.settings import sharing
from konductor_core.values.clock import boottime
from konductor_core.values.durations import HEARTBEAT

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from koncli.execution.guardian import Message
    from konductor_core.handles._sync.leases import Leases
    from konductor_core.handles.lease import Lease

LONGEST_SLEEP = 5.0
"""Seconds between two checks of the lease's end, at most; with a TTL of less than a minute, a twelfth of it."""
RIVAL_SLEEP = 0.25
"""The same for a holder that may be asked to stop."""


@dataclass(frozen=True, slots=True)
class Ended:
    """The end of the command. `left` of its processes still run. With `failed`, an errno, it never started."""

    code: int = 128 + signal.SIGKILL
    signal: int | None = signal.SIGKILL
    killed: bool = False
    stopped: bool = False
    lost: bool = False
    left: int = 0
    failed: int = 0
    interrupted: bool = False
    """True if koncli itself got an interrupt from a terminal."""
    winner: str = ""
    """The newer holder for which the command was sent TERM."""
    overdue: Lease | None = None
    """The lease for whose `maxHold` the command was ended."""

    def __str__(self) -> str:
        if self.killed and self.left:
            return f"{self.left} of its processes could not even be killed"
        if self.killed:
            return "it was stopped for too long, and killed" if self.stopped else "it was killed"
        if self.signal is not None:
            return f"it was ended by {signal.Signals(self.signal).name}"
        return f"it ended with exit code {self.code}"


class Supervisor:
    """One command, which its guardian starts when `run` is called. Make it with `of`, before any thread."""

    def __init__(self, channel: Channel, guardian: int, say: Callable[[str], None]) -> None:
        self._channel = channel
        self._guardian = guardian
        self._say = say
        self._wake, self._waker = processes.nonblocking_pipe()
        self._terminal = Terminal()
        self._ended: Ended | None = None
        self._end_of_lease = float("inf")
        self._interrupted = False
        self._late = False
        self._grace = self._unwatched_until = 0.0
        self._lost = False
        self._stopped_too_long = False
        self._winner = ""
        self._overdue: Lease | None = None

    @classmethod
    def of(cls, path: str, argv: Sequence[str], say: Callable[[str], None]) -> Self:
        """Fork the guardian of a command; `say` prints a line for the user."""
        processes.load()
        processes.adopt_orphans()
        ignored = frozenset(signum for signum in FORWARDED if signal.getsignal(signum) is signal.SIG_IGN)
        ours, theirs = map(Channel, socket.socketpair())
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, FORWARDED)
        try:
            pid = os.fork()
            if pid == 0:
                ours.close()
                become_guardian(theirs, processes.Program(path, argv, ignored=ignored), FORWARDED - mask)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        theirs.close()
        sharing.work_in(pid)  # if koncli is killed, the command runs until the guardian has ended it
        return cls(ours, pid, say)

    @property
    def has_terminal(self) -> bool:
        """True with a terminal: an interrupt goes to a whole job then."""
        return self._terminal.present

    def note_loss(self, _lease: Lease) -> None:
        """Wake the supervisor: the thread that renews has lost a lease."""
        os.write(self._waker, b"\0")

    def run(self, leases: Leases, variables: Mapping[str, str], grace: float, *, kill_replaced: bool = False) -> Ended:
        """Run the command under the leases until it ends; `grace` is the time between TERM and KILL in seconds.

        A command that a newer holder replaces may take any time to end, unless `kill_replaced`.
        """
        ttl = leases.ttl_ms / 1000
        longest = min(LONGEST_SLEEP, ttl / 12) if ttl else LONGEST_SLEEP
        self._grace, self._unwatched_until = grace, boottime() + HEARTBEAT / 1000
        self._listen()
        self._channel.send(
            {
                "start": dict(variables),
                "until": self._until(leases),
                "grace": grace,
                "margin": min(1.0, max(0.02, ttl / 20)),
                "terminal": self._terminal.present,
            }
        )
        while self._ended is None:
            self._check(leases)
            self._give_way(leases, kill=kill_replaced)
            pause = min(longest, RIVAL_SLEEP) if any(lease.may_be_stopped for lease in leases) else longest
            ready, _, _ = select.select([self._channel.fileno(), self._wake], [], [], pause)
            if self._channel.fileno() in ready:
                self._hear(leases)
            self._pass_on_signals()  # also after the end: Ctrl-C may have ended the command before it woke us
        signal.set_wakeup_fd(-1)
        if self._ended.lost:
            self._terminal.restore()
        return replace(self._ended, interrupted=self._interrupted, winner=self._winner, overdue=self._overdue)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Let the guardian end, with the command if it runs. Further calls do nothing."""
        if not self._guardian:
            return
        self._channel.close()
        with suppress(ChildProcessError):  # if it was killed it has been collected
            os.waitpid(self._guardian, 0)
        self._guardian = 0

    # ---- signals

    def _listen(self) -> None:
        """From now on signals are only passed on: none interrupts what follows the command."""
        handled = [signum for signum in FORWARDED if signal.getsignal(signum) is not signal.SIG_IGN]
        processes.write_signals_to(self._waker, handled)
        # Writing to a terminal from the background must not stop koncli.
        signal.signal(signal.SIGTTOU, signal.SIG_IGN)

    def _pass_on_signals(self) -> None:
        for signum in processes.read_signals(self._wake):
            self._interrupted |= signum == signal.SIGINT and self._terminal.present
            if signum == signal.SIGCONT:
                self._stopped_too_long = boottime() > self._end_of_lease
            if signum:
                self._channel.send({"signal": signum})

    # ---- the leases: the one that ends first counts for all

    def _until(self, leases: Leases) -> float | None:
        """Return their end by the boot clock, rather too early; None without one."""
        now = boottime()
        left = leases.expires_in
        if left > 0:
            self._end_of_lease = now + left
        return None if left == float("inf") else self._end_of_lease

    def _check(self, leases: Leases) -> None:
        """Report a renewal or a loss to the guardian, and an overdue renewal to the user."""
        left = leases.expires_in
        if left <= 0 and not self._lost:
            self._lost = True
            self._channel.send({"lost": True})
        if self._ended is None and boottime() > self._end_of_lease:
            self._take_over()  # the guardian would have killed the command by now: it must have been stopped itself
        if left <= 0 or left == float("inf"):
            return
        self._channel.send({"until": self._until(leases)})
        late = self._grace < left < leases.ttl_ms / 1000 / 2
        if late and not self._late:
            self._say(f"the lease could not be renewed yet, {left:.0f}s left; retrying")
        elif self._late and left > leases.ttl_ms / 1000 / 2:
            self._say("the lease is renewed again")
        self._late = late

    def _give_way(self, leases: Leases, *, kill: bool) -> None:
        """End the command for a newer request or `maxHold`. The leases last until all its processes have ended."""
        is_worth_a_look = boottime() > self._unwatched_until or any(lease.may_be_stopped for lease in leases)
        if is_worth_a_look and leases.superseded.is_set() and not self._winner and not self._overdue:
            self._winner = leases.superseded_by
            self._say(f"superseded by {self._winner}: sending TERM to the command")
            self._channel.send({"replaced": True, "kill": kill})
        if is_worth_a_look and leases.overdue.is_set() and not self._overdue:
            self._overdue = next(lease for lease in leases if lease.exceeded_ms)
            self._say(f"the maxHold of {self._overdue.ref} has passed: the command has {self._grace:.1f}s to end")
            self._channel.send({"replaced": True, "kill": True})

    # ---- the guardian

    def _hear(self, leases: Leases) -> None:
        for message in self._channel.receive():
            self._obey(message, leases)
        if not self._channel.open and self._ended is None:
            self._take_over()  # the guardian was killed, and the command with it

    def _take_over(self) -> None:
        """Kill everything below, including the guardian, which no longer works."""
        left = processes.kill_all(lambda: processes.descendants(os.getpid()))
        lost = self._lost or boottime() > self._end_of_lease
        self._ended = Ended(killed=True, stopped=self._stopped_too_long, left=left, lost=lost)

    def _obey(self, message: Message, leases: Leases) -> None:
        if "started" in message:
            processes.release_pipes()
        elif "failed" in message:
            self._ended = Ended(code=127, signal=None, failed=message["failed"])
        elif "ending" in message:
            self._say(f"{_loss(leases)}: ending the command, and killing it in {message['ending']:.1f}s")
        elif "ended" in message and self._ended is None:
            if not message["replaced"]:  # the command had finished before the order came
                self._winner, self._overdue = "", None
            self._ended = Ended(
                code=message["ended"],
                signal=message["signal"],
                killed=message["killed"],
                stopped=message["stopped"],
                lost=message["lost"],
                left=message["left"],
            )


def _loss(leases: Leases) -> str:
    """Return in words which lease is lost, or ends first and cannot be renewed."""
    first = min(leases, key=lambda lease: lease.expires_in)
    why = "is lost" if first.lost.is_set() else "cannot be renewed in time"
    return f"the lease {why}" if len(leases) == 1 else f"the lease on {first.ref} {why}"


class Terminal:
    """The controlling terminal, if there is one, with its present modes."""

    def __init__(self) -> None:
        import termios

        self._fd = -1
        self._modes: Any = None
        try:
            self._fd = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY)
            if self._is_ours():
                self._modes = termios.tcgetattr(self._fd)
        except (OSError, termios.error):
            pass

    @property
    def present(self) -> bool:
        """True if there is one: a shell may watch koncli stop and continue then."""
        return self._fd >= 0

    def restore(self) -> None:
        """Restore the modes, which a killed editor could not do itself; not from the background."""
        if self._modes is None or not self._is_ours():
            return
        import termios

        with suppress(termios.error):
            termios.tcsetattr(self._fd, termios.TCSADRAIN, self._modes)

    def _is_ours(self) -> bool:
        """Return whether koncli is in the foreground, or the process group that was there has ended."""
        foreground = os.tcgetpgrp(self._fd)
        if foreground == os.getpgrp():
            return True
        try:
            os.killpg(foreground, 0)
        except ProcessLookupError:
            return True
        except PermissionError:
            pass
        return False
