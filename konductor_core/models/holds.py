"""The record of a *hold*: a lock that several pods keep between them, until a Job has ended or a barrier has opened.

`lua/lib/hold_records.lua` keeps one record for each hold at an object, and docs/holds.md has its states.
"""

from dataclasses import astuple, dataclass, field, fields
from typing import Literal, get_args

from konductor_core.models.base import Model, choice, count, flag, items, moment, slot_names, text
from konductor_core.models.storing import Codec, restored

__all__ = ["Hold", "HoldOutcome", "HoldPod", "HoldState", "HoldStep"]

HoldState = Literal["waiting", "active", "finished", "lost", "superseded"]
HoldOutcome = Literal["Opened", "Failed", "Deleted", "JobEnded", "Unknown"]


@dataclass(frozen=True, slots=True, kw_only=True)
class HoldStep(Model):
    """Work that has joined a hold. A step without a name stands for earlier pods whose work is not recorded."""

    job: str = field(default="", metadata=text("The Job of its first attempt, if it has one.", sparse=True))
    name: str = field(default="", metadata=text("The name that its attempts share: of a Job, arrival or pod."))


@dataclass(frozen=True, slots=True, kw_only=True)
class HoldPod(Model):
    """A pod of a hold."""

    uid: str = field(metadata=text("The uid of the pod."))
    name: str = field(metadata=text("The name of the pod."))
    state: str = field(metadata=text("joined, left, or replacing while it waits for an earlier attempt to end."))
    index: str = field(default="", metadata=text("Its completion index.", sparse=True))
    step: str = field(default="", metadata=text("The name of its step."))


def _lines(model: type[HoldStep | HoldPod]) -> Codec:
    """Return the format with a line for each item, and a space between its fields. Only the last may have spaces."""
    names = [column.name for column in fields(model)]

    def parse(line: str) -> Model:
        return model(**dict(zip(names, line.split(" ", len(names) - 1), strict=True)))

    return Codec(
        lambda rows: "\n".join(" ".join(astuple(row)) for row in rows),
        lambda lines: tuple(map(parse, lines.split("\n"))),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Hold(Model):
    """A hold at one object or key. The record outlives the lease."""

    holder: str = field(metadata=text("The holder, which names the Job or barrier that ends the hold.") | restored())
    lock: str = field(metadata=text("The object with its key, such as mutex/staging.") | restored())
    state: HoldState = field(metadata=choice("The state.", *get_args(HoldState)) | restored())
    run: str = field(default="", metadata=text("The run of its pods.", sparse=True) | restored())
    outcome: str = field(
        default="",
        metadata=text(
            "The end of its barrier (Opened, Failed, Deleted), JobEnded, MaxHoldExceeded, or Unknown.", sparse=True
        )
        | restored(),
    )
    since_ms: int = field(metadata=moment("The time of its first request.") | restored())
    granted_ms: int | None = field(
        default=None, metadata=moment("The start of its last lease.", name="grantedAt") | restored()
    )
    ended_ms: int | None = field(
        default=None, metadata=moment("When it was last active; absent while it is.", name="endedAt") | restored()
    )
    token: int = field(default=0, metadata=count("The token of its last lease, or 0.", maximum=2**53 - 1) | restored())
    slots: tuple[str, ...] = field(default=(), metadata=slot_names("The slots of that lease.") | restored())
    room: int = field(default=0, metadata=count("The permits that this lease has left to others.") | restored())
    overtaken_by: str = field(
        default="",
        metadata=text("The first holder since then that the lease would have excluded.", sparse=True) | restored(),
    )
    steps: tuple[HoldStep, ...] = field(
        default=(),
        metadata=items("Its first 100 steps, in the order in which they joined.", HoldStep, sparse=True)
        | restored(codec=_lines(HoldStep)),
    )
    pods: tuple[HoldPod, ...] = field(
        default=(), metadata=items("Its pods.", HoldPod, sparse=True) | restored(codec=_lines(HoldPod))
    )
    unlisted: bool = field(
        default=False, metadata=flag("True if it has had pods that are not listed.", sparse=True) | restored()
    )

    @property
    def is_done(self) -> bool:
        """True if it has finished, and has left no run to continue."""
        return self.state == "finished" and self.outcome not in {"Failed", "MaxHoldExceeded"}

    def admits(self, step: str) -> bool:
        """Return whether a step of the run may take the lock again, as far as other holders are concerned.

        Tools predict with this what `is_out_of_turn` in `lua/lib/holds.lua` decides.
        """
        names = [known.name for known in self.steps]
        is_first_step = step and names[:1] == [step]
        if not self.overtaken_by or is_first_step:
            return True
        # Without a run, an unknown step may be the first one of the next run.
        is_known_step = step and step in names
        return not self.run and not is_known_step
