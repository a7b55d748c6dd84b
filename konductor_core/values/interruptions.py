"""Distinguishes the exception of a signal handler from the errors of the code that the handler has interrupted.

A program may raise `TimeoutError` from its handler of SIGALRM, and Python raises that at whatever line is running. If
the library took it for a timeout of its own socket and retried, the program's exception would be lost. A handler may
raise any class. So code that catches such a class calls `reraise_interruption` first, or uses `tolerate`.
"""

import _signal  # type: ignore[import-not-found,unused-ignore]  # `signal` takes far longer to list the handlers
from types import FrameType
from typing import Final

__all__ = ["is_interruption", "reraise_interruption", "tolerate"]

_CLIENTS: Final = ("redis.", "fakeredis.")
"""Packages that catch an exception and raise one of their own in its place."""


def reraise_interruption(error: BaseException) -> None:
    """Raise `error` if a signal handler has raised it, or the handler's exception if redis-py has replaced that."""
    candidate: BaseException | None = error
    while candidate is not None and (trace := candidate.__traceback__):
        if candidate is not error and not _module(trace.tb_frame).startswith(_CLIENTS):
            return  # the caller is handling this one; it has nothing to do with `error`
        if is_interruption(candidate):
            raise candidate
        candidate = candidate.__context__


def is_interruption(error: BaseException) -> bool:
    """Return whether a signal handler has raised an exception that was just caught.

    That is so if the traceback has a handler's frame below the frame that caught it.
    """
    trace = error.__traceback__
    while trace and (trace := trace.tb_next):
        if not _module(trace.tb_frame).startswith((*_CLIENTS, "konductor_core.")) and _is_handler(trace.tb_frame):
            return True
    return False


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _is_handler(frame: FrameType) -> bool:
    """Return whether a frame is that of a signal handler.

    Python passes the interrupted frame to a handler, so a frame among the locals, or at the end of `*args`, shows one.
    Otherwise the frame must run the code of a handler that is installed.
    """
    for value in frame.f_locals.values():
        last_argument = value[-1] if type(value) is tuple and value else value
        if type(last_argument) is FrameType:
            return True
    handlers = map(_signal.getsignal, _signal.valid_signals())
    return any(getattr(handler, "__code__", None) is frame.f_code for handler in handlers)


class tolerate:  # noqa: N801 - as `suppress`
    """Like `contextlib.suppress`, but a signal handler's exception passes."""

    def __init__(self, *kinds: type[BaseException]) -> None:
        self._kinds = kinds

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> bool:
        if not isinstance(error, self._kinds):
            return False
        reraise_interruption(error)
        return True
