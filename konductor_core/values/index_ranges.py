"""Reads and writes the indexes of an Indexed Job as its status has them: `0,2-4`."""

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["Ranges", "is_within", "ranges_of", "ranges_text"]

Ranges = tuple[tuple[int, int], ...]
"""The first and the last index of each range."""


def ranges_of(text: str) -> Ranges:
    """Return the first and last index of each range in `0,2-4`."""
    bounds = re.findall(r"(\d{1,10})(?:-(\d{1,10}))?", text)
    return tuple((int(first), int(last or first)) for first, last in bounds)


def is_within(index: str, ranges: Ranges) -> bool:
    """Return whether one of the ranges contains an index."""
    return index.isdecimal() and any(first <= int(index[:10]) <= last for first, last in ranges)


def ranges_text(indexes: Iterable[int]) -> str:
    """Return indexes as `0,2-4`."""
    ranges: list[tuple[int, int]] = []
    for index in sorted(indexes):
        if ranges and ranges[-1][1] == index - 1:
            first, _ = ranges.pop()
            ranges.append((first, index))
        else:
            ranges.append((index, index))
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in ranges)
