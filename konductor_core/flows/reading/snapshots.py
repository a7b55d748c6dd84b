"""Read objects: a consistent snapshot of each, as the status model of its kind."""

from __future__ import annotations

import json
from dataclasses import dataclass, fields, replace
from typing import TYPE_CHECKING, Any, Final, cast

from konductor_core.flows.acquisition.conflicts import Newest
from konductor_core.flows.opening.latches import NO_POD
from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.steps import Call, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.models import (
    SPECS,
    STATUSES,
    Arrival,
    BarrierSpec,
    BarrierStatus,
    Check,
    Condition,
    Failure,
    GateSpec,
    GateStatus,
    Holder,
    LeaseMember,
    Listener,
    Member,
    NamespaceUse,
    Override,
    Pause,
    SemaphoreSpec,
    Waiter,
    WaitGroupSpec,
    WaitGroupStatus,
)
from konductor_core.models.objects import Missing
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

    from konductor_core.models import LockSpec, OnFailure, PermitStatus, Spec, Status
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "HOLDERS_SHOWN",
    "READERS",
    "KeysStatus",
    "Reader",
    "glance",
    "listeners_of",
    "read_barrier",
    "read_gate",
    "read_keys",
    "read_permits",
    "read_waitgroup",
    "waiter_of",
]

HOLDERS_SHOWN: Final = 500
"""The number of holders, and of waiters in the queue, that a snapshot lists by default."""
ARRIVALS_SHOWN: Final = 5_000
"""The number of arrivals or members that a snapshot lists by default."""
LISTENERS_SHOWN: Final = 200
"""The number of waiters of a latch that a snapshot lists by default."""


# ---------------------------------------------------------------------- replies


class Reader:
    """Reads a flat reply, section by section."""

    def __init__(self, reply: list[Any]) -> None:
        self._reply = reply
        self._at = 0

    def take(self, n: int) -> list[Any]:
        """Return the next items."""
        self._at += n
        return self._reply[self._at - n : self._at]

    def rows(self, width: int) -> list[list[Any]]:
        """Return the rows of a section. It begins with their number."""
        return [self.take(width) for _ in range(int(self.take(1)[0]))]


def _head(reply: list[Any], keys: ObjectKeys, head: int) -> tuple[Reader, list[Any], dict[str, Any], dict[str, str]]:
    """Read what replies for all kinds begin with: `head` items, then the object's hash.

    Return the reader, the items, the status fields that all kinds share, and the hash.

    Raises `NotFound`.
    """
    if reply[0] == Code.ABSENT:
        raise absent(keys)
    reader = Reader(reply)
    first = reader.take(head)
    meta = dict(reader.rows(2))
    shared = {
        "namespace": keys.namespace,
        "name": keys.name,
        "key": keys.key,
        "epoch": meta["epoch"],
        "owner": meta["owner"],
        "labels": {str(name): str(value) for name, value in json.loads(meta.get("labels", "{}")).items()},
        "created_ms": int(meta["created"]),
        "now_ms": int(first[2]),
        "next_change_ms": int(first[1]),
    }
    return reader, first, shared, meta


def _keying(meta: dict[str, str]) -> dict[str, Any]:
    """Return the fields of a spec that say if the object is keyed. Its keys have them too."""
    return {"keyed": True, "key_ttl_ms": int(meta["keyttl"])} if meta.get("keyttl") else {}


def _counters_of(meta: dict[str, str], names: dict[str, str]) -> dict[str, int]:
    """Return an object's counters by their names in its status."""
    return {name: int(meta.get(field) or 0) for field, name in names.items()}


# ----------------------------------------------------------- waiters of latches


def listeners_of(rows: Iterable[list[Any]]) -> tuple[Listener, ...]:
    """Return the waiters of a latch from rows of request and name, the longest wait first. Skip those without a name.

    In Redis, the time in milliseconds at which the wait began comes before the name.
    """
    found = []
    for request, name in rows:
        since, _, rest = name.partition(" ")
        pod, _, holder = rest.partition(" ")
        if holder:
            pod, within = split_place("" if pod == NO_POD else pod)
            found.append(Listener(holder=holder, pod=pod, within=within, since_ms=int(since), request=request))
    return tuple(sorted(found, key=lambda each: (each.since_ms, each.holder, each.request)))


# ---------------------------------------------------------------------- permits


@reads
def read_permits(keys: ObjectKeys, holders: int = HOLDERS_SHOWN, waiters: int = HOLDERS_SHOWN) -> Flow[PermitStatus]:
    """Return a snapshot of an object with permits. `holders` and `waiters` limit the lists. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["permit_read"], keys.meta, (holders, waiters))
    return _permits(keys, answer.reply)


def _permits(keys: ObjectKeys, reply: list[Any]) -> PermitStatus:
    reader, head, shared, meta = _head(reply, keys, 6)
    own_pause, parents_pause = reader.take(2)
    return cast("type[PermitStatus]", STATUSES[keys.kind])(
        spec=_permit_spec(keys.kind, meta),
        holders_total=int(head[4]),
        waiting=int(head[5]),
        pauses=Pause.in_force(own_pause, parents_pause, keys.key),
        holders=tuple(_holder(keys, row, meta) for row in reader.rows(14)),
        waiters=tuple(waiter_of(keys, position, row) for position, row in enumerate(reader.rows(7), 1)),
        namespaces=tuple(NamespaceUse(namespace=row[0], in_use=row[1], waiting=row[2]) for row in reader.rows(3)),
        counters=_counters_of(meta, _PERMIT_COUNTERS),
        **_only(keys.kind, head, meta, reader),
        **shared,
    )


_PERMIT_COUNTERS: Final = {
    "grants": "grants",
    "refusals": "refusals",
    "expiries": "expiries",
    "timeouts": "timeouts",
    "renewals": "renewals",
    "waited": "waitedMs",
    "longest": "longestWaitMs",
}


def _permit_spec(kind: Kind, meta: dict[str, str]) -> Spec:
    ttl_ms = int(meta["ttl"])
    if kind is not Kind.SEMAPHORE:
        own: dict[str, Any] = _keying(meta) | (
            {"on_conflict": meta.get("conflict", "Queue")} if kind is Kind.MUTEX else {}
        )
        return cast("type[LockSpec]", SPECS[kind])(ttl_ms, max_bypass_ms=int(meta["bypass"]), **own)
    overrides = (word.rpartition("=") for word in meta.get("overrides", "").split() if meta.get("keyttl"))
    return SemaphoreSpec(
        permits=int(meta.get("limit", meta["permits"])),
        slots=tuple(meta.get("slots", "").split()),
        overrides=tuple(Override(unescaped(key), int(permits)) for key, _, permits in overrides),
        ttl_ms=ttl_ms,
        policy=cast("Any", meta["policy"]),
        max_bypass_ms=int(meta["bypass"]),
        window_ms=int(meta["window"]) if "window" in meta else None,
        max_per_namespace=int(meta["cap"]) if "cap" in meta else None,
        **_keying(meta),
    )


def _only(kind: Kind, head: list[Any], meta: dict[str, str], reader: Reader) -> dict[str, Any]:
    """Return the fields that only the status of this kind has."""
    if kind is Kind.SEMAPHORE:
        return {"in_use": int(head[3])}
    if kind is Kind.LEASE:
        return {"renewals": int(meta.get("renewals") or 0), "transitions": int(meta.get("transitions") or 0)}
    if kind is Kind.ONCE:
        return _of_once(meta) | {"listening": int(reader.take(1)[0]), "listeners": listeners_of(reader.rows(2))}
    if kind is Kind.MUTEX and "conflict" in meta and (newest := Newest.parse(meta.get("latest"))).time_ms:
        return {"newest": newest.holder, "newest_ms": newest.time_ms, "newest_uid": newest.work}
    return {}


def _of_once(meta: dict[str, str]) -> dict[str, Any]:
    return {
        "completed_by": meta.get("executor"),
        "done_ms": int(meta["done"]) if "done" in meta else None,
        "result": meta.get("result"),
        "failures": int(meta.get("failures") or 0),
        "failed_ms": int(meta["failed"]) if "failed" in meta else None,
        "failed_by": meta.get("failer"),
        "reason": meta.get("reason"),
    }


def _members(names: str) -> tuple[LeaseMember, ...]:
    return tuple(LeaseMember(**split_member(name)) for name in sorted(names.split("\n")) if name)


def _holder(keys: ObjectKeys, row: list[Any], meta: dict[str, str]) -> Holder:
    holder, expires, token, permits, since, ttl, place, uid, node, claim, client, hold, members, slots = row
    newest = Newest.parse(meta.get("latest") if meta.get("conflict") == "Replace" else "")
    pod, within = split_place(place)
    amount = int(permits or 1)
    return Holder(
        holder=holder,
        mode=mode_of(amount) if keys.kind is Kind.RWMUTEX else "",
        permits=amount,
        slots=tuple(slots.split()),
        token=int(token or 0),
        since_ms=int(since or 0),
        expires_ms=None if expires == "inf" else int(float(expires)),
        ttl_ms=int(ttl) if ttl else None,
        pod=pod,
        namespace=guest_of(holder, keys.namespace),
        uid=uid,
        node=node,
        within=within,
        pending=bool(claim),
        client=client,
        members=_members(members),
        hold=bool(hold),
        superseded_by=newest.holder if newest.stops == token else "",
    )


def waiter_of(of: ObjectKeys | ObjectRef, position: int, row: list[Any]) -> Waiter:
    """Return the waiter that a row of a reply describes."""
    holder, request, permits, priority, since, place, *followers = row
    pod, within = split_place(place)
    return Waiter(
        holder=holder,
        mode=mode_of(int(permits)) if of.kind == Kind.RWMUTEX else "",
        permits=int(permits),
        priority=int(priority),
        position=position,
        since_ms=int(since),
        request=request,
        pod=pod,
        namespace=guest_of(holder, of.namespace),
        within=within,
        followers=_members("".join(followers)),
    )


# ---------------------------------------------------------------------- latches


def _coming(reader: Reader, phase: str) -> dict[str, Any]:
    """Read the participants that are known to come. They are missing while it waits; failures stay until it opens."""
    rows = reader.rows(3)
    return {
        "missing": tuple(Missing(*row[:2]) for row in sorted(rows, key=lambda row: row[1]) if phase == "Waiting"),
        "failures": tuple(_failure(json.loads(row[2])) for row in rows if row[2] and phase not in {"Open", "Done"}),
    }


def _failure(stored: dict[str, Any]) -> Failure:
    """Return a stored failure with values of the right types: users may write anything in their namespace."""
    stored = {"waited_for": ""} | stored  # format 3 lacks it
    texts = {each.name: str(stored[each.name]) for each in fields(Failure) if each.type == "str"}
    return Failure(at_ms=int(stored["at_ms"]), lost=int(stored["lost"]), **texts)


def _failing(meta: dict[str, str]) -> dict[str, Any]:
    """Return the fields of a status on its failure and reopening. A reset by an earlier release leaves them behind."""
    reopened = int(meta.get("reopened") or 0)
    failed = {"failed_ms": int(meta["failed"]), "reason": meta["reason"]} if meta["phase"] == "Failed" else {}
    return {**failed, "reopened_ms": reopened if reopened >= int(meta["created"]) else None}


def _on_failure(meta: dict[str, str]) -> OnFailure:
    return "Fail" if meta.get("onfailure") == "Fail" else "Wait"


@reads
def read_barrier(
    keys: ObjectKeys, arrivals: int = ARRIVALS_SHOWN, waiters: int = LISTENERS_SHOWN
) -> Flow[BarrierStatus]:
    """Return a snapshot. `arrivals` and `waiters` limit the lists. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["barrier_read"], keys.meta, (arrivals, waiters))
    return _barrier(keys, answer.reply)


def _barrier(keys: ObjectKeys, reply: list[Any]) -> BarrierStatus:
    reader, head, shared, meta = _head(reply, keys, 5)
    number = {name: int(value) for name, value in meta.items() if value.isdigit()}
    cyclic = meta["cyclic"] == "1"
    return BarrierStatus(
        spec=BarrierSpec(
            expected=number["expected"],
            quorum=number["quorum"] or None,
            timeout_ms=number["timeout"] or None,
            cyclic=cyclic,
            on_failure=_on_failure(meta),
            **_keying(meta),
        ),
        phase=cast("Any", meta["phase"]),
        arrived=int(head[3]),
        arrivals_total=int(head[3]),
        waiting=int(head[4]),
        cycle=number["cycle"] if cyclic else None,
        last_opened_cycle=number.get("lastcycle", 0) if cyclic else None,
        deadline_ms=number.get("deadline"),
        opened_ms=number.get("opened"),
        arrivals=tuple(Arrival(row[0], int(float(row[1])), row[2]) for row in reader.rows(3)),
        waiters=listeners_of(reader.rows(2)),
        **_coming(reader, meta["phase"]),
        **_failing(meta),
        counters=_counters_of(meta, {"repeats": "repeats"}),
        **shared,
    )


@reads
def read_waitgroup(
    keys: ObjectKeys, members: int = ARRIVALS_SHOWN, waiters: int = LISTENERS_SHOWN
) -> Flow[WaitGroupStatus]:
    """Return a snapshot. `members` and `waiters` limit the lists. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["waitgroup_read"], keys.meta, (members, waiters))
    return _waitgroup(keys, answer.reply)


def _waitgroup(keys: ObjectKeys, reply: list[Any]) -> WaitGroupStatus:
    reader, head, shared, meta = _head(reply, keys, 7)
    return WaitGroupStatus(
        spec=WaitGroupSpec(on_failure=_on_failure(meta), **_keying(meta)),
        phase=cast("Any", meta["phase"]),
        counter=int(head[3]),
        waiting=int(head[4]),
        members_total=int(head[5]),
        finished_total=int(head[6]),
        added=int(meta.get("added") or 0),
        anonymous=int(meta.get("anonymous") or 0),
        round=int(meta["cycle"]),
        done_ms=int(meta["done"]) if meta.get("done") else None,
        members=tuple(Member(row[0], int(float(row[1])), row[2]) for row in reader.rows(3)),
        waiters=listeners_of(reader.rows(2)),
        **_coming(reader, meta["phase"]),
        finished=tuple(Member(row[0], int(float(row[1])), row[2]) for row in reader.rows(3)),
        **_failing(meta),
        counters=_counters_of(meta, {"repeats": "repeats"}),
        **shared,
    )


@reads
def read_gate(keys: ObjectKeys, waiters: int = LISTENERS_SHOWN) -> Flow[GateStatus]:
    """Return a snapshot. `waiters` limits the list. Raises `NotFound`."""
    answer = yield Call(FUNCTIONS["gate_read"], keys.meta, (waiters,))
    return _gate(keys, answer.reply)


def _gate(keys: ObjectKeys, reply: list[Any]) -> GateStatus:
    reader, head, shared, meta = _head(reply, keys, 4)
    conditions = tuple(Condition(**each) for each in json.loads(meta["conditions"]))
    number = {name: int(value) for name, value in meta.items() if value.isdigit()}
    return GateStatus(
        spec=GateSpec(conditions, number["timeout"] or None, **_keying(meta)),
        phase=cast("Any", meta["phase"]),
        verdict=cast("Any", meta["verdict"]),
        override=cast("Any", meta.get("override") or None),
        met=number.get("met", 0),
        total=number["total"],
        waiting=int(head[3]),
        waiters=listeners_of(reader.rows(2)),
        deadline_ms=number.get("deadline"),
        opened_ms=number.get("opened"),
        failed_ms=number.get("failed"),
        reason=meta.get("reason"),
        checks=tuple(Check(**each) for each in json.loads(meta.get("checks") or "[]")),
        evaluated_ms=number.get("evaluated"),
        asked_ms=number.get("asked"),
        **shared,
    )


# --------------------------------------------------------------------- any kind


READERS: Final[dict[Kind, Callable[..., Flow[Any]]]] = {
    **dict.fromkeys((*LEASED, Kind.ONCE), read_permits),
    Kind.BARRIER: read_barrier,
    Kind.WAITGROUP: read_waitgroup,
    Kind.GATE: read_gate,
}
"""The reader of each kind. All take an object's keys and a limit of `waiters`."""


_PARSERS: Final[dict[Kind, Callable[[ObjectKeys, list[Any]], Any]]] = {
    **dict.fromkeys((*LEASED, Kind.ONCE), _permits),
    Kind.BARRIER: _barrier,
    Kind.WAITGROUP: _waitgroup,
    Kind.GATE: _gate,
}


def glance(keys: ObjectKeys) -> Flow[Any]:
    """Return a snapshot with short or empty lists, which takes less time."""
    lists = {Kind.BARRIER: (0, 0), Kind.WAITGROUP: (0, 0), Kind.GATE: (0,)}
    return READERS[keys.kind](keys, *lists.get(keys.kind, (1, 0)))


# ------------------------------------------------------------------------- keys


@dataclass(frozen=True, slots=True)
class KeysStatus:
    """Some keys of a keyed object: the busiest first, then the newest, then those used last.

    `total` is the number of keys that are not forgotten yet, `busy` the number of those that are held or waited for.
    `longest_ms` is the longest TTL that a lease of any key has had, infinite for one without an end.
    """

    total: int
    busy: int
    longest_ms: float
    now_ms: int
    next_change_ms: int
    statuses: tuple[Status, ...]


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
            _PARSERS[keys.kind](ObjectKeys(keys.namespace, keys.kind, keys.name, unescaped(escaped)), reply)
            for escaped, reply in zip(rows[::2], rows[1::2], strict=True)
        )
        pages.append(KeysStatus(int(total), int(busy), float(longest), int(now_ms), int(next_change_ms), statuses))
        if rank >= min(end, int(busy if which == "busy" else total)):
            break
    return pages
