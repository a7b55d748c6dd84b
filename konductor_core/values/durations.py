"""Convert durations between text like `2h`, `1h30m`, `500ms` and milliseconds.

This module also has all default durations, in milliseconds.
"""

import math
import time
from datetime import timedelta
from typing import Final

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.duration_text import EXAMPLES, nanoseconds
from konductor_core.values.interruptions import reraise_interruption

__all__ = [
    "BLOCKED_AFTER",
    "CLAIM_WINDOW",
    "DEFAULT_TTL",
    "DIRTY_TTL",
    "DURATION_PATTERN",
    "EXIST_TIMEOUT",
    "FOREVER",
    "HEARTBEAT",
    "KEY_TTL",
    "MAX_BYPASS",
    "MAX_MS",
    "MEMORY_TTL",
    "MIN_KEPT_TTL",
    "MIN_TTL",
    "OPENING_KEY_TTL",
    "PARKED_TTL",
    "PROBE_WINDOW",
    "SCHEDULE_TIMEOUT",
    "START_TIMEOUT",
    "UNATTENDED_AFTER",
    "WAITER_TTL",
    "Duration",
    "about",
    "date_time",
    "is_duration",
    "limit_ms",
    "limit_text",
    "rfc3339",
    "timeout_ms",
    "to_ms",
    "to_text",
]

type Duration = str | float | timedelta
"""A duration as callers write it: text like `1h30m`, seconds, or a `timedelta`."""

SECOND: Final = 1_000
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR

MAX_MS: Final = 10 * 365 * DAY
"""The longest duration accepted anywhere: ten years."""

DEFAULT_TTL: Final = 5 * MINUTE
"""TTL of a lease unless it is renewed."""

KEY_TTL: Final = HOUR
"""Time after which an unused key of an object that grants permits is forgotten, unless its spec has another.

Neither default applies to the keys that `Spec.keeps_keys` covers."""

OPENING_KEY_TTL: Final = 7 * DAY
"""Time after which an unused key of a barrier, wait group, gate or Once is forgotten, unless its spec has another."""

MIN_TTL: Final = 100
"""The shortest TTL of a lease. With less, a round trip to Redis could outlast the lease."""

MIN_KEPT_TTL: Final = 15 * SECOND
"""The shortest TTL of a lease that a pod's sidecar renews. It renews after a third of the TTL, even on a slow node."""

CLAIM_WINDOW: Final = 5 * SECOND
"""Time in which a queued waiter must confirm its grant."""

HEARTBEAT: Final = 25 * SECOND
"""Interval at which a waiter sends a heartbeat and asks again."""

WAITER_TTL: Final = 60 * SECOND
"""Time after its last heartbeat in which a waiter keeps its place."""

BLOCKED_AFTER: Final = 150
"""Time after its last call or message by which a living waiter blocks on its list again."""

PARKED_TTL: Final = 11 * MINUTE
"""Time after its last heartbeat in which an unscheduled pod keeps its place.

The heartbeats come from the controller, which may be down for ten minutes.
"""

START_TIMEOUT: Final = MINUTE
"""Default time for which a pod that fails to start may keep its permits from others."""

SCHEDULE_TIMEOUT: Final = 10 * MINUTE
"""Time in which a pod that waited unscheduled must be scheduled, or its permits go to others."""

UNATTENDED_AFTER: Final = 15 * SECOND
"""Time without an evaluation after which a waiter reports that a gate's conditions are not evaluated."""

MAX_BYPASS: Final = 1 * MINUTE
"""Time after which no other request can overtake a waiter."""

EXIST_TIMEOUT: Final = 60 * SECOND
"""Default time that arrive, add and done wait for the object to exist."""

DIRTY_TTL: Final = 24 * HOUR
"""TTL of the set of changed objects that no controller has reconciled."""

MEMORY_TTL: Final = 60 * SECOND
"""TTL of a stored reply, which a retry of the same request gets again."""

PROBE_WINDOW: Final = 1 * SECOND
"""Time in which a waiter must answer a probe by another request of its holder."""

DURATION_PATTERN: Final = r"^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$"
"""A duration as Go writes it. The CRDs take no other form."""

FOREVER: Final = "forever"
"""The word for "no limit", in place of a duration that is a limit. It is stored as `MAX_MS`."""


def to_ms(value: Duration, *, what: str = "duration") -> int:
    """Return `value` in milliseconds.

    Accepts text (`"1h30m"`, `"1.5s"`, `"2 days"`, `"PT1H"`, `"0"`), a `timedelta`, or a number of seconds. Fractions of
    a millisecond are rounded up, so that a short wait never becomes a try.

    Raises `InvalidInput`, with `what` as the name of the value, if it is malformed, negative, not finite or longer than
    ten years.
    """
    if type(value) is int and 0 <= value <= MAX_MS // SECOND:
        return value * SECOND  # checked first for speed: most calls have whole seconds as their timeout
    if isinstance(value, str):
        ms = _parse(value, what)
    elif isinstance(value, timedelta):
        whole, rest = divmod(value, timedelta(milliseconds=1))
        ms = whole + bool(rest) if value >= timedelta(0) else -1
    elif isinstance(value, (int, float)) and not isinstance(value, bool):
        ms = _from_seconds(value, what)
    else:
        raise InvalidInput(f"{what} {quoted(value)} is not a duration: {EXAMPLES}")
    if ms < 0:
        raise InvalidInput(f"{what} {quoted(value)} is negative: {EXAMPLES}")
    if ms > MAX_MS:
        raise InvalidInput(f"{what} {quoted(value)} is longer than ten years (87600h)")
    return ms


def timeout_ms(value: Duration | None, what: str = "timeout") -> int | None:
    """Return a timeout in milliseconds, or None for one that was not given."""
    return None if value is None else to_ms(value, what=what)


def limit_ms(value: Duration, *, what: str = "duration") -> int:
    """Return a duration or `forever` in milliseconds. Raises `InvalidInput`."""
    try:
        return MAX_MS if value == FOREVER else to_ms(value, what=what)
    except InvalidInput as error:
        raise InvalidInput(f"{error}; {FOREVER} is no limit") from None


def limit_text(ms: int) -> str:
    """Return `ms` as the text that `limit_ms` reads."""
    return FOREVER if ms == MAX_MS else to_text(ms)


def _from_seconds(value: float, what: str) -> int:
    """Return seconds as milliseconds, rounded up. A value out of range stays out of range, for `to_ms` to refuse."""
    if value != value or value in {math.inf, -math.inf}:  # noqa: PLR0124 - isnan refuses huge integers
        raise InvalidInput(f"{what} {quoted(value)} is not a finite number of seconds: {EXAMPLES}")
    if value < 0:
        return -1
    if value > MAX_MS:
        return MAX_MS + 1
    # Rounded to microseconds first: 0.1 * 1000 is a little more than 100.
    ms = -(-round(value * 1_000_000) // 1_000)
    return 1 if value > 0 and ms == 0 else ms


def _parse(text: str, what: str) -> int:
    """Return a text as milliseconds, rounded up. A negative duration gives -1, for `to_ms` to refuse."""
    if text.startswith("-") and is_duration(text[1:]):
        return -1
    try:
        return -(-nanoseconds(text) // 1_000_000)
    except ValueError as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        raise InvalidInput(f"{what} {quoted(text)} {error}") from None


def is_duration(text: str) -> bool:
    """Return whether a text has the form of a duration."""
    try:
        nanoseconds(text)
    except ValueError as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return False
    return True


def to_text(ms: int) -> str:
    """Return `ms` exactly, as Go-style text without zero parts: `1h30m`, `1m30.5s`, `500ms`, `0s`."""
    if ms < 0:
        return "-" + to_text(-ms)
    if 0 < ms < SECOND:
        return f"{ms}ms"
    hours, rest = divmod(ms, HOUR)
    minutes, rest = divmod(rest, MINUTE)
    seconds, thousandths = divmod(rest, SECOND)
    text = f"{hours}h" if hours else ""
    text += f"{minutes}m" if minutes else ""
    if thousandths:
        text += f"{seconds}.{thousandths:03}".rstrip("0") + "s"
    elif seconds or not text:
        text += f"{seconds}s"
    return text


def about(ms: int) -> str:
    """Return `ms` rounded to its two biggest units: `3d4h`, `1h58m`, `3m20s`, `4s`.

    Less than a second is exact: `400ms`. A negative value is `0s`.
    """
    if ms < SECOND:
        return to_text(max(0, ms))
    for big, big_name, small, small_name in (
        (DAY, "d", HOUR, "h"),
        (HOUR, "h", MINUTE, "m"),
        (MINUTE, "m", SECOND, "s"),
    ):
        rounded = (ms + small // 2) // small * small
        if rounded >= big:
            rest = rounded % big // small
            return f"{rounded // big}{big_name}" + (f"{rest}{small_name}" if rest else "")
    return f"{(ms + SECOND // 2) // SECOND}s"


def rfc3339(ms: int) -> str:
    """Return a time in milliseconds since 1970 as `2026-01-02T03:04:05.678Z`."""
    seconds, thousandths = divmod(ms, SECOND)
    return time.strftime("%Y-%m-%dT%H:%M:%S", _utc(seconds)) + f".{thousandths:03}Z"


def date_time(ms: int) -> str:
    """Return a time in milliseconds since 1970 for people, in UTC: `2026-01-02 03:04:05`."""
    return time.strftime("%Y-%m-%d %H:%M:%S", _utc(ms // SECOND))


def _utc(seconds: int) -> time.struct_time:
    """Return a time in UTC, limited to the years 1970 to 9999. Users can write any number to Redis."""
    return time.gmtime(min(max(0, seconds), 253_402_300_799))
