"""Decides how a client treats the other clients that hold a lease under the same holder name.

A container restarts, and acquires again under its pod's name. Its dead predecessor must not keep the lease alive as a
second member, but a living process under that name must keep its share. So Redis has the process and the container of
each client. A client that has provably ended gives way to one that resumes its lease. Any other client keeps its share,
unless the setting `holder_takeover` is on.
"""

import os
from typing import NamedTuple

from konductor_core.settings import callers
from konductor_core.values import process
from konductor_core.values.members import SCRIPT, split_member

__all__ = ["ScriptPolicy", "SharingPolicy", "acquire_name", "work_in"]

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
        parts = fields.get("client", "").split(".")
        if len(parts) != 3:
            return False  # a pod, a command of koncli, or a member whose stored name shows no process
        _, its_process, its_container = parts
        is_of_this_pod = bool(self.pod_uid) and fields["uid"] == self.pod_uid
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


class ScriptPolicy(NamedTuple):
    """Decides which other scripts of a default holder, such as a pod, give way to a script that acquires with koncli.

    Two scripts never share a lease under a default holder, or both would work under one lock. So a script is refused
    unless all the others give way.
    """

    process: str
    container: str
    """The script's container and the ID of its start, or empty outside pods."""

    def client(self, request: str, *, may_repeat: bool) -> str:
        """Return the script's name among the members of a lease: `script-<request>.<process>.<container>`.

        The script's own earlier acquire has another name, and so refuses this one. With `may_repeat`, both have the
        same name.
        """
        suffix = "" if may_repeat else f"-{request[:10]}"
        return f"{SCRIPT}{suffix}.{self.process}.{self.container}"

    def gives_way(self, client: str) -> bool:
        """Return whether another client is a script that may have ended: a restarted container must get its lock."""
        name = split_member(client).get("client", "")
        return name.startswith(SCRIPT) and not self.describe_rival(client)

    def describe_rival(self, client: str) -> str:
        """Return who another script is, such as `this script`, if it keeps its lease. Return "" if it gives way."""
        _, _, whereabouts = split_member(client).get("client", "").partition(".")
        its_process, _, its_start = whereabouts.partition(".")
        its_container, own_container = its_start.partition(":")[0], self.container.partition(":")[0]
        if its_container and own_container and its_container != own_container:
            return f"a script in the container {its_container}"
        if its_process == self.process:
            return "this script"
        return f"process {callers.pid_of(its_process)}, which still runs" if callers.is_running(its_process) else ""

    def warn_kept(self, ref: str, holder: str) -> None:
        """Do nothing: a script's share may well end before the lease of its pod."""


def _has_restarted(start: str) -> bool:
    """Return whether this process runs in a later start of the container `start`. The kubelet runs one at a time."""
    own = process.container_start()
    container, _, _ = start.partition(":")
    own_container, _, _ = own.partition(":")
    return start != own and container == own_container
