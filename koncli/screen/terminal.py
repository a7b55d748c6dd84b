"""Reads single keystrokes for `koncli top`, and defers signals until the terminal's modes are restored."""

import os
import select
import signal
import sys
import termios
import tty
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Self

if TYPE_CHECKING:
    from types import FrameType

DEFERRED_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGTSTP)
"""Signals that take effect after the terminal is restored."""


class Waker:
    """Lets another thread or a signal handler end `Terminal.wait`, through a pipe on which that wait also selects."""

    def __init__(self) -> None:
        self.read_end, self._write_end = os.pipe()
        for end in (self.read_end, self._write_end):
            os.set_blocking(end, False)

    def wake(self) -> None:
        """End the present wait, or the next one."""
        with suppress(BlockingIOError):  # a full pipe also wakes
            os.write(self._write_end, b"!")

    def clear(self) -> None:
        """Forget past wakes."""
        with suppress(BlockingIOError):
            os.read(self.read_end, 65536)


class Terminal:
    """A context in which keys are read without echo, and in which signals are only recorded."""

    def __init__(self, waker: Waker) -> None:
        self.signum: int | None = None
        """The signal that has come. The caller must leave the context, and then raise the signal again."""
        self._waker = waker
        self._keys = sys.stdin.fileno() if sys.stdin is not None and sys.stdin.isatty() else -1
        """The file descriptor of the keyboard, or -1 if stdin is no terminal."""
        self._modes: list[Any] | None = None
        """The terminal's former modes."""
        self._handlers: dict[int, Any] = {}
        """The former signal handlers."""

    def __enter__(self) -> Self:
        for signum in DEFERRED_SIGNALS:
            if signal.getsignal(signum) is not signal.SIG_IGN:
                self._handlers[signum] = signal.signal(signum, self._note)
        self._handlers[signal.SIGWINCH] = signal.signal(signal.SIGWINCH, lambda *_: self._waker.wake())
        if self._keys >= 0:
            self._modes = termios.tcgetattr(self._keys)
            tty.setcbreak(self._keys, termios.TCSANOW)
        return self

    def __exit__(self, *_: object) -> None:
        if self._modes is not None:
            with suppress(termios.error):  # the terminal is closed
                termios.tcsetattr(self._keys, termios.TCSANOW, self._modes)
        for signum, handler in self._handlers.items():
            signal.signal(signum, handler)

    def wait(self, seconds: float) -> str:
        """Return the typed keys, or nothing after `seconds` or a wake. Raises `OSError` if the terminal is closed."""
        descriptors = [self._waker.read_end]
        if self._keys >= 0:
            descriptors.append(self._keys)
        ready, _, _ = select.select(descriptors, [], [], max(0.0, seconds))
        if self._waker.read_end in ready:
            self._waker.clear()
        if self._keys not in ready:
            return ""
        typed = os.read(self._keys, 1024)
        if not typed:
            raise OSError("the terminal is closed")
        return typed.decode(errors="replace")

    def _note(self, signum: int, frame: FrameType | None) -> None:
        """Record a signal, and end the wait. A second signal goes to its former handler at once."""
        is_second_signal = self.signum is not None
        self.signum = signum
        self._waker.wake()
        handler = self._handlers[signum]
        if is_second_signal and callable(handler):  # the screen did not end on the first signal
            handler(signum, frame)
