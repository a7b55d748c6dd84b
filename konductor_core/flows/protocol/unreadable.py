"""Refuse content in Redis that Konductor did not write: users may write anything under the keys of their namespace."""

from __future__ import annotations

from functools import wraps
from typing import TYPE_CHECKING, Concatenate, Final, ParamSpec, TypeVar

from konductor_core.errors import Unreadable, quoted
from konductor_core.flows.protocol.steps import Answer
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["MISREAD", "reads", "refuse_misread"]

P = ParamSpec("P")
T = TypeVar("T")

MISREAD: Final = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError)
"""Exceptions with which reading a value fails that has another form than Konductor gives it."""


def refuse_misread(error: BaseException, result: object) -> None:
    """Raise `Unreadable` if a flow has ended with `error` because `result`, Redis' last answer, has another form."""
    reraise_interruption(error)
    if isinstance(error, MISREAD) and isinstance(result, Answer):
        raise Unreadable(
            f"the object has content in Redis that Konductor did not write: {quoted(str(error))}",
            hint="delete it with koncli delete, and create it again",
        ) from error


def reads(
    flow: Callable[Concatenate[ObjectKeys, P], Flow[T]],
) -> Callable[Concatenate[ObjectKeys, P], Flow[T]]:
    """Make a flow that reads an object raise `Unreadable` for content that Konductor did not write."""

    @wraps(flow)
    def checked(keys: ObjectKeys, /, *args: P.args, **kwargs: P.kwargs) -> Flow[T]:
        try:
            return (yield from flow(keys, *args, **kwargs))
        except MISREAD as error:
            reraise_interruption(error)
            raise Unreadable(
                f"{keys.id} has content in Redis that Konductor did not write: {quoted(str(error))}",
                hint=f"delete it and create it again: koncli -n {keys.namespace} delete {keys.id}",
            ) from error

    return checked
