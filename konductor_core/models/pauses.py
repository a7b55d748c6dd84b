"""The models of a pause, during which an object grants no permits, and of the pause of one slot."""

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, Self

from konductor_core.errors import one_line
from konductor_core.models.base import Model, moment, text
from konductor_core.values.durations import about

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["Pause", "SlotPause", "describe_slots"]

SLOTS_NAMED: Final = 3
"""The most paused slots that a message names."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Pause(Model):
    """While it lasts, nothing is granted. With an `until_ms` of None it lasts until a resume."""

    key: str = field(default="", metadata=text("The paused key; absent if the whole object is paused.", sparse=True))
    reason: str = field(default="", metadata=text("The reason that was given.", sparse=True))
    by: str = field(default="", metadata=text("The pod or user that paused it.", sparse=True))
    since_ms: int = field(metadata=moment("The start time."))
    until_ms: int | None = field(default=None, metadata=moment("The end time; absent if it lasts until a resume."))

    @classmethod
    def parse(cls, stored: str, key: str = "") -> Self:
        """Return the pause that Redis stores as this text: see `lua/lib/pauses.lua`."""
        head, _, reason = stored.partition("\n")
        until, since, by = head.split(" ", 2)
        until_ms = None if until == "+inf" else int(until)
        return cls(key=key, reason=reason, by=by, since_ms=int(since), until_ms=until_ms)

    @classmethod
    def in_force(cls, own: str, parents: str, key: str) -> tuple[Pause, ...]:
        """Return the stored pauses of an object and of its parent, the one that ends last first."""
        pauses = [cls.parse(stored, of) for stored, of in ((own, key), (parents, "")) if stored]
        return tuple(sorted(pauses, key=lambda pause: -(pause.until_ms or float("inf"))))

    @property
    def stored(self) -> str:
        """The text that `parse` reads."""
        return f"{self.until_ms or '+inf'} {self.since_ms} {self.by}\n{self.reason}"

    def describe(self, now_ms: int) -> str:
        """Return `paused for another 12s (HTTP 429)`, or `paused until it is resumed`."""
        end = f"for another {about(max(0, self.until_ms - now_ms))}" if self.until_ms else "until it is resumed"
        return f"paused {end}" + (f" ({one_line(self.reason)})" if self.reason else "")


@dataclass(frozen=True, slots=True, kw_only=True)
class SlotPause(Pause):
    """The pause of one slot of a semaphore. The other slots are granted as usual."""

    slot: str = field(default="", metadata=text("The paused slot."))

    @classmethod
    def parse_lines(cls, stored: str) -> tuple[SlotPause, ...]:
        """Return the pauses that Redis stores as this text: see `lua/lib/slot_pauses.lua`."""
        pauses = []
        for line in filter(None, stored.split("\n")):
            slot, _, pause = line.partition(" ")
            pauses.append(replace(cls.parse(pause.replace("\t", "\n")), slot=slot))
        return tuple(pauses)

    @property
    def line(self) -> str:
        """Its line of the text that `parse_lines` reads."""
        return f"{self.slot} {self.stored}".replace("\n", "\t")


def describe_slots(pauses: Sequence[SlotPause], now_ms: int) -> str:
    """Return `slot b is paused until it is resumed (disk full)` for the first few of some pauses."""
    clauses = [f"slot {pause.slot} is {pause.describe(now_ms)}" for pause in pauses[:SLOTS_NAMED]]
    if len(pauses) > SLOTS_NAMED:
        clauses.append(f"{len(pauses)} slots are paused in all")
    return ", ".join(clauses)
