"""Reads typed parts of documents that users have written, such as manifests.

Each function returns the value of `key` in `parent`. If the value has another type, it raises `InvalidInput`, whose
message names the field by `path`, the place of `parent` in its document, such as `spec.`.
"""

from collections.abc import Mapping
from typing import Any

from konductor_core.errors import InvalidInput, quoted

__all__ = ["Json", "flag", "items", "mapping", "named", "numbers", "pairs", "quantity", "text", "whole", "words"]

Json = Mapping[str, Any]
"""A JSON object. It is not modified: a changed copy shares the unchanged parts."""


def mapping(parent: Json, key: str, path: str = "") -> Json:
    """Return the mapping at `key`, empty if absent."""
    value = parent.get(key)
    if value is None:
        return {}
    if not isinstance(value, Mapping):
        raise InvalidInput(f"{path}{key} {_shown(value)} is not a mapping: write its fields below it")
    return value


def items(parent: Json, key: str, path: str = "") -> list[Json]:
    """Return the list of mappings at `key`, empty if absent."""
    value = parent.get(key)
    if value is None:
        return []
    if not isinstance(value, list) or not _are_mappings(value):
        raise InvalidInput(f"{path}{key} {_shown(value)} is not a list of mappings: begin each entry with a dash")
    return value


def text(parent: Json, key: str, path: str = "") -> str:
    """Return the text at `key`, empty if absent."""
    value = parent.get(key)
    if value is None:
        return ""
    if not isinstance(value, str):
        raise InvalidInput(f"{path}{key} {_shown(value)} is not text: put it in quotes")
    return value


def words(parent: Json, key: str, path: str = "") -> list[str]:
    """Return the list of texts at `key`, empty if absent."""
    value = parent.get(key)
    if value is None:
        return []
    if not isinstance(value, list):
        raise InvalidInput(f"{path}{key} {_shown(value)} is not a list: begin each entry with a dash")
    if not all(isinstance(item, str) for item in value):
        raise InvalidInput(f"{path}{key} is not a list of texts: put numbers and booleans in quotes")
    return value


def pairs(parent: Json, key: str, path: str = "") -> dict[str, str]:
    """Return the mapping of texts at `key`, empty if absent."""
    entries = mapping(parent, key, path)
    if not all(isinstance(value, str) for value in entries.values()):
        raise InvalidInput(f"{path}{key} is not a mapping of texts: put numbers and booleans in quotes")
    return {str(name): value for name, value in entries.items()}


def flag(parent: Json, key: str, path: str = "") -> bool:
    """Return the boolean at `key`, false if absent."""
    value = parent.get(key)
    if value is not None and not isinstance(value, bool):
        raise InvalidInput(f"{path}{key} {_shown(value)} is neither true nor false")
    return value is True


def whole(parent: Json, key: str, path: str = "", minimum: int = 0) -> int | None:
    """Return the whole number at `key`, which must be at least `minimum`, or None if absent."""
    value: object = parent.get(key)
    if value is None or (isinstance(value, int) and not isinstance(value, bool) and value >= minimum):
        return value
    raise InvalidInput(f"{path}{key} {_shown(value)} is not a whole number of at least {minimum}")


def numbers(parent: Json, key: str, path: str = "") -> list[int]:
    """Return the list of whole numbers at `key`, empty if absent."""
    value = parent.get(key)
    if value is None:
        return []
    if not isinstance(value, list) or not all(isinstance(item, int) for item in value):
        raise InvalidInput(f"{path}{key} is not a list of whole numbers")
    return value


def quantity(parent: Json, key: str, path: str = "") -> str:
    """Return the text or number at `key` as text, empty if absent."""
    value = parent.get(key)
    if value is None:
        return ""
    if isinstance(value, bool) or not isinstance(value, (str, int, float)):
        raise InvalidInput(f"{path}{key} {_shown(value)} is not a quantity: write it like 500m, 0.5, 64Mi or 1Gi")
    return str(value)


def named(parent: Json, key: str, path: str = "", by: str = "name") -> list[Json]:
    """Return the list of mappings at `key`, each of which must have a text in its field `by`."""
    entries = items(parent, key, path)
    for item in entries:
        if not isinstance(item.get(by), str):
            raise InvalidInput(f"{path}{key} has an entry without a {by}: give it one")
    return entries


def _are_mappings(values: list[Any]) -> bool:
    """Return whether all values are mappings. Dicts, which JSON has, need no slow check of an abstract class."""
    return {dict}.issuperset(map(type, values)) or all(isinstance(value, Mapping) for value in values)


def _shown(value: object) -> str:
    """Return a value for an error message; only the type of a list or mapping."""
    return quoted(value) if isinstance(value, (str, int, float)) else f"({type(value).__name__})"
