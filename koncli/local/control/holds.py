"""The controller's part in a local run: holds are renewed and ended, and superseded pods are deleted."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.errors import KonductorError
from konductor_core.flows import holds
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.local.pipeline import Workload
    from koncli.local.pods.pod import Pod
    from konductor_core import AsyncKonductor
    from konductor_core.flows.holds import TendedHold, Verdict

_INTERVAL_S: Final = 0.25


class HoldLoop:
    """Looks at the holds and the superseded pods of a run. `replacing` tells if any mutex may have `Replace`."""

    def __init__(self, k: AsyncKonductor, workload: Workload, say: Callable[[str], None], *, replacing: bool) -> None:
        self._k = k
        self._workload = workload
        self._say = say
        self._replacing = replacing
        self._known: dict[str, dict[str, TendedHold]] = {}
        self._deleting: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        """Look until cancelled."""
        while True:
            await asyncio.sleep(_INTERVAL_S)
            with suppress(KonductorError):  # the pods report that Redis is away
                await self.tend()
                await self._delete_superseded([pod for pod in self._workload.pods if not pod.stopping])

    async def tend(self, *, is_over: bool = False) -> None:
        """Renew the holds of the run's pods, or end them. All of them end if the run `is_over`."""
        asking = [pod for pod in self._workload.pods if pod.spec.coordination.hold_until]
        homes = {pod.identity.namespace for pod in asking}
        for namespace in {pod.spec.coordination.acquire_namespace or pod.identity.namespace for pod in asking}:
            known = self._known.setdefault(namespace, {})
            await self._k.driver.run(holds.list_holds(namespace, known))
            for hold in [each for each in known.values() if each.seen]:
                end = HoldEnd.of(hold.holder, namespace)
                if end and end.ref.namespace in homes and self._is_ours(end, asking):
                    await self._k.driver.run(holds.renew(hold))
                    verdict = "end" if is_over else await self._judge(hold, end)
                    await self._k.driver.run(holds.conclude(hold, verdict))

    def _is_ours(self, end: HoldEnd, pods: Sequence[Pod]) -> bool:
        """Tell if a hold is one of this run. An external Redis may have others."""
        if end.uid:
            return any(job.spec.uid.startswith(end.uid) for job in self._workload.jobs)
        return any(pod.spec.coordination.hold_holder("", "") == end.ref.id for pod in pods)

    async def _judge(self, hold: TendedHold, end: HoldEnd) -> Verdict:
        if not end.uid:
            return await self._k.driver.run(holds.judge_barrier(hold, end.ref))
        goes_on = any(job.spec.uid.startswith(end.uid) and job.ended is None for job in self._workload.jobs)
        return "keep" if goes_on else "end"

    async def _delete_superseded(self, pods: Sequence[Pod]) -> None:
        wanted = [(each.ref(pod.identity.namespace), pod) for pod in pods for each in pod.spec.coordination.acquires]
        for ref in {ref for ref, _ in wanted if ref.kind is Kind.MUTEX and self._replacing}:
            with suppress(KonductorError):  # the mutex or its key does not exist yet
                lease = (await self._k.in_namespace(ref.namespace).mutex(ref.name, key=ref.key or None).status()).first
                uids = {each.uid for each in lease.users} if lease and lease.superseded_by else set()
                for pod in (pod for named, pod in wanted if named == ref and pod.identity.uid in uids):
                    if lease and not pod.is_superseded:
                        self._say(f"pod {pod.label} is superseded at {ref.id} by {lease.superseded_by}: it is deleted")
                        pod.evicted = pod.is_superseded = True
                        self._deleting.add(asyncio.create_task(pod.fail("Superseded")))
