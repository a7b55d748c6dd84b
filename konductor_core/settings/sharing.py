"""Decides how a client treats the other clients that hold a lease under the same holder name.

A container restarts, and acquires again under its pod's name. Its dead predecessor must not keep the lease alive as a
second member, but a living process under that name must keep its share. So Redis has the process and the container of
each client. A client that has provably ended gives way to one that resumes its lease. Any other client keeps its share,
unless the setting `holder_takeover` is on. That includes a dead one that got its lease with `adopt()`, because the name
of its share shows no process.
"""

import os
from typing import NamedTuple

from konductor_core.settings import callers
from konductor_core.settings.scripts import Script
from konductor_core.values import process
from konductor_core.values.members import split_member

__all__ = ["SharingPolicy", "acquire_name", "work_in"]

_worker: dict[str, str] = {}
"""Has one entry, "name": the process and the container whose end proves that this process's work has ended."""
os.register_at_fork(after_in_child=_worker.clear)


def work_in(pid: int) -> None:
    """Let later acquires count as alive for as long as the process `pid` runs. By default that is this process."""
    _worker["name"] = f"{callers.name_of(pid)}.{process.container_start()}"


def acquire_name(client: str, request: str) -> str:
    """Return the name of one acquire among the members of a lease: `<client>.<process>.<container>/<request>`."""
    if not _worker:
        work_in(os.getpid())
    return f"{client}.{_worker['name']}/{request[:10]}"


class SharingPolicy(NamedTuple):
    """Decides which other clients of a lease give way to this client."""

    holder_takeover: bool | None
    """True if all of them give way. False if the program means to share leases, and None if it has not said."""
    pod_uid: str

    def gives_way(self, client: str) -> bool:
        """Return whether another client, by its name in Redis, loses its share of a lease to this one."""
        if self.holder_takeover:
            return True
        fields = split_member(client)
        is_of_this_pod = bool(self.pod_uid) and fields.get("uid") == self.pod_uid
        if script := Script.parse(fields.get("client", "")):
            return (is_of_this_pod or not script.container) and (script.has_ended() or _was_of_own_command(script))
        parts = fields.get("client", "").split(".")
        if len(parts) != 3:
            return False  # a pod, a command of koncli, or a member whose stored name shows no process
        _, its_process, its_container = parts
        return callers.has_ended(its_process) or (is_of_this_pod and _has_restarted(its_container))

    def warn_kept(self, ref: str, holder: str) -> None:
        """Log that a lease stays after its release, unless the program has said that it shares leases."""
        import logging

        if self.holder_takeover is None:
            logging.getLogger("konductor_core").warning(
                "%s stays held: another client or pod has acquired it as %s, and may still use it. To share the lease, "
                "set KONDUCTOR_HOLDER_TAKEOVER=false (holder_takeover=False); true ends that share even while it works",
                ref,
                holder,
            )


def _was_of_own_command(script: Script) -> bool:
    """Return whether an ended process has run within the command of this `koncli exec`, whose end ends the work."""
    guardian, _, _ = _worker.get("name", "").partition(".")
    if not guardian or guardian == callers.this():
        return False
    return callers.has_ended(script.process) and callers.start_of(script.process) >= callers.start_of(guardian)


def _has_restarted(start: str) -> bool:
    """Return whether this process runs in a later start of the container `start`. The kubelet runs one at a time."""
    own = process.container_start()
    container, _, _ = start.partition(":")
    own_container, _, _ = own.partition(":")
    return start != own and container == own_container
