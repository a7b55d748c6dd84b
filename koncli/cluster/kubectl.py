"""Run kubectl: for one answer, or in the background, as to forward a port of this machine to one of a pod.

In the background, a shell runs between koncli and kubectl. It ends kubectl when its input closes, however koncli ends.
`processes.die_with` would not do: it ends a process with the thread that started it, and connections are made in
threads that end. The shell and kubectl run in a session of their own, so Ctrl-C does not reach them: after Ctrl-C,
koncli still needs the connection to withdraw its request for a lock.
"""

import os
import re
import select
import subprocess
import threading
from typing import TYPE_CHECKING, Final

from koncli.cluster.kuberc import with_built_in_defaults
from koncli.output.formats import message
from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["Background", "Forward", "KubectlError", "output_of"]

_SHELL: Final = '"$@" </dev/null & exec >/dev/null 2>&1; read -r _; trap : TERM; kill 0; wait'
"""Starts kubectl in the background, waits until its own input closes, and then sends TERM to its process group."""
_READY: Final = re.compile(r"^Forwarding from 127\.0\.0\.1:([0-9]+) ", re.MULTILINE)
_LACKS_INTERACTIVE: Final = "unknown flag: --interactive"
"""The error with which a kubectl before 1.29 refuses the defaults of `delete`."""
SHOW_AFTER_SECONDS: Final = 1.0
"""How long kubectl must run on after a message before that is shown: a login program may wait for the user."""
MIN_AGE_SECONDS: Final = 5.0
"""How long a new forward is safe from being replaced by `Forward.renew`."""


class KubectlError(OSError):
    """kubectl has failed. The text is what it printed to stderr, without the part that the user has seen already."""

    is_late = False
    """True if a login program printed something first. The login may have used up the request's timeout."""
    messages = ""
    """All of stderr, including the part that the user has seen."""
    output = ""
    """What kubectl wrote to stdout before it failed."""


def output_of(command: Sequence[str], env: Mapping[str, str], *, is_quiet: bool = False) -> str:
    """Run kubectl and return its stdout. Raises `KubectlError`.

    The default options in the user's preferences do not apply. Unless `is_quiet`, messages such as a login prompt are
    shown while kubectl runs.
    """
    program, *arguments = command
    try:
        return _run([program, *with_built_in_defaults(arguments)], env, is_quiet=is_quiet)
    except KubectlError as error:
        if _LACKS_INTERACTIVE not in error.messages:
            raise
    # This kubectl has done nothing, because it could not parse its arguments. It is too old to have preferences.
    return _run(command, env, is_quiet=is_quiet)


def _run(command: Sequence[str], env: Mapping[str, str], *, is_quiet: bool) -> str:
    try:
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=env)  # noqa: S603 - no shell
    except OSError as error:
        raise KubectlError(f"kubectl cannot be run: {error.strerror}") from None
    with process:
        try:
            if is_quiet:
                output, errors = process.communicate()
                shown_bytes = 0
            else:
                output, errors, shown_bytes = _communicate(process)
        except BaseException:
            process.kill()
            raise
    if process.returncode:
        failure = KubectlError(errors[shown_bytes:].decode(errors="replace"))
        failure.is_late = shown_bytes > 0
        failure.messages = errors.decode(errors="replace")
        failure.output = output.decode(errors="replace")
        raise failure
    return output.decode(errors="replace")


def _communicate(process: subprocess.Popen[bytes]) -> tuple[bytes, bytes, int]:
    """Return stdout, stderr, and how many bytes of stderr were shown to the user while the process ran.

    A message is shown only if kubectl still runs `SHOW_AFTER_SECONDS` later. That holds back kubectl's own error, which
    comes just before it exits.
    """
    shown_bytes = seen_bytes = 0
    while True:
        try:
            output, errors = process.communicate(timeout=SHOW_AFTER_SECONDS)
        except subprocess.TimeoutExpired as waiting:
            errors = waiting.stderr or b""
            if seen_bytes > shown_bytes:
                message(errors[shown_bytes:seen_bytes].decode(errors="replace").rstrip("\n"))
            shown_bytes, seen_bytes = seen_bytes, len(errors)
        else:
            return output, errors, shown_bytes


class Background:
    """A kubectl that serves in the background until `end`. `timeout` is the longest wait for its start, in seconds."""

    def __init__(self, env: Mapping[str, str], timeout: float) -> None:
        self._env = env
        self._timeout = timeout
        self._shell: subprocess.Popen[bytes] | None = None

    def start(self, command: Sequence[str], ready: re.Pattern[str], name: str) -> re.Match[str]:
        """Start kubectl in place of any earlier one, and wait until it prints what `ready` matches; return the match.

        Raises `KubectlError`, whose text may call the command by its `name`.
        """
        self.end()
        self._shell = subprocess.Popen(  # noqa: S603 - arguments are passed on as they are
            ["/bin/sh", "-c", _SHELL, "koncli-forward", *command],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=self._env,
            start_new_session=True,
        )
        deadline = boottime() + self._timeout
        text = ""
        while not (match := ready.search(text)):
            more = self._read(deadline - boottime())
            if not more:
                self.end()
                raise KubectlError(text if more is not None else f"{name} does not answer in time")
            text += more
        return match

    def is_running(self) -> bool:
        """Return whether kubectl runs. Discard what it has printed, or a full pipe would block it."""
        while more := self._read(0.0):
            pass
        return more is None

    def end(self) -> None:
        """End the shell and kubectl, if they run, and wait for them."""
        if self._shell is not None:
            shell, self._shell = self._shell, None
            with shell:  # closes its input, and waits for it
                pass

    def _read(self, seconds: float) -> str | None:
        """Return what kubectl prints next: "" if it has ended, or None if it prints nothing within `seconds`."""
        if self._shell is None or self._shell.stdout is None:
            return ""
        if not select.select([self._shell.stdout], [], [], max(0.0, seconds))[0]:
            return None
        return os.read(self._shell.stdout.fileno(), 65536).decode(errors="replace")


class Forward:
    """One `kubectl port-forward`, which runs from its first use until `close`.

    If kubectl has exited, or `renew` has ended it, the next use starts it again.
    """

    def __init__(self, command: Sequence[str], env: Mapping[str, str], timeout: float) -> None:
        self._command = command
        self._process = Background(env, timeout)
        self._lock = threading.Lock()
        self._started = 0.0
        self._port = 0
        self._is_closed = False

    def port(self) -> int:
        """Return the local port, and start kubectl first if it does not run. Raises `KubectlError`."""
        with self._lock:
            if self._is_closed:  # the thread that listens to Sentinels may call after `close`: start no new kubectl
                raise KubectlError("the port-forward was closed")
            if not self._port or not self._process.is_running():  # no port: an interrupt came while it started
                self._end()
                self._started = boottime()
                self._port = int(self._process.start(self._command, _READY, "kubectl port-forward")[1])
            return self._port

    def renew(self) -> bool:
        """End the forward, because a connection through it got no answer. Return False if it is too new for that."""
        with self._lock:
            if boottime() < self._started + MIN_AGE_SECONDS:
                return False
            self._end()
            return True

    def close(self) -> None:
        """End kubectl, and wait until it has ended."""
        with self._lock:
            self._is_closed = True
            self._end()

    def _end(self) -> None:
        self._port = 0
        self._process.end()
