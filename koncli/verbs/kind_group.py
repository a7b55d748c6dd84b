"""Builds the command group of a kind, with the verbs of all kinds: get, list, status, delete, reset and watch.

A kind's module creates its group with `kind_group`, and adds `create` and the verbs of its own. In the references that
the commands pass on, an empty name means all objects of the kind. A keyed object has an independent copy for each
*key*, written `NAME/KEY`.
"""

from typing import TYPE_CHECKING, Final

import click

from koncli.arguments.completion import name_completer
from koncli.arguments.parameters import (
    ignore_not_found_option,
    keys_option,
    name_argument,
    selector_option,
    timeout_option,
)
from koncli.arguments.usage import Group
from konductor_core.errors import NotFound, Unreadable

if TYPE_CHECKING:
    from koncli.app import App
    from konductor_core.models import Holder
    from konductor_core.values.identity import Kind, ObjectRef

MAX_KEYS_READ: Final = 100


def kind_group(kind: Kind, text: str) -> Group:
    """Return the command group of a kind with all shared verbs; `text` is its help."""
    group = Group(kind.key, text)
    for add in (_add_get, _add_list, _add_status, _add_delete, _add_reset, _add_watch):
        add(group, kind)
    group.last = frozenset(group.commands)  # the help lists these after the kind's own verbs
    return group


def _add_get(group: Group, kind: Kind) -> None:
    @group.command("get", example=f"koncli {kind.key} get my-{kind.key} -o yaml")
    @click.argument("names", nargs=-1, metavar="[NAME[/KEY]]...", shell_complete=name_completer(kind))
    @selector_option
    @keys_option
    @click.pass_obj
    def get(app: App, names: tuple[str, ...], selector: str | None, *, keys: bool) -> None:
        """Show objects as a table; with -o json or yaml as manifests that `koncli apply -f -` accepts."""
        from koncli.arguments.targets import targets_of
        from koncli.verbs.objects import show

        show(app, targets_of(kind, names, app.settings.namespace), selector, keys=keys)


def _add_list(group: Group, kind: Kind) -> None:
    @group.command("list", example=f"koncli {kind.key} list -l pipeline=etl-demo")
    @selector_option
    @keys_option
    @click.pass_obj
    def list_(app: App, selector: str | None, *, keys: bool) -> None:
        """List all objects of this kind in the namespace."""
        from koncli.verbs.objects import show

        show(app, [app.ref(kind, "")], selector, keys=keys)


def _add_status(group: Group, kind: Kind) -> None:
    @group.command("status", example=f"koncli {kind.key} status my-{kind.key} -o json | jq -r .phase")
    @name_argument(kind)
    @click.option("--wait-for-update", is_flag=True, help="Wait for the next change, then show it.")
    @timeout_option("Wait at most this long for an update (exit 3); without it, wait without a limit.")
    @click.pass_obj
    def status(app: App, name: str, *, wait_for_update: bool, timeout: str | None) -> None:
        """Show one object: its phase, its counts, its holders and waiters; of a keyed one, its newest key."""
        from koncli.verbs.objects import show_status

        show_status(app, app.target(kind, name), wait_for_update=wait_for_update, timeout=timeout)


def _add_delete(group: Group, kind: Kind) -> None:
    @group.command("delete", example=f"koncli {kind.key} delete my-{kind.key}")
    @name_argument(kind, many=True)
    @ignore_not_found_option
    @click.pass_obj
    def delete(app: App, names: tuple[str, ...], *, ignore_not_found: bool) -> None:
        """Delete objects of this kind. Their waiters continue to wait, until the object is created again."""
        from koncli.verbs.batches import resolve_all
        from koncli.verbs.objects import delete_objects

        refs = resolve_all(app, [app.ref(kind, name) for name in names])
        delete_objects(app, refs, ignore_not_found=ignore_not_found)


def _add_reset(group: Group, kind: Kind) -> None:
    @group.command("reset", example=f"koncli {kind.key} reset my-{kind.key}")
    @name_argument(kind)
    @click.pass_obj
    def reset(app: App, name: str) -> None:
        """Start a new epoch of the object: only its spec and labels are kept. Pods that hold a lock are stopped."""
        from koncli.verbs.stopped_holders import announce_stops

        ref = app.target(kind, name)
        leases = [] if kind.opens else _leases_of(app, ref)
        # `whole` ignores --run, so this counts all keys (independent copies) of a keyed object.
        key_count = 0 if ref.key else app.handle(ref, whole=True).keys(1).total
        app.handle(ref).reset()
        app.report(ref, f"{ref.id} reset" + (", with all of its keys" if key_count else ""), {"action": "reset"})
        announce_stops(leases)


def _leases_of(app: App, ref: ObjectRef) -> list[Holder]:
    """Return the leases of a lock or semaphore, or of those of its keys that are used most."""
    from konductor_core.models import PermitStatus  # slow to import

    handle = app.handle(ref, whole=True)
    try:
        status = handle.status()
        statuses = handle.keys(MAX_KEYS_READ).statuses if status.spec.keyed and not ref.key else [status]
    except NotFound, Unreadable:  # the reset reports the first, and may repair the second
        return []
    return [lease for status in statuses if isinstance(status, PermitStatus) for lease in status.holders]


def _add_watch(group: Group, kind: Kind) -> None:
    @group.command("watch", example=f"koncli {kind.key} watch my-{kind.key}")
    @click.argument("name", required=False, shell_complete=name_completer(kind))
    @timeout_option("Watch for this long; without it, until interrupted.")
    @click.pass_obj
    def watch(app: App, name: str | None, timeout: str | None) -> None:
        """Print a line for every change of one object, or of all objects of this kind."""
        from koncli.verbs.watch import watch as watch_target

        watch_target(app, app.ref(kind, "") if name is None else app.target(kind, name), timeout)
