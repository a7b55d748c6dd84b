"""Recognizes the runs of a CronJob that never recur, and reads their times back from their names. Does no I/O.

A *run* (`konductor.io/run`) names one execution of a pipeline. It is *dated* if it contains the scheduled time from the
year down, as `$(scheduled:%Y-%m-%d)` does. The run `$(scheduled:%m-%d)` is not dated, because it recurs each year, and
neither is `$(scheduled:%Y-%d)`, which recurs each month.
"""

import re
from collections import defaultdict
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.variables import Variables

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

__all__ = ["DatedRun", "run_expression"]

_DIGITS: Final = {"Y": 4, "G": 4, "j": 3, "u": 1}
"""The number of digits of each directive that does not have two."""
_DAYS: Final = ("Ymd", "Yj", "GVu")
"""The sets of directives that name one day."""
_LONGER_PERIODS: Final = ("Y", "Ym", "G", "GV")
"""The sets of directives that name one year, month or week. `%V` counts the weeks of the year `%G`, not of `%Y`."""
_TIMES_OF_DAY: Final = ("", "H", "HM", "HMS")
_FIXED_PERIODS: Final = (
    ("S", timedelta(seconds=1)),
    ("M", timedelta(minutes=1)),
    ("H", timedelta(hours=1)),
    ("dju", timedelta(days=1)),
    ("V", timedelta(weeks=1)),
)
"""The directives that keep their value for a fixed time, the shortest first."""


class DatedRun(NamedTuple):
    """The annotation `run` of a pod template, if its values never recur."""

    pattern: re.Pattern[str]
    """Matches the runs, and has a group for each of the `directives`."""
    directives: tuple[tuple[timedelta, str], ...]
    """For each number in a run: the shift of its variable, and its letter in the time format."""

    @classmethod
    def of(cls, labels: Mapping[str, str], annotations: Mapping[str, str]) -> Self | None:
        """Return the run of a pod template. None if it has none, or the run is not dated or depends on the pod."""
        if Annotation.RUN not in annotations:
            return None
        try:
            parts = Variables(labels, annotations, "it is a template").run_parts()
        except InvalidInput:
            return None
        directives = [part for part in parts if not isinstance(part, str)]
        letters_by_shift = defaultdict(set)
        for shift, letter in directives:
            letters_by_shift[shift].add(letter.replace("y", "Y"))
        if not directives or not all(_is_one_period(letters) for letters in letters_by_shift.values()):
            return None
        return cls(run_expression(parts), tuple(directives))

    def start_of(self, run: str) -> datetime | None:
        """Return the earliest scheduled time that gives this run, as a local time without a zone.

        Return None if the template never has such a run.
        """
        period = self.period_of(run)
        return period[0] if period else None

    def period_of(self, run: str) -> tuple[datetime, datetime] | None:
        """Return the earliest scheduled time that gives this run, and the first later one that does not.

        Both are local times without a zone. Return None if the template never has such a run.
        """
        match = self.pattern.fullmatch(run)
        if match is None:
            return None
        numbers_by_shift: defaultdict[timedelta, dict[str, int]] = defaultdict(dict)
        for (shift, letter), digits in zip(self.directives, match.groups(), strict=True):
            numbers_by_shift[shift][letter] = int(digits)
        try:
            start = max(_start_of_period(numbers) - shift for shift, numbers in numbers_by_shift.items())
            end = min(_end_of_period(numbers) - shift for shift, numbers in numbers_by_shift.items())
            numbers_at_start = [int((start + shift).strftime(f"%{letter}")) for shift, letter in self.directives]
        except ValueError, OverflowError:  # such as the month 13
            return None
        # The numbers may contradict each other, as the day 366 does the year 2026.
        return (start, end) if numbers_at_start == [int(digits) for digits in match.groups()] else None


def run_expression(parts: Iterable[str | tuple[timedelta, str]]) -> re.Pattern[str]:
    """Return the expression that matches the runs with these `Variables.run_parts`, with a group for each directive."""
    pattern = ""
    for part in parts:
        if isinstance(part, str):
            pattern += re.escape(part)
        else:
            _, letter = part
            pattern += f"([0-9]{{{_DIGITS.get(letter, 2)}}})"
    return re.compile(pattern)


def _is_one_period(letters: Collection[str]) -> bool:
    """Return whether a time format with these directives gives each of its texts during only one period."""
    date_letters = set(letters) - set("HMS")
    time_letters = set(letters) - date_letters
    if any(date_letters.issuperset(day) for day in _DAYS):
        return any(time_letters == set(time) for time in _TIMES_OF_DAY)
    return any(set(letters) == set(period) for period in _LONGER_PERIODS)


def _start_of_period(numbers: Mapping[str, int]) -> datetime:
    """Return the first moment at which the directives have these values. Raises `ValueError` or `OverflowError`."""
    year = 2000 + numbers["y"] if "y" in numbers else numbers.get("Y")
    if year is not None and "j" in numbers:
        day = datetime(year, 1, 1) + timedelta(days=numbers["j"] - 1)  # noqa: DTZ001 - a run has no zone
    elif year is None or numbers.keys() >= {"G", "V", "u"}:
        day = datetime.fromisocalendar(numbers["G"], numbers.get("V", 1), numbers.get("u", 1))
    else:
        day = datetime(year, numbers.get("m", 1), numbers.get("d", 1))  # noqa: DTZ001
    return day.replace(hour=numbers.get("H", 0), minute=numbers.get("M", 0), second=numbers.get("S", 0))


def _end_of_period(numbers: Mapping[str, int]) -> datetime:
    """Return the first moment at which the directives no longer have these values. Raises as `_start_of_period`."""
    start = _start_of_period(numbers)
    for letters, length in _FIXED_PERIODS:
        if not numbers.keys().isdisjoint(letters):
            return start + length
    if "m" in numbers:
        return (start + timedelta(days=31)).replace(day=1)
    return _start_of_period({letter: year + 1 for letter, year in numbers.items()})
