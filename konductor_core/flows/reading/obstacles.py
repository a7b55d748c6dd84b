"""What keeps pods from starting. Only the controller sees that; it leaves a note in Redis for `koncli explain`."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from konductor_core.errors import Unreadable
from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.flows.protocol.unreadable import MISREAD
from konductor_core.storage import keys as layout
from konductor_core.values.durations import WAITER_TTL
from konductor_core.values.guests import split_guest
from konductor_core.values.legacy import UNREADY, unready_node
from konductor_core.values.origins import Origin
from konductor_core.values.texts import shortened

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["UNREADY", "Obstacle", "parse", "printable", "publish", "read_refused"]

MOST: Final = 100
LONGEST_TEXT: Final = 300


class Obstacle(NamedTuple):
    """A pod that cannot start or whose node is not ready or, as `KIND/NAME`, a workload whose pods are refused.

    `pending_arrivals` are the objects that lack the arrivals or endpoints of such a workload. `others` are the pods
    that free some of a ResourceQuota when they end. If no quota refuses the pods, `webhook` says what Konductor's
    webhook does.
    """

    who: str
    text: str
    pending_arrivals: tuple[str, ...] = ()
    others: tuple[str, ...] = ()
    webhook: Literal["", "refuses", "is-down"] = ""

    @property
    def is_workload(self) -> bool:
        """True for a workload whose pods are refused."""
        return "/" in self.who and not split_guest(self.who)[0]

    @property
    def is_quota(self) -> bool:
        """True for a workload whose pods a quota refuses."""
        return self.is_workload and not self.webhook

    @property
    def names(self) -> set[str]:
        """The names by which users may ask for a workload."""
        kind, _, name = self.who.partition("/")
        return {self.who, name, Origin(kind.capitalize(), name).group} if self.is_workload else {self.who}

    @property
    def node(self) -> str:
        """The node that is not ready, if that is the obstacle."""
        return unready_node(self.text)


def publish(namespace: str, found: Sequence[Obstacle]) -> Flow[None]:
    """Replace the obstacles of a namespace. They vanish after a minute, unless they are published again."""
    found = [each._replace(text=shortened(each.text, LONGEST_TEXT)) for each in found[:MOST]]
    # Earlier releases blame a quota for each Job among the obstacles, so the webhook's refusals have their own key.
    rows = [(each.who, each.text, each.pending_arrivals, each.others) for each in found if not each.webhook]
    refused = [_stored_refusal(each) for each in found if each.webhook]
    for key, note in ((layout.obstacles(namespace), rows), (layout.refused(namespace), refused)):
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
    """Read the workloads without pods because of the webhook. Any pod may write there, so malformed ones are none."""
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


def parse(stored: str) -> tuple[Obstacle, ...]:
    """Return the obstacles in a stored text; none if the controller has not written it."""
    try:
        return tuple(
            Obstacle(
                printable(who), printable(text), tuple(map(printable, pending_arrivals)), tuple(map(printable, others))
            )
            for who, text, pending_arrivals, others in json.loads(stored)[:MOST]
        )
    except (KeyError, RecursionError, TypeError, ValueError):
        return ()


def printable(text: object) -> str:
    """Return text that any pod may have written as one short line."""
    line = str(text)[:LONGEST_TEXT]
    return line if line.isprintable() else "".join(char if char.isprintable() else " " for char in line)
