"""Parses durations as people write them: `1h30m`, `1h 30m`, `1d`, `30min`, `1 hour`, `PT1H`, `01:30:00`."""

import re
from typing import Final

__all__ = ["EXAMPLES", "nanoseconds"]

EXAMPLES: Final = "write it like 30s, 1h30m or 500ms"
_MAX_CHARS: Final = 64

_SECOND: Final = 10**9
_UNITS: Final = {
    word: size
    for size, words in {
        604_800 * _SECOND: "w wk wks week weeks",
        86_400 * _SECOND: "d day days",
        3_600 * _SECOND: "h hr hrs hour hours",
        60 * _SECOND: "m min mins minute minutes",
        _SECOND: "s sec secs second seconds",
        10**6: "ms msec millis millisecond milliseconds",
        10**3: "us \N{MICRO SIGN}s \N{GREEK SMALL LETTER MU}s microsecond microseconds",
        1: "ns nanosecond nanoseconds",
    }.items()
    for word in words.split()
}
"""Name of a unit → its nanoseconds."""
_MONTHS_OR_YEARS: Final = re.compile(r"mo|mon|months?|y|yrs?|years?")
_PART: Final = re.compile(r"([0-9]*)(?:\.([0-9]+))?(?<=[0-9]) *([^\W\d_]*) *")
"""Matches one number with its unit: the whole digits, the digits of the fraction, and the unit."""
_CLOCK: Final = re.compile(r"([0-9]+):([0-5][0-9])(?::([0-5][0-9]))?")


def nanoseconds(text: str) -> int:
    """Return a duration in nanoseconds, each part rounded up.

    Raises `ValueError`, whose message continues a sentence that begins with the text.
    """
    if len(text) > _MAX_CHARS:
        raise ValueError(f"is not a duration: {EXAMPLES}")
    text = text.strip()
    if text == "0":
        return 0

    # Rewrite `01:30:00` and ISO 8601's `PT1H30M` as `1h30m`. In the date of ISO 8601, `M` means months.
    if clock := _CLOCK.fullmatch(text):
        first, second, third = clock.groups()
        if third is None:
            raise ValueError(f"can mean two things: write {int(first)}h{int(second)}m or {int(first)}m{int(second)}s")
        text = f"{first}h{second}m{third}s"
    elif text.startswith(("P", "p")):
        date, _, time = text[1:].upper().partition("T")
        text = date.replace("M", "mo") + time.lower()

    parts = _parts(text)
    total = 0
    for whole, fraction, unit in parts:
        # Compute with integers, because a float would lose digits: 1.5h is 15 hours divided by 10.
        number = f"{whole}.{fraction}".rstrip(".")
        scaled = int(whole + fraction) * _unit_ns(unit, number, parts)
        total += -(-scaled // 10 ** len(fraction))  # rounds up
    return total


def _parts(text: str) -> list[tuple[str, str, str]]:
    """Return the whole digits, the digits of the fraction, and the unit of each part."""
    parts = []
    position = 0
    while match := _PART.match(text, position):
        whole, fraction, unit = match.groups("")
        if not (whole or fraction):
            break
        parts.append((whole, fraction, unit))
        position = match.end()
    if not parts or position < len(text):
        raise ValueError(f"is not a duration: {EXAMPLES}")
    return parts


def _unit_ns(unit: str, number: str, parts: list[tuple[str, str, str]]) -> int:
    """Return the nanoseconds of the unit that follows `number`. The other `parts` show what an `M` means."""
    if not unit:
        raise ValueError(
            f"has no unit: for seconds write {number}s" if len(parts) == 1 else f"has no unit after {number}"
        )
    if unit == "M" and not {other_unit.lower() for *_, other_unit in parts} & {"h", "s"}:
        raise ValueError(f"can mean minutes or months: write {number}m, or a number of days like 30d")
    if _MONTHS_OR_YEARS.fullmatch(unit.lower()):
        raise ValueError("has months or years, whose lengths differ: write a number of days like 30d")
    if unit.lower() not in _UNITS:
        raise ValueError(f"is not a duration: {EXAMPLES}")
    return _UNITS[unit.lower()]
