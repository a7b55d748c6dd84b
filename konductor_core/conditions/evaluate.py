"""Decides whether a Gate opens, from the observed states of the objects that its conditions name. Does no I/O.

The controller supplies the states. A condition on a missing object is not met yet. A condition that can no longer be
met, such as the completion of a failed Job, fails the Gate.

Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it. That is no failure that anyone must repair.
"""

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.observed_states import UNUSED_KEY, ObservedState
from konductor_core.models import Check
from konductor_core.models.gate import ABSENT
from konductor_core.values.identity import GROUP, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.models import Condition, GateSpec, GateStatus, GateVerdict

__all__ = [
    "GATES_FROM",
    "ConditionsVerdict",
    "check_condition",
    "forbidden",
    "is_news",
    "judge",
    "may_look",
    "present_state",
    "reference_of",
    "references",
]

MAX_CONDITIONS_IN_REASON: Final = 3
"""The most conditions that a reason lists. Further conditions are only counted."""


@dataclass(frozen=True, slots=True)
class ConditionsVerdict:
    """The result of evaluating all conditions of a gate."""

    phase: GateVerdict
    met: int = 0
    """The number of conditions that are met."""
    reason: str = ""
    """Names the conditions that have failed the gate, or else the unmet ones."""
    checks: tuple[Check, ...] = field(default=())
    is_superseded: bool = False
    """True if the gate fails or cannot open, only because of superseded work."""

    @property
    def total(self) -> int:
        """The number of conditions."""
        return len(self.checks)


def reference_of(condition: Condition, namespace: str) -> ObjectRef:
    """Return the object that a condition of a gate in `namespace` refers to."""
    return ObjectRef(condition.type, condition.namespace or namespace, condition.name, condition.key or "")


def references(spec: GateSpec, namespace: str) -> tuple[ObjectRef, ...]:
    """Return the objects that the conditions of a gate in `namespace` refer to, each once."""
    return tuple(dict.fromkeys(reference_of(condition, namespace) for condition in spec.conditions))


def judge(
    spec: GateSpec, namespace: str, observed_states: Mapping[ObjectRef, ObservedState], before: Sequence[Check] = ()
) -> ConditionsVerdict:
    """Return the verdict on a gate in `namespace`. An object without a state counts as missing.

    A gate without conditions waits until it is opened manually. `before` has the checks of the previous verdict: an
    object that they show as superseded stays so after its deletion.
    """
    checks: list[Check] = []
    failed: list[str] = []
    pending: list[str] = []
    superseded_before = {check.ref for check in before if check.is_superseded}
    needs_action = False
    for condition in spec.conditions:
        reference = reference_of(condition, namespace)
        check, is_hopeless = check_condition(condition, reference, observed_states.get(reference), namespace)
        if observed_states.get(reference) in (None, UNUSED_KEY):
            is_superseded = reference in superseded_before
        else:
            is_superseded = observed_states[reference].is_superseded
        checks.append(replace(check, is_superseded=is_superseded and not check.met))
        needs_action |= is_hopeless and not is_superseded
        if not check.met:
            phrases = failed if is_hopeless else pending
            phrases.append(f"{reference.relative_to(namespace)}: {check.message}")

    met = len(checks) - len(failed) - len(pending)
    is_gate_superseded = not needs_action and any(check.is_superseded for check in checks)
    if failed:
        return ConditionsVerdict("Failed", met, _join_first_phrases(failed), tuple(checks), is_gate_superseded)
    phase: GateVerdict = "Waiting" if pending or not checks else "Open"
    return ConditionsVerdict(phase, met, _join_first_phrases(pending), tuple(checks), is_gate_superseded)


def is_news(status: GateStatus, verdict: ConditionsVerdict) -> bool:
    """Return whether the verdict differs from the gate's status in Redis, or a waiter has requested an evaluation."""
    stored = (status.verdict, status.met, status.reason or "", status.checks)
    return status.asked_ms is not None or stored != (verdict.phase, verdict.met, verdict.reason, verdict.checks)


def present_state(gate: GateStatus) -> str:
    """Describe a failed gate's conditions as they are now: the unmet ones, then those met since the failure.

    The result is empty if nothing has changed since the gate failed.
    """
    met_at_failure = {check.ref for check in gate.checks if check.met}
    checks = [check for check in gate.present_checks if not check.met or check.ref not in met_at_failure]
    checks.sort(key=lambda check: check.met)
    return _join_first_phrases([f"{check.ref.relative_to(gate.namespace)}: {check.message}" for check in checks])


def check_condition(
    condition: Condition, reference: ObjectRef, observed_state: ObservedState | None, home: str
) -> tuple[Check, bool]:
    """Compare a condition with its object's state. Return the check, and whether it can no longer be met.

    `observed_state` is None for a missing object. `home` is the namespace of the gate or pod that waits: the message
    has details only of an object in that namespace.
    """
    met = hopeless = False
    message = ABSENT
    if observed_state is not None:
        observed_state = observed_state.about(condition.wanted)
        if condition.value is None:
            met = condition.wanted in observed_state.states
            hopeless = condition.wanted in observed_state.unreachable_states
        else:
            met = observed_state.amount >= condition.value
            hopeless = observed_state.is_final
        shows_detail = observed_state.detail and reference.namespace == home
        message = f"{observed_state.summary}, {observed_state.detail}" if shows_detail else observed_state.summary
    kind, namespace, name, key = reference
    check = Check(kind, name, namespace, condition.wanted, condition.value, key=key or None, met=met, message=message)
    if observed_state is not None and observed_state.remedy:
        check = replace(check, message=f"{message}: {observed_state.remedy}", remedy=observed_state.remedy)
    return check, hopeless and not met


def _join_first_phrases(phrases: list[str]) -> str:
    """Join the first few phrases with semicolons, and count the others: `a; b; c; and 2 more`."""
    shown = phrases[:MAX_CONDITIONS_IN_REASON]
    omitted = len(phrases) - len(shown)
    if omitted:
        shown.append(f"and {omitted} more")
    return "; ".join(shown)


# ------------------------------------------------------------------------------------------------- other namespaces


GATES_FROM: Final = f"{GROUP}/gates-from"
"""Annotation of a namespace: the other namespaces whose gates may read its objects."""


def may_look(allowed: str | None, namespace: str) -> bool:
    """Return whether the gates and pods of `namespace` may refer to objects of another namespace.

    `allowed` is the other namespace's annotation `GATES_FROM`: names separated by commas, or `*` for all. Without the
    annotation, no namespace may.
    """
    allowed_names = {name.strip() for name in (allowed or "").split(",")}
    return namespace in allowed_names or "*" in allowed_names


def forbidden(reference: ObjectRef, home: str) -> ObservedState:
    """Return the state for an object that gates of the namespace `home` may not refer to."""
    return ObservedState(f"namespace {reference.namespace} does not name {home} in {GATES_FROM}")
