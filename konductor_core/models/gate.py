"""Gate: its conditions, its spec, and its status."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar, Final, Literal, Self

from konductor_core.errors import InvalidInput, did_you_mean, either, quoted
from konductor_core.models.base import (
    Checked,
    Column,
    Model,
    Rule,
    Spec,
    choice,
    count,
    duration,
    flag,
    items,
    mapping,
    moment,
    name_of,
    namespace_of,
    nested_spec,
    parts,
    text,
)
from konductor_core.models.objects import Listener, Status
from konductor_core.models.storing import json_list, restored, stored
from konductor_core.values.durations import UNATTENDED_AFTER
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import check_key, join_key, split_key
from konductor_core.values.references import ends_with_time, log_typo

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = [
    "AMOUNTS",
    "STATES",
    "Check",
    "Condition",
    "GateOverride",
    "GatePhase",
    "GateSpec",
    "GateStatus",
    "GateVerdict",
]

GatePhase = Literal["Waiting", "Open", "Closed", "Failed"]
GateVerdict = Literal["Waiting", "Open", "Failed"]
GateOverride = Literal["Open", "Closed"]

CONDITIONS_MAX: Final = 64

STATES: Final[Mapping[str, tuple[str, ...]]] = {
    "Job": ("Complete", "Failed", "Running"),
    "Pod": ("Ready", "Running", "Succeeded", "Failed"),
    "Deployment": ("Available",),
    "Barrier": ("Open", "Waiting", "Failed"),
    "Semaphore": ("Ready", "Full", "Paused"),
    "Lease": ("Held", "Available"),
    "Mutex": ("Unlocked", "Locked"),
    "RWMutex": ("Unlocked", "ReadLocked", "WriteLocked"),
    "Once": ("Done", "Running", "Pending"),
    "WaitGroup": ("Done", "Waiting", "Idle"),
    "Gate": ("Open", "Closed", "Waiting", "Failed"),
}
"""Kinds that a condition can name, with their states. The first state is the default."""

OTHER_NAMES: Final[Mapping[str, Mapping[str, str]]] = {
    "Job": {"Active": "Running"},
    "Barrier": {"Closed": "Waiting"},
    "Semaphore": {"Available": "Ready"},
    "Lease": {"Acquired": "Held"},
    "WaitGroup": {"Zero": "Done", "NonZero": "Waiting"},
}
"""Other names of some states that manifests may use."""

AMOUNTS: Final[Mapping[str, str]] = {
    "Job": "completions",
    "Deployment": "available replicas",
    "Barrier": "arrivals",
    "Semaphore": "free permits",
}
"""Kinds whose conditions can require an amount, and the count it refers to; only with the first state."""


def _with_escaped_key(words: str) -> str:
    """Escape `:` and `=` in the key of a condition where they begin neither a value nor a state."""
    found = _KEYED.fullmatch(words)
    if not found:
        return words
    begin, key = found.groups()
    key, value = (key, "") if ends_with_time(key) or ":" not in key else key.rsplit(":", 1)
    before, equals, state = key.rpartition("=")
    states = {each for table in (STATES, OTHER_NAMES) for names in table.values() for each in names}
    is_state = bool(equals) and (not state or did_you_mean(state, states, 0.75))
    key = before if is_state else key
    log_typo(f"{begin.split('/')[-2]}/{key}")
    escaped = key.replace(":", "%3A").replace("=", "%3D")
    return begin + escaped + (f"={state}" if is_state else "") + (f":{value}" if value else "")


_KEYED: Final = re.compile(rf"((?:[^/=:]+/)??(?:{'|'.join(Kind)})/[^/=:]+/)(.+)", re.IGNORECASE)
_TEXT: Final = re.compile(r"([^=:]+)(?:=([^=:]*))?(?::([^=:]*))?")


def _article(word: str) -> str:
    return f"an {word}" if word == "RWMutex" else f"a {word}"


def _names_of(kind: str, state: str) -> list[str]:
    """Return all names of a state, the canonical one first."""
    return [state, *(name for name, meant in OTHER_NAMES.get(kind, {}).items() if meant == state)]


def _state_rules() -> tuple[Rule, ...]:
    return tuple(
        Rule(
            f"self.type != '{kind}' || !has(self.state) || self.state in {[*states, *OTHER_NAMES.get(kind, ())]}",
            f"the state of {_article(kind)} is {either(states)}",
        )
        for kind, states in STATES.items()
    )


@dataclass(frozen=True, slots=True)
class Condition(Checked):
    """A requirement on one object: its state, or an amount of what its kind counts.

    A `namespace` of None is the gate's own, a `state` of None the first one in `STATES`. Without a `key`, a keyed gate
    means the same key of a keyed object that opens.
    """

    rules: ClassVar[tuple[Rule, ...]] = (
        *_state_rules(),
        Rule(
            f"!has(self.value) || self.type in {list(AMOUNTS)}",
            f"a value goes with {either(list(AMOUNTS))}: only they count something",
        ),
        Rule(
            f"!has(self.key) || self.type in {[str(kind) for kind in Kind]}",
            "a key goes with Konductor's own kinds: only they have keys",
        ),
        *(
            Rule(
                f"!has(self.value) || self.type != '{kind}' || !has(self.state) || "
                f"self.state in {_names_of(kind, STATES[kind][0])}",
                f"the value of {_article(kind)} goes with the state {STATES[kind][0]}: it is the least of its {amount}",
            )
            for kind, amount in AMOUNTS.items()
        ),
    )

    type: str = field(metadata=choice("The kind of the object.", *STATES))
    name: str = field(metadata=name_of("The name of the object."))
    namespace: str | None = field(
        default=None, metadata=namespace_of("The namespace of the object, by default the gate's own.")
    )
    state: str | None = field(
        default=None,
        metadata=text(
            "The state that it must be in; left out, Complete, Ready, Available, Open, Held, Unlocked or Done."
        ),
    )
    value: int | None = field(
        default=None,
        metadata=count("A minimum instead of the state: completions, replicas, arrivals or free permits.", minimum=1),
    )
    key: str | None = field(
        default=None,
        kw_only=True,
        metadata=text("The key of a keyed object, by default the gate's own if the object opens."),
    )

    @property
    def wanted(self) -> str:
        """The required state, by its canonical name."""
        if self.state is None:
            return STATES[self.type][0]
        return OTHER_NAMES.get(self.type, {}).get(self.state, self.state)

    @classmethod
    def parse(cls, words: str) -> Self:
        """Parse a condition, `[NAMESPACE/]TYPE/NAME[/KEY][=STATE][:VALUE]`, with the type in any case.

        Raises `InvalidInput`.
        """
        match = _TEXT.fullmatch(_with_escaped_key(words))
        path = match[1].split("/") if match else [""]
        start = 0 if path[0].lower() in {kind.key for kind in Kind} or len(path) == 2 else 1
        if not match or not all(path) or len(path) < start + 2:
            raise InvalidInput(
                f"condition {quoted(words)} is not one: write [NAMESPACE/]TYPE/NAME[/KEY][=STATE][:VALUE], "
                "like job/migrate, deployment/web=Available or semaphore/slots:2"
            )
        state, value = match[2], match[3]
        kind, name = path[start], "/".join(path[start + 1 :])
        name, key = split_key(name, f"condition {quoted(words)}: name")
        if value is not None and not (value.isascii() and value.isdigit() and len(value) < 10):
            raise InvalidInput(f"condition {quoted(words)} has the value {quoted(value)}: write a whole number")
        by_key = {each.lower(): each for each in STATES}
        return cls(
            type=by_key.get(kind.lower(), kind),
            name=name,
            namespace=path[0] if start else None,
            state=state,
            value=None if value is None else int(value),
            key=key or None,
        )

    def _cross_check(self) -> None:
        if self.key is not None:
            check_key(self.key, f"condition {self}: key")
            if self.type not in set(Kind):
                raise InvalidInput(f"condition {self} has a key, but {_article(self.type)} has none: leave it out")
        states = STATES[self.type]
        is_text = isinstance(self.state, str)
        if self.state is not None and not (is_text and self.wanted in states):
            guess = did_you_mean(self.state, states) if is_text else None
            remedy = f"did you mean {guess}?" if guess else f"use {either(states)}"
            raise InvalidInput(f"condition {self} wants the state {quoted(self.state)}, which is unknown: {remedy}")
        if self.value is None:
            return
        if self.type not in AMOUNTS:
            raise InvalidInput(
                f"condition {self} has the value {self.value}, but nothing of {_article(self.type)} is counted: "
                f"leave it out; it goes with {either(list(AMOUNTS))}"
            )
        if self.wanted != states[0]:
            raise InvalidInput(
                f"condition {self} has the value {self.value} and the state {self.state}: leave one of them out; "
                f"a value is the least of the {AMOUNTS[self.type]}"
            )

    def __str__(self) -> str:
        where = f"{self.namespace}/" if self.namespace else ""
        return f"{where}{self.type.lower()}/{join_key(self.name, self.key or '')}"


@dataclass(frozen=True, slots=True)
class GateSpec(Spec):
    """The spec of a gate. Without conditions it can only be opened manually; a `timeout_ms` of None never fails it."""

    kind: ClassVar[Kind] = Kind.GATE
    about: ClassVar[str] = "Opens when all of its conditions are met. Any number of pods can wait for it."
    _derived: ClassVar[tuple[str, ...]] = ("total",)

    conditions: tuple[Condition, ...] = field(
        default=(),
        metadata=parts("The conditions. The gate opens when all are met at the same time.", Condition, CONDITIONS_MAX)
        | stored(codec=json_list(Condition)),
    )
    timeout_ms: int | None = field(
        default=None,
        metadata=duration("The gate fails if it is not open this long after it was created or reset.", minimum_ms=1)
        | stored(unset="0"),
    )

    @property
    def total(self) -> int:
        """The number of conditions."""
        return len(self.conditions)


@dataclass(frozen=True, slots=True)
class Check(Model):
    """The state of one condition at the last evaluation."""

    type: str = field(metadata=text("The kind of the object."))
    name: str = field(metadata=text("The name of the object."))
    namespace: str = field(metadata=text("The namespace of the object."))
    state: str = field(metadata=text("The required state."))
    value: int | None = field(default=None, metadata=count("The required minimum."))
    key: str | None = field(default=None, metadata=text("The key of a keyed object."), kw_only=True)
    met: bool = field(metadata=flag("True if the condition is met."), kw_only=True)
    message: str = field(metadata=text("The state of the object."), kw_only=True)

    @property
    def ref(self) -> ObjectRef:
        """The object."""
        return ObjectRef(self.type, self.namespace, self.name, self.key or "")


@dataclass(frozen=True, slots=True, kw_only=True)
class GateStatus(Status):
    """A snapshot of one gate. The phase is the manual override if there is one, else the verdict."""

    kind: ClassVar[Kind] = Kind.GATE
    columns: ClassVar[tuple[Column, ...]] = (
        Column("Met", ".status.progress"),
        Column("Phase", ".status.phase"),
    )

    phase: GatePhase = field(
        metadata=choice("The phase of the gate.", "Waiting", "Open", "Closed", "Failed") | restored()
    )
    met: int = field(metadata=count("The number of conditions met at the last evaluation.") | restored())
    total: int = field(metadata=count("The number of conditions."))
    spec: GateSpec = field(metadata=nested_spec())
    verdict: GateVerdict = field(
        metadata=choice("The result of the conditions, regardless of a manual override.", "Waiting", "Open", "Failed")
        | restored()
    )
    override: GateOverride | None = field(
        default=None,
        metadata=choice("The manual override; absent if the conditions decide.", "Open", "Closed") | restored(),
    )
    waiting: int = field(metadata=count("The number of waiters."))
    deadline_ms: int | None = field(default=None, metadata=moment("The time at which it fails unless it is open."))
    opened_ms: int | None = field(
        default=None, metadata=moment("The time at which its conditions were met.", name="openedAt") | restored()
    )
    failed_ms: int | None = field(
        default=None, metadata=moment("The time at which it failed.", name="failedAt") | restored()
    )
    reason: str | None = field(
        default=None, metadata=text("The unmet conditions, or the reason of the failure.", sparse=True) | restored()
    )
    checks: tuple[Check, ...] = field(
        default=(), metadata=items("The state of each condition.", Check) | restored(codec=json_list(Check))
    )
    evaluated_ms: int | None = field(
        default=None, metadata=moment("The time of the last evaluation.", name="evaluatedAt")
    )
    asked_ms: int | None = field(
        default=None, metadata=moment("The time since which a waiter requests an evaluation.", name="askedAt")
    )
    waiters: tuple[Listener, ...] = field(default=(), metadata=items("The waiters.", Listener))
    counters: Mapping[str, int] = field(
        default_factory=dict, metadata=mapping("Counters since the object was created or reset.")
    )

    @property
    def unattended(self) -> bool:
        """True if the conditions are not being evaluated although a waiter requests it."""
        return self.asked_ms is not None and self.asked_ms + UNATTENDED_AFTER <= self.now_ms

    def to_dict(self) -> dict[str, Any]:
        """Return the flat JSON of `koncli gate status`; `checks` has what the conditions of the spec say."""
        document = Status.to_dict(self)
        document.pop("conditions", None)
        return document
