"""`koncli lease`: create, acquire, renew, release, holders, and the verbs of all kinds."""

from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.parameters import acquire_options, name_argument
from koncli.verbs import permits as permit_verbs
from koncli.verbs.kind_group import kind_group
from koncli.verbs.pauses import add_pauses
from koncli.verbs.permits import add_create, add_force_release, add_holders, add_release, add_renew
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from koncli.app import App

lease = kind_group(Kind.LEASE, "Leases give a role, such as leader, to one holder for as long as it renews.")

add_create(lease, Kind.LEASE, example="koncli lease create scheduler-leader --ttl 30s")


@lease.command("acquire", example="koncli lease acquire scheduler-leader --timeout 10m --ttl 30s")
@name_argument(Kind.LEASE)
@acquire_options
@click.pass_obj
def acquire(app: App, /, name: str, **options: Any) -> None:  # noqa: ANN401 - those of acquire_options
    """Acquire the lease. If the same script or a named holder repeats this, the lease and its token stay."""
    permit_verbs.acquire(app, app.target(Kind.LEASE, name), "acquired", permits=1, **options)


add_renew(lease, Kind.LEASE, example="koncli lease renew scheduler-leader --ttl 30s")
add_release(
    lease,
    Kind.LEASE,
    "release",
    word="released",
    example="koncli lease release scheduler-leader",
    text="Release the lease: exit 4 if this holder does not have it, 6 if it had expired.",
)
add_pauses(lease, Kind.LEASE, "scheduler-leader")
add_force_release(lease, Kind.LEASE, example="koncli lease force-release scheduler-leader replica-1")
add_holders(
    lease,
    Kind.LEASE,
    lambda status: {"renewals": status.renewals, "transitions": status.transitions},
    example="koncli lease holders scheduler-leader",
)
