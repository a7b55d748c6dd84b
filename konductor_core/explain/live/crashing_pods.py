"""Finds the pods that keep crashing, which would otherwise look like work in progress.

With `restartPolicy: OnFailure` or `Always`, the kubelet restarts a crashed container in the same pod. The pod keeps its
locks all the while, and a barrier keeps waiting for it.

A pod's *origin* is the controller's record of it, with its latest crash. A *guest* is a namespace that uses the locks
of another, where its pod `load` is called `@team-a/load`.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.values.durations import MINUTE
from konductor_core.values.guests import split_guest

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Held
    from konductor_core.values.origins import Crash, Origin

__all__ = ["CrashingPod", "crashed_holders", "crashing_by_alias", "crashing_pods"]

RECOVERY_MS: Final = 10 * MINUTE
"""How long a restarted container must run to count as recovered. After that time, the kubelet resets its back-off."""


class CrashingPod(NamedTuple):
    """A pod with a container that has crashed. The names are those that the pod's own namespace uses."""

    namespace: str
    name: str
    origin: Origin
    crash: Crash
    held: Held | None = None
    """The lock that the pod keeps from others, if the search has come from that lock."""

    def keeps_crashing(self, now_ms: int) -> bool:
        """Return whether the pod's own work has crashed more than once, and has not recovered since."""
        has_recovered = self.crash.runs_again and now_ms - self.crash.at_ms >= RECOVERY_MS
        return self.crash.times > 1 and not self.crash.is_of_helper and not has_recovered


def _crashed_pods(graph: WaitGraph, names: Iterable[str]) -> list[CrashingPod]:
    """Return those of the named pods that exist and have had a crash, even if they have recovered."""
    pods = []
    for name in sorted(set(names)):
        origin = graph.origins.pods.get(name)
        if origin and origin.crash and origin.is_live:
            guest, own_name = split_guest(name)
            _, workload = split_guest(origin.name)
            pods.append(CrashingPod(guest or graph.namespace, own_name, origin._replace(name=workload), origin.crash))
    return pods


def crashed_holders(graph: WaitGraph, held: Held) -> list[CrashingPod]:
    """Return the pods of a lock's holder that have had a crash, even if they have recovered."""
    uids = {user.uid for user in held.lease.users}  # a StatefulSet's next pod has the same name
    pods = _crashed_pods(graph, [held.actor, *held.pods])
    return [pod._replace(held=held) for pod in pods if pod.origin.uid in uids]


def crashing_pods(graph: WaitGraph, names: Iterable[str]) -> list[CrashingPod]:
    """Return those of the named pods that keep crashing."""
    return [pod for pod in _crashed_pods(graph, names) if pod.keeps_crashing(graph.now_ms)]


def crashing_by_alias(graph: WaitGraph) -> dict[str, list[CrashingPod]]:
    """Return a namespace's own pods that keep crashing, under each name by which others may wait for them."""
    pods_by_alias = defaultdict(list)
    for pod in crashing_pods(graph, graph.origins.pods):
        if pod.namespace == graph.namespace:
            for alias in graph.origins.aliases(pod.name):
                pods_by_alias[alias].append(pod)
    return pods_by_alias
