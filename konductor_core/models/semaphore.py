"""Semaphore: its spec and its status."""

from dataclasses import dataclass, field, replace
from typing import Any, ClassVar, Final, Literal, Self, cast

from konductor_core.errors import InvalidInput
from konductor_core.models.base import (
    Checked,
    Column,
    Rule,
    Spec,
    choice,
    count,
    duration,
    items,
    limit,
    nested_spec,
    parts,
    slot_names,
    text,
)
from konductor_core.models.pauses import SlotPause
from konductor_core.models.permits import ABOUT_MAX_BYPASS, ABOUT_TTL, MAX_HOLD, PermitStatus, Policy
from konductor_core.models.storing import Codec, stored
from konductor_core.values.durations import DEFAULT_TTL, MAX_BYPASS
from konductor_core.values.identity import Kind
from konductor_core.values.names import COUNT_MAX, check_key, join_key, unescaped
from konductor_core.values.slots import slot_warnings

__all__ = ["Override", "SemaphorePhase", "SemaphoreSpec", "SemaphoreStatus"]

SemaphorePhase = Literal["Ready", "Full", "Paused"]

OVERRIDES_MAX: Final = 256

_NO_PERMITS: Final = Rule(
    "has(self.permits) || has(self.slots) && size(self.slots) > 0",
    f"spec.permits is missing: give it a whole number from 0 to {COUNT_MAX}, or name the permits in slots",
)
_FEW_SLOTS: Final = Rule(
    "!has(self.slots) || size(self.slots) == 0 || !has(self.permits) || self.permits <= size(self.slots)",
    "permits exceeds the number of slots: leave permits out, or name more slots",
)
_SLOTS_IN_WINDOW: Final = Rule(
    "!has(self.slots) || size(self.slots) == 0 || !has(self.window)",
    "slots cannot have a window, because nothing is held in one: use two semaphores in one request",
)
_MAX_HOLD_IN_WINDOW: Final = Rule(
    "!has(self.maxHold) || !has(self.window)",
    "maxHold cannot have a window, because nothing is held in one: take one of them out",
)
_SLOTS_OF_KEYS: Final = Rule(
    "!has(self.slots) || size(self.slots) == 0 || !self.keyed",
    "slots cannot be keyed, because each key would hand out the same ones: use two semaphores in one request",
)
_NO_KEYS: Final = Rule(
    "!has(self.overrides) || size(self.overrides) == 0 || self.keyed",
    "overrides are for keyed semaphores only: set keyed, or leave overrides out",
)


@dataclass(frozen=True, slots=True)
class Override(Checked):
    """The permits of one key of a keyed semaphore."""

    key: str = field(metadata=text("The exact key, without %XX escapes."))
    permits: int = field(metadata=count("The number of permits of this key."))

    def _cross_check(self) -> None:
        check_key(self.key, "overrides: key")

    def __str__(self) -> str:
        """Return `key=permits`, with the key escaped as in references."""
        escaped_key = join_key("", self.key).removeprefix("/")
        return f"{escaped_key}={self.permits}"


def _parse_overrides(words: str) -> tuple[Override, ...]:
    pairs = (word.rpartition("=") for word in words.split())
    return tuple(Override(unescaped(key), int(permits)) for key, _, permits in pairs)


# A space also comes before the first, because the functions search for ` key=`.
_OVERRIDES: Final = Codec(lambda overrides: "".join(f" {override}" for override in overrides), _parse_overrides)


@dataclass(frozen=True, slots=True)
class SemaphoreSpec(Spec):
    """The spec of a semaphore. Without permits it grants nothing. With a `ttl_ms` of 0 leases never expire.

    With a `window_ms` it limits how many requests start in any such time, and not how many run. `permits` is the number
    of `slots` unless it is given.
    """

    kind: ClassVar[Kind] = Kind.SEMAPHORE
    about: ClassVar[str] = "Limits how many permits pods hold at a time. Requests for more wait in a queue."
    rules: ClassVar[tuple[Rule, ...]] = (
        *Spec.rules,
        _NO_PERMITS,
        _FEW_SLOTS,
        _SLOTS_IN_WINDOW,
        _MAX_HOLD_IN_WINDOW,
        _SLOTS_OF_KEYS,
        _NO_KEYS,
    )

    permits: int = field(
        default=cast("int", None),
        metadata=count("The number of permits; by default that of the slots. With 0, requests queue."),
    )
    ttl_ms: int = field(default=DEFAULT_TTL, metadata=duration(ABOUT_TTL))
    policy: Policy = field(
        default="Strict",
        metadata=choice(
            "Strict serves requests in order. With Backfill, smaller requests may pass a larger one that does not fit.",
            "Strict",
            "Backfill",
        ),
    )
    max_bypass_ms: int = field(default=MAX_BYPASS, metadata=limit(ABOUT_MAX_BYPASS) | stored("bypass"))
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
        )
        | stored("cap"),
    )
    slots: tuple[str, ...] = field(
        default=(),
        metadata=slot_names("Names for the permits, such as databases. Each holder learns its own."),
    )
    overrides: tuple[Override, ...] = field(
        default=(),
        metadata=parts("Other numbers of permits for single keys.", Override, OVERRIDES_MAX, unique="key")
        | stored(codec=_OVERRIDES),
    )
    max_hold_ms: int | None = field(default=None, kw_only=True, metadata=MAX_HOLD)

    def _cross_check(self) -> None:
        object.__setattr__(self, "slots", tuple(self.slots))
        if self.slots and cast("int | None", self.permits) is None:
            object.__setattr__(self, "permits", len(self.slots))
        for rule, is_broken in (
            (_NO_PERMITS, cast("int | None", self.permits) is None),
            (_FEW_SLOTS, self.slots and self.permits > len(self.slots)),
            (_SLOTS_IN_WINDOW, self.slots and self.window_ms),
            (_MAX_HOLD_IN_WINDOW, self.max_hold_ms and self.window_ms),
            (_SLOTS_OF_KEYS, self.slots and self.keyed),
            (_NO_KEYS, self.overrides and not self.keyed),
        ):
            if is_broken:
                raise InvalidInput(rule.message)

    @classmethod
    def warnings(cls, document: object) -> list[str]:
        """Return the warnings about a manifest's valid spec, including those about the names of its slots."""
        slots = document.get("slots") if isinstance(document, dict) else None
        # A dataclass with slots cannot call `super` without arguments.
        return super(SemaphoreSpec, cls).warnings(document) + slot_warnings(slots or (), "spec.")

    def to_dict(self) -> dict[str, Any]:
        """Return the spec of a manifest. It lacks `permits` that follow from the slots, so that slots can be added."""
        document = Spec.to_dict(self)
        if self.slots and self.permits == len(self.slots):
            del document["permits"]
        return document

    def of_key(self, key: str) -> Self:
        """Return the spec that a key has."""
        permits = next((override.permits for override in self.overrides if override.key == key), self.permits)
        return replace(self, permits=permits, overrides=()) if key and self.overrides else self


@dataclass(frozen=True, slots=True, kw_only=True)
class SemaphoreStatus(PermitStatus):
    """A snapshot of one semaphore; `in_use` is derived from the live leases, never counted by itself."""

    kind: ClassVar[Kind] = Kind.SEMAPHORE
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Permits", ".status.permits", "integer"),
        Column("In-Use", ".status.inUse", "integer"),
        Column("Available", ".status.available", "integer"),
        Column("Waiting", ".status.waiting", "integer"),
        Column("Phase", ".status.phase"),
    )

    spec: SemaphoreSpec = field(metadata=nested_spec())
    in_use: int = field(metadata=count("The number of permits held, or of those that started within the window."))
    paused_slots: tuple[SlotPause, ...] = field(
        default=(), metadata=items("The slots that are not granted at present.", SlotPause, sparse=True)
    )

    @property
    def next_start_ms(self) -> int | None:
        """When the next request may start, if the window is full; else None."""
        if self.spec.window_ms is None or self.phase != "Full" or self.next_change_ms < 0:
            return None
        return self.now_ms + self.next_change_ms

    @property
    def available(self) -> int:
        """The number of free permits; never negative, even after the limit was lowered, and 0 during a pause."""
        free = 0 if self.pauses else max(0, self.spec.permits - self.in_use)
        if not self.paused_slots:
            return free
        usable = set(self.spec.slots) - {pause.slot for pause in self.paused_slots}
        held = {slot for lease in self.holders for slot in lease.slots}
        # A snapshot may list only some leases. The slots of the others are unknown, so they count as usable ones.
        unlisted = self.in_use - sum(lease.permits for lease in self.holders)
        return max(0, min(free, len(usable - held) - unlisted))

    @property
    def phase(self) -> SemaphorePhase:
        """Paused during a pause, also of all slots, or without permits; Full when none is available; else Ready."""
        are_all_slots_paused = 0 < len(self.spec.slots) == len(self.paused_slots)
        if self.pauses or self.spec.permits == 0 or are_all_slots_paused:
            return "Paused"
        return "Ready" if self.available else "Full"

    def _summary(self) -> dict[str, Any]:
        return {
            "phase": self.phase,
            "permits": self.spec.permits,
            "inUse": self.in_use,
            "available": self.available,
            "waiting": self.waiting,
        }
