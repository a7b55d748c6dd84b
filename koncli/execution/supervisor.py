"""The supervisor: koncli's own process while a command runs under leases (granted locks and permits).

A thread of the library renews the leases. The supervisor watches them, and reports each renewal, a loss and its own
signals to the *guardian*: its child process, which starts the command and ends it before the leases end. If the
guardian itself is killed or stopped, the supervisor kills the command.

A lock may also order its holder to stop. The holder is *superseded* if a mutex's `onConflict` prefers a newer request,
the *winner*. It is *overdue* if it has held the lock for longer than `maxHold`.
"""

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
"""Seconds between two checks, at most, if a newer holder or `maxHold` may ask the command to stop."""


@dataclass(frozen=True, slots=True)
class Ended:
    """How the command has ended. The defaults describe an end by SIGKILL."""

    code: int = 128 + signal.SIGKILL
    """The exit code; 128 + n for signal n."""
    signal: int | None = signal.SIGKILL
    """The signal that ended the command, if one did."""
    killed: bool = False
    """True if the guardian or the supervisor sent KILL to all processes of the command."""
    stopped: bool = False
    """True if the command was suspended, as by Ctrl-Z, when it was killed."""
    lost: bool = False
    """True if the command was ended because a lease was lost, or was not renewed in time."""
    left: int = 0
    """How many of the command's processes still run."""
    failed: int = 0
    """The errno if the command could not be executed, else 0."""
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
    """Runs one command through a guardian. Create it with `of`, which forks, before any thread is started."""

    def __init__(self, channel: Channel, guardian: int, say: Callable[[str], None]) -> None:
        self._channel = channel
        self._guardian = guardian
        """The guardian's PID; 0 after `close`."""
        self._say = say
        self._wake, self._waker = processes.nonblocking_pipe()
        self._terminal = Terminal()
        self._ended: Ended | None = None
        self._end_of_lease = float("inf")
        """When the first of the leases ends, by the boot clock, as last reported to the guardian."""
        self._interrupted = False
        self._late = False
        """True while a renewal is late, so that the user is told only once."""
        self._grace = self._unwatched_until = 0.0
        self._lost = False
        self._stopped_too_long = False
        """True if koncli was suspended, and continued only after the end of the lease."""
        self._winner = ""
        self._overdue: Lease | None = None

    @classmethod
    def of(cls, path: str, argv: Sequence[str], say: Callable[[str], None]) -> Self:
        """Fork the guardian of a command; `say` prints a line for the user."""
        processes.load()  # import ctypes once, before the fork
        processes.adopt_orphans()  # if the guardian is killed, `_take_over` must still find the command's processes
        ignored = frozenset(signum for signum in FORWARDED if signal.getsignal(signum) is signal.SIG_IGN)
        ours, theirs = map(Channel, socket.socketpair())
        # The guardian unblocks these signals once it has handlers for them. Before that, Ctrl-C would end it.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, FORWARDED)
        try:
            pid = os.fork()
            if pid == 0:
                ours.close()
                become_guardian(theirs, processes.Program(path, argv, ignored=ignored), FORWARDED - mask)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        theirs.close()
        # Others that share a lease must count this acquire as alive for as long as the guardian runs, not koncli: if
        # koncli is killed, the command runs until the guardian has ended it.
        sharing.work_in(pid)
        return cls(ours, pid, say)

    @property
    def has_terminal(self) -> bool:
        """True if koncli has a controlling terminal, whose Ctrl-C goes to all processes of the foreground job."""
        return self._terminal.present

    def note_loss(self, _lease: Lease) -> None:
        """Wake the supervisor: the thread that renews has lost a lease."""
        os.write(self._waker, b"\0")

    def run(self, leases: Leases, variables: Mapping[str, str], grace: float, *, kill_replaced: bool = False) -> Ended:
        """Run the command under the leases until it ends; `grace` is the time between TERM and KILL in seconds.

        A command that a newer holder replaces may take any time to end, unless `kill_replaced`.
        """
        ttl = leases.ttl_ms / 1000
        longest_sleep = min(LONGEST_SLEEP, ttl / 12) if ttl else LONGEST_SLEEP
        margin = min(1.0, max(0.02, ttl / 20))  # seconds by which the guardian's KILL precedes the end of the lease
        self._grace = grace
        self._unwatched_until = boottime() + HEARTBEAT / 1000
        self._catch_signals()
        self._channel.send(
            {
                "start": dict(variables),
                "until": self._update_end_of_lease(leases),
                "grace": grace,
                "margin": margin,
                "terminal": self._terminal.present,
            }
        )
        while self._ended is None:
            self._check(leases)
            self._give_way(leases, kill=kill_replaced)
            pause = min(longest_sleep, RIVAL_SLEEP) if any(lease.may_be_stopped for lease in leases) else longest_sleep
            ready, _, _ = select.select([self._channel.fileno(), self._wake], [], [], pause)
            if self._channel.fileno() in ready:
                self._receive_reports(leases)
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

    def _catch_signals(self) -> None:
        """Catch the forwarded signals from now on, so that none interrupts the release that follows the command."""
        handled = [signum for signum in FORWARDED if signal.getsignal(signum) is not signal.SIG_IGN]
        processes.write_signals_to(self._waker, handled)
        # Writing to a terminal from the background must not stop koncli.
        signal.signal(signal.SIGTTOU, signal.SIG_IGN)

    def _pass_on_signals(self) -> None:
        """Report to the guardian the signals that koncli has got since the last call."""
        for signum in processes.read_signals(self._wake):
            self._interrupted |= signum == signal.SIGINT and self._terminal.present
            if signum == signal.SIGCONT:
                self._stopped_too_long = boottime() > self._end_of_lease
            if signum:  # 0 is no signal, but the wake-up of `note_loss`
                self._channel.send({"signal": signum})

    # ---- the leases: the one that ends first counts for all

    def _update_end_of_lease(self, leases: Leases) -> float | None:
        """Record and return when the first lease ends, by the boot clock; None if the leases have no end.

        The clock is read first, so the result errs on the early side.
        """
        now = boottime()
        left = leases.expires_in
        if left > 0:
            self._end_of_lease = now + left
        return None if left == float("inf") else self._end_of_lease

    def _check(self, leases: Leases) -> None:
        """Report a renewal or a loss to the guardian, and a late renewal to the user."""
        seconds_left = leases.expires_in
        if seconds_left <= 0 and not self._lost:
            self._lost = True
            self._channel.send({"lost": True})
        if self._ended is None and boottime() > self._end_of_lease:
            self._take_over()  # the guardian would have killed the command by now: it must have been stopped itself
        if seconds_left <= 0 or seconds_left == float("inf"):
            return
        self._channel.send({"until": self._update_end_of_lease(leases)})
        # With less than half of the TTL left, a renewal is late. Once only the grace is left, the guardian begins to
        # end the command, and the user gets a message about that instead.
        is_late = self._grace < seconds_left < leases.ttl_ms / 1000 / 2
        if is_late and not self._late:
            self._say(f"the lease could not be renewed yet, {seconds_left:.0f}s left; retrying")
        elif self._late and seconds_left > leases.ttl_ms / 1000 / 2:
            self._say("the lease is renewed again")
        self._late = is_late

    def _give_way(self, leases: Leases, *, kill: bool) -> None:
        """End the command for a newer request or `maxHold`. The leases last until all its processes have ended."""
        # Reading `superseded` or `overdue` may start a watch. Until `_unwatched_until`, one heartbeat after the start,
        # read them only if a lease is known to be one whose holder may be asked to stop.
        should_watch = boottime() > self._unwatched_until or any(lease.may_be_stopped for lease in leases)
        if should_watch and leases.superseded.is_set() and not self._winner and not self._overdue:
            self._winner = leases.superseded_by
            self._say(f"superseded by {self._winner}: sending TERM to the command")
            self._channel.send({"replaced": True, "kill": kill})
        if should_watch and leases.overdue.is_set() and not self._overdue:
            self._overdue = next(lease for lease in leases if lease.exceeded_ms)
            self._say(f"the maxHold of {self._overdue.ref} has passed: the command has {self._grace:.1f}s to end")
            self._channel.send({"replaced": True, "kill": True})

    # ---- the guardian

    def _receive_reports(self, leases: Leases) -> None:
        """Handle the guardian's messages. If it has exited without reporting an end, kill what is left."""
        for message in self._channel.receive():
            self._handle_report(message, leases)
        if not self._channel.open and self._ended is None:
            self._take_over()  # the guardian was killed, and the command with it

    def _take_over(self) -> None:
        """Kill all descendants of koncli, including the guardian, which no longer works."""
        left = processes.kill_all(lambda: processes.descendants(os.getpid()))
        lost = self._lost or boottime() > self._end_of_lease
        self._ended = Ended(killed=True, stopped=self._stopped_too_long, left=left, lost=lost)

    def _handle_report(self, message: Message, leases: Leases) -> None:
        """Act on one message of the guardian. `Channel` lists them."""
        if "started" in message:
            processes.release_pipes()  # or the reader of a pipe would not notice when the command closes its stdout
        elif "failed" in message:
            self._ended = Ended(code=127, signal=None, failed=message["failed"])
        elif "ending" in message:
            self._say(f"{_describe_loss(leases)}: ending the command, and killing it in {message['ending']:.1f}s")
        elif "ended" in message and self._ended is None:
            # If the command had finished before the order to stop came, it counts as neither superseded nor overdue.
            if not message["replaced"]:
                self._winner, self._overdue = "", None
            self._ended = Ended(
                code=message["ended"],
                signal=message["signal"],
                killed=message["killed"],
                stopped=message["stopped"],
                lost=message["lost"],
                left=message["left"],
            )


def _describe_loss(leases: Leases) -> str:
    """Describe the lease that ends first, as in "the lease on mutex/db cannot be renewed in time"."""
    first = min(leases, key=lambda lease: lease.expires_in)
    why = "is lost" if first.lost.is_set() else "cannot be renewed in time"
    return f"the lease {why}" if len(leases) == 1 else f"the lease on {first.ref} {why}"


class Terminal:
    """The controlling terminal, if there is one, and the modes that it had before the command started."""

    def __init__(self) -> None:
        import termios

        self._fd = -1
        self._modes: Any = None
        try:
            self._fd = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY)
            if self._is_ours():
                self._modes = termios.tcgetattr(self._fd)
        except OSError, termios.error:
            pass

    @property
    def present(self) -> bool:
        """True if koncli has a controlling terminal. A shell may then watch koncli stop and continue."""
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
