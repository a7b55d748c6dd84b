"""Lets the keeper, the pod's sidecar, run the acquire container's command, and relays the log and the exit code.

Most of the command's time is the import of redis-py, which the keeper has done anyway. So this module imports next to
nothing. `delegate` is the keeper's side. Whenever the keeper gives no exit code, the container runs the command itself,
as it would after a restart.
"""
# ruff: noqa: PTH107, PTH110, PTH123 - pathlib is slow to import

import _socket
import os
import time

from koncli.terminated import TerminatedError
from konductor_sidecar.ready import RUN_DIRECTORY, RUN_VARIABLE

VARIABLE = "KONDUCTOR_ACQUIRE_IN_KEEPER"
"""Turns the relay on. The webhook sets it in both containers, and only if all their variables are the same.

It repeats the constant in `values.members`, to avoid that import.
"""
SOCKET = "acquire.sock"
COMMAND = "acquire.args"
"""The file with the arguments, separated by NUL.

They are not sent through the socket, to which the pod's own containers could connect. Those cannot write to the volume.
"""
EXIT = b"\xff"
"""Ends the log, and is followed by one byte with the exit code. No UTF-8 text contains it."""
STOP = b"s"
"""Sent by a terminated acquire container, to make the keeper stop too."""

START_PATIENCE = 10.0
"""Seconds for which the container waits for a keeper that is still importing its modules."""
STOP_PATIENCE = 3.0
"""Seconds for which a terminated container waits until the keeper has left the queue."""


def is_wanted() -> bool:
    """Return whether the pod's keeper is to run the command of its acquire container."""
    return os.environ.get(VARIABLE) == "true"


def relay(arguments: list[str]) -> int | None:
    """Return the exit code of a command that the keeper has run, or None if the keeper does not finish it."""
    folder = os.environ.get(RUN_VARIABLE) or RUN_DIRECTORY
    connection = _socket.socket(_socket.AF_UNIX)
    try:
        with open(f"{folder}/{COMMAND}", "wb") as file:
            file.write(b"\0".join(map(os.fsencode, arguments)))
        _connect(connection, folder)
        try:
            return _copy_log(connection)
        except TerminatedError:
            _stop(connection)
            raise
    except OSError:
        return None
    finally:
        connection.close()
        if os.path.exists(f"{folder}/{COMMAND}"):
            os.remove(f"{folder}/{COMMAND}")


def read_command(folder: str) -> list[str]:
    """Return the arguments that `relay` has written to the volume; none if no container waits for the keeper."""
    try:
        with open(f"{folder}/{COMMAND}", "rb") as file:
            return [os.fsdecode(argument) for argument in file.read().split(b"\0")]
    except FileNotFoundError:
        return []


def _connect(connection: _socket.socket, folder: str) -> None:
    """Connect once the keeper has started. If it is going to listen at all, it does by then."""
    end = time.monotonic() + START_PATIENCE
    while not os.path.exists(f"{folder}/started") and time.monotonic() < end:
        time.sleep(0.02)  # noqa: TID251 - drivers would take longer to import
    connection.connect(f"{folder}/{SOCKET}")


def _copy_log(connection: _socket.socket) -> int | None:
    """Copy the log to stderr until the keeper closes the connection. Return the exit code, if one has come."""
    trailer = b""  # `EXIT` and the exit code, which may arrive in separate reads
    while received := connection.recv(4096):
        text, mark, code = (trailer + received).partition(EXIT)
        trailer = mark + code
        try:  # noqa: SIM105 - contextlib is slow to import
            os.write(2, text)
        except OSError:
            pass  # without a log, the wait goes on
    return trailer[1] if len(trailer) > 1 else None


def _stop(connection: _socket.socket) -> None:
    """Ask the keeper to stop, and copy its log until it has, so that the pod leaves the queue before this exits."""
    try:
        connection.settimeout(STOP_PATIENCE)
        connection.send(STOP)
        _copy_log(connection)
    except OSError:
        pass  # the keeper has had its own signal
