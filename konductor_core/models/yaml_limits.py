"""Refuses YAML that would take too much memory or stack, because a few aliases can stand for gigabytes.

The check reads the parser's events, before any value is made.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any, Final

import yaml

from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["DEEPEST", "check_limits"]

DEEPEST: Final = 200
"""The most levels of mappings and lists."""
_ALLOWANCE: Final = 2**20
"""Characters that aliases may add to any text."""
_FACTOR: Final = 10
"""Aliases may also add so many times the text's own length."""
_VALUE: Final = 8
"""Characters that each value counts besides its own, so that empty values are not free."""


def check_limits(events: Iterable[Any], length: int, source: str) -> None:
    """Raise `InvalidInput` if the events of a text of this length nest too deeply, or expand too far."""
    allowance_left = _ALLOWANCE + _FACTOR * length
    size = 0  # of all values so far, with their aliases expanded
    anchors: dict[str | None, tuple[float, int]] = {}  # the size and the depth of each; infinite while it is open
    opened: list[tuple[str | None, int]] = []  # the anchor of each open collection, and the size before it
    depths = [0]  # the greatest depth so far within the document, and within each open collection
    for event in events:
        if isinstance(event, yaml.ScalarEvent):
            size += len(event.value) + _VALUE
            anchors[event.anchor] = (len(event.value) + _VALUE, 0)
        elif isinstance(event, yaml.AliasEvent):
            added, depth = anchors.get(event.anchor, (0, 0))
            if added == math.inf:
                raise _refusal(event, source, f"the alias *{event.anchor} stands inside its own anchor: remove it")
            if added > allowance_left:
                problem = "its aliases expand to more than 1 MiB and ten times the file's size: use fewer of them"
                raise _refusal(event, source, problem)
            allowance_left -= int(added)
            size += int(added)
            depths[-1] = max(depths[-1], depth)
        elif isinstance(event, yaml.CollectionStartEvent):
            anchors[event.anchor] = (math.inf, 0)
            opened.append((event.anchor, size))
            depths.append(0)
            size += _VALUE
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, size_before = opened.pop()
            depth = depths.pop() + 1
            anchors[anchor] = (size - size_before, depth)
            depths[-1] = max(depths[-1], depth)
        if len(opened) + depths[-1] > DEEPEST:
            raise _refusal(event, source, f"it is nested too deeply: use at most {DEEPEST} levels")


def _refusal(event: Any, source: str, problem: str) -> InvalidInput:  # noqa: ANN401 - of PyYAML
    return InvalidInput(f"{source}:{event.start_mark.line + 1}: {problem}")
