"""Calls the event handlers with which the controller's parts follow changes in the cluster cache."""

import logging
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

__all__ = ["notify"]

log = logging.getLogger(__name__)


def notify[*Change](event_handlers: Iterable[Callable[[*Change], None]], *change: *Change) -> None:
    """Call each handler with the arguments `change`, even if an earlier handler raises.

    A watch reports a change only once, so a handler that was skipped would never get it.
    """
    for handler in event_handlers:
        try:
            handler(*change)
        except Exception:
            log.exception("a part of the controller has failed at a change of %s", next(iter(change), "the cluster"))
