"""RWMutex: its spec and its status."""

from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal

from konductor_core.models.base import Column, nested_spec
from konductor_core.models.permits import LimitedLockSpec, PermitStatus
from konductor_core.values.amounts import MODE_PERMITS
from konductor_core.values.identity import Kind

__all__ = ["RWMutexPhase", "RWMutexSpec", "RWMutexStatus"]

RWMutexPhase = Literal["Unlocked", "ReadLocked", "WriteLocked", "Paused"]


@dataclass(frozen=True, slots=True)
class RWMutexSpec(LimitedLockSpec):
    """The spec of an RWMutex. Each reader holds one permit, a writer all of them."""

    kind: ClassVar[Kind] = Kind.RWMUTEX
    about: ClassVar[str] = "A lock that many readers or one writer hold at a time, granted in arrival order."
    permits: ClassVar[int] = MODE_PERMITS["write"]


@dataclass(frozen=True, slots=True, kw_only=True)
class RWMutexStatus(PermitStatus):
    """A snapshot of one RWMutex."""

    kind: ClassVar[Kind] = Kind.RWMUTEX
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Writer", ".status.writer"),
        Column("Readers", ".status.readers", "integer"),
        Column("Waiting", ".status.waiting", "integer"),
        Column("Phase", ".status.phase"),
    )

    spec: RWMutexSpec = field(metadata=nested_spec())

    @property
    def writer(self) -> str | None:
        """The writer, or None."""
        return self.first.holder if self.first and self.first.mode == "write" else None

    @property
    def readers(self) -> int:
        """The number of readers."""
        return 0 if self.writer is not None else self.holders_total

    @property
    def phase(self) -> RWMutexPhase:
        """Paused in a pause, WriteLocked with a writer, ReadLocked with readers."""
        if self.pauses:
            return "Paused"
        if self.writer is not None:
            return "WriteLocked"
        return "ReadLocked" if self.holders_total else "Unlocked"

    def _summary(self) -> dict[str, Any]:
        writer = {} if self.writer is None else {"writer": self.writer}
        return {"phase": self.phase, **writer, "readers": self.readers, "waiting": self.waiting}
