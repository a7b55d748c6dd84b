"""Answers "why has this Job's last pod failed in its `wait-for`?" from the records of pods.

Such a pod waits no more, so the wait graph lacks it. But its *origin*, the controller's record of the pod, lists its
past waits, and these are followed from Job to Job. If `report` gave up waiting for `load`, which gave up waiting for
the failed `extract`, then `extract` is the cause of both.
"""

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
    """Finds the Jobs whose last pod has failed in its `wait-for`, and the causes of those failures."""

    def __init__(self, graph: WaitGraph) -> None:
        pods = sorted(
            (LastPod(pod, graph.origins.of(pod)) for pod in graph.jobs), key=lambda pod: pod.origin.created_ms
        )
        self._last = {pod.origin.name: pod for pod in pods}
        """The newest pod of each Job, by the Job's name."""
        self._last_success_ms = {
            pod.origin.group: pod.origin.created_ms for pod in pods if pod.origin.result.state == SUCCEEDED
        }
        self.victims: dict[str, LastPod] = {}
        """The last pods that have failed in a wait, by name, unless an object already reports the failure."""
        for job, pod in self._last.items():
            if pod.expired_waits and pod.name not in graph.failed_waits and not graph.failures_of(job):
                self.victims[pod.name] = pod

    def is_past(self, pod: LastPod) -> bool:
        """Return whether a later Job of the pod's CronJob has succeeded."""
        return self._last_success_ms.get(pod.origin.group, 0) > pod.origin.created_ms

    def causes(self, victim: LastPod) -> list[LastPod]:
        """Return the last pods of the Jobs whose own failure has made a victim's wait expire, or else the victim.

        The list is empty if nothing is wrong: a Job on the way was superseded by a mutex's `onConflict`, or had a
        condition that may stay unmet, such as `=Failed`.
        """
        chain = [victim]
        failed = []
        for pod in chain:  # it grows while it is read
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
        """Return the last pod of the awaited Job, if it has ended badly and counts for the waiter's pipeline `run`."""
        pod = self._last.get(wait.subject.removeprefix("job/"))
        if pod and pod.origin.result.is_bad and is_of_run(pod.origin.run, run, is_selected=bool(wait.job)):
            return pod
        return None
