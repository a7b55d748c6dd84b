"""Prints the changes of objects for `watch`, and waits for the next change for `status --wait-for-update`.

A *target* is the reference of one object or, with an empty name, of all objects of a kind. The attribute `ref.target`
is something else: the text `NAME` or `NAME/KEY`.
"""

import time
from typing import TYPE_CHECKING

from koncli.follow import Follower
from koncli.output.formats import message, pad, width
from koncli.output.views import view_of
from koncli.verbs.batches import find_all
from koncli.verbs.changes import ChangeTracker
from konductor_core.errors import NotFound, WaitTimeout
from konductor_core.values.durations import to_ms
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator

    from koncli.app import App
    from koncli.verbs.changes import Change
    from konductor_core.errors import Unavailable
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

MIN_COLUMN_WIDTH = 8
MIN_NAME_COLUMN_WIDTH = 20


def tell_outage(error: Unavailable) -> None:
    """Tell the user that Redis is away, and that koncli connects again."""
    message(f"{error.message}, trying again")


def changes(app: App, target: ObjectRef, timeout: str | None) -> Iterator[Change]:
    """Yield the objects that the target names: first as they are, then at each change.

    Ends after `timeout`; None means never.
    """
    for batch in _change_batches(app, target, timeout):
        yield from batch


def _change_batches(app: App, target: ObjectRef, timeout: str | None) -> Iterator[list[Change]]:
    """Yield what `changes` does, in one list for each round that finds a change.

    For a named object, the first list has its present state, or that of its listed keys.
    """
    deadline = None if timeout is None else time.monotonic() + to_ms(timeout) / 1000
    trackers: dict[ObjectRef, ChangeTracker] = {}
    pending: list[Change] = []

    def read(kind_and_name: tuple[Kind, str]) -> Flow[int]:
        """Note the changes of one object. Return the ms until time alone changes it, or `NO_CHANGE_DUE`."""
        ref = target if target.name else app.ref(*kind_and_name)
        if ref not in trackers:
            trackers[ref] = ChangeTracker(ref)
        new_changes = yield from trackers[ref].read()
        pending.extend(new_changes)
        return trackers[ref].next_change_ms

    def is_watched(kind_and_name: tuple[Kind, str]) -> bool:
        kind, name = kind_and_name
        return kind is target.kind and target.name in {"", name}

    follower = Follower(
        app.client(whole=True),
        find=lambda: [(Kind(ref.kind), ref.name) for ref in find_all(app, [target])],
        read=read,
        wants=is_watched,
    )
    # The Follower calls `read` for the objects that Redis announces as changed, and yields several times a second.
    for _ in follower.follow(tell_outage):
        if pending:
            yield pending.copy()
            pending.clear()
        if deadline is not None and time.monotonic() >= deadline:
            return


def next_status(app: App, ref: ObjectRef, timeout: str | None) -> Status:
    """Wait for the object's next change, and return its new status. For a keyed object, that is the changed key's.

    If a key is deleted, return the status of the object itself. Raises `NotFound` if the object does not exist or is
    deleted, and `WaitTimeout` after `timeout`.
    """
    for position, batch in enumerate(_change_batches(app, ref, timeout)):
        if (ref, None) in batch:
            raise NotFound(f"{ref.id} does not exist in namespace {ref.namespace}")
        if position:  # the first batch is no change, but the present state: of a keyed object, one for each key
            _, status = batch[0]
            return status or app.handle(ref, whole=True).status()
    raise WaitTimeout(f"{ref.id} did not change within {timeout}")


class Rows:
    """Table lines that are printed one by one. Columns only grow, so that lines stay aligned."""

    def __init__(self, headers: list[str]) -> None:
        self.headers = headers
        self._widths = [max(width(header), MIN_COLUMN_WIDTH) for header in headers]
        self._widths[0] = max(self._widths[0], MIN_NAME_COLUMN_WIDTH)

    def line(self, cells: list[str]) -> str:
        """Return the cells as one line."""
        self._widths = [max(columns, width(cell)) for columns, cell in zip(self._widths, cells, strict=True)]
        return "   ".join(pad(cell, columns) for cell, columns in zip(cells, self._widths, strict=True)).rstrip()


def watch(app: App, target: ObjectRef, timeout: str | None) -> None:
    """Print a line for every change, until `timeout` or an interrupt."""
    columns = view_of(Kind(target.kind)).shown(wide=app.out.wide)
    rows = Rows([column.header for column in columns])
    as_table = app.out.mode in ("text", "wide")
    printed_cells: dict[str, list[str]] = {}
    for ref, status in changes(app, target, timeout):
        if status is None:
            cells = [ref.target, *("absent" if column.header == "PHASE" else "-" for column in columns[1:])]
        else:
            cells = [column.text(status) for column in columns]
        cells_without_age = cells[:-1]
        if as_table and printed_cells.get(ref.target) == cells_without_age:
            continue  # no column shows the change, for example a renewed lease
        line = rows.line(cells)
        if not printed_cells:
            line = rows.line(rows.headers) + "\n" + line
        printed_cells[ref.target] = cells_without_age
        absent = {**ref.to_dict(), "phase": "absent"}
        app.out.stream(absent if status is None else status.to_dict(), line, ref.id)
