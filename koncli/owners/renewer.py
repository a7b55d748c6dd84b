"""The process that renews the leases (granted locks) of a script, until the script's sessions or the leases have ended.

`renewers.py` starts it. It connects anew for each renewal, so that it keeps no connection or port-forward open.
"""

import fcntl
import os
import time
from contextlib import closing, suppress
from stat import S_IRUSR
from typing import TYPE_CHECKING, Any, Final

from koncli.app import App
from konductor_core.errors import KonductorError, LeaseLost
from konductor_core.flows.acquisition import leases, permits
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.clock import boottime
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.settings.sessions import Session

POLL_S: Final = 0.5
"""Seconds between two checks of the sessions and of the leases' files."""
LONGEST_RETRY_PAUSE_S: Final = 5.0


class Renewal:
    """The renewal of one lease. `target` has the kind, the name and the key of its object.

    It locks the file at `path` and writes the `description` there. It raises `BlockingIOError` if another renewer has
    locked that file.
    """

    def __init__(
        self,
        *,
        target: list[str],
        holder: str,
        token: int,
        member: str,
        ttl_ms: int,
        left_s: float,
        path: str,
        description: str,
    ) -> None:
        self._target, self._holder, self._token, self._member = target, holder, token, member
        self._path, self._lock = path, _lock_file(path, description)
        self._note_end(boottime() + left_s, ttl_ms)

    def _note_end(self, deadline: float, ttl_ms: int) -> None:
        self._deadline = deadline
        self._ttl_s = ttl_ms / 1000
        self.due = deadline - self._ttl_s * 2 / 3
        """When to renew next, by the boot clock."""

    def renew_if_due(self, flags: dict[str, str | None]) -> bool:
        """Renew the lease if it is time, or a release has deleted the file. Return whether it needs more renewals."""
        file_status = None if self._lock is None else os.fstat(self._lock)
        if file_status and file_status.st_nlink == 0:
            self._lock = None
            is_stopped = not file_status.st_mode & S_IRUSR  # by `stop_renewer`
            return not is_stopped and self.renew(flags)
        return boottime() < self.due or self.renew(flags)

    def renew(self, flags: dict[str, str | None]) -> bool:
        """Renew the lease once, and return whether it needs further renewals. `flags` are koncli's options."""
        kind, name, key = self._target
        with closing(App()) as app:
            vars(app.flags).update(flags)
            try:
                client = app.client()
                keys = ObjectKeys(client.namespace, Kind(kind), name, key)
                timeout_s = leases.try_timeout(round(self._ttl_s * 1000))
                # Without a TTL, the lease keeps its own, which the script may have changed with `renew --ttl`.
                flow = permits.renew(keys, self._holder, self._token, None, timeout_s, member=self._member)
                renewed = client.driver.run(flow)
            except LeaseLost:
                return False
            except KonductorError, ImportError, OSError:
                # Redis is away, or has lost the object, which the controller may restore. To describe or repair that,
                # koncli may need one of its files, which may be gone.
                self.due = boottime() + min(self._ttl_s / 10, LONGEST_RETRY_PAUSE_S)
                return boottime() < self._deadline
        self._note_end(renewed.deadline, renewed.ttl_ms)
        return renewed.ttl_ms > 0

    def end(self) -> None:
        """Delete the lease's file."""
        if self._lock is not None:
            with suppress(FileNotFoundError):
                os.unlink(self._path)  # noqa: PTH108 - pathlib is slow to import


def _lock_file(path: str, description: str) -> int | None:
    """Create and lock a file, and return its descriptor. Raises `BlockingIOError` if another process has locked it.

    Return None if the file cannot be created, as in a read-only container. The lease needs a renewer all the same.
    """
    try:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    except OSError:
        return None
    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    with suppress(OSError):  # the disk is full
        os.ftruncate(descriptor, os.write(descriptor, description.encode()))
    return descriptor


def take_on(rows: list[dict[str, Any]]) -> list[Renewal]:
    """Return the renewals of those leases that have no renewer yet. Each row has the arguments of a `Renewal`."""
    renewals = []
    for row in rows:
        with suppress(BlockingIOError):
            renewals.append(Renewal(**row))
    return renewals


def renew_while_running(sessions: list[Session], flags: dict[str, str | None], renewals: list[Renewal]) -> None:
    """Renew leases while any of the sessions has a process. `flags` are koncli's options."""
    try:
        while renewals and not all(session.has_ended() for session in sessions):
            for renewal in list(renewals):
                if not renewal.renew_if_due(flags):
                    renewals.remove(renewal)
                    renewal.end()
            next_due = min((renewal.due for renewal in renewals), default=0.0)
            time.sleep(max(0.0, min(POLL_S, next_due - boottime())))  # noqa: TID251 - macOS has no pidfd
    finally:
        for renewal in renewals:
            renewal.end()
