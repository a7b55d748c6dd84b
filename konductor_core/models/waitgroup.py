"""WaitGroup: its spec, its members, its status."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar, Literal

from konductor_core.models.attempts import Repeat, attempt_field, pool_field, repeat_list, work_field
from konductor_core.models.base import (
    Column,
    Model,
    Shape,
    Spec,
    choice,
    count,
    internal,
    items,
    mapping,
    moment,
    nested_spec,
    text,
)
from konductor_core.models.failures import Failure, OnFailure, failure_list, failure_policy, superseded_flag
from konductor_core.models.objects import Listener, Missing, Named, Status, named
from konductor_core.models.storing import restored
from konductor_core.values.durations import DURATION_PATTERN
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["Member", "WaitGroupPhase", "WaitGroupSpec", "WaitGroupStatus"]

WaitGroupPhase = Literal["Idle", "Waiting", "Done", "Failed"]


@dataclass(frozen=True, slots=True)
class WaitGroupSpec(Spec):
    """The spec of a wait group. Members are added and marked done by pods."""

    kind: ClassVar[Kind] = Kind.WAITGROUP
    about: ClassVar[str] = (
        "Counts members that are added and marked done. Any number of pods can wait until none is left."
    )
    ignored: ClassVar[Mapping[str, Shape]] = {
        "ttl": Shape(
            form="duration",
            description="This has no effect. A wait group stays until it is deleted; keys end after keyTTL.",
            pattern=DURATION_PATTERN,
        )
    }

    on_failure: OnFailure = field(default="Wait", kw_only=True, metadata=failure_policy())


@dataclass(frozen=True, slots=True)
class Member(Named, Model):
    """A named member."""

    id: str = field(metadata=text("The ID of the member.") | restored())
    at_ms: int = field(metadata=moment("The time at which it was added, or was done.") | restored())
    name: str = field(default="", metadata=named() | restored())
    attempt: str = field(default="", metadata=attempt_field())
    pool: str = field(default="", metadata=pool_field())
    work: str = field(default="", metadata=work_field())


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitGroupStatus(Status):
    """A snapshot of one wait group. A round ends each time the counter reaches zero."""

    kind: ClassVar[Kind] = Kind.WAITGROUP
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Counter", ".status.counter", "integer"),
        Column("Waiting", ".status.waiting", "integer"),
        Column("Phase", ".status.phase"),
    )

    phase: WaitGroupPhase = field(
        metadata=choice(
            "Idle before the first member, Done when none is left, Failed until it is reopened, else Waiting.",
            "Idle",
            "Waiting",
            "Done",
            "Failed",
        )
    )
    counter: int = field(metadata=count("The number of members that are not done."))
    spec: WaitGroupSpec = field(metadata=nested_spec())
    waiting: int = field(metadata=count("The number of waiters."))
    added: int = field(metadata=count("The number of members added so far.") | restored())
    anonymous: int = field(metadata=count("The number of unnamed members that are not done.") | restored())
    round: int = field(
        metadata=count("The current round, or the last one if it has ended.", minimum=1) | restored("cycle")
    )
    done_ms: int | None = field(
        default=None, metadata=moment("The time at which the last round ended.", name="doneAt") | restored()
    )
    failed_ms: int | None = field(
        default=None, metadata=moment("The time at which it failed.", name="failedAt") | restored()
    )
    reason: str | None = field(default=None, metadata=text("The reason of the failure.", sparse=True) | restored())
    reopened_ms: int | None = field(
        default=None, metadata=moment("The time of its last reopening.", name="reopenedAt") | restored()
    )
    finished: tuple[Member, ...] = field(
        default=(), metadata=items("The named members that are done.", Member, sparse=True)
    )
    finished_total: int = field(metadata=count("The number of named members that are done."))
    members_total: int = field(metadata=count("The number of named members that are not done, listed or not."))
    members: tuple[Member, ...] = field(default=(), metadata=items("The named members that are not done.", Member))
    repeated: tuple[Repeat, ...] = field(default=(), metadata=repeat_list())
    missing: tuple[Missing, ...] = field(
        default=(),
        metadata=items("The Jobs and pods that are expected to finish, and have not yet.", Missing),
    )
    failures: tuple[Failure, ...] = field(default=(), metadata=failure_list())
    is_superseded: bool = field(default=False, metadata=superseded_flag())
    has_later_success: bool = field(default=False, metadata=internal())
    """True for a key if the key of a later run has opened."""
    waiters: tuple[Listener, ...] = field(default=(), metadata=items("The waiters.", Listener))
    counters: Mapping[str, int] = field(
        default_factory=dict, metadata=mapping("Counters since the object was created or reset.")
    )
