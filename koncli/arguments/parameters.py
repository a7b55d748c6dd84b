"""Types and decorators of the parameters that several commands share.

Values are checked here, before Redis is asked: the error names the parameter, the value and the remedy. In each check,
`what` is the parameter's name for that error, such as `--ttl`.

The *keeper*, the sidecar that renews a pod's locks, imports this module too. So what only koncli needs is imported
where it is used.
"""

import re
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

import click

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.durations import limit_ms, to_ms
from konductor_core.values.names import check_count, check_holder, check_priority, join_key

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

    from koncli.app import App
    from konductor_core.values.identity import Kind


_WHOLE_NUMBER = re.compile(r"[+-]?[0-9]{1,18}", re.ASCII)


class Checked(click.ParamType[Any]):
    """A click type that checks and converts a parameter's text with a function `check(value, what)`."""

    def __init__(self, name: str, check: Callable[[str, str], Any]) -> None:
        self.name = name
        self._check = check

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:  # noqa: ANN401, ARG002
        """Return the checked value. A value that is not text, such as the default 0, passes unchecked."""
        return self._check(value, _display_name(param) if param else self.name) if isinstance(value, str) else value

    def complete(self, app: App, incomplete: str) -> Iterable[str]:  # noqa: ARG002 - for those that can
        """Return the values that the user may mean. Raises `KonductorError`."""
        return ()

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:  # noqa: ARG002
        """Return the shell's completions for the value, or none if Redis does not answer."""
        from koncli.arguments.completion import completions

        return completions(ctx, incomplete, lambda app: self.complete(app, incomplete))


def _display_name(param: click.Parameter) -> str:
    """Return a parameter as users write it: `--ttl`, `NAME`."""
    if isinstance(param, click.Option):
        return max(param.opts, key=len)
    usage = param.metavar or param.name or ""  # such as `NAME[/KEY]...` or `[HOLDER]`
    without_key, _, _ = usage.partition("[/")
    return without_key.strip("[].").upper()


def _check_duration(value: str, what: str) -> str:
    to_ms(value, what=what)
    return value


def _check_duration_or_forever(value: str, what: str) -> str:
    limit_ms(value, what=what)
    return value


def whole_number(value: str, what: str) -> int:
    """Return the text as an int. Raises `InvalidInput` if it is anything else, or has more than 18 digits."""
    if not _WHOLE_NUMBER.fullmatch(value):
        raise InvalidInput(f"{what} {quoted(value)} is not a whole number of at most 18 digits")
    return int(value)


def _count_parser(minimum: int) -> Callable[[str, str], int]:
    return lambda value, what: check_count(whole_number(value, what), what, minimum)


def _parse_label(value: str, what: str) -> tuple[str, str]:
    key, equals, text = value.partition("=")
    if not equals or not key:
        raise InvalidInput(f"{what} {quoted(value)} is not a label", hint="write it like stage=extract")
    from konductor_core.values.labels import check_labels

    check_labels({key: text}, what)
    return key, text


DURATION = Checked("duration", _check_duration)
HOLDER = Checked("holder", check_holder)
COUNT = Checked("count", _count_parser(1))
COUNT_FROM_ZERO = Checked("count", _count_parser(0))
INTEGER = Checked("number", whole_number)
PRIORITY = Checked("priority", lambda value, what: check_priority(whole_number(value, what)))
LABEL = Checked("label", _parse_label)


class ObjectName(Checked):
    """The click type of `NAME` or `NAME/KEY`, where the key selects one independent copy of a keyed object.

    The shell completes it from the objects that exist. `new` is for `create`, and refuses a key.
    """

    def __init__(self, kind: Kind, *, new: bool = False) -> None:
        super().__init__("name", self._parse)
        self._kind = kind
        self._new = new

    def _parse(self, value: str, what: str) -> str:
        from koncli.arguments.targets import read_target

        name, key = read_target(self._kind, value, what)
        if key and self._new:
            raise InvalidInput(
                f"{what} {quoted(value)} has a key: create {name} with --keyed, and name keys when you use it"
            )
        return join_key(name, key)

    def complete(self, app: App, incomplete: str) -> Iterable[str]:
        """Return the names of existing objects, or after a slash the keys of one."""
        from koncli.arguments.completion import names_of

        return names_of(app, self._kind, incomplete)


def name_argument[F: Callable[..., Any]](kind: Kind, *, many: bool = False, new: bool = False) -> Callable[[F], F]:
    """Return the argument `NAME[/KEY]`. With `many` it may be repeated, and with `new` it takes no key."""
    if many:
        return click.argument("names", type=ObjectName(kind), nargs=-1, required=True, metavar="NAME[/KEY]...")
    return click.argument("name", type=ObjectName(kind, new=new), metavar="NAME" if new else "NAME[/KEY]")


def combined[F: Callable[..., Any]](*parameters: Callable[[F], F]) -> Callable[[F], F]:
    """Return several parameters as one decorator; help shows them in this order."""

    def decorate(function: F) -> F:
        for add_parameter in reversed(parameters):  # stacked decorators apply from the bottom up
            function = add_parameter(function)
        return function

    return decorate


def timeout_option[F: Callable[..., Any]](text: str) -> Callable[[F], F]:
    """Return the option `--timeout` with the help of one command."""
    return click.option("--timeout", type=DURATION, metavar="DURATION", help=text)


holder_option = click.option(
    "--holder",
    type=HOLDER,
    metavar="TEXT",
    help="The holder; by default KONDUCTOR_HOLDER, else this pod, outside pods the calling shell or program.",
)
must_exist_option = click.option(
    "--must-exist", is_flag=True, help="Exit 2 at once if the object does not exist, instead of waiting for it."
)
label_option = click.option(
    "-l",
    "--label",
    "labels",
    type=LABEL,
    multiple=True,
    metavar="KEY=VALUE",
    help="Label of the object; may be repeated.",
)
selector_option = click.option(
    "-l", "--selector", metavar="SELECTOR", help="Only objects whose labels match: a=b, a!=b, 'a in (b,c)', a, !a."
)
ignore_not_found_option = click.option(
    "--ignore-not-found", is_flag=True, help="Succeed even if an object does not exist."
)
wait_timeout_option = timeout_option("Give up after this long (exit 3); without it, wait without a limit.")
ttl_option = click.option(
    "--ttl",
    type=DURATION,
    metavar="DURATION",
    help="The lease ends after this time unless it is renewed; by default the object's TTL. 0: until released.",
)
expiry_option = click.option(
    "--ttl",
    type=DURATION,
    metavar="DURATION",
    help="Let the lease expire after this time unless you renew it. 0: until released. Without it, the lease lasts "
    "for as long as this pod, or outside pods the caller's Unix session, such as its terminal.",
)
"""`--ttl` of the commands that exit while their lease lasts."""
keys_option = click.option("--keys", is_flag=True, help="Show the keys of keyed objects, those used last first.")
keying_options = combined(
    click.option("--keyed", is_flag=True, help="Give each key a state of its own, such as each night or customer."),
    click.option(
        "--key-ttl",
        type=DURATION,
        metavar="DURATION",
        help="Forget a key this long after its last use. By default never for a finished once, or a mutex with "
        "KeepNewest or Replace; else 1h for semaphores, locks and leases, and 168h for the rest.",
    ),
)
object_ttl_option = click.option(
    "--ttl",
    type=DURATION,
    metavar="DURATION",
    help="How long a lease outlasts a dead program (5m). By default, a pod keeps its leases until it has stopped.",
)
max_bypass_option = click.option(
    "--max-bypass",
    type=Checked("duration", _check_duration_or_forever),
    metavar="DURATION",
    help="No request passes a waiter that is older than this (1m); forever is no limit.",
)
max_hold_option = click.option(
    "--max-hold",
    type=DURATION,
    metavar="DURATION",
    help="Stop a holder this long after its grant, and count its work as failed; by default there is no limit.",
)
token_option = click.option("--token", type=INTEGER, metavar="NUMBER", help="Only the lease with this fencing token.")
ignore_not_held_option = click.option(
    "--ignore-not-held",
    is_flag=True,
    help="Succeed even if nothing is held: already released, expired, or the object does not exist.",
)
force_option = click.option(
    "--force", is_flag=True, help="Allow --ttl 0 outside a pod, where only an explicit release ends the lease."
)
priority_option = click.option(
    "--priority", type=PRIORITY, default=0, show_default=True, help="Higher goes first, -1000 to 1000."
)
grace_option = click.option(
    "--grace",
    type=DURATION,
    metavar="DURATION",
    help="Time between SIGTERM and SIGKILL when koncli ends the command: 10s, at most a third of the TTL.",
)
command_argument = click.argument("command", nargs=-1, required=True, metavar="COMMAND [ARGUMENT]...")
run_holder_option = click.option(
    "--holder", type=HOLDER, metavar="TEXT", help="The holder; by default this pod or host and a random part."
)
acquire_options = combined(
    expiry_option,
    click.option("--wait", is_flag=True, help="Wait without a limit; without it and --timeout, try once (exit 4)."),
    timeout_option("Wait at most this long (exit 3); 0 tries once."),
    priority_option,
    holder_option,
    must_exist_option,
    force_option,
)
"""The options of commands that acquire permits and by default do not wait."""
