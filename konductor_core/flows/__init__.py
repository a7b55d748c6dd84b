"""The protocol of every operation, as generators that yield steps; `steps` explains how they are driven.

Modules are imported when they are first used, as in `flows.barriers.arrive`: a program needs few of them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from types import ModuleType

    from konductor_core.flows import (
        barriers,
        failing,
        gates,
        latches,
        leases,
        objects,
        onces,
        pauses,
        permits,
        scenes,
        snapshots,
        waitgroups,
    )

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
        from importlib import import_module

        return import_module(f"{__name__}.{name}")
