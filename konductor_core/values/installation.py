"""The marker by which Redis belongs to one *installation*, which is Konductor in one cluster.

A controller deletes the leases of pods that its cluster lacks. With a Redis that another cluster uses, it would delete
living leases. So only the installation in the marker may destroy anything there. A *takeover* moves Redis to another
installation.
"""

from typing import Final, NamedTuple

__all__ = ["FOREIGN_REDIS", "GUIDE", "ID_NAMESPACE", "INHERITED", "INHERITED_OWNER", "UNMARKED", "InstallationMarker"]

ID_NAMESPACE: Final = "kube-system"
"""The uid of this namespace is the ID of an installation. It cannot be deleted, so the ID outlasts a reinstall."""

INHERITED: Final = "inherited"
"""Stands for the uid of a namespace or custom resource of the former cluster, until one of this cluster adopts it."""
INHERITED_OWNER: Final = f"cr/{INHERITED}"
"""The owner of an object of the former cluster. `lua/lib/ownership.lua` has the same value."""

FOREIGN_REDIS: Final = "ForeignRedis"
"""The reason of the Event of a controller that may not use its Redis."""
GUIDE: Final = "docs/clusters.md has the steps"
_REMEDY: Final = "give each cluster its own Redis, or take this one over, which stops the other's controller"
UNMARKED: Final = f"this Redis has the data of another cluster, written by an earlier release: {_REMEDY}"
"""The refusal of a Redis that has another cluster's data, but no marker."""

_TAKING_OVER: Final = "taking-over"


class InstallationMarker(NamedTuple):
    """The installation that Redis belongs to."""

    installation: str
    is_taking_over: bool = False
    """True until that installation has finished its takeover. No controller may use Redis meanwhile."""

    def __str__(self) -> str:
        return f"{self.installation} {_TAKING_OVER}" if self.is_taking_over else self.installation

    @classmethod
    def parse(cls, text: str) -> InstallationMarker:
        """Return the marker that Redis stores as this text."""
        installation, _, state = text.partition(" ")
        return cls(installation, state == _TAKING_OVER)

    def refusal(self, own: str) -> str:
        """Return why the installation `own` may not use this Redis and what to do, or "" if it may."""
        if self.is_taking_over:
            remedy = "if konductor-controller take-over no longer runs there, repeat it"
            return f"installation {self.installation} has not finished its takeover of this Redis: {remedy}"
        if self.installation != own:
            return f"this Redis belongs to installation {self.installation}, and this cluster is {own}: {_REMEDY}"
        return ""
