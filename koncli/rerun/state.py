"""Reads what a rerun starts from: the Jobs of the cluster and of an interrupted rerun, and the objects in Redis.

It also answers which Jobs the command line names. `koncli rerun --run 2026-12-17` gets `of_run`, and
`koncli rerun job/extract` gets `of_job`.

A *run* is one execution of a pipeline, and the default *key* of a keyed *latch*: a barrier, gate, wait group or Once. A
*hold* is a lock that Jobs share until a barrier opens, and its *steps* are the Jobs or pods that have joined it. The
*attempts* at one *work* are a Job and the Jobs that repeat it. A *keyed* object has an independent copy for each key.
A Job is *superseded* if the `onConflict` of a mutex has ended it in favour of another Job.
"""

from collections import defaultdict
from contextlib import suppress
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING, Final

from koncli.rerun.arrivals import arrivals_of, is_of_job
from koncli.rerun.cron import check_scheduled
from koncli.rerun.graph import Graph
from koncli.rerun.holds import RunHold
from koncli.rerun.jobs import PipelineJob, time_of
from koncli.rerun.restarts import is_superseded
from koncli.rerun.victims import History
from konductor_core.errors import InvalidInput, NotFound, NotShared, did_you_mean, quoted
from konductor_core.explain.live.remedies.conditions import BACKFILL_PAGE
from konductor_core.explain.live.statuses import failures
from konductor_core.flows.holds import read_hold
from konductor_core.flows.protocol.objects import events
from konductor_core.flows.reading.namespace_snapshots import LATEST_READ, read_hosts, read_namespace_snapshot
from konductor_core.flows.reading.snapshots import READERS, read_barrier, read_keys, read_waitgroup
from konductor_core.models import GateStatus, PermitStatus
from konductor_core.models.failures import command_line
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.due_jobs import CronJobSchedule
from konductor_core.rules.schedules import cron_job_of
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.guests import holder_in
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import KubeJob, KubePod
from konductor_core.values.names import check_key, check_name

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from koncli.rerun.api import KubernetesApi
    from koncli.rerun.jobs import Json
    from koncli.rerun.saved import SavedJob
    from konductor_core.client import Konductor
    from konductor_core.conditions.selections import KnownJob
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.flows.reading.gated_pods import GatedPod
    from konductor_core.models import Failure, Status
    from konductor_core.values.origins import Origin

ARRIVALS_READ: Final = 20_000
"""The most arrivals that Redis lists of one object."""
EVENTS_READ: Final = 1_000
"""The most events that are read of one object."""


class ClusterState:
    """The Jobs and objects of one namespace. Jobs are read once, and each object when it is first asked for."""

    def __init__(self, api: KubernetesApi, saved: Mapping[str, SavedJob], client: Konductor, run: str) -> None:
        self._api = api
        self._client = client
        self._run = run
        self._named_holds: list[RunHold] = []
        """The holds that the command line names, as `of_run` or `of_hold` has found them."""
        self.namespace = client.namespace
        self.cron_jobs = api.cron_jobs()
        """The CronJobs by name."""
        snapshot = client.driver.run(read_namespace_snapshot(client.namespace))
        self._listed = snapshot.statuses
        self._statuses: dict[ObjectRef, Status | None] = {}
        self._histories: dict[ObjectRef, History] = {}
        self.now_ms = snapshot.notes.now_ms
        self.now = datetime.fromtimestamp(self.now_ms / 1000, UTC)
        # The keyed latches themselves, without their copies. `kind.opens` is true for the kinds of latches.
        self._keyed = [
            status.ref for status in self._listed if status.kind.opens and status.spec.keyed and not status.key
        ]
        self.objects = self.latches_of(run) if run else []
        """The objects that the command line names: the keys of the run, or the barrier of a hold."""
        self.saved = saved
        """The Jobs that an interrupted rerun has saved in files, by name."""
        self.bodies = api.jobs()
        """The Jobs that exist in the cluster, by name."""
        self.jobs: dict[str, PipelineJob] = {}
        """The Jobs by name: existing ones, saved ones, and deleted failed ones that their CronJob can make again."""
        self.not_rerunnable: dict[str, str] = {}
        """For each Job that is invalid, or is deleted and cannot be made again, why it cannot be started."""
        self._pods = [KubePod(body) for body in api.pods()]
        self._add_jobs()
        for status in (*self._listed, *self.objects):
            for failure in failures(status):
                if failure.job and failure.job not in self.jobs and failure.job not in self.not_rerunnable:
                    self._add_deleted(failure)
        for pod in snapshot.notes.gated:
            self._add_deleted_before(pod)
        self.graph = Graph(self.namespace, self.read, self.jobs.values())
        for status in self._listed:
            if isinstance(status, GateStatus):  # a failed gate is repaired even if no Job waits for it
                self.graph.add_object(status.ref, "")
        self._add_unmet_conditions(snapshot.origins.values())

    @cached_property
    def schedules(self) -> dict[str, CronJobSchedule]:
        """The schedule of each CronJob, by its name."""
        return {name: CronJobSchedule.of(body) for name, body in self.cron_jobs.items()}

    @cached_property
    def sample_jobs(self) -> dict[str, PipelineJob]:
        """The Job that each CronJob would make now, by the CronJob's name, unless the webhook refuses its pods."""
        samples = {}
        for name, cron_job in self.cron_jobs.items():
            with suppress(InvalidInput):
                samples[name] = PipelineJob.scheduled(cron_job, self.now)
        return samples

    @cached_property
    def outcomes(self) -> Mapping[tuple[str, str], KnownJob]:
        """What the WaitRecords remember of each scheduled Job, by its name and run. Raises `Forbidden`."""
        return self._api.latest_outcomes()

    @cached_property
    def pods_without_job(self) -> list[PipelineJob]:
        """The run's pods that have no Job and have not ended, each as a Job of which the graph has only the waits."""
        waiters = []
        for pod in self._pods:
            is_of_run = pod.annotations.get(Annotation.RUN) == self._run
            if is_of_run and not (pod.controlling_job.name or pod.has_ended or pod.is_deleting):
                metadata = {"name": f"pod/{pod.name}", "namespace": pod.namespace, "uid": pod.uid}
                with suppress(InvalidInput):
                    waiters.append(PipelineJob({"metadata": metadata, "spec": {"template": pod.body}}, pods=[pod]))
                    self.graph.add_waits(waiters[-1])
        return waiters

    def add(self, job: PipelineJob) -> None:
        """Add a Job that is yet to be made from its CronJob."""
        self.jobs[job.name] = job
        self.graph.add(job)

    def read(self, ref: ObjectRef, run: str) -> Status | None:
        """Return the object that a pod of a run means by a name, or None.

        In the run `monday`, the keyed `barrier/loaded` means `barrier/loaded/monday`. An empty `run` adds no key.
        """
        if ref not in self._statuses:
            self._statuses[ref] = None
            with suppress(NotFound, InvalidInput, NotShared):
                self._statuses[ref] = self._client.driver.run(_read_with_arrivals(ref))
        status = self._statuses[ref]
        meant_ref = ref.in_run(run, is_keyed=bool(status and status.spec.keyed))
        return status if meant_ref == ref else self.read(meant_ref, "")

    def history(self, status: Status) -> History:
        """Return the past of a closed object."""
        ref = status.ref
        if ref not in self._histories:
            past = self._client.driver.run(events(keys_of(ref), EVENTS_READ, None))
            self._histories[ref] = History.of(status, self.read(ref.parent, "") or status, past)
        return self._histories[ref]

    def active_jobs(self, cron_job: str) -> list[str]:
        """Return the names of a CronJob's Jobs that have not ended."""
        abandoned = {job.name for job in self.jobs.values() if job.is_abandoned}
        jobs = [KubeJob(body) for name, body in self.bodies.items() if name not in abandoned]
        return [job.name for job in jobs if cron_job_of(job.metadata) == cron_job and not job.outcome]

    def latches_of(self, run: str) -> list[Status]:
        """Return the copies of keyed latches whose key is `run`; for an empty `run`, the latches without keys."""
        if run:
            return [status for ref in self._keyed if (status := self.read(ref, run))]
        return [status for status in self._listed if status.kind.opens and not (status.spec.keyed or status.key)]

    def is_replaced(self, name: str) -> bool:
        """Return whether an interrupted rerun has created the successor of a Job."""
        saved, job = self.saved.get(name), self.jobs.get(name)
        return bool(saved and job and job.uid != saved.body["metadata"]["uid"])

    def holds_of(self, jobs: Iterable[PipelineJob]) -> list[RunHold]:
        """Return the holds of these Jobs and those that `of_run` or `of_hold` has found, at each of their locks."""
        barriers = {job.hold for job in jobs} | {hold.barrier for hold in self._named_holds}
        barriers_and_locks = {(hold.barrier, hold.lock) for hold in self._named_holds}
        for job in self.jobs.values():
            if job.hold and job.hold in barriers:
                barriers_and_locks |= {(job.hold, lock) for lock in job.locks}
        return self._read_holds(barriers_and_locks)

    def barrier_of_step(self, job: str) -> ObjectRef | None:
        """Return the barrier of a hold that a Job has joined, even if the Job is gone."""
        for hold in self._listed_holds():
            if any(step.job == job for step in hold.record.steps):
                return hold.barrier
        return None

    def of_hold(self, barrier: ObjectRef) -> list[PipelineJob]:
        """Return the Jobs that hold until a barrier. Raises `NotFound` if nothing is known of that hold."""
        listed = list(self._listed_holds())
        # The status of a lock lists only its newest holds. So look this one up in each lock that lists any hold.
        self._named_holds = self._read_holds({(barrier, hold.lock) for hold in listed})
        jobs = [job for job in self.jobs.values() if job.hold == barrier]
        status = self.read(barrier.parent, barrier.key)
        if status and (status.key or not status.spec.keyed):  # one barrier, not all the keys of a keyed one
            self.objects = [] if any(is_superseded(self, hold) for hold in self._named_holds) else [status]
        elif not jobs and not self._named_holds:
            raise self._unknown("hold", barrier.id, {hold.barrier.id for hold in listed})
        return self.with_interrupted(jobs)

    def of_run(self) -> list[PipelineJob]:
        """Return the Jobs of the run. Raises `NotFound` if nothing belongs to it."""
        jobs = [job for job in self.jobs.values() if self._run in _runs_of(job)]
        holds = self._listed_holds()
        self._named_holds = [hold for hold in holds if self._run == (hold.record.run or hold.barrier.key)]
        if not jobs and not self.objects and not self._named_holds and not self.pods_without_job:
            error = self._unknown("run", self._run, {job.run for job in self.jobs.values()} - {""})
            backfill = self.backfill_hint()
            raise NotFound(error.message, hint=f"{backfill}; otherwise, {error.hint}") if backfill else error
        return self.with_interrupted(jobs)

    def backfill_hint(self) -> str:
        """Return how CronJobs make the Jobs of the named run; "" if no run is named, or there is no CronJob."""
        if not self._run or not self.cron_jobs:
            return ""
        words = ("koncli", "rerun", "cronjob/LAST", "--run", self._run, "--from-start", "-n", self.namespace)
        return f"to create the run's Jobs from their CronJobs, use {command_line(*words)}: {BACKFILL_PAGE}"

    def cron_job(self, name: str) -> Json:
        """Return a CronJob. Raises `NotFound`."""
        if name not in self.cron_jobs:
            raise self._unknown("CronJob", name, self.cron_jobs)
        return self.cron_jobs[name]

    def of_job(self, name: str) -> list[PipelineJob]:
        """Return all attempts at the work of a Job; none if it is gone and has arrived. Raises `NotFound`."""
        if name in self.not_rerunnable:
            raise NotFound(f"job/{name} {self.not_rerunnable[name]}")
        if name in self.jobs:
            return self.with_interrupted(self.graph.attempts(self.jobs[name]))
        interrupted = self.with_interrupted([], name)
        if interrupted or any(is_of_job(arrival, name) for status in self._recent() for arrival in arrivals_of(status)):
            return interrupted
        raise self._unknown("Job", name, self.jobs)

    def of_cron_job(self, name: str, moment: datetime, *, force: bool) -> list[PipelineJob]:
        """Return the Jobs of a CronJob for one time, or a new one. Raises `NotFound` and `InvalidInput`."""
        job = PipelineJob.scheduled(self.cron_job(name), moment)
        jobs = self.graph.attempts(job)
        # A Job of this name that is no attempt at this work, as after a change of the template's `run`, is used as is.
        if not jobs and job.name in (*self.jobs, *self.not_rerunnable):
            return self.of_job(job.name)
        if not jobs and not force:
            check_scheduled(self.cron_jobs[name], moment, self.now)
        if not jobs:
            self.add(job)
        return self.with_interrupted(jobs or [job])

    def _listed_holds(self) -> Iterator[RunHold]:
        """Yield the holds that the statuses of locks list, if they last until a barrier of this namespace.

        The locks are those of this namespace, and those of its *hosts*: the namespaces that share their locks with it.
        """
        hosts = self._client.driver.run(read_hosts(self.namespace))
        for status in (*self._listed, *(status for host in hosts for status in host.statuses)):
            if not isinstance(status, PermitStatus):
                continue
            for record in status.holds:
                end = HoldEnd.of(record.holder, status.namespace)
                if end and not end.uid and end.ref.namespace == self.namespace:  # an end with a uid is a Job
                    yield RunHold(end.ref, ObjectRef.parse(record.lock, status.namespace), record)

    def _read_holds(self, barriers_and_locks: Iterable[tuple[ObjectRef, ObjectRef]]) -> list[RunHold]:
        """Return the records that exist for these pairs of a barrier and a lock."""
        holds = []
        for barrier, lock in sorted(barriers_and_locks):
            holder = holder_in(lock.namespace, self.namespace, barrier.id)
            with suppress(NotFound, InvalidInput, NotShared):  # the new pods report a lock that they cannot use
                if record := self._client.driver.run(read_hold(keys_of(lock), holder)):
                    holds.append(RunHold(barrier, lock, record))
        return holds

    def with_interrupted(self, jobs: list[PipelineJob], *more_names: str) -> list[PipelineJob]:
        """Return the Jobs, with those that an interrupted rerun of them or of `more_names` was to replace.

        Those Jobs cannot always be found again in the usual way: that rerun may have deleted the pods which showed that
        they had failed in their waits.
        """
        names = {*(job.name for job in jobs), *more_names}
        repairs = (saved.repair for saved in self.saved.values() if not names.isdisjoint(saved.repair))
        others = sorted(set().union(*repairs).intersection(self.saved) - names)
        return [*jobs, *(self.jobs[name] for name in others if name in self.jobs)]

    def _add_jobs(self) -> None:
        """Add the existing Jobs, and the saved Jobs that an interrupted rerun has deleted."""
        pods_by_job = defaultdict(list)
        for pod in self._pods:
            pods_by_job[pod.controlling_job.uid].append(pod)
        saved_bodies = {name: saved.body for name, saved in self.saved.items()}
        for name, body in (saved_bodies | self.bodies).items():
            job = KubeJob(body)
            saved = self.saved.get(name)
            try:
                self.jobs[name] = PipelineJob(
                    body,
                    self.cron_jobs.get(cron_job_of(job.metadata)),
                    pods_by_job[job.uid] if job.uid else (),
                    deleted_ms=saved.at_ms if saved and name not in self.bodies else None,
                    work=saved.work if saved and saved.body["metadata"]["uid"] == job.uid else "",
                )
                if saved and not self.is_replaced(name):
                    self.jobs[name].added_waits = saved.added_waits
            except InvalidInput as error:
                self.not_rerunnable[name] = f"cannot start: {error.message}"

    def _add_unmet_conditions(self, origins: Iterable[Origin]) -> None:
        """Note in each Job what its last pod has waited for in vain. The pod itself may be deleted."""
        for origin in sorted(origins, key=lambda origin: origin.created_ms):
            job = self.jobs.get(origin.name) if origin.kind == "Job" else None
            if job and origin.created_ms >= job.created_ms:  # else the pod is of an earlier Job of that name
                job.unmet_conditions = [wait.target for wait in origin.waited if not wait.is_met]

    def _add_deleted(self, failure: Failure) -> None:
        """Add a deleted failed Job, made again from its CronJob. If that fails, note it as `not_rerunnable`."""
        try:
            check_name(failure.job)
            moment = time_of(failure.id.partition("/")[0], failure.cron_job)
            self.jobs[failure.job] = PipelineJob.scheduled(
                self.cron_jobs[failure.cron_job], moment or datetime.fromisoformat(failure.scheduled), failure
            )
        except KeyError, ValueError, InvalidInput:
            self.not_rerunnable[failure.job] = "has failed and was deleted: apply its manifest again"

    def _add_deleted_before(self, waiter: GatedPod) -> None:
        """Add the deleted Jobs whose failures keep a pod waiting, as far as CronJobs can make them again."""
        for condition in waiter.unmet:
            if condition.outlook != "failed" or condition.may_stay_unmet:
                continue
            for kind, namespace, name, _ in condition.subjects:
                cron_job = name.rpartition("-")[0]
                is_missing = (kind, namespace) == ("Job", self.namespace) and name not in self.bodies
                moment = time_of(name, cron_job) if cron_job in self.cron_jobs else None
                if is_missing and moment and name not in self.jobs:
                    with suppress(InvalidInput):
                        self.jobs[name] = PipelineJob.scheduled(self.cron_jobs[cron_job], moment)

    def _recent(self) -> Iterator[Status]:
        """Yield the objects, and those of their keys that were used last."""
        yield from self._listed
        for ref in self._keyed:
            if ref.kind in {Kind.BARRIER, Kind.WAITGROUP}:
                with suppress(NotFound):
                    yield from self._client.driver.run(read_keys(keys_of(ref), 0, LATEST_READ, items=500)).statuses

    def _unknown(self, what: str, name: str, known: Collection[str]) -> NotFound:
        """Return an error such as `namespace etl has no Job …`, with a similar name among `known` as its hint."""
        namespace, guess = self._client.namespace, did_you_mean(name, known)
        hint = f"did you mean {guess}?" if guess else f"koncli explain -n {namespace} shows what has failed"
        return NotFound(f"namespace {namespace} has no {what} {quoted(name)}", hint=hint)


def _runs_of(job: PipelineJob) -> set[str]:
    """Return the run of a Job, or else the keys that it names."""
    return {job.run} if job.run else {ref.key for ref in job.waits | job.arrives}


def keys_of(ref: ObjectRef) -> ObjectKeys:
    """Return the Redis keys of an object. Raises `InvalidInput`."""
    return ObjectKeys(ref.namespace, Kind(ref.kind), check_name(ref.name), ref.key and check_key(ref.key))


def _read_with_arrivals(ref: ObjectRef) -> Flow[Status]:
    keys = keys_of(ref)
    if keys.kind is Kind.BARRIER:
        return read_barrier(keys, ARRIVALS_READ)
    return read_waitgroup(keys, ARRIVALS_READ) if keys.kind is Kind.WAITGROUP else READERS[keys.kind](keys)
