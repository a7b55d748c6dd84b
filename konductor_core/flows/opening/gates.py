"""Define gates, open and close them manually, store the result of their conditions, and wait for them.

A *latch* is a barrier, wait group, gate or Once: an object that opens for all its waiters at once. An *epoch*
identifies one life of an object, from its creation or reset to the next.
"""

from typing import TYPE_CHECKING, ClassVar, Final, Literal, NamedTuple

from konductor_core import flows
from konductor_core.errors import GateFailed, InvalidInput, KonductorError, Unavailable
from konductor_core.flows.opening.latches import LatchWait, check_replicas, failure_hint, since
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.steps import REPORTED, Call, Flow
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import SECOND, UNATTENDED_AFTER, about
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.conditions.evaluate import ConditionsVerdict
    from konductor_core.flows.opening.latches import LatchState
    from konductor_core.flows.protocol.objects import Defined
    from konductor_core.models import Check, GateSpec, GateStatus
__all__ = ["Overridden", "Passed", "define", "evaluate", "in_run", "override", "recheck", "targets_of", "wait"]

EVALUATE: Final = FUNCTIONS["gate_evaluate"]
OVERRIDE: Final = FUNCTIONS["gate_override"]

OLD_FAILURE: Final = 5 * SECOND
"""The age from which a message says when a gate failed: the objects that its reason names may have changed since."""

OPENING: Final = frozenset(kind for kind in Kind if kind.opens)
"""The kinds of latches."""


class Overridden(NamedTuple):
    """The result of a manual override."""

    changed: bool
    """False if the gate had the same override before."""
    phase: Literal["Waiting", "Open", "Closed", "Failed"]
    """The object's phase after the call."""
    epoch: str
    """The ID of the object's present life; a reset or a new creation changes it."""


class Passed(NamedTuple):
    """An open gate."""

    met: int
    """The number of conditions that were met. It can be below `total` if the gate was opened manually."""
    total: int
    """The number of its conditions."""
    epoch: str
    """The ID of the object's present life; a reset or a new creation changes it."""
    open_ms: int = 0
    """The time for which it had been open when the wait began."""

    @property
    def summary(self) -> str:
        """The reason why it opened, for messages."""
        by_hand = self.met < self.total or not self.total
        return "open: opened manually" if by_hand else f"open{since(self.open_ms)}: {self.met}/{self.total} met"


class _GateWait(LatchWait[Passed]):
    """A wait until a gate is open."""

    function: ClassVar[str] = FUNCTIONS["gate_wait"]

    def arguments(self, _cycle: int) -> tuple[str | int, ...]:
        return (self.request,)

    def describe(self, state: LatchState) -> str:
        count, target, reason = state.current, state.target, state.note
        phase, unattended = state.details or ("Waiting", 0)
        if phase == "Closed":
            return "closed manually"
        if not target:
            return "waiting to be opened manually"
        if unattended:
            return (
                f"{count}/{target} met, but its conditions were not evaluated for {about(UNATTENDED_AFTER)}: "
                f"is the controller running? To open it manually: koncli gate open {self.keys.target}"
            )
        return f"{count}/{target} met" + (f", {reason}" if reason else "")

    def result(self, state: LatchState) -> Passed:
        return Passed(state.current, state.target, state.epoch, state.open_ms)

    def _failed(self, state: LatchState) -> Flow[GateFailed]:
        age = f" (decided {about(state.failed_for_ms)} ago)" if state.failed_for_ms >= OLD_FAILURE else ""
        hint = yield from failure_hint(self.keys)
        return GateFailed(f"{self.keys.id} has failed: {state.note}{age}", hint=hint)


def define(keys: ObjectKeys, spec: GateSpec, labels: Mapping[str, str] | None, owner: str) -> Flow[Defined]:
    """Create a gate or update it to this spec. Raises `InvalidInput` if that adds a dependency cycle, and `Owned`."""
    from konductor_core.conditions.cycles import CycleSearch, gates_to_open

    start = ObjectRef(Kind.GATE, keys.namespace, keys.name)
    targets = gates_to_open(spec.conditions, keys.namespace)
    stored_targets = (yield from targets_of(start, keys.namespace)) if targets else []
    search = CycleSearch(start, [target for target in targets if target not in stored_targets])
    while search.pending:
        gate = search.next()
        search.add(gate, (yield from targets_of(gate, keys.namespace)))
    if search.cycle:
        raise InvalidInput(
            f"{keys.id} would never open: {search.describe()}", hint="leave one of these conditions out of its gate"
        )
    return (yield from objects.define(keys, spec, labels, owner))


def targets_of(gate: ObjectRef, own_namespace: str) -> Flow[list[ObjectRef]]:
    """Return the gates that a gate waits for; none if it does not exist, or if another namespace may not be read."""
    from konductor_core.conditions.cycles import gates_to_open

    try:
        status = yield from flows.snapshots.read_gate(ObjectKeys(gate.namespace, Kind.GATE, gate.name))
    except Unavailable as error:
        if gate.namespace == own_namespace or error.is_transient:
            raise
        return []
    except KonductorError:
        return []
    return gates_to_open(status.spec.conditions, gate.namespace)


def in_run(status: GateStatus) -> Flow[GateSpec]:
    """Return the spec that applies to one key of a gate.

    A condition that names a keyed latch without a key means that latch's key of the same name as the gate's.
    """
    from dataclasses import replace

    conditions = []
    for condition in status.spec.conditions:
        target = None
        if status.key and condition.key is None and condition.type in OPENING:
            namespace, kind = condition.namespace or status.namespace, Kind(condition.type)
            target = yield from objects.find(ObjectKeys(namespace, kind, condition.name, run=status.key))
        conditions.append(replace(condition, key=target.key) if target and target.key else condition)
    return replace(status.spec, conditions=tuple(conditions))


def override(keys: ObjectKeys, to: Literal["Open", "Closed", ""]) -> Flow[Overridden]:
    """Open or close a gate manually. With an empty `to`, its conditions decide again.

    Raises `NotFound`, `Unavailable` (also if too few replicas acknowledged it).
    """
    answer = yield Call(OVERRIDE, keys.meta, (new_request_id(), to), REPORTED)
    code, _, epoch, phase = answer.reply
    if code == Code.ABSENT:
        raise objects.absent(keys)
    check_replicas(answer, f"the override of {keys.id}", "repeat it")
    return Overridden(changed=code == Code.UPDATED, phase=phase, epoch=epoch)


def evaluate(keys: ObjectKeys, epoch: str, spec: GateSpec, verdict: ConditionsVerdict) -> Flow[bool]:
    """Store the verdict on the conditions of `spec`, and return whether that changed the gate.

    Redis ignores a verdict that is out of date: if the gate has a new epoch or new conditions, or is decided already.
    """
    from konductor_core.models.storing import compact, encode_spec  # slow to import, and waiters need no models

    conditions = encode_spec(spec)["conditions"]
    checks = compact([check.to_dict() for check in verdict.checks])
    indexes = " ".join(str(index) for index, check in enumerate(verdict.checks) if check.is_superseded)
    superseded = "1" if verdict.is_superseded else ""
    args = (epoch, conditions, verdict.phase, verdict.met, verdict.reason, checks, superseded, indexes)
    answer = yield Call(EVALUATE, keys.meta, args)
    return bool(answer.reply[0] == Code.UPDATED)


def recheck(keys: ObjectKeys, status: GateStatus, checks: Sequence[Check]) -> Flow[None]:
    """Store the present state of a failed gate's conditions, unless the gate shows that state already."""
    from konductor_core.models.storing import compact, encode_spec

    present = [check.to_dict() for check in checks]
    if present == [check.to_dict() for check in status.checks]:
        present = []  # nothing has changed since the failure, so the gate needs no second list
    if present != [check.to_dict() for check in status.present_checks]:
        args = (status.epoch, encode_spec(status.spec)["conditions"], compact(present))
        yield Call(FUNCTIONS["gate_recheck"], keys.meta, args)


def wait(keys: ObjectKeys, timeout_ms: int | None, *, must_exist: bool = False, who: str = "") -> Flow[Passed]:
    """Wait until the gate is open: without end for a timeout of None; 0 asks once.

    Raises `WaitTimeout`, `GateFailed`, `NotFound` (with `must_exist`), `Unavailable`.
    """
    return (yield from _GateWait(keys, who=who).run(timeout_ms, must_exist=must_exist))
