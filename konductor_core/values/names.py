"""Rules for names, keys, texts and counts.

Every name passes one of the `check_*` functions before it reaches Redis. Each returns its argument, or raises
`InvalidInput` with the value and the remedy.

A *guest* is a namespace that uses the locks of another namespace.
"""

import re
from typing import Final

from konductor_core.errors import InvalidInput, quoted

NAME_MAX: Final = 253
LABEL_MAX: Final = 63
HOLDER_MAX_BYTES: Final = 253
TEXT_MAX: Final = 1_000
COUNT_MAX: Final = 1_000_000
PRIORITY_MAX: Final = 1000

NAME_PATTERN: Final = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
LABEL_PATTERN: Final = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_NAME: Final = re.compile(NAME_PATTERN)
_LABEL: Final = re.compile(LABEL_PATTERN)
GUEST: Final = re.compile(r"@([-a-z0-9]{1,63})/")
"""The prefix of a holder from another namespace, such as `@team-a/`. `lua/lib/names.lua` has the same pattern."""
_NEEDS_ESCAPE: Final = re.compile(r"[\x00-*,:-?\[-^`{-}\x7F]")
"""The characters of a key that a reference has as `%XX`. Shells, annotations and Redis keys give them a meaning.

They are all ASCII characters but letters, digits and `-._~+@/`. The pattern lists them, because a pattern with the
opposite set takes long to compile.
"""
_ESCAPE: Final = re.compile(rb"%([0-9A-Fa-f]{2})?")


def join_key(name: str, key: str) -> str:
    """Return name and key as references have them: `x/feature/login%20page`, or the name alone without a key."""
    return f"{name}/{_NEEDS_ESCAPE.sub(_escape, key)}" if key else name


def split_key(target: str, what: str = "name") -> tuple[str, str]:
    """Return the checked name and the unescaped key of `x/2026-12-17`. Raises `InvalidInput`.

    For a plain name, the key is empty.
    """
    name, slash, key = target.partition("/") if isinstance(target, str) else (target, "", "")
    check_name(name, what)
    what += f" {quoted(name)}: key"
    return name, check_key(unescaped(key, what), what) if slash else ""


def _escape(match: re.Match[str]) -> str:
    return f"%{ord(match[0]):02X}"


def unescaped(key: str, what: str = "key") -> str:
    """Return a key from a reference, where `%XX` is a byte of it. Raises `InvalidInput`."""
    if "%" not in key:
        return key

    def byte(match: re.Match[bytes]) -> bytes:
        if match[1] is None:
            raise InvalidInput(f"{what} {quoted(key)} has a % without two hexadecimal digits: write % as %25")
        return bytes([int(match[1], 16)])

    try:
        return _ESCAPE.sub(byte, key.encode(errors="surrogatepass")).decode()
    except UnicodeDecodeError:
        raise InvalidInput(f"{what} {quoted(key)} has %XX that are not UTF-8") from None


def check_str(value: object, what: str) -> str:
    """Return `value` if it is a `str`."""
    if isinstance(value, str):
        return value
    # A manifest gives these types to a value without quotes. Others are the objects of a Python program.
    may_lack_quotes = isinstance(value, int | float | list | dict | None)
    remedy = "put it in quotes" if may_lack_quotes else "pass it as a str"
    raise InvalidInput(f"{what} {quoted(value)} is not text: {remedy}")


def check_name(value: str, what: str = "name") -> str:
    """Return `value` if it is an RFC 1123 subdomain: the name of an object."""
    check_str(value, what)
    if len(value) > NAME_MAX:
        raise InvalidInput(f"{what} {quoted(value)} is too long: use at most {NAME_MAX} characters")
    if not _NAME.fullmatch(value):
        raise InvalidInput(
            f"{what} {quoted(value)} is not valid: use lower-case letters, digits, '-' and '.', "
            "beginning and ending with a letter or digit"
        )
    return value


def check_namespace(value: str, what: str = "namespace") -> str:
    """Return `value` if it is an RFC 1123 label."""
    check_str(value, what)
    if len(value) > LABEL_MAX:
        raise InvalidInput(f"{what} {quoted(value)} is too long: use at most {LABEL_MAX} characters")
    if not _LABEL.fullmatch(value):
        raise InvalidInput(
            f"{what} {quoted(value)} is not valid: use lower-case letters, digits and '-', "
            "beginning and ending with a letter or digit"
        )
    return value


def check_holder(value: str, what: str = "holder") -> str:
    """Return `value` if it can name a holder or an arrival: printable text of 1 to 253 bytes of UTF-8.

    The namespace before the name of a guest does not count.
    """
    check_str(value, what)
    if not value:
        raise InvalidInput(f"{what} is empty: give it a name, for example the pod's")
    guest = GUEST.match(value)
    return _check_line(value, what, HOLDER_MAX_BYTES + (guest.end() if guest else 0))


def _check_line(value: str, what: str, max_bytes: int) -> str:
    """Return `value` if it is one printable line of at most `max_bytes`, without space at its ends."""
    if len(value) > max_bytes or len(value.encode(errors="surrogatepass")) > max_bytes:
        raise InvalidInput(f"{what} {quoted(value)} is too long: use at most {HOLDER_MAX_BYTES} bytes")
    if not value.isprintable():
        raise InvalidInput(f"{what} {quoted(value)} is not valid: leave out line breaks and other control characters")
    if value != value.strip():
        raise InvalidInput(f"{what} {quoted(value)} is not valid: leave out the space at its beginning or end")
    return value


def check_key(value: str, what: str = "key") -> str:
    """Return `value` if it can be a key of a keyed object: printable text of 1 to 253 bytes of UTF-8."""
    if value == "":
        raise InvalidInput(f"{what} is empty: write what it stands for, for example a date or a customer")
    check_str(value, what)
    return _check_line(value, what, HOLDER_MAX_BYTES)


def check_text(value: str, what: str) -> str:
    """Return `value` if it is text of at most 1,000 characters."""
    check_str(value, what)
    if len(value) > TEXT_MAX:
        raise InvalidInput(f"{what} {quoted(value)} is too long: use at most {TEXT_MAX} characters")
    return value


def check_count(value: int, what: str, minimum: int, maximum: int = COUNT_MAX) -> int:
    """Return `value` if it is a whole number from `minimum` to `maximum`."""
    if not isinstance(value, int) or isinstance(value, bool):
        raise InvalidInput(f"{what} {quoted(value)} is not a whole number: use one from {minimum} to {maximum}")
    if not minimum <= value <= maximum:
        raise InvalidInput(f"{what} {quoted(value)} is out of range: use a number from {minimum} to {maximum}")
    return value


def check_priority(value: int) -> int:
    """Return `value` if it is a whole number from -1000 to 1000. Higher priorities are served first."""
    return check_count(value, "priority", -PRIORITY_MAX, PRIORITY_MAX)
