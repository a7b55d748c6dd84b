"""Reports to Redis who has arrived at each barrier and wait group, who is still at work, and who has failed.

A pod that arrives on success cannot do so itself, because it has ended by then. The controller arrives for it. It also
withdraws arrivals that no longer stand, as when a Job runs again. The pure function `roster` decides all of that from
the known pods and Jobs, and this module writes the result to Redis.

A *place* is where pods arrive: a barrier or wait group, or one key of it. A *stand-in* takes the part of a Job's pod
that is not known, so that the Job's status can count for it.

Other terms:

- To *arrive* is to be counted at a place.
- A *key* is one copy of a keyed object. By default a pod uses the key of its *run*, such as tonight's date.
- An *epoch* lasts until the object is reset or created again. Pods that ended in an earlier epoch do not count.
- A pod's *work* is the name that it shares with its retries, such as its Job's name. Each of them is an *attempt*.
- A *snapshot* (`status`) is the state of an object or a key, as read from Redis.
- A *tombstone* is a ConfigMap with the last state of a deleted pod or Job.
- *Superseded* means cancelled in favour of another Job by a mutex's `onConflict`.
"""

import asyncio
import logging
from collections import defaultdict
from functools import partial
from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.arrivals import attempt_cache as attempt_cache_module
from konductor_core.controller.pods.arrivals.epochs import EpochCache
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import BelowZero, Denied, InvalidInput, NotFound, Unavailable
from konductor_core.explain.live.statuses import failures
from konductor_core.flows.maintenance import gated_waiters, object_metadata, pod_arrivals
from konductor_core.flows.opening import barriers
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.kube_client import ApiError
from konductor_core.models import BarrierStatus, Failure, WaitGroupStatus
from konductor_core.pods.annotations import ARRIVES, CONNECTION_SECRET
from konductor_core.rule_flows.superseded import are_superseded, with_followers
from konductor_core.rules.arrivals import tombstones
from konductor_core.rules.arrivals.leftovers import leftovers
from konductor_core.rules.arrivals.outcomes import replaceable_until
from konductor_core.rules.arrivals.roster import Times, roster, work_of
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.participants import Participant
from konductor_core.values.similar import kind_advice

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.arrivals.blocked import BlockedLatches
    from konductor_core.controller.pods.arrivals.epochs import EpochStart
    from konductor_core.flows.opening.barriers import Arrived
    from konductor_core.flows.opening.waitgroups import Counted
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.rules.arrivals.attempts import ArrivalTarget, Attempt
    from konductor_core.rules.arrivals.jobs import Job
    from konductor_core.rules.arrivals.participants import Entry
    from konductor_core.rules.arrivals.roster import Roster

__all__ = ["ArrivalReporter"]

log = logging.getLogger(__name__)

RETRY_INTERVAL_S: Final = 60.0
"""Seconds between two reports to an object that does not exist or cannot open, in case a change was not noticed."""
LIST_SPACING_S: Final = 1.0
"""Minimum seconds between two lists of who is at work or has failed at one place. A list costs Redis time per pod."""


class ArrivalReporter:
    """Reports the arrivals and failures of the pods in an `AttemptCache`, on the active replica.

    The caller must pass every snapshot of an object or a key to `note`.
    """

    def __init__(
        self,
        attempt_cache: attempt_cache_module.AttemptCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        blocked: BlockedLatches,
    ) -> None:
        self._attempt_cache = attempt_cache
        self._store = store
        self._recorder = recorder
        self._blocked = blocked
        self.is_local = False
        """True in a local run, which lists failures without delay, and without advice that needs a cluster."""
        self.on_arrival: Callable[[ObjectRef, Attempt, Arrived | Counted], None] = lambda *_: None
        """Called with the place, the pod and Redis' answer after each arrival."""
        self._epochs = EpochCache(api, store)
        self._queue = object_queue(self._serve_place, workers=8, spacing=0.02, longest_spacing=0.1)
        self._crowded_namespaces: set[str] = set()
        """The namespaces that were at their limit of tombstones at the last check."""
        self._unreported: set[ObjectRef] = set()
        """The places with changes that Redis does not have yet."""
        self._seen_epochs: dict[ObjectRef, str] = {}
        self._listed_at: dict[ObjectRef, float] = {}
        """When each place last got its list of who is at work or has failed. By the clock of the event loop."""
        self._absent_since: dict[ObjectRef, float] = {}
        """Since when each place has been found missing in Redis. By the clock of the event loop."""
        self._seen_running: set[str] = set()
        """The UIDs of the pods that were seen unfinished since this replica became active. Such a pod counts in
        whichever epoch is current when it ends.
        """
        self._settled: defaultdict[str, set[str]] = defaultdict(set)
        """What need not be done again for each pod, by its UID. An entry is an object that has the pod's result,
        `left OBJECT` for a final withdrawal, `excluded MOMENT` for a pod of a deleted Job, or the message of an Event
        about a missing object.
        """
        self._withdrawn: defaultdict[str, set[str]] = defaultdict(set)
        """By a stopped pod's UID, the objects that have withdrawn the arrival that it made itself. The pod gets that
        arrival back if its Job counts the pod.
        """
        self._repeats: dict[ObjectRef, set[pod_arrivals.Repeat]] = {}
        """For each place, the new attempts at some work for which the earlier arrivals have been withdrawn."""
        self._failures: dict[ObjectRef, list[Failure]] = {}
        """The failures in each place's last list."""
        self._work_ended_ms: defaultdict[ObjectRef, dict[str, int]] = defaultdict(dict)
        """For each place and each piece of work that this replica has arrived for: when it ended, in ms since 1970."""
        self._by_status: defaultdict[ObjectRef, set[str]] = defaultdict(set)
        """For each place, the UIDs of the Jobs whose stand-ins have been counted."""
        attempt_cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Report until cancelled, first for the pods that ended while this replica was not active."""
        attempt_cache = self._attempt_cache
        self._seen_running = {uid for uid, pod in attempt_cache.pods.items.items() if not pod.is_over}
        attempt_cache.changed = self._enqueue
        attempt_cache.is_reported = lambda place: self._unreported.isdisjoint({place, place.parent})
        try:
            for parent in attempt_cache.places:
                self._enqueue_keys(parent)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._queue.run())
                while True:
                    await asyncio.sleep(attempt_cache_module.CLEANUP_INTERVAL_S)
                    try:
                        await self._report_crowded()
                        await attempt_cache.clear_tombstones()
                    except (ApiError, Unavailable) as error:
                        log.debug("cannot delete tombstones: %s", error)
        finally:
            attempt_cache.changed = lambda _: None
            attempt_cache.is_reported = None
            for records in (self._settled, self._withdrawn, self._repeats, self._work_ended_ms, self._by_status):
                records.clear()

    async def _report_crowded(self) -> None:
        """Write an Event in each namespace that has just reached its limit of tombstones."""
        crowded = set(self._attempt_cache.crowded())
        for namespace in crowded - self._crowded_namespaces:
            about = ObjectRef("Secret", namespace, CONNECTION_SECRET)
            await self._recorder.emit(about, "", "TooManyTombstones", tombstones.limit_reached())
        self._crowded_namespaces = crowded

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Queue another report if a snapshot shows a new epoch, or failures that may keep the object from opening."""
        if ref.kind == Kind.GATE:
            self._blocked.note_gate(ref, status)
        if ref.kind not in ARRIVES:
            return
        is_superseded = isinstance(status, BarrierStatus | WaitGroupStatus) and status.is_superseded
        if failures(status) or is_superseded or ref in self._blocked:
            self._enqueue(ref)
        if status is None:
            self._seen_epochs.pop(ref, None)
        elif self._seen_epochs.get(ref) != status.epoch:
            self._seen_epochs[ref] = status.epoch
            self._enqueue_keys(ref)

    def repeat(self, namespace: str) -> None:
        """Arrive again for all pods of a namespace whose data Redis had lost. An arrival that survived counts once."""
        for uid, pod in self._attempt_cache.pods.items.items():
            if pod.namespace == namespace and uid in self._settled:
                del self._settled[uid]
                self._seen_running.discard(uid)
        for place in {*self._repeats, *self._by_status}:
            if place.namespace == namespace:
                self._forget(place)
        for parent in self._attempt_cache.places:
            if parent.namespace == namespace:
                self._enqueue_keys(parent)

    def _pod_changed(self, uid: str, _before: Attempt | None, after: Attempt | None) -> None:
        """Remember a pod that is seen unfinished, and drop all that is kept of a pod that the cache has forgotten."""
        if after is None:
            self._seen_running.discard(uid)
            self._settled.pop(uid, None)
            self._withdrawn.pop(uid, None)
        elif not after.is_over:
            self._seen_running.add(uid)

    def _forget(self, place: ObjectRef) -> None:
        self._repeats.pop(place, None)
        self._work_ended_ms.pop(place, None)
        self._by_status.pop(place, None)

    def _enqueue(self, place: ObjectRef) -> None:
        """Queue a report. Until it is done, the `AttemptCache` keeps the deleted pods of the place."""
        self._unreported.add(place)
        self._queue.add(place)

    def _enqueue_keys(self, ref: ObjectRef) -> None:
        """Queue the places at which pods arrive: the key that `ref` names, or else all keys of the object."""
        keys = self._attempt_cache.places.get(ref.parent, {})
        wanted_keys = keys.keys() & {ref.key} if ref.key else keys.keys()
        for key in wanted_keys:
            self._enqueue(ref._replace(key=key))

    async def _serve_place(self, place: ObjectRef) -> float | None:
        """Report to one object or key; return the seconds until the next report, or None."""
        # The epoch is None if the object does not exist. Only a keyed object has a `key_ttl_ms`.
        parent_epoch = await self._store.run(object_metadata.epoch_of(keys_of(place.parent)))
        may_be_keyed = parent_epoch is None or parent_epoch.key_ttl_ms > 0
        pods = self._pods_at(place, is_keyed=may_be_keyed)
        for pod, _ in pods:
            await self._attempt_cache.fetch_job(pod)

        is_missing = parent_epoch is None
        if parent_epoch is not None:
            try:
                if pause := await self._report(place, parent_epoch, pods):
                    return pause
            except NotFound:
                is_missing = True
            except InvalidInput:
                # The key is wrong or missing, and the pods get an Event about that when they arrive. The place may have
                # been valid, and unable to open, before its object was replaced.
                await self._blocked.note(place, 0)
        self._unreported.discard(place)

        if is_missing:
            # An object that does not exist is not reported as unable to open.
            await self._blocked.note(place, 0)
            if pods:
                await self._exclude_leftovers(place, pods, None)  # they may be waiting for the object's creation
                await self._report_missing_object(place, pods)
                return RETRY_INTERVAL_S
        self._absent_since.pop(place, None)
        # Forget a place at which no pod arrives any more.
        if not pods:
            self._listed_at.pop(place, None)
            self._failures.pop(place, None)
            self._forget(place)
            self._epochs.forget(place)
            self._queue.forget(place)
        return RETRY_INTERVAL_S if place in self._blocked else None

    def _pods_at(self, place: ObjectRef, *, is_keyed: bool) -> list[tuple[Attempt, ArrivalTarget]]:
        """Return the pods that arrive at a place, each with its target.

        The cache files each pod under its key or run. If the object is not keyed, the pods of all runs arrive at the
        object itself, and only pods that name a key explicitly are left for a place with a key.
        """
        targets_by_key = self._attempt_cache.places.get(place.parent, {})
        groups = [targets_by_key.get(place.key, {})] if is_keyed or place.key else targets_by_key.values()
        # The pods that are filed under this run arrive at the object itself, so that needs a report.
        if place.key and not is_keyed:
            self._enqueue(place.parent)
        return [
            (self._attempt_cache.pods.items[uid], target)
            for targets in groups
            for uid, target in targets.items()
            if is_keyed or target.object == place.id
        ]

    async def _report(
        self, place: ObjectRef, parent_epoch: object_metadata.Epoch, pods: list[tuple[Attempt, ArrivalTarget]]
    ) -> float:
        """Write the roster of a place to Redis. Return 0 if that is complete, or else the seconds until the next try.

        Raises `NotFound`, `InvalidInput`.
        """
        # 1. Make the roster. Take the Jobs before any await: a Job that is newer than `pods` would hide that Konductor
        # has stopped one of them.
        job_uids = {pod.job_uid for pod, _ in pods} & self._attempt_cache.jobs.keys()
        jobs = {uid: self._attempt_cache.jobs[uid] for uid in job_uids}
        keys = keys_of(place)
        own_epoch = await self._store.run(object_metadata.epoch_of(keys)) if place.key else parent_epoch
        start = await self._epochs.start(place, own_epoch, parent_epoch)
        await self._exclude_leftovers(place, pods, start if own_epoch else None)
        times = await self._times(place, start, jobs)
        jobs = {uid: self._attempt_cache.date_deletion(job, times.now_ms) for uid, job in jobs.items()}
        if await self._attempt_cache.lacks_pod_ends(jobs.values(), [pod for pod, _ in pods]):
            return LIST_SPACING_S
        place_roster = roster(pods, jobs, times, self._by_status[place])
        may_replace_job = any(replaceable_until(job) > times.now_ms for job in jobs.values())

        # 2. Withdraw. This comes before the arrivals, because one of those may open the object.
        await self._withdraw(place, place_roster)

        # 3. Arrive.
        for entry in place_roster.done:
            if entry.target.object not in self._settled[entry.pod.uid]:
                await self._arrive_for_pod(place, entry, start)
                self._settled[entry.pod.uid].add(entry.target.object)
        for uid, stand_ins in place_roster.by_status.items():
            await self._arrive_by_status(place, stand_ins, start)
            self._by_status[place].add(uid)

        # 4. List who is at work and who has failed, unless the last list is too recent.
        now = asyncio.get_running_loop().time()
        if place in self._listed_at and not self.is_local:
            pause = self._listed_at[place] + LIST_SPACING_S - now
            if pause > 0:
                return pause
        lost_arrivals = await self._list_participants(place, place_roster, own_epoch.id if own_epoch else "")
        self._listed_at[place] = now
        await self._blocked.note(place, lost_arrivals)
        # The roster changes without any event when the time is up in which an ended Job may be replaced.
        return LIST_SPACING_S if may_replace_job else 0.0

    async def _exclude_leftovers(
        self, place: ObjectRef, pods: list[tuple[Attempt, ArrivalTarget]], start: EpochStart | None
    ) -> None:
        """Keep the pods of deleted Jobs from counting for a later run. `start` is None if the place does not exist."""
        reset_ms = start.at_ms if start and start.is_reset else 0
        moments = leftovers(pods, self._attempt_cache.jobs, reset_ms=reset_ms, exists=start is not None)
        new_moments = {
            uid: moment for uid, moment in moments.items() if f"excluded {moment}" not in self._settled.get(uid, ())
        }
        if not new_moments:
            return
        await self._store.run(pod_arrivals.exclude(keys_of(place.parent), new_moments))
        for uid, moment in new_moments.items():
            self._settled[uid].add(f"excluded {moment}")

    async def _list_participants(self, place: ObjectRef, place_roster: Roster, epoch_id: str) -> int:
        """Write who is at work and who has failed. Return the number of lost arrivals that keep the place closed."""
        earlier_failures = self._failures.get(place, ())
        find_jobs = partial(self._attempt_cache.find_jobs, place.namespace)
        # `with_followers` marks the failures that only follow from superseded work, and so need no action.
        expected = await self._store.run(
            with_followers(place, place_roster.expected.values(), earlier_failures, find_jobs)
        )
        self._failures[place] = [row.failure for row in expected if row.failure]
        flow = pod_arrivals.report(
            keys_of(place),
            expected,
            place_roster.unlisted,
            epoch_id,
            is_gang_queued=place_roster.is_gang_queued,
            began_ms=place_roster.began_ms,
            is_local=self.is_local,
        )
        return await self._store.run(flow) or 0

    async def _times(self, place: ObjectRef, start: EpochStart, jobs: dict[str, Job]) -> Times:
        """Return the times that `roster` needs. Redis is read only if a Job has ended: else the epoch is enough."""
        if all(job.is_active for job in jobs.values()):
            return Times(epoch_ms=start.at_ms)
        latch = await self._store.run(gated_waiters.latch(keys_of(place)))
        now_ms = await self._store.now_ms(place.namespace)
        opened_ms = latch.opened_ms if latch else 0
        reset_ms = start.at_ms if start.is_reset else 0
        return Times(now_ms, epoch_ms=start.at_ms, cycle_ms=max(opened_ms, reset_ms))

    async def _withdraw(self, place: ObjectRef, place_roster: Roster) -> None:
        """Take back the arrivals that no longer stand."""
        keys = keys_of(place)

        # The arrivals for work that a new attempt does again, as when the Job `load` is deleted and created anew.
        repeats = set(place_roster.repeats.values())
        new_repeats = repeats - self._repeats.get(place, set())
        await self._withdraw_repeated(place, sorted(new_repeats))
        self._repeats[place] = repeats

        # The arrivals that pods have made themselves, where the pod that replaces them would count a second time.
        if place.kind != Kind.BARRIER:
            return
        for pod, target, participant in place_roster.left:
            mark = f"left {target.object}"
            if mark in self._settled[pod.uid]:
                continue
            # A *gang* is a group of pods that wait for each other at the barrier, so that they start together.
            if target.on == "gang":
                await self._store.run(barriers.withdraw(keys, participant, pod.uid))
            else:
                # A pod without the annotation `work`, as in formats 1 and 2, has arrived under its own UID.
                arrived_as = participant if pod.work else Participant(pod.uid)
                if await self._store.run(barriers.withdraw(keys, arrived_as)):
                    self._withdrawn[pod.uid].add(target.object)
            if pod.is_over:  # else its container may still arrive
                self._settled[pod.uid].add(mark)

    async def _withdraw_repeated(self, place: ObjectRef, repeats: list[pod_arrivals.Repeat]) -> None:
        """Take back the arrivals of earlier attempts at the work that `repeats` do again.

        Redis keeps an arrival that is later than the creation of the new attempt. But this replica may have arrived
        that late for work that had ended before. For such work, the present time is sent in place of the creation.

        For example, `load` succeeds at 10:00 and is created again at 10:01, but its first success reaches Redis only at
        10:02. That arrival must be withdrawn too.
        """
        ended_ms = self._work_ended_ms[place]
        repeats_of_own_arrivals = {repeat for repeat in repeats if ended_ms.get(repeat.work, inf) <= repeat.created_ms}
        if repeats_of_own_arrivals:
            now_ms = await self._store.now_ms(place.namespace)
            repeats = [
                repeat._replace(created_ms=now_ms) if repeat in repeats_of_own_arrivals else repeat
                for repeat in repeats
            ]
        await self._store.run(pod_arrivals.withdraw_repeated(keys_of(place), repeats))
        for repeat in repeats_of_own_arrivals:
            ended_ms.pop(repeat.work, None)

    async def _arrive_for_pod(self, place: ObjectRef, entry: Entry, start: EpochStart) -> None:
        """Arrive for a pod that is done, if Redis lacks its arrival or has it only under a UID. Raises `NotFound`.

        `start` is the start of the current epoch, and `start.includes(pod)` says whether the pod ended after it.
        """
        pod, target, participant = entry
        keys = keys_of(place)
        if entry.is_by_controller:
            needs_arrival = pod.uid in self._seen_running or start.includes(pod)
        elif start.includes(pod):
            # The pod has arrived by itself. If that was withdrawn while it worked, restore it, even though the pod
            # did not arrive again.
            record = await self._store.run(pod_arrivals.attempt_record_of(keys, participant.id, participant.uid))
            needs_arrival = record.is_withdrawn or target.object in self._withdrawn.get(pod.uid, ())
        else:
            needs_arrival = False
        # An arrival that Redis has only under a UID is repeated, to tell Redis which work it stands for.
        if not needs_arrival and not await self._store.run(pod_arrivals.has_arrived(keys, participant.uid)):
            return
        may_have_arrived_by_pod_uid = not pod.work and participant.uid != pod.uid
        if may_have_arrived_by_pod_uid and await self._store.run(pod_arrivals.has_arrived(keys, pod.uid)):
            return  # the pod counts under its own UID, and its Job is no longer there to say for which work
        await self._arrive(place, entry, f"ended/{pod.uid}")

    async def _arrive_by_status(self, place: ObjectRef, stand_ins: list[Entry], start: EpochStart) -> None:
        """Arrive for the stand-ins of one Job, unless Redis has already counted that Job or enough of its pods."""
        if not stand_ins or not start.includes(stand_ins[0].pod):
            return
        pod, _, first_participant = stand_ins[0]
        attempt_record = await self._store.run(
            pod_arrivals.attempt_record_of(keys_of(place), first_participant.id, pod.job_uid)
        )
        # `has_counted`: the Job has counted as one participant. The number of pods is not compared for a stand-in with
        # a completion index.
        if attempt_record.has_counted or (attempt_record.pods >= len(stand_ins) and not pod.index):
            return
        for entry in stand_ins:
            await self._arrive(place, entry, f"ended/{entry.participant.uid}")

    async def _arrive(self, place: ObjectRef, entry: Entry, request: str) -> None:
        """Arrive for an entry. If that has no effect, write an Event about the pod, or about a stand-in's Job.

        Raises `NotFound`.
        """
        pod, _, participant = entry
        keys = keys_of(place)
        if pod.is_template:
            subject, subject_uid = pod.key._replace(kind="Job"), pod.job_uid
        else:
            subject, subject_uid = pod.key, pod.uid
        # Record the end before the call, whose reply may be lost. Work that several pods share ends with the last one.
        ended_ms = self._work_ended_ms[place]
        work = work_of(entry)
        ended_ms[work] = max(ended_ms.get(work, 0), pod.ended_ms)
        try:
            # Redis answers a repeated request ID with its first reply for a minute. So `request` differs from the
            # `pod/<uid>` of formats 1 and 2, whose stored reply is that of a call that recorded no work.
            arrival = await self._store.run(pod_arrivals.arrive_once(keys, participant, request, caller=pod.uid))
        except (Denied, InvalidInput) as error:  # `InvalidInput` means a wrong or a missing key
            text = f"{error}: {error.hint}" if error.hint else str(error)
            is_leftover = not isinstance(error, BelowZero | InvalidInput)  # which needs no action
            await self._recorder.emit(subject, subject_uid, "NotCounted", text, is_normal=is_leftover)
            return
        self.on_arrival(place, pod, arrival)
        # Only an arrival that this call has counted is logged, and reported if the object has failed.
        if not arrival.counted:
            return
        log.info("%s: arrived for pod %s, %s", place, pod.name, arrival.summary)
        if arrival.phase != "Failed":
            return
        if latch := await self._store.run(gated_waiters.latch(keys)):
            text = f"{place.id} has failed: {latch.reason}"
            is_normal = await self._store.run(are_superseded(place.namespace, [place.id]))
            if not is_normal:
                remedy = f"koncli {keys.kind.key} reopen {place.target} -n {place.namespace}"
                text += f". The arrival is kept, and takes effect after: {remedy}"
            await self._recorder.emit(subject, subject_uid, "NotCounted", text, is_normal=is_normal)

    async def _report_missing_object(self, place: ObjectRef, pods: list[tuple[Attempt, ArrivalTarget]]) -> None:
        """Write an Event about each pod that is done, once the object at which it arrives has been missing a while."""
        now = asyncio.get_running_loop().time()
        if now < self._absent_since.setdefault(place, now) + RETRY_INTERVAL_S:
            return
        text = kind_advice(place) or f"{place.parent.id} does not exist yet: apply its manifest, or correct the name"
        # Passing all Jobs as settled leaves `by_status` empty, which is not needed here.
        done = roster(pods, self._attempt_cache.jobs, Times(), self._attempt_cache.jobs).done
        for pod, target, _ in filter(attrgetter("is_by_controller"), done):
            if self._settled[pod.uid].isdisjoint({target.object, text}):
                await self._recorder.emit(pod.key, pod.uid, "NotCounted", text)
                self._settled[pod.uid].add(text)
