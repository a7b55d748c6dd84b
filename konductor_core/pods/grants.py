"""Where a pod finds its grants: in files, which without a sidecar show annotations that the controller has written."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.values.identity import GROUP, ObjectRef
from konductor_core.values.names import join_key

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = [
    "GRANT_PREFIX",
    "RELEASED",
    "BoundLease",
    "file_name",
    "grant_annotation",
    "grant_annotations",
    "grant_folder",
    "read_grants",
]

GRANT_PREFIX: Final = f"grant.{GROUP}/"
"""Earlier releases ignore annotations with this prefix."""
RELEASED: Final = f"{GRANT_PREFIX}released"
"""Annotation by the controller: the pod has been ready, so that its grants no longer count."""
_LARGEST: Final = 2**52
"""Tokens and times are smaller. Lua could not count on from a number that is much larger."""

NAME_BYTES: Final = 240
"""Longest name of a file. File systems take 255 bytes, and an unfinished file has a suffix."""


class BoundLease(NamedTuple):
    """What Redis has decided about a lease that is bound to its pod."""

    token: int
    since_ms: int
    slots: tuple[str, ...]


def file_name(target: str) -> str:
    """Return a key, or an object with its key, as the name of one file: with `%2F` for `/`.

    A hash replaces the end of a long one.
    """
    name = target.replace("/", "%2F")
    if not name.strip("."):
        return name.replace(".", "%2E")
    if len(name.encode()) <= NAME_BYTES:
        return name
    from hashlib import sha256

    kept = name.encode()[: NAME_BYTES - 17].decode(errors="ignore")
    return f"{kept}-{sha256(name.encode()).hexdigest()[:16]}"


def grant_folder(ref: ObjectRef) -> str:
    """Return the folder with the files of a grant, relative to the volume."""
    folder = f"grants/{ref.kind.lower()}-{ref.name}"
    return f"{folder}/{file_name(join_key('', ref.key)[1:])}" if ref.key else folder


def grant_annotation(field: str, index: int) -> str:
    """Return the name for the `token`, `since` or `slot` of one of a pod's acquires: `token`, then `token-2`."""
    return f"{GRANT_PREFIX}{field}-{index + 1}" if index else f"{GRANT_PREFIX}{field}"


def grant_annotations(leases: Sequence[BoundLease]) -> dict[str, str]:
    """Return the annotations for a pod's leases, which are in the order of its acquires."""
    annotations = {}
    for index, lease in enumerate(leases):
        annotations[grant_annotation("token", index)] = str(lease.token)
        annotations[grant_annotation("since", index)] = str(lease.since_ms)
        annotations[grant_annotation("slot", index)] = "\n".join(lease.slots)
    return annotations


def read_grants(annotations: Mapping[str, str], count: int) -> tuple[BoundLease, ...]:
    """Return the leases of a pod with `count` acquires. Return none if a user has removed or garbled a part."""
    leases = []
    for index in range(count):
        try:
            token, since_ms = (int(annotations[grant_annotation(field, index)]) for field in ("token", "since"))
        except (KeyError, ValueError):
            return ()
        if not (0 < token < _LARGEST and 0 < since_ms < _LARGEST):
            return ()
        leases.append(BoundLease(token, since_ms, tuple(annotations.get(grant_annotation("slot", index), "").split())))
    return tuple(leases)
