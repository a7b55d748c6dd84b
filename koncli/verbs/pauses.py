"""The verbs `pause` and `resume` of semaphores, leases and locks. A paused object grants nothing new.

A pause applies to a whole object, to one *key* (an independent copy of a keyed object, written `NAME/KEY`), or to some
*slots* (named permits of a semaphore). Each ends separately, so `resume` says what stays paused.
"""

from typing import TYPE_CHECKING, cast

import click

from koncli.arguments.parameters import DURATION, name_argument
from koncli.output.formats import message
from konductor_core.values.identity import Kind
from konductor_core.values.slots import named_slots

if TYPE_CHECKING:
    from koncli.app import App
    from koncli.arguments.usage import Group
    from konductor_core.handles._sync.pauses import Pausable
    from konductor_core.models import SemaphoreStatus
    from konductor_core.values.identity import ObjectRef

MAX_KEYS_READ = 200
"""The most keys in use that `resume` reads to find those that stay paused."""


def add_pauses(group: Group, kind: Kind, name: str) -> None:
    """Add `pause` and `resume`. Their examples are about the object `name`."""

    @group.command("pause", example=f"koncli {kind.key} pause {name} --for 30s --reason maintenance")
    @name_argument(kind)
    @click.option("--for", "duration", type=DURATION, metavar="DURATION", help="Length; without it, until a resume.")
    @click.option("--reason", default="", metavar="TEXT", help="Shown in the status, in refusals and by explain.")
    @click.pass_obj
    def pause(app: App, name: str, duration: str | None, reason: str, slot: tuple[str, ...] = ()) -> None:
        """Grant nothing for a while. Holders go on, and waiters keep their order.

        Without a key, all keys of a keyed object are paused. Of two pauses, the one that ends later counts.
        """
        ref = app.ref(kind, name)
        slots = " ".join(slot) if slot else None
        paused = cast("Pausable", app.handle(ref)).pause(duration, reason, slot=slots)
        state = paused.pause.describe(paused.now_ms) if paused.pause else "no longer paused"
        app.report(ref, f"{_subject(ref, slots)} is {state}", paused.to_dict())
        in_force = paused.pause
        is_earlier_pause = in_force and in_force.key == ref.key and in_force.since_ms != paused.now_ms
        if is_earlier_pause:
            message("that is an earlier pause, which ends later: to shorten it, resume it first")

    @group.command("resume", example=f"koncli {kind.key} resume {name}")
    @name_argument(kind)
    @click.pass_obj
    def resume(app: App, name: str, slot: tuple[str, ...] = ()) -> None:
        """End a pause. The pauses of an object, of its keys and of its slots end separately."""
        ref = app.ref(kind, name)
        slots = " ".join(slot) if slot else None
        resumed = cast("Pausable", app.handle(ref)).resume(slot=slots)
        subject = _subject(ref, slots)
        text = f"{subject} resumed" if resumed.action == "resumed" else f"{subject} has no pause of its own"
        if resumed.pause:  # the pause of the whole object, which still applies to this key or slot
            text += f", but all of {ref.parent.id} is {resumed.pause.describe(resumed.now_ms)}"
        app.report(ref, text, resumed.to_dict())
        if not ref.key:
            _print_remaining_pauses(app, kind, ref)

    if kind is Kind.SEMAPHORE:
        for command in (pause, resume):
            click.option("--slot", multiple=True, metavar="NAME,...", help="Only these slots.")(command)


def _print_remaining_pauses(app: App, kind: Kind, ref: ObjectRef) -> None:
    """Print the keys and slots of an object that have pauses of their own."""
    from konductor_core.flows.reading.key_lists import read_key_list

    listing = app.client(ref.namespace).driver.run(read_key_list(ref, MAX_KEYS_READ))
    paused_keys = [status.ref.target for status in listing.statuses if getattr(status, "pause", None)]
    if paused_keys:
        message(f"keys with a pause of their own stay paused: {', '.join(paused_keys)}")
    if listing.busy > MAX_KEYS_READ:  # a paused key counts as busy
        message(f"only {MAX_KEYS_READ} of {listing.busy} keys in use were checked for a pause of their own")
    if kind is Kind.SEMAPHORE:
        status = cast("SemaphoreStatus", app.handle(ref).status())
        paused_slots = ", ".join(pause.slot for pause in status.paused_slots)
        if paused_slots:
            message(f"slots stay paused until a resume with --slot: {paused_slots}")


def _subject(ref: ObjectRef, slots: str | None) -> str:
    """Return what is paused or resumed, as the subject of a sentence: the object, or its slots."""
    names = named_slots(slots)
    if len(names) > 1:
        return f"each of the slots {', '.join(names)} of {ref.id}"
    return f"slot {names[0]} of {ref.id}" if names else ref.id
