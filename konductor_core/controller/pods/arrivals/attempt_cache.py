"""Remembers the pods that arrive at barriers and wait groups, and their Jobs, also after their deletion.

A Job with `ttlSecondsAfterFinished: 0` may be gone before its arrival is in Redis. So every replica keeps this cache,
which needs no Redis. A replica knows a deleted pod or Job from its own watches, or from a *tombstone*: a ConfigMap with
the object's last state, which the webhook writes during the deletion.

An `Attempt` is such a pod, or a *template* that stands for the pods that a Job will make. A *place* is where a pod
arrives: a barrier or wait group, together with a key or the pod's run.

To *arrive* is to be counted there. A *key* is one copy of a keyed object, such as `v2` in `barrier/ready/v2`, and a
*run* names one execution of a pipeline, such as tonight's date. A pod is *ended by Konductor* if it was stopped after
the loss of a lease, or *superseded*: cancelled in favour of another Job by a mutex's `onConflict`.
"""

import asyncio
from collections import Counter, defaultdict
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.controller.watches.cluster_cache import Table
from konductor_core.controller.watches.reflector import NamespaceReflectors, Reflector
from konductor_core.kube_client import Scope
from konductor_core.pods.annotations import ARRIVES, COORDINATED_LABEL
from konductor_core.rules.arrivals import tombstones
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.arrivals.tombstones import LABEL, Tombstone
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import JOB_UID
from konductor_core.values.selectors import is_selector, selects

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Iterator, Sequence

    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.rules.arrivals.attempts import ArrivalTarget

__all__ = ["AttemptCache", "places_of"]

CLEANUP_INTERVAL_S: Final = 5.0
"""Seconds between two searches for deleted pods and Jobs that can be forgotten."""
RETENTION_S: Final = 60.0
"""Seconds for which a deleted pod or Job is kept while Redis works: its barrier may be created or restored meanwhile.
"""
STANDBY_RETENTION_S: Final = 600.0
"""Replaces `RETENTION_S` on a standby, which does not know what the active replica has reported."""


def places_of(pod: Attempt) -> Iterator[tuple[ObjectRef, ArrivalTarget]]:
    """Yield each place at which a pod arrives, with the pod's target. The pod's run stands for a missing key."""
    for target in pod.targets:
        ref = pod.object_of(target)
        yield ref.in_run(pod.run), target


class AttemptCache:
    """The pods that arrive somewhere and their Jobs, living or deleted.

    `system` is Konductor's namespace, which has the tombstones. `is_down()` returns whether Redis is unreachable.
    """

    def __init__(self, cache: ClusterCache, api: KubernetesClient, system: str, is_down: Callable[[], bool]) -> None:
        self._cache = cache
        self._api = api
        self._is_down = is_down
        self.pods: Table[str, Attempt] = Table()
        """The pods and the templates of Jobs, by UID."""
        self.jobs: dict[str, Job] = {}
        """The Jobs by UID, including deleted ones."""
        self.places: dict[ObjectRef, dict[str, dict[str, ArrivalTarget]]] = {}
        """The target of each pod: by object, then by key or run, then by the pod's UID."""
        self.changed: Callable[[ObjectRef], None] = lambda _: None
        """Set by the active replica. It is called with each place whose pods or Jobs have changed."""
        self.is_reported: Callable[[ObjectRef], bool] | None = None
        """Set by the active replica, and None on a standby. It returns whether Redis has all changes of a place."""
        self._job_pods: defaultdict[str, set[str]] = defaultdict(set)
        """The UIDs of each Job's pods and templates, by the Job's UID."""
        self._gone: dict[str, float] = {}
        """Since when each deleted pod or Job is gone, by UID. The time starts anew while Redis is unreachable."""
        self._caught_up: set[str] = set()
        """The UIDs of the failed Jobs for which the API has confirmed that the watch has shown all their ended pods."""
        self._namespaces: set[str] = set()
        """The namespaces whose Jobs are watched."""
        self.living: Table[ObjectRef, Job] = Table()
        """The Jobs that exist in those namespaces, by name."""
        self._tombstones: Table[ObjectRef, Tombstone] = Table()
        self._job_watch = NamespaceReflectors(api, self.living, {"Job": Job.of})
        self._tombstone_watch = Reflector(api, Scope("ConfigMap", system, LABEL), self._tombstones, Tombstone.of)
        cache.pods.event_handlers.append(self._pod_changed)
        cache.resources.event_handlers.append(self._resource_changed)
        self.living.event_handlers.append(self._job_changed)
        self._tombstones.event_handlers.append(self._tombstone_changed)

    async def run(self) -> None:
        """Watch Jobs and tombstones until cancelled, and forget what is no longer needed."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._job_watch.run())
            tasks.create_task(self._tombstone_watch.run())
            while True:
                await asyncio.sleep(CLEANUP_INTERVAL_S)
                self._forget_expired()

    async def clear_tombstones(self) -> None:
        """Delete the tombstones that no later replica needs."""
        now = asyncio.get_running_loop().time()
        for ref, tombstone in tuple(self._tombstones.items.items()):
            if tombstone.deleted is not None and self._is_tombstone_needless(tombstone.deleted.uid, now):
                await self._api.delete(ref, tombstone.uid)

    def _is_tombstone_needless(self, uid: str, now: float) -> bool:
        """Return whether the tombstone of the pod or Job with this UID can be deleted."""
        pod = self.pods.items.get(uid)
        if pod is None:
            return uid not in self.jobs  # the pod or Job is forgotten
        if pod.is_template:
            return False
        # A pod's Job may stay active for good, as when it is suspended. This cache keeps the pod that long, but its
        # tombstone goes once Redis has had the pod's result for a while. A pod that Konductor has ended keeps its
        # tombstone, because its Job's status shows only an ordinary success or failure.
        is_long_gone = self._gone.get(uid, now) + RETENTION_S < now
        return is_long_gone and not pod.is_ended_by_konductor and not self._is_unreported(pod)

    async def pods_of(self, uid: str) -> list[Attempt]:
        """Return the known pods of a Job, or the pod itself if the UID is a pod's. Waits for the list of tombstones."""
        await self._tombstone_watch.synced.wait()
        return self._pods_of(uid)

    def find_jobs(self, namespace: str, name: str) -> list[tuple[Job, list[Attempt]]]:
        """Return the known Jobs that match a name or a selector, each with its pods.

        Of several Jobs that have the same name or, for a selector, the same `Job.work` (as a Job and its
        repetition do), only the newest is returned.
        """
        jobs = [job for job in self.jobs.values() if job.namespace == namespace]
        jobs.sort(key=lambda job: (job.created_ms, not job.gone))
        if is_selector(name):
            newest = {job.work: job for job in jobs if selects(name, job.labels, job.cron_job)}
        else:
            newest = {job.name: job for job in jobs if job.name == name}
        return [(job, self._pods_of(job.uid)) for job in newest.values()]

    def _pods_of(self, uid: str) -> list[Attempt]:
        """Return the pods of the Job with this UID, without templates. For a pod's UID, return that pod."""
        pods = (self.pods.items.get(pod_uid) for pod_uid in self._job_pods.get(uid, {uid}))
        return [pod for pod in pods if pod and not pod.is_template]

    def crowded(self) -> list[str]:
        """Return the namespaces that have reached their limit of tombstones."""
        # A tombstone that names no deleted object is counted under the empty name, which the result leaves out.
        weights: Counter[str] = Counter()
        for tombstone in self._tombstones.items.values():
            weights[tombstone.deleted.namespace if tombstone.deleted else ""] += tombstone.weight
        return [namespace for namespace, weight in weights.items() if namespace and weight >= tombstones.LIMIT]

    async def fetch_job(self, pod: Attempt) -> None:
        """Read the Job of a pod without `work`, unless that Job is known.

        `work` is the name, from the webhook, that a pod shares with its retries. Pods of stored formats 1 and 2 lack
        it, so the Job's `completions` decide the ID under which such a pod is counted.
        """
        if not pod.job_uid or pod.work or pod.is_template or pod.job_uid in self.jobs:
            return
        body = await self._api.get(ObjectRef("Job", pod.namespace, pod.job))
        if pod.job_uid in self.jobs:  # a watch has delivered it meanwhile
            return
        if body and body["metadata"]["uid"] == pod.job_uid:
            job = Job.of(body)
        else:  # the Job was deleted
            job = Job(namespace=pod.namespace, name=pod.job, uid=pod.job_uid, work=pod.job, ended_ms=pod.ended_ms)
        self._put_job(job)

    async def lacks_pod_ends(self, jobs: Iterable[Job], pods: Sequence[Attempt]) -> bool:
        """Return whether one of `jobs` has failed, and `pods` do not show the end of all its ended pods yet.

        The watch of Jobs can be ahead of the watch of pods, and only a pod shows a cause such as being superseded. The
        API is asked only about a failed Job of which no pod is known, or of which a pod has not ended.
        """
        for job in jobs:
            if job.outcome != "Failed" or job.gone or job.uid in self._caught_up:
                continue
            given_pods = [pod for pod in pods if pod.job_uid == job.uid and not pod.is_template]
            if given_pods and all(pod.is_over for pod in given_pods):
                continue
            cached_pods = [self.pods.items[uid] for uid in self._job_pods.get(job.uid, ())]
            scope = Scope("Pod", job.namespace, f"{COORDINATED_LABEL},{JOB_UID}={job.uid}")
            listed_pods, _ = await self._api.snapshot(scope, Attempt.of)
            ended_in_api = {pod.uid for pod in listed_pods if pod and pod.ended}
            ended_in_cache = {pod.uid for pod in cached_pods if pod.ended}
            if ended_in_api - ended_in_cache:
                return True
            self._caught_up.add(job.uid)
            if any(pod.ended and pod not in given_pods for pod in cached_pods):  # it ended after `pods` were taken
                return True
        return False

    def date_deletion(self, job: Job, now_ms: int) -> Job:
        """Return a Job that was deleted unfinished with its deletion as `ended_ms`, and any other Job unchanged.

        The time is by the clock of `now_ms`. A Job gets none while its namespace is still being listed, because a Job
        that seems to be missing may then still exist.
        """
        is_current = self.jobs.get(job.uid) is job
        if is_current and job.is_deleted and not job.ended_ms and self._job_watch.covers("Job", job.namespace):
            elapsed_s = asyncio.get_running_loop().time() - self._gone[job.uid]
            job = replace(job, ended_ms=now_ms - round(elapsed_s * 1000))
            self.jobs[job.uid] = job
        return job

    def _pod_changed(self, _ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if before and before.attempt and (after is None or after.attempt is None or after.uid != before.uid):
            self._put_pod(before.attempt)  # this marks it as gone
        if after and after.attempt:
            self._put_pod(after.attempt)

    def _job_changed(self, _ref: ObjectRef, before: Job | None, after: Job | None) -> None:
        if before and (after is None or after.uid != before.uid):
            self._put_job(before)  # this marks it as gone
        if after:
            self._put_job(after)

    def _tombstone_changed(self, _ref: ObjectRef, _before: Tombstone | None, after: Tombstone | None) -> None:
        """Store the pod or Job of a tombstone. For a Job that the watch still shows, prefer the watch's state."""
        deleted = None if after is None else after.deleted
        if isinstance(deleted, Job):
            living = self.living.items.get(deleted.key)
            self._put_job(living if living and living.uid == deleted.uid else deleted)
        elif deleted is not None:
            self._put_pod(deleted)

    def _resource_changed(self, ref: ObjectRef, *_: object) -> None:
        """Watch the Jobs of each namespace that has a barrier or wait group."""
        if ref.kind in ARRIVES:
            self.watch(ref.namespace)

    def watch(self, namespace: str) -> None:
        """Keep the Jobs of a namespace in `living` from now on."""
        if namespace not in self._namespaces:
            self._namespaces.add(namespace)
            self._job_watch.want("Job", self._namespaces)

    def _note_presence(self, uid: str, present: Attempt | Job | None) -> bool:
        """Return whether the pod or Job with this UID is gone, and record since when.

        `present` is the pod or Job that has its name now.
        """
        if present is not None and present.uid == uid:
            self._gone.pop(uid, None)
        else:
            self._gone[uid] = asyncio.get_running_loop().time()
        return uid in self._gone

    def _put_pod(self, pod: Attempt) -> None:
        """Store a pod or template, merged with what was known of it, and report its places as changed."""
        cached_pod = self._cache.pod(pod.key)
        before = self.pods.items.get(pod.uid)
        is_gone = pod.is_template or self._note_presence(pod.uid, cached_pod.attempt if cached_pod else None)
        pod = replace(pod, gone=is_gone)
        if before and not pod.is_template:
            # Merge the earlier state of the pod into the new one.
            pod = pod.after(before)
        if pod == before:
            return
        if before:
            self._remove_from_places(before)
        self.pods.put(pod.uid, pod)
        if pod.job_uid:
            self._job_pods[pod.job_uid].add(pod.uid)
            self.watch(pod.namespace)
        for place, target in places_of(pod):
            self.places.setdefault(place.parent, {}).setdefault(place.key, {})[pod.uid] = target
            self.changed(place)

    def _put_job(self, job: Job) -> None:
        """Store a Job with its templates, and report the places of its pods as changed."""
        job = replace(job, gone=self._note_presence(job.uid, self.living.items.get(job.key)))
        before = self.jobs.get(job.uid)
        self.jobs[job.uid] = job.after(before or job)
        if before is None or before.templates != job.templates:
            for template in job.templates:
                self._put_pod(template)
        # A template is gone when its Job is.
        if before is None or before.gone != job.gone:
            for template in job.templates:
                self._note_presence(template.uid, None if job.gone else template)
        pods = (self.pods.items[uid] for uid in self._job_pods.get(job.uid, ()))
        # Pods with the same targets and run have the same places, so one of them is enough.
        distinct_pods = {(pod.targets, pod.run): pod for pod in pods}
        for pod in distinct_pods.values():
            for place, _ in places_of(pod):
                self.changed(place)

    def _remove_from_places(self, pod: Attempt) -> None:
        for place in dict(places_of(pod)):
            keys = self.places[place.parent]
            del keys[place.key][pod.uid]
            if not keys[place.key]:
                del keys[place.key]
                self.changed(place)
            if not keys:
                del self.places[place.parent]

    def _forget_expired(self) -> None:
        """Forget deleted pods and Jobs whose result Redis has, and stop watching the Jobs of deleted namespaces."""
        expired = self._expired_uids()
        for uid in expired:
            pod = self.pods.items.get(uid)
            if pod and self._is_needed(pod, expired):
                continue
            if pod:
                self._remove_pod(pod)
            if uid not in self._job_pods:  # a Job stays for as long as any of its pods does
                self.jobs.pop(uid, None)
                self._caught_up.discard(uid)
                del self._gone[uid]
        deleted_namespaces = {name for name in self._namespaces if name not in self._cache.namespaces.items}
        if deleted_namespaces:
            self._namespaces -= deleted_namespaces - {ref.namespace for ref in self.places}
            self._job_watch.want("Job", self._namespaces)

    def _expired_uids(self) -> dict[str, float]:
        """Return the part of `_gone` that is past its retention. While Redis is unreachable, restart all retentions."""
        now = asyncio.get_running_loop().time()
        if self._is_down():
            self._gone = dict.fromkeys(self._gone, now)
        retention_s = RETENTION_S
        uids_to_keep = set()
        if not self.is_reported:
            # A standby keeps whatever still has a tombstone, because the active replica may not have reported it.
            retention_s = STANDBY_RETENTION_S
            uids_to_keep = {tombstone.deleted.uid for tombstone in self._tombstones.items.values() if tombstone.deleted}
        return {
            uid: since for uid, since in self._gone.items() if since + retention_s < now and uid not in uids_to_keep
        }

    def _remove_pod(self, pod: Attempt) -> None:
        self._remove_from_places(pod)
        self.pods.put(pod.uid, None)
        self._job_pods.get(pod.job_uid, set()).discard(pod.uid)
        if not self._job_pods.get(pod.job_uid):
            self._job_pods.pop(pod.job_uid, None)

    def _is_needed(self, pod: Attempt, expired_uids: Container[str]) -> bool:
        """Return whether a deleted pod must be kept past its retention.

        It must if Redis lacks its latest state, or if its Job may still count it or fail because of it.
        """
        job = self.jobs.get(pod.job_uid)
        if job and job.is_active and not pod.has_succeeded:
            return True
        if job and pod.is_ended_by_konductor:
            # Only this pod shows that its Job's success is false. So it stays until the rest of the Job is forgotten.
            job_pods = [self.pods.items[uid] for uid in self._job_pods[job.uid]]
            if not job.gone or not all(other.is_ended_by_konductor and other.uid in expired_uids for other in job_pods):
                return True
        return self._is_unreported(pod)

    def _is_unreported(self, pod: Attempt) -> bool:
        """Return whether Redis lacks a change of one of the pod's places. Always False on a standby."""
        return self.is_reported is not None and not all(self.is_reported(place) for place, _ in places_of(pod))
