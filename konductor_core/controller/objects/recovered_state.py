"""Turns the status of a custom resource into the state that a restore writes to Redis. Does no I/O.

A `status` is the field of a custom resource. A *keyed* object has many independent copies, its *keys*, such as `orders`
in `mutex/table/orders`. An *epoch* lasts until an object is reset or created again. *Superseded* means cancelled in
favour of another Job by a mutex's `onConflict`.
"""

from typing import TYPE_CHECKING, Any, Final

from konductor_core.controller.watches.cluster_cache import moment_ms
from konductor_core.flows.acquisition.conflicts import Newest, deferred_stop
from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.flows.maintenance.restore import RecoveredState
from konductor_core.models import STATUSES, BarrierSpec, Failure, Hold, LockSpec, Pause, SemaphoreSpec, Status
from konductor_core.models.base import fields_of, json_name, shape_of
from konductor_core.models.pauses import SlotPause
from konductor_core.models.storing import encode_status
from konductor_core.values.durations import DEFAULT_TTL, to_ms, to_text
from konductor_core.values.members import member_name
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.models import Spec

__all__ = ["recover", "recover_keyed", "superseded_participants"]

_FIELDS_OF_BUSY_KEY: Final = ("holdersTotal", "waiting", "listening")
"""A key in a status is in use if one of these counts is not zero."""


def recover(status: Mapping[str, Any], spec: Spec) -> tuple[RecoveredState | None, str]:
    """Return the state that can be restored from a resource's status, and a phrase that says what is lost.

    The state is None if the status has none that fits the spec. The phrase is empty if nothing is lost.
    """
    if not status.get("epoch") or not status.get("createdAt"):
        return None, ""
    if isinstance(spec, BarrierSpec) and spec.cyclic != ("cycle" in status):
        return None, ""  # a barrier whose `cyclic` has changed starts a new epoch
    model = STATUSES[spec.kind]
    state = RecoveredState(encode_status(model, status), {})
    for field in fields_of(model):
        if item_model := shape_of(field).of:
            rows = [encode_status(item_model, item) for item in status.get(json_name(field)) or []]
            state.lists[field.name] = [row for row in rows if row]  # waiters, for one, have no restored field
    if isinstance(spec, SemaphoreSpec | LockSpec):
        return _with_leases(state, status, spec)
    return state, " and ".join(_losses_of_latch(status))


def recover_keyed(status: Mapping[str, Any], spec: Spec) -> tuple[RecoveredState | None, str]:
    """Return the state of a keyed object without its keys, and a phrase on what is lost, like `recover`.

    If some keys have holders that the status does not list, the object must grant nothing until those leases have
    ended.
    """
    if not status.get("epoch") or not status.get("createdAt"):
        return None, ""
    state = RecoveredState(encode_status(Status, status), {})
    keys = status.get("keys") or []
    if not isinstance(spec, SemaphoreSpec | LockSpec):
        return state, _describe_unlisted(status, "keys")
    state.fields["paused"] = _stored_pause(status, "")
    state.lists["holds"] = [encode_status(Hold, hold) for hold in status.get("holds") or []]
    listed_count = sum(_is_busy(row) for row in keys)
    missing_count = int(status.get("keysBusy", 0)) - listed_count
    lost_keys = _describe_unlisted(status, "keys") if spec.keeps_keys else ""
    if missing_count <= 0:
        return state, lost_keys
    delay_ms = to_ms(status.get("longestTTL", spec.ttl_ms / 1000))
    lost_leases = (
        f"its status did not list {missing_count} of {missing_count + listed_count} keys in use: it grants nothing for "
        f"{to_text(delay_ms)}, the longest TTL of their leases"
    )
    return state._replace(delay_ms=delay_ms), f"{lost_leases}; {lost_keys}" if lost_keys else lost_leases


def _is_busy(row: Mapping[str, Any]) -> bool:
    """Return whether a key in a status is held, waited for, or paused."""
    return any(row.get(name) for name in _FIELDS_OF_BUSY_KEY) or bool(_stored_pause(row, row["key"]))


def _with_leases(
    state: RecoveredState, status: Mapping[str, Any], spec: SemaphoreSpec | LockSpec
) -> tuple[RecoveredState, str]:
    """Complete the recovered state of a lock or semaphore, and return it with a phrase on what is lost.

    This adds the values that a status has in several fields and Redis in one. If leases with slots were cut from the
    status, it also adds the delay for which no slot is granted.
    """
    token_to_stop = ""  # of the lease that a mutex's newest request has superseded
    longest_ttl_ms = spec.ttl_ms
    for lease, holder in zip(state.lists["holders"], status.get("holders") or [], strict=True):
        owner = Owner(holder.get("pod", ""), within=holder.get("within", ""), process=holder.get("process", ""))
        lease["pod"] = owner.place
        lease["members"] = "\n".join(_stored_member(member) for member in holder.get("members") or [])
        lease.setdefault("ttl", spec.ttl_ms)
        longest_ttl_ms = max(longest_ttl_ms, int(lease["ttl"]))
        if "supersededBy" in holder:
            token_to_stop = str(lease["token"])
        elif status.get("holderOutdated"):
            token_to_stop = deferred_stop(holder["token"])
    # A mutex with `onConflict` stores its newest request, and the lease that must stop for it, in one field.
    newest = Newest(
        moment_ms(status.get("newestAt")), status.get("newestUid", ""), token_to_stop, status.get("newest", "")
    )
    state.fields.update(latest=str(newest), paused=_stored_pause(status, status.get("key", "")))
    if paused_slots := status.get("pausedSlots"):
        lines = [SlotPause(slot=pause["slot"], **_pause_fields(pause)).line for pause in paused_slots]
        state.fields["slotpauses"] = "\n".join(lines)
    losses = _describe_unlisted(status, "holders", "leases", "have ended")
    if losses and isinstance(spec, SemaphoreSpec) and spec.slots:
        state = state._replace(delay_ms=longest_ttl_ms or DEFAULT_TTL)
        losses += f": their slots are not known, so it is paused for {to_text(state.delay_ms)}"
    return state, losses


def _stored_pause(status: Mapping[str, Any], key: str) -> str:
    """Return the pause of a key as Redis stores it, or empty text. An empty `key` means the whole object."""
    for pause in status.get("pauses") or []:
        if pause.get("key", "") == key:
            return Pause(**_pause_fields(pause)).stored
    return ""


def _pause_fields(pause: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of `Pause` or `SlotPause` for a pause in a status."""
    return {
        "reason": pause.get("reason", ""),
        "by": pause.get("by", ""),
        "since_ms": moment_ms(pause.get("since")),
        "until_ms": moment_ms(pause.get("until")) or None,
    }


def _stored_member(member: Mapping[str, str]) -> str:
    """Return the name that Redis stores for a member of a shared lease in a status."""
    owner = Owner(member.get("pod", ""), member.get("uid", ""), member.get("node", ""))
    return member_name(owner, member.get("client", ""))


def _describe_unlisted(status: Mapping[str, Any], field: str, noun: str = "", fate: str = "are lost") -> str:
    """Return a phrase on the items that were cut from the status' list `field`. Empty if the list is complete."""
    total = int(status.get(f"{field}Total", 0))
    missing = total - len(status.get(field) or [])
    return f"{missing} of its {total} {noun or field}, which its status did not list, {fate}" if missing > 0 else ""


def _losses_of_latch(status: Mapping[str, Any]) -> list[str]:
    """Return phrases on what cannot be restored of a *latch*: an object that opens, such as a barrier or wait group."""
    losses = [_describe_unlisted(status, "members")]
    if _describe_unlisted(status, "finished"):
        losses.append("the names of the finished members are lost")
    if status.get("phase") == "Waiting":  # a barrier that has opened or failed does not count any more
        losses.append(_describe_unlisted(status, "arrivals"))
    if status.get("cycle", 1) > 1:
        losses.append("the arrivals of its earlier cycles are lost")
    return [loss for loss in losses if loss]


def superseded_participants(status: Mapping[str, Any]) -> list[pod_arrivals.Expected]:
    """Return the failed participants of a barrier or wait group that is closed only because they were superseded.

    If they were not reported to Redis again, the object's timeout would raise an alert.
    """
    if not status.get("isSuperseded"):
        return []
    participants = []
    for row in status.get("failures") or []:
        values = {field.name: row[json_name(field)] for field in fields_of(Failure) if json_name(field) in row}
        values["at_ms"] = moment_ms(row["at"])
        failure = Failure(**values)
        participants.append(pod_arrivals.Expected(failure.id, failure.name, failure, failure.lost, is_final=False))
    return participants
