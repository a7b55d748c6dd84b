"""Reports the roster of each barrier and wait group to Redis: arrivals, withdrawals, who is missing, who has failed."""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from functools import partial
from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.pods.arrivals import attempt_cache as memory
from konductor_core.controller.pods.arrivals.epochs import EpochCache
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import BelowZero, InvalidInput, NotFound, Unavailable
from konductor_core.explain.live.statuses import failures
from konductor_core.flows.maintenance import gated_waiters, object_metadata, pod_arrivals
from konductor_core.flows.opening import barriers
from konductor_core.kube_client import ApiError
from konductor_core.models import BarrierStatus, Failure, WaitGroupStatus
from konductor_core.pods.annotations import ARRIVES, CONNECTION_SECRET
from konductor_core.rule_flows.superseded import are_superseded, with_followers
from konductor_core.rules.arrivals import tombstones
from konductor_core.rules.arrivals.outcomes import replaceable_until
from konductor_core.rules.arrivals.roster import Times, roster, work_of
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.participants import Participant
from konductor_core.values.similar import kind_advice

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.arrivals.blocked import BlockedLatches
    from konductor_core.controller.pods.arrivals.epochs import EpochStart
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.rules.arrivals.attempts import ArrivalTarget, Attempt
    from konductor_core.rules.arrivals.jobs import Job
    from konductor_core.rules.arrivals.participants import Entry
    from konductor_core.rules.arrivals.roster import Roster

__all__ = ["ArrivalReporter"]

log = logging.getLogger(__name__)

RETRY: Final = 60.0
"""Seconds between two reports to an object that does not exist or cannot open, in case a change was not noticed."""
LIST_SPACING: Final = 1.0
"""Seconds between two lists of who is missing at one object. A list costs Redis time for each pod."""


class ArrivalReporter:
    """Reports for the pods of an `AttemptCache`. `note` must be called with every snapshot of an object or a key."""

    def __init__(
        self,
        attempt_cache: memory.AttemptCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        blocked: BlockedLatches,
    ) -> None:
        self._attempt_cache = attempt_cache
        self._store = store
        self._recorder = recorder
        self._blocked = blocked
        self._epochs = EpochCache(api, store)
        self._queue = object_queue(self._work, workers=8, spacing=0.02, longest_spacing=0.1)
        self._crowded: set[str] = set()
        self._unreported: set[ObjectRef] = set()
        self._seen_epochs: dict[ObjectRef, str] = {}
        self._listed_at: dict[ObjectRef, float] = {}
        self._absent_since: dict[ObjectRef, float] = {}
        self._seen_running: set[str] = set()
        """The pods that had not ended when this replica became active: they count in the epoch that they find."""
        self._settled: defaultdict[str, set[str]] = defaultdict(set)
        """The objects that have the outcome of each pod, and what it was told about missing ones."""
        self._withdrawn: defaultdict[str, set[str]] = defaultdict(set)
        """The objects at which a stopped pod has lost its own arrival. It gets that back if its Job counts it."""
        self._repeats: dict[ObjectRef, set[pod_arrivals.Repeat]] = {}
        self._failures: dict[ObjectRef, list[Failure]] = {}
        self._arrived_work: defaultdict[ObjectRef, dict[str, int]] = defaultdict(dict)
        """When the work ended for which this replica has arrived at each object, in ms since 1970."""
        self._by_status: defaultdict[ObjectRef, set[str]] = defaultdict(set)
        """The attempts that each object has been told of, and the Jobs whose status it has."""
        attempt_cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Report until cancelled, first for the pods that ended while this replica was not active."""
        attempt_cache = self._attempt_cache
        self._seen_running = {uid for uid, pod in attempt_cache.pods.items.items() if not pod.is_over}
        attempt_cache.changed = self._add
        attempt_cache.is_reported = lambda place: self._unreported.isdisjoint({place, place.parent})
        try:
            for parent in attempt_cache.places:
                self._add_keys(parent)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._queue.run())
                while True:
                    await asyncio.sleep(memory.INTERVAL)
                    try:
                        await self._report_crowded()
                        await attempt_cache.clear_tombstones()
                    except (ApiError, Unavailable) as error:
                        log.debug("cannot delete tombstones: %s", error)
        finally:
            attempt_cache.changed, attempt_cache.is_reported = lambda _: None, None
            for told in (self._settled, self._withdrawn, self._repeats, self._arrived_work, self._by_status):
                told.clear()

    async def _report_crowded(self) -> None:
        """Write an Event in each namespace that has just reached its limit of tombstones."""
        crowded = set(self._attempt_cache.crowded())
        for namespace in crowded - self._crowded:
            about = ObjectRef("Secret", namespace, CONNECTION_SECRET)
            await self._recorder.emit(about, "", "TooManyTombstones", tombstones.limit_reached())
        self._crowded = crowded

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Report again in a new epoch, and where failures may keep the object from opening."""
        if key.kind == Kind.GATE:
            self._blocked.note_gate(key, status)
        if key.kind not in ARRIVES:
            return
        is_superseded = isinstance(status, BarrierStatus | WaitGroupStatus) and status.is_superseded
        if failures(status) or is_superseded or key in self._blocked:
            self._add(key)
        if status is None:
            self._seen_epochs.pop(key, None)
        elif self._seen_epochs.get(key) != status.epoch:
            self._seen_epochs[key] = status.epoch
            self._add_keys(key)

    def repeat(self, namespace: str) -> None:
        """Arrive again for all pods of a restored namespace. Arrivals that were not lost count once."""
        for uid, pod in self._attempt_cache.pods.items.items():
            if pod.namespace == namespace and uid in self._settled:
                del self._settled[uid]
                self._seen_running.discard(uid)
        for place in {*self._repeats, *self._by_status}:
            if place.namespace == namespace:
                self._forget(place)
        for parent in self._attempt_cache.places:
            if parent.namespace == namespace:
                self._add_keys(parent)

    def _pod_changed(self, uid: str, _before: Attempt | None, after: Attempt | None) -> None:
        if after is None:
            self._seen_running.discard(uid)
            self._settled.pop(uid, None)
            self._withdrawn.pop(uid, None)
        elif not after.is_over:
            self._seen_running.add(uid)

    def _forget(self, place: ObjectRef) -> None:
        self._repeats.pop(place, None)
        self._arrived_work.pop(place, None)
        self._by_status.pop(place, None)

    def _add(self, place: ObjectRef) -> None:
        self._unreported.add(place)
        self._queue.add(place)

    def _add_keys(self, ref: ObjectRef) -> None:
        """Queue one key, or all keys of an object, as far as pods arrive there."""
        keys = self._attempt_cache.places.get(ref.parent, {})
        for key in keys.keys() & {ref.key} if ref.key else keys:
            self._add(ref._replace(key=key))

    async def _work(self, place: ObjectRef) -> float | None:
        """Report to one object or key; return the seconds until the next report, or None."""
        parent = await self._store.run(object_metadata.epoch_of(keys_of(place.parent)))
        pods = self._pods_at(place, is_keyed=parent is None or parent.key_ttl_ms > 0)
        for pod, _ in pods:
            await self._attempt_cache.fetch_job(pod)
        try:
            pause = None if parent is None else await self._report(place, parent, pods)
        except NotFound:
            pause = None
        except InvalidInput:  # a wrong or a missing key, of which the pods are told when they arrive
            pause = 0.0
        if pause:
            return pause
        self._unreported.discard(place)
        if pause is None:
            await self._blocked.note(place, 0)
            if pods:
                await self._tell_absence(place, pods)
                return RETRY
        self._absent_since.pop(place, None)
        if not pods:
            self._listed_at.pop(place, None)
            self._failures.pop(place, None)
            self._forget(place)
            self._epochs.forget(place)
            self._queue.forget(place)
        return RETRY if place in self._blocked else None

    def _pods_at(self, place: ObjectRef, *, is_keyed: bool) -> list[tuple[Attempt, ArrivalTarget]]:
        """Return the pods of one key. The pods of all runs arrive at an object that is not keyed."""
        keys = self._attempt_cache.places.get(place.parent, {})
        chosen = [keys.get(place.key, {})] if is_keyed or place.key else keys.values()
        if place.key and not is_keyed:
            self._add(place.parent)
        pods, targets = self._attempt_cache.pods.items, (item for each in chosen for item in each.items())
        return [(pods[uid], target) for uid, target in targets if is_keyed or target.object == place.id]

    async def _report(
        self, place: ObjectRef, parent: object_metadata.Epoch, pods: list[tuple[Attempt, ArrivalTarget]]
    ) -> float:
        """Return the seconds until the rest may be reported, or 0. Raises `NotFound`, `InvalidInput`."""
        # Before any call: a Job that is newer than its pods would hide that Konductor has stopped one of them.
        jobs = {
            uid: self._attempt_cache.jobs[uid]
            for uid in {pod.job_uid for pod, _ in pods} & self._attempt_cache.jobs.keys()
        }
        keys = keys_of(place)
        own = await self._store.run(object_metadata.epoch_of(keys)) if place.key else parent
        start = await self._epochs.start(place, own, parent)
        times = await self._times(place, start, jobs)
        jobs = {uid: self._attempt_cache.date_deletion(job, times.now_ms) for uid, job in jobs.items()}
        if await self._attempt_cache.lacks_pod_ends(jobs.values(), [pod for pod, _ in pods]):
            return LIST_SPACING
        found = roster(pods, jobs, times, self._by_status[place])
        replaceable = [replaceable_until(job) - times.now_ms for job in jobs.values()]
        await self._withdraw(place, found)
        for entry in found.done:
            if entry.target.object not in self._settled[entry.pod.uid]:
                await self._arrive_for_pod(place, entry, start)
                self._settled[entry.pod.uid].add(entry.target.object)
        for uid, stand_ins in found.by_status.items():
            await self._arrive_by_status(place, stand_ins, start)
            self._by_status[place].add(uid)
        now = asyncio.get_running_loop().time()
        if place in self._listed_at and (pause := self._listed_at[place] + LIST_SPACING - now) > 0:
            return pause
        before, find_jobs = self._failures.get(place, ()), partial(self._attempt_cache.find_jobs, place.namespace)
        expected = await self._store.run(with_followers(place, found.expected.values(), before, find_jobs))
        self._failures[place] = [row.failure for row in expected if row.failure]
        epoch = own.id if own else ""
        report = pod_arrivals.report(
            keys, expected, found.unlisted, epoch, is_gang_queued=found.is_gang_queued, began_ms=found.began_ms
        )
        lost = await self._store.run(report)
        self._listed_at[place] = now
        await self._blocked.note(place, lost or 0)
        return LIST_SPACING if max(replaceable, default=0) > 0 else 0.0

    async def _times(self, place: ObjectRef, start: EpochStart, jobs: dict[str, Job]) -> Times:
        """Return the times of an object. Only Jobs that have ended depend on more than its epoch."""
        if all(job.is_active for job in jobs.values()):
            return Times(epoch_ms=start.at_ms)
        latch = await self._store.run(gated_waiters.latch(keys_of(place)))
        now_ms = await self._store.now_ms(place.namespace)
        return Times(now_ms, start.at_ms, max(latch.opened_ms if latch else 0, start.at_ms if start.is_reset else 0))

    async def _withdraw(self, place: ObjectRef, found: Roster) -> None:
        """Take back the arrivals that no longer stand. This comes first: an arrival may open the object."""
        keys, repeats = keys_of(place), set(found.repeats.values())
        await self._withdraw_repeated(place, sorted(repeats - self._repeats.get(place, set())))
        self._repeats[place] = repeats
        for pod, target, participant in found.left if place.kind == Kind.BARRIER else ():
            if (mark := f"left {target.object}") in self._settled[pod.uid]:
                continue
            if target.on == "gang":
                await self._store.run(barriers.withdraw(keys, participant, pod.uid))
            elif await self._store.run(barriers.withdraw(keys, participant if pod.work else Participant(pod.uid))):
                self._withdrawn[pod.uid].add(target.object)
            if pod.is_over:  # else its container may still arrive
                self._settled[pod.uid].add(mark)

    async def _withdraw_repeated(self, place: ObjectRef, repeats: list[pod_arrivals.Repeat]) -> None:
        """Take back the arrivals of earlier attempts.

        Redis keeps arrivals that are later than the new attempt's creation. This replica's own arrival can be later
        although the work had ended before, so it is withdrawn as of now.
        """
        ended_ms = self._arrived_work[place]
        own = {repeat for repeat in repeats if ended_ms.get(repeat.work, inf) <= repeat.created_ms}
        if own:
            now_ms = await self._store.now_ms(place.namespace)
            repeats = [repeat._replace(created_ms=now_ms) if repeat in own else repeat for repeat in repeats]
        await self._store.run(pod_arrivals.withdraw_repeated(keys_of(place), repeats))
        for repeat in own:
            ended_ms.pop(repeat.work, None)

    async def _arrive_for_pod(self, place: ObjectRef, entry: Entry, start: EpochStart) -> None:
        """Arrive for a pod. Raises `NotFound`.

        An arrival that the pod has made itself is repeated where Redis has only its uid, to tell which work that was.
        One that was withdrawn while the pod worked is restored, even if the pod did not arrive again.
        """
        pod, target, participant = entry
        keys = keys_of(place)
        is_due = entry.is_by_controller and (pod.uid in self._seen_running or start.includes(pod))
        if not entry.is_by_controller and start.includes(pod):
            trace = await self._store.run(pod_arrivals.attempt_record_of(keys, participant.id, participant.uid))
            is_due = trace.is_withdrawn or target.object in self._withdrawn.get(pod.uid, ())
        if not is_due and not await self._store.run(pod_arrivals.has_arrived(keys, participant.uid)):
            return
        if (
            not pod.work
            and participant.uid != pod.uid
            and await self._store.run(pod_arrivals.has_arrived(keys, pod.uid))
        ):
            return  # an earlier release has counted it, and its Job is no longer there to say how
        await self._arrive(place, entry, f"ended/{pod.uid}", renames=not is_due)

    async def _arrive_by_status(self, place: ObjectRef, stand_ins: list[Entry], start: EpochStart) -> None:
        """Arrive for those participants of one Job whose pods are not known, unless these have counted."""
        if not stand_ins or not start.includes(stand_ins[0].pod):
            return
        pod, _, first = stand_ins[0]
        trace = await self._store.run(pod_arrivals.attempt_record_of(keys_of(place), first.id, pod.job_uid))
        if trace.has_counted or (trace.pods >= len(stand_ins) and not pod.index):
            return
        for entry in stand_ins:
            await self._arrive(place, entry, f"ended/{entry.participant.uid}", renames=False)

    async def _arrive(self, place: ObjectRef, entry: Entry, request: str, *, renames: bool) -> None:
        """Arrive, and tell the pod or its Job if that has no effect. Raises `NotFound`."""
        pod, _, participant = entry
        keys = keys_of(place)
        subject = (pod.key._replace(kind="Job"), pod.job_uid) if pod.is_template else (pod.key, pod.uid)
        # Noted before the call, whose reply may be lost. The work of a pool has ended with its last pod.
        ended_ms, work = self._arrived_work[place], work_of(entry)
        ended_ms[work] = max(ended_ms.get(work, 0), pod.ended_ms)
        try:
            # A retry within a minute gets the first answer. That of an earlier release, under pod/<uid>, noted no work.
            arrived = await self._store.run(pod_arrivals.arrive_once(keys, participant, request, renames=renames))
        except (BelowZero, InvalidInput) as error:  # the last one for a wrong or a missing key
            text = f"{error}: {error.hint}" if error.hint else str(error)
            await self._recorder.emit(*subject, "NotCounted", text)
            return
        if arrived.counted:
            log.info("%s: arrived for pod %s, %s", place, pod.name, arrived.summary)
        if (
            arrived.counted
            and arrived.phase == "Failed"
            and (latch := await self._store.run(gated_waiters.latch(keys)))
        ):
            text = f"{place.id} has failed: {latch.reason}"
            is_normal = await self._store.run(are_superseded(place.namespace, [place.id]))
            if not is_normal:
                remedy = f"koncli {keys.kind.key} reopen {place.target} -n {place.namespace}"
                text += f". The arrival is kept, and takes effect after: {remedy}"
            await self._recorder.emit(*subject, "NotCounted", text, is_normal=is_normal)

    async def _tell_absence(self, place: ObjectRef, pods: list[tuple[Attempt, ArrivalTarget]]) -> None:
        """Tell the pods that have succeeded, once their object has been missing for a while."""
        now = asyncio.get_running_loop().time()
        if now < self._absent_since.setdefault(place, now) + RETRY:
            return
        text = kind_advice(place) or f"{place.parent.id} does not exist yet: apply its manifest, or correct the name"
        done = roster(pods, self._attempt_cache.jobs, Times(), self._attempt_cache.jobs).done
        for pod, target, _ in filter(attrgetter("is_by_controller"), done):
            if self._settled[pod.uid].isdisjoint({target.object, text}):
                await self._recorder.emit(pod.key, pod.uid, "NotCounted", text)
                self._settled[pod.uid].add(text)
