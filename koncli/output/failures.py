"""Prints errors on stderr, as text or as one JSON document, and gives their exit codes.

error: semaphore/load-concurrency does not exist in namespace etl
hint: create it: koncli semaphore create load-concurrency --permits N
"""

import os
import sys
from functools import partial
from itertools import takewhile
from typing import TYPE_CHECKING

from koncli.output.formats import Output, message, print_error
from konductor_core.errors import KonductorError, Unavailable

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence


def _last_value(arguments: Sequence[str], short: str, long: str) -> str | None:
    """Return the last value of an option in the raw arguments, because click may have failed before it read them."""
    value = None
    for position, argument in enumerate(arguments):
        if argument == "--":
            break
        if argument in (short, long) and position + 1 < len(arguments):  # -o json
            value = arguments[position + 1]
        elif argument.startswith(long + "="):  # --output=json
            value = argument[len(long) + 1 :]
        elif argument.startswith(short) and not argument.startswith("--") and len(argument) > len(short):  # -ojson
            value = argument[len(short) :]
    return value


def wants_json(arguments: Sequence[str]) -> bool:
    """Return whether errors are printed as JSON, by flag, variable or config file."""
    chosen = _last_value(arguments, "-o", "--output")
    if chosen is None:
        from konductor_core.settings.config import Settings

        try:
            chosen = Settings.load().output
        except KonductorError:
            chosen = os.environ.get("KONDUCTOR_OUTPUT")
    return chosen == "json"


def wants_traceback(arguments: Sequence[str]) -> bool:
    """Return whether `-v` was given, which shows the traceback of an unexpected error."""
    own_arguments = takewhile(lambda argument: argument != "--", arguments)  # the rest is for `exec`'s command
    return any(word == "--verbose" or (word.startswith("-v") and set(word[1:]) == {"v"}) for word in own_arguments)


def for_each(out: Output, actions: Iterable[Callable[[], None]]) -> int:
    """Run all actions; print the error of a refused one and continue. Return the first error's exit code, else 0.

    An error that all have in common, such as an unknown context, is printed once.

    Raises `Unavailable` at once, because the other actions need Redis, too.
    """
    exit_code = 0
    last_message = ""
    for action in actions:
        try:
            action()
        except Unavailable:
            raise
        except KonductorError as error:
            if error.message != last_message:
                if wants_traceback(sys.argv[1:]):
                    print_traceback(error)
                print_error(error, as_json=out.mode == "json")
            exit_code = exit_code or error.exit_code
            last_message = error.message
    return exit_code


def report_errors(out: Output, outcomes: Iterable[object]) -> int:
    """Print the errors among the outcomes of actions that have run, as `for_each` does, and return its exit code."""

    def check(outcome: object) -> None:
        if isinstance(outcome, KonductorError):
            raise outcome

    return for_each(out, [partial(check, outcome) for outcome in outcomes])


def report(error: BaseException, arguments: Sequence[str]) -> int:
    """Print the exception that ended the program; return the exit code."""
    if wants_traceback(arguments):
        print_traceback(error)
    if not isinstance(error, KonductorError):
        what = str(error) or "no message"
        error = KonductorError(f"unexpected {type(error).__name__}: {what}", hint="-v shows where it happened")
    print_error(error, as_json=wants_json(arguments))
    return error.exit_code


def print_traceback(error: BaseException) -> None:
    """Print the traceback of an error that may be a bug of Konductor; nothing for an error with a known cause."""
    from konductor_core.flows.protocol.unreadable import may_be_bug

    if may_be_bug(error):
        import traceback

        message("".join(traceback.format_exception(error)).rstrip())
