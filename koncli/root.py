"""The root command of koncli, and the function that runs one command line. Commands are imported when they are used."""

import os
import sys
from typing import TYPE_CHECKING

import click
from click.shell_completion import ShellComplete, shell_complete

from koncli.app import App
from koncli.arguments.usage import SYNONYMS, Group
from koncli.output.formats import as_called
from koncli.tree import COMMANDS, SECTIONS, find
from konductor_core import __version__
from konductor_core.errors import InvalidInput, NotShared, Unavailable

if TYPE_CHECKING:
    from collections.abc import Sequence

TEXT = """Order Kubernetes Jobs and limit their concurrency.

Pod annotations start one Job after another, or let Jobs take turns. koncli checks such manifests, explains why a pod
waits, and uses the same semaphores, locks and barriers from scripts.

Redis is that of --redis-url or KONDUCTOR_REDIS_URL, else that of the cluster to which kubectl connects.

Exit codes: 0 done, 1 unexpected, 2 not found, 3 timed out, 4 denied, 5 Redis unavailable,
6 failed or lost, 7 superseded, 64 usage, 130 and 143 interrupted.
"""


class Root(Group):
    """The click group `koncli`, whose subcommands are those of `tree.COMMANDS`."""

    def list_commands(self, _ctx: click.Context) -> list[str]:
        """Return all commands, kinds first."""
        return list(COMMANDS)

    def get_command(self, _ctx: click.Context, name: str) -> click.Command | None:
        """Import a command's module and return the command, or None."""
        return find(name)

    def format_commands(self, _ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the commands by purpose, without importing any."""
        width = max(map(len, COMMANDS))
        for heading, commands in SECTIONS.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), text) for name, (_, text) in commands.items()])

    def advise(self, ctx: click.Context, args: list[str]) -> str:
        """Return a hint for arguments that begin with an unknown command.

        Users of kubectl tend to put the verb first. `koncli create semaphore db` gets the hint "begin with the kind:
        koncli semaphore create db".
        """
        verb, *rest = args
        verbs = (verb, *SYNONYMS.get(verb, ()))
        program = ctx.command_path
        if reordered := _with_kind_first(verbs, rest):
            return f"begin with the kind: {program} {reordered}"
        if verb == "create" and any(word.startswith(("-f", "--filename")) for word in rest):
            return f"{program} apply -f FILE creates the objects of a manifest"
        if verbs[-1] in {"create", "pause", "resume"}:
            return f"begin with the kind, like {program} semaphore {verbs[-1]} NAME"
        if verb in {"lock", "unlock"}:
            return f"begin with the kind, like {program} mutex {verb} NAME"
        if verb == "operator":
            return "kubectl -n konductor-system get pods shows the controller, and koncli doctor checks Redis"
        return super().advise(ctx, args)


def _with_kind_first(verbs: Sequence[str], arguments: Sequence[str]) -> str:
    """Return `KIND VERB NAME` for the arguments `KIND NAME` or `KIND/NAME`, or "" if the kind has none of `verbs`."""
    import shlex

    if not arguments:
        return ""
    kind, _, name = arguments[0].partition("/")
    group = find(kind.lower())
    if not isinstance(group, Group):
        return ""
    verb = next((verb for verb in verbs if verb in group.commands), None)
    if verb is None:
        return ""
    # Options are left out, because one of them may contain a password.
    names = [name] if name else [word for word in arguments[1:2] if not word.startswith("-")]
    ellipsis = " ..." if any(word.startswith("-") for word in arguments) else ""
    return f"{group.name} {shlex.join([verb, *names])}{ellipsis}"


root = Root("koncli", TEXT)
click.version_option(__version__, prog_name="koncli", message="%(prog)s %(version)s")(root)


def run(arguments: Sequence[str]) -> int:
    """Parse and run one command line; return its exit code. Errors are raised."""
    if instruction := os.environ.get("_KONCLI_COMPLETE"):
        return shell_complete(root, {"obj": App()}, "koncli", "_KONCLI_COMPLETE", instruction)
    for stream in (sys.stdout, sys.stderr):
        if stream is not None and hasattr(stream, "reconfigure"):
            # A holder may have characters that the terminal's encoding lacks.
            stream.reconfigure(errors="backslashreplace")
    app = App()
    try:
        with root.make_context(as_called("koncli"), list(arguments), obj=app) as ctx:
            root.invoke(ctx)
    except click.exceptions.Exit as error:
        return error.exit_code
    except click.ClickException as error:
        misused = error.ctx if isinstance(error, click.UsageError) else None
        hint = None if misused is None else f"see {misused.command_path} --help"
        raise InvalidInput(error.format_message(), hint=hint) from None
    except Unavailable as error:
        _improve_hint(error, app)
        raise
    finally:
        app.close()
    return 0


def _improve_hint(error: Unavailable, app: App) -> None:
    """Give the error of an outage the advice that the library lacks: about the cluster, and about the command."""
    has_hint_for_answer = error.answered and error.hint  # Redis has replied, and the hint is about that reply
    if app.cluster and app.cluster.remedy and error.is_transient and not has_hint_for_answer:
        error.hint = app.cluster.remedy
    if app.outage_hint and not isinstance(error, NotShared):  # NotShared is a refusal, not an outage
        error.hint = f"{error.hint}; {app.outage_hint}" if error.hint else app.outage_hint


def complete(arguments: Sequence[str]) -> int:
    """Print the completions of the last argument as kubectl reads them: lines of word and help, and a directive."""
    *before, last = arguments or ("",)
    completions = ShellComplete(root, {"obj": App()}, "koncli", "").get_completions(before, last)
    for item in completions:
        if item.type == "plain":
            print(f"{item.value}\t{item.help or ''}".rstrip())  # noqa: T201
    # The directive :4 tells the shell to offer only these words, and :0 lets it offer files too.
    offers_only_words = completions and all(item.type == "plain" for item in completions)
    print(":4" if offers_only_words else ":0")  # noqa: T201
    return 0
