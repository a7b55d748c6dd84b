"""Shows and deletes objects of any kind, for the commands `get`, `list`, `status` and `delete`.

A *target* is the reference of one object or, with an empty name, of all objects of a kind. A keyed object has an
independent copy for each *key*, written `NAME/KEY`, and each key has a status of its own.
"""

import sys
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from koncli.arguments.targets import parse_selector
from koncli.output.ended_scripts import describe_ended_scripts
from koncli.output.failures import report_errors
from koncli.output.key_lists import last_line, tell_cuts
from koncli.output.views import view_of
from koncli.verbs.batches import find, run_all, run_each
from konductor_core.errors import KonductorError, NotFound, Unreadable, one_line
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.gathering import gather_outcomes
from konductor_core.flows.reading.key_lists import read_key_list
from konductor_core.flows.reading.snapshots import read_keys, read_status
from konductor_core.models import PermitStatus, SemaphoreStatus

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.app import App
    from konductor_core.flows.protocol.gathering import Outcome
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef


CLI_OWNER: Final = "cli"
"""The owner of the objects that koncli defines."""
MAX_KEYS_ON_PAGE: Final = 20
"""How many of an object's busiest keys its status page shows, and how many of the keys that were used last."""
MAX_KEYS_LISTED: Final = 500
"""How many of an object's busiest keys `--keys` shows, and how many of the keys that were used last."""


def show(
    app: App,
    targets: Sequence[ObjectRef],
    selector: str | None = None,
    *,
    keys: bool = False,
    all_namespaces: bool = False,
) -> None:
    """Print the objects that the targets name and the selector matches; report missing ones at the end.

    With `keys`, print the keys of keyed objects instead.
    """
    matches = parse_selector(selector)
    outcomes = read_targets(app, targets)
    exit_code = report_errors(app.out, outcomes)
    statuses = [status for status in outcomes if not isinstance(status, KonductorError) and matches(status.labels)]
    names_one_object = len(targets) == 1 and targets[0].name
    if keys:
        _show_keys(app, statuses, all_namespaces=all_namespaces)
    elif statuses or not exit_code:
        app.out.show(
            lambda: _manifests(app, statuses)[0] if names_one_object and statuses else _manifest_list(app, statuses),
            lambda: _tables(app, _for_statuses(app, statuses, _status_of_newest_key), all_namespaces=all_namespaces),
            [status.ref.id for status in statuses],
            empty="no objects in " + ("any namespace" if all_namespaces else f"namespace {app.settings.namespace}"),
        )
    if exit_code:
        sys.exit(exit_code)


def read_targets(app: App, targets: Sequence[ObjectRef]) -> list[Outcome[Status]]:
    """Return the status of each object of the targets, or the error for the object or for its whole target."""

    def read(target: ObjectRef) -> Flow[list[Outcome[Status]]]:
        refs = yield from find(target)
        outcomes = yield from gather_outcomes(read_status(ref) for ref in refs)
        # An object that no argument names may have been deleted since it was listed.
        return [outcome for outcome in outcomes if target.name or not isinstance(outcome, NotFound)]

    all_outcomes: list[Outcome[Status]] = []
    for target_outcome in run_each(app, targets, read):
        all_outcomes += [target_outcome] if isinstance(target_outcome, KonductorError) else target_outcome
    return all_outcomes


def _for_statuses[T](app: App, statuses: Sequence[Status], flow_of: Callable[[Status], Flow[T]]) -> list[T]:
    """Run a flow for each status, and return the results in order."""
    status_by_ref = {status.ref: status for status in statuses}
    return run_all(app, [status.ref for status in statuses], lambda ref: flow_of(status_by_ref[ref]))


def _status_of_newest_key(status: Status) -> Flow[Status]:
    """Return the state of a keyed object's newest key, or the status itself if there is none."""
    if status.key or not status.spec.keyed:
        return status
    listing = yield from read_keys(objects.keys_of(status.ref), 0, 1)
    return next(iter(listing.statuses), status)


def _with_newest_key(status: Status) -> Flow[Status]:
    """Return a keyed object's status with the state and the `key` of its newest key, and any other status as it is.

    A keyed object itself is never held or arrived at, so its own state would always be the initial one.
    """
    newest_ref = (yield from _status_of_newest_key(status)).ref
    if newest_ref == status.ref:
        return status
    try:
        newest = yield from read_status(newest_ref)  # a list of keys lacks most holders, arrivals and waiters
    except NotFound:  # deleted since it was listed
        return status
    own_fields: dict[str, Any] = {
        name: getattr(status, name) for name in ("labels", "owner", "epoch", "created_ms", "spec")
    }
    if isinstance(status, PermitStatus):
        own_fields["holds"] = status.holds  # only the object lists them, for all its keys
    if isinstance(status, SemaphoreStatus):
        # The phase and the available permits follow from the key's own number of permits, which an override may set.
        own_fields["spec"] = replace(newest.spec, overrides=status.spec.overrides)  # type: ignore[call-arg]
    return replace(newest, **own_fields)


def _flat_fields(status: Status) -> Flow[dict[str, Any]]:
    """Return the JSON of `status`. For a keyed object, that has the object's spec and the state of its newest key."""
    fields = (yield from _with_newest_key(status)).to_dict()
    if isinstance(status, SemaphoreStatus):
        fields["permits"] = status.spec.permits  # a field of the spec; `overrides` has the key's number
    return fields


def _show_keys(app: App, parents: Sequence[Status], *, all_namespaces: bool) -> None:
    """Print the keys of keyed objects, with a last line for those that are not listed."""
    refs = list(dict.fromkeys(status.ref.parent for status in parents if status.spec.keyed))
    listings = dict(zip(refs, run_all(app, refs, partial(read_key_list, limit=MAX_KEYS_LISTED)), strict=True))
    statuses = [status for listing in listings.values() for status in listing.statuses]
    statuses.sort(key=lambda status: -status.created_ms)
    app.out.show(
        lambda: [status.to_dict() for status in statuses],
        lambda: _tables(app, statuses, all_namespaces=all_namespaces) + last_line(listings.values()),
        [status.ref.id for status in statuses],
        empty="no keys",
    )
    tell_cuts(app.out, listings)


def _manifests(app: App, statuses: Sequence[Status]) -> list[dict[str, object]]:
    return _for_statuses(app, statuses, _manifest)


def _manifest(status: Status) -> Flow[dict[str, object]]:
    """Return an object as a manifest: apiVersion, kind, metadata, spec and status."""
    from konductor_core.models.manifests import Manifest

    spec = status.spec
    status_fields = yield from _flat_fields(status)
    # Leave out of `status` what the manifest has in its metadata and spec.
    for field in ("kind", "name", "namespace", "labels", *spec.to_dict()):
        status_fields.pop(field, None)
    manifest = Manifest(status.kind, status.name, status.namespace, status.labels, spec)
    return manifest.to_dict(status_fields)


def _manifest_list(app: App, statuses: Sequence[Status]) -> dict[str, object]:
    """Return objects as a Kubernetes List of manifests."""
    return {"apiVersion": "v1", "kind": "List", "items": _manifests(app, statuses)}


def _tables(app: App, statuses: Sequence[Status], *, all_namespaces: bool = False) -> str:
    """Return a table for each kind. If there are several kinds, names are written `KIND/NAME`."""
    kinds = list(dict.fromkeys(status.kind for status in statuses))
    return "\n\n".join(
        view_of(kind).table(
            [status for status in statuses if status.kind is kind],
            app.out,
            prefix=f"{kind.key}/" if len(kinds) > 1 else "",
            with_namespace=all_namespaces,
        )
        for kind in kinds
    )


def show_status(app: App, ref: ObjectRef, *, wait_for_update: bool, timeout: str | None) -> None:
    """Print one object's status: a page of text, or the flat fields as JSON or YAML."""
    if wait_for_update:
        from koncli.verbs.watch import next_status

        status = next_status(app, ref, timeout)
    else:
        status = app.handle(ref).status()
    app.out.show(lambda: _for_statuses(app, [status], _flat_fields)[0], lambda: _page(app, status), [ref.id])


def _page(app: App, status: Status) -> str:
    """Return the text of `status` for one object. For a keyed object, add its keys and their urgent failures."""
    driver = app.client(status.namespace, whole=True).driver
    shown = driver.run(_with_newest_key(status))
    page = view_of(status.kind).page(status.ref, shown, app.out)
    if isinstance(shown, PermitStatus):
        page = "\n\n".join([page, *map(one_line, describe_ended_scripts(shown.ref, shown.holders, app.flags))])
    if status.key or not status.spec.keyed:
        return page
    from konductor_core.explain.live.statuses import failures

    keys = driver.run(read_key_list(status.ref, MAX_KEYS_ON_PAGE))
    noun = "key" if keys.total == 1 else "keys"
    key_counts = f"{keys.total} {noun}, {keys.busy} in use"
    failure_lines = []
    for key_status in keys.statuses:
        urgent = [failure for failure in failures(key_status) if failure.needs_action]
        if urgent:
            failure_lines.append(f"{key_status.ref.id}: {one_line(urgent[0].sentence(key_status.namespace))}")
    sections = [page, key_counts]
    if keys.statuses:
        sections.append(_tables(app, keys.statuses) + last_line([keys]))
    return "\n\n".join(sections + failure_lines)


def delete_objects(app: App, refs: Sequence[ObjectRef], *, ignore_not_found: bool) -> None:
    """Delete objects; a refused one does not stop the others."""

    def delete(ref: ObjectRef) -> Flow[str]:
        deleted = yield from objects.delete(objects.keys_of(ref), CLI_OWNER)
        if not deleted and not ignore_not_found:
            raise NotFound(
                f"{ref.id} does not exist in namespace {ref.namespace}",
                hint="use --ignore-not-found to accept that",
            )
        return "deleted" if deleted else "absent"

    show_actions(app, refs, run_each(app, refs, delete))


def _with_object_named(ref: ObjectRef, action: Outcome[str]) -> Outcome[str]:
    """Return the outcome of an action, with the object's name in an `Unreadable` error that lacks it."""
    if isinstance(action, Unreadable) and ref.id not in action.message:
        return Unreadable(f"{ref.id}: {action.message}", hint=action.hint)
    return action


def show_actions(app: App, refs: Sequence[ObjectRef], actions: Sequence[Outcome[str]]) -> None:
    """Print the action on each object, as a line each or one JSON list. Exit with the code of the first error."""
    done = [(ref, action) for ref, action in zip(refs, actions, strict=True) if isinstance(action, str)]
    try:
        exit_code = report_errors(app.out, map(_with_object_named, refs, actions, strict=True))
    finally:
        app.out.show(
            lambda: [{**ref.to_dict(), "action": action} for ref, action in done],
            lambda: "\n".join(f"{ref.id} {action}" for ref, action in done),
            [ref.id for ref, _ in done],
        )
    if exit_code:
        sys.exit(exit_code)
