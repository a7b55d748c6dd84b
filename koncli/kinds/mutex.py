"""`koncli mutex`: create, lock, renew, unlock, force-release, and the verbs of all kinds."""

import click

from koncli.verbs.kind_group import kind_group
from koncli.verbs.pauses import add_pauses
from koncli.verbs.permits import add_create, add_force_release, add_lock, add_release, add_renew
from konductor_core.values.identity import Kind

mutex = kind_group(Kind.MUTEX, "Mutexes have one holder at a time, and a queue.")

ON_CONFLICT = click.Option(
    ["--on-conflict"],
    type=click.Choice(["Queue", "Skip", "KeepNewest", "Replace"], case_sensitive=False),
    default="Queue",
    metavar="Queue|Skip|KeepNewest|Replace",
    help="A request that finds it held waits, ends at once, ends older waiters, or also stops the holder.",
)

add_create(
    mutex,
    Kind.MUTEX,
    example="koncli mutex create schema-migration --ttl 10m\nkoncli mutex create staging --on-conflict KeepNewest",
    own=[ON_CONFLICT],
)
add_lock(
    mutex,
    Kind.MUTEX,
    "lock",
    permits=1,
    example="koncli mutex lock schema-migration --timeout 10m",
    text="Lock the mutex. If a script has locked it under the default holder, a second lock is refused (exit 4).",
)
add_renew(mutex, Kind.MUTEX, example="koncli mutex renew schema-migration --ttl 10m")
add_release(
    mutex,
    Kind.MUTEX,
    "unlock",
    word="unlocked",
    example="koncli mutex unlock schema-migration",
    text="Unlock the mutex: exit 4 if this holder does not have it, 6 if its lease had expired.",
)
add_pauses(mutex, Kind.MUTEX, "schema-migration")
add_force_release(mutex, Kind.MUTEX, example="koncli mutex force-release schema-migration migrate-1")
