"""Once: its spec and its status."""

from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal

from konductor_core.models.base import Column, count, items, moment, nested_spec, text
from konductor_core.models.objects import Listener
from konductor_core.models.permits import LockSpec, PermitStatus
from konductor_core.models.storing import restored, stored
from konductor_core.values.identity import Kind

__all__ = ["OncePhase", "OnceSpec", "OnceStatus"]

OncePhase = Literal["Pending", "Running", "Done"]


@dataclass(frozen=True, slots=True)
class OnceSpec(LockSpec):
    """The spec of a once: the default TTL of the lease to run it."""

    kind: ClassVar[Kind] = Kind.ONCE
    about: ClassVar[str] = "A task that is done once: one pod runs it, and all others wait until it is done."

    @property
    def _needs_its_past(self) -> bool:
        return True  # the task would run again


@dataclass(frozen=True, slots=True, kw_only=True)
class OnceStatus(PermitStatus):
    """A snapshot of one once; `executor` is its present runner, or the one that completed it."""

    kind: ClassVar[Kind] = Kind.ONCE
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Executor", ".status.executor"),
        Column("Phase", ".status.phase"),
    )

    spec: OnceSpec = field(metadata=nested_spec())
    completed_by: str | None = field(
        default=None, metadata=text("The runner that completed it.", sparse=True) | restored("executor")
    )
    done_ms: int | None = field(
        default=None, metadata=moment("The time of the completion.", name="doneAt") | restored()
    )
    result: str | None = field(
        default=None, metadata=text("The result that the runner reported.", sparse=True) | restored()
    )
    failures: int = field(default=0, metadata=count("The number of failed runs."))
    failed_ms: int | None = field(default=None, metadata=moment("The time of the last failure.", name="failedAt"))
    failed_by: str | None = field(
        default=None, metadata=text("The runner that failed last.", sparse=True) | stored("failer")
    )
    reason: str | None = field(default=None, metadata=text("The reason of the failure.", sparse=True))
    listening: int = field(default=0, metadata=count("The number of waiters that would not run it themselves."))
    listeners: tuple[Listener, ...] = field(default=(), metadata=items("Waiters that do not run it.", Listener))

    @property
    def phase(self) -> OncePhase:
        """Done once completed, Running while a runner has the lease, else Pending."""
        if self.done_ms is not None:
            return "Done"
        return "Running" if self.first and not self.first.pending else "Pending"

    @property
    def executor(self) -> str:
        """The present runner, or the one that completed it; empty without one."""
        return self.completed_by or (self.first.holder if self.first else "")

    def _summary(self) -> dict[str, Any]:
        executor = {"executor": self.executor} if self.executor else {}
        return {"phase": self.phase, **executor, "waiting": self.waiting}
