"""Starts a *renewer*: a detached process that renews a script's leases (granted locks) while its Unix session runs.

A renewer is a fork of koncli, so it goes on after a tool such as `uvx` has deleted koncli's files.

It locks a file in the temporary directory for each of its leases. That shows a second renewer, as after a
repeated acquire, that it is not needed. A release deletes the file, which has the renewer check its lease at once, and
so exit. Otherwise a loop that locks and unlocks would leave hundreds of renewers that wait for their first renewal.
The file describes the lease, so that a release that Redis does not answer can find the renewer, and stop it.
"""

import marshal
import os
import signal
import socket
from contextlib import suppress
from typing import TYPE_CHECKING
from zlib import crc32

from koncli.owners.detaching import KEPT_DESCRIPTOR, detach
from koncli.renewer_name import RENEWER
from konductor_core.errors import Unavailable
from konductor_core.values import process
from konductor_core.values.members import split_member

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.app import App
    from konductor_core.handles.lease import Lease
    from konductor_core.models import Holder
    from konductor_core.settings.config import Settings
    from konductor_core.settings.scripts import Script
    from konductor_core.values.identity import ObjectRef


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
                    detach(other_end.fileno())
                    with socket.socket(fileno=KEPT_DESCRIPTOR) as channel, channel.makefile("rb") as file:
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
            prefix = _holder_prefix(self._app, self._namespace, lease.ref, lease.holder)
            state = lease._state  # noqa: SLF001 - our own
            facts = (f"{self._namespace} {lease.ref}", lease.holder, lease.token, lease.permits, " ".join(lease.slots))
            # A script that repeats its acquire under a new name needs a new renewer: the former name has left.
            member_checksum = crc32((state.member or "").encode())
            rows.append(
                {
                    "target": [state.keys.kind.value, state.keys.name, state.keys.key],
                    "holder": lease.holder,
                    "token": lease.token,
                    "member": state.member,
                    "ttl_ms": lease.ttl_ms,
                    "left_s": lease.expires_in,
                    "path": f"{prefix}{lease.token}-{self._script.session}-{machine}-{member_checksum:08x}",
                    "description": "\n".join(map(str, (*facts, state.member or ""))),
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


def notify_release(app: App, ref: ObjectRef, holder: str) -> None:
    """Have this machine's renewers of a holder's lease check at once whether that lease has ended."""
    for path in _files(_holder_prefix(app, ref.namespace, ref.id, holder)):
        with suppress(OSError):  # the renewer notices the release at its next renewal
            os.unlink(path)  # noqa: PTH108 - pathlib is slow to import


def renewed_leases(app: App, ref: ObjectRef) -> dict[str, Holder]:
    """Return the leases of an object that this user's renewers keep, by the paths of their files, the oldest first."""
    from konductor_core.models import Holder, LeaseMember

    leases = {}
    for path in _files(_object_prefix(app, ref.namespace, ref.id)):
        with suppress(OSError, ValueError):  # the renewer has just ended, or could not write its file
            if os.lstat(path).st_uid != os.geteuid():
                continue
            lease_ref, holder, token, permits, slots, member = process.read(path).split("\n")
            if lease_ref == f"{ref.namespace} {ref.id}":
                leases[path] = Holder(
                    holder=holder,
                    permits=int(permits),
                    slots=tuple(slots.split()),
                    token=int(token),
                    since_ms=0,
                    members=(LeaseMember(**split_member(member)),),
                )
    return dict(sorted(leases.items(), key=lambda item: item[1].token))


def stop_renewer(path: str) -> None:
    """Have the renewer of the lease with this file stop at once, whether or not Redis still has the lease."""
    with suppress(OSError):
        os.chmod(path, 0)  # noqa: PTH101
        os.unlink(path)  # noqa: PTH108


def _files(prefix: str) -> list[str]:
    """Return the paths that begin with a prefix."""
    folder, name_prefix = os.path.split(prefix)
    try:
        return [entry.path for entry in os.scandir(folder) if entry.name.startswith(name_prefix)]
    except OSError:
        return []


def _object_prefix(app: App, namespace: str, ref: str) -> str:
    """Return the beginning of the paths of the files of an object's leases."""
    checksum = crc32(f"{namespace} {ref}".encode())
    return f"{app.env.get('TMPDIR') or '/tmp'}/{RENEWER}-{checksum:08x}-"  # noqa: S108 - tempfile is slow to import


def _holder_prefix(app: App, namespace: str, ref: str, holder: str) -> str:
    """Return the beginning of the paths of a lease's files. Their ends have the token, so a collision does no harm."""
    return f"{_object_prefix(app, namespace, ref)}{crc32(holder.encode()):08x}-"


def _flags(app: App, settings: Settings) -> dict[str, str | None]:
    """Return the options that lead the renewer to the same Redis, even if the user chooses another context later."""
    if app.cluster and app.cluster.has_redis:
        return {"namespace": settings.namespace, "context": app.cluster.context, "kubeconfig": app.flags.kubeconfig}
    return {"namespace": settings.namespace, "redis_url": settings.redis_url}
