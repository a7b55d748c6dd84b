"""The protocol of every operation with Redis, as generators that yield steps. `protocol/steps.py` explains them.

`acquisition/` has the flows of locks and semaphores, which grant permits. `opening/` has those of barriers, wait
groups, gates and Onces, which open for all their waiters at once. `reading/` reads statuses, and `maintenance/` has the
upkeep that mostly the controller, the sidecar and local runs do.

Modules are imported when they are first used, as in `flows.barriers.arrive`, because a program needs few of them.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from types import ModuleType

    from konductor_core.flows.acquisition import leases, pauses, permits
    from konductor_core.flows.opening import barriers, failing, gates, latches, onces, waitgroups
    from konductor_core.flows.protocol import objects
    from konductor_core.flows.reading import namespace_snapshots, snapshots

__all__ = [
    "barriers",
    "failing",
    "gates",
    "latches",
    "leases",
    "namespace_snapshots",
    "objects",
    "onces",
    "pauses",
    "permits",
    "snapshots",
    "waitgroups",
]

_FOLDERS: Final = {
    **dict.fromkeys(("leases", "pauses", "permits"), "acquisition"),
    **dict.fromkeys(("barriers", "failing", "gates", "latches", "onces", "waitgroups"), "opening"),
    "objects": "protocol",
    **dict.fromkeys(("namespace_snapshots", "snapshots"), "reading"),
}
"""Module → its folder."""

if not TYPE_CHECKING:  # a type checker would take any name for one of these

    def __getattr__(name: str) -> ModuleType:
        if name not in _FOLDERS:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        globals()[name] = import_module(f"{__name__}.{_FOLDERS[name]}.{name}")
        return globals()[name]
