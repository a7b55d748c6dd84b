"""The process that renews the leases (granted locks) of a script, until the script or the leases have ended.

`renewers.py` starts it. It connects anew for each renewal, so that it keeps no connection or port-forward open, and it
imports redis-py only then, because most leases are released before their first renewal.
"""

import os
import time
from contextlib import closing, suppress
from typing import Any, Final

from konductor_core.settings.callers import has_ended
from konductor_core.values.clock import boottime

POLL_S: Final = 0.5
"""Seconds between two checks of the script and of the leases' files."""
LONGEST_RETRY_PAUSE_S: Final = 5.0
SHORT_LEASE_S: Final = 10.0
"""A shorter lease is renewed at once, because on a busy machine the imports of the first renewal take seconds."""


class _Renewal:
    """The renewal of one lease.

    `target` has the kind, the name and the key of its object. `lock` is the descriptor of the locked file at `path`, or
    None without a file.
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
        lock: int | None,
    ) -> None:
        self._target, self._holder, self._token, self._member = target, holder, token, member
        self._path, self._lock = path, lock
        self._note_end(boottime() + left_s, ttl_ms)
        if left_s < SHORT_LEASE_S:
            self.due = boottime()

    def _note_end(self, deadline: float, ttl_ms: int) -> None:
        self._deadline = deadline
        self._ttl_s = ttl_ms / 1000
        self.due = deadline - self._ttl_s * 2 / 3
        """When to renew next, by the boot clock."""

    def is_due(self) -> bool:
        """Return whether it is time to renew. It is once after a release has deleted the file."""
        if self._lock is not None and os.fstat(self._lock).st_nlink == 0:
            self._lock = None
            return True
        return boottime() >= self.due

    def renew(self, flags: dict[str, str | None]) -> bool:
        """Renew the lease once, and return whether it needs further renewals. `flags` are koncli's options."""
        from koncli.app import App
        from konductor_core.errors import KonductorError, LeaseLost
        from konductor_core.flows.acquisition import leases, permits
        from konductor_core.storage.keys import ObjectKeys
        from konductor_core.values.identity import Kind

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
            except KonductorError:  # Redis is away, or has lost the object, which the controller may restore
                self.due = boottime() + min(self._ttl_s / 10, LONGEST_RETRY_PAUSE_S)
                return boottime() < self._deadline
        self._note_end(renewed.deadline, renewed.ttl_ms)
        return renewed.ttl_ms > 0

    def end(self) -> None:
        """Delete the lease's file."""
        if self._lock is not None:
            with suppress(FileNotFoundError):
                os.unlink(self._path)  # noqa: PTH108 - pathlib is slow to import


def renew_while_running(script: str, flags: dict[str, str | None], rows: list[dict[str, Any]]) -> None:
    """Renew leases while the process with the name `script` runs. Each row has the arguments of a `_Renewal`."""
    renewals = [_Renewal(**row) for row in rows]
    try:
        while renewals and not has_ended(script):
            for renewal in list(renewals):
                if renewal.is_due() and not renewal.renew(flags):
                    renewals.remove(renewal)
                    renewal.end()
            next_due = min((renewal.due for renewal in renewals), default=0.0)
            time.sleep(max(0.0, min(POLL_S, next_due - boottime())))  # noqa: TID251 - macOS has no pidfd
    finally:
        for renewal in renewals:
            renewal.end()
