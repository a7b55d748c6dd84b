"""Finds the name under which people know the holder of a lock.

A program that names no holder gets a new one for each request, so that its threads exclude each other. That holder is
the program's name and a random suffix: `load-x7k9q/3f2a9c01de` in a pod, and `laptop/4711-88231-5d0c/3f2a9c01de` in the
process 4711 outside pods. Diagnoses and histories show the program's name, which is the same for all its requests.
"""

import re
from typing import TYPE_CHECKING, Final

from konductor_core.values.guests import holder_in, split_guest

if TYPE_CHECKING:
    from collections.abc import Container

__all__ = ["host_of", "program_of"]

_GENERATED: Final = re.compile(r"(.+?)(?:/[0-9a-f]{10})+")
"""A name with a random suffix. The command of a `koncli exec` adds its own suffix to that of the exec."""

_PROCESS: Final = re.compile(r"(.+)/[0-9]+-[0-9]+-[0-9a-f]+")


def program_of(holder: str, pods: Container[str] = (), process: str = "") -> str:
    """Return the pod or process that has generated a holder. A holder that the user has named stays as it is.

    A user's name such as `backup/1799513822` may look generated, so the suffix must follow a process or one of `pods`.
    `process` is the process that Redis has recorded for the request. Up to 0.9.0, the holder names only the host.
    """
    guest, name = split_guest(holder)
    generated = _GENERATED.fullmatch(name)
    if not generated:
        return holder
    program = process or generated[1]
    is_known = program in pods or host_of(program)
    return holder_in("", guest, program) if is_known else holder


def host_of(name: str) -> str:
    """Return `laptop` for the process `laptop/4711-88231-5d0c`, or "" for a name that is no process."""
    process = _PROCESS.fullmatch(name)
    return process[1] if process else ""
