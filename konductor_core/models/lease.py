"""Lease: its spec and its status."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar, Literal

from konductor_core.models.base import Column, Shape, count, nested_spec
from konductor_core.models.permits import LimitedLockSpec, PermitStatus
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["LeasePhase", "LeaseSpec", "LeaseStatus"]

LeasePhase = Literal["Available", "Held", "Paused"]


@dataclass(frozen=True, slots=True)
class LeaseSpec(LimitedLockSpec):
    """The spec of a lease object, which has one holder at a time."""

    kind: ClassVar[Kind] = Kind.LEASE
    about: ClassVar[str] = "A role, such as leader, that one pod has at a time, for as long as it renews its lease."
    ignored: ClassVar[Mapping[str, Shape]] = {
        "priority": Shape(
            form="integer",
            description="This has no effect. A request has a priority: konductor.io/priority, or --priority.",
            minimum=-(2**31),
            maximum=2**31 - 1,
        )
    }


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaseStatus(PermitStatus):
    """A snapshot of one lease object."""

    kind: ClassVar[Kind] = Kind.LEASE
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Holder", ".status.holder"),
        Column("Expires", ".status.expires"),
        Column("Waiting", ".status.waiting", "integer"),
        Column("Phase", ".status.phase"),
    )

    spec: LeaseSpec = field(metadata=nested_spec())
    renewals: int = field(metadata=count("The number of renewals."))
    transitions: int = field(metadata=count("The number of changes from one holder to another."))

    @property
    def phase(self) -> LeasePhase:
        """Paused in a pause, Held while it has a holder, else Available."""
        if self.pauses:
            return "Paused"
        return "Held" if self.holders_total else "Available"

    def _summary(self) -> dict[str, Any]:
        summary: dict[str, Any] = {"phase": self.phase}
        if self.first:
            summary |= {"holder": self.first.holder, "token": self.first.token}
            if self.first.expires_ms is not None:
                summary["expires"] = rfc3339(self.first.expires_ms)
        return summary | {"waiting": self.waiting}
