"""`koncli acquire`, `renew` and `release`, which each act on several locks.

A *lease* is what a holder has of one lock. `koncli acquire` exits while its leases last, so a later koncli process
renews or releases them by the holder's name.
"""

import sys
from functools import partial
from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.completion import object_completer
from koncli.arguments.parameters import Checked, acquire_options, holder_option, ignore_not_held_option, ttl_option
from koncli.arguments.targets import read_amount
from koncli.arguments.usage import Command
from koncli.output.failures import for_each
from koncli.output.permits import grant_shown
from koncli.output.progress import Waiting
from koncli.owners.ownership import Ownership
from koncli.owners.ownership import renew as renew_lease
from koncli.verbs.holders import acting, asking
from koncli.verbs.permits import release as release_lease
from konductor_core.errors import InvalidInput
from konductor_core.values.amounts import LEASED, leased_object

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.app import App
    from koncli.output.permits import Shown
    from konductor_core.values.identity import Kind, ObjectRef

objects_argument = click.argument(
    "objects",
    type=Checked("object", lambda text, _what: leased_object(text)),
    nargs=-1,
    required=True,
    metavar="KIND/NAME[/KEY]...",
    shell_complete=object_completer(LEASED, takes_names=False),
)


@click.command(
    "acquire",
    cls=Command,
    example="koncli acquire semaphore/load-concurrency=2 mutex/index rwmutex/warehouse=read --wait",
)
@click.argument(
    "amounts",
    type=Checked("object", read_amount),
    nargs=-1,
    required=True,
    metavar="KIND/NAME[/KEY][=AMOUNT]...",
    shell_complete=object_completer(LEASED, takes_names=False),
)
@acquire_options
@click.pass_obj
def acquire(
    app: App,
    /,
    *,
    amounts: tuple[tuple[str, int], ...],
    timeout: str | None,
    wait: bool,
    holder: str | None,
    **options: Any,  # noqa: ANN401 - the other arguments of acquire_all
) -> None:
    """Acquire permits of semaphores, leases and locks of several objects, all or nothing.

    AMOUNT is the number of a semaphore's permits (1), or read or write (the default) for an RWMutex. Nothing is held
    during the wait, so requests that name the same objects in another order cannot deadlock. koncli release releases
    them, under the same holder.
    """
    wanted = dict(amounts)
    if len(wanted) < len(amounts):
        raise InvalidInput("an object is named twice: name each once, with the whole amount")
    refs = [app.ref(*leased_object(name)) for name in sorted(wanted)]
    limit = app.limit(timeout, wait=wait)
    with Ownership(app, holder, options["ttl"]) as ownership:
        with Waiting(", ".join(sorted(wanted))) as progress, asking(app, refs, holder, progress) as holder_arguments:
            limit = ownership.prepare(refs, limit, progress, must_exist=options["must_exist"])
            leases = ownership.client().acquire_all(wanted, timeout=limit, **holder_arguments, **options)
        owners = ownership.keep(leases, app.settings.namespace)
    results = []
    for lease in leases:
        ref = app.ref(*leased_object(lease.ref))
        results.append((ref, grant_shown(ref, lease, "acquired", owners.get(lease.ref))))
    _show(app, results)


@click.command("renew", cls=Command, example="koncli renew semaphore/load-concurrency mutex/index --ttl 30m")
@objects_argument
@ttl_option
@holder_option
@click.pass_obj
def renew(app: App, objects: tuple[tuple[Kind, str, str], ...], ttl: str | None, holder: str | None) -> None:
    """Renew several leases: each ends one TTL from now. Exit 6 if one is lost, after renewing the others."""

    def renew_one(ref: ObjectRef) -> Shown:
        with acting(app, ref, holder) as holder_name:
            lease = renew_lease(app, ref, holder_name, None, ttl)
        return grant_shown(ref, lease, "renewed")

    _each(app, objects, renew_one)


@click.command(
    "release", cls=Command, example="koncli release semaphore/load-concurrency mutex/index rwmutex/warehouse"
)
@objects_argument
@holder_option
@ignore_not_held_option
@click.pass_obj
def release(app: App, objects: tuple[tuple[Kind, str, str], ...], holder: str | None, *, ignore_not_held: bool) -> None:
    """Release the leases of this holder on several objects: exit 4 if it has none on one, 6 if one had expired.

    The others are released in any case. Use --ignore-not-held in a cleanup that may run twice.
    """
    _each(app, objects, lambda ref: release_lease(app, ref, holder, word="released", ignore_not_held=ignore_not_held))


def _each(app: App, objects: Sequence[tuple[Kind, str, str]], act: Callable[[ObjectRef], Shown]) -> None:
    """Call `act` for each object, even after an error, and print the results. Exit with the code of the first error."""
    results: list[tuple[ObjectRef, Shown]] = []

    def act_and_record(ref: ObjectRef) -> None:
        results.append((ref, act(ref)))

    try:
        refs = [app.ref(kind, name, key) for kind, name, key in objects]
        exit_code = for_each(app.out, [partial(act_and_record, ref) for ref in refs])
    finally:
        _show(app, results)
    if exit_code:
        sys.exit(exit_code)


def _show(app: App, results: Sequence[tuple[ObjectRef, Shown]]) -> None:
    """Print a line of text for each object, or one list of documents."""
    app.out.show(
        lambda: [{**ref.to_dict(), **fields} for ref, (_, fields) in results],
        lambda: "\n".join(text for _, (text, _) in results),
        [ref.id for ref, _ in results],
    )
