"""The models of a Gate: its conditions, its spec, and its status.

A *condition* requires a state of one object, such as `job/migrate=Complete`. The annotation `wait-for` has the same
conditions, so this module also parses their short form.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import Any, ClassVar, Final, Literal, Self

from konductor_core.errors import InvalidInput, did_you_mean, either, quoted, refuse_unknown
from konductor_core.models.base import (
    Checked,
    Column,
    Model,
    Rule,
    Shape,
    Spec,
    choice,
    count,
    duration,
    flag,
    internal,
    items,
    mapping,
    moment,
    name_of,
    namespace_of,
    nested_spec,
    parts,
    text,
)
from konductor_core.models.failures import superseded_flag
from konductor_core.models.objects import Listener, Status
from konductor_core.models.storing import Codec, json_list, restored, stored
from konductor_core.values import shapes
from konductor_core.values.api_kinds import GROUP_PATTERN, QUALIFIED_PATTERN, VERSION_PATTERN, ApiKind
from konductor_core.values.durations import UNATTENDED_AFTER
from konductor_core.values.identity import GROUP, Kind, ObjectRef
from konductor_core.values.names import check_key, check_name, join_key, split_key
from konductor_core.values.references import ends_with_time, log_typo

__all__ = [
    "ABSENT",
    "AMOUNTS",
    "REPLICATED",
    "STATES",
    "WORKLOADS",
    "Check",
    "Condition",
    "GateOverride",
    "GatePhase",
    "GateSpec",
    "GateStatus",
    "GateVerdict",
    "observed_state",
]

GatePhase = Literal["Waiting", "Open", "Closed", "Failed"]
GateVerdict = Literal["Waiting", "Open", "Failed"]
GateOverride = Literal["Open", "Closed"]

CONDITIONS_MAX: Final = 64

STATES: Final[Mapping[str, tuple[str, ...]]] = {
    "Job": ("Complete", "Failed", "Running"),
    "Pod": ("Ready", "Running", "Succeeded", "Failed"),
    "Deployment": ("Available",),
    "StatefulSet": ("Ready",),
    "DaemonSet": ("Ready",),
    "Service": ("Ready",),
    "Barrier": ("Open", "Waiting", "Failed"),
    "Semaphore": ("Ready", "Full", "Paused"),
    "Lease": ("Held", "Available"),
    "Mutex": ("Unlocked", "Locked"),
    "RWMutex": ("Unlocked", "ReadLocked", "WriteLocked"),
    "Once": ("Done", "Running", "Pending"),
    "WaitGroup": ("Done", "Waiting", "Idle"),
    "Gate": ("Open", "Closed", "Waiting", "Failed"),
}
"""The kinds that have states of their own. The first state of each is the default.

All other kinds are *further kinds*, for which a condition names the type of a status condition.
"""

REPLICATED: Final = frozenset({"Deployment", "StatefulSet", "DaemonSet"})
"""The workloads that have a number of replicas."""
WORKLOADS: Final = frozenset({"Job", "Pod", *REPLICATED})
"""Kinds whose names also stand for their pods."""

OTHER_NAMES: Final[Mapping[str, Mapping[str, str]]] = {
    "Job": {"Active": "Running"},
    "Barrier": {"Closed": "Waiting"},
    "Semaphore": {"Available": "Ready"},
    "Lease": {"Acquired": "Held"},
    "WaitGroup": {"Zero": "Done", "NonZero": "Waiting"},
}
"""Kind → another name of a state, which manifests may use → that state."""

AMOUNTS: Final[Mapping[str, str]] = {
    "Job": "completions",
    "Deployment": "available replicas",
    "StatefulSet": "ready replicas",
    "DaemonSet": "available pods",
    "Service": "ready endpoints",
    "Barrier": "arrivals",
    "Semaphore": "free permits",
}
"""The kinds whose conditions can require an amount → what is counted. An amount goes only with the default state."""

_SPELLINGS: Final[Mapping[str, tuple[str, ...]]] = {
    "Job": ("batch", "jobs"),
    "Pod": ("", "pods", "po"),
    "Deployment": ("apps", "deployments", "deploy"),
    "StatefulSet": ("apps", "statefulsets", "sts"),
    "DaemonSet": ("apps", "daemonsets", "ds"),
    "Service": ("", "services", "svc"),
    **{str(kind): (GROUP, kind.plural) for kind in Kind},
}
"""The API group of each kind in `STATES`, and the other names that kubectl has for it."""


def _type_of(spelled: str) -> str:
    """Return the type for a kind as kubectl spells it: `StatefulSet` for `sts.apps`. A further kind stays as it is."""
    kind = ApiKind.parse(spelled)
    for name, (group, *aliases) in _SPELLINGS.items():
        if kind.name.lower() in {name.lower(), *aliases} and (kind.group == group or not kind.api_version):
            return name
    return str(kind)


def _with_type(document: Mapping[str, Any], where: str) -> dict[str, Any]:
    """Return a manifest's condition with `type` and `state` in place of `apiVersion`, `kind` and `condition`.

    `where` is the condition's path, for errors. Raises `InvalidInput`.
    """
    names = ("apiVersion", "kind", "condition")
    api_version, kind, condition = (shapes.text(document, name, f"{where}.") for name in names)
    rest = {name: value for name, value in document.items() if name not in names and value is not None}
    if not (api_version or kind or condition):
        return rest
    if not kind or "type" in rest or "state" in rest:
        raise InvalidInput(f"{where} is incomplete or mixes two forms: {_FORMS}")
    if api_version:
        if "." in kind or not re.fullmatch(f"({GROUP_PATTERN}/)?{VERSION_PATTERN}", api_version):
            raise InvalidInput(
                f"{where} has the apiVersion {quoted(api_version)} and the kind {quoted(kind)}: "
                "write them as the object's manifest does, like cert-manager.io/v1 and Certificate"
            )
        group, _, version = api_version.rpartition("/")
        kind = str(ApiKind(kind, version, group))
    kind = _type_of(kind)
    if kind not in STATES and "." not in kind:
        _refuse_never_ready(kind, f"{where}.kind")
        raise InvalidInput(f"{where}.apiVersion is missing: give it that of {quoted(kind)}, like cert-manager.io/v1")
    states = {state.lower(): state for state in STATES.get(kind, ())}
    return {**rest, "type": kind, "state": states.get(condition.lower(), condition) or None}


_FORMS: Final = "write a type and optionally a state, or an apiVersion, a kind and optionally a condition"
_CONDITION_TYPE: Final = re.compile(r"\w[-\w./]{0,127}", re.ASCII)


def _with_escaped_key(words: str) -> str:
    """Return the short form of a condition with those `:` and `=` escaped that are part of its key.

    In `barrier/load/day=3=Open`, the first `=` belongs to the key, and the second begins the state.
    """
    match = _KEYED.fullmatch(words)
    if not match:
        return words
    before_key, key = match.groups()

    # The last colon begins the value, unless it is that of a time such as 02:30.
    value = ""
    if ":" in key and not ends_with_time(key):
        key, value = key.rsplit(":", 1)

    # The last `=` begins the state if something like a state follows it, even a misspelt or an empty one.
    before, equals, state = key.rpartition("=")
    states = {state_name for table in (STATES, OTHER_NAMES) for names in table.values() for state_name in names}
    is_state = bool(equals) and (not state or did_you_mean(state, states, 0.75))
    if is_state:
        key = before

    *_, name, _ = before_key.split("/")
    log_typo(f"{name}/{key}")
    escaped = key.replace(":", "%3A").replace("=", "%3D")
    return before_key + escaped + (f"={state}" if is_state else "") + (f":{value}" if value else "")


_KEYED: Final = re.compile(rf"((?:[^/=:]+/)??(?:{'|'.join(Kind)})/[^/=:]+/)(.+)", re.IGNORECASE)
"""Matches the short form of a condition with a key. The groups are all up to the key, and the rest."""
_TEXT: Final = re.compile(r"([^=:]+)(?:=([^=:]*))?(?::([^=:]*))?")
"""Matches the short form of a condition. The groups are the object, the state and the value."""


def _is_bare_name(word: str) -> bool:
    """Return whether a word can be the name of a resource. `job` is more likely a kind that lacks its name."""
    try:
        check_name(word, "name")
    except InvalidInput:
        return False
    return word not in {kind.lower() for kind in STATES}


def _require_group(kind: object, what: str, remedy: str) -> None:
    """Refuse a kind that is unknown and has no API group. `remedy` says how to name a further kind."""
    if isinstance(kind, str) and kind not in STATES and "." not in kind:
        _refuse_never_ready(kind, what)
        guess = did_you_mean(kind, STATES)
        known = f"did you mean {guess}?" if guess else f"use {either(list(STATES))}."
        raise InvalidInput(f"{what} {quoted(kind)} is unknown: {known} For another kind, {remedy}")


def _refuse_never_ready(kind: str, what: str) -> None:
    """Refuse a kind for which the usual advice, to add its API group, would lead to a wait without an end."""
    if instead := ApiKind(kind).instead_of_waiting:
        raise InvalidInput(f"{what} {quoted(kind)} has no state to wait for: {instead}")


def _article(word: str) -> str:
    """Return a kind with `a` or `an` before it."""
    return f"an {word}" if word == "RWMutex" else f"a {word}"


def _names_of(kind: str, state: str) -> list[str]:
    """Return all names of a state, the canonical one first."""
    return [state, *(name for name, meant in OTHER_NAMES.get(kind, {}).items() if meant == state)]


def _state_rules() -> tuple[Rule, ...]:
    """Return for each kind the rule by which the API server refuses an unknown state."""
    return tuple(
        Rule(
            f"!has(self.type) || self.type != '{kind}' || !has(self.state) || "
            f"self.state in {[*states, *OTHER_NAMES.get(kind, ())]}",
            f"the state of {_article(kind)} is {either(states)}",
        )
        for kind, states in STATES.items()
    )


@dataclass(frozen=True, slots=True)
class Condition(Checked):
    """A requirement on one object: its state, or an amount of what its kind counts.

    A `namespace` of None is the gate's own, a `state` of None the first one in `STATES`. Without a `key`, a keyed gate
    means the same key of a keyed object that opens.

    The `type` of a further kind has its group, as in `Certificate.v1.cert-manager.io`. Its `state` is the type of a
    status condition, by default `Ready`.
    """

    _alternatives: ClassVar[Mapping[str, Mapping[str, Shape]]] = {
        "type": {
            "apiVersion": Shape(form="string", description="The API group and version of the kind."),
            "kind": Shape(form="string", description="Any namespaced kind, in place of a type."),
        },
        "state": {
            "condition": Shape(
                form="string", description="With a kind, the condition that must be true, by default Ready."
            ),
        },
    }

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule(
            "has(self.type) ? !has(self.kind) && !has(self.apiVersion) && !has(self.condition) "
            ": has(self.kind) && !has(self.state)",
            _FORMS,
        ),
        *_state_rules(),
        Rule(
            f"!has(self.value) || !has(self.type) || self.type in {list(AMOUNTS)}",
            f"a value goes with {either(list(AMOUNTS))}: only they count something",
        ),
        Rule(
            f"!has(self.key) || !has(self.type) || self.type in {[str(kind) for kind in Kind]}",
            "a key goes with Konductor's own kinds: only they have keys",
        ),
        *(
            Rule(
                f"!has(self.value) || !has(self.type) || self.type != '{kind}' || !has(self.state) || "
                f"self.state in {_names_of(kind, STATES[kind][0])}",
                f"the value of {_article(kind)} goes with the state {STATES[kind][0]}: it is the least of its {amount}",
            )
            for kind, amount in AMOUNTS.items()
        ),
    )

    type: str = field(
        metadata=Shape(
            form="choice", description="The kind of the object.", choices=tuple(STATES), pattern=QUALIFIED_PATTERN
        ).metadata()
    )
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
        metadata=count(
            "A minimum instead of the state: completions, replicas, endpoints, arrivals or free permits.", minimum=1
        ),
    )
    key: str | None = field(
        default=None,
        kw_only=True,
        metadata=text("The key of a keyed object, by default the gate's own if the object opens."),
    )

    @classmethod
    def from_dict(cls, document: object, *, where: str = "spec") -> Self:
        """Build a condition from either of its forms in a manifest. Raises `InvalidInput`."""
        if isinstance(document, Mapping):
            refuse_unknown(
                document, [*(model_field.name for model_field in fields(cls)), "apiVersion", "kind", "condition"], where
            )
            document = _with_type(document, where)
            _require_group(document.get("type"), f"{where}.type", "write its apiVersion and kind instead")
        return super(Condition, cls).from_dict(document, where=where)

    def to_dict(self) -> dict[str, Any]:
        """Return the condition as a manifest has it."""
        document = Checked.to_dict(self)
        if self.type in STATES:
            return document
        kind = ApiKind.parse(document.pop("type"))
        if "state" in document:
            document["condition"] = document.pop("state")
        if kind.version:
            return {"apiVersion": kind.api_version, "kind": kind.name, **document}
        return {"kind": str(kind), **document}

    @property
    def wanted(self) -> str:
        """The required state, by its canonical name."""
        if self.state is None:
            return STATES[self.type][0] if self.type in STATES else "Ready"
        return OTHER_NAMES.get(self.type, {}).get(self.state, self.state)

    @classmethod
    def parse(cls, words: str) -> Self:
        """Parse a condition, `[NAMESPACE/]TYPE/NAME[/KEY][=STATE][:VALUE]`, with the type as kubectl spells it.

        Raises `InvalidInput`.
        """
        match = _TEXT.fullmatch(_with_escaped_key(words))
        path = match[1].split("/") if match else [""]
        # Three parts are `NAMESPACE/TYPE/NAME`, or for one of Konductor's kinds `TYPE/NAME/KEY`.
        begins_with_kind = path[0].lower() in {kind.key for kind in Kind} or len(path) == 2
        kind_index = 0 if begins_with_kind else 1
        if len(path) == 1 and _is_bare_name(path[0]):
            raise InvalidInput(
                f"condition {quoted(words)} has no kind: put the kind before the name, like job/{path[0]} or "
                f"service/{path[0]}"
            )
        if not match or not all(path) or len(path) < kind_index + 2:
            raise InvalidInput(
                f"condition {quoted(words)} is not valid: write [NAMESPACE/]TYPE/NAME[/KEY][=STATE][:VALUE], "
                "like job/migrate, deployment/web=Available or semaphore/slots:2"
            )

        _, state, value = match.groups()
        kind = path[kind_index]
        target = "/".join(path[kind_index + 1 :])
        name, key = split_key(target, f"condition {quoted(words)}: name")
        if value is not None and not (value.isascii() and value.isdigit() and len(value) < 10):
            raise InvalidInput(f"condition {quoted(words)} has the value {quoted(value)}: write a whole number")
        kind = _type_of(kind)
        _require_group(kind, "type", "add its API group, as in certificate.cert-manager.io/NAME, or .v1 if it has none")
        return cls(
            type=kind,
            name=name,
            namespace=path[0] if kind_index else None,
            state=state,
            value=None if value is None else int(value),
            key=key or None,
        )

    def _cross_check(self) -> None:
        if self.type not in STATES:
            object.__setattr__(self, "type", _type_of(self.type))
        if self.key is not None:
            check_key(self.key, f"condition {self}: key")
            if self.type not in set(Kind):
                raise InvalidInput(f"condition {self} has a key, but {_article(self.type)} has none: leave it out")
        if self.type not in STATES:
            self._check_further_kind()

        # The state. A further kind takes any.
        states = STATES.get(self.type) or (self.wanted,)
        is_text = isinstance(self.state, str)
        if self.state is not None and not (is_text and self.wanted in states):
            guess = did_you_mean(self.state, states) if is_text else None
            remedy = f"did you mean {guess}?" if guess else f"use {either(states)}"
            raise InvalidInput(f"condition {self} wants the state {quoted(self.state)}, which is unknown: {remedy}")

        # The value.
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

    def _check_further_kind(self) -> None:
        kind = ApiKind.parse(self.type)
        if kind.is_secret:
            raise InvalidInput(f"condition {self} names a Secret, which gates never read: {kind.instead_of_waiting}")
        if self.state is not None and not (isinstance(self.state, str) and _CONDITION_TYPE.fullmatch(self.state)):
            raise InvalidInput(
                f"condition {self} wants {quoted(self.state)}: write the type of a status condition that must be true, "
                "like Ready"
            )

    def __str__(self) -> str:
        where = f"{self.namespace}/" if self.namespace else ""
        return f"{where}{self.type.lower()}/{join_key(self.name, self.key or '')}"


def _read_conditions(stored_json: str) -> tuple[Condition, ...]:
    """Return the conditions that Redis stores as JSON. Those of further kinds are stored as a manifest has them."""
    return tuple(Condition.from_dict(item) if "kind" in item else Condition(**item) for item in json.loads(stored_json))


@dataclass(frozen=True, slots=True)
class GateSpec(Spec):
    """The spec of a gate. Without conditions it can only be opened manually; a `timeout_ms` of None never fails it."""

    kind: ClassVar[Kind] = Kind.GATE
    about: ClassVar[str] = "Opens when all of its conditions are met. Any number of pods can wait for it."
    _derived: ClassVar[tuple[str, ...]] = ("total",)

    conditions: tuple[Condition, ...] = field(
        default=(),
        metadata=parts("The conditions. The gate opens when all are met at the same time.", Condition, CONDITIONS_MAX)
        | stored(codec=Codec(json_list(Condition).encode, _read_conditions)),
    )
    timeout_ms: int | None = field(
        default=None,
        metadata=duration(
            "The gate fails if it is not open this long after it was created, reset or given other conditions.",
            minimum_ms=1,
        )
        | stored(unset="0"),
    )

    @property
    def total(self) -> int:
        """The number of conditions."""
        return len(self.conditions)

    def conditions_hash(self, namespace: str) -> str:
        """Return a hash of what the conditions mean in a namespace, whatever their order and spelling."""
        from hashlib import sha256  # slow to import

        meanings = []  # statuses store the hash: with another formula, a restore would discard their verdicts
        for condition in self.conditions:
            kind = ApiKind.parse(condition.type)
            target = (kind.name.lower(), kind.group, condition.namespace or namespace, condition.name, condition.key)
            meanings.append(json.dumps([*target, condition.wanted.lower(), condition.value]))
        return sha256("".join(sorted(meanings)).encode()).hexdigest()[:16]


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
    remedy: str = field(
        default="", metadata=text("What to do if the object's kind cannot be read.", sparse=True), kw_only=True
    )
    is_superseded: bool = field(default=False, metadata=internal(), kw_only=True)
    """True if superseded work keeps it from being met. Redis stores this beside the checks, by their indexes."""

    @property
    def ref(self) -> ObjectRef:
        """The object."""
        return ObjectRef(self.type, self.namespace, self.name, self.key or "")


ABSENT: Final = "does not exist"
"""The state in the message of a `Check` whose object is missing."""


def observed_state(message: str) -> str:
    """Return the state in the message of a `Check`: `Failed` for `Failed, 0/1 completions`.

    A stored check has no field for the state of its object.
    """
    return message.partition(", ")[0]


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
    total: int = field(metadata=count("The number of conditions.") | restored())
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
    revised_ms: int | None = field(
        default=None,
        metadata=moment("The time at which its conditions or its cluster last changed.", name="revisedAt") | restored(),
    )
    is_outdated: bool = field(
        default=False,
        metadata=flag("True for a key that was decided under earlier conditions, which its checks show.", sparse=True)
        | restored("outdated"),
    )
    reason: str | None = field(
        default=None, metadata=text("The unmet conditions, or the reason of the failure.", sparse=True) | restored()
    )
    checks: tuple[Check, ...] = field(
        default=(),
        metadata=items("The state of each condition; once there is a verdict, the state at that time.", Check)
        | restored(codec=json_list(Check)),
    )
    present_checks: tuple[Check, ...] = field(
        default=(),
        metadata=items("The present state of each condition, if any has changed since a failure.", Check, sparse=True)
        | stored(codec=json_list(Check)),
    )
    is_superseded: bool = field(default=False, metadata=superseded_flag())
    has_later_success: bool = field(default=False, metadata=internal())
    """True for a key if the key of a later run has opened."""
    superseded_checks: str = field(
        default="",
        metadata=text("The indexes of the checks that superseded work leaves unmet, separated by spaces.", sparse=True)
        | restored(),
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
    def decided_ms(self) -> int | None:
        """The time of the verdict; None while there is none."""
        return self.opened_ms or self.failed_ms

    @property
    def latest_checks(self) -> tuple[Check, ...]:
        """The last known state of each condition. The conditions of an open gate are not followed."""
        return self.present_checks or self.checks

    @property
    def unattended(self) -> bool:
        """True if the conditions are not being evaluated although a waiter requests it."""
        return self.asked_ms is not None and self.asked_ms + UNATTENDED_AFTER <= self.now_ms

    def to_dict(self) -> dict[str, Any]:
        """Return the flat JSON of `koncli gate status`; `checks` has what the conditions of the spec say."""
        document = Status.to_dict(self)
        document.pop("conditions", None)
        return document
