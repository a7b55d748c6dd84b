"""Remembers the mirrors whose objects were deleted, so that no restore brings such an object back.

A *mirror* is the custom resource that the controller creates for an object made with koncli or the library. When the
object is deleted, the controller deletes the mirror. But the cache keeps the mirror until the watch reports that, and a
late event of an earlier change can put it back. If Redis lost its data in that time, the object would be restored from
the mirror's status.
"""

import asyncio
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from konductor_core.controller.watches.cluster_cache import Resource

__all__ = ["ObsoleteMirrors"]

MEMORY_S: Final = 600.0
"""Seconds for which a mirror is remembered at least. No watch lags that long, and a failed deletion is tried sooner."""


class ObsoleteMirrors:
    """The set of mirrors that this replica has deleted, or is about to delete."""

    def __init__(self) -> None:
        self._added_at: dict[str, float] = {}
        """When each mirror was last added, by its UID, the oldest first."""

    def __contains__(self, resource: Resource) -> bool:
        """Return whether a resource is such a mirror. One that a user has applied since is no longer a mirror."""
        return resource.is_mirror and resource.uid in self._added_at

    def add(self, mirror: Resource) -> None:
        """Remember that a mirror's object was deleted, and forget the mirrors that were added long ago."""
        now = asyncio.get_running_loop().time()
        self.discard(mirror)  # else it would keep its place among the older ones
        self._added_at[mirror.uid] = now
        while True:
            oldest_uid = next(iter(self._added_at))
            if now - self._added_at[oldest_uid] < MEMORY_S:
                return
            del self._added_at[oldest_uid]

    def discard(self, mirror: Resource) -> None:
        """Forget a mirror, because it has an object again."""
        self._added_at.pop(mirror.uid, None)
