"""The guardian: a process between koncli and the command that ends the command before its lease ends.

A *lease* is a granted lock or permit, which ends after its TTL unless it is renewed. koncli's own process, the
*supervisor*, renews it and sends the guardian each new end. The *grace* is the time between TERM and KILL.

If Redis is away, or koncli is stopped, killed or hangs, the guardian sends TERM early enough that KILL still comes
before the TTL is over. It adopts the command's orphans, so no descendant escapes. Ctrl-Z does not stop the guardian: a
command that stays stopped until its lease ends is killed.

A lock may order its holder to stop while the lease is still held: for a *newer holder* (the request that a mutex's
`onConflict` prefers), or because `maxHold`, the limit on the time of holding, has passed. The command is then
*replaced*.

A command that was told to stop (by a lost lease, a newer holder or TERM) leaves no process behind, however it exits.
Nor does one that a signal has ended. While the lease is held, the command alone gets TERM, as in a deleted pod: its
clean-up may need its children. They get TERM when it has ended. A lost lease leaves no time for that, so all processes
get TERM at once.

koncli, the guardian and the command share a process group, so a terminal treats the command as if it had been started
alone. A signal for the whole group, such as Ctrl-C, must not reach the command twice. The kernel delivers such a signal
to the newest members first, so the guardian has its own copy by the time that koncli reports it. The guardian passes on
only the signals of which it has no copy.

The guardian's memory counts against the limit of the command's container. So it imports neither `typing` nor
`konductor_core`, which would take another mebibyte.
"""

import errno
import fcntl
import json
import math
import os
import select
import signal
import socket
import sys
import time
from contextlib import suppress

from koncli.environment import restore_locale
from koncli.execution import processes
from koncli.renewer_name import is_renewer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from typing import Any, NoReturn

    from koncli.execution.processes import Program

    Message = dict[str, Any]

FORWARDED = frozenset(
    getattr(signal, name)
    for name in ("SIGHUP", "SIGINT", "SIGQUIT", "SIGUSR1", "SIGUSR2", "SIGTERM", "SIGCONT", "SIGTSTP", "SIGWINCH")
)
"""Signals that koncli passes on."""

_ENDING_SIGNALS = frozenset({signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM})

GROUP_MEMORY = 1.0
"""Seconds after its own copy of a signal in which the guardian expects koncli to report the same one."""
LONGEST_SLEEP = 1.0
"""Seconds between two checks of the clock, at most: timers stand still while the machine sleeps."""

_MAIN = (
    "import os, sys; sys.path[:] = sys.argv[1].split(os.pathsep); "
    "from koncli.execution.guardian import main; main(*sys.argv[2:])"
)


def boottime() -> float:
    """Return the time by the clock of `konductor_core.values.clock`, in which the supervisor gives deadlines."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class Channel:
    """One end of the socket between the supervisor and the guardian, with one JSON object a line.

    The end of the stream means that the other process has exited, or has closed its end.

    The supervisor sends
        {"start": {variables}, "until": moment, "grace": s, "margin": s, "terminal": bool}
        {"until": moment}      the lease was renewed: its end by the boot clock, null without end
        {"signal": number}     koncli got this signal
        {"lost": true}         the lease is lost: end the command
        {"replaced": true, "kill": bool}
            a newer holder waits, or `maxHold` has passed: end the command. Without `kill`, it may take any time
    and the guardian
        {"started": true}
        {"failed": number}     the command could not be executed: the errno
        {"ending": seconds}    TERM was sent, KILL follows after this time
        {"ended": code, "signal": number, "killed": bool, "stopped": bool, "lost": bool, "replaced": bool, "left": n}
            the command has ended; `stopped` if it was stopped when it was killed; `left` processes still run
    """

    def __init__(self, end: socket.socket) -> None:
        self._socket = end
        self._rest = b""
        """The beginning of a line whose end has not arrived yet."""
        self.open = True

    def fileno(self) -> int:
        """Return the socket's file descriptor, for `select`."""
        return self._socket.fileno()

    def send(self, message: Message) -> None:
        """Send a message; if the other process has ended, the next `receive` notices."""
        with suppress(OSError):
            self._socket.sendall(json.dumps(message).encode() + b"\n")

    def receive(self) -> list[Message]:
        """Wait for data and return the complete messages; at the end of the stream set `open` to False."""
        try:
            data = self._socket.recv(65536)
        except OSError:
            data = b""
        if not data:
            self.open = False
        *lines, self._rest = (self._rest + data).split(b"\n")
        return [json.loads(line) for line in lines]

    def close(self) -> None:
        """Close the socket. The other process sees the end of the stream, as if this one had exited."""
        self._socket.close()


class Guardian:
    """Starts one command, and ends it in time. All moments are seconds of `boottime`; infinity means never."""

    def __init__(self, channel: Channel, command: Program) -> None:
        self.channel = channel
        self.command = command
        self.supervisor = os.getppid()
        self.terminal = False
        """True if koncli stops and continues together with the command, for a shell to see."""
        self.until = math.inf
        """When the lease ends, unless it is renewed."""
        self.grace = self.margin = 0.0
        """`grace`: seconds between TERM and KILL. `margin`: seconds by which KILL precedes the end of the lease."""
        self.kill_at = math.inf
        """When the command and all its descendants are killed. Set when their grace begins."""
        self.kill_command_at = math.inf
        """When the command alone is killed, if it still runs after a `replaced` message. Its children then get their
        own grace."""
        # ending: the grace of all processes has begun. lost: the lease is lost, or was not renewed in time.
        # killed: all processes were sent KILL. killed_stopped: the command was stopped (Ctrl-Z) at that moment.
        self.ending = self.lost = self.killed = self.killed_stopped = False
        self.replaced = False
        """True once the supervisor has ordered the command to stop, for a newer holder or for `maxHold`."""
        self.got_term = False
        """True once koncli or its process group got TERM, as when the controller deletes the pod."""
        self.terminated: set[int] = set()
        """The processes to which the guardian has sent TERM: a second one could interrupt their clean-up."""
        self.own_signals: dict[int, float] = {}
        """Signals that the guardian got and koncli has not reported yet → when."""
        self.group_ended = -math.inf
        """When a signal that ends processes last went to the whole group."""
        self._wake, self._waker = processes.nonblocking_pipe()
        command.on_stop = self._stop_or_continue_koncli

    @property
    def limit(self) -> float:
        """The last moment at which to kill: a safety margin before the lease ends."""
        return self.until - self.margin

    def run(self, blocked: Iterable[int] = ()) -> None:
        """Wait for the order to start, watch the command, and report its end.

        `blocked` are the signals that koncli blocked for the fork. They are unblocked here, once they have handlers.
        """
        processes.write_signals_to(self._waker, {signal.SIGCHLD} | (FORWARDED - self.command.ignored))
        # A terminal stops a whole background group with these signals. A stopped guardian would miss its deadlines.
        for signum in (signal.SIGTTIN, signal.SIGTTOU):
            signal.signal(signum, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, blocked)
        while not self.command.pid or not self._try_to_finish():
            descriptors = [self._wake, self.channel.fileno()] if self.channel.open else [self._wake]
            ready, _, _ = select.select(descriptors, [], [], self._time_to_sleep())
            messages = self.channel.receive() if self.channel.fileno() in ready else []
            self._note_signals()  # before `_obey`, which passes on only signals that the guardian has not got itself
            for message in messages:
                self._obey(message)
            if not self.command.pid and not self.channel.open:  # koncli gave up before the start, as after a timeout
                return
            if self.command.pid:
                self._enforce_deadlines()
        self._report()

    # ---- time

    def _time_to_sleep(self) -> float:
        """Return the seconds until the next TERM or KILL is due, at most `LONGEST_SLEEP`."""
        moments = [self.kill_at, self.kill_command_at, self.limit]
        if not self.ending and not self.command.stopped:
            moments.append(self.limit - self.grace)
        return max(0.0, min(LONGEST_SLEEP, min(moments) - boottime()))

    def _enforce_deadlines(self) -> None:
        """Begin to end the command, or kill it, when that is due."""
        now = boottime()
        if not self.channel.open and not self.ending:  # koncli is gone, so nobody renews the lease
            self._end(lost=True)
        if now >= min(self.kill_at, self.limit):
            self._kill()
        elif now >= self.kill_command_at:
            self.kill_command_at = math.inf
            self.command.send(signal.SIGKILL)
        elif not self.ending and not self.command.stopped and now >= self.limit - self.grace:
            # No renewal has come, and only the grace is left. A stopped command could not handle TERM.
            self._end(lost=True)

    def _try_to_finish(self) -> bool:
        """Return whether the guardian may exit: the command has ended, and so have all processes that must end with it.

        If a command that was told to stop has ended and left children, this call sends them TERM and begins their
        grace.
        """
        if self.killed:
            # A process of another user, as under sudo, survives the kill. If the guardian exited now, koncli would
            # release the lease, and the newer holder would run beside that process. So stay while the lease lasts.
            return self.lost or not self.replaced or not self.command.has_children
        if self.command.status is None:
            return False
        if not self.command.has_children:
            return True
        was_told_to_stop = self.replaced or self.got_term or self.command.ended_by is not None
        if was_told_to_stop and not self.ending:
            self._end(lost=False)
        # The children of a command that ended by itself may run on. Otherwise wait for their end, or for the kill.
        return not self.ending

    def _end(self, *, lost: bool) -> None:
        """Send TERM to the command and all its descendants, and set the time of the kill.

        A stopped command gets neither TERM nor a grace. `lost` says that the cause is the loss or the end of the lease.
        """
        now = boottime()
        seconds = 0.0 if self.command.stopped else max(0.0, min(self.grace, self.limit - now))
        self.ending, self.lost = True, self.lost or lost
        self.kill_at = min(self.kill_at, now + seconds)
        if lost:
            self.channel.send({"ending": seconds})
        if not self.command.stopped:
            # After Ctrl-C, for example, the members of the process group have been told to end already.
            group_was_signalled = not lost and not self.replaced and now - self.group_ended <= self.grace
            self._terminate(spare_group=group_was_signalled)

    def _terminate(self, *, spare_group: bool) -> None:
        """Send TERM once to each descendant; with `spare_group` only to those outside of this process group."""
        for pid in self.command.below():
            if pid in self.terminated or (spare_group and processes.is_in_own_group(pid)):
                continue
            self.terminated.add(pid)
            processes.send(pid, signal.SIGTERM)

    def _kill(self) -> None:
        """Kill the command and all its descendants."""
        # Two cases mean that the lease has run out, so they count as its loss:
        # - No grace came first (`not self.ending`), as for a command that stayed stopped until `limit`.
        # - This is the second kill: a process survived the first, and the guardian has waited for it until `limit`.
        self.lost = self.lost or not self.ending or self.killed
        self.killed, self.kill_at = True, math.inf
        self.killed_stopped = self.command.stopped
        self.command.kill()

    def _report(self) -> None:
        """Tell the supervisor how the command has ended."""
        self.channel.send(
            {
                "ended": self.command.code,
                "signal": self.command.ended_by,
                "killed": self.killed,
                "stopped": self.killed_stopped,
                "lost": self.lost,
                "replaced": self.replaced,
                "left": self._count_left_behind(),
            }
        )

    def _count_left_behind(self) -> int:
        """Return how many of the command's processes still run. A renewer does not count: koncli has left it."""
        if not self.command.has_children:
            return 0
        return sum(not is_renewer(pid) for pid in self.command.below())

    # ---- koncli

    def _obey(self, message: Message) -> None:
        """Carry out one message of the supervisor. `Channel` lists them."""
        if "until" in message:
            self.until = math.inf if message["until"] is None else message["until"]
        if "signal" in message:
            self._pass_on(message["signal"])
        if "lost" in message and not self.ending:
            self._end(lost=True)
        if "replaced" in message:
            self._give_way(kill=message["kill"])
        if "start" in message:
            self.grace, self.margin, self.terminal = message["grace"], message["margin"], message["terminal"]
            failure = self._start({**os.environ, **message["start"]})
            processes.release_pipes()  # or the reader of a pipe would not notice when the command closes its stdout
            self.channel.send({"failed": failure} if failure else {"started": True})

    def _give_way(self, *, kill: bool) -> None:
        """Send TERM to the command alone, for a newer holder or for `maxHold`. koncli renews the lease meanwhile.

        With `kill`, the command is killed if it still runs after the grace.
        """
        self.replaced = True
        if self.ending:
            return
        if kill:
            self.kill_command_at = min(self.kill_command_at, boottime() + self.grace)
        if not self.got_term and self.command.pid not in self.terminated:
            self.command.send(signal.SIGTERM)
        self.terminated.add(self.command.pid)

    def _start(self, env: Mapping[str, str]) -> int:
        """Start the command; return 0, or the errno if that fails. As with execvp, sh runs a script without `#!`."""
        command = self.command
        try:
            try:
                command.start(env)
            except OSError as error:
                if error.errno != errno.ENOEXEC:
                    raise
                command.path, command.argv = "/bin/sh", ["sh", command.path, *command.argv[1:]]
                command.start(env)
        except OSError as error:
            return error.errno or errno.EINVAL
        return 0

    def _stop_or_continue_koncli(self, stopped: bool) -> None:  # noqa: FBT001 - a callback
        """On a terminal, stop koncli with the command, for the shell to see, and continue it with the command."""
        if self.terminal and os.getppid() == self.supervisor:
            # koncli may be stopped before it reports Ctrl-Z, and report it minutes later, after `fg`. Keep the entry in
            # `own_signals` from expiring until then, or `_pass_on` would stop the command again.
            if signal.SIGTSTP in self.own_signals:
                self.own_signals[signal.SIGTSTP] = math.inf if stopped else boottime()
            processes.send(self.supervisor, signal.SIGSTOP if stopped else signal.SIGCONT)

    # ---- signals

    def _note_signals(self) -> None:
        """Record the signals that the guardian itself has got, and reap children after SIGCHLD."""
        signals = processes.read_signals(self._wake)
        for signum in FORWARDED.intersection(signals):
            self.own_signals[signum] = boottime()
            if signum in _ENDING_SIGNALS:
                self.group_ended = boottime()
        self.got_term |= signal.SIGTERM in signals
        if signal.SIGCHLD in signals:
            self.command.collect()

    def _pass_on(self, signum: int) -> None:
        """Send a signal that koncli got to the command, unless it went to the whole group."""
        self.got_term |= signum == signal.SIGTERM
        seconds_since_own_copy = boottime() - self.own_signals.pop(signum, -math.inf)
        if seconds_since_own_copy > GROUP_MEMORY:
            self.command.send(signum)


def become_guardian(channel: Channel, command: Program, blocked: Iterable[int]) -> NoReturn:
    """Continue a fork of koncli as the guardian, in a new interpreter: the fork would keep twice as much memory.

    If no interpreter can be executed, the fork itself is the guardian.
    """
    # Start Python with this interpreter's isolation, and without `site` (-S): `_MAIN` sets the import path.
    isolation = ["-I"] if sys.flags.isolated else ["-P", *["-E"] * sys.flags.ignore_environment]
    python = [sys.executable, "-S", f"-Xutf8={sys.flags.utf8_mode}", *isolation, "-c", _MAIN]
    if sys.executable and not getattr(sys, "frozen", False):
        # Copy the channel to a descriptor of 3 or more. If koncli was started without stdin, stdout or stderr, the
        # channel has that stream's number, and the new Python would use it as that stream.
        with suppress(OSError), socket.socket(fileno=fcntl.fcntl(channel.fileno(), fcntl.F_DUPFD, 3)) as inherited:
            settings = json.dumps([inherited.fileno(), sorted(command.ignored), sorted(blocked)])
            os.execv(python[0], [*python, os.pathsep.join(sys.path), settings, command.path, *command.argv])  # noqa: S606 - Python
    guard(channel, command, blocked)


def main(settings: str, path: str, *argv: str) -> NoReturn:
    """Be the guardian that `become_guardian` has started."""
    restore_locale()
    descriptor, ignored, blocked = json.loads(settings)
    guard(Channel(socket.socket(fileno=descriptor)), processes.Program(path, argv, ignored=frozenset(ignored)), blocked)


def guard(channel: Channel, command: Program, blocked: Iterable[int] = ()) -> NoReturn:
    """Be the guardian of a command, and exit after it."""
    code = 1
    try:
        os.set_inheritable(channel.fileno(), False)  # noqa: FBT003 - the standard library's
        processes.set_name("koncli-guardian")
        processes.adopt_orphans()
        processes.continue_after_parent()  # if koncli dies while the guardian is stopped, wake up to end the command
        Guardian(channel, command).run(blocked)
        code = 0
    finally:
        # An error here must neither leave the command alone nor return into koncli's own code.
        if code:
            command.kill()
        os._exit(code)
