"""The building blocks for showing objects as text: columns, the status page, and tables of holders and waiters.

`views.py` combines them for each kind. A *status page* is the output of `koncli status`: `Label: value` lines
(*fields*), and tables below them. All times are by the server's clock, at the moment when the status was read.

A *lease* is a granted lock or permit, and its *holder* is the name under which it is held. A *keyed* object has an
independent copy for each *key*, such as `orders` in `mutex/table/orders`.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from konductor_core.errors import one_line
from konductor_core.explain.live.caps import cap_of
from konductor_core.values.durations import about, rfc3339, to_text
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from koncli.output.formats import Output
    from konductor_core.models import Holder, Listener, PermitStatus, Status, Waiter
    from konductor_core.values.identity import ObjectRef

    Fields = list[tuple[str, str]]
    """Labels and values of a status page; empty values are left out."""

MAX_NAMES_IN_CELL = 3


@dataclass(frozen=True, slots=True)
class Column:
    """One column of a table: its header, and the function that reads its text from a status."""

    header: str
    text: Callable[[Any], str]
    wide: bool = False
    """True if only `--output=wide` shows the column."""


@dataclass(frozen=True, slots=True)
class TableLayout:
    """How one kind is shown: as a row in a list of objects, and as a status page."""

    columns: tuple[Column, ...]
    """The kind's own columns, which come after NAME."""
    fields: Callable[[Any], Fields]
    """Returns the fields of the status page, given a status."""
    tables: Callable[[Any, Output], list[str]]
    """Returns the tables below those fields."""

    def shown(self, *, wide: bool) -> tuple[Column, ...]:
        """Return the columns to print: NAME, the kind's own, with `wide` the further ones, AGE."""
        narrow = tuple(column for column in self.columns if not column.wide)
        further = tuple(column for column in (*self.columns, OWNER, LABELS) if column.wide)
        return (NAME, *narrow, *(further if wide else ()), AGE)

    def table(self, statuses: Iterable[Status], out: Output, *, prefix: str = "", with_namespace: bool = False) -> str:
        """Return a table with a row for each status. `prefix`, such as `barrier/`, stands before each name."""
        columns = list(self.shown(wide=out.wide))
        if with_namespace:
            columns.insert(0, NAMESPACE)
        rows = [[column.text(status) for column in columns] for status in statuses]
        name_index = columns.index(NAME)
        for row in rows:
            row[name_index] = prefix + row[name_index]
        return out.table([column.header for column in columns], rows)

    def page(self, ref: ObjectRef, status: Status, out: Output) -> str:
        """Return everything about the object `ref`, as text. For a keyed object, `status` may be that of one key."""
        _, _, escaped_key = status.ref.target.partition("/")
        pairs = [
            (str(ref.kind), f"{ref.namespace}/{ref.target}"),
            ("Key", "" if ref.key else escaped_key),
            *self.fields(status),
            *pause_fields(status),
            ("Owner", status.owner),
            ("Labels", labels_text(status.labels)),
            ("Age", age(status)),
        ]
        return "\n\n".join([out.fields(pairs), *self.tables(status, out)])


def phase_of(status: Status) -> str:
    """Return the phase to show to people. It differs from the stored phase, which JSON has, only for "Superseded".

    An object is superseded if it has failed or cannot open only because a mutex's `onConflict` has ended its work.
    """
    return "Superseded" if getattr(status, "is_superseded", False) else str(status.phase)


def age(status: Status) -> str:
    """Return how long the object has existed, by the server's clock."""
    return about(max(0, status.now_ms - status.created_ms))


def ago(status: Status, at_ms: int) -> str:
    """Return a past moment as `3m20s ago`."""
    return f"{about(max(0, status.now_ms - at_ms))} ago"


def since(status: Status, at_ms: int | None) -> str:
    """Return a past moment as `2026-01-02T03:04:05.678Z (3m20s ago)`; empty for None."""
    return "" if at_ms is None else f"{rfc3339(at_ms)} ({ago(status, at_ms)})"


def until(status: Status, at_ms: int | None) -> str:
    """Return a future moment as `2026-01-02T03:04:05.678Z (in 3m20s)`; empty for None."""
    if at_ms is None:
        return ""
    left = at_ms - status.now_ms
    relative = f"in {about(left)}" if left > 0 else "passed"
    return f"{rfc3339(at_ms)} ({relative})"


def pause_fields(status: Status) -> Fields:
    """Return a field for each pause of a lock, and of a semaphore's single slots (its named permits).

    While a pause lasts, nothing is granted. The page of one key also shows a pause of the whole object.
    """
    pauses = [(f"Slot {pause.slot} paused", pause) for pause in getattr(status, "paused_slots", ())]
    for pause in getattr(status, "pauses", ()):
        label = "Paused" if pause.key == status.key else "All keys paused"
        pauses.append((label, pause))
    return [
        (label, f"{pause.describe(status.now_ms).removeprefix('paused ')}, by {one_line(pause.by)}")
        for label, pause in pauses
    ]


def labels_text(labels: Mapping[str, str]) -> str:
    """Return labels as `a=1,b=2`, sorted."""
    return ",".join(f"{key}={value}" for key, value in sorted(labels.items()))


def ttl_text(status: Any) -> str:  # noqa: ANN401 - of any kind with a TTL
    """Return the TTL of an object's leases."""
    return to_text(status.spec.ttl_ms) if status.spec.ttl_ms else "0 (until released)"


def expiry_text(status: PermitStatus, holder: Holder) -> str:
    """Return when a holder's lease ends unless it is renewed, such as "in 3m20s", "with its pod" or "never"."""
    if holder.pending:  # the waiter has yet to confirm its grant
        return "when not confirmed"
    if holder.expires_ms is None:
        # A `grace_ms` marks a lease that is bound to its pod. Any other lease without an expiry has `ttl: 0`.
        return "with its pod" if holder.grace_ms else "never"
    left = holder.expires_ms - status.now_ms
    return f"in {about(left)}" if left > 0 else "expired"


def _time_left(status: PermitStatus, holder: Holder) -> str:
    """Return how long a lease may still be held under `maxHold`."""
    return "overdue" if holder.overdue_ms else about(max(0, (holder.due_ms or 0) - status.now_ms))


def listed(out: Output, headers: Sequence[str], rows: Sequence[Sequence[str]], total: int, what: str) -> list[str]:
    """Return a list with one table, or an empty list without rows.

    If `total` exceeds the rows, a last line counts the others as "… and 3 more `what`".
    """
    if not rows:
        return []
    rest = f"\n… and {total - len(rows)} more {what}" if total > len(rows) else ""
    return [out.table(headers, rows) + rest]


def if_wide(out: Output, *cells: str) -> tuple[str, ...]:
    """Return the cells or headers for `--output=wide`, and none otherwise."""
    return cells if out.wide else ()


def listener_tables(status: Status, listeners: Iterable[Listener], total: int, out: Output) -> list[str]:
    """Return the table of clients that wait until the object opens, if there are any."""
    rows = [
        [listener.holder, *if_wide(out, listener.pod or "-"), ago(status, listener.since_ms)] for listener in listeners
    ]
    return listed(out, ["WAITER", *if_wide(out, "POD"), "SINCE"], rows, total, "waiters")


_AMOUNTS = {Kind.SEMAPHORE: "PERMITS", Kind.RWMUTEX: "MODE"}
"""The header for how much a holder has, for the kinds in which that can differ between holders."""


def holder_tables(status: PermitStatus, out: Output) -> list[str]:
    """Return a lock's tables of holders, waiters, holds and namespaces, each only if it has rows."""
    return [
        *_holders_table(status, out),
        *_waiters_table(status, out),
        *_hold_tables(status, out),
        *_namespace_tables(status, out),
    ]


def _holders_table(status: PermitStatus, out: Output) -> list[str]:
    has_slots = any(holder.slots for holder in status.holders)
    rows = []
    for holder in status.holders:
        cells = {"HOLDER": holder.holder, **_amount_cell(status, holder)}
        if has_slots:
            cells["SLOTS"] = ",".join(holder.slots) or "-"
        cells["TOKEN"] = str(holder.token)
        cells["SINCE"] = rfc3339(holder.since_ms)
        cells["EXPIRES"] = expiry_text(status, holder)
        if status.max_hold_ms:
            cells["TIME-LEFT"] = _time_left(status, holder)
        if out.wide:
            cells |= {field.upper(): _of_members(holder, field) for field in ("pod", "node", "uid")}
        rows.append(cells)
    return _listed_by_header(out, rows, status.holders_total, "holders")


def _waiters_table(status: PermitStatus, out: Output) -> list[str]:
    rows = [
        {
            "POSITION": str(waiter.position),
            "WAITER": waiter.holder,
            **_amount_cell(status, waiter),
            "PRIORITY": str(waiter.priority),
            "SINCE": ago(status, waiter.since_ms),
        }
        for waiter in status.waiters
    ]
    return _listed_by_header(out, rows, status.waiting, "waiters")


def _amount_cell(status: PermitStatus, party: Holder | Waiter) -> dict[str, str]:
    """Return the header and cell for how much a holder has or a waiter wants, if that can differ for the kind."""
    header = _AMOUNTS.get(status.kind)
    return {header: party.mode or str(party.permits)} if header else {}


def _listed_by_header(out: Output, rows: Sequence[Mapping[str, str]], total: int, what: str) -> list[str]:
    """Return `listed` for rows that each map the same headers to their cells."""
    headers = list(rows[0]) if rows else []
    return listed(out, headers, [list(row.values()) for row in rows], total, what)


def _hold_tables(status: PermitStatus, out: Output) -> list[str]:
    """Return the table of unfinished holds. A *hold* keeps a lock across the pods of a Job or run (`hold-until`).

    A keyed object lists the holds of all its keys, so it needs a column that names the key.
    """
    rows = []
    for hold in status.holds:
        if hold.is_done:
            continue
        cells = {"HOLD": hold.holder}
        if status.spec.keyed:
            cells["LOCK"] = hold.lock
        # The outcome says what has ended the hold, such as Opened (its barrier) or JobEnded.
        cells["STATE"] = f"{hold.state} ({hold.outcome})" if hold.outcome else hold.state
        cells["RUN"] = hold.run
        cells["SINCE"] = ago(status, hold.since_ms)
        replacements = [pod.name for pod in hold.pods if pod.state == "replacing"]
        cells["REPLACEMENTS"] = ",".join(replacements[:MAX_NAMES_IN_CELL])
        cells["OVERTAKEN-BY"] = hold.overtaken_by
        rows.append({header: one_line(cell) or "-" for header, cell in cells.items()})
    return _listed_by_header(out, rows, len(rows), "")


def _of_members(lease: Holder, field: str) -> str:
    """Return the distinct values of `field` (pod, node or uid) among those who share a lease, as in `a,b,c,+2`."""
    all_values = [getattr(member, field) for member in lease.users]
    values = list(dict.fromkeys(value for value in all_values if value))
    shown = values[:MAX_NAMES_IN_CELL]
    if len(values) > len(shown):
        shown.append(f"+{len(values) - len(shown)}")
    return ",".join(shown) or "-"


def _namespace_tables(status: PermitStatus, out: Output) -> list[str]:
    """Return the table of the namespaces that share a lock. CAP is the semaphore's `maxPerNamespace`."""
    cap = cap_of(status)
    cap_cell = {"CAP": str(cap)} if cap else {}
    rows = [
        {"NAMESPACE": share.namespace, "IN-USE": str(share.in_use), **cap_cell, "WAITING": str(share.waiting)}
        for share in status.namespaces
    ]
    return _listed_by_header(out, rows, len(rows), "")


NAMESPACE = Column("NAMESPACE", lambda status: str(status.namespace))
NAME = Column("NAME", lambda status: str(status.ref.target))
AGE = Column("AGE", age)
OWNER = Column("OWNER", lambda status: str(status.owner), wide=True)
LABELS = Column("LABELS", lambda status: labels_text(status.labels) or "-", wide=True)
PHASE = Column("PHASE", phase_of)
WAITING = Column("WAITING", lambda status: str(status.waiting))
HOLDER = Column("HOLDER", lambda status: status.first.holder if status.first else "-")
TTL = Column("TTL", ttl_text, wide=True)
TIMEOUT = Column(
    "TIMEOUT",
    lambda status: "-" if status.spec.timeout_ms is None else to_text(status.spec.timeout_ms),
    wide=True,
)
