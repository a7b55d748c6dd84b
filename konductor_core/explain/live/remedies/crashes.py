"""The remedies for the pods of a workload that keep crashing, and that keep their locks between the restarts.

A *hold* is a lock that belongs to a whole Job or pipeline run, and outlasts its pods.
"""

from operator import attrgetter
from typing import TYPE_CHECKING

from konductor_core.explain.live.remedies.locks import ending_holder, giving_up
from konductor_core.explain.live.remedies.pods import correcting_template, look_at_pod
from konductor_core.explain.live.remedies.remedy import Remedy
from konductor_core.values.awaited_pods import AwaitedPod

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from konductor_core.explain.live.crashing_pods import CrashingPod
    from konductor_core.explain.live.graph import WaitGraph

__all__ = ["advice_on_crashes", "of_crashing_pods"]


def of_crashing_pods(graph: WaitGraph, pods: Sequence[CrashingPod]) -> Iterator[Remedy]:
    """Yield the steps that show the first pod's crash, end the crashes, and free a lock that others wait for."""
    first = min(pods, key=attrgetter("name"))
    crash = first.crash
    yield look_at_pod(
        first.namespace, AwaitedPod(first.name, "crashing", crash.text, crash.container, crash.runs_again)
    )
    correction = correcting_template(graph, first.origin)
    yield Remedy(f"remove the cause of the crash, and the pod tries again by itself; or {correction}")
    held = next((pod.held for pod in pods if pod.held), None)
    if held is None:
        return
    if held.end and not held.end.uid:  # a barrier ends the hold, so the end of its pods would free nothing
        yield giving_up(graph, held.end)
    else:
        yield ending_holder(graph, held, "to let the waiters go first, ")


def advice_on_crashes(pods: Sequence[CrashingPod]) -> str:
    """Return how a Job's crashes leave its locks to others, or "" if that is of no use for these pods."""
    if any(pod.origin.kind == "Job" and pod.held and not pod.held.end for pod in pods):
        return "a pod keeps its locks while its containers restart; with restartPolicy: Never, each retry queues anew"
    return ""
