"""Encodes and decodes the named fields in the arguments and replies of the Redis Functions.

A *record* is a set of names with their values. `lua/lib/records.lua` is the other side.
"""

from itertools import repeat
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence


def to_words(record: Mapping[str, str | int], /, **lists: Iterable[Mapping[str, str | int]]) -> tuple[str | int, ...]:
    """Return a record and its lists as flat arguments: `name, value, name, value, …`.

    Each row of a list follows as `+`, the name of the list, and the row's own names and values.
    """
    words = [word for pair in record.items() for word in pair]
    for name, rows in lists.items():
        for row in rows:
            words += ("+", name, *to_words(row))
    return tuple(words)


def to_record(words: Sequence[Any], start: int = 0) -> dict[str, Any]:
    """Return the names and values of a reply, from `start` on."""
    return dict(zip(words[start::2], words[start + 1 :: 2], strict=True))


def rows_of(record: Mapping[str, Any], name: str) -> list[dict[str, Any]]:
    """Return the rows of the table `name` in a reply, or none if the reply lacks it.

    A table is flat: one text with the names of its columns, and then the values of all rows.
    """
    if name not in record:
        return []
    header, *values = record[name]
    columns = header.split()
    # Cut the values into rows, and pair each row with the columns. This form runs no Python code per row, which
    # matters for a barrier with thousands of arrivals.
    rows = zip(*[iter(values)] * len(columns), strict=True)
    return list(map(dict, map(zip, repeat(columns), rows)))
