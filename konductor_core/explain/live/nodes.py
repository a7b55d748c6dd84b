"""The nodes of the dependency graph in which `blockers` searches for the root causes of waits.

Besides those that are defined here, a node is a `Wait`, a `Held` lock, an `Obstacle` to a pod's start, a `CrashingPod`,
or a `FailedJob` that no object reports. A *guest* namespace uses the locks of a *host*.
"""

from typing import TYPE_CHECKING, Literal, NamedTuple

if TYPE_CHECKING:
    from konductor_core.explain.live.crashing_pods import CrashingPod
    from konductor_core.explain.live.failed_jobs import FailedJob
    from konductor_core.explain.live.waits import Held, Wait
    from konductor_core.flows.reading.obstacles import Obstacle
    from konductor_core.models import Failure
    from konductor_core.values.identity import ObjectRef

__all__ = ["Closed", "FailedWork", "Node", "Root", "RootType"]

RootType = Literal[
    "controller",
    "deadlock",
    "failed",
    "node",
    "quota",
    "webhook",
    "refused",
    "start",
    "crashing",
    "absent",
    "paused",
    "stopped",
    "skipped",
    "superseded",
    "room",
    "suspended",
    "finished",
    "vanished",
    "script",
    "retry",
    "unknown",
    "held",
    "rate",
    "running",
]
"""The types of causes, the worst first. Those after `superseded` may end by themselves."""


class Closed(NamedTuple):
    """An object that does not let its waiters proceed: a lock that is taken, or a barrier that is not open."""

    ref: ObjectRef
    at_cap: str | None = None
    """The namespace whose `maxPerNamespace` blocks the wait: a guest, or "" for the host. None if no cap blocks it."""


class FailedWork(NamedTuple):
    """A pod or Job that has failed, perhaps while it waited."""

    ref: ObjectRef
    """The object that reports the failure, or in whose wait the pod has failed."""
    name: str
    failure: Failure | None = None
    """The report of a barrier or wait group. None if only the failed wait is known."""


class Root(NamedTuple):
    """A root cause: a node that depends on nothing else."""

    type: RootType
    namespace: str
    name: str
    """What tells the roots of one type apart, such as the name of a Job, a pod or an object."""


type Node = Wait | Closed | FailedWork | FailedJob | Held | Obstacle | CrashingPod | Root
