"""Starts a *renewer*: a detached process that renews the leases (granted locks) of a script while that script runs.

A renewer locks an empty file in the temporary directory for each of its leases. That shows a repeated acquire that it
need not start a second one. A release deletes the file, which has the renewer check its lease at once, and so exit.
Otherwise a loop that locks and unlocks would leave hundreds of renewers that wait for their first renewal.
"""

import os
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final
from zlib import crc32

from koncli.renewer_name import RENEWER

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.app import App
    from konductor_core.handles.lease import Lease
    from konductor_core.settings.config import Settings

_PROGRAM: Final = (
    "import json, sys; order = json.load(sys.stdin); sys.path[:0] = order.pop('path'); "
    "from koncli.owners.renewer import renew_while_running; renew_while_running(**order)"
)
"""The order comes on stdin, because the URL of Redis may have a password."""


def start(app: App, settings: Settings, leases: Sequence[Lease], script: str) -> None:
    """Start one renewer for those of a script's leases that have none. `settings` are those of the leases' client."""
    import json
    import subprocess

    rows = []
    for lease in leases:
        path = f"{_file_prefix(app, settings.namespace, lease.ref, lease.holder)}{lease.token}-{script}"
        try:
            lock = _lock_file(path)
        except BlockingIOError:
            continue
        state = lease._state  # noqa: SLF001 - our own
        target = [state.keys.kind, state.keys.name, state.keys.key]
        terms = {"target": target, "holder": lease.holder, "token": lease.token, "member": state.member}
        rows.append({**terms, "ttl_ms": lease.ttl_ms, "left_s": lease.expires_in, "path": path, "lock": lock})
    if not rows:
        return
    order = {"path": sys.path, "script": script, "flags": _flags(app, settings), "rows": rows}
    # It gets none of the caller's pipes: `$(koncli …)` and CI runners wait until all their writers have closed them.
    renewer = subprocess.Popen(  # noqa: S603 - our own program
        [sys.executable, "-I", "-c", _PROGRAM, RENEWER],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        env=app.env,
        pass_fds=[row["lock"] for row in rows if isinstance(row["lock"], int)],
        start_new_session=True,
    )
    assert renewer.stdin  # noqa: S101 - it is a pipe
    with renewer.stdin as pipe:
        pipe.write(json.dumps(order).encode())
    renewer.returncode = 0  # or Python warns that nobody has waited for it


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


def _lock_file(path: str) -> int | None:
    """Create a file, lock it and return its descriptor. Raises `BlockingIOError` if another process has locked it.

    Return None if the file cannot be created, as in a read-only container. The lease needs a renewer all the same.
    """
    import fcntl

    try:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    except OSError:
        return None
    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    return descriptor


def _flags(app: App, settings: Settings) -> dict[str, str | None]:
    """Return the options that lead the renewer to the same Redis, even if the user chooses another context later."""
    if app.cluster and app.cluster.has_redis:
        return {"namespace": settings.namespace, "context": app.cluster.context, "kubeconfig": app.flags.kubeconfig}
    return {"namespace": settings.namespace, "redis_url": settings.redis_url}
