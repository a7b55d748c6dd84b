"""The options of `koncli exec`, which holds locks while a command runs. `koncli/execution` does the work."""

from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.completion import name_completer
from koncli.arguments.parameters import (
    Checked,
    command_argument,
    grace_option,
    must_exist_option,
    priority_option,
    run_holder_option,
    timeout_option,
    ttl_option,
)
from koncli.arguments.targets import read_amount
from koncli.arguments.usage import Command
from konductor_core.errors import InvalidInput
from konductor_core.values.amounts import LEASED, amount_of
from konductor_core.values.identity import Kind
from konductor_core.values.names import check_count, split_key
from konductor_core.values.references import split_amount

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.app import App


def _held_option[F: Callable[..., Any]](kind: Kind, metavar: str, text: str) -> Callable[[F], F]:
    """Return the option, such as `--semaphore api=2`, that names a lock of this kind and the amount to hold."""

    def parse(value: str, what: str) -> tuple[str, int]:
        name, amount = split_amount(kind, value)
        # `read_amount` checks the value too, but only these errors name the option (`what`).
        split_key(name, what)
        if amount is not None and "/" not in name:
            amount_of(kind, amount, what)
        return read_amount(f"{kind.key}/{value}")

    return click.option(
        f"--{kind.key}",
        f"{kind.key}_held",
        type=Checked(kind.key, parse),
        multiple=True,
        metavar=metavar,
        help=text,
        shell_complete=name_completer(kind),
    )


def _amounts(held: list[tuple[str, int]]) -> dict[str, int]:
    """Return the objects to hold and the amount of each. Raises `InvalidInput`."""
    if not held:
        raise InvalidInput(
            "nothing to acquire: name an object with --semaphore, --lease, --mutex or --rwmutex",
            hint="see koncli exec --help",
        )
    amounts = dict(held)
    if len(amounts) < len(held):
        raise InvalidInput("an object is named twice: name each once, with the whole amount")
    return amounts


def _exit_code(value: str, what: str) -> int:
    """Return the number of an exit code. Raises `InvalidInput` unless the text is a number from 0 to 255."""
    is_short_number = value.isdigit() and len(value) < 9
    number = int(value) if is_short_number else 256  # any other text gets the error of a number out of range
    return check_count(number, what, 0, 255)


@click.command(
    "exec",
    cls=Command,
    context_settings={"allow_interspersed_args": False},
    example=(
        "koncli exec --semaphore load-concurrency -- ./load.sh customers\n"
        "koncli exec --mutex schema-migration --timeout 10m -- ./migrate.sh\n"
        "koncli exec --lease scheduler-leader --ttl 30s -- ./scheduler\n"
        "koncli exec --semaphore api=2 --ttl 30s --timeout 10m -- curl -fO https://example.org/data\n"
        "koncli exec --semaphore api=2 --mutex index --rwmutex warehouse=read -- ./load.sh customers"
    ),
)
@_held_option(Kind.SEMAPHORE, "NAME[/KEY][=PERMITS]", "Hold permits of a semaphore (1).")
@_held_option(Kind.LEASE, "NAME[/KEY]", "Hold a lease, for example a leader's.")
@_held_option(Kind.MUTEX, "NAME[/KEY]", "Hold a mutex.")
@_held_option(Kind.RWMUTEX, "NAME[/KEY][=read|write]", "Hold an RWMutex, to write by default.")
@ttl_option
@timeout_option("Wait at most this long (exit 3); 0 tries once (exit 4). Without it, wait without a limit.")
@click.option("--wait", is_flag=True, expose_value=False, help="Wait without a limit, as without --timeout.")
@priority_option
@run_holder_option
@must_exist_option
@click.option(
    "--conflict-exit-code",
    type=Checked("exit code", _exit_code),
    metavar="NUMBER",
    help="Exit code of a refusal instead of 4 or 7, to distinguish it from the command's.",
)
@grace_option
@command_argument
@click.pass_obj
def exec_(app: App, /, **options: Any) -> None:  # noqa: ANN401 - the arguments of run_holding
    """Run a command while holding permits of a semaphore, a lease or a lock, or several of these.

    Several objects are acquired all or nothing, so that two requests cannot deadlock. Leases are renewed while the
    command runs, and released when it ends. The exit code is the command's own, 128 + n if signal n ended it, 127 if
    it does not exist, 126 if it cannot be run. TERM, INT, HUP, QUIT, USR1, USR2 and the signals of a terminal
    are passed on.

    If a lease is lost, or cannot be renewed in time, the command and all processes it started get SIGTERM. They get
    SIGKILL before the first lease ends. The exit code is 6 then. This also holds if koncli itself is killed or stopped.
    Ctrl-Z stops the renewal: continue the command before the TTL ends, or it is killed.

    At a mutex with --on-conflict, a request that is superseded exits 7. Under Replace, a command that runs gets
    SIGTERM then. With --grace, SIGKILL follows after that time; without it, the command may take any time. When the
    command has exited, its remaining processes get SIGTERM, and SIGKILL after the grace. The leases last until then.
    A command that exits after koncli got TERM leaves no process behind either.

    At the --max-hold of an object, the command is stopped in the same way, always with a grace. The exit code is 6.

    The command gets the caller's environment, and KONDUCTOR_TOKEN (the fencing token), KONDUCTOR_HOLDER,
    KONDUCTOR_NAMESPACE and KONDUCTOR_LEASE_TTL.
    The name of the object is in KONDUCTOR_LEASE_SEMAPHORE, _LEASE, _MUTEX or _RWMUTEX. A semaphore
    adds KONDUCTOR_LEASE_PERMITS, an RWMutex KONDUCTOR_LEASE_MODE. KONDUCTOR_TOKENS has the token of each object, like
    'mutex/index=1795431284413286 semaphore/gpu=1795431284413287'. With several objects, KONDUCTOR_TOKEN is empty.
    KONDUCTOR_SLOT has the names of its slots, separated by spaces, and KONDUCTOR_SLOTS those of each semaphore, like
    'semaphore/dbs=db-a semaphore/gpu=0,1'.

    Outside pods, and unless you name a holder, the command's KONDUCTOR_HOLDER applies only to the objects of this exec.
    At other objects, its scripts exclude each other as they do without exec.

    Run the replicas of a service under --lease to have one leader: one replica runs, the others wait. When the leader
    ends or loses the lease, another replica takes over. Let a supervisor restart the one that ended, to wait again.
    """
    from koncli.execution.run import run_holding

    held = []
    for kind in LEASED:
        held += options.pop(f"{kind.key}_held")  # the values of `_held_option`
    run_holding(app, _amounts(held), **options)
