"""The keeper runs the command of the acquire container, which waits in `relay`.

It does so once, at its first start, and shares that container's fate meanwhile. The two therefore never acquire or
release for the pod at the same time.
"""

from __future__ import annotations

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
    """Run the acquire container's command, unless that runs it itself. `run` returns the exit code.

    Raises `TerminatedError` if either container is terminated.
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
    is_answered = threading.Event()
    threading.Thread(target=_follow, args=(connection, is_answered), daemon=True).start()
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


def _follow(connection: socket.socket, is_answered: threading.Event) -> None:
    """End this process in the way that the acquire container ends."""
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
