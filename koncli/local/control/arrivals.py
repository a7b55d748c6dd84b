"""Counts the pods of a local run at barriers and wait groups, by the same rules as the controller.

To *arrive* is to be counted at such an object. A *participant* is what counts once there: a Job, an index of a Job, or
a single pod. An `Attempt` is one pod of a participant. The *roster* of an object says which participants arrive, which
are still at work, and which have failed.

Making a roster takes time for each pod of the object. So at an object with many pods, several *reports* of starts and
successes are sent together. A failure and the end of the last Job are sent at once.
"""

import asyncio
import time
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain
from typing import TYPE_CHECKING, Final

from koncli.local.control.bodies import job_body, pod_body
from koncli.local.control.pacing import pause_s
from koncli.local.pods.pod import FAILED
from konductor_core.errors import BelowZero, KonductorError
from konductor_core.flows.maintenance import gated_waiters, pod_arrivals
from konductor_core.flows.opening import barriers
from konductor_core.flows.protocol.objects import resolve
from konductor_core.rule_flows.superseded import are_superseded, with_followers
from konductor_core.rules.arrivals import jobs
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.roster import Roster, Times, roster
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import EXIST_TIMEOUT
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from koncli.local.manifests.namespaces import Namespaces
    from koncli.local.pods.pod import Pod
    from koncli.local.workloads.jobs import Job
    from konductor_core import AsyncKonductor
    from konductor_core.models import Failure
    from konductor_core.rules.arrivals.attempts import ArrivalTarget
    from konductor_core.rules.arrivals.participants import Entry
    from konductor_core.values.identity import ObjectRef

_BATCHES: Final = 8
"""Reports are sent when they are as many as the object's pods divided by this number."""


@dataclass(slots=True)
class _Latch:
    """The pods that count at one barrier or wait group."""

    keys: ObjectKeys
    attempts: dict[str, tuple[Attempt, ArrivalTarget]] = field(default_factory=dict)
    """By the pod's uid."""
    unfinished: set[str] = field(default_factory=set)
    """The uids of the Jobs, and of the pods without a Job, that have not ended."""
    unsent: int = 0
    """The number of reports since the last roster."""


class LocalArrivals:
    """Reports the arrivals and failures of a run's pods to Redis. It reports nothing once `is_over` returns True."""

    def __init__(
        self, k: AsyncKonductor, namespaces: Namespaces, say: Callable[[str], None], is_over: Callable[[], bool]
    ) -> None:
        self.jobs: Mapping[str, Job] = {}
        """The Jobs of the run by uid. The runner sets them before the first report."""
        self._k = k
        self._prefix = namespaces.prefix
        self._say = say
        self._is_over = is_over
        self._latches: dict[ObjectRef, _Latch] = {}
        self._due_at: dict[ObjectRef, float] = {}
        """The objects with unsent reports, each with the monotonic time at which those are sent."""
        self._arrived: set[tuple[str, ArrivalTarget]] = set()
        """The arrivals that were sent already, each with the uid of its participant."""
        self._roster_lock = asyncio.Lock()
        self._absent: set[ObjectRef] = set()
        """The objects that did not exist at their last report. A key exists only from its first wait or arrival on."""
        self._wake = asyncio.Event()
        self._has_unsent = asyncio.Event()

    def wake(self) -> None:
        """Look for new keys: an object has changed."""
        self._wake.set()

    async def run(self) -> None:
        """Send the reports that are due, and the roster of each key that has been created, until cancelled."""
        await asyncio.gather(self._send_when_due(), self._send_to_new_keys())

    async def _send_when_due(self) -> None:
        while True:
            self._has_unsent.clear()
            now = time.monotonic()
            await self._send([ref for ref, due_at in self._due_at.items() if due_at <= now])
            timeout_s = min(self._due_at.values()) - time.monotonic() if self._due_at else None
            with suppress(TimeoutError):
                await asyncio.wait_for(self._has_unsent.wait(), timeout_s)

    async def _send_to_new_keys(self) -> None:
        """Send the roster of each key that has been created since its last report."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            with suppress(KonductorError):  # the objects stay in `_absent`, for the next change
                for ref in list(self._absent):
                    status = await self._k.driver.run(gated_waiters.latch(self._latches[ref].keys))
                    if status is not None and not self._is_over():
                        await self._report(ref)
            await asyncio.sleep(pause_s(len(self._absent)))

    async def report(self, pods: Iterable[Pod]) -> None:
        """Update the barriers and wait groups of these pods. Call it when they start or end, or their Job has ended."""
        objects: dict[ObjectRef, None] = {}
        has_failure = False
        try:
            for pod in pods:
                attempt = None if self._is_over() else Attempt.of(pod_body(pod))
                if not attempt:
                    continue
                has_failure |= pod.phase == FAILED or pod.interrupted or bool(pod.stop_mark)
                job = self.jobs.get(attempt.job_uid)
                has_failure |= job is not None and job.phase == FAILED
                for target in attempt.targets:
                    ref = await self._k.driver.run(resolve(attempt.object_of(target), attempt.run))
                    self._remember(ref, attempt, target, has_ended=(job or pod).ended is not None)
                    objects[ref] = None
        except KonductorError as error:
            self._say_error(error)
        await self._send([ref for ref in objects if has_failure or not self._postpone(ref)])

    async def flush(self) -> None:
        """Send all reports now."""
        await self._send(list(self._due_at))

    def _postpone(self, ref: ObjectRef) -> bool:
        """Leave an object's reports for later if more are likely to come. Return whether they were left."""
        latch = self._latches[ref]
        pause = pause_s(len(latch.attempts))
        if not pause or not latch.unfinished or latch.unsent >= len(latch.attempts) // _BATCHES:
            return False
        self._due_at.setdefault(ref, time.monotonic() + pause)
        self._has_unsent.set()
        return True

    async def _send(self, refs: Iterable[ObjectRef]) -> None:
        """Send the reports of these objects, and print an error instead of raising it."""
        for ref in refs:
            self._due_at.pop(ref, None)
            self._latches[ref].unsent = 0
            try:
                if not self._is_over():
                    await self._report(ref)
            except KonductorError as error:
                self._say_error(error)

    def _say_error(self, error: KonductorError) -> None:
        if not self._is_over():
            self._say(f"arrivals could not be reported: {error}")

    def _remember(self, ref: ObjectRef, attempt: Attempt, target: ArrivalTarget, *, has_ended: bool) -> None:
        """Store a pod's state, merged with its last one, so that a later deletion does not change how it has ended.

        `has_ended` is about the pod's Job, if it has one.
        """
        if ref not in self._latches:
            self._latches[ref] = _Latch(ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key))
        latch = self._latches[ref]
        if attempt.uid in latch.attempts:
            earlier, _ = latch.attempts[attempt.uid]
            attempt = attempt.after(earlier)
        latch.attempts[attempt.uid] = attempt, target
        latch.unsent += 1
        if has_ended:
            latch.unfinished.discard(attempt.job_uid or attempt.uid)
        else:
            latch.unfinished.add(attempt.job_uid or attempt.uid)

    def _roster(self, latch: _Latch) -> Roster:
        job_uids = {attempt.job_uid for attempt, _ in latch.attempts.values()}
        jobs_by_uid = {uid: jobs.Job.of(job_body(self.jobs[uid])) for uid in job_uids if uid in self.jobs}
        return roster(latch.attempts.values(), jobs_by_uid, Times())

    async def _report(self, target: ObjectRef) -> None:
        """Send the new arrivals of one barrier or wait group, then its roster, and say if it cannot open."""
        latch = self._latches[target]
        keys = latch.keys
        current = self._roster(latch)
        for entry in chain(current.done, *current.by_status.values()):
            if entry.is_by_controller and (entry.participant.uid, entry.target) not in self._arrived:
                self._arrived.add((entry.participant.uid, entry.target))
                await self._arrive(keys, entry)

        # Compute the roster again under the lock, so that an older roster cannot replace a newer one in Redis.
        async with self._roster_lock:
            current = self._roster(latch)
            if keys.kind is Kind.BARRIER:
                # These pods lose the arrival that they made themselves. Pods of a *gang*, which wait at the barrier to
                # start together, lose it even if the barrier is open.
                for pod, pod_target, participant in current.left:
                    gang_pod_uid = pod.uid if pod_target.on == "gang" else ""
                    await self._k.driver.run(barriers.withdraw(keys, participant, gang_pod_uid))
            expected = await self._k.driver.run(with_followers(target, current.expected.values()))
            self._absent.add(target)  # before the call, or a key that is created meanwhile could be missed
            report = pod_arrivals.report(keys, expected, current.unlisted, is_local=True)
            lost_arrivals = await self._k.driver.run(report)
            if lost_arrivals is not None:  # the object exists
                self._absent.discard(target)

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
