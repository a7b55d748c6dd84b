"""Starts a *renewer*: a detached process that renews a script's leases (granted locks) while its Unix session runs.

A renewer is a fork of koncli, so it goes on after a tool such as `uvx` has deleted koncli's files.

It locks an empty file in the temporary directory for each of its leases. That shows a second renewer, as after a
repeated acquire, that it is not needed. A release deletes the file, which has the renewer check its lease at once, and
so exit. Otherwise a loop that locks and unlocks would leave hundreds of renewers that wait for their first renewal.
"""

import gc
import marshal
import os
import signal
import socket
from contextlib import suppress
from typing import TYPE_CHECKING, Final
from zlib import crc32

from koncli.renewer_name import RENEWER, name_this_process
from konductor_core.errors import Unavailable

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.app import App
    from konductor_core.handles.lease import Lease
    from konductor_core.settings.config import Settings
    from konductor_core.settings.scripts import Script

_CHANNEL: Final = 3
"""The descriptor on which a renewer gets its leases."""
_DESCRIPTORS: Final = 65_536
"""How many descriptors it closes. The system's own limit may be infinite."""


class Renewer:
    """A renewer that waits for the leases of a script. `settings` are those of the client that acquires them.

    Create it before koncli connects to Redis. On macOS, a fork crashes when it looks up a host's name, if its parent
    has looked up any before.
    """

    def __init__(self, app: App, settings: Settings, script: Script) -> None:
        from koncli.owners import renewer

        self._app, self._namespace, self._script = app, settings.namespace, script
        self._has_leases = False
        self._channel, other_end = socket.socketpair()
        parent = os.getpid()
        with other_end:
            try:
                self._pid = os.fork()
                if self._pid == 0:
                    _detach(other_end.fileno())
                    with socket.socket(fileno=_CHANNEL) as channel, channel.makefile("rb") as file:
                        renewals = renewer.take_on(marshal.load(file))  # noqa: S302 - our own
                        channel.sendall(b"\n")
                    renewer.renew_while_running(script.watch_sessions(), _flags(app, settings), renewals)
            finally:
                if os.getpid() != parent:
                    os._exit(0)

    def keep(self, leases: Sequence[Lease]) -> None:
        """Hand over the leases, and wait until the renewer has them. Raises `Unavailable` if it has died."""
        _, _, machine = self._script.process.rpartition("-")
        rows = []
        for lease in leases:
            prefix = _file_prefix(self._app, self._namespace, lease.ref, lease.holder)
            state = lease._state  # noqa: SLF001 - our own
            rows.append(
                {
                    "target": [state.keys.kind.value, state.keys.name, state.keys.key],
                    "holder": lease.holder,
                    "token": lease.token,
                    "member": state.member,
                    "ttl_ms": lease.ttl_ms,
                    "left_s": lease.expires_in,
                    "path": f"{prefix}{lease.token}-{self._script.session}-{machine}",
                }
            )
        with suppress(ConnectionError):
            self._channel.sendall(marshal.dumps(rows))
            self._has_leases = bool(self._channel.recv(1))
        if not self._has_leases:
            raise Unavailable(
                "the process that was to renew the lock has died",
                hint="if it lacked memory, hold the lock with koncli exec, or give it a --ttl",
            )

    def close(self) -> None:
        """End the renewer, unless it has leases."""
        self._channel.close()
        if not self._has_leases:
            with suppress(ProcessLookupError, ChildProcessError):  # the caller may have had SIGCHLD ignored
                os.kill(self._pid, signal.SIGKILL)
                os.waitpid(self._pid, 0)


def _detach(channel: int) -> None:
    """Leave the caller's session, and close all files but the `channel`, which becomes `_CHANNEL`.

    `$(koncli …)` and CI runners wait until all writers have closed their pipes.
    """
    os.setsid()
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(signum, signal.SIG_DFL)
    gc.freeze()  # or a collected object of koncli would close a descriptor that has got another use
    os.dup2(channel, _CHANNEL)
    nothing = os.open(os.devnull, os.O_RDWR)
    for stream in range(_CHANNEL):
        os.dup2(nothing, stream)
    os.closerange(_CHANNEL + 1, _DESCRIPTORS)
    with suppress(OSError):
        name_this_process()


def notify_release(app: App, namespace: str, ref: str, holder: str) -> None:
    """Have this machine's renewers of a holder's lease check at once whether that lease has ended."""
    folder, prefix = os.path.split(_file_prefix(app, namespace, ref, holder))
    with suppress(OSError):  # they notice the release at their next renewal
        for entry in list(os.scandir(folder)):
            if entry.name.startswith(prefix):
                os.unlink(entry.path)  # noqa: PTH108 - pathlib is slow to import


def _file_prefix(app: App, namespace: str, ref: str, holder: str) -> str:
    """Return the beginning of the paths of a lease's files. Their ends have the token, so a collision does no harm."""
    checksum = crc32(f"{namespace} {ref} {holder}".encode())
    return f"{app.env.get('TMPDIR') or '/tmp'}/{RENEWER}-{checksum:08x}-"  # noqa: S108 - tempfile is slow to import


def _flags(app: App, settings: Settings) -> dict[str, str | None]:
    """Return the options that lead the renewer to the same Redis, even if the user chooses another context later."""
    if app.cluster and app.cluster.has_redis:
        return {"namespace": settings.namespace, "context": app.cluster.context, "kubeconfig": app.flags.kubeconfig}
    return {"namespace": settings.namespace, "redis_url": settings.redis_url}
