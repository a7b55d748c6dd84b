"""Entries of the programs: commands, flags and variables."""

import tomllib
from typing import TYPE_CHECKING

import click

from koncli.root import root
from konductor_core.controller.main import command as controller
from konductor_core.settings.config import SOURCES
from konductor_sidecar.cli import sidecar
from konductor_webhook.main import command as webhook
from tools.surface.entries import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tools.surface.entries import Entry

__all__ = ["entries"]


def entries() -> Iterator[Entry]:
    """Yield the entries."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    yield from (("programs", name) for name in project["scripts"])
    yield from (("extras", name) for name in project["optional-dependencies"])
    for name, (variables, _) in SOURCES.items():
        yield from (("settings", item) for item in (name, *variables.split()))
    yield from _flags("koncli", root, set())
    yield from _flags("konductor-controller", controller, set())
    yield from _flags("konductor-webhook", webhook, set())
    yield from (("konductor-sidecar", item) for _, item in _flags("", sidecar, set()) if item != "*")


def _flags(path: str, command: click.Command, inherited: set[str]) -> Iterator[Entry]:
    """Yield the flags, their variables and choices, and the subcommands; `*` stands for the flags of its group."""
    own, context = set(), click.Context(command)
    for option in (each for each in command.get_params(context) if isinstance(each, click.Option)):
        own |= {*option.opts, *option.secondary_opts}
        own |= {f"${option.envvar}"} if option.envvar else set()
        own |= {f"{option.opts[-1]}={choice}" for choice in getattr(option.type, "choices", ())}
    shared = inherited - {"--version"}
    yield from ((path, item) for item in ({"*", *(own - shared)} if shared and shared <= own else own))
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            yield path, name
            if found := command.get_command(context, name):
                yield from _flags(f"{path} {name}", found, own)
