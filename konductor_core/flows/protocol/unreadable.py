"""Reports a reply of Redis that a flow cannot read.

Users may write anything under the keys of their namespace. But a bug of Konductor raises the same exceptions, so the
error names both causes. It advises no deletion: deleting a sound lock would give that lock a second holder.
"""

from functools import wraps
from typing import TYPE_CHECKING, Concatenate, Final

from konductor_core.errors import KonductorError, Unreadable, quoted
from konductor_core.flows.protocol.steps import Answer
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["MISREAD", "may_be_bug", "reads", "refuse_misread"]


MISREAD: Final = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError)
"""The exceptions that a flow raises when a value in Redis has another form than Konductor gives it."""


def refuse_misread(error: BaseException, result: object) -> None:
    """Raise `Unreadable` if a flow has ended with `error` because `result`, Redis' last answer, has another form."""
    reraise_interruption(error)  # do not swallow what a signal handler has raised
    if isinstance(error, MISREAD) and isinstance(result, Answer):
        raise _unreadable("the object", error) from error


def reads[**P, T](
    flow: Callable[Concatenate[ObjectKeys, P], Flow[T]],
) -> Callable[Concatenate[ObjectKeys, P], Flow[T]]:
    """Decorate a flow that reads an object, so that it raises `Unreadable` if it fails on a reply."""

    @wraps(flow)
    def checked(keys: ObjectKeys, /, *args: P.args, **kwargs: P.kwargs) -> Flow[T]:
        try:
            return (yield from flow(keys, *args, **kwargs))
        except MISREAD as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            raise _unreadable(keys.id, error) from error

    return checked


def may_be_bug(error: BaseException) -> bool:
    """Return whether an exception needs its traceback, because Konductor does not know its cause."""
    if isinstance(error, Unreadable):
        return isinstance(error.__cause__, MISREAD)
    return not isinstance(error, KonductorError)


def _unreadable(what: str, error: BaseException) -> Unreadable:
    return Unreadable(
        f"{what} has content in Redis that Konductor did not write, or Konductor has a bug: "
        f"{type(error).__name__}: {quoted(str(error))}",
        hint="compare its keys with docs/redis.md; if they are sound, report the traceback, which koncli -v shows",
    )
