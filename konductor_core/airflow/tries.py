"""Names the holders of an Airflow task, and releases the leases that a killed try of the task has left.

A try that is killed, as by the OOM killer, cannot release its leases (its granted locks and permits). The next try
would then wait for them until their TTL ends.
"""

from __future__ import annotations

from hashlib import sha256
from typing import TYPE_CHECKING, Final

from konductor_core import flows
from konductor_core.flows.protocol.steps import Command
from konductor_core.models import Holder, PermitStatus
from konductor_core.settings.sharing import SharingPolicy
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.guests import split_guest
from konductor_core.values.members import member_name
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from konductor_core.flows.protocol.steps import Flow

__all__ = ["release_killed", "task_name"]

_MAX_NAME_BYTES: Final = 200
"""Leaves room for a digest and a lease's suffix in the 253 bytes of a holder's name."""

_ONLY_ENDED_PROCESSES: Final = SharingPolicy(holder_takeover=False, pod_uid="")
"""The policy by which a try loses its lease only if its process has ended.

A retry alone does not prove that: Airflow also retries a task that merely sends no heartbeats, and may still work.
"""


def task_name(task: str, run_id: str) -> str:
    """Return the name with which the holders of all tries of a task begin."""
    name = f"{task}/{run_id}"
    encoded = name.encode()
    if len(encoded) <= _MAX_NAME_BYTES:
        return name
    prefix = encoded[:_MAX_NAME_BYTES].decode(errors="ignore")  # the cut may split a character
    digest = sha256(encoded).hexdigest()[:10]
    return f"{prefix}-{digest}"


def release_killed(namespace: str, task: str) -> Flow[list[str]]:
    """Release the leases that ended processes of this machine held in the task's `with` blocks.

    Return the names of the released objects, such as `mutex/db`. A lease that was acquired outside a block has no
    recorded process, and stays: a later task may be working under it.
    """
    snapshot = yield from flows.namespace_snapshots.read_with_hosts(namespace)
    released = []
    for namespace_snapshot in (snapshot, *snapshot.hosts):
        for status in namespace_snapshot.statuses:
            if not isinstance(status, PermitStatus):
                continue
            keys = ObjectKeys(status.namespace, status.kind, status.name, status.key)
            for lease in status.holders:
                _, holder = split_guest(lease.holder)
                if not holder.startswith(f"{task}/"):
                    continue
                has_ended = yield from _release_if_ended(keys, lease)
                if has_ended:
                    released.append(keys.id)
    return released


def _release_if_ended(keys: ObjectKeys, lease: Holder) -> Flow[bool]:
    """Release a lease if its only user is a process of this machine that has ended. Return whether that is so."""
    client, adopted = yield Command(("HMGET", keys.lease(lease.holder), "client", "adopted"))
    if not client or adopted or lease.members:
        return False  # another process may use the lease
    member = member_name(Owner(lease.pod, lease.uid, lease.node), client)
    if not _ONLY_ENDED_PROCESSES.gives_way(member):
        return False
    # Only this member leaves, so the lease stays for a client that has joined since the snapshot.
    yield flows.permits.release_call(keys, lease.holder, lease.token, detail="by a retry", member=member)
    return True
