"""Read objects: a consistent snapshot of each, as the status model of its kind."""

from __future__ import annotations

import json
from dataclasses import dataclass, fields, replace
from typing import TYPE_CHECKING, Any, Final, cast

from konductor_core.flows.acquisition.conflicts import Newest
from konductor_core.flows.opening.latches import NO_POD
from konductor_core.flows.protocol.named_fields import rows_of, to_record
from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.steps import Call, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.models import (
    SPECS,
    STATUSES,
    Arrival,
    BarrierStatus,
    Check,
    Competitor,
    Failure,
    GateStatus,
    Hold,
    Holder,
    LeaseMember,
    Listener,
    Member,
    NamespaceUse,
    Pause,
    Waiter,
    WaitGroupStatus,
)
from konductor_core.models.objects import Missing
from konductor_core.models.pauses import SlotPause
from konductor_core.models.storing import decoder
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.amounts import LEASED, mode_of
from konductor_core.values.guests import guest_of
from konductor_core.values.identity import Kind
from konductor_core.values.legacy import deferred_stop, failure_facts
from konductor_core.values.members import split_member
from konductor_core.values.names import unescaped
from konductor_core.values.process import split_place

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from konductor_core.models import PermitStatus, Status
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "HOLDERS_SHOWN",
    "READERS",
    "KeysStatus",
    "listeners_of",
    "read_barrier",
    "read_gate",
    "read_keys",
    "read_permits",
    "read_summary",
    "read_waitgroup",
    "waiters_of",
]

HOLDERS_SHOWN: Final = 500
"""The number of holders, and of waiters in the queue, that a snapshot lists by default."""
ARRIVALS_SHOWN: Final = 5_000
"""The number of arrivals or members that a snapshot lists by default."""
LISTENERS_SHOWN: Final = 200
"""The number of waiters of a latch that a snapshot lists by default."""


# ---------------------------------------------------------------------- replies


def _status(keys: ObjectKeys, words: list[Any]) -> Any:  # noqa: ANN401 - the status of the object's kind
    """Return the status in a reply. Raises `NotFound`.

    Single values come from the object's hash and from the reply, by their names. Only lists, and what is derived, need
    code of their kind.
    """
    if words[0] == Code.ABSENT:
        raise absent(keys)
    reply = to_record(words, 2)
    meta = to_record(reply["hash"])
    if "limit" in meta:  # see lua/lib/limits.lua
        meta["permits"] = meta["limit"]
        if "narrowed" in meta and "allslots" in meta:
            meta |= {"permits": meta["alllimit"], "slots": meta["allslots"]}
    if not meta.get("keyttl"):  # an earlier release leaves them behind when it replaces a keyed semaphore
        meta.pop("overrides", None)
    return decoder(STATUSES[keys.kind])(
        meta | reply,
        namespace=keys.namespace,
        name=keys.name,
        key=keys.key,
        labels={str(name): str(value) for name, value in json.loads(meta.get("labels", "{}")).items()},
        next_change_ms=int(words[1]),
        spec=decoder(SPECS[keys.kind])(meta, keyed=bool(meta.get("keyttl"))),
        **(_of_latch if keys.kind in _LATCHES else _of_permits)(keys, reply, meta),
    )


# ----------------------------------------------------------- waiters of latches


def listeners_of(rows: Iterable[dict[str, Any]]) -> tuple[Listener, ...]:
    """Return the waiters of a latch from rows of request and name, the longest wait first. Skip those without a name.

    In Redis, the time in milliseconds at which the wait began comes before the name.
    """
    listeners = []
    for row in rows:
        since, _, rest = row["who"].partition(" ")
        pod, _, holder = rest.partition(" ")
        if holder:
            pod, within = split_place("" if pod == NO_POD else pod)
            listeners.append(decoder(Listener)(row, holder=holder, pod=pod, within=within, since_ms=int(since)))
    return tuple(sorted(listeners, key=lambda each: (each.since_ms, each.holder, each.request)))


# ---------------------------------------------------------------------- permits


@reads
def read_permits(keys: ObjectKeys, holders: int = HOLDERS_SHOWN, waiters: int = HOLDERS_SHOWN) -> Flow[PermitStatus]:
    """Return a snapshot of an object with permits. `holders` and `waiters` limit the lists. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["permit_read"], keys.meta, (holders, waiters))
    return cast("PermitStatus", _status(keys, answer.reply))


def _of_permits(keys: ObjectKeys, reply: dict[str, Any], meta: dict[str, str]) -> dict[str, Any]:
    own_pause, parents_pause = reply.get("pauses", ("", ""))
    newest = Newest.parse(meta.get("latest") if "conflict" in meta else "")
    winners = {newest.stops: newest.holder} if meta.get("conflict") == "Replace" else {}
    max_hold_ms = int(meta.get("maxhold") or 0)
    values: dict[str, Any] = {
        "pauses": Pause.in_force(own_pause, parents_pause, keys.key),
        "holders": tuple(
            _holder(keys, row, winners.get(row["token"], ""), max_hold_ms) for row in rows_of(reply, "holders")
        ),
        "waiters": waiters_of(keys, rows_of(reply, "waiters")),
        "holds": tuple(map(decoder(Hold), rows_of(reply, "holds"))),
        "namespaces": tuple(map(decoder(NamespaceUse), rows_of(reply, "namespaces"))),
        "counters": {name: int(meta.get(field) or 0) for field, name in _PERMIT_COUNTERS.items()},
    }
    if keys.kind is Kind.SEMAPHORE and "slots" in meta:
        values["paused_slots"] = SlotPause.parse_lines(meta.get("slotpauses", ""))
    if keys.kind is Kind.ONCE:
        values["listeners"] = listeners_of(rows_of(reply, "listeners"))
    if keys.kind is Kind.MUTEX:
        newest = newest if newest.time_ms else Newest()
        values |= {"newest": newest.holder, "newest_ms": newest.time_ms or None, "newest_uid": newest.work}
        values["holder_outdated"] = any(deferred_stop(lease.token) == newest.stops for lease in values["holders"])
        values["competitors"] = tuple(map(decoder(Competitor), rows_of(reply, "competitors")))
    return values


_PERMIT_COUNTERS: Final = {
    "grants": "grants",
    "refusals": "refusals",
    "expiries": "expiries",
    "timeouts": "timeouts",
    "renewals": "renewals",
    "waited": "waitedMs",
    "longest": "longestWaitMs",
}


def _members(names: str) -> tuple[LeaseMember, ...]:
    return tuple(LeaseMember(**split_member(name)) for name in sorted(names.split("\n")) if name) if names else ()


def _who(of: ObjectKeys | ObjectRef, row: dict[str, Any]) -> dict[str, Any]:
    """Return what is derived of a holder or a waiter."""
    pod, within = split_place(row["pod"])
    mode = mode_of(int(row["permits"])) if of.kind == Kind.RWMUTEX else ""
    return {"pod": pod, "within": within, "mode": mode, "namespace": guest_of(row["holder"], of.namespace)}


def _holder(keys: ObjectKeys, row: dict[str, Any], winner: str, max_hold_ms: int) -> Holder:
    if not row["since"]:  # the lease's hash has expired just now
        row |= {"permits": row["permits"] or 1, "since": 0}
    elif max_hold_ms:
        row["due"] = int(row["since"]) + max_hold_ms
    else:  # the removal of the limit takes a request to stop back
        row["overdue"] = ""
    return decoder(Holder)(row, members=_members(row["members"]), superseded_by=winner, **_who(keys, row))


def waiters_of(of: ObjectKeys | ObjectRef, rows: Iterable[dict[str, Any]]) -> tuple[Waiter, ...]:
    """Return the waiters in the rows of a queue."""
    return tuple(
        decoder(Waiter)(row, position=position, followers=_members(row.get("followers", "")), **_who(of, row))
        for position, row in enumerate(rows, 1)
    )


# ---------------------------------------------------------------------- latches

_LATCHES: Final = frozenset({Kind.BARRIER, Kind.WAITGROUP, Kind.GATE})


def _has_later_success(reply: dict[str, Any], meta: dict[str, str]) -> bool:
    """Compare runs by their Jobs, if those are known: an old run may create its key late, by its failure."""
    own_ms, succeeded_ms = int(meta.get("began") or 0), int(reply.get("succeededbegan") or 0)
    if own_ms and succeeded_ms and own_ms != succeeded_ms:
        return succeeded_ms > own_ms
    return int(reply.get("succeeded") or 0) > int(meta["epoch"])


def _of_latch(keys: ObjectKeys, reply: dict[str, Any], meta: dict[str, str]) -> dict[str, Any]:
    values: dict[str, Any] = {"waiters": listeners_of(rows_of(reply, "listeners"))}
    values["has_later_success"] = _has_later_success(reply, meta)
    if meta["phase"] not in {"Waiting", "Failed"}:
        values["is_superseded"] = False
    if keys.kind is Kind.GATE:
        if meta["verdict"] == "Waiting":  # a reset by an earlier release leaves these fields behind
            values["is_outdated"] = False
        if meta["verdict"] != "Failed":
            values["present_checks"] = ()
        if indexes := meta.get("supersededchecks", "").split():
            checks = enumerate(json.loads(meta.get("checks") or "[]"))
            values["checks"] = tuple(Check(**check, is_superseded=str(index) in indexes) for index, check in checks)
        return values
    if keys.kind is Kind.WAITGROUP:
        for name in ("members", "finished"):
            values[name] = tuple(map(decoder(Member), rows_of(reply, name)))
    else:
        values["arrivals"] = tuple(map(decoder(Arrival), rows_of(reply, "arrivals")))
        values["arrivals_total"] = reply["arrived"]
        if meta["cyclic"] == "1":
            values["last_opened_cycle"] = int(meta.get("lastcycle") or 0)
        else:
            values |= {"cycle": None, "last_opened_cycle": None}
    return values | _of_participants(rows_of(reply, "coming"), meta)


def _of_participants(coming: list[dict[str, Any]], meta: dict[str, str]) -> dict[str, Any]:
    """Return who is missing and who has failed, until the object opens."""
    values: dict[str, Any] = {"counters": {"repeats": int(meta.get("repeats") or 0)}}
    if meta["phase"] in {"Waiting", "Failed"}:
        values["missing"] = tuple(map(decoder(Missing), sorted(coming, key=lambda row: row["name"])))
    if meta["phase"] not in {"Open", "Done"}:
        values["failures"] = tuple(_failure(json.loads(row["failure"])) for row in coming if row["failure"])
    # A reset by an earlier release leaves these fields behind.
    if meta["phase"] != "Failed":
        values |= {"failed_ms": None, "reason": None}
    if int(meta.get("reopened") or 0) < int(meta["created"]):
        values["reopened_ms"] = None
    return values


def _failure(stored: dict[str, Any]) -> Failure:
    """Return a stored failure with values of the right types: users may write anything in their namespace."""
    stored = failure_facts(str(stored["reason"])) | stored  # earlier formats lack these
    types: dict[object, Any] = {"str": str, "int": int, "bool": bool}
    known = [field for field in fields(Failure) if field.name in stored]
    return Failure(**{field.name: types[field.type](stored[field.name]) for field in known})


@reads
def read_barrier(
    keys: ObjectKeys, arrivals: int = ARRIVALS_SHOWN, waiters: int = LISTENERS_SHOWN
) -> Flow[BarrierStatus]:
    """Return a snapshot. `arrivals` and `waiters` limit the lists. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["barrier_read"], keys.meta, (arrivals, waiters))
    return cast("BarrierStatus", _status(keys, answer.reply))


@reads
def read_waitgroup(
    keys: ObjectKeys, members: int = ARRIVALS_SHOWN, waiters: int = LISTENERS_SHOWN
) -> Flow[WaitGroupStatus]:
    """Return a snapshot. `members` and `waiters` limit the lists. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["waitgroup_read"], keys.meta, (members, waiters))
    return cast("WaitGroupStatus", _status(keys, answer.reply))


@reads
def read_gate(keys: ObjectKeys, waiters: int = LISTENERS_SHOWN) -> Flow[GateStatus]:
    """Return a snapshot. `waiters` limits the list. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["gate_read"], keys.meta, (waiters,))
    return cast("GateStatus", _status(keys, answer.reply))


# --------------------------------------------------------------------- any kind


READERS: Final[dict[Kind, Callable[..., Flow[Any]]]] = {
    **dict.fromkeys((*LEASED, Kind.ONCE), read_permits),
    Kind.BARRIER: read_barrier,
    Kind.WAITGROUP: read_waitgroup,
    Kind.GATE: read_gate,
}
"""The reader of each kind. All take an object's keys and a limit of `waiters`."""


def read_summary(keys: ObjectKeys) -> Flow[Any]:
    """Return a snapshot with short or empty lists, which takes less time."""
    lists = {Kind.BARRIER: (0, 0), Kind.WAITGROUP: (0, 0), Kind.GATE: (0,)}
    return READERS[keys.kind](keys, *lists.get(keys.kind, (1, 0)))


# ------------------------------------------------------------------------- keys


@dataclass(frozen=True, slots=True)
class KeysStatus:
    """Some keys of a keyed object."""

    total: int
    """The number of keys that are not forgotten yet."""
    busy: int
    """The number of keys that are held or waited for."""
    longest_ms: float
    """The longest TTL that a lease of any key has had, infinite for one without an end."""
    now_ms: int
    """The server's time, in milliseconds since 1970."""
    next_change_ms: int
    """The next time at which the status changes without a call."""
    statuses: tuple[Status, ...]
    """The keys: the busiest first, then the newest, then those used last."""


KEY_PAGES: Final = 1_000
"""Pages after which a read of keys ends, in case that they change as fast as they are read."""


@reads
def read_keys(
    keys: ObjectKeys, busiest: int, latest: int = 0, skip: int = 0, *, items: int = 1, waiters: int = 0
) -> Flow[KeysStatus]:
    """Read up to `busiest` busy keys of a keyed object after the first `skip`, and up to `latest` that were used last.

    `items` limits the holders, arrivals or members that are listed of each key, and `waiters` its waiters. The keys are
    read in pages, between which Redis serves other clients.
    """
    limits = (waiters,) if keys.kind is Kind.GATE else (items, waiters)
    pages = (yield from _key_pages(keys, "busy", skip, busiest, limits)) if busiest or not latest else []
    pages += (yield from _key_pages(keys, "latest", 0, latest, limits)) if latest else []
    statuses = {status.key: status for page in pages for status in page.statuses}
    last = pages[-1]
    changes = [max(0, page.now_ms + page.next_change_ms - last.now_ms) for page in pages if page.next_change_ms >= 0]
    return replace(last, next_change_ms=min(changes, default=-1), statuses=tuple(statuses.values()))


def _key_pages(keys: ObjectKeys, which: str, rank: int, count: int, limits: tuple[int, ...]) -> Flow[list[KeysStatus]]:
    """Read `count` keys of the list `which` from a rank on, and the newest key with the first of the latest."""
    pages: list[KeysStatus] = []
    end = rank + count
    while len(pages) < KEY_PAGES:
        answer = yield Call(FUNCTIONS["keys_read"], keys.meta, (which, rank, end - rank, *limits))
        _, next_change_ms, now_ms, total, busy, longest, rank, *rows = answer.reply
        statuses = tuple(
            _status(ObjectKeys(keys.namespace, keys.kind, keys.name, unescaped(escaped)), reply)
            for escaped, reply in zip(rows[::2], rows[1::2], strict=True)
        )
        pages.append(KeysStatus(int(total), int(busy), float(longest), int(now_ms), int(next_change_ms), statuses))
        if rank >= min(end, int(busy if which == "busy" else total)):
            break
    return pages
