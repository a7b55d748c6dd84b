"""The protocol of every operation, as generators that yield steps; `protocol/steps.py` explains them.

Modules are imported when they are first used, as in `flows.barriers.arrive`: a program needs few of them.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

from konductor_core.deprecated import MOVED, PACKAGE

if TYPE_CHECKING:
    from types import ModuleType

    from konductor_core.flows.acquisition import leases, pauses, permits
    from konductor_core.flows.opening import barriers, failing, gates, latches, onces, waitgroups
    from konductor_core.flows.protocol import objects
    from konductor_core.flows.reading import scenes, snapshots

__all__ = [
    "barriers",
    "failing",
    "gates",
    "latches",
    "leases",
    "objects",
    "onces",
    "pauses",
    "permits",
    "scenes",
    "snapshots",
    "waitgroups",
]

if not TYPE_CHECKING:  # a type checker would take any name for one of these

    def __getattr__(name: str) -> ModuleType:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        globals()[name] = import_module(PACKAGE + MOVED[f"flows.{name}"])
        return globals()[name]
