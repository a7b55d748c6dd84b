"""Writes and reads the controller's notes on what keeps pods from starting, or from being created.

Only the controller sees that a pod cannot start, or that a ResourceQuota refuses a Job's pods. It stores such obstacles
as JSON in Redis, where `koncli explain` finds them.

A *guest* is a namespace that uses the locks of another namespace.
"""

import json
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

from konductor_core.errors import Unreadable
from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.flows.protocol.unreadable import MISREAD
from konductor_core.storage import keys as layout
from konductor_core.values.durations import WAITER_TTL
from konductor_core.values.guests import split_guest
from konductor_core.values.origins import Origin
from konductor_core.values.texts import shortened

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = [
    "UNREADY",
    "Denial",
    "Obstacle",
    "parse",
    "printable",
    "publish",
    "read_denied",
    "read_refused",
    "valid_time_ms",
]

MOST: Final = 100
"""The most entries of a list in a note."""
MAX_DENIED_PODS: Final = 1_000
"""The most pods in the note of denials. It is more than `MOST`, because one Job may have many gated pods."""
MAX_TEXT_LENGTH: Final = 300
"""The most characters of a text in a note."""
UNREADY: Final = "its node is not ready: "
"""The beginning of the text of a pod whose node is not ready. The node's name follows: no stored field has it."""


class Denial(NamedTuple):
    """The facts about a pod that keeps its scheduling gate because a request for it is refused.

    Such a pod stands in no queue, so no object lists it as a waiter.
    """

    namespace: str
    """The pod's own namespace."""
    workload: str
    """The name of the pod's CronJob or other workload, or the pod's own."""
    since_ms: int
    """When the pod was created."""
    objects: tuple[str, ...] = ()
    """The objects of the request that are in the note's namespace, such as `semaphore/gpus`."""
    remedy: str = ""
    """What would end the refusal, as text for users."""


class Obstacle(NamedTuple):
    """A pod that cannot start, is refused or whose node is not ready, or a workload whose pods are refused."""

    who: str
    """The name of the pod, or `KIND/NAME` of the workload."""
    text: str
    """What is wrong, as text for users."""
    pending_arrivals: tuple[str, ...] = ()
    """The objects that lack the arrivals or endpoints of the workload."""
    others: tuple[str, ...] = ()
    """The pods that free some of the ResourceQuota when they end."""
    webhook: Literal["", "refuses", "is-down"] = ""
    """What Konductor's webhook does, if the webhook rather than a quota keeps the pods from being created."""
    denial: Denial | None = None
    """Set for a gated pod whose request is refused."""

    @property
    def is_workload(self) -> bool:
        """True for a workload whose pods are refused."""
        if "/" not in self.who:
            return False
        guest_namespace, _ = split_guest(self.who)  # the name of another namespace's pod has a slash too
        return not guest_namespace

    @property
    def is_quota(self) -> bool:
        """True for a workload whose pods a quota refuses."""
        return self.is_workload and not self.webhook

    @property
    def names(self) -> set[str]:
        """The names by which users may ask for a workload."""
        if not self.is_workload:
            return {self.who}
        kind, _, name = self.who.partition("/")
        return {self.who, name, Origin(kind.capitalize(), name).group}

    @property
    def node(self) -> str:
        """The node that is not ready, if that is the obstacle."""
        return self.text.removeprefix(UNREADY) if self.text.startswith(UNREADY) else ""


def publish(namespace: str, obstacles: Sequence[Obstacle]) -> Flow[None]:
    """Replace the obstacles of a namespace. They vanish after a minute, unless they are published again."""
    obstacles = [obstacle._replace(text=shortened(obstacle.text, MAX_TEXT_LENGTH)) for obstacle in obstacles]
    denial_rows = [
        {"who": obstacle.who, "text": obstacle.text, **obstacle.denial._asdict()}
        for obstacle in obstacles
        if obstacle.denial
    ]
    obstacles = [obstacle for obstacle in obstacles if not obstacle.denial][:MOST]
    # Denials and the webhook's refusals have their own keys. A row of `obstacles` has exactly four columns, and its
    # readers blame a quota for each workload there.
    obstacle_rows = [
        (obstacle.who, obstacle.text, obstacle.pending_arrivals, obstacle.others)
        for obstacle in obstacles
        if not obstacle.webhook
    ]
    refusal_rows = [_stored_refusal(obstacle) for obstacle in obstacles if obstacle.webhook]
    notes = (
        (layout.obstacles(namespace), obstacle_rows),
        (layout.refused(namespace), refusal_rows),
        (layout.denied(namespace), denial_rows[:MAX_DENIED_PODS]),
    )
    for key, note in notes:
        yield Command(("SET", key, json.dumps(note), "PX", WAITER_TTL) if note else ("UNLINK", key))


def _stored_refusal(refusal: Obstacle) -> dict[str, object]:
    """Return an obstacle as the note of the webhook's refusals stores it."""
    return {
        "who": refusal.who,
        "text": refusal.text,
        "owes": refusal.pending_arrivals,
        "others": refusal.others,
        "webhook": refusal.webhook,
    }


def read_refused(namespace: str) -> Flow[tuple[Obstacle, ...]]:
    """Read the workloads that have no pods because of the webhook.

    Any pod may write to the note's key, so a malformed note counts as none.
    """
    try:
        stored = yield Command(("GET", layout.refused(namespace)))
    except Unreadable:
        return ()
    try:
        return tuple(
            Obstacle(
                printable(row["who"]),
                printable(row["text"]),
                tuple(map(printable, row["owes"])),
                webhook="is-down" if row["webhook"] == "is-down" else "refuses",
            )
            for row in json.loads(stored or "[]")[:MOST]
        )
    except MISREAD:
        return ()


def read_denied(namespace: str) -> Flow[tuple[Obstacle, ...]]:
    """Read the gated pods whose request is refused.

    Any pod may write to the note's key, so a malformed note counts as none.
    """
    try:
        stored = yield Command(("GET", layout.denied(namespace)))
    except Unreadable:
        return ()
    try:
        return tuple(_denied_pod(row) for row in json.loads(stored or "[]")[:MAX_DENIED_PODS])
    except MISREAD:
        return ()


def _denied_pod(row: dict[str, Any]) -> Obstacle:
    denial = Denial(
        namespace=printable(row["namespace"]),
        workload=printable(row["workload"]),
        since_ms=valid_time_ms(row["since_ms"]),
        objects=tuple(map(printable, row["objects"])),
        remedy=printable(row["remedy"]),
    )
    return Obstacle(printable(row["who"]), printable(row["text"]), denial=denial)


def parse(stored: str) -> tuple[Obstacle, ...]:
    """Return the obstacles in the stored note. Return none if the note is empty or malformed."""
    try:
        return tuple(
            Obstacle(
                printable(who), printable(text), tuple(map(printable, pending_arrivals)), tuple(map(printable, others))
            )
            for who, text, pending_arrivals, others in json.loads(stored)[:MOST]
        )
    except KeyError, RecursionError, TypeError, ValueError:
        return ()


def printable(text: object) -> str:
    """Return a value as one short line without control characters. Any pod may have written the value."""
    line = str(text)[:MAX_TEXT_LENGTH]
    return line if line.isprintable() else "".join(char if char.isprintable() else " " for char in line)


def valid_time_ms(ms: int) -> int:
    """Return a time, or 0 for a number that no date can show."""
    return int(ms) if 0 < ms < 2**42 else 0
