"""A pod that keeps an awaited Job, workload or Service from being complete or ready."""

from typing import Literal, NamedTuple

PodProblem = Literal["stuck", "crashing", "failed", "lingering", "unready", "gated", "missing"]
"""The most telling problem first. A pod that is `stuck` cannot start, and one that is `unready` may only need time.

A `lingering` pod has a container that has succeeded, and another that keeps the pod from completing.
"""


class AwaitedPod(NamedTuple):
    """A pod that is not ready, and why."""

    name: str
    """Empty if the problem is that the pod is `missing`."""
    problem: PodProblem
    text: str
    """The problem as a sentence."""
    container: str = ""
    """The container whose log says more, if there is one."""
    has_restarted: bool = False
    """True if the container runs again, so that its failure is in its previous log."""
    helpers: tuple[str, ...] = ()
    """The containers that still run in a `lingering` pod."""
