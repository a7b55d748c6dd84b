"""`koncli semaphore`: create, acquire, renew, release, holders, and the verbs of all kinds."""

from __future__ import annotations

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
    name_argument,
    object_ttl_option,
)
from koncli.verbs import permits as permit_verbs
from koncli.verbs.kind_group import kind_group
from koncli.verbs.permits import add_force_release, add_holders, add_release, add_renew
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from koncli.app import App

semaphore = kind_group(Kind.SEMAPHORE, "Semaphores share a number of permits among holders, each for a limited time.")


@semaphore.command("create", example="koncli semaphore create load-concurrency --permits 2 --ttl 30m")
@name_argument(Kind.SEMAPHORE, new=True)
@click.option("--permits", type=COUNT_FROM_ZERO, required=True, help="Number of permits; 0 pauses the semaphore.")
@object_ttl_option
@click.option(
    "--policy",
    type=click.Choice(["Strict", "Backfill"], case_sensitive=False),
    default="Strict",
    show_default=True,
    help="Backfill lets a smaller request pass a larger one that does not fit yet.",
)
@max_bypass_option
@click.option(
    "--window",
    type=DURATION,
    metavar="DURATION",
    help="Limit how many requests start in any such time, and not how many run.",
)
@click.option("--max-per-namespace", type=COUNT, help="The most permits that one namespace uses.")
@keying_options
@label_option
@click.pass_obj
def create(
    app: App,
    /,
    *,
    name: str,
    labels: tuple[tuple[str, str], ...],
    **options: Any,  # noqa: ANN401 - the other arguments of the library
) -> None:
    """Create a semaphore, or update it to exactly these values. Fewer permits revoke no lease."""
    defined = app.client().semaphore(name).define(labels=dict(labels), **options)
    app.report_defined(app.ref(Kind.SEMAPHORE, name), defined)


@semaphore.command("acquire", example="koncli semaphore acquire load-concurrency --wait --ttl=30m")
@name_argument(Kind.SEMAPHORE)
@click.option("--permits", type=COUNT, default=1, show_default=True, help="Number of permits.")
@acquire_options
@click.pass_obj
def acquire(app: App, /, name: str, **options: Any) -> None:  # noqa: ANN401 - permits, and those of acquire_options
    """Acquire permits. If this holder already has them, their TTL is renewed and the token stays the same."""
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
add_force_release(semaphore, Kind.SEMAPHORE, example="koncli semaphore force-release load-concurrency worker-7")
add_holders(
    semaphore,
    Kind.SEMAPHORE,
    lambda status: {"inUse": status.in_use},
    example="koncli semaphore holders load-concurrency -o wide",
)
