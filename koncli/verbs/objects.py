"""Shows and deletes objects of any kind, for the commands `get`, `list`, `status` and `delete`.

A *target* is the reference of one object or, with an empty name, of all objects of a kind. A keyed object has an
independent copy for each *key*, written `NAME/KEY`, and each key has a status of its own. With `whole=True`, a handle
means the object itself, even if `--run` names a default key.
"""

from __future__ import annotations

import sys
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from koncli.arguments.targets import parse_selector
from koncli.output.failures import for_each
from koncli.output.key_lists import last_line, tell_cuts
from koncli.output.views import view_of
from konductor_core.errors import NotFound, one_line
from konductor_core.flows.reading.key_lists import read_key_list
from konductor_core.models import PermitStatus, SemaphoreStatus

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.app import App
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef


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
    statuses: list[Status] = []

    def read(target: ObjectRef) -> None:
        for ref in app.find(target):
            try:
                status = app.handle(ref, whole=True).status()
            except NotFound:
                if target.name:
                    raise
                continue  # deleted since it was listed
            if matches(status.labels):
                statuses.append(status)

    exit_code = for_each(app.out, [partial(read, target) for target in targets])
    names_one_object = len(targets) == 1 and targets[0].name
    if keys:
        _show_keys(app, statuses, all_namespaces=all_namespaces)
    elif statuses or not exit_code:
        app.out.show(
            lambda: _manifest(app, statuses[0]) if names_one_object and statuses else _manifest_list(app, statuses),
            lambda: _tables(
                app, [_status_of_newest_key(app, status) for status in statuses], all_namespaces=all_namespaces
            ),
            [status.ref.id for status in statuses],
            empty="no objects in " + ("any namespace" if all_namespaces else f"namespace {app.settings.namespace}"),
        )
    if exit_code:
        sys.exit(exit_code)


def _status_of_newest_key(app: App, status: Status) -> Status:
    """Return the state of a keyed object's newest key, or the status itself if there is none."""
    if status.key or not status.spec.keyed:
        return status
    return next(iter(app.handle(status.ref, whole=True).keys(1).statuses), status)


def _with_newest_key(app: App, status: Status) -> Status:
    """Return a keyed object's status with the state and the `key` of its newest key, and any other status as it is.

    A keyed object itself is never held or arrived at, so its own state would always be the initial one.
    """
    newest_ref = _status_of_newest_key(app, status).ref
    if newest_ref == status.ref:
        return status
    try:
        newest = app.handle(newest_ref).status()  # a list of keys lacks most holders, arrivals and waiters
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


def _flat_fields(app: App, status: Status) -> dict[str, Any]:
    """Return the JSON of `status`. For a keyed object, that has the object's spec and the state of its newest key."""
    fields = _with_newest_key(app, status).to_dict()
    if isinstance(status, SemaphoreStatus):
        fields["permits"] = status.spec.permits  # a field of the spec; `overrides` has the key's number
    return fields


def _show_keys(app: App, objects: Sequence[Status], *, all_namespaces: bool) -> None:
    """Print the keys of keyed objects, with a last line for those that are not listed."""
    listings = {
        status.ref.parent: _list_keys(app, status.ref, MAX_KEYS_LISTED) for status in objects if status.spec.keyed
    }
    statuses = [status for listing in listings.values() for status in listing.statuses]
    statuses.sort(key=lambda status: -status.created_ms)
    app.out.show(
        lambda: [status.to_dict() for status in statuses],
        lambda: _tables(app, statuses, all_namespaces=all_namespaces) + last_line(listings.values()),
        [status.ref.id for status in statuses],
        empty="no keys",
    )
    tell_cuts(app.out, listings)


def _list_keys(app: App, ref: ObjectRef, limit: int) -> KeysStatus:
    return app.client(ref.namespace, whole=True).driver.run(read_key_list(ref, limit))


def _manifest(app: App, status: Status) -> dict[str, object]:
    """Return an object as a manifest: apiVersion, kind, metadata, spec and status."""
    from konductor_core.models.manifests import Manifest

    spec = status.spec
    status_fields = _flat_fields(app, status)
    # Leave out of `status` what the manifest has in its metadata and spec.
    for field in ("kind", "name", "namespace", "labels", *spec.to_dict()):
        status_fields.pop(field, None)
    manifest = Manifest(status.kind, status.name, status.namespace, status.labels, spec)
    return manifest.to_dict(status_fields)


def _manifest_list(app: App, statuses: Sequence[Status]) -> dict[str, object]:
    """Return objects as a Kubernetes List of manifests."""
    return {"apiVersion": "v1", "kind": "List", "items": [_manifest(app, status) for status in statuses]}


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
    app.out.show(lambda: _flat_fields(app, status), lambda: _page(app, status), [ref.id])


def _page(app: App, status: Status) -> str:
    """Return the text of `status` for one object. For a keyed object, add its keys and their urgent failures."""
    page = view_of(status.kind).page(status.ref, _with_newest_key(app, status), app.out)
    if status.key or not status.spec.keyed:
        return page
    from konductor_core.explain.live.statuses import failures

    keys = _list_keys(app, status.ref, MAX_KEYS_ON_PAGE)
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
    """Delete objects one after the other; a refused one does not stop the others."""
    actions: list[tuple[ObjectRef, str]] = []

    def delete(ref: ObjectRef) -> None:
        deleted = app.handle(ref, whole=True).delete()
        if not deleted and not ignore_not_found:
            raise NotFound(
                f"{ref.id} does not exist in namespace {ref.namespace}",
                hint="use --ignore-not-found to accept that",
            )
        actions.append((ref, "deleted" if deleted else "absent"))

    try:
        exit_code = for_each(app.out, [partial(delete, ref) for ref in refs])
    finally:
        show_actions(app, actions)
    if exit_code:
        sys.exit(exit_code)


def show_actions(app: App, done: Sequence[tuple[ObjectRef, str]]) -> None:
    """Print the action on each object: a line each, or one JSON list."""
    app.out.show(
        lambda: [{**ref.to_dict(), "action": action} for ref, action in done],
        lambda: "\n".join(f"{ref.id} {action}" for ref, action in done),
        [ref.id for ref, _ in done],
    )
