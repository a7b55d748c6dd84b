"""Refuses YAML and JSON that would take too much memory or stack, before any value is made.

The size of a file does not bound its memory: `{},` has three bytes and takes seventy, and a few aliases can stand for
gigabytes. So the *values* are counted: each key, scalar, list and mapping, and for an alias all that it stands for.
"""

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import yaml

from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["DEEPEST", "MAX_VALUES", "ValueBudget", "count_json_values", "count_yaml_values"]

DEEPEST: Final = 200
"""The most levels of mappings and lists."""
MAX_VALUES: Final = 2_000_000
"""The most values in all files of one command."""
_ALLOWANCE: Final = 2**20
"""Characters that aliases may add to any text."""
_FACTOR: Final = 10
"""Aliases may also add so many times the text's own length."""
_VALUE: Final = 8
"""Characters that each value counts besides its own, so that empty values are not free."""

_JSON_VALUE: Final = re.compile(
    r"""[\s,:\]}]*+  # what stands between two values
    (?: "(?:[^"\\]++|\\.)*+" | [\[{] | -?[0-9][-+.0-9eE]*+ | true | false | null | NaN | -?Infinity )""",
    re.VERBOSE,
)
"""Matches up to the end of the next scalar, or the bracket that opens the next list or mapping."""


@dataclass(slots=True)
class ValueBudget:
    """The number of values that a command may still read. All its files share one budget."""

    left: int = MAX_VALUES


class _Extent(NamedTuple):
    """How much an anchor stands for, with its aliases expanded."""

    values: int
    characters: int
    depth: int


def count_json_values(text: str, source: str, most: int) -> int:
    """Return the number of values in a text, as far as the text is JSON. Raises `InvalidInput` above `most`."""
    values = end = 0
    while value := _JSON_VALUE.match(text, end):
        end = value.end()
        values += 1
        if values > most:
            raise _too_many_values(source, text.count("\n", 0, end) + 1)
    return values


def count_yaml_values(events: Iterable[Any], length: int, source: str, most: int) -> int:
    """Return the number of values in the parser's events for a text of this length.

    Raises `InvalidInput` if they are more than `most`, nest too deeply, or expand too far.
    """
    allowance_left = _ALLOWANCE + _FACTOR * length
    values = characters = 0  # so far, with the aliases expanded
    anchors: dict[str | None, _Extent | None] = {}  # None while the anchor's collection is open
    opened: list[tuple[str | None, int, int]] = []  # the anchor of each open collection, and both counts before it
    depths = [0]  # the greatest depth so far within the document, and within each open collection
    for event in events:
        if isinstance(event, yaml.ScalarEvent):
            values += 1
            characters += len(event.value)
            anchors[event.anchor] = _Extent(1, len(event.value), 0)
        elif isinstance(event, yaml.AliasEvent):
            added = anchors.get(event.anchor, _Extent(1, 0, 0))
            if added is None:
                raise _refusal(event, source, f"the alias *{event.anchor} stands inside its own anchor: remove it")
            allowance_left -= added.characters + _VALUE * added.values
            if allowance_left < 0:
                problem = "its aliases expand to more than 1 MiB and ten times the file's size: use fewer of them"
                raise _refusal(event, source, problem)
            values += added.values
            characters += added.characters
            depths[-1] = max(depths[-1], added.depth)
        elif isinstance(event, yaml.CollectionStartEvent):
            anchors[event.anchor] = None
            opened.append((event.anchor, values, characters))
            depths.append(0)
            values += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, values_before, characters_before = opened.pop()
            depth = depths.pop() + 1
            anchors[anchor] = _Extent(values - values_before, characters - characters_before, depth)
            depths[-1] = max(depths[-1], depth)
        if len(opened) + depths[-1] > DEEPEST:
            raise _refusal(event, source, f"it is nested too deeply: use at most {DEEPEST} levels")
        if values > most:
            raise _too_many_values(source, event.start_mark.line + 1)
    return values


def _too_many_values(source: str, line: int) -> InvalidInput:
    return InvalidInput(
        f"{source}:{line}: the manifests have more than {MAX_VALUES:,} values (keys, scalars, lists and mappings): "
        "give fewer manifests to one command"
    )


def _refusal(event: Any, source: str, problem: str) -> InvalidInput:  # noqa: ANN401 - of PyYAML
    return InvalidInput(f"{source}:{event.start_mark.line + 1}: {problem}")
