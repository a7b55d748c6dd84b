"""The controller's part in a local run: holds are renewed and ended, and pods that must stop are deleted."""

from __future__ import annotations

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
    """Looks at the holds and the holders of a run. `may_stop` tells if any object may ask a holder to stop."""

    def __init__(self, k: AsyncKonductor, cluster: LocalCluster, say: Callable[[str], None], *, may_stop: bool) -> None:
        self._k = k
        self._cluster = cluster
        self._say = say
        self._may_stop = may_stop
        self._known: dict[str, dict[str, TendedHold]] = {}
        self._tending = asyncio.Lock()
        self._starts: dict[Pod, decisions.FailedStart] = {}
        self._deleting: dict[Pod, asyncio.Task[None]] = {}

    async def run(self) -> None:
        """Look until cancelled."""
        while True:
            await asyncio.sleep(_INTERVAL_S)
            with suppress(Unavailable):  # the pods report that Redis is away
                await self.tend()
            with suppress(Unavailable):
                await self._judge_holders()

    async def tend(self, *, is_over: bool = False) -> None:
        """Renew the holds of the run's pods, or end them. All of them end if the run `is_over`."""
        async with self._tending:  # the run can end during a look, and both calls change the known holds
            await self._tend(is_over=is_over)

    async def _tend(self, *, is_over: bool) -> None:
        asking = [pod for pod in self._cluster.pods if pod.spec.requested.hold_until]
        homes = {pod.identity.namespace for pod in asking}
        for namespace in {pod.spec.requested.acquire_namespace or pod.identity.namespace for pod in asking}:
            known = self._known.setdefault(namespace, {})
            await self._k.driver.run(holds.list_holds(namespace, known))
            for hold in [each for each in known.values() if each.seen]:
                end = HoldEnd.of(hold.holder, namespace)
                if end and end.ref.namespace in homes and self._is_ours(end, asking):
                    await self._k.driver.run(holds.renew(hold))
                    verdict = await self._judge(hold, end)
                    if is_over and verdict != "Opened":  # the run's last pod may just have opened the barrier
                        verdict = "Unknown"
                    await self._k.driver.run(holds.conclude(hold, verdict))

    def _is_ours(self, end: HoldEnd, asking: Sequence[Pod]) -> bool:
        """Tell if a hold is one of this run. An external Redis may have others."""
        if end.uid:
            return any(job.spec.uid.startswith(end.uid) for job in self._cluster.jobs)
        return any(pod.spec.requested.hold_until == end.ref.id for pod in asking)

    async def _judge(self, hold: TendedHold, end: HoldEnd) -> Verdict:
        if not end.uid:
            return await self._k.driver.run(superseded.judge_hold(hold, end.ref))
        running = (jobs.Job.of(job_body(job)) for job in self._cluster.jobs if job.ended is None)
        return "keep" if any(decisions.keeps_hold(job, end) for job in running) else "JobEnded"

    async def _judge_holders(self) -> None:
        """Delete the pods that are asked to stop, and those that keep permits from others and cannot start."""
        statuses: dict[ObjectRef, PermitStatus] = {}
        for pod in [pod for pod in self._cluster.pods if pod.spec.requested.acquires and not pod.stopping]:
            seen, now = pods.Pod.of(pod_body(pod)), asyncio.get_running_loop().time()
            for ref in set(seen.acquires) - statuses.keys():
                if seen.containers.stuck or self._may_stop:
                    keys = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)
                    with suppress(NotFound, InvalidInput):  # the pod reports a missing object or a wrong key
                        statuses[ref] = await self._k.driver.run(READERS[keys.kind](keys))
            held = decisions.held_by(seen, statuses.values())
            for status in held:
                if stop := decisions.stop_if_asked(seen, status, status.spec.to_dict()):
                    self._evict(pod, stop, stop.cause)
            # During each attempt to start, a local container counts as running. That must not restart the timeout.
            if seen.containers.stuck and (start := decisions.follow_start(self._starts.get(pod), seen, now)):
                self._starts[pod], verdict = decisions.judge_start(start, held, now)
                if verdict.action == "delete":
                    await self._give_way(self._starts[pod])

    async def _give_way(self, start: decisions.FailedStart) -> None:
        """Delete a pod that cannot start, with those that share its fate."""
        stuck = {pod: pods.Pod.of(pod_body(pod)) for pod in self._starts if not pod.stopping}
        for pod, seen in stuck.items():
            if decisions.goes_with(start.pod, seen):
                self._evict(pod, decisions.START_TIMED_OUT, "keeps permits from others and cannot start")
                if decisions.has_never_run(seen):
                    await self._k.driver.run(holds.note_unstarted(seen.acquires, seen.hold, seen.uid))

    def _evict(self, pod: Pod, stop: decisions.Stop | None, why: str) -> None:
        if stop and pod not in self._deleting:
            self._say(f"pod {pod.label} {why}: it is deleted")
            self._deleting[pod] = asyncio.create_task(pod.evict(stop))
