"""Writes and reads the controller's note on Jobs and pods that do no work, but that others may wait for.

In Redis, a suspended Job looks like any participant that has yet to arrive, and a pod whose main containers have ended
looks like any holder. The controller sees the difference, and stores it as JSON for `koncli explain`.
"""

import json
from typing import NamedTuple

from konductor_core.errors import Unreadable
from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.flows.protocol.unreadable import MISREAD
from konductor_core.flows.reading.obstacles import MOST, printable
from konductor_core.storage import keys as layout
from konductor_core.values.durations import WAITER_TTL

__all__ = ["FinishedPod", "IdleWork", "SuspendedJob", "publish", "read"]


class SuspendedJob(NamedTuple):
    """A suspended Job."""

    name: str
    pending_arrivals: tuple[str, ...] = ()
    """The objects at which the Job has yet to arrive, named with or without the Job's run."""


class FinishedPod(NamedTuple):
    """A pod whose main containers have ended, while other containers keep it running."""

    name: str
    helpers: tuple[str, ...]
    """The names of the containers that still run."""


class IdleWork(NamedTuple):
    """The note of one namespace."""

    jobs: tuple[SuspendedJob, ...] = ()
    pods: tuple[FinishedPod, ...] = ()


def publish(namespace: str, idle: IdleWork) -> Flow[None]:
    """Replace the note of a namespace. It vanishes after a minute, unless it is published again."""
    key = layout.idle(namespace)
    jobs = [{"name": job.name, "owes": job.pending_arrivals} for job in idle.jobs[:MOST]]
    note = {"jobs": jobs, "pods": [pod._asdict() for pod in idle.pods[:MOST]]}
    has_entries = bool(idle.jobs or idle.pods)
    yield Command(("SET", key, json.dumps(note), "PX", WAITER_TTL) if has_entries else ("UNLINK", key))


def read(namespace: str) -> Flow[IdleWork]:
    """Read the note of a namespace. Any pod may write to its key, so a malformed note counts as none."""
    try:
        stored = yield Command(("GET", layout.idle(namespace)))
    except Unreadable:
        return IdleWork()
    try:
        note = json.loads(stored or "{}")
        jobs = [SuspendedJob(printable(row["name"]), _names(row["owes"])) for row in note["jobs"][:MOST]]
        pods = [FinishedPod(printable(row["name"]), _names(row["helpers"])) for row in note["pods"][:MOST]]
    except MISREAD:
        return IdleWork()
    return IdleWork(tuple(jobs), tuple(pods))


def _names(stored: list[object]) -> tuple[str, ...]:
    return tuple(map(printable, stored[:MOST]))
