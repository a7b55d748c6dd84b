"""Verbs of kinds that grant permits: create, lock, renew, release, force-release and holders.

Each `add_…` function adds one verb to the group of a kind, under the kind's name for it. A *lease* is a granted lock or
permit, and its *holder* is the name under which it is held. `asking` and `acting` choose that name.
"""

from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.parameters import (
    HOLDER,
    expiry_option,
    force_option,
    holder_option,
    ignore_not_held_option,
    keying_options,
    label_option,
    max_bypass_option,
    max_hold_option,
    must_exist_option,
    name_argument,
    object_ttl_option,
    timeout_option,
    token_option,
    ttl_option,
)
from koncli.output.formats import message
from koncli.output.permits import grant_shown, release_shown
from koncli.output.progress import Waiting
from koncli.owners.ownership import Ownership
from koncli.owners.ownership import renew as renew_lease
from koncli.owners.renewers import notify_release
from koncli.verbs.defining import define
from koncli.verbs.holders import acting, asking, releaser_of
from koncli.verbs.late_releases import repeated_if_unanswered
from koncli.verbs.stopped_holders import announce_stops
from konductor_core.errors import InvalidInput, NotFound, quoted
from konductor_core.values.guests import holder_in, split_guest
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.app import App
    from koncli.arguments.usage import Group
    from koncli.output.permits import Shown
    from konductor_core.models import Holder
    from konductor_core.values.identity import ObjectRef


def add_create(group: Group, kind: Kind, *, example: str, own: Sequence[click.Option] = ()) -> None:
    """Add `create` for a kind with a fixed number of permits; `own` are the options that only this kind has."""

    @group.command("create", example=example)
    @name_argument(kind, new=True)
    @object_ttl_option
    @max_bypass_option
    @keying_options
    @label_option
    @click.pass_obj
    def create(app: App, /, name: str, labels: tuple[tuple[str, str], ...], **options: Any) -> None:  # noqa: ANN401 - the other arguments of the library
        """Create the object, or update it to exactly these values."""
        define(app, kind, name, labels=dict(labels), **options)

    create.params[1:1] = own  # right after NAME, so that the help lists them first
    if kind is not Kind.ONCE:
        max_hold_option(create)  # a decorator: it adds --max-hold to the command


def acquire(
    app: App,
    ref: ObjectRef,
    word: str,
    *,
    permits: int,
    timeout: str | None,
    wait: bool = True,
    holder: str | None,
    **options: Any,  # noqa: ANN401 - the other arguments of the library
) -> None:
    """Acquire permits, and report that with `word`, such as `locked`. Without `timeout` and `wait`, try once."""
    limit = app.limit(timeout, wait=wait)
    with Ownership(app, holder, options["ttl"]) as ownership:
        handle = app.permits(ref, ownership.client(ref.namespace))
        with Waiting(ref.id) as progress, asking(app, [ref], holder, progress) as holder_arguments:
            limit = ownership.prepare([ref], limit, progress, must_exist=options["must_exist"])
            lease = handle.take(permits, timeout=limit, **holder_arguments, **options)
        owners = ownership.keep([lease], ref.namespace)
    app.report(ref, *grant_shown(ref, lease, word, owners.get(lease.ref)))


def add_lock(group: Group, kind: Kind, name: str, *, permits: int, example: str, text: str) -> None:
    """Add a verb that locks, and waits unless it is given a timeout; `text` is its help."""

    @group.command(name, example=example)
    @name_argument(kind)
    @expiry_option
    @timeout_option("Wait at most this long (exit 3); 0 tries once (exit 4). Without it, wait without a limit.")
    @click.option("--wait", is_flag=True, expose_value=False, help="Wait without a limit, as without --timeout.")
    @holder_option
    @must_exist_option
    @force_option
    @click.pass_obj
    def lock(app: App, /, name: str, **options: Any) -> None:  # noqa: ANN401 - the arguments of acquire
        acquire(app, app.target(kind, name), "locked", permits=permits, **options)

    lock.help = text


def add_renew(group: Group, kind: Kind, *, example: str) -> None:
    """Add `renew`."""

    @group.command("renew", example=example)
    @name_argument(kind)
    @ttl_option
    @holder_option
    @token_option
    @click.pass_obj
    def renew(app: App, name: str, ttl: str | None, holder: str | None, token: int | None) -> None:
        """Renew a lease: it ends one TTL from now. Exit 6 if it is lost."""
        ref = app.target(kind, name)
        with acting(app, ref, holder) as holder_name:
            lease = renew_lease(app, ref, holder_name, token, ttl)
        app.report(ref, *grant_shown(ref, lease, "renewed"))


def add_release(group: Group, kind: Kind, name: str, *, word: str, example: str, text: str) -> None:
    """Add the verb that releases; `word` reports its success, `text` is its help."""

    @group.command(name, example=example)
    @name_argument(kind)
    @holder_option
    @token_option
    @ignore_not_held_option
    @click.pass_obj
    def release_(app: App, name: str, holder: str | None, token: int | None, *, ignore_not_held: bool) -> None:
        ref = app.target(kind, name)
        app.report(ref, *release(app, ref, holder, token, word=word, ignore_not_held=ignore_not_held))

    release_.help = f"{text}\n\nUse --ignore-not-held in a cleanup that may run twice."


def release(
    app: App, ref: ObjectRef, holder: str | None, token: int | None = None, *, word: str, ignore_not_held: bool
) -> Shown:
    """Release a lease, and return the report, which has `word` for a success.

    With `ignore_not_held`, it is no error if the object does not exist, or if others keep the lease.
    """
    from konductor_core.flows.acquisition import permits
    from konductor_core.flows.protocol.objects import keys_of
    from konductor_core.flows.protocol.script_calls import KeptByOthers

    with repeated_if_unanswered(app, ref, holder, token) as note_holder, acting(app, ref, holder) as holder_name:
        note_holder(holder_name)
        try:
            flow = permits.release(keys_of(ref), holder_name, token, by=releaser_of(app, ref, holder, token))
            outcome = str(app.client(ref.namespace).driver.run(flow))
        except (NotFound, KeptByOthers) as error:
            outcome = "not-held" if isinstance(error, NotFound) else "kept"
            if not ignore_not_held:
                raise
        if outcome != "kept":
            notify_release(app, ref, holder_name)
        return release_shown(ref, holder=holder_name, outcome=outcome, word=word, ignore_not_held=ignore_not_held)


def add_force_release(group: Group, kind: Kind, *, example: str) -> None:
    """Add `force-release`."""

    @group.command("force-release", example=example)
    @name_argument(kind)
    @click.argument("holder_argument", type=HOLDER, required=False, metavar="[HOLDER]")
    @click.option("--holder", type=HOLDER, metavar="TEXT", help="Holder of the lease, the same as HOLDER.")
    @click.pass_obj
    def force_release(app: App, name: str, holder_argument: str | None, holder: str | None) -> None:
        """End the lease of another holder.

        Konductor then stops a pod that holds it by an annotation, and koncli exec stops its command at the next
        renewal. Other programs go on.
        """
        holder_name = holder_argument or holder
        usage = f"see koncli {kind.key} force-release --help"
        if holder_name is None:
            raise InvalidInput("no holder given: name the holder of the lease as second argument", hint=usage)
        if holder not in {None, holder_name}:
            raise InvalidInput(f"two holders given, {quoted(holder_name)} and {quoted(holder)}: name one", hint=usage)
        ref = app.target(kind, name)
        handle = app.permits(ref)
        lease = next((lease for lease in handle.status().holders if lease.holder == holder_name), None)
        outcome = str(handle.force_release(holder_name))
        app.report(ref, *release_shown(ref, holder=holder_name, outcome=outcome))
        if lease is not None:
            announce_stops([lease])
        if lease is not None and lease.pod:
            _warn_if_deployment_holds(app, ref, lease)


def _warn_if_deployment_holds(app: App, ref: ObjectRef, lease: Holder) -> None:
    """Print a warning if the lease's pod belongs to a Deployment, whose next pod will acquire the object again."""
    from konductor_core.flows.reading import origins  # slow to import
    from konductor_core.values.origins import Origins

    # A pod's *origin* is its workload. The names of a *guest*, another namespace, are written `@NAMESPACE/NAME`.
    pod_origins = Origins(app.client(ref.namespace).driver.run(origins.read(ref.namespace)))
    origin = pod_origins.of(holder_in(ref.namespace, lease.namespace, lease.pod))
    if origin.kind == "Deployment":
        from konductor_core.explain.live.sentences import of_guest

        _, deployment = split_guest(origin.name)
        message(
            f"deployment/{deployment}{of_guest(lease)} holds {ref.id} as long as it runs: "
            "its next pod acquires it again, unless you scale it down"
        )


def add_holders(group: Group, kind: Kind, counts: Callable[[Any], dict[str, int]], *, example: str) -> None:
    """Add `holders`; its JSON begins with the numbers that `counts` reads from a status."""

    @group.command("holders", example=example)
    @name_argument(kind)
    @click.pass_obj
    def holders(app: App, name: str) -> None:
        """Show the holders with their tokens and expiries, and the waiters."""
        from koncli.output.tables import holder_tables

        ref = app.target(kind, name)
        status = app.permits(ref).status()
        document = {
            **ref.to_dict(),
            **counts(status),
            "holdersTotal": status.holders_total,
            "holders": [holder.to_dict() for holder in status.holders],
            "waiting": status.waiting,
            "waiters": [waiter.to_dict() for waiter in status.waiters],
            **({"namespaces": [usage.to_dict() for usage in status.namespaces]} if status.namespaces else {}),
        }
        app.out.show(
            lambda: document,
            lambda: "\n\n".join(holder_tables(status, app.out)),
            [holder.holder for holder in status.holders],
            empty=f"{ref.id} is free",
        )
