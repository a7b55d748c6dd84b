"""Semaphore: its spec and its status."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal

from konductor_core.models.base import Column, Spec, choice, count, duration, limit, nested_spec
from konductor_core.models.permits import ABOUT_MAX_BYPASS, PermitStatus, Policy
from konductor_core.values.durations import DEFAULT_TTL, MAX_BYPASS
from konductor_core.values.identity import Kind

__all__ = ["SemaphorePhase", "SemaphoreSpec", "SemaphoreStatus"]

SemaphorePhase = Literal["Ready", "Full", "Paused"]


@dataclass(frozen=True, slots=True)
class SemaphoreSpec(Spec):
    """The spec of a semaphore. Without permits it is paused. With a `ttl_ms` of 0 leases never expire.

    With a `window_ms` it limits how many requests start in any such time, and not how many run.
    """

    kind: ClassVar[Kind] = Kind.SEMAPHORE
    about: ClassVar[str] = "Limits how many permits pods hold at a time. Requests for more wait in a queue."

    permits: int = field(metadata=count("The number of permits; 0 pauses the semaphore."))
    ttl_ms: int = field(
        default=DEFAULT_TTL, metadata=duration("The TTL of a lease unless it is renewed; 0 means until it is released.")
    )
    policy: Policy = field(
        default="Strict",
        metadata=choice(
            "Strict serves requests in order. With Backfill, smaller requests may pass a larger one that does not fit.",
            "Strict",
            "Backfill",
        ),
    )
    max_bypass_ms: int = field(default=MAX_BYPASS, metadata=limit(ABOUT_MAX_BYPASS))
    window_ms: int | None = field(
        default=None,
        metadata=duration(
            "Rate limit: at most `permits` grants per sliding window of this length. Nothing is renewed or "
            "released, and ttl has no effect.",
            minimum_ms=100,
        ),
    )
    max_per_namespace: int | None = field(
        default=None,
        metadata=count(
            "The most permits that one namespace uses. Its further requests wait, and those of others pass them.",
            minimum=1,
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class SemaphoreStatus(PermitStatus):
    """A snapshot of one semaphore; `in_use` is derived from the live leases, never counted by itself."""

    kind: ClassVar[Kind] = Kind.SEMAPHORE
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Permits", ".spec.permits", "integer"),
        Column("In-Use", ".status.inUse", "integer"),
        Column("Available", ".status.available", "integer"),
        Column("Waiting", ".status.waiting", "integer"),
        Column("Phase", ".status.phase"),
    )

    spec: SemaphoreSpec = field(metadata=nested_spec())
    in_use: int = field(metadata=count("The number of permits held, or of those that started within the window."))

    @property
    def next_start_ms(self) -> int | None:
        """When the next request may start, if the window is full; else None."""
        if self.spec.window_ms is None or self.phase != "Full" or self.next_change_ms < 0:
            return None
        return self.now_ms + self.next_change_ms

    @property
    def available(self) -> int:
        """The number of free permits; never negative, even after the limit was lowered."""
        return max(0, self.spec.permits - self.in_use)

    @property
    def phase(self) -> SemaphorePhase:
        """Paused without permits, Full when all are in use, else Ready."""
        if self.spec.permits == 0:
            return "Paused"
        return "Full" if self.in_use >= self.spec.permits else "Ready"

    def _summary(self) -> dict[str, Any]:
        return {
            "phase": self.phase,
            "permits": self.spec.permits,
            "inUse": self.in_use,
            "available": self.available,
            "waiting": self.waiting,
        }
