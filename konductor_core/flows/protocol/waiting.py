"""What all waits share: their deadline, their progress reports, and the backoff while Redis is unavailable."""

import math
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Unavailable, WaitTimeout
from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.steps import Clock, Flow, Progress, Report, Sleep, Warn
from konductor_core.values import durations
from konductor_core.values.jitter import JITTER

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["CLEANUP_TIMEOUT", "MIN_CALL_TIMEOUT", "WaitDeadline"]

FIRST_BACKOFF: Final = 0.05
"""Seconds before the first retry. Each further pause is twice as long, up to `LONGEST_BACKOFF`."""
LONGEST_BACKOFF: Final = 2.0
MIN_CALL_TIMEOUT: Final = 1.0
"""The least timeout of a wait's call in seconds, however little time is left: a slow network may still answer."""
CLEANUP_TIMEOUT: Final = 2.0
"""Seconds for the call that ends a wait. If it fails, TTLs remove the waiter."""
WARN_MISSING_AFTER: Final = 3.0
"""Seconds after which a missing object is logged as a warning."""
WARN_OUTAGE_AFTER: Final = 3.0
"""Seconds after the first failed call at which an outage of Redis is logged as a warning."""


class WaitDeadline:
    """The deadline of one wait, with its progress reports, its warnings and its backoff."""

    def __init__(self, what: str, timeout_ms: int | None, now: float) -> None:
        self.what = what
        """The awaited objects, for messages."""
        self.timeout_ms = timeout_ms
        self.at = math.inf if timeout_ms is None else now + timeout_ms / 1000
        """The deadline by the boot clock; infinite without a timeout."""
        self._reported = ""
        self._failures = 0
        """The number of failed calls in a row."""
        self._connected = False
        self._warn_at = 0.0
        """When to warn of a missing object: 0 until one is missing, and infinite after the warning."""
        self._warn_of_outage_at = math.inf

    def left(self, now: float) -> float:
        """Return the seconds to the deadline: at least zero, infinite without a timeout."""
        return max(0.0, self.at - now)

    def call_timeout(self, now: float) -> float:
        """Return the seconds that a call may take."""
        return max(MIN_CALL_TIMEOUT, self.left(now))

    def report(self, text: str) -> Flow[None]:
        """Report `text` as progress, unless it repeats the last report."""
        if text != self._reported:
            self._reported = text
            now = yield Clock()
            left = self.left(now)
            yield Report(Progress(text, None if math.isinf(left) else left, self.what))

    def report_missing(self, keys: ObjectKeys) -> Flow[int]:
        """Report that an object does not exist, and log a warning once after `WARN_MISSING_AFTER` seconds.

        Returns the milliseconds until that warning is due, -1 if there will be none.
        """
        yield from self.report(f"{keys.id} does not exist yet")
        now: float = yield Clock()
        self._warn_at = self._warn_at or now + WARN_MISSING_AFTER
        if now >= self._warn_at:
            self._warn_at = math.inf
            error = absent(keys)
            yield Warn(f"{error}, waiting for it; {error.hint}")
        return -1 if math.isinf(self._warn_at) else math.ceil((self._warn_at - now) * 1000)

    def check(self, now: float) -> None:
        """Raise `WaitTimeout` after the deadline, with the last report in its message."""
        if now >= self.at:
            after = durations.about(self.timeout_ms or 0)
            state = f": {self._reported}" if self._reported else ""
            raise WaitTimeout(f"timed out after {after} waiting for {self.what}{state}")

    def connected(self) -> None:
        """Note that Redis has answered, and reset the backoff."""
        self._failures = 0
        self._connected = True

    def back_off(self, error: Unavailable) -> Flow[None]:
        """Pause before the next try, longer after each failure. Raises a permanent `error`, and any at the deadline."""
        now = yield Clock()
        # After a restart, Redis may refuse a user that it had accepted, until the controller has created it again.
        temporary = error.is_transient or (error.forgotten and self._connected)
        if not temporary or now >= self.at:
            raise error
        yield from self.report(f"{error.message}, trying again")
        if not self._failures:
            self._warn_of_outage_at = now + WARN_OUTAGE_AFTER
        elif now >= self._warn_of_outage_at:
            self._warn_of_outage_at = math.inf
            advice = f"; {error.hint}" if error.hint else ""
            yield Warn(f"{error.message}, still waiting for {self.what}{advice}")
        backoff = min(LONGEST_BACKOFF, FIRST_BACKOFF * 2**self._failures)
        self._failures = min(self._failures + 1, 10)
        yield Sleep(min(backoff * JITTER.uniform(0.5, 1.0), self.left(now)))
