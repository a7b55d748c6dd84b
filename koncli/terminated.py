"""Turns signals into exceptions that reliably end the program.

The module imports only built-in modules, such as `_signal` in place of `signal`, so that a program can set its handlers
right after its start.
"""

import _signal  # type: ignore[import-not-found,unused-ignore]
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from types import FrameType

RESEND_AFTER_SECONDS = 0.001
"""Seconds until a signal whose exception would be lost is sent again."""


class TerminatedError(BaseException):
    """A signal has asked the program to end. As with KeyboardInterrupt, `except Exception` does not catch it.

    The program's exit code is 128 plus `signum`, the signal's number.
    """

    def __init__(self, signum: int) -> None:
        super().__init__(signum)
        self.signum = signum


def end_on(handlers: Mapping[int, Callable[[int, FrameType | None], object]]) -> None:
    """Install signal handlers that raise `TerminatedError` or `KeyboardInterrupt`, and see that the exception arrives.

    Python can lose a handler's exception in two places, so there a timer sends the signal again a moment later:

    - During an import, Python and the imported module may drop the exception, or raise another in its place.
    - During a finalizer, such as that of a connection, Python passes the exception to `sys.unraisablehook`.
    """

    def handle(signum: int, interrupted: FrameType | None) -> None:
        """Handle a signal, which has interrupted the stack frame `interrupted`."""
        if _would_lose_exception(interrupted):
            resend_soon(signum)
        else:
            handlers[signum](signum, interrupted)

    def resend_soon(signum: int) -> None:
        def resend(_alarm: int, interrupted: FrameType | None) -> None:
            if _would_lose_exception(interrupted):
                resend_soon(signum)
            else:
                _signal.raise_signal(signum)

        _signal.signal(_signal.SIGALRM, resend)
        _signal.setitimer(_signal.ITIMER_REAL, RESEND_AFTER_SECONDS)

    def dropped(unraisable: sys.UnraisableHookArgs) -> None:
        """Send the signal again if the dropped exception is a signal's. Report any other exception as Python would."""
        error = unraisable.exc_value
        signum = error.signum if isinstance(error, TerminatedError) else _signal.SIGINT
        if isinstance(error, TerminatedError | KeyboardInterrupt) and signum in handlers:
            _signal.signal(signum, handle)  # the handler may have replaced itself when it ran
            resend_soon(signum)
        else:
            sys.__unraisablehook__(unraisable)

    sys.unraisablehook = dropped
    for signum in handlers:
        _signal.signal(signum, handle)


def _would_lose_exception(frame: FrameType | None) -> bool:
    """Return whether a stack frame is part of an import or of `sys.unraisablehook`."""
    hook = getattr(sys.unraisablehook, "__code__", None)
    while frame is not None:
        code = frame.f_code
        if code is hook or code.co_filename == "<frozen importlib._bootstrap>":
            return True
        frame = frame.f_back
    return False
