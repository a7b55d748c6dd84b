"""`koncli help`: the help page of a command, as kubectl offers it."""

import click

from koncli.arguments.usage import Command


@click.command("help", cls=Command, example="koncli help mutex lock")
@click.argument("words", nargs=-1, metavar="[COMMAND]...")
@click.pass_context
def help_(ctx: click.Context, words: tuple[str, ...]) -> None:
    """Show the help of a command, as -h and --help do."""
    # Walk down the command tree, one word at a time, as click would for `koncli mutex lock --help`.
    context = ctx.find_root()
    remaining_words = list(words)
    while remaining_words and isinstance(context.command, click.Group):
        name, command, remaining_words = context.command.resolve_command(context, remaining_words)
        if command is not None:
            context = click.Context(command, parent=context, info_name=name)
    click.echo(context.get_help())
