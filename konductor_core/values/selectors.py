"""Parses and matches the selectors of Jobs: `job[app=shop,tier=db]` by labels, and `cronjob/extract` by owner.

In a reference to the Jobs that a selector matches, the selector takes the place of the name: `[app=shop,tier=db]`. The
selector by owner is `[@cronjob=extract]`, as if each Job of a CronJob had a label with a key that no real label has.
"""

import re
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.names import NAME_PATTERN

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = [
    "equalities",
    "is_selector",
    "owner_selector",
    "selected_owner",
    "selector_in",
    "selector_name",
    "selector_text",
    "selects",
    "with_owner",
]

_VALUE: Final = r"[A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?"
_KEY: Final = rf"((?=[^/]{{1,253}}/){NAME_PATTERN}/)?{_VALUE}"
_OWNER: Final = "@cronjob"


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


def owner_selector(cron_job: str) -> str:
    """Return the selector of a CronJob's Jobs."""
    return f"[{_OWNER}={cron_job}]"


def selected_owner(name: str) -> str:
    """Return the CronJob of a selector by owner. Return "" for a selector by labels, or for a plain name."""
    start = f"[{_OWNER}="
    return name[len(start) : -1] if name.startswith(start) else ""


def selector_text(selector: str) -> str:
    """Return a selector as `wait-for` has it: `job[app=shop]` or `cronjob/extract`."""
    owner = selected_owner(selector)
    return f"cronjob/{owner}" if owner else f"job{selector}"


def selector_in(text: str) -> str:
    """Return the selector for which `selector_text` gives this text, or "" if the text names something else.

    A run may follow the selector, as in `cronjob/extract/2026-12-14`.
    """
    if text.startswith("cronjob/"):
        return owner_selector(text.split("/")[1])
    labels, bracket, _ = text.removeprefix("job").partition("]")
    return labels + bracket if text.startswith("job[") else ""


def with_owner[T](labels: Mapping[str, T], cron_job: str) -> Mapping[str, T | str]:
    """Return all that a selector can ask of a Job: its labels, and its CronJob if it has one."""
    return {**labels, _OWNER: cron_job} if cron_job else labels


def selects(selector: str, labels: Mapping[str, object], cron_job: str = "") -> bool:
    """Return whether a selector matches a Job that has these labels, and belongs to this CronJob."""
    if owner := selected_owner(selector):
        return owner == (cron_job or labels.get(_OWNER))
    return equalities(selector).items() <= labels.items()


@lru_cache(maxsize=256)
def equalities(selector: str) -> Mapping[str, str]:
    """Return the labels of a selector that `selector_name` has returned."""
    return dict(term.split("=") for term in selector[1:-1].split(",") if term)
