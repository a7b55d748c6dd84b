"""Caches all that one replica knows of Jobs: from its watches, from its reads of the API, and from stored outcomes.

An *outcome* is the last state of a Job, stored in a WaitRecord. A deleted Job stays in the cache while its outcome is
stored or about to be. Helm, for example, deletes a hook before any read could find it complete, but the watch has shown
its end.

A Job's status alone can mislead: a pod that Konductor has stopped may count as a success, and a failed Job may only
have been superseded by a mutex's `onConflict`. To *verify* a Job is to check its status against its pods.

A Job's *run* names one execution of a pipeline, such as tonight's date. An *attempt group* is a Job with its
repetitions, the *attempts*: they share a name, or a CronJob and a scheduled time.
"""

import asyncio
import logging
from collections import defaultdict
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple, cast

from konductor_core.controller.watches.event_handlers import notify
from konductor_core.kube_client import Forbidden, KubernetesClient
from konductor_core.rules.arrivals.outcomes import REPLACEMENT_MS
from konductor_core.rules.wait_for.outcomes import JobOutcome, certainty
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import ObjectRef
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Container, Iterable, Iterator

    from konductor_core.conditions.observed_states import ObservedState
    from konductor_core.conditions.selections import KnownJob
    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.watches.cluster_cache import AwaitedObject, ClusterCache, Pod, Table
    from konductor_core.rules.wait_for.jobs import SeenJob
    from konductor_core.rules.wait_for.records import WaitRecord
    from konductor_core.values.shapes import Json

__all__ = ["JobCache", "JobEntry", "now"]

log = logging.getLogger(__name__)

DELETED_JOB_KEPT_SECONDS: Final = 60.0
"""How long a deleted Job without an outcome is kept. Another watch may yet show a pod or template that awaits it."""
FAILURE_RECHECK_SECONDS: Final = 5.0
"""The time after which the cause of a failure is read again. Redis may yet show that the Job was superseded."""
_REPLACEMENT_GRACE_SECONDS: Final = REPLACEMENT_MS / SECOND
"""The time after a Job's deletion in which a corrected Job may take its place."""


class _Verification(NamedTuple):
    """The result of checking a Job against its pods, and what that result is valid for."""

    observed_state: ObservedState
    """The state that the Job's pods have shown."""
    status: ObservedState
    """The state in the Job's own status at that time."""
    stopped_pods: int
    """How many of the Job's pods Konductor was known to have stopped."""
    until: float
    """The time of the event loop at which the result expires."""


@dataclass(slots=True, eq=False)
class JobEntry:
    """All that is known of one Job. At least one of `seen` and `stored` is set."""

    seen: SeenJob | None = None
    """The Job as this replica last saw it before its deletion began."""
    stored: JobOutcome | None = None
    """The Job's outcome in a WaitRecord, which another replica may have written."""
    exists: bool = False
    """True if the Job is known to exist, and is not being deleted."""
    last_present: float = 0.0
    """The time of the event loop at which the Job was last seen, or at which its deletion was noticed."""
    run_and_attempt_group: tuple[str, str] | None = None
    """Set only for a CronJob's Job, once that CronJob has been read."""
    verified: _Verification | None = None
    indexed_groups: tuple[str, ...] = ()
    """The attempt groups under which a CronJob's Job is found: the resolved one, and the stored one if that differs."""

    @property
    def latest(self) -> KnownJob:
        """The Job as seen, or else as stored. Cheaper than `job`, and enough for name, labels and CronJob."""
        return self.seen.known if self.seen else cast("JobOutcome", self.stored).job

    @property
    def job(self) -> KnownJob:
        """The Job with its best known state, seen or stored. The state can be trusted only after `JobCache.verify`."""
        if self.seen is None:
            return self.latest
        job = self.seen.known
        observed_state = job.observed_state
        if self.verified and self.verified.status == observed_state:
            observed_state = self.verified.observed_state
        if self.run_and_attempt_group:
            run, attempt_group = self.run_and_attempt_group
            job = job._replace(observed_state=replace(observed_state, run=run), attempt_group=attempt_group)
        elif observed_state is not job.observed_state:
            job = job._replace(observed_state=observed_state)
        # Another replica may have seen the Job's end, or a stopped pod that is gone by now.
        is_over = observed_state.is_final or not self.exists
        # `certainty` is greater for the better of two reports of one Job.
        if self.stored and is_over and certainty(self.stored.job) > certainty(job):
            return self.stored.job
        return job

    @property
    def seen_version(self) -> int:
        """The last `resourceVersion` that this replica has seen before the Job's deletion, or 0.

        The version in a stored outcome is not used, because after a restore it may be that of another cluster.
        """
        if self.seen is None or self.seen.known.observed_state.is_deleting:
            return 0
        return self.seen.known.version

    @property
    def is_recent(self) -> bool:
        """True while the Job exists, and during the replacement grace after its deletion."""
        return self.exists or now() < self.last_present + _REPLACEMENT_GRACE_SECONDS


@dataclass(slots=True)
class _NamespaceJobs:
    entries: dict[str, dict[str, JobEntry]] = field(default_factory=dict)
    """By name and uid."""
    unresolved: dict[JobEntry, None] = field(default_factory=dict)
    """The Jobs of CronJobs that were seen, and have no `run_and_attempt_group` yet, as an ordered set."""
    by_attempt_group: dict[str, dict[JobEntry, None]] = field(default_factory=dict)
    """The Jobs of CronJobs, under each of their `indexed_groups`. A thousand runs may have many stored outcomes."""
    verifying: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held while pods are read, so that concurrent callers do not verify the same Jobs."""


class JobCache:
    """Has an entry for each Job that was seen or has a stored outcome.

    Each function in `event_handlers` is called with the namespace of a Job that has changed, and with the Job.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        state_reader: ObservedStateReader,
        records: Table[ObjectRef, WaitRecord],
    ) -> None:
        self._cache = cache
        self._api = api
        self._state_reader = state_reader
        self._namespaces: defaultdict[str, _NamespaceJobs] = defaultdict(_NamespaceJobs)
        self.event_handlers: list[Callable[[str, KnownJob], None]] = [state_reader.job_changed]
        cache.workloads.event_handlers.append(self._workload_changed)
        cache.pods.event_handlers.append(self._pod_changed)
        records.event_handlers.append(self._record_changed)

    def exists(self, namespace: str, job: KnownJob) -> bool:
        """Return whether a Job is known to exist."""
        entry = self._namespaces[namespace].entries.get(job.name, {}).get(job.uid)
        return entry is not None and entry.exists

    def has_scheduled_runs(self, namespace: str) -> bool:
        """Return whether the namespace has a Job that has a run and belongs to a CronJob."""
        existing = (entry.latest for entry in self._all_entries(namespace) if entry.exists)
        return any(job.cron_job and job.observed_state.run for job in existing)

    def note(self, seen: SeenJob, read_at: float = -inf) -> None:
        """Take in a Job from a watch, or from a read of the API that began at `read_at`.

        A watch and a read may overtake each other, so the higher `resourceVersion` normally wins.
        """
        namespace = seen.progress.namespace
        job = seen.known
        entry = self._get_or_create_entry(namespace, job)
        earlier = entry.seen
        if job.observed_state.is_deleting:
            entry.seen = earlier or seen.unfinished()
            self._note_deletion(entry)
        # A read that began after the last news of the Job wins even with a lower version, as after a restore of etcd.
        elif earlier is None or job.version > entry.seen_version or entry.last_present < read_at:
            entry.exists = True
            entry.last_present = now()
            if earlier is None or job.version != entry.seen_version:
                entry.seen = seen
        if entry.seen and entry.seen.schedule and not entry.run_and_attempt_group:
            self._namespaces[namespace].unresolved[entry] = None
        # A selector that matched only the old labels has lost this Job.
        if earlier and earlier.known.labels != job.labels:
            self._notify_changed(namespace, earlier.known)
        if entry.seen is not earlier:
            self._notify_changed(namespace, job)

    async def matching(self, target: ObjectRef) -> list[JobEntry]:
        """Return the Jobs of a name or a selector, and their other attempts.

        *Attempts* share a name, or a CronJob and a scheduled time. The CronJobs are read as needed, so that every
        returned Job has its run and its attempt group.
        """
        while True:
            entries = self._of_matching_names(target)
            cron_jobs = {entry.latest.cron_job for entry in entries} - {""}
            if not cron_jobs:
                return entries
            namespace_jobs = self._namespaces[target.namespace]
            unresolved = [entry for entry in namespace_jobs.unresolved if entry.latest.cron_job in cron_jobs]
            if not unresolved:
                break
            # More Jobs may come while the CronJobs are read, so the loop then looks again.
            await self._resolve_attempt_groups(target.namespace, unresolved)
        attempts = dict.fromkeys(entries)
        for attempt_group in dict.fromkeys(entry.job.attempt_group for entry in entries):
            attempts |= namespace_jobs.by_attempt_group.get(attempt_group, {})
        return list(attempts)

    async def verify(
        self, namespace: str, entries: Collection[JobEntry], *, with_unfinished: bool = False
    ) -> list[KnownJob]:
        """Return the Jobs of `entries`, in order, with the states that their pods show. Raises `ApiError`.

        The result for a Job's end is cached, so that its pods are not read for every caller. If `with_unfinished` is
        true, the completions of an unfinished Job are verified too.
        """
        began = now()
        jobs, due = await self._partition_unverified(entries, began, with_unfinished=with_unfinished)
        if due:
            async with self._namespaces[namespace].verifying:
                # Look again: the previous holder of the lock may have verified these Jobs.
                jobs, due = await self._partition_unverified(entries, began, with_unfinished=with_unfinished)
                copies = {entry: replace(entry) for entry in due}  # a Job may end while its pods are read
                seen_jobs = [seen for seen, _ in due.values()]
                observed_states = await self._state_reader.of_jobs(seen_jobs, may_lack_redis=True)
                for entry, observed_state in zip(due, observed_states, strict=True):
                    seen, stopped_pods = due[entry]
                    # An unverified state is provisional. A failure may yet turn out to be that of a superseded Job.
                    may_change = observed_state.is_unverified or ("Failed" in observed_state.states and entry.exists)
                    until = now() + FAILURE_RECHECK_SECONDS if may_change else inf
                    has_changed = entry.verified and entry.verified.observed_state != observed_state
                    entry.verified = _Verification(observed_state, seen.known.observed_state, stopped_pods, until)
                    jobs[entry] = replace(copies[entry], verified=entry.verified).job
                    if has_changed:
                        self._notify_changed(namespace, seen.known)
        return [jobs[entry] for entry in entries]

    async def cron_job(self, namespace: str, name: str) -> Json | None:
        """Return a CronJob, or None if it is gone or may not be read."""
        try:
            return await self._api.get(ObjectRef("CronJob", namespace, name))
        except Forbidden as error:
            log.warning("%s, so a Job made by hand may lack its run: apply Konductor's ClusterRole", error)
            return None

    def sweep(self, unrecorded: Container[ObjectRef]) -> None:
        """Forget the Jobs that were deleted a while ago, except for their stored outcomes.

        `WaitForTracker` calls this at intervals. The Jobs in `unrecorded` stay, because their outcomes may still have
        to be written.
        """
        for namespace, namespace_jobs in tuple(self._namespaces.items()):
            for name, attempts in tuple(namespace_jobs.entries.items()):
                job_ref = ObjectRef("Job", namespace, name)
                watched = self._cache.workloads.items.get(job_ref)
                for uid, entry in tuple(attempts.items()):
                    is_in_watch = watched and watched.uid == uid
                    if is_in_watch or now() < entry.last_present + _REPLACEMENT_GRACE_SECONDS:
                        continue
                    if entry.exists:  # only a read has shown it, so no watch may ever report its deletion
                        entry.exists = False
                        self._notify_changed(namespace, entry.job)
                    elif now() > entry.last_present + DELETED_JOB_KEPT_SECONDS and job_ref not in unrecorded:
                        self._forget(namespace, entry, keeps_outcome=True)
            if not namespace_jobs.entries:
                del self._namespaces[namespace]

    async def _partition_unverified(
        self, entries: Iterable[JobEntry], began: float, *, with_unfinished: bool
    ) -> tuple[dict[JobEntry, KnownJob], dict[JobEntry, tuple[SeenJob, int]]]:
        """Split the entries into those whose states are known, and those whose pods must be read.

        The first dictionary has the Jobs. The second has each Job as it was seen, and the number of its stopped pods.
        """
        jobs, due = {}, {}
        for entry in entries:
            stopped_pods = await self._state_reader.stopped_pods(entry.seen.known.uid) if entry.seen else 0
            if entry.seen and _needs_pods(entry.seen, stopped_pods, with_unfinished=with_unfinished):
                last = entry.verified
                is_still_valid = (
                    last
                    and last.status == entry.seen.known.observed_state
                    and last.stopped_pods >= stopped_pods
                    and began < last.until
                )
                if not is_still_valid:
                    due[entry] = entry.seen, stopped_pods
                    continue
            jobs[entry] = entry.job
        return jobs, due

    async def _resolve_attempt_groups(self, namespace: str, entries: Collection[JobEntry]) -> None:
        """Read the CronJobs of these Jobs, and set the `run_and_attempt_group` of each entry."""
        names = {entry.latest.cron_job for entry in entries}
        cron_jobs = {name: await self.cron_job(namespace, name) for name in sorted(names)}
        others = [entry.seen.schedule for entry in self._all_entries(namespace) if entry.seen and entry.seen.schedule]
        unresolved = self._namespaces[namespace].unresolved
        for entry in entries:
            if entry not in unresolved:  # it was resolved or forgotten during the reads
                continue
            del unresolved[entry]
            if entry.stored:  # the CronJob may have changed since
                entry.run_and_attempt_group = entry.stored.job.observed_state.run, entry.stored.job.attempt_group
            elif entry.seen and entry.seen.schedule:
                entry.run_and_attempt_group = entry.seen.schedule.run_and_attempt_group(
                    cron_jobs.get(entry.latest.cron_job), others
                )
            if entry.run_and_attempt_group:
                _run, attempt_group = entry.run_and_attempt_group
                self._index(namespace, entry, attempt_group)

    def _index(self, namespace: str, entry: JobEntry, attempt_group: str) -> None:
        """Let `matching` find a CronJob's Job among the attempts of a group."""
        if attempt_group not in entry.indexed_groups:
            entry.indexed_groups += (attempt_group,)
            self._namespaces[namespace].by_attempt_group.setdefault(attempt_group, {})[entry] = None

    def _of_matching_names(self, target: ObjectRef) -> list[JobEntry]:
        """Return all Jobs with the target's name, or with the name of a Job that the target's selector matches."""
        by_name = self._namespaces[target.namespace].entries
        if not is_selector(target.name):
            return list(by_name.get(target.name, {}).values())
        entries: list[JobEntry] = []
        for attempts in by_name.values():
            if any(entry.latest.matches(target.name) for entry in attempts.values()):
                entries += attempts.values()
        return entries

    def _all_entries(self, namespace: str) -> Iterator[JobEntry]:
        for attempts in self._namespaces[namespace].entries.values():
            yield from attempts.values()

    def _get_or_create_entry(self, namespace: str, job: KnownJob) -> JobEntry:
        attempts = self._namespaces[namespace].entries.setdefault(job.name, {})
        if job.uid not in attempts:
            attempts[job.uid] = JobEntry(last_present=now())
        return attempts[job.uid]

    def _forget(self, namespace: str, entry: JobEntry, *, keeps_outcome: bool) -> None:
        """Remove an entry. If `keeps_outcome` is true, an entry with a stored outcome only loses what was seen."""
        namespace_jobs = self._namespaces[namespace]
        namespace_jobs.unresolved.pop(entry, None)
        if entry.stored and keeps_outcome:
            entry.seen = entry.verified = None
            return
        for attempt_group in entry.indexed_groups:
            del namespace_jobs.by_attempt_group[attempt_group][entry]
            if not namespace_jobs.by_attempt_group[attempt_group]:
                del namespace_jobs.by_attempt_group[attempt_group]
        entries = namespace_jobs.entries
        job = entry.job
        del entries[job.name][job.uid]
        if not entries[job.name]:
            del entries[job.name]

    def _notify_changed(self, namespace: str, job: KnownJob) -> None:
        notify(self.event_handlers, namespace, job)

    def _note_deletion(self, entry: JobEntry) -> None:
        """Mark a Job as deleted. Its replacement grace starts now."""
        if entry.exists:
            entry.exists = False
            entry.last_present = now()

    def _workload_changed(self, ref: ObjectRef, before: AwaitedObject | None, after: AwaitedObject | None) -> None:
        """Take in a change from the watch of workloads, if it concerns a Job."""
        # The Job is gone, or another Job has taken its name.
        if before and before.job and (after is None or after.uid != before.uid):
            self._note_deletion(self._get_or_create_entry(ref.namespace, before.job.known))
            self._notify_changed(ref.namespace, before.job.known)
        if after and after.job:
            self.note(after.job)
            self._get_or_create_entry(ref.namespace, after.job.known).exists = not after.observed_state.is_deleting
            self._notify_changed(ref.namespace, after.job.known)

    def _pod_changed(self, pod_ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Report a Job as changed if one of its pods was stopped by Konductor, or took locks and has just ended."""
        pod = after or before
        if pod is None or not pod.job_uid:
            return
        has_just_ended = before and not before.ended and (after is None or after.ended)
        is_stopped = pod.attempt and pod.attempt.is_ended_by_konductor
        entry = self._namespaces[pod_ref.namespace].entries.get(pod.job, {}).get(pod.job_uid)
        if entry and (is_stopped or (has_just_ended and pod.requested.acquires)):
            if entry.verified and entry.verified.observed_state.is_unverified:
                entry.verified = None
            self._notify_changed(pod_ref.namespace, entry.job)

    def _record_changed(self, record_ref: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        """Keep the `stored` of each entry equal to the outcome in the WaitRecords."""
        record = after or before
        if record is None or record.outcome is None:
            return
        entry = self._get_or_create_entry(record_ref.namespace, record.outcome.job)
        # Also for a deleted record: `_forget` needs the Job, and an entry that was never seen has it only here.
        entry.stored = record.outcome
        if record.outcome.job.cron_job:
            self._index(record_ref.namespace, entry, record.outcome.job.attempt_group)
        if after is None and entry.seen:
            entry.stored = None
        elif after is None:
            self._forget(record_ref.namespace, entry, keeps_outcome=False)
        if not entry.exists:
            self._notify_changed(record_ref.namespace, record.outcome.job)


def _needs_pods(seen: SeenJob, stopped_pods: int, *, with_unfinished: bool) -> bool:
    """Return whether a Job's state must be verified against its pods."""
    observed_state = seen.known.observed_state
    if stopped_pods or "Failed" in observed_state.states:
        return True
    has_result_to_verify = observed_state.is_final or (with_unfinished and observed_state.amount > 0)
    return seen.needs_pods and has_result_to_verify


def now() -> float:
    """Return the time of the event loop."""
    return asyncio.get_running_loop().time()
