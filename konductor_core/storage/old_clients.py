"""Recognizes calls from clients that are older than the previous release, for the controller and `koncli doctor`.

Each release calls its own library of Redis Functions, and each library has a function that returns the time of its last
call. But a library that has had no call since the server loaded it returns the time at which it was first asked. To
tell the two apart, call `CHECK_BEGINS` before an old library is asked, and `CHECK_ANSWERED` if it has answered. Both
take the library's name. The latter returns when the first check of that library began and ended, so a time between the
two is no call.

Does no I/O.
"""

from typing import Final, NamedTuple

from konductor_core.storage.library import NAME
from konductor_core.values.durations import DAY, date_time

__all__ = ["CHECK_ANSWERED", "CHECK_BEGINS", "REMEDY", "UNSUPPORTED", "OldCall", "old_call"]

UNSUPPORTED: Final = {
    "konductor_8c07d758a5": "0.1.0",
    "konductor_09d9be8469": "0.1.0",
    "konductor_9ac92fc67a": "0.2.0",
    "konductor_77a99d6a79": "0.3.0",
    "konductor_375a7f78ae": "0.4.0",
    "konductor_8fe47f2aeb": "0.5.0",
    "konductor_44542f3439": "0.6.0",
    "konductor_efacd39587": "0.7.0",
    "konductor_9f2a01e5f8": "0.8.0",
    "konductor_73a100e417": "0.9.0",
}
"""The release of each library that is older than the previous release, by the library's name."""

CHECK_BEGINS: Final = f"{NAME}_check_begins"
CHECK_ANSWERED: Final = f"{NAME}_check_answered"

RECENT_MS: Final = DAY
"""For how long a call is reported. That includes the last run of a nightly Job."""
REMEDY: Final = (
    "upgrade koncli and the Python library, and recreate old pods, in all namespaces that use this Redis; "
    "docs/upgrades.md#find-old-clients-and-pods shows how to find them"
)


class OldCall(NamedTuple):
    """The last call of an unsupported release's library on one server."""

    release: str
    at_ms: int

    def __str__(self) -> str:
        return f"a client of the unsupported release {self.release} last called Redis at {date_time(self.at_ms)} UTC"


def old_call(library: str, last_used_ms: int, first_check_ms: list[int], now_ms: int) -> OldCall | None:
    """Return the call for which an unsupported library has returned `last_used_ms`, or None if that is no recent call.

    `first_check_ms` is the same server's reply to `CHECK_ANSWERED`.
    """
    began_ms, ended_ms = first_check_ms
    if last_used_ms <= now_ms - RECENT_MS or began_ms <= last_used_ms <= ended_ms:
        return None
    return OldCall(UNSUPPORTED[library], last_used_ms)
