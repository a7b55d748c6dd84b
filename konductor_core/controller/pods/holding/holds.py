"""Renews the leases of `konductor.io/hold-until` between pods, and ends them with their Job or barrier.

Redis lists the holds of each namespace, so that another replica continues them.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows import holds
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import ENABLED_LABEL, Annotation
from konductor_core.rule_flows.superseded import judge_hold
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.lifecycle.decisions import keeps_hold
from konductor_core.values.holds import HoldEnd

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.pods.arrivals.attempt_cache import AttemptCache
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.flows.holds import TendedHold, Verdict
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["HoldManager"]

RETRY: Final = 1.0
"""Seconds until the next look at a namespace that is not restored yet, or at a Job that the API did not show."""
API_TIMEOUT: Final = 2.0
"""Seconds for which the renewals of a namespace wait for the API."""


class HoldManager:
    """`note` must be called with every snapshot. `attempt_cache` watches the Jobs."""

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
            self._work, workers=4, spacing=0.05, longest_spacing=0.2, group=str, outages=(Unavailable,)
        )
        self._known: defaultdict[str, dict[str, TendedHold]] = defaultdict(dict)
        self._due: dict[tuple[str, str], float] = {}
        """The next renewal by namespace and holder. A hold that is not here is due."""
        self._ended_by: defaultdict[ObjectRef, set[tuple[str, str]]] = defaultdict(set)
        cache.pods.event_handlers.append(self._pod_changed)
        attempt_cache.living.event_handlers.append(lambda key, *_: self._look_at(key))

    async def run(self) -> None:
        """Renew and end holds until cancelled, first those of the replica that was active before."""
        self._due.clear()
        for namespace in self._cache.namespaces_in_use(ENABLED_LABEL):
            self._queue.add(namespace)
        await self._queue.run()

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Look at the holds that an object has, or may end."""
        if not isinstance(status, PermitStatus):
            self._look_at(key.parent)
        elif any(each.hold and not self._is_tended(key, each.holder) for each in status.holders):
            self._queue.add(key.namespace)

    def _is_tended(self, key: ObjectRef, holder: str) -> bool:
        hold = self._known.get(key.namespace, {}).get(holder)
        if hold and hold.is_held and any(each.id == key.id for each in hold.seen):
            return True
        self._due.pop((key.namespace, holder), None)
        return False

    def _look_at(self, end: ObjectRef) -> None:
        for namespace, holder in self._ended_by.get(end, ()):
            self._due.pop((namespace, holder), None)
            self._queue.add(namespace)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Look for holds that no snapshot shows: those of a busy object, and those of superseded pods."""
        pod = after or before
        if pod and Annotation.HOLD_UNTIL in pod.annotations and (before and before.phase) != (after and after.phase):
            host = pod.annotations.get(Annotation.ACQUIRE_NAMESPACE, "").strip() or key.namespace
            if self._cache.invites(host, key.namespace):
                self._queue.add(host)

    async def _work(self, namespace: str) -> float | None:
        """Renew the holds of a namespace that are due, then judge them; return the seconds until the next."""
        known = self._known[namespace]
        if not self._cache.is_in_use(namespace, ENABLED_LABEL):
            for hold in known.values():
                hold.seen.clear()
        elif not await self._store.run(namespace_markers.is_marked(namespace)):
            return RETRY  # a lease that is about to be restored is not lost
        else:
            for holder in await self._store.run(holds.list_holds(namespace, known)):
                self._due.pop((namespace, holder), None)
            await self._tend(namespace, [each for each in known.values() if self._left(each) <= 0])
        for hold in [each for each in known.values() if not each.seen]:
            self._forget(hold)
        if not known:
            del self._known[namespace]
            self._queue.forget(namespace)
        return min(map(self._left, known.values()), default=None)

    def _left(self, hold: TendedHold) -> float:
        return max(0.0, self._due.get((hold.namespace, hold.holder), 0.0) - asyncio.get_running_loop().time())

    async def _tend(self, namespace: str, due: list[TendedHold]) -> None:
        now, has_api = asyncio.get_running_loop().time(), True
        for hold in due:
            async with self._error_reporter.contained(namespace, f"cannot renew the leases of {hold.holder}"):
                await self._store.run(holds.renew(hold))
            self._due[namespace, hold.holder] = now + hold.pause
        for hold in due:
            try:
                await self._store.run(holds.conclude(hold, await self._judge(hold, has_api=has_api)))
            except (ApiError, ApiUnavailable, TimeoutError):
                has_api, hold.pause = False, min(hold.pause, RETRY)
            except Unavailable:
                raise
            except KonductorError:
                await self._store.run(holds.conclude(hold, "give-up"))
            if (namespace, hold.holder) in self._due:  # else its Job or barrier has changed meanwhile
                self._due[namespace, hold.holder] = now + hold.pause

    async def _judge(self, hold: TendedHold, *, has_api: bool) -> Verdict:
        """Return whether a hold goes on. Users of a namespace can list any hold there, so others' names are checked."""
        end = HoldEnd.of(hold.holder, hold.namespace)
        if end is None or not self._cache.invites(hold.namespace, end.ref.namespace):
            return "Unknown" if end is None else "give-up"
        self._ended_by[end.ref.parent].add((hold.namespace, hold.holder))
        if not end.uid:
            is_whole = await self._store.run(namespace_markers.is_marked(end.ref.namespace))
            is_restoring = not is_whole and self._cache.is_in_use(end.ref.namespace, ENABLED_LABEL)
            return "keep" if is_restoring else await self._store.run(judge_hold(hold, end.ref))
        self._attempt_cache.watch(end.ref.namespace)
        if keeps_hold(self._attempt_cache.living.items.get(end.ref), end):
            return "keep"
        if not has_api:
            raise TimeoutError
        async with asyncio.timeout(API_TIMEOUT):  # the watch may be behind
            body = await self._api.get(end.ref)
        return "keep" if keeps_hold(None if body is None else Job.of(body), end) else "JobEnded"

    def _forget(self, hold: TendedHold) -> None:
        del self._known[hold.namespace][hold.holder]
        self._due.pop((hold.namespace, hold.holder), None)
        if end := HoldEnd.of(hold.holder, hold.namespace):
            self._ended_by[end.ref.parent].discard((hold.namespace, hold.holder))
            if not self._ended_by[end.ref.parent]:
                del self._ended_by[end.ref.parent]
