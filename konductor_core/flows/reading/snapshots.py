"""Reads objects from Redis, and turns each reply into the status model of the object's kind.

One Redis Function reads a whole object, so its status is a consistent *snapshot*. There are two sorts of objects: those
with *permits* (semaphores, locks and onces), and *latches* (barriers, wait groups and gates).

An *epoch* identifies one life of an object, from its creation or reset to the next. A *guest* is a namespace that uses
the locks of another namespace. Work is *superseded* if it is skipped or cancelled in favour of other work, because of a
mutex's `onConflict`.
"""

import json
from dataclasses import dataclass, fields, replace
from typing import TYPE_CHECKING, Any, Final, cast

from konductor_core.flows.acquisition.conflicts import Newest, deferred_stop
from konductor_core.flows.opening.latches import NO_POD
from konductor_core.flows.protocol.gathering import gather
from konductor_core.flows.protocol.named_fields import rows_of, to_record
from konductor_core.flows.protocol.objects import absent, keys_of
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
from konductor_core.models.attempts import Repeat
from konductor_core.models.failures import failure_facts
from konductor_core.models.objects import Missing
from konductor_core.models.pauses import SlotPause
from konductor_core.models.storing import decode_spec, decoder
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.amounts import LEASED, mode_of
from konductor_core.values.guests import guest_of
from konductor_core.values.identity import Kind
from konductor_core.values.members import split_member
from konductor_core.values.names import unescaped
from konductor_core.values.process import split_place

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from konductor_core.models import PermitStatus, Status
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "HOLDERS_SHOWN",
    "PAGES_AT_ONCE",
    "READERS",
    "KeysStatus",
    "listeners_of",
    "read_barrier",
    "read_gate",
    "read_keys",
    "read_permits",
    "read_status",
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
    """Return the status in the reply of a `*_read` function. Raises `NotFound`.

    The reply has a code, the milliseconds until the next change, and then names and values by turns. The model's
    decoder takes single values by their names from the reply and from the object's hash, `meta`. Only lists and derived
    values need code for each kind.
    """
    if words[0] == Code.ABSENT:
        raise absent(keys)
    reply = to_record(words, 2)
    meta = to_record(reply["hash"])
    # With slots or a pause, the stored `permits` is 0. `limit` has the real number, and `alllimit` and `allslots` also
    # count the paused slots. See lua/lib/limits.lua.
    if "limit" in meta:
        meta["permits"] = meta["limit"]
        if "narrowed" in meta and "allslots" in meta:
            meta |= {"permits": meta["alllimit"], "slots": meta["allslots"]}
    # A stored semaphore that is not keyed may still have the `overrides` of a keyed one that it has replaced.
    if not meta.get("keyttl"):
        meta.pop("overrides", None)
    fields_of_kind = _latch_fields if keys.kind in _LATCH_KINDS else _permit_fields
    return decoder(STATUSES[keys.kind])(
        meta | reply,
        namespace=keys.namespace,
        name=keys.name,
        key=keys.key,
        labels={str(name): str(value) for name, value in json.loads(meta.get("labels", "{}")).items()},
        next_change_ms=int(words[1]),
        spec=decode_spec(SPECS[keys.kind], meta),
        **fields_of_kind(keys, reply, meta),
    )


# ----------------------------------------------------------- waiters of latches


def listeners_of(rows: Iterable[dict[str, Any]]) -> tuple[Listener, ...]:
    """Return the waiters of a latch, the longest wait first. Waiters without a holder's name are left out.

    Each row has `request` and `who`. The latter is `<start of the wait in ms> <pod or -> <holder>`.
    """
    listeners = []
    for row in rows:
        since, _, rest = row["who"].partition(" ")
        pod, _, holder = rest.partition(" ")
        if holder:
            place = _place_fields("" if pod == NO_POD else pod)
            listeners.append(decoder(Listener)(row, holder=holder, since_ms=int(since), **place))
    return tuple(sorted(listeners, key=lambda listener: (listener.since_ms, listener.holder, listener.request)))


# ---------------------------------------------------------------------- permits


@reads
def read_permits(keys: ObjectKeys, holders: int = HOLDERS_SHOWN, waiters: int = HOLDERS_SHOWN) -> Flow[PermitStatus]:
    """Return a snapshot of an object with permits. `holders` and `waiters` limit the lists. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["permit_read"], keys.meta, (holders, waiters))
    return cast("PermitStatus", _status(keys, answer.reply))


def _permit_fields(keys: ObjectKeys, reply: dict[str, Any], meta: dict[str, str]) -> dict[str, Any]:
    """Return the lists and derived fields of the status of an object with permits."""
    own_pause, parents_pause = reply.get("pauses", ("", ""))
    newest = Newest.parse(meta.get("latest") if "conflict" in meta else "")
    winner_by_token = {newest.stops: newest.holder} if meta.get("conflict") == "Replace" else {}
    max_hold_ms = int(meta.get("maxhold") or 0)
    values: dict[str, Any] = {
        "pauses": Pause.in_force(own_pause, parents_pause, keys.key),
        "holders": tuple(
            _holder(keys, row, winner_by_token.get(row["token"], ""), max_hold_ms) for row in rows_of(reply, "holders")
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
"""A field of the object's hash → its name in the `counters` of the status."""


def _members(names: str) -> tuple[LeaseMember, ...]:
    """Return the pods or clients that share a lease or a request, from their stored names, one on each line."""
    if not names:
        return ()
    return tuple(LeaseMember(**split_member(name)) for name in sorted(names.split("\n")) if name)


def _place_fields(place: str) -> dict[str, str]:
    """Return the fields that say where a holder or waiter runs, from what Redis has recorded as its pod."""
    owner = split_place(place)
    return {"pod": owner.pod, "within": owner.within, "process": owner.process}


def _client_fields(resource: ObjectKeys | ObjectRef, row: dict[str, Any]) -> dict[str, Any]:
    """Return the derived fields that a `Holder` and a `Waiter` have in common."""
    mode = mode_of(int(row["permits"])) if resource.kind == Kind.RWMUTEX else ""
    return {**_place_fields(row["pod"]), "mode": mode, "namespace": guest_of(row["holder"], resource.namespace)}


def _holder(keys: ObjectKeys, row: dict[str, Any], winner: str, max_hold_ms: int) -> Holder:
    """Return the holder in a row. `winner` is the holder whose newer request has asked this one to stop, if any."""
    if not row["since"]:  # the lease's hash has expired just now
        row |= {"permits": row["permits"] or 1, "since": 0}
    elif max_hold_ms:
        row["due"] = int(row["since"]) + max_hold_ms
    else:  # without `maxHold` no lease is overdue, even if it was marked before `maxHold` was removed
        row["overdue"] = ""
    return decoder(Holder)(row, members=_members(row["members"]), superseded_by=winner, **_client_fields(keys, row))


def waiters_of(resource: ObjectKeys | ObjectRef, rows: Iterable[dict[str, Any]]) -> tuple[Waiter, ...]:
    """Return the waiters in the rows of a queue."""
    return tuple(
        decoder(Waiter)(
            row, position=position, followers=_members(row.get("followers", "")), **_client_fields(resource, row)
        )
        for position, row in enumerate(rows, 1)
    )


# ---------------------------------------------------------------------- latches

_LATCH_KINDS: Final = frozenset({Kind.BARRIER, Kind.WAITGROUP, Kind.GATE})


def _has_later_success(reply: dict[str, Any], meta: dict[str, str]) -> bool:
    """Return whether the key of a later run than this key's has opened.

    Runs are compared by the creation of their oldest Jobs or pods, if those times are known and differ, and otherwise
    by the epochs of their keys. Epochs alone can mislead: an old run may create its key late, by its failure.
    """
    own_ms = int(meta.get("began") or 0)
    succeeded_ms = int(reply.get("succeededbegan") or 0)
    if own_ms and succeeded_ms and own_ms != succeeded_ms:
        return succeeded_ms > own_ms
    return int(reply.get("succeeded") or 0) > int(meta["epoch"])


def _latch_fields(keys: ObjectKeys, reply: dict[str, Any], meta: dict[str, str]) -> dict[str, Any]:
    """Return the lists and derived fields of the status of a barrier, wait group or gate."""
    values: dict[str, Any] = {"waiters": listeners_of(rows_of(reply, "listeners"))}
    values["has_later_success"] = _has_later_success(reply, meta)
    if meta["phase"] not in {"Waiting", "Failed"}:
        values["is_superseded"] = False
    if keys.kind is Kind.GATE:
        return values | _gate_fields(meta)
    if keys.kind is Kind.WAITGROUP:
        for name in ("members", "finished"):
            values[name] = tuple(map(decoder(Member), rows_of(reply, name)))
    else:
        values |= _barrier_fields(reply, meta)
    values["repeated"] = tuple(map(decoder(Repeat), rows_of(reply, "repeated")))
    return values | _participant_fields(rows_of(reply, "coming"), meta)


def _gate_fields(meta: dict[str, str]) -> dict[str, Any]:
    values: dict[str, Any] = {}
    # A stored gate may still have these two fields from before its last reset.
    if meta["verdict"] == "Waiting":
        values["is_outdated"] = False
    if meta["verdict"] != "Failed":
        values["present_checks"] = ()
    superseded_indexes = meta.get("supersededchecks", "").split()
    if superseded_indexes:
        checks = json.loads(meta.get("checks") or "[]")
        values["checks"] = tuple(
            Check(**check, is_superseded=str(index) in superseded_indexes) for index, check in enumerate(checks)
        )
    return values


def _barrier_fields(reply: dict[str, Any], meta: dict[str, str]) -> dict[str, Any]:
    values: dict[str, Any] = {
        "arrivals": tuple(map(decoder(Arrival), rows_of(reply, "arrivals"))),
        "arrivals_total": reply["arrived"],
    }
    if meta["cyclic"] == "1":
        values["last_opened_cycle"] = int(meta.get("lastcycle") or 0)
    else:
        values |= {"cycle": None, "last_opened_cycle": None}
    return values


def _participant_fields(coming: list[dict[str, Any]], meta: dict[str, str]) -> dict[str, Any]:
    """Return the missing and the failed participants of a barrier or wait group, until it opens.

    `coming` has a row for each participant that is expected or has failed.
    """
    values: dict[str, Any] = {"counters": {"repeats": int(meta.get("repeats") or 0)}}
    if meta["phase"] in {"Waiting", "Failed"}:
        values["missing"] = tuple(map(decoder(Missing), sorted(coming, key=lambda row: row["name"])))
    if meta["phase"] not in {"Open", "Done"}:
        values["failures"] = tuple(_failure(json.loads(row["failure"])) for row in coming if row["failure"])
    # A stored barrier or wait group may still have these fields from before its last reset.
    if meta["phase"] != "Failed":
        values |= {"failed_ms": None, "reason": None}
    if int(meta.get("reopened") or 0) < int(meta["created"]):
        values["reopened_ms"] = None
    return values


def _failure(stored: dict[str, Any]) -> Failure:
    """Return a stored failure with values of the right types: users may write anything in their namespace."""
    stored = failure_facts(str(stored["reason"])) | stored  # a stored failure may have these facts only in `reason`
    stored_fields = [field for field in fields(Failure) if field.name in stored]
    return Failure(**{field.name: cast("type", field.type)(stored[field.name]) for field in stored_fields})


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
"""The flow that reads each kind. All take an object's keys, and the keyword `waiters` to limit that list."""


def read_status(ref: ObjectRef) -> Flow[Status]:
    """Return a snapshot of an object or key of any kind, with lists of the usual lengths. Raises `NotFound`."""
    return READERS[Kind(ref.kind)](keys_of(ref))


def read_summary(keys: ObjectKeys) -> Flow[Any]:
    """Return a snapshot with short or empty lists, which takes less time."""
    list_limits = {Kind.BARRIER: (0, 0), Kind.WAITGROUP: (0, 0), Kind.GATE: (0,)}
    one_holder_no_waiters = (1, 0)
    return READERS[keys.kind](keys, *list_limits.get(keys.kind, one_holder_no_waiters))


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
    """The milliseconds until the status of one of these keys changes without a call; -1 if none will."""
    statuses: tuple[Status, ...]
    """The keys: the busiest first, then the newest, then those used last."""


MAX_KEY_PAGES: Final = 1_000
"""The most pages of one read. Without a limit, it would not end if keys changed as fast as they are read."""
PAGES_AT_ONCE: Final = 8
"""The most pages of one list that share a round trip, for a reader that may be far from Redis."""


@reads
def read_keys(
    keys: ObjectKeys,
    busiest: int,
    latest: int = 0,
    skip: int = 0,
    *,
    items: int = 1,
    waiters: int = 0,
    pages_at_once: int = 1,
) -> Flow[KeysStatus]:
    """Read some keys of a keyed object: the busiest ones, those used last, or both.

    A key is busy if it is held or waited for. Up to `busiest` busy keys are read, after the first `skip` of them, and
    up to `latest` keys that were used last. `items` limits the holders, arrivals or members that are listed of each
    key, and `waiters` its waiters. The keys are read in pages. After at most `pages_at_once` of them, Redis serves
    other clients.
    """
    limits = (waiters,) if keys.kind is Kind.GATE else (items, waiters)
    pages: list[KeysStatus] = []
    if busiest or not latest:  # even if no key is asked for, one page is needed for the counts
        pages += yield from _key_pages(keys, "busy", skip, busiest, limits, pages_at_once=pages_at_once)
    if latest:
        pages += yield from _key_pages(keys, "latest", 0, latest, limits, pages_at_once=pages_at_once)
    statuses = {status.key: status for page in pages for status in page.statuses}  # a key may be in both lists
    # Each page counts the time to its next change from its own read. Count all from the last read.
    last_page = pages[-1]
    changes = [
        max(0, page.now_ms + page.next_change_ms - last_page.now_ms) for page in pages if page.next_change_ms >= 0
    ]
    return replace(last_page, next_change_ms=min(changes, default=-1), statuses=tuple(statuses.values()))


def _key_pages(
    keys: ObjectKeys, list_name: str, rank: int, count: int, limits: tuple[int, ...], *, pages_at_once: int
) -> Flow[list[KeysStatus]]:
    """Read up to `count` keys of the list `busy` or `latest`, from position `rank` on.

    The first page of `latest` also has the key that was created last. `limits` are the arguments with which each key is
    read.

    Only the reply of a page says where the next page begins. So pages that share a round trip begin where they would if
    all were as long as the last one. After a wrong guess, the pages behind it are dropped, and fewer are asked for.
    """
    pages: list[KeysStatus] = []
    end = last_rank = rank + count
    page_length = 0
    starts = [rank]
    while len(pages) < MAX_KEY_PAGES:
        replies = yield from gather(_key_page(keys, list_name, start, end - start, limits) for start in starts)
        page_count = min(2 * len(starts), pages_at_once)
        for start, (page, next_rank) in zip(starts, replies, strict=True):
            if start != rank:
                page_count = 1
                break
            pages.append(page)
            page_length, rank = next_rank - start, next_rank
            last_rank = min(end, page.busy if list_name == "busy" else page.total)
            if rank >= last_rank:
                return pages
        starts = list(range(rank, last_rank, page_length)[:page_count]) if page_length > 0 else [rank]
    return pages


@reads
def _key_page(
    keys: ObjectKeys, list_name: str, rank: int, count: int, limits: tuple[int, ...]
) -> Flow[tuple[KeysStatus, int]]:
    """Read one page of at most `count` keys. Return the page, and the position at which the next one begins."""
    answer = yield Call(FUNCTIONS["keys_read"], keys.meta, (list_name, rank, count, *limits))
    _, next_change_ms, now_ms, total, busy, longest, next_rank, *rows = answer.reply
    statuses = tuple(
        _status(ObjectKeys(keys.namespace, keys.kind, keys.name, unescaped(escaped)), reply)
        for escaped, reply in zip(rows[::2], rows[1::2], strict=True)
    )
    return KeysStatus(int(total), int(busy), float(longest), int(now_ms), int(next_change_ms), statuses), next_rank
