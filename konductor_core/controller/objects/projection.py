"""Snapshots to the statuses of custom resources, and the smallest patch from one status to another. Pure.

A status has no field that changes by itself, such as the time of the snapshot. So an idle object is never patched.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from konductor_core.conditions.evaluate import present_state
from konductor_core.explain.live.past_failures import is_past_failure
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.crd_schema import LEFT_OUT
from konductor_core.models.gate import GateStatus
from konductor_core.models.lease import LeaseStatus
from konductor_core.models.once import OnceStatus
from konductor_core.models.pauses import Pause
from konductor_core.models.permits import PermitStatus
from konductor_core.models.semaphore import SemaphoreStatus
from konductor_core.models.waitgroup import WaitGroupStatus
from konductor_core.values.durations import MAX_MS, rfc3339, to_text

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models.objects import Status

__all__ = ["DEGRADED", "EVICTS", "Problem", "project", "project_absent", "status_patch"]

DEGRADED: Final = "Degraded"
"""The reason of the Event about state that could not be restored."""

EVICTS: Final = "RedisEvicts"
"""The reason of `Durable=False`, a condition that objects have only while Redis evicts keys."""

MAX_BYTES: Final = 512 * 1024
"""The longest list in a status, in bytes of JSON: the API server refuses objects above 1.5 MB."""

_NO_NEWS: Final = frozenset({"counters", "observedEvent", "renewals"})

_LISTS: Final = {
    "holders": "holdersTotal",
    "waiters": "waiting",
    "arrivals": "arrivalsTotal",
    "members": "membersTotal",
    "finished": "finishedTotal",
    "listeners": "listening",
}
"""Lists that may be cut, with the field that has their full length."""


_NOT_OF_KEYS: Final = frozenset({"counters", "renewals", "expires", "waiters", "listeners", "presentChecks"})
"""Fields that the keys listed in a status do not have: they change often, and are not restored."""


@dataclass(frozen=True, slots=True)
class Problem:
    """The reason why a resource is not ready: one word and a sentence."""

    reason: str
    message: str


@dataclass(frozen=True, slots=True)
class _StatusCondition:
    type: str
    holds: bool
    reason: str
    message: str


def project(
    status: Status,
    before: Mapping[str, Any],
    generation: int,
    problem: Problem | None = None,
    keys: KeysStatus | None = None,
    *,
    room: int = MAX_BYTES,
    eviction: str = "",
) -> dict[str, Any]:
    """Return the CR status that shows a snapshot.

    `before` is the status that the custom resource has: conditions whose truth has not changed keep the time of their
    last transition. `generation` is that of the spec in force, or of the one that has a `problem`. For a keyed object
    with `keys`, it lists them, and shows the newest that is no past failure.
    `room` is the longest list, in bytes of JSON.
    """
    present = [key for key in (keys.statuses if keys else ()) if not _is_past(key)]
    shown = max(present, key=lambda each: (each.created_ms, each.key), default=status)
    document = _document(shown, before, room)
    if keys is not None:
        document = {name: value for name, value in document.items() if name not in {*_LISTS, "competitors"}}
        document |= {"epoch": status.epoch, "createdAt": rfc3339(status.created_ms), **_keys(keys, room)}
        document["keysSummary"] = f"showing {shown.key or 'no key'} ({keys.busy} of {keys.total} busy)"
        if isinstance(status, PermitStatus) and status.holds:
            document["holds"] = _document(status, {}, room)["holds"]
    others = [key for key in present if not _is_superseded(key)]
    if blocked := next(filter(None, map(_blocked_by, sorted((shown, *others), key=_is_superseded))), ""):
        document["blockedBy"] = blocked
    document["observedGeneration"] = generation
    is_short = room < MAX_BYTES and any(
        len(document.get(name, ())) < document.get(total, 0) for name, total in _LISTS.items()
    )
    conditions = [_ready(problem, is_short=is_short), *_conditions(shown)]
    if eviction:
        conditions.append(_StatusCondition("Durable", holds=False, reason=EVICTS, message=eviction))
    document["conditions"] = _merge(conditions, before, generation, status.now_ms)
    return document


def _is_past(key: Status) -> bool:
    """Tell if a run has failed or was superseded, a later run has succeeded, and nothing waits for this one."""
    if isinstance(key, BarrierStatus | WaitGroupStatus | GateStatus) and key.is_superseded:
        return key.has_later_success and not key.waiting
    return is_past_failure(key)


def _is_superseded(status: Status) -> bool:
    return isinstance(status, BarrierStatus | WaitGroupStatus) and status.is_superseded


def _blocked_by(status: Status) -> str:
    """Return the failed participant without which an object cannot open, or nothing."""
    if not isinstance(status, BarrierStatus | WaitGroupStatus) or not status.failures:
        return ""
    spare = status.spec.expected - status.spec.needed if isinstance(status, BarrierStatus) else 0
    if sum(max(1, failure.lost) for failure in status.failures) <= spare:
        return ""
    first, *others = sorted(status.failures, key=lambda failure: (not failure.needs_action, bool(failure.waited_for)))
    text = f"{first.shown[:100]}{f' and {len(others)} more' if others else ''}"
    outcome = "failed waiting" if first.waited_for else "failed"
    return f"{text} {outcome if first.needs_action else 'superseded'}" + (f" ({status.key})" if status.key else "")


def _keys(keys: KeysStatus, room: int) -> dict[str, Any]:
    """Return the fields that list the keys of an object, each with what can be restored of it."""
    rows = []
    for status in sorted(keys.statuses, key=lambda each: (each.created_ms, each.key), reverse=True):
        left_out = _NOT_OF_KEYS | status.spec.to_dict().keys() - {"permits"}  # an override may change them
        row = {name: value for name, value in _document(status, {}, room).items() if name not in left_out}
        for holder in row.get("holders", ()):
            holder.pop("expires", None)  # every renewal changes it
        rows.append(row)
    if len(_cut(rows, room)) < len(rows):  # the leases of further keys matter more
        for row in rows:
            row.pop("competitors", None)
    longest = {"longestTTL": to_text(int(min(keys.longest_ms, MAX_MS)))} if keys.longest_ms else {}
    return {"keys": _cut(rows, room), "keysTotal": keys.total, "keysBusy": keys.busy, **longest}


def _document(status: Status, before: Mapping[str, Any], room: int) -> dict[str, Any]:
    """Return the fields of a snapshot that a CR status has."""
    document = {name: value for name, value in status.to_dict().items() if name not in LEFT_OUT | {"kind"}}
    if isinstance(status, BarrierStatus):
        document["progress"] = f"{status.arrived}/{status.spec.expected}"
    if isinstance(status, GateStatus):
        document["progress"] = f"{status.met}/{status.total}"
        if status.decided_ms:
            document["decidedAt"] = rfc3339(status.decided_ms)
    if isinstance(status, LeaseStatus) and "expires" in document:
        document["expires"] = _shown_expiry(document, before, rfc3339(status.now_ms))
    if "holders" in document:
        # Redis has them in the order of their expiry, which every renewal changes.
        document["holders"].sort(key=lambda each: (each["since"], each["holder"]))
    for name in [
        name for name in (*_LISTS, "failures", "holds", "competitors") if isinstance(document.get(name), list)
    ]:
        document[name] = _cut(document[name], room)
    return document


def project_absent(before: Mapping[str, Any], generation: int, problem: Problem, now_ms: int) -> dict[str, Any]:
    """Return the CR status of an object that does not exist because its spec was never valid."""
    conditions = _merge([_ready(problem)], before, generation, now_ms)
    return {"observedGeneration": generation, "conditions": conditions}


def _shown_expiry(document: Mapping[str, Any], before: Mapping[str, Any], now: str) -> str:
    """Return the expiry to show for a lease. It changes only once the one shown before has passed."""
    fresh, shown = str(document["expires"]), str(before.get("expires", ""))
    return shown if before.get("token") == document["token"] and now < shown < fresh else fresh


def _cut(items: list[dict[str, Any]], room: int) -> list[dict[str, Any]]:
    """Cut a list to a number of bytes."""
    for shown, item in enumerate(items):
        room -= len(json.dumps(item, ensure_ascii=False).encode()) + 1
        if room < 0:
            return items[:shown]
    return items


def _ready(problem: Problem | None, *, is_short: bool = False) -> _StatusCondition:
    if problem is None:
        short = " Its lists are short, because the statuses of this namespace are long together." if is_short else ""
        return _StatusCondition("Ready", holds=True, reason="Applied", message=f"The spec is in force.{short}")
    return _StatusCondition("Ready", holds=False, reason=problem.reason, message=problem.message)


def _conditions(status: Status) -> list[_StatusCondition]:
    match status:
        case BarrierStatus():
            return _barrier_conditions(status)
        case GateStatus():
            return _gate_conditions(status)
        case PermitStatus(pause=Pause() as pause):
            end = f"until {rfc3339(pause.until_ms)}" if pause.until_ms else "until it is resumed"
            message = f"Paused {end} by {pause.by}" + (f": {pause.reason}" if pause.reason else ".")
            return [_StatusCondition("Available", holds=False, reason="Paused", message=message)]
        case SemaphoreStatus():
            free = f"{status.available} of {status.spec.permits} permits are free."
            return [_StatusCondition("Available", holds=status.available > 0, reason=status.phase, message=free)]
        case OnceStatus():
            runner = f"{status.executor} runs it." if status.executor else "It is not running."
            done = f"Done by {status.executor}." if status.phase == "Done" else runner
            return [_StatusCondition("Done", holds=status.phase == "Done", reason=status.phase, message=done)]
        case PermitStatus():
            who = f"Held by {status.first.holder}." if status.holders_total == 1 and status.first else ""
            held = who or (f"Held by {status.holders_total} holders." if status.holders_total else "It is free.")
            return [_StatusCondition("Available", holds=not status.holders_total, reason=status.phase, message=held)]
        case WaitGroupStatus():
            failed = (
                [_StatusCondition("Failed", holds=True, reason="Aborted", message=status.reason)]
                if status.reason
                else []
            )
            left = f"{status.counter} of {status.added} members are not done."
            return [
                _StatusCondition("Done", holds=status.phase == "Done", reason=status.phase, message=left),
                *failed,
                *_participant_failed(status),
            ]
        case _:
            return []


def _barrier_conditions(status: BarrierStatus) -> list[_StatusCondition]:
    opened = status.phase == "Open" or bool(status.last_opened_cycle)
    count = f"{status.arrived} of {status.spec.needed} needed have arrived."
    if status.last_opened_cycle:
        count = f"Cycle {status.last_opened_cycle} has opened."
    failed = status.phase == "Failed"
    # A timeout records the deadline as the time of the failure. Any other failure comes before it.
    cause = "Timeout" if status.failed_ms == status.deadline_ms else "Aborted"
    return [
        _StatusCondition("Open", holds=opened, reason="Complete" if opened else "Incomplete", message=count),
        _StatusCondition(
            "Failed",
            holds=failed,
            reason=cause if failed else "InTime",
            message=status.reason or "The deadline has not passed.",
        ),
        *_participant_failed(status),
    ]


def _participant_failed(status: BarrierStatus | WaitGroupStatus) -> list[_StatusCondition]:
    """Return a condition with the first failures and their remedies, as long as there are any."""
    failures = [failure for failure in status.failures if failure.needs_action]
    message = "; ".join(each.sentence(status.namespace) for each in failures[:3])[:4_000]
    reason = "JobFailed" if any(each.job for each in failures) else "PodFailed"
    return [_StatusCondition("ParticipantFailed", holds=True, reason=reason, message=message)] if message else []


def _gate_conditions(status: GateStatus) -> list[_StatusCondition]:
    met = f"{status.met} of {status.total} conditions are met."
    failure = status.reason
    if status.decided_ms:
        decided = f"Decided at {rfc3339(status.decided_ms)}"
        if status.is_outdated:
            decided += f" for key {status.key}, under earlier conditions"
        met = f"{decided}: {status.met} of {status.total} conditions were met."
        failure = f"{decided}: {status.reason}."
        if present := present_state(status):
            failure += f" Now {present}. To judge it anew: koncli gate reset {status.ref.target} -n {status.namespace}"
    override = f"Manual override: {status.override}. {met}" if status.override else ""
    opened, failed = status.phase == "Open", status.phase == "Failed"
    return [
        _StatusCondition(
            "Open",
            holds=opened,
            reason="ByHand" if status.override else "Complete" if opened else "Incomplete",
            message=override or met,
        ),
        _StatusCondition(
            "Failed",
            holds=failed,
            reason="Failed" if failed else "InTime",
            message=(failure if failed else None) or "Its conditions can still come true.",
        ),
    ]


def _known(status: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    return {each.get("type", ""): each for each in status.get("conditions") or []}


def _merge(
    conditions: list[_StatusCondition], before: Mapping[str, Any], generation: int, now_ms: int
) -> list[dict[str, Any]]:
    """Return the conditions in the API's form. An unchanged one keeps the time of its last transition."""
    known, now = _known(before), rfc3339(now_ms)
    merged = []
    for condition in conditions:
        truth = "True" if condition.holds else "False"
        old = known.get(condition.type, {})
        merged.append(
            {
                "type": condition.type,
                "status": truth,
                "reason": condition.reason,
                "message": condition.message,
                "lastTransitionTime": old.get("lastTransitionTime", now) if old.get("status") == truth else now,
                "observedGeneration": generation,
            }
        )
    return merged


def _news(status: Mapping[str, Any]) -> dict[str, Any]:
    """Return the part of a status whose change causes a patch.

    Not the moments that a renewal moves, nor counters by themselves (a refused try, a renewal), nor how much of the
    history was reported. Of a list too long to be shown, the total is: which part of it Redis has first changes with
    every renewal.
    """
    facts = {name: value for name, value in status.items() if name not in _NO_NEWS}
    for name, total in _LISTS.items():
        items = status.get(name) or []
        if len(items) < status.get(total, 0):
            facts[name] = len(items)
        elif name == "holders":
            facts[name] = [{field: each[field] for field in each if field != "expires"} for each in items]
    return facts


def status_patch(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, Any]:
    """Return the JSON merge patch (RFC 7386) that turns one status into the other; empty if there is no news."""
    if _news(before) == _news(after):
        return {}
    return _difference(before, after)


def _difference(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, Any]:
    patch: dict[str, Any] = {}
    for name in before.keys() | after.keys():
        if name not in after:
            patch[name] = None
        elif name not in before:
            patch[name] = after[name]
        elif before[name] != after[name]:
            old, new = before[name], after[name]
            patch[name] = _difference(old, new) if isinstance(old, dict) and isinstance(new, dict) else new
    return patch
