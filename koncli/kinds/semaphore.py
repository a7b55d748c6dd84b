"""`koncli semaphore`: create, acquire, renew, release, holders, and the verbs of all kinds.

A *slot* is a permit with a name, such as that of a test database. A keyed semaphore has an independent copy for each
*key*, such as a customer, and an *override* gives one key another number of permits.
"""

import re
from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.parameters import (
    COUNT,
    COUNT_FROM_ZERO,
    DURATION,
    acquire_options,
    keying_options,
    label_option,
    max_bypass_option,
    max_hold_option,
    name_argument,
    object_ttl_option,
)
from koncli.output.formats import message
from koncli.verbs import permits as permit_verbs
from koncli.verbs.defining import define
from koncli.verbs.kind_group import kind_group
from koncli.verbs.pauses import add_pauses
from koncli.verbs.permits import add_force_release, add_holders, add_release, add_renew
from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.identity import Kind
from konductor_core.values.names import unescaped
from konductor_core.values.slots import slot_warnings

if TYPE_CHECKING:
    from koncli.app import App

semaphore = kind_group(Kind.SEMAPHORE, "Semaphores share a number of permits among holders, each for a limited time.")

MAX_OVERRIDE_DIGITS = 19
"""The most digits that PERMITS may have in `--override KEY=PERMITS`."""


def _parse_overrides(texts: tuple[str, ...]) -> dict[str, int]:
    """Return the permits of each key, from the values of --override."""
    overrides = {}
    for text in texts:
        key, _, permits = text.rpartition("=")
        is_number = permits.isascii() and permits.isdecimal() and len(permits) <= MAX_OVERRIDE_DIGITS
        if not key or not is_number:
            raise InvalidInput(f"--override {quoted(text)} is not KEY=PERMITS: write it like acme=10")
        if re.search(r"=[0-9]+,", key):  # `a=1,b=2` would otherwise be read as the one key `a=1,b`
            raise InvalidInput(f"--override {quoted(text)} is a list: repeat --override, or write %2C in a key")
        key = unescaped(key, "--override")
        if key in overrides:
            raise InvalidInput(f"--override names the key {quoted(key)} twice: take one out")
        overrides[key] = int(permits)
    return overrides


@semaphore.command(
    "create",
    example="koncli semaphore create load-concurrency --permits 2 --ttl 30m\n"
    "koncli semaphore create test-dbs --slots db-a,db-b\n"
    "koncli semaphore create tenants --permits 2 --keyed --override acme=10",
)
@name_argument(Kind.SEMAPHORE, new=True)
@click.option("--permits", type=COUNT_FROM_ZERO, help="Number of permits; by default that of the slots.")
@click.option("--slots", multiple=True, metavar="NAME,...", help="Names of the permits, which their holders learn.")
@object_ttl_option
@click.option(
    "--policy",
    type=click.Choice(["Strict", "Backfill"], case_sensitive=False),
    default="Strict",
    show_default=True,
    help="Backfill lets a smaller request pass a larger one that does not fit yet.",
)
@max_bypass_option
@max_hold_option
@click.option(
    "--window",
    type=DURATION,
    metavar="DURATION",
    help="Limit how many requests start in any such time, and not how many run.",
)
@click.option("--max-per-namespace", type=COUNT, help="The most permits that one namespace uses.")
@keying_options
@click.option("--override", multiple=True, metavar="KEY=PERMITS", help="The permits of one key; may be repeated.")
@label_option
@click.pass_obj
def create(
    app: App,
    /,
    *,
    name: str,
    slots: tuple[str, ...],
    override: tuple[str, ...],
    labels: tuple[tuple[str, str], ...],
    **options: Any,  # noqa: ANN401 - the other arguments of the library
) -> None:
    """Create a semaphore, or update it to exactly these values. Fewer permits revoke no lease."""
    if options["permits"] is None and not slots:
        raise click.UsageError("Missing option '--permits' or '--slots'.", click.get_current_context())
    options |= {
        "slots": [slot.strip() for names in slots for slot in names.split(",")],
        "overrides": _parse_overrides(override),
    }
    define(app, Kind.SEMAPHORE, name, labels=dict(labels), **options)
    for warning in slot_warnings(options["slots"], "--"):
        message(f"warning: {warning}")


@semaphore.command("acquire", example="koncli semaphore acquire load-concurrency --wait --ttl=30m")
@name_argument(Kind.SEMAPHORE)
@click.option("--permits", type=COUNT, default=1, show_default=True, help="Number of permits.")
@acquire_options
@click.pass_obj
def acquire(app: App, /, name: str, **options: Any) -> None:  # noqa: ANN401 - permits, and those of acquire_options
    """Acquire permits. If a script has some under the default holder, a second acquire is refused (exit 4)."""
    permit_verbs.acquire(app, app.target(Kind.SEMAPHORE, name), "acquired", **options)


add_renew(semaphore, Kind.SEMAPHORE, example="koncli semaphore renew load-concurrency --ttl 30m")
add_release(
    semaphore,
    Kind.SEMAPHORE,
    "release",
    word="released",
    example="koncli semaphore release load-concurrency",
    text="Release permits: exit 4 if this holder has none, 6 if its lease had expired.",
)
add_pauses(semaphore, Kind.SEMAPHORE, "load-concurrency")
add_force_release(semaphore, Kind.SEMAPHORE, example="koncli semaphore force-release load-concurrency worker-7")
add_holders(
    semaphore,
    Kind.SEMAPHORE,
    lambda status: {"inUse": status.in_use},
    example="koncli semaphore holders load-concurrency -o wide",
)
