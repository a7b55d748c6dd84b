"""Runs the acquire container's command in the keeper, the pod's sidecar, which has done the slow imports already.

The acquire container waits in `relay`, and gets the log and the exit code through a socket. The keeper runs the command
only once, at its first start. If the acquire container is stopped or killed meanwhile, the keeper ends too. So the two
never acquire or release for the pod at the same time.
"""

import os
import signal
import socket
import threading
from contextlib import redirect_stderr, suppress
from typing import TYPE_CHECKING

from konductor_sidecar import hand_over, relay

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_sidecar.volume import Volume

__all__ = ["serve"]


def serve(volume: Volume, run: Callable[[list[str]], int]) -> None:
    """Wait for the acquire container's command, and run it with `run`, which returns the exit code.

    Returns without running it if the keeper has restarted, if the socket cannot be created, or if that container has
    acquired by itself. Raises `TerminatedError` if either container is terminated.
    """
    if volume.has("started"):
        return
    with socket.socket(socket.AF_UNIX) as listener:
        try:
            listener.bind(volume.path(relay.SOCKET))
        except OSError:
            return  # the volume cannot have sockets, or its path is too long for one
        os.chmod(volume.path(relay.SOCKET), 0o600)  # noqa: PTH101 - pathlib is slow to import
        listener.listen()
        listener.settimeout(hand_over.LOOK_INTERVAL)
        volume.write("", "started")
        volume.write("", "ready")
        while not volume.has(hand_over.OFFER):  # else the container has acquired by itself
            try:
                connection, _ = listener.accept()
            except TimeoutError:
                continue
            with connection:
                if arguments := relay.read_command(volume.directory):
                    _answer(connection, arguments, run)
                    return


def _answer(connection: socket.socket, arguments: list[str], run: Callable[[list[str]], int]) -> None:
    """Run the command with stderr redirected to the connection, and then send its exit code."""
    is_answered = threading.Event()
    threading.Thread(target=_end_with_acquire_container, args=(connection, is_answered), daemon=True).start()
    log = connection.makefile("w", encoding="utf-8", errors="backslashreplace")
    try:
        with redirect_stderr(log):
            code = run(arguments)
        is_answered.set()
        with suppress(OSError):
            log.flush()
            connection.sendall(relay.EXIT + bytes([code]))
    finally:
        is_answered.set()
        with suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
        with suppress(OSError):
            log.close()


def _end_with_acquire_container(connection: socket.socket, is_answered: threading.Event) -> None:
    """Wait on the connection, and end this process if the acquire container ends before it has its answer.

    A terminated container sends `STOP`, which becomes a SIGTERM here. A killed one only closes the connection.
    """
    received = b""
    with suppress(OSError):
        received = connection.recv(1)
    if is_answered.is_set():
        return
    if received == relay.STOP:
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)
    else:
        # No clean-up: the container starts again, and continues with its place in the queue or its grants.
        os.write(2, b"the acquire container was killed, so the keeper starts again\n")
        os._exit(1)
