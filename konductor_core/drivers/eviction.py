"""Recognize a server that evicts keys: it can forget a lease, and grant its permits again."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.drivers.options import Target

__all__ = ["INFO", "eviction", "info_fields", "is_unchecked", "warn_of_eviction"]

INFO: Final = ("INFO", "memory")

_CHECKED: Final[set[Target]] = set()


def info_fields(reply: str) -> dict[str, str]:
    """Return the fields in a reply of INFO."""
    return dict(line.split(":", 1) for line in reply.splitlines() if ":" in line and not line.startswith("#"))


def eviction(fields: Mapping[str, str]) -> str:
    """Return a warning if the fields of INFO show that the server evicts keys, else an empty string."""
    policy = fields.get("maxmemory_policy", "noeviction")
    if policy == "noeviction" or fields.get("maxmemory") == "0":
        return ""
    return (
        f"Redis evicts keys when it is full (maxmemory-policy {policy}), and can then grant a held lock again: "
        "set maxmemory-policy to noeviction"
    )


def is_unchecked(server: Target) -> bool:
    """Return whether this is the process's first call for `server`, and record the call."""
    is_new = server not in _CHECKED
    _CHECKED.add(server)
    return is_new


def warn_of_eviction(reply: str) -> None:
    """Log a warning if the reply to `INFO` is that of a server that evicts keys."""
    if text := eviction(info_fields(reply)):
        logging.getLogger("konductor_core").warning(text)
