"""Arrivals and failures in a local run: it reports the same roster to Redis as the controller does."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from itertools import chain
from typing import TYPE_CHECKING

from koncli.local.control.bodies import job_body, pod_body
from konductor_core.errors import BelowZero, KonductorError
from konductor_core.flows.maintenance import gated_waiters, pod_arrivals
from konductor_core.flows.opening import barriers
from konductor_core.flows.protocol.objects import resolve
from konductor_core.rule_flows.superseded import are_superseded, with_followers
from konductor_core.rules.arrivals import jobs
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.roster import Times, roster
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import EXIST_TIMEOUT
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from koncli.local.manifests.namespaces import Namespaces
    from koncli.local.pods.pod import Pod
    from koncli.local.workloads.jobs import Job
    from konductor_core import AsyncKonductor
    from konductor_core.rules.arrivals.attempts import ArrivalTarget
    from konductor_core.rules.arrivals.participants import Entry
    from konductor_core.values.identity import ObjectRef


class LocalArrivals:
    """Reports for the pods of a run, whose `jobs` must be set. Nothing is reported once the run `is_over`."""

    def __init__(
        self, k: AsyncKonductor, namespaces: Namespaces, say: Callable[[str], None], is_over: Callable[[], bool]
    ) -> None:
        self.jobs: Sequence[Job] = ()
        self._k = k
        self._prefix = namespaces.prefix
        self._say = say
        self._is_over = is_over
        self._pods: defaultdict[ObjectRef, dict[str, tuple[Attempt, ArrivalTarget]]] = defaultdict(dict)
        self._arrived: set[tuple[str, ArrivalTarget]] = set()
        self._noting = asyncio.Lock()

    async def report(self, pods: Iterable[Pod]) -> None:
        """Report to the objects of pods that have started or ended, or whose Job has ended."""
        objects = {}
        try:
            for attempt in filter(None, (Attempt.of(pod_body(each)) for each in pods if not self._is_over())):
                for target in attempt.targets:
                    ref = await self._k.driver.run(resolve(attempt.object_of(target), attempt.run))
                    known = self._pods[ref].get(attempt.uid)
                    self._pods[ref][attempt.uid] = attempt.after(known[0]) if known else attempt, target
                    objects[ref] = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)
            for ref, keys in objects.items():
                await self._report(ref, keys)
        except KonductorError as error:
            if not self._is_over():
                self._say(f"arrivals could not be reported: {error}")

    async def _report(self, target: ObjectRef, keys: ObjectKeys) -> None:
        known = {each.spec.uid: jobs.Job.of(job_body(each)) for each in self.jobs}
        found = roster(self._pods[target].values(), known, Times())
        for entry in chain(found.done, *found.by_status.values()):
            if entry.is_by_controller and (entry.participant.uid, entry.target) not in self._arrived:
                self._arrived.add((entry.participant.uid, entry.target))
                await self._arrive(keys, entry)
        async with self._noting:  # a roster must not replace a later one
            found = roster(self._pods[target].values(), known, Times())
            for pod, own, participant in found.left if keys.kind is Kind.BARRIER else ():
                await self._k.driver.run(barriers.withdraw(keys, participant, pod.uid if own.on == "gang" else ""))
            expected = await self._k.driver.run(with_followers(target, found.expected.values()))
            lost = await self._k.driver.run(pod_arrivals.report(keys, expected, found.unlisted))
        failures = [row.failure for row in expected if row.failure]
        is_superseded = bool(failures) and await self._k.driver.run(are_superseded(keys.namespace, [target.id]))
        if is_superseded:
            self._say(f"{self._prefix(keys.namespace)}{keys.id} does not open, because its work was superseded")
        elif lost and (latch := await self._k.driver.run(gated_waiters.latch(keys))):
            cause = next((failure.summary for failure in failures if failure.needs_action), "a Job has failed")
            what = "has failed" if latch.phase == "Failed" else "cannot open"
            self._say(f"{self._prefix(keys.namespace)}{keys.id} {what}, because {cause}")

    async def _arrive(self, keys: ObjectKeys, entry: Entry) -> None:
        pod, prefix = entry.pod, self._prefix(keys.namespace)
        try:
            done = await self._k.driver.run(
                pod_arrivals.arrive_once(
                    keys, entry.participant, f"pod/{entry.participant.uid}", exist_ms=EXIST_TIMEOUT
                )
            )
        except BelowZero as error:
            self._say(f"pod {prefix}{pod.name} arrives in vain: {error}")
        except KonductorError as error:
            self._say(f"pod {prefix}{pod.name} could not arrive at {keys.id}: {error}")
        else:
            failed = ", but it has failed" if done.phase == "Failed" else ""
            ended = f"{'job' if pod.is_template else 'pod'} {prefix}{pod.name} has ended"
            self._say(f"{prefix}{keys.id}: {done.summary}{done.remark}{failed} ({ended})")
