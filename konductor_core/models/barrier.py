"""Barrier: its spec, its arrivals, its status."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar, Literal

from konductor_core.errors import InvalidInput
from konductor_core.models.attempts import Repeat, attempt_field, pod_uid_field, pool_field, repeat_list, work_field
from konductor_core.models.base import (
    Column,
    Model,
    Rule,
    Spec,
    choice,
    count,
    duration,
    flag,
    internal,
    items,
    mapping,
    moment,
    nested_spec,
    text,
)
from konductor_core.models.failures import Failure, OnFailure, failure_list, failure_policy, superseded_flag
from konductor_core.models.objects import Listener, Missing, Named, Status, named
from konductor_core.models.storing import restored, stored
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["Arrival", "BarrierPhase", "BarrierSpec", "BarrierStatus"]

BarrierPhase = Literal["Waiting", "Open", "Failed"]


@dataclass(frozen=True, slots=True)
class BarrierSpec(Spec):
    """The spec of a barrier. A `timeout_ms` of None never fails it; a `quorum` of None waits for all arrivals."""

    kind: ClassVar[Kind] = Kind.BARRIER
    about: ClassVar[str] = "Opens after a number of distinct arrivals. Any number of pods can wait for it."
    rules: ClassVar[tuple[Rule, ...]] = (
        *Spec.rules,
        Rule("!has(self.quorum) || self.quorum <= self.expected", "quorum must not be more than expected"),
        Rule("!has(self.quorum) || !self.cyclic", "quorum cannot be combined with cyclic: leave one of them out"),
    )

    expected: int = field(metadata=count("The number of distinct arrivals the barrier waits for.", minimum=1))
    quorum: int | None = field(
        default=None,
        metadata=count("Open early, after this many arrivals; at most expected.", minimum=1) | stored(unset="0"),
    )
    timeout_ms: int | None = field(
        default=None,
        metadata=duration("The barrier fails if it is not open this long after it was created or reset.", minimum_ms=1)
        | stored(unset="0"),
    )
    cyclic: bool = field(default=False, metadata=flag("Start the next cycle each time the barrier opens."))
    on_failure: OnFailure = field(default="Wait", kw_only=True, metadata=failure_policy())

    def _cross_check(self) -> None:
        if self.quorum is not None and self.quorum > self.expected:
            raise InvalidInput(
                f"quorum {self.quorum} is more than expected {self.expected}: use at most {self.expected}"
            )
        if self.quorum is not None and self.cyclic:
            raise InvalidInput(f"quorum {self.quorum} cannot be combined with cyclic: leave one of them out")

    def flaw_for_holds(self, key: str) -> str:
        """Return why the barrier, or this key of it, might never end a hold, and the remedy. Else return ""."""
        if self.cyclic:
            return "is cyclic, so that it never stays open to end a hold: use a keyed barrier"
        if not self.timeout_ms:
            return "has no timeout, so that a hold might last for ever: give it one"
        return "is keyed: name a key, or give the pods a run" if self.keyed and not key else ""

    @property
    def needed(self) -> int:
        """The number of arrivals that opens the barrier."""
        return self.expected if self.quorum is None else self.quorum


@dataclass(frozen=True, slots=True)
class Arrival(Named, Model):
    """One distinct arrival."""

    id: str = field(metadata=text("The arrival ID.") | restored())
    at_ms: int = field(metadata=moment("The time of the arrival.") | restored())
    name: str = field(default="", metadata=named() | restored())
    attempt: str = field(default="", metadata=attempt_field())
    pool: str = field(default="", metadata=pool_field())
    work: str = field(default="", metadata=work_field())
    pod_uid: str = field(default="", metadata=pod_uid_field())


@dataclass(frozen=True, slots=True, kw_only=True)
class BarrierStatus(Status):
    """A snapshot of one barrier. `cycle` and `last_opened_cycle` are None unless it is cyclic."""

    kind: ClassVar[Kind] = Kind.BARRIER
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Arrived", ".status.progress"),
        Column("Waiting", ".status.waiting", "integer"),
        Column("Phase", ".status.phase"),
    )

    phase: BarrierPhase = field(metadata=choice("The phase of the barrier.", "Waiting", "Open", "Failed") | restored())
    arrived: int = field(metadata=count("The number of arrivals; if cyclic, in the current cycle."))
    spec: BarrierSpec = field(metadata=nested_spec())
    waiting: int = field(metadata=count("The number of waiters."))
    cycle: int | None = field(default=None, metadata=count("The current cycle.") | restored())
    last_opened_cycle: int | None = field(
        default=None, metadata=count("The last cycle that opened.") | stored("lastcycle")
    )
    deadline_ms: int | None = field(
        default=None, metadata=moment("The time at which it fails unless it is open.") | restored()
    )
    opened_ms: int | None = field(
        default=None, metadata=moment("The time at which it opened.", name="openedAt") | restored()
    )
    failed_ms: int | None = field(
        default=None, metadata=moment("The time at which it failed.", name="failedAt") | restored()
    )
    reason: str | None = field(default=None, metadata=text("The reason of the failure.", sparse=True) | restored())
    reopened_ms: int | None = field(
        default=None, metadata=moment("The time of its last reopening.", name="reopenedAt") | restored()
    )
    arrivals_total: int = field(metadata=count("The number of arrivals, listed or not."))
    arrivals: tuple[Arrival, ...] = field(default=(), metadata=items("The arrivals.", Arrival))
    repeated: tuple[Repeat, ...] = field(default=(), metadata=repeat_list())
    missing: tuple[Missing, ...] = field(
        default=(), metadata=items("The Jobs and pods that are expected to arrive, and have not yet.", Missing)
    )
    failures: tuple[Failure, ...] = field(default=(), metadata=failure_list())
    is_superseded: bool = field(default=False, metadata=superseded_flag())
    has_later_success: bool = field(default=False, metadata=internal())
    """True for a key if the key of a later run has opened."""
    waiters: tuple[Listener, ...] = field(default=(), metadata=items("The waiters.", Listener))
    counters: Mapping[str, int] = field(
        default_factory=dict, metadata=mapping("Counters since the object was created or reset.")
    )

    @property
    def remaining(self) -> int:
        """The number of missing arrivals; never negative."""
        return max(0, self.spec.needed - self.arrived)

    def to_dict(self) -> dict[str, Any]:
        """Return the flat JSON of `koncli barrier status`."""
        document = Status.to_dict(self)
        if self.spec.cyclic:
            return document
        return {name: value for name, value in document.items() if name not in {"cycle", "lastOpenedCycle"}}
