"""Says for each kind what `koncli get` and `koncli status` show. `VIEWS`, at the end, combines the parts.

A `_KIND_fields` function returns the `Label: value` lines of the status page, and a line with an empty value is left
out. A `_KIND_tables` function returns the tables below those lines.

A *participant* is a Job or task that a barrier or wait group counts. It is *superseded* if a mutex's `onConflict` has
ended it in favour of other work, which needs no repair.

The less obvious labels mean:

- *Max hold*: how long a holder may keep a lock before it is stopped.
- *Max bypass*: how long other requests may pass a waiter, as by a higher priority.
- *Overrides*: the numbers of permits of single *keys*, the independent copies of a keyed semaphore.
- *Executor*: the process that does, or did, the work of a Once.
- *Listening*: the clients that wait for a Once's result, without asking to do its work.
"""

from typing import TYPE_CHECKING, Any, Final

from koncli.output.formats import GREY
from koncli.output.tables import (
    HOLDER,
    PHASE,
    TIMEOUT,
    TTL,
    WAITING,
    Column,
    TableLayout,
    expiry_text,
    holder_tables,
    if_wide,
    listed,
    listener_tables,
    phase_of,
    since,
    ttl_text,
    until,
)
from konductor_core.errors import one_line
from konductor_core.values.durations import MAX_BYPASS, UNATTENDED_AFTER, about, limit_text, rfc3339, to_text
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.output.formats import Output
    from koncli.output.tables import Fields
    from konductor_core.models import (
        Arrival,
        BarrierStatus,
        Failure,
        GateStatus,
        LeaseStatus,
        Member,
        MutexStatus,
        OnceStatus,
        RWMutexStatus,
        SemaphoreStatus,
        WaitGroupStatus,
    )


def view_of(kind: Kind) -> TableLayout:
    """Return the view of a kind."""
    return VIEWS[kind]


def _arrived(status: BarrierStatus) -> str:
    return f"{status.arrived}/{status.spec.expected}"


def _barrier_fields(status: BarrierStatus) -> Fields:
    spec = status.spec
    return [
        ("Phase", phase_of(status)),
        ("Reason", status.reason or ""),
        ("Arrived", _arrived(status)),
        ("Quorum", "" if spec.quorum is None else str(spec.quorum)),
        ("Waiting", str(status.waiting)),
        ("Cycle", _cycle(status)),
        ("Timeout", "" if spec.timeout_ms is None else to_text(spec.timeout_ms)),
        ("On failure", "Fail" if spec.on_failure == "Fail" else ""),
        ("Deadline", until(status, status.deadline_ms) if status.phase == "Waiting" else ""),
        ("Opened", since(status, status.opened_ms)),
        ("Ended" if status.is_superseded else "Failed", since(status, status.failed_ms)),
    ]


def _cycle(status: BarrierStatus) -> str:
    """Return the cycle of a barrier that starts again after each opening, as in "3 (last opened: 2)"; else ""."""
    if not status.spec.cyclic or status.cycle is None:
        return ""
    return f"{status.cycle} (last opened: {status.last_opened_cycle or 'none'})"


def _participants_table(
    out: Output, headers: list[str], items: Sequence[Arrival | Member], total: int, what: str
) -> list[str]:
    """Return the table of a barrier's arrivals or a wait group's members. `headers` are those of name and time."""
    name_header, time_header = headers
    rows = [(item.shown, *if_wide(out, item.id), rfc3339(item.at_ms)) for item in items]
    return listed(out, [name_header, *if_wide(out, "ID"), time_header], rows, total, what)


def _missing_tables(out: Output, status: BarrierStatus | WaitGroupStatus) -> list[str]:
    """Return the tables of participants that have not arrived: failed (with commands), superseded, and outstanding."""
    failed = [failure for failure in status.failures if failure.needs_action]
    superseded = [failure for failure in status.failures if not failure.needs_action]
    ended_ids = {failure.id for failure in status.failures}
    outstanding = [participant for participant in status.missing if participant.id not in ended_ids]

    tables = _ended_table(out, "FAILED", failed)
    if commands := _commands_for(failed, status.namespace):
        tables.append(commands)
    tables += [out.paint(table, GREY) for table in _ended_table(out, "SUPERSEDED", superseded)]
    rows = [[participant.shown, *if_wide(out, participant.id)] for participant in outstanding]
    return tables + listed(out, ["MISSING", *if_wide(out, "ID")], rows, len(rows), "")


def _commands_for(failures: Sequence[Failure], namespace: str) -> str:
    """Return the commands that show the logs of the first three failures, and that rerun all, each on a line."""
    logs = [failure.logs_command(namespace) for failure in failures[:3]]
    reruns = [failure.rerun_command(namespace) for failure in failures]
    lines = [f"Logs:   {command}" for command in logs if command]
    lines += [f"Rerun:  {command}" for command in reruns if command]
    return "\n".join(dict.fromkeys(lines))  # several participants can belong to one Job


def _ended_table(out: Output, header: str, failures: Sequence[Failure]) -> list[str]:
    """Return the table of failed or superseded participants, with their reasons."""
    rows = [[failure.shown, *if_wide(out, failure.id), one_line(failure.reason)] for failure in failures]
    return listed(out, [header, *if_wide(out, "ID"), "REASON"], rows, len(rows), "")


def _barrier_tables(status: BarrierStatus, out: Output) -> list[str]:
    return [
        *_participants_table(out, ["ARRIVAL", "AT"], status.arrivals, status.arrivals_total, "arrivals"),
        *_missing_tables(out, status),
        *listener_tables(status, status.waiters, status.waiting, out),
    ]


def _semaphore_fields(status: SemaphoreStatus) -> Fields:
    spec = status.spec
    waiting = ("Waiting", str(status.waiting))
    if spec.window_ms is None:
        permits = f"{spec.permits}, {status.in_use} in use, {status.available} available"
        usage = [("Permits", permits), waiting, ("TTL", ttl_text(status))]
    else:  # a rate limit, which counts the starts within its window
        starts = f"{spec.permits} in {to_text(spec.window_ms)}, {status.in_use} started, {status.available} left"
        usage = [("Starts", starts), ("Next", until(status, status.next_start_ms) or "now"), waiting]
    # Slots are named permits. One that was removed from the spec is draining while it is still held.
    held_slots = [slot for holder in status.holders for slot in holder.slots]
    return [
        ("Phase", status.phase),
        *usage,
        ("Slots", ", ".join(spec.slots)),
        ("Draining", ", ".join(slot for slot in held_slots if slot not in spec.slots)),
        ("Overrides", ", ".join(map(str, spec.overrides))),
        ("Cap", f"{spec.max_per_namespace} per namespace" if spec.max_per_namespace else ""),
        ("Policy", spec.policy),
        ("Max hold", to_text(status.max_hold_ms) if status.max_hold_ms else ""),
        ("Max bypass", limit_text(spec.max_bypass_ms)),
    ]


def _lock_setting_fields(status: LeaseStatus | MutexStatus | RWMutexStatus | OnceStatus) -> Fields:
    """Return the fields for the settings that locks share. Most are left out while they have their defaults."""
    bypass_ms = status.spec.max_bypass_ms
    on_conflict = getattr(status.spec, "on_conflict", "Queue")
    return [
        ("TTL", ttl_text(status)),
        ("Max hold", to_text(status.max_hold_ms) if status.max_hold_ms else ""),
        ("Max bypass", "" if bypass_ms == MAX_BYPASS else limit_text(bypass_ms)),
        ("On conflict", "" if on_conflict == "Queue" else on_conflict),
    ]


def _lease_fields(status: LeaseStatus) -> Fields:
    holder = status.first  # a Lease has at most one
    expires = ""
    if holder:
        expires = until(status, holder.expires_ms) or "never"
    return [
        ("Phase", status.phase),
        ("Holder", holder.holder if holder else ""),
        ("Expires", expires),
        ("Waiting", str(status.waiting)),
        *_lock_setting_fields(status),
        ("Renewals", str(status.renewals)),
        ("Transitions", str(status.transitions)),
    ]


def _mutex_fields(status: MutexStatus) -> Fields:
    return [
        ("Phase", status.phase),
        ("Holder", status.first.holder if status.first else ""),
        ("Waiting", str(status.waiting)),
        *_lock_setting_fields(status),
    ]


def _rwmutex_fields(status: RWMutexStatus) -> Fields:
    return [
        ("Phase", status.phase),
        ("Writer", status.writer or ""),
        ("Readers", str(status.readers)),
        ("Waiting", str(status.waiting)),
        *_lock_setting_fields(status),
    ]


def _once_fields(status: OnceStatus) -> Fields:
    return [
        ("Phase", status.phase),
        ("Executor", status.executor),
        ("Result", status.result or ""),
        ("Done", since(status, status.done_ms)),
        ("Waiting", str(status.waiting)),
        ("Listening", str(status.listening) if status.listening else ""),
        ("Failures", f"{status.failures}, the last by {status.failed_by}: {status.reason}" if status.failures else ""),
        ("Failed", since(status, status.failed_ms)),
        *_lock_setting_fields(status),
    ]


def _once_tables(status: OnceStatus, out: Output) -> list[str]:
    return [*holder_tables(status, out), *listener_tables(status, status.listeners, status.listening, out)]


def _waitgroup_fields(status: WaitGroupStatus) -> Fields:
    return [
        ("Phase", phase_of(status)),
        ("Reason", status.reason or ""),
        ("On failure", "Fail" if status.spec.on_failure == "Fail" else ""),
        ("Counter", str(status.counter)),
        ("Added", str(status.added)),
        ("Unnamed", str(status.anonymous) if status.anonymous else ""),
        ("Waiting", str(status.waiting)),
        ("Round", str(status.round) if status.round > 1 else ""),
        ("Done", since(status, status.done_ms) if status.phase == "Done" else ""),
    ]


def _waitgroup_tables(status: WaitGroupStatus, out: Output) -> list[str]:
    return [
        *_participants_table(out, ["MEMBER", "SINCE"], status.members, status.members_total, "members"),
        *_missing_tables(out, status),
        *listener_tables(status, status.waiters, status.waiting, out),
    ]


def _met(status: GateStatus) -> str:
    return f"{status.met}/{status.total}"


def _gate_fields(status: GateStatus) -> Fields:
    from konductor_core.conditions.evaluate import present_state  # slow to import

    timeout = status.spec.timeout_ms
    # `override` is set if a user has opened or closed the gate by hand. `verdict` is what its conditions alone say.
    return [
        ("Phase", f"{status.phase}, manually" if status.override else phase_of(status)),
        ("Conditions", f"{status.verdict}, without effect" if status.override else ""),
        ("Met", _met(status) + (", of earlier conditions" if status.is_outdated else "")),
        ("Reason", status.reason or ""),
        ("Now", present_state(status)),  # empty unless the gate has failed, and its conditions have changed since
        ("Waiting", str(status.waiting)),
        ("Timeout", "" if timeout is None else to_text(timeout)),
        ("Deadline", until(status, status.deadline_ms) if status.verdict == "Waiting" else ""),
        ("Opened", since(status, status.opened_ms)),
        ("Ended" if status.is_superseded else "Failed", since(status, status.failed_ms)),
        ("Evaluated", _evaluated(status)),
    ]


def _evaluated(status: GateStatus) -> str:
    """Return when the controller last evaluated a gate, or a warning if it has ignored a request to do so."""
    if status.unattended:
        return f"not in the last {about(UNATTENDED_AFTER)}, although requested: is the controller running?"
    return since(status, status.evaluated_ms)


def _gate_tables(status: GateStatus, out: Output) -> list[str]:
    """Return the tables of a gate's conditions and waiters. Until the first evaluation, use the spec's conditions."""
    rows = [
        (check.ref.relative_to(status.namespace), _wanted(check), "yes" if check.met else "no", check.message)
        for check in status.checks
    ]
    if not rows:
        rows = [(str(condition), _wanted(condition), "-", "not evaluated yet") for condition in status.spec.conditions]
    # Once the gate has opened or failed, the messages describe that moment and not the present.
    state = "WHEN DECIDED" if status.decided_ms else "STANDS"
    return [
        *listed(out, ["CONDITION", "WANTED", "MET", state], rows, len(rows), "conditions"),
        *listener_tables(status, status.waiters, status.waiting, out),
    ]


def _wanted(condition: Any) -> str:  # noqa: ANN401 - a Check or a Condition
    """Return the state that a gate's condition asks for, as `STATE`, or `STATE:2` if it has a number."""
    wanted = getattr(condition, "wanted", None) or condition.state
    return wanted if condition.value is None else f"{wanted}:{condition.value}"


VIEWS: Final = {
    Kind.BARRIER: TableLayout(
        columns=(
            Column("ARRIVED", _arrived),
            WAITING,
            PHASE,
            Column("QUORUM", lambda status: str(status.spec.quorum or "-"), wide=True),
            Column("CYCLE", lambda status: "-" if status.cycle is None else str(status.cycle), wide=True),
            TIMEOUT,
        ),
        fields=_barrier_fields,
        tables=_barrier_tables,
    ),
    Kind.SEMAPHORE: TableLayout(
        columns=(
            Column("PERMITS", lambda status: str(status.spec.permits)),
            Column("IN-USE", lambda status: str(status.in_use)),
            Column("AVAILABLE", lambda status: str(status.available)),
            WAITING,
            PHASE,
            Column("TTL", lambda status: to_text(status.spec.ttl_ms), wide=True),
            Column("POLICY", lambda status: str(status.spec.policy), wide=True),
        ),
        fields=_semaphore_fields,
        tables=holder_tables,
    ),
    Kind.LEASE: TableLayout(
        columns=(
            HOLDER,
            Column("EXPIRES", lambda status: expiry_text(status, status.first) if status.first else "-"),
            WAITING,
            PHASE,
            TTL,
            Column("RENEWALS", lambda status: str(status.renewals), wide=True),
            Column("TRANSITIONS", lambda status: str(status.transitions), wide=True),
        ),
        fields=_lease_fields,
        tables=holder_tables,
    ),
    Kind.MUTEX: TableLayout(columns=(HOLDER, WAITING, PHASE, TTL), fields=_mutex_fields, tables=holder_tables),
    Kind.RWMUTEX: TableLayout(
        columns=(
            Column("WRITER", lambda status: status.writer or "-"),
            Column("READERS", lambda status: str(status.readers)),
            WAITING,
            PHASE,
            TTL,
        ),
        fields=_rwmutex_fields,
        tables=holder_tables,
    ),
    Kind.ONCE: TableLayout(
        columns=(
            Column("EXECUTOR", lambda status: status.executor or "-"),
            PHASE,
            Column("WAITING", lambda status: str(status.waiting), wide=True),
            Column("FAILURES", lambda status: str(status.failures), wide=True),
            Column("RESULT", lambda status: status.result or "-", wide=True),
        ),
        fields=_once_fields,
        tables=_once_tables,
    ),
    Kind.WAITGROUP: TableLayout(
        columns=(
            Column("COUNTER", lambda status: str(status.counter)),
            WAITING,
            PHASE,
            Column("ADDED", lambda status: str(status.added), wide=True),
            Column("ROUND", lambda status: str(status.round), wide=True),
        ),
        fields=_waitgroup_fields,
        tables=_waitgroup_tables,
    ),
    Kind.GATE: TableLayout(
        columns=(
            Column("MET", _met),
            WAITING,
            PHASE,
            Column("OVERRIDE", lambda status: status.override or "-", wide=True),
            TIMEOUT,
            Column("REASON", lambda status: status.reason or "-", wide=True),
        ),
        fields=_gate_fields,
        tables=_gate_tables,
    ),
}
