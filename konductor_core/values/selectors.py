"""Parses and matches label selectors that have only equalities.

In a reference to the Jobs that a selector matches, the selector takes the place of the name: `[app=shop,tier=db]`.
"""

import re
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.names import NAME_PATTERN

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["equalities", "is_selector", "selector_name", "selects"]

_VALUE: Final = r"[A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?"
_KEY: Final = rf"((?=[^/]{{1,253}}/){NAME_PATTERN}/)?{_VALUE}"


def selector_name(text: str) -> str:
    """Return a selector in its normal form: `[a=1,b=2]` for `b=2, a=1`. Raises `InvalidInput`."""
    labels: dict[str, str] = {}
    for term in map(str.strip, text.split(",")):
        key, equals, value = term.replace("==", "=", 1).partition("=")
        key, value = key.strip(), value.strip()
        if not equals or not re.fullmatch(_KEY, key, re.ASCII):
            raise InvalidInput(f"{quoted(term)} is not LABEL=VALUE: a selector has only equalities, like app=shop")
        if value and not re.fullmatch(_VALUE, value, re.ASCII):
            raise InvalidInput(
                f"{quoted(value)} is no valid value of the label {key}: use at most 63 letters, digits, '-', '_' and "
                "'.', with a letter or digit at both ends"
            )
        if key in labels:
            raise InvalidInput(f"the selector has the label {key} twice: name it once")
        labels[key] = value
    return "[" + ",".join(f"{key}={labels[key]}" for key in sorted(labels)) + "]"


def is_selector(name: str) -> bool:
    """Return whether the name in a reference is a selector. No object can have such a name."""
    return name.startswith("[")


def selects(selector: str, labels: Mapping[str, object]) -> bool:
    """Return whether an object with these labels matches a selector that `selector_name` has returned."""
    return equalities(selector).items() <= labels.items()


@lru_cache(maxsize=256)
def equalities(selector: str) -> Mapping[str, str]:
    """Return the labels of a selector that `selector_name` has returned."""
    return dict(term.split("=") for term in selector[1:-1].split(",") if term)
