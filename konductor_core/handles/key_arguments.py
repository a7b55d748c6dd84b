"""Turns the keys that a program passes to the library into text.

A *key* selects one copy of a keyed resource, such as the lock of one customer.
"""

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.names import check_key

__all__ = ["key_text"]


def key_text(key: object, what: str) -> str:
    """Return a key as checked text: a whole number as its digits, and a UUID in lower case with hyphens.

    Other types have several usual spellings, so two programs could lock different keys for one thing. They raise
    `InvalidInput`. `what` names the argument in errors.
    """
    if isinstance(key, str):
        return check_key(key, what)
    if isinstance(key, int) and not isinstance(key, bool):
        return check_key(str(int(key)), what)  # `int()`, because an enum's member may print as its name
    from uuid import UUID

    if isinstance(key, UUID):
        return str(key)
    raise InvalidInput(f"{what} {quoted(key)} has the type {type(key).__name__}: pass a str, an int or a UUID")
