"""Renews and ends the holds of a local run, and deletes pods that must give up their locks, as the controller does.

A *hold* is a lock of `hold-until`. It belongs to a whole Job or pipeline instead of one pod, and lasts until that Job
ends or a barrier opens. A pod must give up its locks if `onConflict: Replace` or `maxHold` asks it to stop, or if it
cannot start within its `start-timeout`.
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from koncli.local.control.bodies import job_body, pod_body
from konductor_core.errors import InvalidInput, NotFound, Unavailable
from konductor_core.flows import holds
from konductor_core.flows.reading.snapshots import READERS
from konductor_core.rule_flows import superseded
from konductor_core.rules.arrivals import jobs
from konductor_core.rules.lifecycle import decisions, pods
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.local.pipeline import LocalCluster
    from koncli.local.pods.pod import Pod
    from konductor_core import AsyncKonductor
    from konductor_core.flows.holds import TendedHold, Verdict
    from konductor_core.models import PermitStatus

_INTERVAL_S: Final = 0.25


class HoldLoop:
    """Checks the holds of a run, and the pods that have locks, several times a second.

    `may_stop` is true if any object may ask a holder to stop. Otherwise objects are read only for pods that cannot
    start.
    """

    def __init__(self, k: AsyncKonductor, cluster: LocalCluster, say: Callable[[str], None], *, may_stop: bool) -> None:
        self._k = k
        self._cluster = cluster
        self._say = say
        self._may_stop = may_stop
        self._holds: dict[str, dict[str, TendedHold]] = {}
        """The holds in Redis, by namespace and holder name."""
        self._tending = asyncio.Lock()
        self._failed_starts: dict[Pod, decisions.FailedStart] = {}
        self._deleting: dict[Pod, asyncio.Task[None]] = {}
        """The pods that this loop has deleted, each with the task that stops it."""

    async def run(self) -> None:
        """Check holds and holders until cancelled."""
        while True:
            await asyncio.sleep(_INTERVAL_S)
            with suppress(Unavailable):  # the pods report that Redis is away
                await self.tend()
            with suppress(Unavailable):
                await self._judge_holders()

    async def tend(self, *, is_over: bool = False) -> None:
        """Renew the holds of the run's pods, or end them. All of them end if the run `is_over`."""
        async with self._tending:  # the runner's last call can overlap with the loop's, and both change `_holds`
            await self._tend(is_over=is_over)

    async def _tend(self, *, is_over: bool) -> None:
        holding_pods = [pod for pod in self._cluster.pods if pod.spec.requested.hold_until]
        pod_namespaces = {pod.identity.namespace for pod in holding_pods}
        for namespace in {pod.spec.requested.acquire_namespace or pod.identity.namespace for pod in holding_pods}:
            by_holder = self._holds.setdefault(namespace, {})
            await self._k.driver.run(holds.list_holds(namespace, by_holder))
            # `list_holds` has updated `by_holder`. A hold's `seen` has the locks at which it was found, and `end` is
            # the Job or the barrier that ends it.
            for hold in [hold for hold in by_holder.values() if hold.seen]:
                end = HoldEnd.of(hold.holder, namespace)
                if end and end.ref.namespace in pod_namespaces and self._is_ours(end, holding_pods):
                    await self._k.driver.run(holds.renew(hold))
                    verdict = await self._judge(hold, end)
                    # Every hold ends with the run, for the reason "Unknown". But if the last pod has just opened the
                    # hold's barrier, "Opened" is the true reason, and stays.
                    if is_over and verdict != "Opened":
                        verdict = "Unknown"
                    await self._k.driver.run(holds.conclude(hold, verdict))

    def _is_ours(self, end: HoldEnd, holding_pods: Sequence[Pod]) -> bool:
        """Return whether a hold belongs to this run. An external Redis may have others."""
        if end.uid:  # a Job ends the hold, and this is the beginning of its uid
            return any(job.spec.uid.startswith(end.uid) for job in self._cluster.jobs)
        return any(pod.spec.requested.hold_until == end.ref.id for pod in holding_pods)

    async def _judge(self, hold: TendedHold, end: HoldEnd) -> Verdict:
        """Return "keep", or the reason why a hold ends."""
        if not end.uid:  # a barrier ends the hold
            return await self._k.driver.run(superseded.judge_hold(hold, end.ref))
        running_jobs = (jobs.Job.of(job_body(job)) for job in self._cluster.jobs if job.ended is None)
        return "keep" if any(decisions.keeps_hold(job, end) for job in running_jobs) else "JobEnded"

    async def _judge_holders(self) -> None:
        """Delete the pods that are asked to stop, and those that keep permits from others and cannot start."""
        statuses: dict[ObjectRef, PermitStatus] = {}
        for pod in [pod for pod in self._cluster.pods if pod.spec.requested.acquires and not pod.stopping]:
            # Parsing takes time, and hundreds of pods may queue. Only one with an exit can have failed to start.
            has_exit = any(run.exit or run.restarts for run in pod.containers.values())
            if not has_exit and not self._may_stop:
                continue
            parsed = pods.Pod.of(pod_body(pod))
            now = asyncio.get_running_loop().time()
            cannot_start = bool(parsed.containers.stuck)

            # Read the pod's objects, each once for all pods.
            for ref in set(parsed.acquires) - statuses.keys():
                if cannot_start or self._may_stop:
                    keys = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)
                    with suppress(NotFound, InvalidInput):  # the pod reports a missing object or a wrong key
                        statuses[ref] = await self._k.driver.run(READERS[keys.kind](keys))

            # Delete the pod if `onConflict: Replace` or `maxHold` asks it to stop.
            held_statuses = decisions.held_by(parsed, statuses.values())
            for status in held_statuses:
                if stop := decisions.stop_if_asked(parsed, status, status.spec.to_dict()):
                    self._evict(pod, stop, stop.cause)

            # Delete the pod after its `start-timeout`. During each attempt to start, a local container counts as
            # running. That must not restart the timeout, so `_failed_starts` is left as it is then.
            if not cannot_start:
                continue
            if start := decisions.follow_start(self._failed_starts.get(pod), parsed, now):
                self._failed_starts[pod], verdict = decisions.judge_start(start, held_statuses, now)
                if verdict.action == "delete":
                    await self._evict_unstarted(self._failed_starts[pod])

    async def _evict_unstarted(self, start: decisions.FailedStart) -> None:
        """Delete a pod that cannot start, and the other pods of its hold that cannot start either.

        If they went one at a time, each would leave the hold to the next.
        """
        candidates = {pod: pods.Pod.of(pod_body(pod)) for pod in self._failed_starts if not pod.stopping}
        for pod, parsed in candidates.items():
            if decisions.goes_with(start.pod, parsed):
                self._evict(pod, decisions.START_TIMED_OUT, "keeps permits from others and cannot start")
                if decisions.has_never_run(parsed):  # note it: a hold that has had only such pods gives way to others
                    await self._k.driver.run(holds.note_unstarted(parsed.acquires, parsed.hold, parsed.uid))

    def _evict(self, pod: Pod, stop: decisions.Stop | None, why: str) -> None:
        """Begin to delete a pod, unless that has begun already. `why` continues the sentence "pod NAME …"."""
        if stop and pod not in self._deleting:
            self._say(f"pod {pod.label} {why}: it is deleted")
            self._deleting[pod] = asyncio.create_task(pod.evict(stop))
