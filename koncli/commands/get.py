"""`koncli get` and `koncli status`: objects as tables, as manifests, or one with all details."""

from typing import TYPE_CHECKING

import click

from koncli.arguments.completion import object_completer
from koncli.arguments.parameters import keys_option, selector_option, timeout_option
from koncli.arguments.targets import parse_one, parse_targets
from koncli.arguments.usage import Command
from koncli.verbs.objects import show, show_status
from konductor_core.errors import InvalidInput, Unavailable

if TYPE_CHECKING:
    from koncli.app import App

EVERYTHING = ((), ("all",), ("konductor",))
"""The arguments that mean the objects of all kinds: none, `all`, or `konductor` as in `kubectl get konductor`."""


@click.command("get", cls=Command, example="koncli get barriers,semaphores -l pipeline=etl-demo")
@click.argument("objects", nargs=-1, metavar="[KIND[/NAME[/KEY]]] [NAME[/KEY]]...", shell_complete=object_completer())
@selector_option
@keys_option
@click.option("-A", "--all-namespaces", is_flag=True, help="Show the objects of all namespaces.")
@click.pass_obj
def get(app: App, objects: tuple[str, ...], selector: str | None, *, keys: bool, all_namespaces: bool) -> None:
    """Show objects of one, several or all kinds; with -o json or yaml as manifests.

    Of a keyed object, the table and the manifest's status show the newest key.
    """
    targets = parse_targets(() if objects in EVERYTHING else objects, app.settings.namespace)
    if all_namespaces:
        if any(target.name for target in targets):
            raise InvalidInput("a name is that of one namespace", hint="leave out the name, or use -n in place of -A")
        targets = [target._replace(namespace=name) for name in _namespaces(app) for target in targets]
    show(app, targets, selector, keys=keys, all_namespaces=all_namespaces)


def _namespaces(app: App) -> list[str]:
    """Return the namespaces for `-A`. Raises `Unavailable` if the user may not list them."""
    from koncli.cluster.namespaces import list_namespaces

    namespaces = list_namespaces(app.find_cluster(), app.settings)
    if namespaces is None:
        hint = "name one with -n; kubectl get konductor -A needs no rights in Redis"
        raise Unavailable("this user may not list the namespaces", hint=hint)
    return namespaces


@click.command("status", cls=Command, example="koncli status barrier extract-complete")
@click.argument("objects", nargs=-1, metavar="[KIND NAME[/KEY]]", shell_complete=object_completer())
@click.option("--wait-for-update", is_flag=True, help="Wait for the next change, then show it.")
@timeout_option("Wait at most this long for an update (exit 3); without it, wait without a limit.")
@click.pass_obj
def status(app: App, objects: tuple[str, ...], *, wait_for_update: bool, timeout: str | None) -> None:
    """Show one object, as `koncli KIND status NAME` does; without one, or with `all`, a line for each."""
    if objects in EVERYTHING and not (wait_for_update or timeout):
        show(app, parse_targets((), app.settings.namespace))
    else:
        ref = app.handle(parse_one(objects, app.settings.namespace)).resolve()
        show_status(app, ref, wait_for_update=wait_for_update, timeout=timeout)
