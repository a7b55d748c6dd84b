"""Writes and reads the controller's note on pods whose `wait-for` is not met.

Such a pod waits behind its scheduling gate, and no object in Redis lists it as a waiter. So the controller stores these
pods as JSON in one key per namespace, where `koncli explain` finds them.
"""

import json
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final, NamedTuple, get_args

from konductor_core.conditions.missing_jobs import NAMED
from konductor_core.conditions.wait_for import Outlook, Unmet
from konductor_core.errors import Unreadable
from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.flows.protocol.unreadable import MISREAD
from konductor_core.flows.reading.obstacles import MAX_TEXT_LENGTH, printable
from konductor_core.models.gate import CONDITIONS_MAX, Check
from konductor_core.storage import keys as layout
from konductor_core.values.durations import WAITER_TTL

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["GatedPod", "publish", "read"]

MAX_NOTED_PODS: Final = 1_000
"""The pods of one namespace that are noted, the oldest first."""

_CHECK_TEXT_FIELDS: Final = ("type", "name", "namespace", "state", "key", "message", "remedy")


class GatedPod(NamedTuple):
    """A pod that waits behind its scheduling gate."""

    name: str
    since_ms: int
    """When the wait began, in milliseconds since 1970."""
    unmet: tuple[Unmet, ...]
    """The conditions of its `wait-for` that are not met."""


def publish(namespace: str, pods: Iterable[GatedPod]) -> Flow[None]:
    """Replace the note of a namespace. It vanishes after a minute, unless it is published again."""
    # The pods of one workload usually wait for the same conditions, which are stored once for all of them.
    pods_by_unmet: dict[tuple[Unmet, ...], dict[str, int]] = {}
    for pod in sorted(pods, key=lambda pod: pod.since_ms)[:MAX_NOTED_PODS]:
        pods_by_unmet.setdefault(pod.unmet, {})[pod.name] = pod.since_ms
    note = [
        {"pods": since_by_pod, "unmet": [_encode(condition) for condition in unmet]}
        for unmet, since_by_pod in pods_by_unmet.items()
    ]
    key = layout.gated(namespace)
    yield Command(("SET", key, json.dumps(note), "PX", WAITER_TTL) if note else ("UNLINK", key))


def read(namespace: str) -> Flow[tuple[GatedPod, ...]]:
    """Read the note of a namespace. Any pod may write to its key, so a malformed note counts as none."""
    try:
        stored = yield Command(("GET", layout.gated(namespace)))
    except Unreadable:
        return ()
    pods = []
    try:
        for group in json.loads(stored or "[]")[:MAX_NOTED_PODS]:
            unmet = tuple(map(_decode, group["unmet"][:CONDITIONS_MAX]))
            pods += [GatedPod(printable(name), int(since_ms), unmet) for name, since_ms in group["pods"].items()]
    except MISREAD:
        return ()
    return tuple(pods[:MAX_NOTED_PODS])


def _encode(unmet: Unmet) -> dict[str, object]:
    check = unmet.check
    if len(check.message) > MAX_TEXT_LENGTH:  # a reader cuts it, and could then not tell the state from the remedy
        check = replace(check, message=check.message.removesuffix(f": {check.remedy}"))
    return {
        **{name: getattr(check, name) or "" for name in _CHECK_TEXT_FIELDS},
        "outlook": unmet.outlook,
        "word": unmet.summary,
        "value": check.value or 0,
        "superseded": check.is_superseded,
        "jobs": unmet.jobs,
        "pods": unmet.has_pods,
        "run": unmet.run,
    }


def _decode(row: dict[str, Any]) -> Unmet:
    if row["outlook"] not in get_args(Outlook):
        raise ValueError(row["outlook"])
    texts = {name: printable(row[name]) for name in _CHECK_TEXT_FIELDS}
    check = Check(**texts, value=int(row["value"]) or None, met=False, is_superseded=bool(row["superseded"]))
    jobs = tuple(map(printable, row.get("jobs", ())[:NAMED]))
    has_pods = None if row.get("pods") is None else bool(row["pods"])
    return Unmet(check, row["outlook"], printable(row["word"]), jobs, has_pods, printable(row.get("run", "")))
