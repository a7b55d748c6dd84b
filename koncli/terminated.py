"""Turns signals into exceptions that reliably end the program.

The module imports only built-in modules, such as `_signal` in place of `signal`, so that a program can set its handlers
right after its start.
"""

import _signal  # type: ignore[import-not-found,unused-ignore]
import sys

RESEND_AFTER_SECONDS = 0.001
"""Seconds until a signal whose exception was dropped is sent again."""


class TerminatedError(BaseException):
    """A signal has asked the program to end. As with KeyboardInterrupt, `except Exception` does not catch it.

    The program's exit code is 128 plus `signum`, the signal's number.
    """

    def __init__(self, signum: int) -> None:
        super().__init__(signum)
        self.signum = signum


def end_on(handlers: dict[int, object]) -> None:
    """Install signal handlers that raise `TerminatedError` or `KeyboardInterrupt`, and see that the exception arrives.

    If a signal comes while a finalizer runs, such as that of a connection, Python drops the handler's exception and
    passes it to `sys.unraisablehook`. That hook then starts a timer, which sends the signal again.
    """

    def resend(signum: int, interrupted: object) -> None:
        """Handle the timer's SIGALRM, which has interrupted the stack frame `interrupted`."""
        is_still_in_hook = getattr(interrupted, "f_globals", None) is globals()
        if is_still_in_hook:  # an exception in the hook would be dropped again
            _signal.setitimer(_signal.ITIMER_REAL, RESEND_AFTER_SECONDS)
        else:
            _signal.raise_signal(signum)

    def dropped(unraisable: "sys.UnraisableHookArgs") -> None:
        """Start the timer if the dropped exception is a signal's. Report any other exception as Python would."""
        error = unraisable.exc_value
        signum = error.signum if isinstance(error, TerminatedError) else _signal.SIGINT
        if isinstance(error, TerminatedError | KeyboardInterrupt) and signum in handlers:
            _signal.signal(signum, handlers[signum])  # the handler may have replaced itself when it ran
            _signal.signal(_signal.SIGALRM, lambda _, frame: resend(signum, frame))
            _signal.setitimer(_signal.ITIMER_REAL, RESEND_AFTER_SECONDS)
        else:
            sys.__unraisablehook__(unraisable)

    sys.unraisablehook = dropped
    for signum, handler in handlers.items():
        _signal.signal(signum, handler)
