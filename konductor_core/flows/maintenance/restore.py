"""Restore objects that Redis has lost from their last known state."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Literal, TypeAlias

from konductor_core.flows.protocol.objects import arguments, compact, finish
from konductor_core.flows.protocol.steps import Call, Flow
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.models import Check, GateVerdict, Pause, Spec
    from konductor_core.storage.keys import ObjectKeys

__all__ = [
    "RecoveredBarrier",
    "RecoveredGate",
    "RecoveredLease",
    "RecoveredPermits",
    "RecoveredState",
    "RecoveredWaitGroup",
    "restore",
]

PERMITS: Final = FUNCTIONS["permit_import"]
BARRIER: Final = FUNCTIONS["barrier_import"]
WAITGROUP: Final = FUNCTIONS["waitgroup_import"]
GATE: Final = FUNCTIONS["gate_import"]


@dataclass(frozen=True, slots=True)
class RecoveredLease:
    """The last known state of a lease. With a `ttl_ms` of 0 it never expires. A shared one lists `members`."""

    holder: str
    token: int
    permits: int
    since_ms: int
    ttl_ms: int
    pod: str = ""
    uid: str = ""
    node: str = ""
    client: str = ""
    is_hold: bool = False
    members: tuple[str, ...] = ()
    slots: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RecoveredPermits:
    """The last known state of an object that grants permits."""

    epoch: str
    created_ms: int
    leases: tuple[RecoveredLease, ...] = ()
    done_ms: int = 0
    """When the work of a Once was done, or 0 if it is not."""
    executor: str = ""
    result: str = ""
    pause_ms: int = 0
    """The time for which no key and no slot is granted, because leases of some are lost."""
    newest: str = ""
    """The newest request of a mutex with `onConflict`."""
    pause: Pause | None = None


@dataclass(frozen=True, slots=True)
class RecoveredBarrier:
    """The last known state of a barrier: each arrival with ID, time and name, and when it opened or failed."""

    epoch: str
    created_ms: int
    phase: Literal["Waiting", "Open", "Failed"]
    arrivals: tuple[tuple[str, int, str], ...] = ()
    decided_ms: int = 0
    reason: str = ""
    cycle: int = 1
    reopened_ms: int = 0
    deadline_ms: int = 0


@dataclass(frozen=True, slots=True)
class RecoveredWaitGroup:
    """The last known state of a wait group. `members` has ID, time and name of the unfinished ones."""

    epoch: str
    created_ms: int
    round: int
    added: int
    anonymous: int
    done_ms: int = 0
    members: tuple[tuple[str, int, str], ...] = ()
    finished: tuple[tuple[str, int, str], ...] = ()
    failed_ms: int = 0
    reason: str = ""
    reopened_ms: int = 0


@dataclass(frozen=True, slots=True)
class RecoveredGate:
    """The last known state of a gate. `decided_ms` is when it opened or failed, `override` its manual override."""

    epoch: str
    created_ms: int
    verdict: GateVerdict
    decided_ms: int = 0
    override: Literal["Open", "Closed", ""] = ""
    reason: str = ""
    met: int = 0
    checks: tuple[Check, ...] = ()


RecoveredState: TypeAlias = "RecoveredPermits | RecoveredBarrier | RecoveredWaitGroup | RecoveredGate"


def restore(
    keys: ObjectKeys,
    spec: Spec,
    labels: Mapping[str, str],
    owner: str,
    state: RecoveredState,
    *,
    within: str = "",
) -> Flow[bool]:
    """Restore an object with this spec; return False if it exists or was deleted a moment ago.

    Each lease gets its full TTL from now. Leases that were released since are left out. Keys are restored before their
    object, with its epoch as `within`.
    """
    head = (owner, compact(dict(labels)), *arguments(spec.of_key(keys.key)), within, state.epoch, state.created_ms)
    if isinstance(state, RecoveredPermits):
        answer = yield from finish(Call(PERMITS, keys.meta, (*head, *_leases(state))))
    elif isinstance(state, RecoveredWaitGroup):
        answer = yield Call(WAITGROUP, keys.meta, (*head, *_waitgroup(state)))
    elif isinstance(state, RecoveredGate):
        answer = yield Call(GATE, keys.meta, (*head, *_gate(state)))
    else:
        answer = yield Call(BARRIER, keys.meta, (*head, *_latch(state)))
    return bool(answer.reply[0] == Code.RESTORED)


def _leases(state: RecoveredPermits) -> list[str | int]:
    row: list[str | int] = [state.done_ms, state.executor, state.result, state.pause_ms, state.newest]
    row.append(state.pause.stored if state.pause else "")
    for each in state.leases:
        row += (each.holder, each.token, each.permits, each.since_ms, each.ttl_ms, each.pod, each.uid, each.node)
        row += (each.client, int(each.is_hold), "\n".join(each.members), " ".join(each.slots))
    return row


def _latch(state: RecoveredBarrier) -> list[str | int]:
    row: list[str | int] = [
        state.phase,
        state.decided_ms,
        state.reason,
        state.cycle,
        state.reopened_ms,
        state.deadline_ms,
    ]
    return row + _flat(state.arrivals)


def _waitgroup(state: RecoveredWaitGroup) -> list[str | int]:
    row: list[str | int] = [state.round, state.added, state.anonymous, state.done_ms, state.failed_ms, state.reason]
    return [*row, state.reopened_ms, len(state.members), *_flat(state.members + state.finished)]


def _gate(state: RecoveredGate) -> tuple[str | int, ...]:
    checks = compact([each.to_dict() for each in state.checks])
    return (state.verdict, state.decided_ms, state.override, state.reason, state.met, checks)


def _flat(rows: tuple[tuple[str, int, str], ...]) -> list[str | int]:
    return [part for row in rows for part in row]
