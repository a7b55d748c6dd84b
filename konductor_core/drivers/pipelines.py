"""Divides a `Batch` into pipelines, and keeps track of which steps have been answered. Does no I/O.

A *pipeline* is a series of commands that are sent to one server before any reply is read, so that they take one round
trip. The driver treats a pipeline as one call, with one timeout and one budget of retries. A retry sends only the steps
that have no answer yet. Those may have run already, as may any call whose reply is lost.
"""

from itertools import batched
from typing import TYPE_CHECKING, Any, Final

from konductor_core.flows.protocol.steps import Lane
from konductor_core.storage.keys import namespace_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.flows.protocol.steps import Call, Command

__all__ = ["MAX_PIPELINE_STEPS", "Pipeline", "pipelines_of"]

MAX_PIPELINE_STEPS: Final = 64
"""The most steps of one pipeline. Redis serves no other client while it runs them, and buffers all their replies."""


class Pipeline:
    """Steps on the keys of one namespace. In a Redis Cluster, they have one slot, and so one server."""

    lane = Lane.ORDINARY

    def __init__(self, steps: dict[int, Call | Command]) -> None:
        self.unanswered = steps
        """The steps that are left to send, by their positions in the batch."""
        self.replies: dict[int, Any] = {}
        """The reply to each other step, by its position. For a step that Redis has refused, that is the error."""
        self.key = next(iter(steps.values())).key
        self.seconds = min(step.seconds for step in steps.values())
        self.only_reads = any(step.only_reads for step in steps.values())
        """True if a former master would answer at least one step, with data that may be old."""

    def settle(self, position: int, reply: object) -> None:
        """Record the reply to a step, which is then not sent again."""
        self.replies[position] = reply
        del self.unanswered[position]


def pipelines_of(steps: Sequence[Call | Command]) -> list[Pipeline]:
    """Return the pipelines for the steps of a batch. The steps of each namespace keep their order."""
    steps_by_namespace: dict[str, dict[int, Call | Command]] = {}
    for position, step in enumerate(steps):
        steps_by_namespace.setdefault(namespace_of(step.key) or step.key, {})[position] = step
    return [
        Pipeline(dict(part))
        for own_steps in steps_by_namespace.values()
        for part in batched(own_steps.items(), MAX_PIPELINE_STEPS, strict=False)
    ]
