"""`koncli events`: prints the events that Redis keeps for each object, oldest first, and with `-f` new ones too.

A *target* is what an argument names: one object, or, with an empty name, all objects of a kind.
"""

import time
from itertools import chain
from typing import TYPE_CHECKING

import click

from koncli.arguments.completion import object_completer
from koncli.arguments.parameters import COUNT, timeout_option
from koncli.arguments.targets import parse_targets
from koncli.arguments.usage import Command
from koncli.output.events import ObjectEvent, event_facts
from koncli.output.formats import unbroken
from koncli.verbs.batches import find, find_all, resolve_all, run_all
from konductor_core import flows
from konductor_core.flows.protocol.gathering import gather
from konductor_core.values.amounts import mode_of
from konductor_core.values.durations import rfc3339, to_ms
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import check_count

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from koncli.app import App
    from konductor_core.flows.protocol.steps import Flow


@click.command("events", cls=Command, example="koncli events semaphore/load-concurrency -f")
@click.argument("objects", nargs=-1, metavar="[KIND[/NAME]]...", shell_complete=object_completer())
@click.option("-f", "--follow", is_flag=True, help="Continue with new events until interrupted.")
@click.option("--limit", type=COUNT, default=100, show_default=True, help="At most this many events of each object.")
@timeout_option("End --follow after this long.")
@click.pass_obj
def events(app: App, objects: tuple[str, ...], *, follow: bool, limit: int, timeout: str | None) -> None:
    """Print the events of objects, or of all: grants, releases, expiries, arrivals, openings."""
    targets = parse_targets(objects, app.settings.namespace)
    # A keyed object has an independent copy for each key (`NAME/KEY`). If none is named, it is taken from --run.
    targets = resolve_all(app, targets)
    reader = _Reader(limit)
    if follow:
        _follow(app, targets, reader, timeout)
        return
    entries = _sorted(chain.from_iterable(run_all(app, targets, reader.read_target)))
    app.out.show(
        lambda: [_document(entry) for entry in entries],
        lambda: "\n".join(_line(entry) for entry in entries),
        dict.fromkeys(entry.ref.id for entry in entries),
        empty=f"no events in namespace {app.settings.namespace}",
    )


def _sorted(entries: Iterable[ObjectEvent]) -> list[ObjectEvent]:
    return sorted(entries, key=lambda entry: entry.event.order)


class _Reader:
    """Reads the events of objects. It remembers where it stopped, so each read returns only new events."""

    def __init__(self, limit: int) -> None:
        self._limit = check_count(limit, "limit", 1)
        self._last: dict[ObjectRef, str] = {}
        """The ID of the last event that was read of each object."""

    def read_target(self, target: ObjectRef) -> Flow[list[ObjectEvent]]:
        """Return the new events of all objects of a target."""
        refs = yield from find(target)
        entries_by_object = yield from gather(self.read(ref, target) for ref in refs)
        return list(chain.from_iterable(entries_by_object))

    def read(self, ref: ObjectRef, target: ObjectRef) -> Flow[list[ObjectEvent]]:
        """Return an object's new events. Raises `NotFound` if `target` names the object, and it has never existed.

        The first read returns the newest `limit` events. Later reads return all events since, in pages of `limit`.
        """
        keys = flows.objects.keys_of(ref)  # without a key, these have the events of all keys of a keyed object
        last_id = self._last.get(ref)
        page = yield from flows.objects.events(keys, self._limit, last_id)
        if not page and last_id is None and target.name:
            yield from flows.snapshots.read_status(ref)  # no events at all: raises NotFound if the name is wrong
        new_events = list(page)
        while last_id is not None and len(page) == self._limit:
            page = yield from flows.objects.events(keys, self._limit, page[-1].id)
            new_events += page
        # Note the read only now. After an outage between two pages, the next read must return the first page again.
        if new_events:
            self._last[ref] = new_events[-1].id
        return [ObjectEvent(ref._replace(key=event.key or ref.key), event) for event in new_events]


def _follow(app: App, targets: Sequence[ObjectRef], reader: _Reader, timeout: str | None) -> None:
    """Print past events, then new ones, until the timeout or an interrupt."""
    from koncli.follow import NO_CHANGE_DUE, Follower
    from koncli.verbs.watch import tell_outage

    deadline = None if timeout is None else time.monotonic() + to_ms(timeout) / 1000
    new: list[ObjectEvent] = []

    def target_of(changed: tuple[Kind, str]) -> ObjectRef | None:
        """Return the first target that covers an object, if any does."""
        kind, name = changed
        return next((target for target in targets if target.kind is kind and target.name in {"", name}), None)

    def collect_events(changed: tuple[Kind, str]) -> Flow[int]:
        """Add an object's unread events to `new`, and tell the Follower that no timed read is needed."""
        target = target_of(changed) or app.ref(*changed)  # an object that no target covers is its own target
        ref = target if target.name else app.ref(*changed)  # a named target may have a key
        entries = yield from reader.read(ref, target)
        new.extend(entries)
        return NO_CHANGE_DUE

    follower = Follower(
        app.client(),
        find=lambda: [(Kind(ref.kind), ref.name) for ref in find_all(app, targets)],
        read=collect_events,
        wants=lambda changed: target_of(changed) is not None,
    )
    # The Follower calls `read` for the objects that Redis announces as changed, and yields several times a second.
    for _ in follower.follow(tell_outage):
        for entry in _sorted(new):
            app.out.stream(_document(entry), _line(entry), entry.ref.id)
        new.clear()
        if deadline is not None and time.monotonic() >= deadline:
            return


def _line(entry: ObjectEvent) -> str:
    """Return an event as a line, such as `2026-01-02T03:04:05.678Z  semaphore/x  granted  holder=a permits=2`."""
    ref, event = entry
    facts = event_facts(ref, event)
    if event.who:
        facts.insert(0, f"holder={event.who}")
    parts = (rfc3339(event.at_ms), ref.id, event.type, " ".join(facts))
    return unbroken("  ".join(part for part in parts if part))


def _document(entry: ObjectEvent) -> dict[str, object]:
    """Return the JSON of an event, without its empty fields."""
    ref, event = entry
    name_field = "pod" if event.type == "waited" else "arrivalName"  # what `event.name` is depends on the type
    is_rwmutex_lease = ref.kind is Kind.RWMUTEX and event.holder
    fields = {
        "at": rfc3339(event.at_ms),
        **ref.to_dict(),
        "id": event.id,
        "type": event.type,
        "holder": event.holder,
        name_field: event.name,
        "token": event.token,
        "permits": event.permits if ref.kind in {Kind.SEMAPHORE, Kind.BARRIER} else None,
        "mode": mode_of(event.permits) if is_rwmutex_lease and event.permits else None,
        "detail": event.detail,
    }
    return {key: value for key, value in fields.items() if value not in (None, "")}
