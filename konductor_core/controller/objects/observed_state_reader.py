"""Reads the observed states of the objects that conditions name, and reports when those states may have changed.

An *observed state* has the few values of an object that a condition asks about. Here, a *dependent* is a Gate or a pod
that has conditions, and its *targets* are the objects that those conditions name.

States of Kubernetes' objects come from watches or from the API, and those of Konductor's kinds from Redis. A Job's
status alone can mislead. Only its pods show whether Konductor has stopped it, and only Redis shows whether it has
failed in a wait for work that a mutex's `onConflict` has *superseded*.
"""

import asyncio
from collections import Counter, defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.conditions import evaluate as gates
from konductor_core.conditions.observed_states import STATE_FROM_BODY, ObservedState, state_from_status
from konductor_core.controller.watches.awaited_objects import AwaitedObjectWatcher
from konductor_core.controller.watches.event_handlers import notify
from konductor_core.errors import InvalidInput, Unavailable
from konductor_core.kube_client import Scope
from konductor_core.pods.annotations import COORDINATED_LABEL
from konductor_core.rule_flows.condition_keys import state_of_missing
from konductor_core.rule_flows.superseded import are_superseded, job_state_and_fatal_waits, state_and_fatal_waits
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.wait_for.jobs import SeenJob
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence

    from konductor_core.conditions.selections import KnownJob
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace, Pod
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.api_kinds import ApiKind

__all__ = ["ObservedStateReader"]

REDIS_TIMEOUT_SECONDS: Final = 1.0
"""How long the judgement of a pod waits for Redis to tell why a Job has failed."""
MAX_JOBS_LISTED_SINGLY: Final = 10
"""The most Jobs whose pods are listed Job by Job. For more, one list of the namespace's pods costs less."""

_KONDUCTOR_KINDS: Final = frozenset(Kind)


class ObservedStateReader:
    """Reads observed states for all dependents, from one shared set of watches.

    Each function in `event_handlers` is called with every dependent of which a target may have changed.

    - `known_pods` returns the pods, also deleted ones, that the `AttemptCache` has under the uid of a Job or a pod.
    - `kinds` are the further kinds, such as Certificate, that an administrator has allowed in conditions.
    - `is_down` tells whether Redis is known to be unreachable.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        known_pods: Callable[[str], Awaitable[list[Attempt]]],
        kinds: Collection[ApiKind],
        *,
        is_down: Callable[[], bool] = lambda: False,
    ) -> None:
        self._is_down = is_down
        self._cache = cache
        self._api = api
        self._store = store
        self._known_pods = known_pods
        self._targets: dict[ObjectRef, frozenset[ObjectRef]] = {}
        """The targets of each dependent, each as a whole object: `gate/ready` for its key `gate/ready/v2`."""
        self._dependents: defaultdict[ObjectRef, dict[ObjectRef, None]] = defaultdict(dict)
        """The dependents of each target, the oldest first."""
        self._selectors: defaultdict[str, set[ObjectRef]] = defaultdict(set)
        """The targets that select Jobs, by their namespaces."""
        self._watched_scopes: dict[ObjectRef, frozenset[tuple[str, str]]] = {}
        """The pairs of a kind and a namespace that are watched for each dependent."""
        self._watchers: Counter[tuple[str, str]] = Counter()
        """How many dependents need the watch of each kind and namespace."""
        self._awaited_objects = AwaitedObjectWatcher(
            api, cache.workloads, kinds, changed=self.changed, kind_changed=self._kind_changed
        )
        self.event_handlers: list[Callable[[ObjectRef], None]] = []
        self.substitute: Callable[[ObjectRef], ObservedState | None] = lambda _: None
        """Returns a state to use in place of an object's own. A local run has one for the objects that it lacks."""
        cache.pods.event_handlers.append(self._pod_changed)
        cache.namespaces.event_handlers.append(self._namespace_changed)

    async def run(self) -> None:
        """Watch until cancelled."""
        await self._awaited_objects.run()

    def follow(self, dependent: ObjectRef, targets: Iterable[ObjectRef]) -> None:
        """Replace the targets whose changes are reported for a dependent. This starts no watch."""
        for target in self._targets.pop(dependent, ()):
            del self._dependents[target][dependent]
            if not self._dependents[target]:
                del self._dependents[target]
                self._selectors.get(target.namespace, set()).discard(target)
        if parents := frozenset(target.parent for target in targets):
            self._targets[dependent] = parents
        for target in parents:
            self._dependents[target][dependent] = None
            if is_selector(target.name):
                self._selectors[target.namespace].add(target)

    def watch(self, dependent: ObjectRef, targets: Iterable[ObjectRef]) -> None:
        """Replace the targets that are watched for a dependent. Konductor's own objects need no watch.

        A watch covers all objects of one kind in one namespace, and ends when no dependent needs it.
        """
        scopes = frozenset((target.kind, target.namespace) for target in targets if target.kind not in _KONDUCTOR_KINDS)
        if scopes == self._watched_scopes.get(dependent, frozenset()):
            return
        scopes_before = set(self._watchers)
        self._watchers -= Counter(self._watched_scopes.pop(dependent, ()))
        if scopes:
            self._watched_scopes[dependent] = scopes
            self._watchers.update(scopes)
        if scopes_before != self._watchers.keys():
            self._awaited_objects.want(set(self._watchers))

    def changed(self, target: ObjectRef) -> None:
        """Report the dependents of an object. Call this each time one of Konductor's objects is read from Redis."""
        for dependent in self._dependents.get(target, ()):
            notify(self.event_handlers, dependent)

    async def read(
        self, targets: Iterable[ObjectRef], home: str, *, fresh: bool, may_lack_redis: bool = False
    ) -> dict[ObjectRef, ObservedState]:
        """Return the states of the existing targets, for a dependent in the namespace `home`.

        A watch may lag, so a decision that cannot be undone needs `fresh` states, which are read from the API.

        With `may_lack_redis`, an outage of Redis is no error for a failed Job or Pod: if only Redis knows the cause of
        the failure, the state is marked `is_unverified`.
        """
        observed_states = {}
        for target in targets:
            observed_state = self.substitute(target)
            if observed_state is None:
                observed_state = await self._observed_state(target, home, fresh=fresh, may_lack_redis=may_lack_redis)
            if observed_state is not None:
                observed_states[target] = observed_state
        return observed_states

    def may_read(self, target: ObjectRef, home: str) -> bool:
        """Return whether the namespace of a target lets the dependents in the namespace `home` read it."""
        namespace = self._cache.namespaces.items.get(target.namespace)
        return target.namespace == home or namespace is None or gates.may_look(namespace.gates_from, home)

    def is_watched(self, target: ObjectRef) -> bool:
        """Return whether a watch covers the target, so that `cache.workloads` has the target if it exists."""
        return self._awaited_objects.covers(target)

    async def stopped_pods(self, job_uid: str) -> int:
        """Return how many of a Job's pods Konductor is known to have ended."""
        return sum(pod.is_ended_by_konductor for pod in await self._known_pods(job_uid))

    def job_changed(self, namespace: str, job: KnownJob) -> None:
        """Report the dependents that name or select a Job."""
        self.changed(ObjectRef("Job", namespace, job.name))
        for selector in self._selectors.get(namespace, ()):
            if job.matches(selector.name):
                self.changed(selector)

    def _kind_changed(self, kind: str) -> None:
        """Report the dependents of all objects of a further kind, because its discovery has a new result."""
        for target in self._dependents:
            if target.kind == kind:
                self.changed(target)

    def _pod_changed(self, pod_ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Report the dependents of a pod and of its Job, if Konductor may stop that pod or has done so."""
        for pod in (before, after):
            if pod is None:
                continue
            if pod.requested.acquires or (pod.attempt and pod.attempt.is_ended_by_konductor):
                self.changed(pod_ref)
                self.changed(ObjectRef("Job", pod_ref.namespace, pod.job))

    def _namespace_changed(self, name: str, before: Namespace | None, after: Namespace | None) -> None:
        """Report the dependents of a namespace's objects when its annotation `gates-from` has changed."""
        if (before and before.gates_from) != (after and after.gates_from):
            for target in [awaited for awaited in self._dependents if awaited.namespace == name]:
                self.changed(target)

    async def _observed_state(
        self, target: ObjectRef, home: str, *, fresh: bool, may_lack_redis: bool
    ) -> ObservedState | None:
        """Return the state of an object for a dependent in the namespace `home`, or None if it does not exist."""
        if not self.may_read(target, home):
            return gates.forbidden(target, home)
        if target.kind == "Service":
            return await self._awaited_objects.service(target, fresh=fresh)
        # For a built-in kind, such as Job or Deployment, the state comes from the object's JSON.
        if target.kind in STATE_FROM_BODY:
            if fresh or not await self._watch_suffices(target):
                return await self._fetch_state(target, may_lack_redis=may_lack_redis)
            watched = self._cache.workloads.items.get(target)
            return watched.observed_state if watched else None
        if target.kind not in _KONDUCTOR_KINDS:
            return await self._awaited_objects.resource(target, fresh=fresh)
        try:
            status = await self._store.read_summary(target)
        except InvalidInput as error:  # the object is not keyed, or has no key without a name
            return ObservedState(str(error))
        if status is None:
            return await self._store.run(state_of_missing(target))
        return state_from_status(status)

    async def _watch_suffices(self, target: ObjectRef) -> bool:
        """Return whether the watch's state of a workload can be used without a look at its pods."""
        watched = self._cache.workloads.items.get(target)
        if watched and "Failed" in watched.observed_state.states:
            return False
        if watched and await self.stopped_pods(watched.uid):
            return False
        # The watch may have changed the workload during the await above.
        return self._awaited_objects.covers(target) and self._cache.workloads.items.get(target) is watched

    async def _fetch_state(self, target: ObjectRef, *, may_lack_redis: bool) -> ObservedState | None:
        """Return a workload's state from the API. The watch may still show an object that has been replaced."""
        body = await self._api.get(target)
        if body is None:
            return None
        if target.kind == "Job":
            return (await self.of_jobs([SeenJob.of(body)], may_lack_redis=may_lack_redis))[0]
        # `waits` are the objects in waiting for which a pod has failed.
        observed_state, waits = state_and_fatal_waits(target.kind, body, [])
        is_superseded = await self._are_superseded(target.namespace, waits, may_lack_redis=may_lack_redis)
        return _with_cause(observed_state, is_superseded=is_superseded)

    async def of_jobs(self, jobs: Sequence[SeenJob], *, may_lack_redis: bool) -> list[ObservedState]:
        """Return the states of Jobs of one namespace, in order, corrected by what their pods show.

        The Jobs may have been deleted. `may_lack_redis` is explained at `read`.
        """
        jobs_to_check = [job for job in jobs if job.needs_pods or await self._known_pods(job.known.uid)]
        pods_by_job = await self._pods_of(jobs_to_check) if jobs_to_check else {}
        is_superseded_by_waits: dict[tuple[str, ...], bool | None] = {}
        observed_states = []
        for job in jobs:
            observed_state = job.known.observed_state
            pods = pods_by_job.get(job.known.uid, [])
            if pods is None:
                detail = "the end of a deleted pod is not known yet"
                observed_state = ObservedState("Terminating", detail=detail, run=observed_state.run, is_unverified=True)
            elif pods:
                observed_state, waits = job_state_and_fatal_waits(observed_state, job.progress, pods)
                if waits not in is_superseded_by_waits:
                    is_superseded_by_waits[waits] = await self._are_superseded(
                        job.progress.namespace, waits, may_lack_redis=may_lack_redis
                    )
                observed_state = _with_cause(observed_state, is_superseded=is_superseded_by_waits[waits])
            observed_states.append(observed_state)
        return observed_states

    async def _are_superseded(self, namespace: str, waits: Sequence[str], *, may_lack_redis: bool) -> bool | None:
        """Return whether the waits in which pods have failed did so only because of superseded work.

        Return None if `may_lack_redis` is true and Redis does not answer.
        """
        if not waits:
            return False
        if not may_lack_redis:
            return await self._store.run(are_superseded(namespace, waits))
        if not self._is_down():
            with suppress(Unavailable, TimeoutError):
                async with asyncio.timeout(REDIS_TIMEOUT_SECONDS):
                    return await self._store.run(are_superseded(namespace, waits))
        return None

    async def _pods_of(self, jobs: Sequence[SeenJob]) -> dict[str, list[Attempt] | None]:
        """Return the pods of each Job by the Job's uid: the existing pods, and the deleted ones that are cached.

        A Job gets None if one of its pods with locks is gone, and the watch has yet to show how that pod ended.
        """
        pods_by_job: dict[str, dict[str, Attempt]] = {job.known.uid: {} for job in jobs}
        selectors = [job.pod_selector for job in jobs] if len(jobs) <= MAX_JOBS_LISTED_SINGLY else [COORDINATED_LABEL]
        for selector in selectors:
            listed, _ = await self._api.snapshot(Scope("Pod", jobs[0].progress.namespace, selector), Attempt.read)
            for pod in listed:
                if pod and pod.job_uid in pods_by_job:
                    pods_by_job[pod.job_uid][pod.uid] = pod

        # Konductor may have stopped a pod that is gone, and whose end the watch has yet to show.
        lagging_uids = set()
        for watched in self._cache.pods.items.values():
            is_gone = watched.job_uid in pods_by_job and watched.uid not in pods_by_job[watched.job_uid]
            if is_gone and not watched.ended and watched.requested.acquires:
                lagging_uids.add(watched.job_uid)

        # Merge in what the `AttemptCache` has, which includes deleted pods.
        for job_uid, pods in pods_by_job.items():
            for cached in await self._known_pods(job_uid):
                pods[cached.uid] = pods[cached.uid].after(cached) if cached.uid in pods else cached
        return {uid: None if uid in lagging_uids else list(pods.values()) for uid, pods in pods_by_job.items()}


def _with_cause(observed_state: ObservedState, *, is_superseded: bool | None) -> ObservedState:
    """Return the state as superseded or unchanged, or as unverified if `is_superseded` is None."""
    if is_superseded is None:
        return observed_state.unverified("but Redis is needed to tell if it was superseded")
    return observed_state.superseded() if is_superseded else observed_state
