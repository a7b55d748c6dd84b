"""Decides how long a call may take, and which of its failures are retried. Konductor's functions are idempotent."""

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
"""Seconds at which the backoff begins. It doubles with each failure, and a pause is 25 % to 75 % of it."""
LONGEST_PAUSE: Final = 2.0
"""Seconds at which the backoff stops growing."""
MAX_DEFAULT_TIMEOUT: Final = 10.0
"""The most seconds of the default call timeout, unless one socket timeout is longer."""
REUSE_TIMEOUT: Final = 2.0
"""Seconds without a reply after which a reused connection counts as dead."""
SHORTEST_FAIR_ATTEMPT: Final = 1.0
"""Seconds that an attempt must have had, for its timeout to count as the cause of a call's failure."""


def call_timeout(settings: Settings, socket_timeout: float) -> float:
    """Return the seconds that one call may take, with all its attempts."""
    if settings.call_timeout_ms:
        return settings.call_timeout_ms / 1000
    if settings.route:  # koncli reaches Redis through `kubectl port-forward`
        return inf  # kubectl may ask the user to log in, and has limits of its own
    more_retries = max(0, settings.retries - DEFAULT_RETRIES)
    return max(socket_timeout, min(4 * socket_timeout, MAX_DEFAULT_TIMEOUT)) + more_retries * LONGEST_PAUSE


def reuse_timeout(left: float, latency: float) -> float:
    """Return how many of the seconds `left` to wait for a reply on an idle connection, which may have died silently.

    The rest is for a new connection. A server whose last reply had a high `latency` gets more.
    """
    if left > 2 * REUSE_TIMEOUT > 8 * latency:  # the usual case, in which the last line would give the same result
        return REUSE_TIMEOUT
    return max(min(left / 2, REUSE_TIMEOUT), 4 * latency)


class RetryBudget:
    """Counts the failed attempts of one command, and decides whether and when to try again.

    The second attempt has no pause, since an idle connection may have been closed. Unless `retries` is 0, the attempts
    go on for at least `failover_timeout` seconds.
    """

    __slots__ = ("_earlier_cause", "_failed", "_failover_until", "_retries", "_unanswered")

    def __init__(self, retries: int, failover_timeout: float = 0.0) -> None:
        self._failover_until = boottime() + failover_timeout if retries else 0.0
        self._retries = retries
        self._failed = 0
        self._unanswered = 0
        self._earlier_cause: KonductorError | None = None
        """The last failure, if the next attempt begins so late that it may time out at a healthy server."""

    def pause(self, error: Exception, failure: KonductorError, until: float = inf, *, known: bool = False) -> float:
        """Count a failure, and return the seconds until the next attempt.

        Raises `failure`, the translation of `error`, if the error is not transient, no retry is left, or the pause
        would reach `until`. After a timeout there is only one more attempt. `known` says that the server has accepted
        this client before. A refused password is then retried, because it may be changing.

        If the deadline has cut the last attempt short, this raises the failure before it, which has the cause.
        """
        self._failed += 1
        self._unanswered += isinstance(error, exceptions.TimeoutError | UnacknowledgedError)
        # `forgotten` means that Redis has refused the login, as it may just after a restart.
        may_end_soon = isinstance(failure, Unavailable) and (failure.is_transient or (failure.forgotten and known))
        is_spent = (self._failed > self._retries or self._unanswered > 1) and boottime() >= self._failover_until
        backoff = min(LONGEST_PAUSE, FIRST_PAUSE * 2 ** (self._failed - 1)) * (0.25 + JITTER.random() / 2)
        pause = 0.0 if self._failed == 1 else backoff
        is_retryable = may_end_soon and is_transient(error)
        if not is_retryable or is_spent or boottime() + pause >= until:
            if self._earlier_cause and isinstance(error, exceptions.TimeoutError):
                raise self._earlier_cause from None
            raise failure from None
        # The first failure may only show that an idle connection was closed.
        if self._failed > 1 and until - (boottime() + pause) < SHORTEST_FAIR_ATTEMPT:
            self._earlier_cause = failure
        return pause
