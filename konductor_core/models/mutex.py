"""Mutex: its spec and its status."""

from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal, get_args

from konductor_core.models.base import Column, Model, choice, flag, items, moment, nested_spec, text
from konductor_core.models.permits import LimitedLockSpec, PermitStatus
from konductor_core.models.storing import restored, stored
from konductor_core.values.identity import Kind

__all__ = ["Competitor", "MutexPhase", "MutexSpec", "MutexStatus", "OnConflict", "exact_ms"]

MutexPhase = Literal["Unlocked", "Locked", "Paused"]
OnConflict = Literal["Queue", "Skip", "KeepNewest", "Replace"]


@dataclass(frozen=True, slots=True)
class MutexSpec(LimitedLockSpec):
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

    @property
    def _needs_its_past(self) -> bool:
        return self.on_conflict in {"KeepNewest", "Replace"}  # old work would follow newer work


@dataclass(frozen=True, slots=True, kw_only=True)
class Competitor(Model):
    """A hold, Job, task or pod that has asked for a mutex with `onConflict`."""

    name: str = field(metadata=text("The holder of a hold, the uid of a Job or pod, or a task's name.") | restored())
    time_ms: int | None = field(default=None, metadata=moment("How new it is.") | restored())
    hold: str = field(default="", metadata=text("The hold that it has joined.", sparse=True) | restored())
    winner: str = field(default="", metadata=text("The holder that has ended its request.", sparse=True) | restored())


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
    newest_uid: str = field(default="", metadata=text("The uid of its Job or pod, or its hold or task.", sparse=True))
    holder_outdated: bool = field(
        default=False, metadata=flag("True if the holder is older than that, and not asked to stop.", sparse=True)
    )
    competitors: tuple[Competitor, ...] = field(
        default=(), metadata=items("With onConflict, the last 50 competitors.", Competitor, sparse=True)
    )

    def would_supersede(self, time_ms: int, hold: str = "") -> bool:
        """Return whether a new Job with this time would lose to a newer request.

        For a Job that is part of a hold, `hold` is the holder name, and the hold competes in the Job's place. Tools
        predict with this what `lua/lib/conflicts.lua` decides.
        """
        if self.spec.on_conflict not in {"KeepNewest", "Replace"}:
            return False
        is_holding = any(lease.holder == hold and not lease.superseded_by for lease in self.holders)
        if hold and (hold == self.newest or is_holding):
            return False
        # A hold that has competed before keeps the time that it had then.
        time_ms = next((known.time_ms for known in self.competitors if known.name == hold and known.time_ms), time_ms)
        return time_ms > 0 and _latest_possible_ms(time_ms) < (self.newest_ms or 0)

    @property
    def phase(self) -> MutexPhase:
        """Paused in a pause, Locked while it has a holder, else Unlocked."""
        if self.pauses:
            return "Paused"
        return "Locked" if self.holders_total else "Unlocked"

    def _summary(self) -> dict[str, Any]:
        owner = {"holder": self.first.holder, "token": self.first.token} if self.first else {}
        return {"phase": self.phase, **owner, "waiting": self.waiting}


def _latest_possible_ms(time_ms: int) -> int:
    """Return the latest moment that the time of a request may stand for.

    Kubernetes has only seconds, and Redis stores no precision with a time. So a whole second stands for all of it.
    """
    return time_ms if time_ms % 1000 else time_ms + 999


def exact_ms(time_ms: int) -> int:
    """Return the time of a request for a mutex, moved by 1 ms if it would otherwise be taken for a whole second."""
    return time_ms if time_ms % 1000 else time_ms + 1
