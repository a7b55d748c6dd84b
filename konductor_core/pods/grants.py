"""Names the files and annotations in which a pod finds its *grants*: the token and the slots of each of its leases.

A *lease* is a granted lock or permit. Its *token* is a number that is higher than the previous holder's. *Slots* are
permits with names. A *key* picks one of a lock's independent copies, such as `orders` in `mutex/table/orders`.

The app reads files such as `grants/mutex-db/token` in a volume. A pod without a sidecar has nobody to write those
files. For such a pod the controller writes annotations, which a downward API volume shows as the same files.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.values.identity import GROUP, ObjectRef
from konductor_core.values.names import join_key

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = [
    "GRANT_PREFIX",
    "RELEASED",
    "BoundLease",
    "EarlyRelease",
    "file_name",
    "grant_annotation",
    "grant_annotations",
    "grant_folder",
    "read_grants",
    "read_release",
    "release_annotations",
]

GRANT_PREFIX: Final = f"grant.{GROUP}/"
"""The prefix of those annotations."""
RELEASED: Final = f"{GRANT_PREFIX}released"
"""Annotation by the controller: the pod with `early-release: ready` has been ready, so its grants no longer count."""
_NUMBER_LIMIT: Final = 2**52
"""Valid tokens and times are smaller. Lua, whose numbers are floats, could not count on from a much larger token."""

NAME_BYTES: Final = 240
"""The longest name of a file. File systems take 255 bytes, and an unfinished file has a suffix."""


class BoundLease(NamedTuple):
    """A lease of a pod without a sidecar, as Redis has granted it. It has no TTL, and the controller releases it."""

    token: int
    since_ms: int
    """The time of the grant."""
    slots: tuple[str, ...]


class EarlyRelease(NamedTuple):
    """The release of an annotation's lock by a container of the pod, as with `koncli mutex unlock`."""

    token: int
    """The pod has released its leases of that lock up to this token."""
    restarts: int
    """The `restartCount` of the pod's acquire container then. After a further start, the pod has the lock again."""


def file_name(target: str) -> str:
    """Return a key, or an object with its key, as the name of one file: with `%2F` for `/`.

    A hash replaces the end of a name that is too long.
    """
    name = target.replace("/", "%2F")
    if not name.strip("."):  # `.` and `..` would name a folder
        return name.replace(".", "%2E")
    if len(name.encode()) <= NAME_BYTES:
        return name
    from hashlib import sha256

    # The hyphen and the hash take 17 bytes. The cut may split a character, whose rest is dropped.
    kept = name.encode()[: NAME_BYTES - 17].decode(errors="ignore")
    return f"{kept}-{sha256(name.encode()).hexdigest()[:16]}"


def grant_folder(ref: ObjectRef) -> str:
    """Return the folder with the files of a grant, relative to the volume."""
    folder = f"grants/{ref.kind.lower()}-{ref.name}"
    if not ref.key:
        return folder
    escaped_key = join_key("", ref.key).removeprefix("/")
    return f"{folder}/{file_name(escaped_key)}"


def grant_annotation(field: str, index: int) -> str:
    """Return the annotation for a field such as `token` of a pod's acquire: `token`, then `token-2`."""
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
    """Return the leases of a pod with `count` acquires, or none at all if a user has removed or garbled a part."""
    leases = []
    for index in range(count):
        try:
            token = int(annotations[grant_annotation("token", index)])
            since_ms = int(annotations[grant_annotation("since", index)])
        except KeyError, ValueError:
            return ()
        if not (0 < token < _NUMBER_LIMIT and 0 < since_ms < _NUMBER_LIMIT):
            return ()
        slots = annotations.get(grant_annotation("slot", index), "").split()
        leases.append(BoundLease(token, since_ms, tuple(slots)))
    return tuple(leases)


def release_annotations(release: EarlyRelease, index: int) -> dict[str, str]:
    """Return the annotations that record the release of a pod's acquire."""
    return {
        grant_annotation("released-token", index): str(release.token),
        grant_annotation("released-restarts", index): str(release.restarts),
    }


def read_release(annotations: Mapping[str, str], index: int) -> EarlyRelease | None:
    """Return the recorded release of a pod's acquire, or None if there is none or a user has garbled it."""
    try:
        token = int(annotations[grant_annotation("released-token", index)])
        restarts = int(annotations[grant_annotation("released-restarts", index)])
    except KeyError, ValueError:
        return None
    return EarlyRelease(token, restarts)
