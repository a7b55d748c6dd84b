"""Turns an object's snapshot from Redis into the `status` of its custom resource, and computes status patches.

A status has no field that changes by itself, such as the time of the snapshot, so an idle object is never patched. In
this module, *conditions* are the entries of `status.conditions`, such as `Ready`. Does no I/O.

A *snapshot* (type `Status`) is the state of an object, as read from Redis. A `status` that is a mapping is the field of
a custom resource. A *keyed* object has many independent copies, its *keys*, usually one for each *run*: one execution
of a pipeline, such as tonight's. A *past failure* is a failed run that nothing waits for, and after which a later run
has succeeded. *Superseded* means cancelled in favour of another Job by a mutex's `onConflict`.
"""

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

_FIELDS_WITHOUT_OWN_PATCH: Final = frozenset({"counters", "observedEvent", "renewals"})
"""A change of only these fields causes no patch. They are written along with the next other change."""

_TOTAL_FIELD_OF_LIST: Final = {
    "holders": "holdersTotal",
    "waiters": "waiting",
    "arrivals": "arrivalsTotal",
    "members": "membersTotal",
    "finished": "finishedTotal",
    "listeners": "listening",
}
"""For each list that may be cut, the field of the status that has its full length."""


_FIELDS_OMITTED_FROM_KEYS: Final = frozenset(
    {"counters", "renewals", "expires", "waiters", "listeners", "presentChecks"}
)
"""Fields that the keys listed in a status do not have: they change often, and are not restored."""


@dataclass(frozen=True, slots=True)
class Problem:
    """Why a resource is not ready: the `reason` and `message` of its condition `Ready=False`."""

    reason: str
    message: str


@dataclass(frozen=True, slots=True)
class _StatusCondition:
    type: str
    holds: bool
    """Whether the condition's `status` is `True`."""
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
    """Return the status of a custom resource that shows the snapshot `status`.

    - `before` is the resource's present status. A condition that stays true or false keeps its `lastTransitionTime`.
    - `generation` is that of the spec in force, or of the spec that has the `problem`.
    - `keys` are the keys of a keyed object. The result lists them, and its other fields show the newest key that is not
      a past failure.
    - `room` limits each list, in bytes of JSON.
    - `eviction` is a warning that Redis evicts keys, or empty.
    """
    current_keys = [key for key in (keys.statuses if keys else ()) if not _is_past(key)]
    shown = max(current_keys, key=lambda key: (key.created_ms, key.key), default=status)
    document = _status_fields(shown, before, room)

    if keys is not None:
        # The lists are in the entries of `keys`. The epoch (which a reset changes), the creation time and the
        # `hold-until` holds are the whole object's.
        lists = {*_TOTAL_FIELD_OF_LIST, "competitors"}
        document = {name: value for name, value in document.items() if name not in lists}
        document |= {"epoch": status.epoch, "createdAt": rfc3339(status.created_ms), **_key_fields(keys, room)}
        document["keysSummary"] = f"showing {shown.key or 'no key'} ({keys.busy} of {keys.total} busy)"
        if isinstance(status, PermitStatus) and status.holds:
            document["holds"] = _status_fields(status, {}, room)["holds"]

    # `blockedBy` describes the shown key if that is blocked, and else another key. If the shown key is superseded, the
    # other keys come first.
    unsuperseded_keys = [key for key in current_keys if not _is_superseded(key)]
    for candidate in sorted((shown, *unsuperseded_keys), key=_is_superseded):
        if blocked_by := _blocked_by(candidate):
            document["blockedBy"] = blocked_by
            break

    document["observedGeneration"] = generation
    is_short = room < MAX_BYTES and _has_cut_list(document)
    conditions = [_ready_condition(problem, is_short=is_short), *_conditions_of_kind(shown)]
    if eviction:
        conditions.append(_StatusCondition("Durable", holds=False, reason=EVICTS, message=eviction))
    document["conditions"] = _conditions_for_api(conditions, before, generation, status.now_ms)
    return document


def _has_cut_list(document: Mapping[str, Any]) -> bool:
    """Return whether a list in a status has fewer entries than its total."""
    return any(
        len(document.get(name, ())) < document.get(total_field, 0) for name, total_field in _TOTAL_FIELD_OF_LIST.items()
    )


def _is_past(key_status: Status) -> bool:
    """Return whether a key's run has failed or was superseded, a later run has succeeded, and nothing waits for it."""
    if isinstance(key_status, BarrierStatus | WaitGroupStatus | GateStatus) and key_status.is_superseded:
        return key_status.has_later_success and not key_status.waiting
    return is_past_failure(key_status)


def _is_superseded(status: Status) -> bool:
    return isinstance(status, BarrierStatus | WaitGroupStatus) and status.is_superseded


def _blocked_by(status: Status) -> str:
    """Return the text of `blockedBy`: the failed participant without which a barrier or wait group cannot open.

    The text is empty if there is no such participant.
    """
    if not isinstance(status, BarrierStatus | WaitGroupStatus) or not status.failures:
        return ""
    # A barrier with a quorum can open without some of its arrivals.
    spare_arrivals = status.spec.expected - status.spec.needed if isinstance(status, BarrierStatus) else 0
    # `lost` is the number of arrivals that the failed Job or pod would have made.
    missing_arrivals = sum(max(1, failure.lost) for failure in status.failures)
    if missing_arrivals <= spare_arrivals:
        return ""

    # Name a failure that needs action, and preferably one that did not happen while waiting for something else.
    first, *others = sorted(status.failures, key=lambda failure: (not failure.needs_action, bool(failure.waited_for)))
    text = first.shown[:100]
    if others:
        text += f" and {len(others)} more"
    if not first.needs_action:
        text += " superseded"
    elif first.waited_for:
        text += " failed waiting"
    else:
        text += " failed"
    if status.key:
        text += f" ({status.key})"
    return text


def _key_fields(keys: KeysStatus, room: int) -> dict[str, Any]:
    """Return the status fields that list a keyed object's keys, newest first, each with what a restore needs."""
    rows = []
    for status in sorted(keys.statuses, key=lambda key: (key.created_ms, key.key), reverse=True):
        # The fields of the spec are the same for all keys, except `permits`, which an override may change.
        left_out = _FIELDS_OMITTED_FROM_KEYS | (status.spec.to_dict().keys() - {"permits"})
        row = {name: value for name, value in _status_fields(status, {}, room).items() if name not in left_out}
        for holder in row.get("holders", ()):
            holder.pop("expires", None)  # every renewal changes it
        rows.append(row)
    if len(_cut(rows, room)) < len(rows):  # make room for further keys, whose leases matter more
        for row in rows:
            row.pop("competitors", None)
    longest = {"longestTTL": to_text(int(min(keys.longest_ms, MAX_MS)))} if keys.longest_ms else {}
    return {"keys": _cut(rows, room), "keysTotal": keys.total, "keysBusy": keys.busy, **longest}


def _status_fields(status: Status, before: Mapping[str, Any], room: int) -> dict[str, Any]:
    """Return the fields of a snapshot that belong in a resource's status, with each list cut to `room` bytes."""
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
        document["holders"].sort(key=lambda holder: (holder["since"], holder["holder"]))
    for name in (*_TOTAL_FIELD_OF_LIST, "failures", "holds", "competitors", "repeated"):
        if isinstance(document.get(name), list):
            document[name] = _cut(document[name], room)
    return document


def project_absent(before: Mapping[str, Any], generation: int, problem: Problem, now_ms: int) -> dict[str, Any]:
    """Return the status of a resource that has no usable object in Redis, for the reason in `problem`."""
    conditions = _conditions_for_api([_ready_condition(problem)], before, generation, now_ms)
    return {"observedGeneration": generation, "conditions": conditions}


def _shown_expiry(document: Mapping[str, Any], before: Mapping[str, Any], now: str) -> str:
    """Return the `expires` to show for a Lease.

    A renewal must not cause a patch, so the time that is shown stays as long as it lies between now and the actual
    expiry of the same lease.
    """
    actual_expiry = str(document["expires"])
    shown_expiry = str(before.get("expires", ""))
    is_same_lease = before.get("token") == document["token"]
    # RFC 3339 times in UTC can be compared as text.
    return shown_expiry if is_same_lease and now < shown_expiry < actual_expiry else actual_expiry


def _cut(items: list[dict[str, Any]], room: int) -> list[dict[str, Any]]:
    """Return as many of the first items as fit into `room` bytes of JSON."""
    for index, item in enumerate(items):
        room -= len(json.dumps(item, ensure_ascii=False).encode()) + 1
        if room < 0:
            return items[:index]
    return items


def _ready_condition(problem: Problem | None, *, is_short: bool = False) -> _StatusCondition:
    """Return the condition `Ready`. With `is_short`, its message says that the lists of the status were cut short."""
    if problem is None:
        short = " Its lists are short, because the statuses of this namespace are long together." if is_short else ""
        return _StatusCondition("Ready", holds=True, reason="Applied", message=f"The spec is in force.{short}")
    return _StatusCondition("Ready", holds=False, reason=problem.reason, message=problem.message)


def _conditions_of_kind(status: Status) -> list[_StatusCondition]:
    """Return the conditions that depend on the object's kind, such as `Available`, `Open` or `Done`."""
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
            return [_once_condition(status)]
        case PermitStatus():
            return [_lock_condition(status)]
        case WaitGroupStatus():
            return _wait_group_conditions(status)
        case _:
            return []


def _once_condition(status: OnceStatus) -> _StatusCondition:
    is_done = status.phase == "Done"
    if is_done:
        message = f"Done by {status.executor}."
    elif status.executor:
        message = f"{status.executor} runs it."
    else:
        message = "It is not running."
    return _StatusCondition("Done", holds=is_done, reason=status.phase, message=message)


def _lock_condition(status: PermitStatus) -> _StatusCondition:
    if status.holders_total == 1 and status.first:
        message = f"Held by {status.first.holder}."
    elif status.holders_total:
        message = f"Held by {status.holders_total} holders."
    else:
        message = "It is free."
    return _StatusCondition("Available", holds=not status.holders_total, reason=status.phase, message=message)


def _wait_group_conditions(status: WaitGroupStatus) -> list[_StatusCondition]:
    progress = f"{status.counter} of {status.added} members are not done."
    conditions = [_StatusCondition("Done", holds=status.phase == "Done", reason=status.phase, message=progress)]
    if status.reason:
        conditions.append(_StatusCondition("Failed", holds=True, reason="Aborted", message=status.reason))
    return conditions + _participant_failed(status)


def _barrier_conditions(status: BarrierStatus) -> list[_StatusCondition]:
    is_open = status.phase == "Open" or bool(status.last_opened_cycle)
    progress = f"{status.arrived} of {status.spec.needed} needed have arrived."
    if status.last_opened_cycle:
        progress = f"Cycle {status.last_opened_cycle} has opened."
    has_failed = status.phase == "Failed"
    # A timeout records the deadline as the time of the failure. Any other failure comes before it.
    cause = "Timeout" if status.failed_ms == status.deadline_ms else "Aborted"
    return [
        _StatusCondition("Open", holds=is_open, reason="Complete" if is_open else "Incomplete", message=progress),
        _StatusCondition(
            "Failed",
            holds=has_failed,
            reason=cause if has_failed else "InTime",
            message=status.reason or "The deadline has not passed.",
        ),
        *_participant_failed(status),
    ]


def _participant_failed(status: BarrierStatus | WaitGroupStatus) -> list[_StatusCondition]:
    """Return the condition `ParticipantFailed` with the first failures and their remedies, if any needs action."""
    failures = [failure for failure in status.failures if failure.needs_action]
    message = "; ".join(failure.sentence(status.namespace) for failure in failures[:3])[:4_000]
    reason = "JobFailed" if any(failure.job for failure in failures) else "PodFailed"
    return [_StatusCondition("ParticipantFailed", holds=True, reason=reason, message=message)] if message else []


def _gate_conditions(status: GateStatus) -> list[_StatusCondition]:
    progress = f"{status.met} of {status.total} conditions are met."
    failure = status.reason
    if status.decided_ms:
        decision = f"Decided at {rfc3339(status.decided_ms)}"
        if status.is_outdated:
            decision += f" for key {status.key}, under earlier conditions"
        progress = f"{decision}: {status.met} of {status.total} conditions were met."
        failure = f"{decision}: {status.reason}."
        if present_text := present_state(status):
            failure += (
                f" Now {present_text}. To judge it anew: koncli gate reset {status.ref.target} -n {status.namespace}"
            )
    is_open = status.phase == "Open"
    if status.override:
        open_reason = "ByHand"
        progress = f"Manual override: {status.override}. {progress}"
    else:
        open_reason = "Complete" if is_open else "Incomplete"
    has_failed = status.phase == "Failed"
    return [
        _StatusCondition("Open", holds=is_open, reason=open_reason, message=progress),
        _StatusCondition(
            "Failed",
            holds=has_failed,
            reason="Failed" if has_failed else "InTime",
            message=failure if has_failed and failure else "Its conditions can still come true.",
        ),
    ]


def _conditions_by_type(status: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    return {condition.get("type", ""): condition for condition in status.get("conditions") or []}


def _conditions_for_api(
    conditions: list[_StatusCondition], before: Mapping[str, Any], generation: int, now_ms: int
) -> list[dict[str, Any]]:
    """Return the conditions in the API's form. One that stays true or false keeps its `lastTransitionTime`."""
    former_conditions = _conditions_by_type(before)
    now = rfc3339(now_ms)
    merged = []
    for condition in conditions:
        truth = "True" if condition.holds else "False"
        former = former_conditions.get(condition.type, {})
        merged.append(
            {
                "type": condition.type,
                "status": truth,
                "reason": condition.reason,
                "message": condition.message,
                "lastTransitionTime": former.get("lastTransitionTime", now) if former.get("status") == truth else now,
                "observedGeneration": generation,
            }
        )
    return merged


def _significant_part(status: Mapping[str, Any]) -> dict[str, Any]:
    """Return the part of a status whose change is worth a patch.

    This leaves out the expiry times of holders, which each renewal moves, the counters, which a refused attempt or a
    renewal changes, and `observedEvent`. Of a list that was cut, only the length counts, because each renewal changes
    which of the entries Redis returns first.
    """
    part = {name: value for name, value in status.items() if name not in _FIELDS_WITHOUT_OWN_PATCH}
    for name, total_field in _TOTAL_FIELD_OF_LIST.items():
        items = status.get(name) or []
        if len(items) < status.get(total_field, 0):
            part[name] = len(items)
        elif name == "holders":
            part[name] = [{field: holder[field] for field in holder if field != "expires"} for holder in items]
    return part


def status_patch(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, Any]:
    """Return the JSON merge patch (RFC 7386) from one status to the other. Empty if no significant part differs."""
    if _significant_part(before) == _significant_part(after):
        return {}
    return _merge_patch(before, after)


def _merge_patch(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, Any]:
    patch: dict[str, Any] = {}
    for name in before.keys() | after.keys():
        if name not in after:
            patch[name] = None
        elif name not in before:
            patch[name] = after[name]
        elif before[name] != after[name]:
            old, new = before[name], after[name]
            patch[name] = _merge_patch(old, new) if isinstance(old, dict) and isinstance(new, dict) else new
    return patch
