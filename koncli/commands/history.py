"""`koncli history`: one row for each lease (one grant to one holder) of a lock, and how busy the lock was."""

from typing import TYPE_CHECKING

import click

from koncli.arguments.completion import object_completer
from koncli.arguments.parameters import DURATION
from koncli.arguments.targets import parse_one
from koncli.arguments.usage import Command
from koncli.output.leases import cells, max_hold_ms, mode, summary
from konductor_core.errors import InvalidInput, NotFound
from konductor_core.explain.past.lease_history import read_lease_history
from konductor_core.values.amounts import LEASED
from konductor_core.values.durations import date_time, rfc3339, to_ms
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from koncli.app import App
    from konductor_core.explain.past.lease_history import LeaseHistory, Percentiles
    from konductor_core.explain.past.leases import PastLease

KINDS_WITH_LEASES = frozenset({*LEASED, Kind.ONCE})


@click.command("history", cls=Command, example="koncli history semaphore/load-concurrency --since 12h")
@click.argument(
    "words", nargs=-1, required=True, metavar="KIND/NAME[/KEY]", shell_complete=object_completer(KINDS_WITH_LEASES)
)
@click.option("--since", type=DURATION, help="Only the leases that were held within this time; by default all.")
@click.pass_obj
def history(app: App, words: tuple[str, ...], since: str | None) -> None:
    """Show each lease of a semaphore, lock, lease or once: who waited and held for how long, and how it ended.

    END says how the lease ended. RESULT says whether its pod, hold or `koncli exec` command has succeeded, has failed
    or was stopped. With -o json these are `outcome`, and `result` with `exitCode` and `reason`.

    Below the rows are the median and 95th percentile of both times, and the share of the time in which all permits
    were in use; a paused slot counts as free. Requests that were never granted have no row: `koncli events` has them.
    -o wide adds pods and tokens.

    Redis keeps about 250 leases of an object or key, and fewer if they had to wait. Requests without a grant do not
    push them out. A keyed object also keeps about 1,000 for all its keys, expired ones included, until it is unused for
    a week. The last line says where the history is cut off.
    A time that is not recorded is shown as `?`, and left out of the summary.

    Jobs, runs and results are known for pods, in a cluster or a local run:
    the present ones and the last 1,000 of a namespace.
    """
    ref = parse_one(words, app.settings.namespace)
    if ref.kind not in KINDS_WITH_LEASES:
        raise InvalidInput(f"{ref.id} has no leases", hint=f"its past is in: koncli events {ref.id} -n {ref.namespace}")
    span_ms = None if since is None else to_ms(since)
    try:
        # `whole` ignores --run: for a keyed object that is named without a key, show the history of all its keys.
        client = app.client(ref.namespace, whole=True)
        lease_history = client.driver.run(read_lease_history(ref, span_ms))
    except NotFound as error:
        error.hint = f"a history ends with its object; list the objects: koncli get -n {ref.namespace}"
        raise
    holders = dict.fromkeys(lease.holder for lease in lease_history.leases)
    app.out.show(lambda: _document(lease_history), lambda: _text(app, lease_history), holders)


def _text(app: App, lease_history: LeaseHistory) -> str:
    """Return the table of leases, without the columns that are empty in every row, and the summary below it."""
    rows = []
    for lease in lease_history.leases:
        row = cells(lease_history, lease)
        if app.out.wide:
            pods = ",".join(lease_history.work_of(lease).pods)
            row |= {"HOLDER": lease.holder, "TOKEN": str(lease.token or ""), "PODS": pods}
        rows.append(row)
    table = f"no leases of {lease_history.ref.id} since {date_time(lease_history.start_ms)} UTC"
    if rows:
        headers = [header for header in rows[0] if any(row[header] for row in rows)]
        table = app.out.table(headers, ([row[header] or "-" for header in headers] for row in rows))
    return f"{table}\n\n{app.out.fields(summary(lease_history))}".rstrip()


def _document(lease_history: LeaseHistory) -> dict[str, object]:
    """Return the output for `-o json` and `-o yaml`."""
    return {
        **lease_history.ref.to_dict(),
        "since": rfc3339(lease_history.start_ms),
        "observedAt": rfc3339(lease_history.now_ms),
        "cutOff": lease_history.is_cut,
        "leases": [_lease(lease_history, lease) for lease in lease_history.leases],
        "waited": _spread(lease_history.waited),
        "held": _spread(lease_history.held),
        "full": {"share": round(lease_history.full_share, 4), "since": rfc3339(lease_history.measured_ms)},
    }


def _lease(lease_history: LeaseHistory, lease: PastLease) -> dict[str, object]:
    """Return the JSON of one lease, without its empty fields."""
    result = lease_history.result_of(lease)
    fields = {
        "holder": lease.holder,
        **lease_history.work_of(lease)._asdict(),  # the holder's pods, Jobs and run
        "key": lease.key,
        "slots": list(lease.slots),
        "permits": lease.permits if lease_history.ref.kind == Kind.SEMAPHORE else None,
        "mode": mode(lease_history, lease),
        "token": lease.token,
        "grantedAt": lease.granted_ms and rfc3339(lease.granted_ms),
        "endedAt": lease.ended_ms and rfc3339(lease.ended_ms),
        "waitedMs": lease.waited_ms,
        "heldMs": lease_history.held_so_far(lease),
        "outcome": lease.outcome,
        "detail": lease.detail,
        "result": result.state,
        "exitCode": result.exit_code,
        "reason": result.reason,
        "maxHoldMs": max_hold_ms(lease),
        "supersededBy": lease.stop.detail if lease.stop and lease.stop.type == "superseded" else None,
    }
    return {name: value for name, value in fields.items() if value not in (None, "", [])}


def _spread(spread: Percentiles | None) -> dict[str, int]:
    """Return the JSON of the median and the 95th percentile of a time."""
    if spread is None:
        return {"leases": 0}
    return {"leases": spread.leases, "medianMs": spread.median_ms, "p95Ms": spread.p95_ms}
