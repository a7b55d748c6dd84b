"""All commands of koncli. Each command's module is imported only when the command is used."""

from importlib import import_module
from typing import TYPE_CHECKING

from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    import click

SECTIONS: dict[str, dict[str, tuple[str, str]]] = {
    "Coordination Commands": {
        "barrier": ("koncli.kinds.barrier:barrier", "Wait until enough participants have arrived."),
        "semaphore": ("koncli.kinds.semaphore:semaphore", "Share a number of permits."),
        "lease": ("koncli.kinds.lease:lease", "Give a role to one holder at a time."),
        "mutex": ("koncli.kinds.mutex:mutex", "Lock for one holder at a time."),
        "rwmutex": ("koncli.kinds.rwmutex:rwmutex", "Lock for many readers or one writer."),
        "once": ("koncli.kinds.once:once", "Do work once, or wait until it is done."),
        "waitgroup": ("koncli.kinds.waitgroup:waitgroup", "Wait until all members are done."),
        "gate": ("koncli.kinds.gate:gate", "Wait until conditions are met."),
    },
    "Locking Commands": {
        "exec": ("koncli.commands.exec:exec_", "Run a command while holding permits."),
        "acquire": ("koncli.commands.acquire:acquire", "Acquire several objects, all or nothing."),
        "renew": ("koncli.commands.acquire:renew", "Renew several leases."),
        "release": ("koncli.commands.acquire:release", "Release several leases."),
    },
    "Manifest Commands": {
        "apply": ("koncli.commands.apply:apply", "Create or update the objects of manifests."),
        "delete": ("koncli.commands.apply:delete", "Delete objects by manifest, name or label."),
        "check": ("koncli.commands.check:check", "Find what can never finish in manifests."),
        "local": ("koncli.local.cli:local", "Run manifests on this machine."),
    },
    "Inspection Commands": {
        "get": ("koncli.commands.get:get", "Show objects of one, several or all kinds."),
        "status": ("koncli.commands.get:status", "Show one object."),
        "events": ("koncli.commands.events:events", "Print the events of objects."),
        "history": ("koncli.commands.history:history", "Show who has held an object, and for how long."),
        "top": ("koncli.commands.top:top", "Show objects, holders, waiters and events, live."),
        "ui": ("koncli.commands.ui:ui", "Show the same in the browser, with the reasons."),
    },
    "Troubleshooting Commands": {
        "explain": ("koncli.commands.explain:explain", "Explain why a request waits."),
        "rerun": ("koncli.commands.rerun:rerun", "Start failed Jobs again, and reopen their barriers."),
        "doctor": ("koncli.commands.doctor:doctor", "Check that Redis meets the needs of Konductor."),
    },
    "Other Commands": {
        "help": ("koncli.commands.help:help_", "Show the help of a command."),
        "version": ("koncli.commands.version:version", "Print versions."),
        "completion": ("koncli.commands.completion:completion", "Print a shell's completion script."),
    },
}
"""The commands, under the headings of `koncli --help`. Each has the `module:attribute` that defines it, and its
help."""

COMMANDS = {name: entry for section in SECTIONS.values() for name, entry in section.items()}
"""The entries of `SECTIONS` without the headings. The root's help and completion read these, and import no command."""

ALIASES = {alias: kind.key for kind in Kind for alias in (kind.short, kind.plural)} | {"describe": "status"}
"""Other words for commands: the short name and the plural of each kind, and kubectl's `describe`."""


def find(name: str) -> click.Command | None:
    """Import a command's module and return the command, or None."""
    entry = COMMANDS.get(ALIASES.get(name, name))
    if entry is None:
        return None
    location, _help = entry
    module, _, attribute = location.partition(":")
    command: click.Command = getattr(import_module(module), attribute)
    return command
