"""Jobs whose last pod has failed in its `wait-for`. Such a pod waits no more, so only its origin tells the cause."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.conditions.selections import is_of_run
from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.values.results import SUCCEEDED

if TYPE_CHECKING:
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.values.origins import Origin, PastWait

__all__ = ["ExpiredWaits", "LastPod"]


class LastPod(NamedTuple):
    """The newest known pod of a Job."""

    name: str
    origin: Origin

    @property
    def expired_waits(self) -> list[PastWait]:
        """The waits in which the pod has failed. A pod that was deleted while it waited has none."""
        if self.origin.gone_ms or not self.origin.result.is_bad:
            return []
        return [wait for wait in self.origin.waited if not wait.is_met]


class ExpiredWaits:
    """`victims` has those pods by their names, except where a barrier or a wait group reports the failure."""

    def __init__(self, graph: WaitGraph) -> None:
        pods = sorted(
            (LastPod(pod, graph.origins.of(pod)) for pod in graph.jobs), key=lambda pod: pod.origin.created_ms
        )
        self._last = {pod.origin.name: pod for pod in pods}
        self._last_success_ms = {
            pod.origin.group: pod.origin.created_ms for pod in pods if pod.origin.result.state == SUCCEEDED
        }
        self.victims: dict[str, LastPod] = {}
        for job, pod in self._last.items():
            if pod.expired_waits and pod.name not in graph.failed_waits and not graph.failures_of(job):
                self.victims[pod.name] = pod

    def is_past(self, pod: LastPod) -> bool:
        """Tell if a later Job of the pod's CronJob has succeeded."""
        return self._last_success_ms.get(pod.origin.group, 0) > pod.origin.created_ms

    def causes(self, victim: LastPod) -> list[LastPod]:
        """Return the failed Jobs at the head of a victim's chain, or else the victim, unless it need not have run."""
        chain, failed = [victim], []
        for pod in chain:
            if pod.origin.result.reason == SUPERSEDED or any(wait.may_stay_unmet for wait in pod.expired_waits):
                return []
            if not pod.expired_waits:
                failed.append(pod)
            for wait in pod.expired_waits:
                awaited = self._failed_job(wait, pod.origin.run)
                if awaited and awaited not in chain:
                    chain.append(awaited)
        return failed or [victim]

    def _failed_job(self, wait: PastWait, run: str) -> LastPod | None:
        pod = self._last.get(wait.subject.removeprefix("job/"))
        if pod and pod.origin.result.is_bad and is_of_run(pod.origin.run, run, is_selected=bool(wait.job)):
            return pod
        return None
