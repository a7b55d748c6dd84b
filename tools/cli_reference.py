"""A tree of click commands as Markdown.

It reads the commands' own parameters instead of click's help pages, whose layout differs between versions of click.
Nothing is described twice: a command that is the same in several groups has one section, and an option that is the same
in several sections has one row.
"""

import inspect
import re
from collections import Counter
from dataclasses import dataclass
from textwrap import fill
from typing import TYPE_CHECKING, Final

import click

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

HEAD: Final = "<!-- Made by `make generate` from the commands themselves. Do not edit. -->"
ANY_GROUP: Final = "KIND"
"""Stands for the group in the section of a shared command."""

SHARED_OPTIONS: Final = (
    "Every command accepts the global options above except `--version`, and names the shared options that it takes. "
    "Numbers distinguish options with the same name."
)
SHARED_COMMANDS: Final = f"These commands are the same for several kinds. Replace `{ANY_GROUP}` with the kind."


@dataclass(frozen=True, slots=True)
class _Option:
    """An option as the page shows it; two that read the same are equal."""

    name: str
    label: str
    meaning: str


@dataclass(frozen=True, slots=True)
class _Description:
    """All that the page says about a command but its group and example; two that read the same are equal."""

    verb: str
    usage: str
    paragraphs: tuple[str, ...]
    options: tuple[_Option, ...]


def reference(root: click.Command, name: str) -> str:
    """Return the page for `root`, which is called `name`, and for all commands below it."""
    return "\n\n".join(_Page(click.Context(root, info_name=name)).blocks()) + "\n"


class _Page:
    """Finds what the commands share, and yields the page block by block."""

    def __init__(self, root: click.Context) -> None:
        self._root = root
        everywhere = {option for param in root.command.get_params(root) for option in param.opts}
        self._commands = [(each, _describe(each, everywhere)) for each in _walk(root)]
        alike: dict[_Description, list[click.Context]] = {}
        for context, description in self._commands:
            alike.setdefault(description, []).append(context)
        self._shared_commands = {description: found for description, found in alike.items() if len(found) > 1}
        uses = Counter(option for description in alike for option in description.options)
        self._shared_options = _numbered([option for option, count in uses.most_common() if count > 1])

    def blocks(self) -> Iterator[str]:
        """Yield the headings, paragraphs, tables and code blocks of the page."""
        name = self._root.command_path
        yield from (HEAD, f"# {name}")
        yield from self._body(name, _describe(self._root, set()))
        yield _table("command", ((f"`{each.command_path}`", _summary(each)) for each in _children(self._root)))
        if self._shared_options:
            yield from ("## Shared options", _wrapped(SHARED_OPTIONS))
            yield _table("option", ((each.label + mark, each.meaning) for each, mark in self._shared_options.items()))
        if self._shared_commands:
            yield from ("## Shared commands", SHARED_COMMANDS)
            for description, contexts in self._shared_commands.items():
                yield from self._shared_section(description, contexts)
        for context, description in self._commands:
            if description not in self._shared_commands:
                yield from self._section(context, description)

    def _section(self, context: click.Context, description: _Description) -> Iterator[str]:
        path = context.command_path
        yield "#" * min(path.count(" ") + 1, 4) + f" {path}"
        yield from self._body(path, description)
        yield from _example(context)
        links = [
            f"[`{child.command_path}`](#{self._shared_path(shared).lower().replace(' ', '-')})"
            for child, shared in self._commands
            if child.parent is context and shared in self._shared_commands
        ]
        if links:
            yield _listed("Shared commands:", links)

    def _shared_section(self, description: _Description, contexts: list[click.Context]) -> Iterator[str]:
        path = self._shared_path(description)
        yield f"### {path}"
        yield from self._body(path, description)
        groups = {each.parent for sharing in self._shared_commands.values() for each in sharing}
        kinds = ["all"] if len(contexts) == len(groups) else [each.command_path.split()[-2] for each in contexts]
        yield _listed("Kinds:", kinds)
        yield from _example(contexts[0])

    def _shared_path(self, description: _Description) -> str:
        return f"{self._root.command_path} {ANY_GROUP} {description.verb}"

    def _body(self, path: str, description: _Description) -> Iterator[str]:
        yield _console([f"{path} {description.usage}"])
        yield from description.paragraphs
        marks = self._shared_options
        if own := [(each.label, each.meaning) for each in description.options if each not in marks]:
            yield _table("option", own)
        if shared := [f"`{each.name}`{marks[each]}" for each in description.options if each in marks]:
            yield _listed("[Shared options](#shared-options):", shared)


def _walk(context: click.Context) -> Iterator[click.Context]:
    """Yield a context for each command below this one, group by group."""
    for child in _children(context):
        yield child
        yield from _walk(child)


def _children(context: click.Context) -> Iterator[click.Context]:
    """Yield a context for each command of a group that is not hidden."""
    if isinstance(context.command, click.Group):
        for name in context.command.list_commands(context):
            command = context.command.get_command(context, name)
            if command is not None and not command.hidden:
                yield click.Context(command, info_name=name, parent=context)


def _describe(context: click.Context, everywhere: set[str]) -> _Description:
    """Describe one command; options in `everywhere` are the root's, described there."""
    params = context.command.get_params(context)
    paragraphs = _paragraphs(inspect.cleandoc(context.command.help or "").partition("\f")[0].strip())
    choices = [
        _listed(f"{_word(param)} is one of", (f"`{choice}`" for choice in param.type.choices))
        for param in params
        if isinstance(param, click.Argument) and isinstance(param.type, click.Choice)
    ]
    options = [
        _option(param)
        for param in params
        if isinstance(param, click.Option) and not param.hidden and not everywhere & set(param.opts)
    ]
    return _Description(context.info_name or "", _usage(context), (*paragraphs, *choices), tuple(options))


def _usage(context: click.Context) -> str:
    """Return the command's arguments as its usage line shows them."""
    words = []
    for param in context.command.get_params(context):
        if isinstance(param, click.Argument):
            word = _word(param)
            word = word if param.required or word.startswith("[") else f"[{word}]"
            # `KIND NAME` is two words, but one object: a metavar says itself whether it repeats.
            repeats = param.metavar.endswith("...") if param.metavar else param.nargs != 1
            words.append(word + ("..." if repeats else ""))
    if isinstance(context.command, click.Group):
        words.append("COMMAND")
    return " ".join(["[OPTIONS]", *words])


def _word(argument: click.Argument) -> str:
    return (argument.metavar or argument.human_readable_name.upper()).removesuffix("...")


def _paragraphs(text: str) -> list[str]:
    """Return the paragraphs of a help text, wrapped anew unless they were marked as verbatim."""
    return [
        "```\n" + block.removeprefix("\b").strip("\n") + "\n```" if block.startswith("\b") else _wrapped(block)
        for block in re.split(r"\n\s*\n", text)
        if block
    ]


def _option(option: click.Option) -> _Option:
    names = sorted(option.opts, key=len)
    label = ", ".join(f"`{name}`" for name in names)
    if option.secondary_opts:
        label += " / " + ", ".join(f"`{name}`" for name in option.secondary_opts)
    if not option.is_flag and not option.count:
        value = "|".join(option.type.choices) if isinstance(option.type, click.Choice) else option.type.name.upper()
        label += f" `{option.metavar or value.removesuffix(' RANGE')}`"
    default = f" Default: {option.default}." if option.show_default else ""
    long_name = next((name for name in names if name.startswith("--")), names[0])
    return _Option(long_name, label, (option.help or "") + default)


def _numbered(options: list[_Option]) -> dict[_Option, str]:
    """Return the options sorted by name, each with the mark that distinguishes it from others of its name."""
    marks = {}
    for name in sorted({option.name for option in options}):
        namesakes = [option for option in options if option.name == name]
        for number, option in enumerate(namesakes, 1):
            marks[option] = f" ({number})" if len(namesakes) > 1 else ""
    return marks


def _summary(context: click.Context) -> str:
    return context.command.get_short_help_str(200)


def _example(context: click.Context) -> Iterator[str]:
    if example := getattr(context.command, "example", ""):
        yield _console(example.splitlines())


def _console(commands: Iterable[str]) -> str:
    return "\n".join(["```console", *(f"$ {command}" for command in commands), "```"])


def _table(subject: str, rows: Iterable[tuple[str, str]]) -> str:
    lines = (f"| {_cell(label)} | {_cell(meaning)} |" for label, meaning in rows)
    return "\n".join([f"| {subject} | meaning |", "|---|---|", *lines])


def _cell(text: str) -> str:
    return " ".join(text.split()).replace("|", "\\|")


def _listed(title: str, items: Iterable[str]) -> str:
    """Return a sentence that lists the items, with no line break inside one."""
    return _wrapped(f"{title} " + ", ".join(item.replace(" ", "\0") for item in items) + ".")


def _wrapped(text: str) -> str:
    """Wrap at 100 columns. NUL is a space that does not break, as before what Markdown would take for a bullet."""
    text = re.sub(r" (?=[-+*] |\d+\. )", "\0", " ".join(text.split()))
    return fill(text, 100, break_long_words=False, break_on_hyphens=False).replace("\0", " ")
