"""Mutex: its spec and its status."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal, get_args

from konductor_core.models.base import Column, choice, moment, nested_spec, text
from konductor_core.models.permits import LockSpec, PermitStatus
from konductor_core.models.storing import stored
from konductor_core.values.identity import Kind

__all__ = ["MutexPhase", "MutexSpec", "MutexStatus", "OnConflict"]

MutexPhase = Literal["Unlocked", "Locked", "Paused"]
OnConflict = Literal["Queue", "Skip", "KeepNewest", "Replace"]


@dataclass(frozen=True, slots=True)
class MutexSpec(LockSpec):
    """The spec of a mutex, which has one holder at a time."""

    kind: ClassVar[Kind] = Kind.MUTEX
    about: ClassVar[str] = "A lock that one pod holds at a time, granted in arrival order."

    on_conflict: OnConflict = field(
        default="Queue",
        kw_only=True,
        metadata=choice(
            "What a request does that finds the mutex held. With Queue, the default, it waits. With Skip it ends at "
            "once. With KeepNewest it waits, and ends all older waiters. With Replace it also asks the holder to stop.",
            *get_args(OnConflict),
            sparse=True,
        )
        | stored("conflict"),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class MutexStatus(PermitStatus):
    """A snapshot of one mutex."""

    kind: ClassVar[Kind] = Kind.MUTEX
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Holder", ".status.holder"),
        Column("Waiting", ".status.waiting", "integer"),
        Column("Phase", ".status.phase"),
    )

    spec: MutexSpec = field(metadata=nested_spec())
    newest: str = field(default="", metadata=text("With onConflict, the holder of the newest request.", sparse=True))
    newest_ms: int | None = field(
        default=None,
        metadata=moment("The time of its Job, else that of the request.", name="newestAt") | stored("newestat"),
    )
    newest_uid: str = field(default="", metadata=text("The uid of its Job or pod.", sparse=True))

    @property
    def phase(self) -> MutexPhase:
        """Paused in a pause, Locked while it has a holder, else Unlocked."""
        return "Paused" if self.pauses else "Locked" if self.holders_total else "Unlocked"

    def _summary(self) -> dict[str, Any]:
        owner = {"holder": self.first.holder, "token": self.first.token} if self.first else {}
        return {"phase": self.phase, **owner, "waiting": self.waiting}
