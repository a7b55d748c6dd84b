"""Offers the names of existing objects and keys to the shell, for the arguments and options that take them.

A *key* selects one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.errors import KonductorError
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable

    import click
    from click.shell_completion import CompletionItem

    from koncli.app import App

    Completer = Callable[[click.Context, click.Parameter, str], list[CompletionItem]]
    """What click takes as the `shell_complete` of a parameter."""

KEYS_OFFERED: Final = 500
"""How many of an object's busiest keys are offered, and how many of the keys that were used last."""


def completions(ctx: click.Context, incomplete: str, find: Callable[[App], Iterable[str]]) -> list[CompletionItem]:
    """Return the words from `find` that begin with `incomplete`, or none if Redis does not answer."""
    from click.shell_completion import CompletionItem

    from koncli.app import App

    app = ctx.find_object(App) or App()
    try:
        words = [*find(app)]
    except KonductorError:
        return []
    finally:
        app.close()
    return [CompletionItem(word) for word in words if word.startswith(incomplete)]


def names_of(app: App, kind: Kind, incomplete: str) -> list[str]:
    """Return the names of a kind's objects, or after a slash each `NAME/KEY` of one. Raises `KonductorError`."""
    from konductor_core.flows.reading.key_lists import read_key_list

    name, slash, _ = incomplete.partition("/")
    if not slash:
        return [name for _, name in app.client().objects(kind)]
    listing = app.client().driver.run(read_key_list(app.ref(kind, name), KEYS_OFFERED, items=0))
    return [status.ref.target for status in listing.statuses]


def name_completer(kind: Kind) -> Completer:
    """Return the completer of a parameter that takes `NAME[/KEY]` of one kind."""
    return lambda ctx, _param, incomplete: completions(ctx, incomplete, lambda app: names_of(app, kind, incomplete))


def object_completer(kinds: Collection[Kind] = tuple(Kind), *, takes_names: bool = True) -> Completer:
    """Return the completer of an argument that takes `KIND/NAME[/KEY]` of these kinds.

    With `takes_names`, the first word may also be one or several kinds, and the further words are then `NAME[/KEY]`.
    """

    def complete(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
        earlier_words = ctx.params.get(param.name or "") if takes_names else ()
        first_word = earlier_words[0] if earlier_words else ""
        return completions(ctx, incomplete, lambda app: _objects(app, kinds, first_word, incomplete))

    return complete


def _objects(app: App, kinds: Collection[Kind], first_word: str, incomplete: str) -> list[str]:
    """Return the words that may continue a list of objects. Raises `KonductorError`, also for an unknown kind."""
    from koncli.arguments.targets import parse_kind

    # After `mutex` or `barriers,semaphores`, names follow.
    if first_word and "/" not in first_word:
        named_kinds = [parse_kind(word) for word in first_word.split(",")]
        return [name for kind in named_kinds if kind in kinds for name in names_of(app, kind, incomplete)]

    kind_word, slash, incomplete_name = incomplete.partition("/")
    if not slash:
        return [f"{kind.key}/{name}" for kind, name in app.client().objects() if kind in kinds]

    # Keep the user's word for the kind, such as `mutexes`: the shell accepts only what begins with the typed text.
    kind = parse_kind(kind_word)
    names = names_of(app, kind, incomplete_name) if kind in kinds else []
    return [f"{kind_word}/{name}" for name in names]
