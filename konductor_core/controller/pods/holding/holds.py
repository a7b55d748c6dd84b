"""Keeps the locks of `konductor.io/hold-until` between pods, and ends them with their Job or barrier.

A *hold* is a lock that belongs to a whole Job or pipeline run, rather than to one pod. Between two of its pods, no
sidecar renews its leases, so the controller does. The hold's holder name says which Job or barrier ends it.

Redis lists the holds of each namespace, so that another replica can continue them.

A *snapshot* (`status`) is the state of a lock or barrier, as read from Redis.
"""

import asyncio
from collections import defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows import holds
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import ENABLED_LABEL, Annotation
from konductor_core.rule_flows.superseded import judge_hold
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.lifecycle.decisions import keeps_hold
from konductor_core.values.holds import HoldEnd

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.pods.arrivals.attempt_cache import AttemptCache
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.flows.holds import TendedHold, Verdict
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["HoldManager"]

RETRY_DELAY_S: Final = 1.0
"""Seconds until the next attempt, if a namespace is not restored yet or the API did not answer about a Job."""
API_TIMEOUT_S: Final = 2.0
"""Seconds for which the renewals of a namespace wait for the API."""


class HoldManager:
    """Renews each hold, and ends it when its Job or barrier has finished or is gone.

    The caller must pass every snapshot to `note`. The Jobs come from the watches of `attempt_cache`.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        attempt_cache: AttemptCache,
        error_reporter: ErrorReporter,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._attempt_cache = attempt_cache
        self._error_reporter = error_reporter
        self._queue: WorkQueue[str] = WorkQueue(
            self._serve_namespace, workers=4, spacing=0.05, longest_spacing=0.2, group=str, outages=(Unavailable,)
        )
        self._holds: defaultdict[str, dict[str, TendedHold]] = defaultdict(dict)
        """The known holds by namespace, and then by holder name."""
        self._renew_at: dict[tuple[str, str], float] = {}
        """The loop time of each hold's next renewal, by namespace and holder name. A hold that is missing is due."""
        self._ended_by: defaultdict[ObjectRef, set[tuple[str, str]]] = defaultdict(set)
        """For each Job or barrier, the namespace and holder name of the holds that it ends."""
        self.is_own: Callable[[TendedHold], bool] = lambda _: True
        """Returns whether a hold is this controller's. A local run leaves the other holds of its Redis alone."""
        cache.pods.event_handlers.append(self._pod_changed)
        attempt_cache.living.event_handlers.append(lambda ref, *_: self._queue_holds_ended_by(ref))

    async def run(self) -> None:
        """Renew and end holds until cancelled, first those of the replica that was active before."""
        self._renew_at.clear()
        for namespace in self._cache.namespaces_in_use(ENABLED_LABEL):
            self._queue.add(namespace)
        await self._queue.run()

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Queue the holds that a snapshot concerns: new ones at a lock, or those that a barrier may end."""
        if not isinstance(status, PermitStatus):
            self._queue_holds_ended_by(ref.parent)
        elif any(lease.hold and not self._is_tended(ref, lease.holder) for lease in status.holders):
            self._queue.add(ref.namespace)

    def _is_tended(self, ref: ObjectRef, holder: str) -> bool:
        """Return whether this replica already renews a hold's lease of an object. If not, make the hold due."""
        hold = self._holds.get(ref.namespace, {}).get(holder)
        # `hold.seen` has the objects of which the hold is known to have leases.
        if hold and hold.is_held and any(keys.id == ref.id for keys in hold.seen):
            return True
        self._renew_at.pop((ref.namespace, holder), None)
        return False

    def _queue_holds_ended_by(self, end: ObjectRef) -> None:
        """Have the holds judged now that the Job or barrier `end` would end, because it has changed."""
        for namespace, holder in self._ended_by.get(end, ()):
            self._renew_at.pop((namespace, holder), None)
            self._queue.add(namespace)

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Look for new holds when a pod with `hold-until` changes its phase.

        Snapshots do not show all holds: not those of a busy object, and not those of superseded pods, which a mutex's
        `onConflict` has cancelled in favour of another Job.
        """
        pod = after or before
        if pod is None or Annotation.HOLD_UNTIL not in pod.annotations:
            return
        old_phase = before.phase if before else None
        new_phase = after.phase if after else None
        if old_phase == new_phase:
            return
        # The *host* is the namespace of the pod's locks. `invites` says whether the pod may use them.
        host = pod.annotations.get(Annotation.ACQUIRE_NAMESPACE, "").strip() or ref.namespace
        if self._cache.invites(host, ref.namespace):
            self._queue.add(host)

    async def _serve_namespace(self, namespace: str) -> float | None:
        """Renew and judge the due holds of a namespace. Return the seconds until the next is due, or None."""
        known_holds = self._holds[namespace]
        # `hold.seen` has the objects of which a hold has leases. A hold without any is forgotten below.
        if not self._cache.is_in_use(namespace, ENABLED_LABEL):
            for hold in known_holds.values():
                hold.seen.clear()
        elif not await self._store.is_marked(namespace):
            return RETRY_DELAY_S  # Redis has lost its data, and a lease that is about to be restored is not lost
        else:
            changed_holders = await self._store.run(holds.list_holds(namespace, known_holds))
            for holder in changed_holders:
                self._renew_at.pop((namespace, holder), None)
            for hold in [hold for hold in known_holds.values() if not self.is_own(hold)]:
                self._forget(hold)
            due_holds = [hold for hold in known_holds.values() if self._seconds_until_renewal(hold) <= 0]
            await self._renew_and_judge(namespace, due_holds)

        holds_without_objects = [hold for hold in known_holds.values() if not hold.seen]
        for hold in holds_without_objects:
            self._forget(hold)
        if not known_holds:
            del self._holds[namespace]
            self._queue.forget(namespace)
        return min((self._seconds_until_renewal(hold) for hold in known_holds.values()), default=None)

    def _seconds_until_renewal(self, hold: TendedHold) -> float:
        return max(0.0, self._renew_at.get((hold.namespace, hold.holder), 0.0) - asyncio.get_running_loop().time())

    async def _renew_and_judge(self, namespace: str, due_holds: list[TendedHold]) -> None:
        """Renew all of these holds first, and then end those whose Job or barrier is over."""
        now = asyncio.get_running_loop().time()
        for hold in due_holds:
            async with self._error_reporter.contained(namespace, f"cannot renew the leases of {hold.holder}"):
                await self._store.run(holds.renew(hold))
            self._renew_at[namespace, hold.holder] = now + hold.pause

        is_api_up = True
        for hold in due_holds:
            try:
                verdict = await self._judge(hold, is_api_up=is_api_up)
                await self._store.run(holds.conclude(hold, verdict))
            except ApiError, ApiUnavailable, TimeoutError:
                is_api_up = False  # a timeout for each further hold would delay the next renewals
                hold.pause = min(hold.pause, RETRY_DELAY_S)
            except Unavailable:
                raise
            except KonductorError:
                await self._store.run(holds.conclude(hold, "give-up"))
            if (namespace, hold.holder) in self._renew_at:  # else its Job or barrier has changed meanwhile
                self._renew_at[namespace, hold.holder] = now + hold.pause

    async def _judge(self, hold: TendedHold, *, is_api_up: bool) -> Verdict:
        """Return whether a hold goes on, or how it ends.

        `keep` lets it go on. With `give-up`, it counts as lost for later pods. Any other verdict ends it.

        Raises `TimeoutError` if the verdict needs the API, and the API is slow or has just failed.
        """
        end = HoldEnd.of(hold.holder, hold.namespace)
        if end is None:  # the holder name names no Job or barrier
            return "Unknown"
        # Users of a namespace can list any hold there, also one that names a Job or barrier of another team. Give it up
        # unless that team's namespace may use this one's locks.
        if not self._cache.invites(hold.namespace, end.ref.namespace):
            return "give-up"
        self._ended_by[end.ref.parent].add((hold.namespace, hold.holder))

        # A barrier ends the hold. While Redis is being restored, a missing barrier is not a deleted one.
        is_ended_by_barrier = not end.uid  # only a Job is named with its UID
        if is_ended_by_barrier:
            if await self._awaits_restore(end.ref.namespace):
                return "keep"
            verdict = await self._store.run(judge_hold(hold, end.ref))
            if verdict != "Deleted":
                return verdict
            # Redis may have lost the barrier just after the first look at the marker.
            if await self._awaits_restore(end.ref.namespace):
                return "keep"
            # The restore may also have ended before the second look. The barrier is then back.
            return await self._store.run(judge_hold(hold, end.ref))

        # A Job ends the hold. The watch may be behind, so the API must confirm that the Job is over.
        self._attempt_cache.watch(end.ref.namespace)
        if keeps_hold(self._attempt_cache.living.items.get(end.ref), end):
            return "keep"
        if not is_api_up:
            raise TimeoutError
        async with asyncio.timeout(API_TIMEOUT_S):
            body = await self._api.get(end.ref)
        job = None if body is None else Job.of(body)
        return "keep" if keeps_hold(job, end) else "JobEnded"

    async def _awaits_restore(self, namespace: str) -> bool:
        """Return whether Redis has lost the data of a namespace, and the controller is going to restore it."""
        has_data = await self._store.is_marked(namespace)
        return not has_data and self._cache.is_in_use(namespace, ENABLED_LABEL)

    def _forget(self, hold: TendedHold) -> None:
        del self._holds[hold.namespace][hold.holder]
        self._renew_at.pop((hold.namespace, hold.holder), None)
        if end := HoldEnd.of(hold.holder, hold.namespace):
            self._ended_by[end.ref.parent].discard((hold.namespace, hold.holder))
            if not self._ended_by[end.ref.parent]:
                del self._ended_by[end.ref.parent]
