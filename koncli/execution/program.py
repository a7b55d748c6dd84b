"""Finds the program of a command as a shell does, and defines the errors for a program that cannot be run."""

import errno
import os
from typing import TYPE_CHECKING

from konductor_core.errors import KonductorError, quoted

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["CommandNotFoundError", "CommandNotRunnableError", "find_program", "not_started"]


class CommandNotFoundError(KonductorError):
    """There is no such program."""

    exit_code = 127
    code = "command-not-found"


class CommandNotRunnableError(KonductorError):
    """The file exists and cannot be run."""

    exit_code = 126
    code = "command-not-runnable"


def find_program(name: str, env: Mapping[str, str]) -> str:
    """Return the path of the program. Raises `CommandNotFoundError` or `CommandNotRunnableError`."""
    if not name:
        raise CommandNotFoundError("the command is empty")
    if "/" in name:
        candidates = [name]
    else:
        folders = env.get("PATH", os.defpath).split(os.pathsep)
        candidates = [os.path.join(folder or ".", name) for folder in folders]  # noqa: PTH118 - pathlib is slow to import
    first_problem = ""
    for path in candidates:
        if os.path.isdir(path):  # noqa: PTH112
            first_problem = first_problem or f"{path} is a directory"
        elif os.access(path, os.X_OK):
            return path
        elif os.path.exists(path):  # noqa: PTH110
            first_problem = first_problem or f"{path} is not executable"
    if first_problem:
        raise CommandNotRunnableError(first_problem)
    hint = "is the path right?" if "/" in name else "put its folder on the PATH, or write its whole path"
    raise CommandNotFoundError(f"command {quoted(name)} not found", hint=hint)


def not_started(path: str, number: int) -> KonductorError:
    """Return the error for a program that was found, but whose exec failed with the errno `number`."""
    if number == errno.ENOENT:
        return CommandNotFoundError(f"{path} cannot be run: it, or the interpreter that it names, does not exist")
    return CommandNotRunnableError(f"{path} cannot be run: {os.strerror(number)}")
