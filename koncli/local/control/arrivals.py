"""Counts the pods of a local run at barriers and wait groups, by the same rules as the controller.

To *arrive* is to be counted at such an object. A *participant* is what counts once there: a Job, an index of a Job, or
a single pod. An `Attempt` is one pod of a participant. The *roster* of an object says which participants arrive, which
are still at work, and which have failed.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from contextlib import suppress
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
    from konductor_core.models import Failure
    from konductor_core.rules.arrivals.attempts import ArrivalTarget
    from konductor_core.rules.arrivals.participants import Entry
    from konductor_core.values.identity import ObjectRef


class LocalArrivals:
    """Reports the arrivals and failures of a run's pods to Redis. It reports nothing once `is_over` returns True."""

    def __init__(
        self, k: AsyncKonductor, namespaces: Namespaces, say: Callable[[str], None], is_over: Callable[[], bool]
    ) -> None:
        self.jobs: Sequence[Job] = ()
        """The Jobs of the run. The runner sets them before the first report."""
        self._k = k
        self._prefix = namespaces.prefix
        self._say = say
        self._is_over = is_over
        self._attempts: defaultdict[ObjectRef, dict[str, tuple[Attempt, ArrivalTarget]]] = defaultdict(dict)
        """For each barrier or wait group, the pods that count there, by uid."""
        self._arrived: set[tuple[str, ArrivalTarget]] = set()
        """The arrivals that were sent already, each with the uid of its participant."""
        self._roster_lock = asyncio.Lock()
        self._absent: dict[ObjectRef, ObjectKeys] = {}
        """The objects that did not exist at their last report. A key exists only from its first wait or arrival on."""
        self._wake = asyncio.Event()

    def wake(self) -> None:
        """Look for new keys: an object has changed."""
        self._wake.set()

    async def run(self) -> None:
        """Send the roster of each key that has been created since its last report, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            with suppress(KonductorError):  # the objects stay in `_absent`, for the next change
                for ref, keys in list(self._absent.items()):
                    latch = await self._k.driver.run(gated_waiters.latch(keys))
                    if latch is not None and not self._is_over():
                        await self._report(ref, keys)

    async def report(self, pods: Iterable[Pod]) -> None:
        """Update the barriers and wait groups of these pods. Call it when they start or end, or their Job has ended."""
        objects = {}
        try:
            for pod in pods:
                attempt = None if self._is_over() else Attempt.of(pod_body(pod))
                if not attempt:
                    continue
                for target in attempt.targets:
                    ref = await self._k.driver.run(resolve(attempt.object_of(target), attempt.run))
                    self._remember(ref, attempt, target)
                    objects[ref] = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)
            for ref, keys in objects.items():
                await self._report(ref, keys)
        except KonductorError as error:
            if not self._is_over():
                self._say(f"arrivals could not be reported: {error}")

    def _remember(self, ref: ObjectRef, attempt: Attempt, target: ArrivalTarget) -> None:
        """Store a pod's state, merged with its last one, so that a later deletion does not change how it has ended."""
        attempts = self._attempts[ref]
        if attempt.uid in attempts:
            earlier, _ = attempts[attempt.uid]
            attempts[attempt.uid] = attempt.after(earlier), target
        else:
            attempts[attempt.uid] = attempt, target

    async def _report(self, target: ObjectRef, keys: ObjectKeys) -> None:
        """Send the new arrivals of one barrier or wait group, then its roster, and say if it cannot open."""
        jobs_by_uid = {job.spec.uid: jobs.Job.of(job_body(job)) for job in self.jobs}
        current = roster(self._attempts[target].values(), jobs_by_uid, Times())
        for entry in chain(current.done, *current.by_status.values()):
            if entry.is_by_controller and (entry.participant.uid, entry.target) not in self._arrived:
                self._arrived.add((entry.participant.uid, entry.target))
                await self._arrive(keys, entry)

        # Compute the roster again under the lock, so that an older roster cannot replace a newer one in Redis.
        async with self._roster_lock:
            current = roster(self._attempts[target].values(), jobs_by_uid, Times())
            if keys.kind is Kind.BARRIER:
                # These pods lose the arrival that they made themselves. Pods of a *gang*, which wait at the barrier to
                # start together, lose it even if the barrier is open.
                for pod, pod_target, participant in current.left:
                    gang_pod_uid = pod.uid if pod_target.on == "gang" else ""
                    await self._k.driver.run(barriers.withdraw(keys, participant, gang_pod_uid))
            expected = await self._k.driver.run(with_followers(target, current.expected.values()))
            self._absent[target] = keys  # before the call, or `run` could miss a key that is created meanwhile
            report = pod_arrivals.report(keys, expected, current.unlisted, is_local=True)
            lost_arrivals = await self._k.driver.run(report)
            if lost_arrivals is not None:  # the object exists
                del self._absent[target]

        # Say if failures keep the object from opening. Work is *superseded* if a mutex's `onConflict` has skipped or
        # cancelled it in favour of another Job.
        failures = [participant_state.failure for participant_state in expected if participant_state.failure]
        is_superseded = bool(failures) and await self._k.driver.run(are_superseded(keys.namespace, [target.id]))
        if is_superseded:
            self._say(f"{self._prefix(keys.namespace)}{keys.id} does not open, because its work was superseded")
            return
        if not lost_arrivals:
            return
        # Failed participants cost the object some arrivals. Read its status, to say whether it has failed over that.
        if status := await self._k.driver.run(gated_waiters.latch(keys)):
            cause = _describe([failure for failure in failures if failure.needs_action])
            what = "has failed" if status.phase == "Failed" else "cannot open"
            self._say(f"{self._prefix(keys.namespace)}{keys.id} {what}, because {cause}")

    async def _arrive(self, keys: ObjectKeys, entry: Entry) -> None:
        """Arrive for one participant, and print the result or the error."""
        pod, prefix = entry.pod, self._prefix(keys.namespace)
        try:
            result = await self._k.driver.run(
                pod_arrivals.arrive_once(
                    keys, entry.participant, f"pod/{entry.participant.uid}", exist_ms=EXIST_TIMEOUT
                )
            )
        except BelowZero as error:
            self._say(f"pod {prefix}{pod.name} arrives in vain: {error}")
        except KonductorError as error:
            self._say(f"pod {prefix}{pod.name} could not arrive at {keys.id}: {error}")
        else:
            failure_remark = ", but it has failed" if result.phase == "Failed" else ""
            kind = "job" if pod.is_template else "pod"
            cause = f"{kind} {prefix}{pod.name} has ended"
            self._say(f"{prefix}{keys.id}: {result.summary}{result.remark}{failure_remark} ({cause})")


def _describe(failures: Sequence[Failure]) -> str:
    """Describe one of an object's failed participants, if possible one that has not merely waited."""
    failure = min(failures, key=lambda failure: bool(failure.waited_for), default=None)
    if failure is None:
        return "a Job has failed"
    if failure.waited_for:
        return f"{failure.shown} has failed in its wait for {', '.join(failure.waited_for.split())}"
    return failure.summary
