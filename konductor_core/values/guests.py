"""Names for shared namespaces.

A *host* is a namespace that shares its locks, and its *guests* are the namespaces that it invites. In the host, a
holder from a guest is called `@<namespace>/<name>`, so that it differs from the host's own holder of that name.
"""

import re
from typing import Final

from konductor_core.errors import InvalidInput, NotShared
from konductor_core.values.identity import GROUP
from konductor_core.values.names import GUEST, LABEL_MAX, LABEL_PATTERN

__all__ = [
    "ONE_NAMESPACE",
    "SHARED_WITH",
    "USER_PREFIX",
    "ForeignObjectError",
    "guest_of",
    "holder_in",
    "listed",
    "namespace_of_user",
    "not_shared",
    "split_guest",
    "unlisted",
]

SHARED_WITH: Final = f"{GROUP}/shared-with"
"""Annotation of a namespace: the other namespaces whose pods may use its objects."""

USER_PREFIX: Final = "konductor-"
"""The name of a namespace's Redis user is this prefix, followed by the namespace."""

ONE_NAMESPACE: Final = "a request is granted atomically, which Redis can do only within one namespace"
"""The reason why a request cannot name objects of two namespaces."""


class ForeignObjectError(InvalidInput):
    """A request names an object together with its namespace."""


def namespace_of_user(user: str) -> str:
    """Return the namespace that a Redis user is named after, or "".

    If another user already had the plain name, a suffix such as `.db0` follows the namespace.
    """
    if not user.startswith(USER_PREFIX):
        return ""
    namespace, _, _ = user.removeprefix(USER_PREFIX).partition(".")
    return namespace


def holder_in(namespace: str, home: str, holder: str) -> str:
    """Return the name that a holder from the namespace `home` has in `namespace`. The prefix is never added twice."""
    if not home or home == namespace:
        return holder
    prefix = f"@{home}/"
    return holder if holder.startswith(prefix) else prefix + holder


def split_guest(holder: str) -> tuple[str, str]:
    """Return the namespace and the name of `@team-a/load`. For a holder without that prefix, the namespace is empty."""
    prefix = GUEST.match(holder)
    return (prefix[1], holder[prefix.end() :]) if prefix else ("", holder)


def guest_of(holder: str, namespace: str) -> str:
    """Return the namespace of a holder of an object in `namespace`, or "" if the holder is from that same namespace."""
    guest, _ = split_guest(holder)
    return "" if guest == namespace else guest


def listed(text: str | None) -> frozenset[str]:
    """Return the namespaces in a list such as `SHARED_WITH`. Commas or spaces separate them."""
    return frozenset(filter(_is_namespace, _entries(text)))


def unlisted(text: str | None) -> list[str]:
    """Return the entries that `listed` leaves out, because they are no names of namespaces."""
    return [entry for entry in _entries(text) if not _is_namespace(entry)]


def _entries(text: str | None) -> list[str]:
    return (text or "").replace(",", " ").split()


def _is_namespace(entry: str) -> bool:
    return len(entry) <= LABEL_MAX and re.fullmatch(LABEL_PATTERN, entry) is not None


def not_shared(host: str, guest: str, annotation: str | None = None) -> NotShared:
    """Return the error for a guest that is not invited. With the host's `annotation`, the remedy is a command."""
    remedy = f"have an administrator add {guest} to the annotation {SHARED_WITH} of {host}"
    if annotation is not None:
        guests = ",".join(sorted({*listed(annotation), guest}))
        remedy = f"have an administrator run: kubectl annotate namespace {host} --overwrite {SHARED_WITH}={guests}"
    return NotShared(f"namespace {host} is not shared with {guest}", hint=remedy)
