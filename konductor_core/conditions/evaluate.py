"""Decides whether a gate opens, from observed states of other objects. Pure.

The controller and the local runner supply the states. A condition on a missing object is not met yet. One that can
no longer be met fails the gate.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.models import Check
from konductor_core.values.identity import GROUP, ObjectRef
from konductor_core.values.legacy import ABSENT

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

NAMED: Final = 3
"""The number of unmet conditions named in a reason."""


@dataclass(frozen=True, slots=True)
class ConditionsVerdict:
    """The result of evaluating conditions. `reason` names unmet conditions, or the cause of the failure."""

    phase: GateVerdict
    met: int = 0
    reason: str = ""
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

    A gate without conditions waits until it is opened manually. Work that the checks `before` show as superseded stays
    so after its deletion.
    """
    checks: list[Check] = []
    failed: list[str] = []
    missing: list[str] = []
    superseded = {check.ref for check in before if check.is_superseded}
    needs_action = False
    for condition in spec.conditions:
        reference = reference_of(condition, namespace)
        check, hopeless = check_condition(condition, reference, observed_states.get(reference), namespace)
        is_superseded = (
            observed_states[reference].is_superseded if reference in observed_states else reference in superseded
        )
        checks.append(replace(check, is_superseded=is_superseded and not check.met))
        needs_action |= hopeless and not is_superseded
        if not check.met:
            (failed if hopeless else missing).append(f"{reference.relative_to(namespace)}: {check.message}")
    met = len(checks) - len(failed) - len(missing)
    is_superseded = not needs_action and any(check.is_superseded for check in checks)
    if failed:
        return ConditionsVerdict("Failed", met, _listed(failed), tuple(checks), is_superseded)
    return ConditionsVerdict(
        "Waiting" if missing or not checks else "Open", met, _listed(missing), tuple(checks), is_superseded
    )


def is_news(status: GateStatus, verdict: ConditionsVerdict) -> bool:
    """True if the verdict differs from the gate's status, or a waiter has requested an evaluation."""
    shown = (status.verdict, status.met, status.reason or "", status.checks)
    return status.asked_ms is not None or shown != (verdict.phase, verdict.met, verdict.reason, verdict.checks)


def present_state(gate: GateStatus) -> str:
    """Describe the conditions that are unmet now, or have become met since a gate failed. Empty without a change."""
    met_then = {check.ref for check in gate.checks if check.met}
    checks = [check for check in gate.present_checks if not check.met or check.ref not in met_then]
    checks.sort(key=lambda check: check.met)
    return _listed([f"{check.ref.relative_to(gate.namespace)}: {check.message}" for check in checks])


def check_condition(
    condition: Condition, reference: ObjectRef, observed_state: ObservedState | None, home: str
) -> tuple[Check, bool]:
    """Return the state of a condition, and whether it can no longer be met."""
    met, hopeless, message = False, False, ABSENT
    if observed_state is not None:
        observed_state = observed_state.about(condition.wanted)
        if condition.value is None:
            met, hopeless = (
                condition.wanted in observed_state.states,
                condition.wanted in observed_state.unreachable_states,
            )
        else:
            met, hopeless = observed_state.amount >= condition.value, observed_state.is_final
        shows_all = observed_state.detail and reference.namespace == home
        message = f"{observed_state.summary}, {observed_state.detail}" if shows_all else observed_state.summary
    kind, namespace, name, key = reference
    check = Check(kind, name, namespace, condition.wanted, condition.value, key=key or None, met=met, message=message)
    if observed_state is not None and observed_state.remedy:
        check = replace(check, message=f"{message}: {observed_state.remedy}", remedy=observed_state.remedy)
    return check, hopeless and not met


def _listed(phrases: list[str]) -> str:
    rest = len(phrases) - NAMED
    return "; ".join([*phrases[:NAMED], *([f"and {rest} more"] if rest > 0 else [])])


# ------------------------------------------------------------------------------------------------- other namespaces


GATES_FROM: Final = f"{GROUP}/gates-from"
"""Annotation of a namespace: the other namespaces whose gates may read its objects."""


def may_look(allowed: str | None, namespace: str) -> bool:
    """True if gates of `namespace` may refer to a namespace whose annotation `GATES_FROM` has the value `allowed`.

    It lists namespaces with commas; `*` stands for all. Without it none may.
    """
    return not {namespace, "*"}.isdisjoint(each.strip() for each in (allowed or "").split(","))


def forbidden(reference: ObjectRef, home: str) -> ObservedState:
    """Return the state for an object that gates of the namespace `home` may not refer to."""
    return ObservedState(f"namespace {reference.namespace} does not name {home} in {GATES_FROM}")
