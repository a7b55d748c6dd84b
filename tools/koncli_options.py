"""Writes what `konductor_core.check` must know of koncli's options. The library cannot import koncli's commands."""

from typing import TYPE_CHECKING, Final

import click

from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator

FILE: Final = "konductor_core/check/koncli_options.py"
WITH_STEPS: Final = ("acquire", "release", "exec", *(kind.key for kind in Kind))
"""The commands that `check` reads. Among others, one name may have two meanings: `apply -f FILE` and `events -f`."""


def options_module(root: click.Group) -> str:
    """Return the text of the module."""
    flags: set[str] = set()
    long_names: dict[str, str] = {}
    options_first: set[str] = set()
    for command in _commands(root):
        context = click.Context(command, **command.context_settings)
        if not context.allow_interspersed_args and not isinstance(command, click.Group):
            options_first.add(str(command.name))
        for option in command.get_params(context):
            if not isinstance(option, click.Option):
                continue
            if option.is_flag or option.count:
                flags.update(option.opts, option.secondary_opts)
            if command is root:
                *aliases, longest = sorted(option.opts, key=len)
                long_names.update(dict.fromkeys(aliases, longest))
    flag_lines = "".join(f"    {flag!r},\n" for flag in sorted(flags))
    return f'''\
"""The options of koncli, from its click commands. Written by `make generate`: edit koncli/ instead."""

from typing import Final

FLAGS: Final = {{
{flag_lines}}}
"""Options without a value."""
LONG_NAMES: Final = {long_names!r}
"""Other names of the root options."""
OPTIONS_FIRST: Final = {sorted(options_first)!r}
"""Commands whose options end at their first argument."""
'''.replace("'", '"')


def _commands(root: click.Group) -> Iterator[click.Command]:
    yield root
    for name in WITH_STEPS:
        command = root.get_command(click.Context(root), name)
        if isinstance(command, click.Group):
            yield from command.commands.values()
        elif command is not None:
            yield command
