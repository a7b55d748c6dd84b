"""The time budget of a call, and which of its failures are retried within it. Functions are idempotent."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Final

from redis import exceptions

from konductor_core.drivers.failures import UnacknowledgedError, is_transient
from konductor_core.errors import Unavailable
from konductor_core.settings.config import DEFAULT_RETRIES
from konductor_core.values.clock import boottime
from konductor_core.values.jitter import JITTER

if TYPE_CHECKING:
    from konductor_core.errors import KonductorError
    from konductor_core.settings.config import Settings

__all__ = ["RetryBudget", "call_timeout", "reuse_timeout"]

FIRST_PAUSE: Final = 0.1
LONGEST_PAUSE: Final = 2.0
"""Seconds. A pause is one to three quarters of these, and of twice as much after each failure."""
LONGEST_DEFAULT: Final = 10.0
"""Seconds of the default call timeout, unless one socket timeout is longer."""
REUSE_TIMEOUT: Final = 2.0
"""Seconds after which a connection that was open already counts as dead."""


def call_timeout(settings: Settings, socket_timeout: float) -> float:
    """Return the seconds that one call may take, with all its attempts."""
    if settings.call_timeout_ms:
        return settings.call_timeout_ms / 1000
    if settings.route:
        return inf  # kubectl may ask the user to log in, and has limits of its own
    more_retries = max(0, settings.retries - DEFAULT_RETRIES)
    return max(socket_timeout, min(4 * socket_timeout, LONGEST_DEFAULT)) + more_retries * LONGEST_PAUSE


def reuse_timeout(left: float, latency: float) -> float:
    """Return the seconds to wait on an idle connection, which may have died silently, of the seconds that are `left`.

    The rest is for a new connection. A server whose last reply had a high `latency` gets more.
    """
    if left > 2 * REUSE_TIMEOUT > 8 * latency:  # the usual case
        return REUSE_TIMEOUT
    return max(min(left / 2, REUSE_TIMEOUT), 4 * latency)


class RetryBudget:
    """The attempts of one command. The second one has no pause, since an idle connection may have been closed.

    If there are any `retries`, they go on for at least `failover_timeout` seconds.
    """

    __slots__ = ("_failed", "_failover_until", "_retries", "_unanswered")

    def __init__(self, retries: int, failover_timeout: float = 0.0) -> None:
        self._failover_until = boottime() + failover_timeout if retries else 0.0
        self._retries = retries
        self._failed = 0
        self._unanswered = 0

    def pause(self, error: Exception, failure: KonductorError, until: float = inf, *, known: bool = False) -> float:
        """Return the seconds to the next attempt. Raises `failure`, the translation of `error`, if none fits `until`.

        A refused password is retried if the server accepted one before (`known`), because it may be changing. After a
        timeout there is only one more attempt.
        """
        self._failed += 1
        self._unanswered += isinstance(error, exceptions.TimeoutError | UnacknowledgedError)
        may_pass = isinstance(failure, Unavailable) and (failure.is_transient or (failure.forgotten and known))
        is_spent = (self._failed > self._retries or self._unanswered > 1) and boottime() >= self._failover_until
        backoff = min(LONGEST_PAUSE, FIRST_PAUSE * 2 ** (self._failed - 1)) * (0.25 + JITTER.random() / 2)
        pause = 0.0 if self._failed == 1 else backoff
        if not (may_pass and is_transient(error)) or is_spent or boottime() + pause >= until:
            raise failure from None
        return pause
