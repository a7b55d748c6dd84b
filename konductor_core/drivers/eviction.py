"""Recognize a server that evicts keys: it can forget a lease, and grant its permits again."""

import logging
from typing import TYPE_CHECKING, Final

from konductor_core.flows.protocol.steps import Eviction

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.drivers.options import Target

__all__ = ["eviction", "eviction_in", "info_fields", "warn_of_eviction"]

_WARNED_OF: Final[set[Target]] = set()


def info_fields(reply: str) -> dict[str, str]:
    """Return the fields in a reply of INFO."""
    return dict(line.split(":", 1) for line in reply.splitlines() if ":" in line and not line.startswith("#"))


def eviction_in(fields: Mapping[str, str]) -> Eviction | None:
    """Return the policy and the count of evicted keys in the fields of INFO, or None if the policy evicts nothing."""
    policy = fields.get("maxmemory_policy", "noeviction")
    return None if policy == "noeviction" else Eviction(policy, int(fields.get("evicted_keys", 0)))


def eviction(fields: Mapping[str, str]) -> str:
    """Return a warning if the fields of INFO show that the server evicts keys, else an empty string."""
    evictions = eviction_in(fields)
    if evictions is None or fields.get("maxmemory") == "0":
        return ""
    return (
        f"Redis evicts keys when it is full (maxmemory-policy {evictions.policy}), and can then forget a held lock. "
        "After the first eviction no lock is granted: set maxmemory-policy to noeviction"
    )


def warn_of_eviction(server: Target, fields: Mapping[str, str]) -> None:
    """Log a warning if the fields of INFO are those of a server that evicts keys, once in each process."""
    text = eviction(fields)
    if text and server not in _WARNED_OF:
        _WARNED_OF.add(server)
        logging.getLogger("konductor_core").warning(text)
