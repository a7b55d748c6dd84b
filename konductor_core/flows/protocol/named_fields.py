"""Named fields in the arguments and replies of functions. `lua/lib/records.lua` is the other side."""

from __future__ import annotations

from itertools import repeat
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence


def to_words(record: Mapping[str, str | int], /, **lists: Iterable[Mapping[str, str | int]]) -> tuple[str | int, ...]:
    """Return a record as arguments: names and values by turns. `+` and the name of a list begin each row of that."""
    words = [word for pair in record.items() for word in pair]
    for name, rows in lists.items():
        for row in rows:
            words += ("+", name, *to_words(row))
    return tuple(words)


def to_record(words: Sequence[Any], start: int = 0) -> dict[str, Any]:
    """Return the names and values of a reply, from `start` on."""
    return dict(zip(words[start::2], words[start + 1 :: 2], strict=True))


def rows_of(record: Mapping[str, Any], name: str) -> list[dict[str, Any]]:
    """Return the rows of a table in a reply. The table has the names of its columns, and then all values."""
    if name not in record:
        return []
    header, *values = record[name]
    columns = header.split()
    rows = zip(*[iter(values)] * len(columns), strict=True)
    return list(map(dict, map(zip, repeat(columns), rows)))  # a barrier has thousands
