"""`koncli completion`: the shell script that completes commands, options and object names."""

import click
from click import shell_completion

from koncli.arguments.usage import Command
from koncli.output.formats import write

SHELLS = ("bash", "zsh", "fish")


@click.command("completion", cls=Command, example="source <(koncli completion bash)")
@click.argument("shell", type=click.Choice(SHELLS))
def completion(shell: str) -> None:
    """Print the completion script of a shell, to source in its start-up file."""
    classes = {"bash": shell_completion.BashComplete, "zsh": shell_completion.ZshComplete}
    completion_class = classes.get(shell, shell_completion.FishComplete)
    write(completion_class(click.Command("koncli"), {}, "koncli", "_KONCLI_COMPLETE").source())
