"""Reads `name/key` as people write it: finds where the key ends, and warns of keys that look like a typo.

A key is any text, so `tables/a:5m` may be the key `a` with a timeout, or the key `a:5m`. A typo makes a key of its own,
so two holders that mean the same thing would not exclude each other. But keys also come from data, so a doubtful key
gets a warning and is accepted.

Each function takes the text as it was written. A character that is escaped as `%XX` is never in doubt.
"""

import re
from functools import lru_cache
from typing import Final

from konductor_core.errors import did_you_mean, quoted
from konductor_core.values.durations import is_duration
from konductor_core.values.identity import Kind
from konductor_core.values.names import NAME_MAX, join_key, split_key

__all__ = [
    "Typo",
    "amount_doubt",
    "ends_with_time",
    "key_doubt",
    "log_typo",
    "spelled",
    "split_amount",
    "split_timeout",
    "target_doubt",
]

_MAX_CHARS: Final = 4 * NAME_MAX
"""Characters of a name and an escaped key. Longer text is refused elsewhere."""
_TIME: Final = re.compile(
    r"(?<!\d)(?<!\d{4}-\d\d-)([01]\d|2[0-3]):[0-5]\d(:[0-6]\d(\.\d+)?)?(Z|[-+]\d\d:?\d\d)?(?![^-_./+ ])", re.ASCII
)
"""Matches a time of day, such as `02:30` or `02:30:00Z`."""
_VARIABLE: Final = re.compile(r"\$[{(]|\$[A-Z_]{2}|\{\{")
"""Matches a variable of a shell or a template that nothing has replaced."""
_SECOND_OBJECT: Final = re.compile(r"[ ;]+(?=[a-z0-9][-a-z0-9.]*/)")
"""Matches the separator before what looks like a further `name/key`."""
_NUMBER: Final = re.compile(r"[-+]?[0-9]*(\.[0-9]+)?")
_MODES: Final = ("read", "write")
_WITH_AMOUNTS: Final = (Kind.SEMAPHORE, Kind.RWMUTEX)
_OTHER_MODES: Final = re.compile(
    r"[rw]|r[odw]|w[or]|r/w|read[-_ ]?(only|write)|write[-_ ]?only|(read|write?)(er|ing|[-_]?lock)?|[rw]lock|shared?"
    r"|excl(usive)?",
    re.IGNORECASE,
)
"""Matches other words for `read` and `write`."""
_OTHER_NUMBERS: Final = re.compile(
    r"zero|one|two|three|four|five|six|seven|eight|nine|ten|eleven|twelve|all|max|half|\d+ ?(permits?|slots?|x)|x\d+",
    re.IGNORECASE,
)
"""Matches other ways to write a number of permits."""


class Typo(str):
    """The warning about a key or run that a person has almost certainly not meant. The webhook refuses a new one."""

    __slots__ = ()


def spelled(target: str) -> str:
    """Return `name/key` with its key escaped, so that it can be read in only one way. Raises `InvalidInput`."""
    return join_key(*split_key(target))


def ends_with_time(text: str) -> bool:
    """Return whether the last colon of a text is that of a time of day, as in `2026-12-24T02:30`."""
    colon = text.rfind(":")
    return any(time.start() < colon < time.end() for time in _TIME.finditer(text))


def _has_key_before(entry: str, separator: str) -> bool:
    """Return whether a key begins before the first `separator`, which may then be a part of that key."""
    before, _, _ = entry.partition(separator)
    return "/" in before


def split_timeout(entry: str) -> tuple[str, str | None]:
    """Return `name/key` and the timeout, if any, of `name/key:timeout`."""
    if not _has_key_before(entry, ":"):
        target, colon, timeout = entry.partition(":")
    elif ends_with_time(entry):
        return entry, None
    else:
        target, colon, timeout = entry.rpartition(":")
    return (target.strip(), timeout.strip()) if colon else (entry, None)


def split_amount(kind: Kind, entry: str) -> tuple[str, str | None]:
    """Return `name/key` and the amount, if any, of `name/key=amount`.

    Within a key, `=` begins an amount only if an amount for this kind follows. In `year=2026/month=12` it never does.
    """
    if not _has_key_before(entry, "="):
        target, equals, amount = entry.partition("=")
        return (target.strip(), amount.strip()) if equals else (entry, None)
    target, equals, amount = (part.strip() for part in entry.rpartition("="))
    earlier, _, last = target.rpartition("/")
    is_partition_path = "=" in earlier and "=" not in last  # like `year=2026/month=12`
    if not equals or is_partition_path:
        return entry, None
    return (target, amount) if _is_amount(kind, amount) else (entry, None)


def _is_amount(kind: Kind, text: str) -> bool:
    """Return whether a text is meant as an amount, even a misspelt one. `amount_of` then refuses the misspelt ones."""
    if kind is Kind.SEMAPHORE:
        return text in _MODES or bool(_NUMBER.fullmatch(text) or _OTHER_NUMBERS.fullmatch(text))
    if kind is Kind.RWMUTEX:
        return not text or bool(_OTHER_MODES.fullmatch(text) or did_you_mean(text, _MODES, 0.75))
    return text in {"", "1", *_MODES}


def key_doubt(target: str) -> str:
    """Return a warning if the key of `name/key` may not be what the user meant, else "". A sure mistake is a `Typo`."""
    name, _, key = target.partition("/")
    if not key or len(target) > _MAX_CHARS:
        return ""
    before, colon, after = target.rpartition(":")
    if _VARIABLE.search(key):
        problem, remedy = "has a variable that nothing has replaced", f"in an annotation, write {name}/$(label:NAME)"
    elif _SECOND_OBJECT.search(key):
        problem, remedy = "looks like several objects", f"write {quoted(_SECOND_OBJECT.sub(', ', target))} in a list"
    elif colon and is_duration(after) and after != "0" and not ends_with_time(key):
        problem, remedy = "ends with a timeout, which has no place here", f"write {before} and set the timeout apart"
    elif colon:
        return f"the key of {quoted(target)} includes :{after}; write {spelled(target)} for that, or else {before}"
    elif separator := re.search(r"[ ;]+", key):
        several = quoted(f"{name}/{key.replace(separator[0], ', ', 1)}")
        return f"{quoted(target)} is one object; write {spelled(target)} for that, or else {several}"
    else:
        return ""
    escaped = f"if all of it is the key, write {spelled(target)}"
    return Typo(f"{quoted(target)} is taken as one key, but {problem}: {remedy}; {escaped}")


def log_typo(target: str) -> None:
    """Log the `Typo` in the key of `name/key`, if it has one, for callers without a place for warnings."""
    warning = key_doubt(target)
    if isinstance(warning, Typo):
        _log_once(warning)


@lru_cache(maxsize=100)
def _log_once(warning: str) -> None:
    import logging

    logging.getLogger("konductor_core").warning("%s", warning)


def amount_doubt(kind: Kind, entry: str) -> str:
    """Return `key_doubt` for `name/key=amount`, or a warning if an `=` may be meant otherwise than it is read."""
    target, amount = split_amount(kind, entry)
    before, equals, after = entry.rpartition("=")
    if kind in _WITH_AMOUNTS:
        return key_doubt(target) if amount is not None else target_doubt(kind, entry)
    warning = key_doubt(target)
    if warning or not equals or not _has_key_before(entry, "="):
        return warning
    # This kind takes no amounts, yet its key ends like `a=2`.
    is_doubtful = after.isdecimal() and "=" not in before
    return _equals_doubt(entry, "does not include" if amount else "includes") if is_doubtful else ""


def target_doubt(kind: Kind, target: str) -> str:
    """Return `key_doubt` for `name/key` of a kind, or a warning if the key ends with what looks like an amount."""
    before, equals, after = target.rpartition("=")
    warning = key_doubt(target)
    if warning or kind not in _WITH_AMOUNTS or not equals or not _has_key_before(target, "="):
        return warning
    # In `year=2026/month=12`, the number is no amount.
    is_doubtful = "=" not in before or (not after.isdecimal() and _is_amount(kind, after))
    return _equals_doubt(target, "includes") if is_doubtful else ""


def _equals_doubt(entry: str, meaning: str) -> str:
    """Return the warning about the last `=` of an entry. `meaning` says whether the key includes that part."""
    before, _, after = entry.rpartition("=")
    return f"the key of {quoted(entry)} {meaning} ={after}; write {spelled(entry)} with it, or {before} without"
