"""Tells the parts of the controller of a change."""

import logging
from collections.abc import Callable, Iterable
from typing import TypeVarTuple

__all__ = ["notify"]

log = logging.getLogger(__name__)

Change = TypeVarTuple("Change")


def notify(event_handlers: Iterable[Callable[[*Change], None]], *change: *Change) -> None:
    """Call every listener, even if one fails. No watch repeats a change, so a skipped listener would never learn it."""
    for listener in event_handlers:
        try:
            listener(*change)
        except Exception:
            log.exception("a part of the controller has failed at a change of %s", next(iter(change), "the cluster"))
