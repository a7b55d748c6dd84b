"""Shared namespaces. A *host* invites *guests*, whose pods hold its objects as `@<namespace>/<name>`."""

from __future__ import annotations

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
"""The name of a namespace's Redis user is this, followed by the namespace."""

ONE_NAMESPACE: Final = "a request is granted atomically, which Redis can do only within one namespace"
"""The reason why a request cannot name objects of two namespaces."""


class ForeignObjectError(InvalidInput):
    """A request names an object together with its namespace."""


def namespace_of_user(user: str) -> str:
    """Return the namespace that a Redis user is named after, or nothing. After a collision, `.db0` follows its name."""
    return user.removeprefix(USER_PREFIX).partition(".")[0] if user.startswith(USER_PREFIX) else ""


def holder_in(namespace: str, home: str, holder: str) -> str:
    """Return the name that a holder has in `namespace`, if its pod is in `home`. A name that has that form stays."""
    if not home or home == namespace:
        return holder
    prefix = f"@{home}/"
    return holder if holder.startswith(prefix) else prefix + holder


def split_guest(holder: str) -> tuple[str, str]:
    """Return namespace and name of `@team-a/load`; an empty namespace for any other holder."""
    found = GUEST.match(holder)
    return (found[1], holder[found.end() :]) if found else ("", holder)


def guest_of(holder: str, namespace: str) -> str:
    """Return the namespace of a holder of an object in `namespace`; nothing if it is the same."""
    guest = split_guest(holder)[0]
    return "" if guest == namespace else guest


def listed(text: str | None) -> frozenset[str]:
    """Return the namespaces in a list such as that of `SHARED_WITH`. Commas or spaces separate them."""
    return frozenset(filter(_is_namespace, _entries(text)))


def unlisted(text: str | None) -> list[str]:
    """Return the entries of such a list that are no names of namespaces."""
    return [each for each in _entries(text) if not _is_namespace(each)]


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
