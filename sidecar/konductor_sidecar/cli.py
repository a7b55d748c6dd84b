"""The commands of `konductor-sidecar`, the program of the containers that the webhook adds to a pod.

`wait`, `arrive`, `acquire` and `end-init` run in init containers. `keep` runs in the *keeper*, the native sidecar that
renews the pod's *leases*: its granted locks and permits. `main` answers the keeper's hooks.
"""

from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING, Final

import click

from koncli.arguments.parameters import DURATION, HOLDER, PRIORITY, Checked
from koncli.output.failures import print_traceback
from koncli.output.formats import print_error
from konductor_core import __version__
from konductor_core.errors import InvalidInput, KonductorError, either, instead, quoted
from konductor_core.values.amounts import parse_amount
from konductor_core.values.durations import to_ms
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import check_namespace, split_key
from konductor_sidecar import init_containers, init_end, keeper, relay

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["perform", "report", "sidecar"]

FOREVER: Final = "forever"
"""Stands for "no timeout" in `--after`."""
ON_LOST: Final = ("continue", "signal", "delete-pod")
_IN_KEEPER: Final = object()
"""The value of click's `Context.obj` while the keeper runs the acquire container's command."""


def _parse_object(kinds: Sequence[Kind], text: str, _what: str) -> ObjectRef:
    """Parse a reference such as `barrier/NAME` or `barrier/NAME/KEY`, whose kind must be one of `kinds`."""
    kind_name, slash, name = text.partition("/")
    if not slash:
        raise InvalidInput(f"{quoted(text)} names no object: write it like {kinds[0].key}/NAME")
    kind = Kind.parse(kind_name)
    if kind not in kinds:
        raise InvalidInput(
            f"{quoted(text)} can't be used here: use {either([f'{allowed.key}/NAME' for allowed in kinds])}"
        )
    return ObjectRef(kind, "", *split_key(name))


def _parse_on_lost(text: str, what: str) -> str:
    if text not in ON_LOST:
        raise InvalidInput(f"{quoted(text)} can't be used here: {what} is {either(ON_LOST)}")
    return text


OPENING: Final = Checked("object", partial(_parse_object, (Kind.BARRIER, Kind.GATE, Kind.ONCE, Kind.WAITGROUP)))
"""Parses an object that a pod can wait for until it is open or done."""
ARRIVED_AT: Final = Checked("object", partial(_parse_object, (Kind.BARRIER, Kind.WAITGROUP)))
"""Parses an object that counts pods."""
AMOUNT: Final = Checked("object", lambda text, _what: parse_amount(text))
"""Parses a lock with its number of permits, such as `semaphore/db=2`."""
LIMIT: Final = Checked("duration", lambda text, _what: None if text == FOREVER else DURATION(text))
"""Parses the timeout of `--after`. `forever` gives None."""

namespace_option = click.option(
    "--namespace",
    type=Checked("namespace", check_namespace),
    help="The namespace of semaphores, leases and locks; by default that of the pod.",
)

_WAIT_OPTIONS: Final = click.Command(
    "wait",
    params=[click.Option(["--timeout"], type=DURATION)],
    context_settings={"allow_extra_args": True, "allow_interspersed_args": False},
    add_help_option=False,
)
"""Parses the options between one object of `wait` and the next. click cannot tie an option to an argument."""


class _Sidecar(click.Group):
    """The group of commands. It answers an unknown command with the most similar name."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command, or fail with the closest name."""
        if args[0] not in self.commands:
            raise InvalidInput(f"{quoted(args[0])} is no command: {instead(args[0], list(self.commands))}")
        return super().resolve_command(ctx, args)


@click.group(cls=_Sidecar, no_args_is_help=False)
@click.version_option(__version__, prog_name="konductor-sidecar", message="%(prog)s %(version)s")
def sidecar() -> None:
    """Wait for objects and hold leases on behalf of a pod.

    The webhook adds containers with this program to pods. It reads the connection and the pod's identity from the same
    variables as koncli, and has the same exit codes. The containers of a pod share a volume at /var/run/konductor.
    """


@sidecar.command(context_settings={"ignore_unknown_options": True})
@click.argument("words", nargs=-1, required=True, metavar="KIND/NAME[/KEY] [--timeout DURATION]...")
def wait(words: Sequence[str]) -> None:
    """Wait until each object is open or done, one after the other.

    --timeout is for the object before it: the longest wait, restarts of the container included; exit 3 after it.
    """
    if words[0].startswith("--timeout"):
        raise InvalidInput("--timeout comes after the object that it is for")
    waits = []
    while words:
        options = _WAIT_OPTIONS.make_context("wait", [*words[1:]])
        waits.append((OPENING(words[0]), options.params["timeout"]))
        words = options.args
    init_containers.wait_for(waits)


@sidecar.command()
@click.argument("objects", type=ARRIVED_AT, nargs=-1, required=True, metavar="KIND/NAME[/KEY]...")
def arrive(objects: Sequence[ObjectRef]) -> None:
    """Arrive at a barrier, or mark the pod as done in a wait group. Repeated calls count once."""
    for target in objects:
        init_containers.arrive_at(target)


@sidecar.command()
@click.argument("amounts", type=AMOUNT, nargs=-1, required=True, metavar="KIND/NAME[/KEY][=AMOUNT]...")
@click.option("--ttl", type=DURATION, help="The TTL of the leases; by default that of each object.")
@click.option(
    "--timeout", type=DURATION, help="Wait at most this long for the permits (exit 3); 0 tries once (exit 4)."
)
@click.option("--priority", type=PRIORITY, default=0, help="Higher goes first, -1000 to 1000.")
@click.option("--holder", type=HOLDER, help="The holder; by default this pod.")
@click.option("--hold", is_flag=True, help="Keep the leases after the pod, for a holder like barrier/NAME/KEY.")
@click.option(
    "--after",
    type=(OPENING, LIMIT),
    multiple=True,
    metavar=f"KIND/NAME[/KEY] DURATION|{FOREVER}",
    help="First wait for this object, as the command wait does; may be repeated.",
)
@click.option("--hand-over", is_flag=True, help="Exit only when a keeper with --before-acquire has taken the grants.")
@namespace_option
@click.pass_context
def acquire(
    context: click.Context,
    *,
    amounts: Sequence[tuple[str, int]],
    ttl: str | None,
    timeout: str | None,
    priority: int,
    holder: str | None,
    hold: bool,
    after: Sequence[tuple[ObjectRef, str | None]],
    hand_over: bool,
    namespace: str | None,
) -> None:
    """Acquire permits for the pod, all or none, and hand them over to the keeper."""
    if len(dict(amounts)) < len(amounts):
        raise InvalidInput("an object is named twice: name each once, with all the permits of it")
    init_containers.acquire_all(
        dict(amounts),
        ttl=ttl,
        timeout=timeout,
        priority=priority,
        holder=holder,
        is_hold=hold,
        after=after,
        namespace=namespace,
        hands_over=hand_over,
        is_keeper=context.obj is _IN_KEEPER,
    )


@sidecar.command()
@click.option(
    "--on-lost",
    type=Checked("action", _parse_on_lost),
    default=ON_LOST[0],
    metavar="|".join(ON_LOST),
    help="What happens to the pod when a lease is lost.",
)
@click.option("--api", is_flag=True, help="Serve the local API on a Unix socket in the volume, and on loopback.")
@click.option("--no-loopback", is_flag=True, help="Serve the API on the Unix socket only.")
@click.option("--no-wait", is_flag=True, help="The pod has no acquire container: a failed start fails ready --wait.")
@click.option("--before-acquire", is_flag=True, help="Wait for the grants of acquire --hand-over.")
@click.option(
    "--release-after",
    multiple=True,
    metavar="CONTAINER",
    help="Release as soon as all of these containers have exited; needs the pod's shared process namespace.",
)
@click.option(
    "--init-grace",
    type=DURATION,
    help="Init containers with this grace period run under the leases: before end-init, SIGTERM releases nothing.",
)
@click.option("--release-after-init", is_flag=True, help="Release as soon as end-init has run.")
@namespace_option
def keep(
    *,
    on_lost: str,
    namespace: str | None,
    api: bool,
    no_loopback: bool,
    no_wait: bool,
    before_acquire: bool,
    release_after: Sequence[str],
    init_grace: str | None,
    release_after_init: bool,
) -> None:
    """Renew the pod's leases until SIGTERM, then release them."""
    options = keeper.KeeperOptions(
        on_lost,
        namespace,
        takes_offers=before_acquire,
        release_after=release_after,
        init_grace_ms=None if init_grace is None else to_ms(init_grace),
        releases_after_init=release_after_init,
    )
    with keeper.failing_by_hook() if no_wait else nullcontext():
        if api:
            import asyncio

            from konductor_sidecar.api import keeper as with_api

            asyncio.run(with_api.keep(options, loopback=not no_loopback))
        else:
            # The keeper has done the slow imports already, so the acquire container may ask it to run its command.
            runs_acquire = before_acquire and relay.is_wanted()
            keeper.keep(options, _perform_in_keeper if runs_acquire else None)


@sidecar.command()
@click.option("--unless-lost", is_flag=True, help="Exit 6 instead if the pod has lost a lease.")
def end_init(*, unless_lost: bool) -> None:
    """Tell the keeper that the init containers under the pod's leases have succeeded."""
    init_end.end_init(unless_lost=unless_lost)


def perform(arguments: Sequence[str], where: object = None) -> int:
    """Parse and run one command line, and return its exit code. Errors are raised. `where` becomes `Context.obj`."""
    try:
        with sidecar.make_context("konductor-sidecar", list(arguments), obj=where) as context:
            sidecar.invoke(context)
    except click.exceptions.Exit as error:
        return error.exit_code
    except click.ClickException as error:
        raise InvalidInput(error.format_message()) from None
    return 0


def _perform_in_keeper(arguments: list[str]) -> int:
    """Run the acquire container's command line in the keeper, and return its exit code."""
    try:
        return perform(arguments, _IN_KEEPER)
    except Exception as error:  # noqa: BLE001 - as in the acquire container, it becomes one line and a code
        return report(error)


def report(error: BaseException) -> int:
    """Print the error that ends the program, and return the exit code."""
    print_traceback(error)
    if isinstance(error, InvalidInput):
        error.hint = error.hint or "see konductor-sidecar --help"
    elif not isinstance(error, KonductorError):
        error = KonductorError(f"unexpected {type(error).__name__}: {error}")
    print_error(error, as_json=False)
    return error.exit_code
