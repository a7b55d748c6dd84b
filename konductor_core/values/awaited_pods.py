"""A pod that keeps an awaited Job, workload or Service from being complete or ready."""

from typing import Literal, NamedTuple

PodProblem = Literal["stuck", "crashing", "failed", "unready", "gated", "missing"]
"""The most telling first. A pod that is `stuck` cannot start, and one that is `unready` may only need time."""


class AwaitedPod(NamedTuple):
    """`text` describes the `problem` in a sentence. The log of `container` says more. A `missing` pod has no name."""

    name: str
    problem: PodProblem
    text: str
    container: str = ""
    has_restarted: bool = False
    """True if the container runs again, so that its failure is in its previous log."""
