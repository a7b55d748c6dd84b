"""What keeps pods from starting. Only the controller sees that; it leaves a note in Redis for `koncli explain`."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.storage import keys as layout
from konductor_core.values.durations import WAITER_TTL
from konductor_core.values.legacy import UNREADY, unready_node

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["UNREADY", "Obstacle", "parse", "printable", "publish"]

MOST: Final = 100
LONGEST_TEXT: Final = 300


class Obstacle(NamedTuple):
    """A pod that cannot start or whose node is not ready or, as `job/NAME`, a Job whose pods a ResourceQuota refuses.

    Such a Job `owes` arrivals to these objects. `others` are the pods that free some of the quota when they end.
    """

    who: str
    text: str
    owes: tuple[str, ...] = ()
    others: tuple[str, ...] = ()

    @property
    def is_quota(self) -> bool:
        """True for a Job whose pods are refused."""
        return self.who.startswith("job/")

    @property
    def node(self) -> str:
        """The node that is not ready, if that is the obstacle."""
        return unready_node(self.text)


def publish(namespace: str, found: Sequence[Obstacle]) -> Flow[None]:
    """Replace the obstacles of a namespace. They vanish after a minute, unless they are published again."""
    key = layout.obstacles(namespace)
    rows = [each._replace(text=each.text[:LONGEST_TEXT]) for each in found[:MOST]]
    yield Command(("SET", key, json.dumps(rows), "PX", WAITER_TTL) if rows else ("UNLINK", key))


def parse(stored: str) -> tuple[Obstacle, ...]:
    """Return the obstacles in a stored text; none if the controller has not written it."""
    try:
        return tuple(
            Obstacle(printable(who), printable(text), tuple(map(printable, owes)), tuple(map(printable, others)))
            for who, text, owes, others in json.loads(stored)[:MOST]
        )
    except (KeyError, RecursionError, TypeError, ValueError):
        return ()


def printable(text: object) -> str:
    """Return text that any pod may have written as one short line."""
    line = str(text)[:LONGEST_TEXT]
    return line if line.isprintable() else "".join(char if char.isprintable() else " " for char in line)
