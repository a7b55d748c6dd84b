"""Keys, runs and conditions in annotations that look like a typo."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from konductor_core.errors import quoted
from konductor_core.pods.annotation_values import Values
from konductor_core.pods.annotations import ACQUIRES, ARRIVES, WAITS, Annotation
from konductor_core.values.references import amount_doubt, key_doubt, split_timeout

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

__all__ = ["doubts"]

_LOWEST_PORT: Final = 80
"""From this number on, the value of a Service's condition is more likely meant as a port."""


def doubts(annotations: Mapping[str, str]) -> list[str]:
    """Return warnings about valid annotations without variables. Those that are a `Typo` stay one."""
    values, found = Values(annotations), []
    for annotation in (each for each in Annotation if each in values):
        found += [type(each)(f"annotation {annotation}: {each}") for each in _of(annotation, values) if each]
    return sorted(found)


def _of(annotation: Annotation, values: Values) -> Iterator[str]:
    if annotation in WAITS.values():
        yield from (key_doubt(split_timeout(entry)[0]) for entry in values.words(annotation))
    elif annotation is Annotation.WAIT_FOR:
        for condition in values.conditions(annotation):
            if condition.type == "Service" and (condition.value or 0) >= _LOWEST_PORT:
                yield f"{condition}:{condition.value} needs {condition.value} ready endpoints; leave out a port"
    elif annotation in ARRIVES.values():
        yield from map(key_doubt, values.words(annotation))
    elif annotation in ACQUIRES.values():
        kind = next(kind for kind, each in ACQUIRES.items() if each == annotation)
        yield from (amount_doubt(kind, entry) for entry in values.words(annotation))
    elif annotation in {Annotation.RUN, Annotation.ARRIVAL_ID} and re.search(r"\$[{A-Z]|\{\{", values[annotation]):
        yield f"{quoted(values[annotation])} is the same text for all pods; a variable is written like $(label:NAME)"
