"""The classes of koncli's commands and groups: root options at any position, examples, and suggestions.

The *root options* are those of `koncli` itself, such as `-o` and `-n`. Every command accepts them next to its own, and
stores them in `App.flags`. So `koncli -o json barrier status x` and `koncli barrier status x -o json` are the same.
"""

from copy import copy
from typing import Any, Final

import click

from koncli.output.formats import as_called

SYNONYMS: Final = {
    "acquire": ("lock", "begin", "run"),
    "describe": ("status",),
    "lock": ("acquire",),
    "release": ("unlock", "complete"),
    "show": ("status", "get"),
    "signal": ("arrive", "done"),
    "unlock": ("release",),
    "unpause": ("resume",),
}
"""A word of other tools or kinds → the commands that may be meant instead."""

_MAX_ECHOED_CHARACTERS: Final = 60
"""The most characters of an unknown command's name that the error repeats."""

_ROOT_OPTIONS_HINT: Final = (
    "Root options also work here: -o, -n, --run, --redis-url, --context, --kubeconfig, -v, --log-level, --no-color "
    "(see koncli --help)."
)


def _store_root_option(ctx: click.Context, param: click.Parameter, value: object) -> None:
    """Store a root option in `App.flags`, if it was given at this position.

    click also calls this with the default, which must not overwrite a value from an earlier position.
    """
    app = ctx.find_root().obj
    if app is not None and param.name is not None and value not in (None, False, 0):
        setattr(app.flags, param.name, value)


def _root_option(*names: str, **attributes: Any) -> click.Option:  # noqa: ANN401 - click's
    return click.Option(names, expose_value=False, is_eager=True, callback=_store_root_option, **attributes)


ROOT_OPTIONS: Final = (
    _root_option(
        "-o",
        "--output",
        type=click.Choice(("text", "wide", "json", "yaml", "name")),
        metavar="FORMAT",
        help="text, wide, json, yaml or name. JSON is one document on stdout; messages go to stderr.",
    ),
    _root_option("-n", "--namespace", metavar="NAME", help="Namespace of the objects."),
    _root_option(
        "--run",
        metavar="KEY",
        help="Key of the keyed barriers, gates, wait groups and onces that are named without one, such as a night.",
    ),
    _root_option(
        "--redis-url", metavar="URL", help="redis://, rediss://, unix://, redis+sentinel:// or redis+cluster://"
    ),
    _root_option("--context", metavar="NAME", help="The kubeconfig's context whose cluster has the Redis."),
    _root_option("--kubeconfig", metavar="FILE", help="The kubeconfig, instead of KUBECONFIG or ~/.kube/config."),
    _root_option("-v", "--verbose", count=True, help="Print more messages, and tracebacks of unexpected errors."),
    _root_option(
        "--log-level",
        type=click.Choice(("debug", "info", "warn", "warning", "error")),
        metavar="LEVEL",
        help="debug, info, warning or error.",
    ),
    _root_option("--no-color", is_flag=True, help="Print no colours, even on a terminal."),
)
"""The options that every command takes at any position."""


class _BaseCommand(click.Command):
    """What commands and groups share: the help option, and the refusal of an option with two values."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Refuse `--run a --run b`, of which click would drop the first value in silence."""
        if not ctx.resilient_parsing:  # click sets that flag while a shell asks for completions
            self._refuse_second_values(ctx, args)
        return super().parse_args(ctx, args)

    def _refuse_second_values(self, ctx: click.Context, args: list[str]) -> None:
        options = [param for param in self.get_params(ctx) if isinstance(param, click.Option)]
        single_options = [option for option in options if not (option.multiple or option.is_flag or option.count)]
        parser = self.make_parser(ctx)
        for option in single_options:
            collecting_option = copy(option)
            collecting_option.multiple = True
            collecting_option.add_to_parser(parser, ctx)
        values_by_name, _, _ = parser.parse_args(list(args))
        # A command shares `ctx.meta` with its groups, so a root option is also compared across positions.
        values_by_option = ctx.meta.setdefault(__name__, {})
        for option in single_options:
            values = values_by_option.setdefault(option, set())
            values.update(values_by_name.get(option.name or "", ()))
            if len(values) > 1:  # the error leaves the values out, because a URL may contain a password
                ctx.fail(f"{max(option.opts, key=len)} takes one value, but was given several: keep only one")

    def get_help_option_names(self, ctx: click.Context) -> list[str]:
        """Return `-h` and `--help`, as in kubectl, unless the context has switched the help off."""
        return ["-h", "--help"] if ctx.help_option_names else []

    def get_help(self, ctx: click.Context) -> str:
        """Return the help page, with the name under which the program was called."""
        return as_called(super().get_help(ctx))


class Command(_BaseCommand):
    """A command whose help shows an example."""

    def __init__(self, name: str, *, example: str = "", **attributes: Any) -> None:  # noqa: ANN401 - click's
        super().__init__(name, **attributes)
        self.example = example

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Refuse the -h of `once run x psql -h db`: the help's exit code 0 would say that the command has run."""
        if "-h" in args and not ctx.resilient_parsing:
            values, _, given = self.make_parser(ctx).parse_args(list(args))
            command = values.get("command")
            has_command = isinstance(command, tuple) and bool(command)
            if has_command and any("-h" in param.opts for param in given):
                ctx.fail("-h is koncli's option for help: put -- before the command to pass it on")
        return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> object:
        """Record the command's name in the `App`, and run the command."""
        ctx.obj.verb = self.name
        return super().invoke(ctx)

    def get_params(self, ctx: click.Context) -> list[click.Parameter]:
        """Return the command's own parameters, then the root options."""
        return [*super().get_params(ctx), *ROOT_OPTIONS]

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the command's own options; `koncli --help` has the root options."""
        _write_options(super().get_params(ctx), ctx, formatter)

    def format_epilog(self, _ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the example, and a pointer to the root options."""
        if self.example:
            with formatter.section("Example"):
                for line in self.example.splitlines():
                    formatter.write(f"{'':>{formatter.current_indent}}{line}\n")
        formatter.write_paragraph()
        formatter.write_text(_ROOT_OPTIONS_HINT)


class Group(_BaseCommand, click.Group):
    """A group of commands. If the user names no command, it prints its help and exits 64."""

    command_class = Command

    def __init__(self, name: str, text: str) -> None:
        super().__init__(name, help=text, callback=_require_command, invoke_without_command=True, no_args_is_help=False)
        self.last: frozenset[str] = frozenset()
        """The names of the commands that the help lists at its end."""

    def get_params(self, ctx: click.Context) -> list[click.Parameter]:
        """Return the group's own parameters, then the root options."""
        return [*super().get_params(ctx), *ROOT_OPTIONS]

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the root options in full on the root's page, own options elsewhere; then the commands."""
        params = self.get_params(ctx) if ctx.parent is None else super().get_params(ctx)
        _write_options(params, ctx, formatter)
        self.format_commands(ctx, formatter)

    def list_commands(self, _ctx: click.Context) -> list[str]:
        """Return the commands in the order in which they were added, the group's `last` ones last."""
        return sorted(self.commands, key=lambda name: name in self.last)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command, or fail with the closest names."""
        name = args[0]
        if self.get_command(ctx, name) is None and not ctx.resilient_parsing and not name.startswith("-"):
            shown = name if len(name) <= _MAX_ECHOED_CHARACTERS else name[: _MAX_ECHOED_CHARACTERS - 1] + "…"
            ctx.fail(f"{ctx.command_path} has no command {shown!r}; {self.advise(ctx, args)}")
        return super().resolve_command(ctx, args)

    def advise(self, ctx: click.Context, args: list[str]) -> str:
        """Return advice for the unknown command `args[0]`: a synonym or a similar name, else all commands."""
        from difflib import get_close_matches

        name = args[0]
        commands = self.list_commands(ctx)
        synonyms = [word for word in SYNONYMS.get(name, ()) if word in commands]
        suggestions = synonyms or get_close_matches(name, commands, n=1)
        return f"did you mean {suggestions[0]!r}?" if suggestions else f"choose one of {', '.join(commands)}"


def _require_command() -> None:
    """Print the help and exit 64 if the user named no command."""
    ctx = click.get_current_context()
    if ctx.invoked_subcommand is None:
        click.echo(ctx.get_help(), err=True)
        ctx.exit(64)


def _write_options(params: list[click.Parameter], ctx: click.Context, formatter: click.HelpFormatter) -> None:
    options = [param for param in params if isinstance(param, click.Option)]
    records = [record for option in options if (record := option.get_help_record(ctx)) is not None]
    if records:
        with formatter.section("Options"):
            formatter.write_dl(records)
