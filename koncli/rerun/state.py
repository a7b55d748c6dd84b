"""Read what a rerun starts from: the Jobs of the cluster and of an interrupted rerun, and the objects in Redis."""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from koncli.rerun.arrivals import arrivals_of, is_of_job
from koncli.rerun.cron import check_scheduled
from koncli.rerun.jobs import PipelineJob, time_of
from koncli.rerun.plan import attempts
from koncli.rerun.victims import History
from konductor_core.errors import InvalidInput, NotFound, did_you_mean, quoted
from konductor_core.explain.live.graph import failures
from konductor_core.flows.protocol.objects import events
from konductor_core.flows.reading.scenes import LATEST_READ, read_scene
from konductor_core.flows.reading.snapshots import READERS, read_barrier, read_keys, read_waitgroup
from konductor_core.models import GateStatus
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import KubeJob, KubePod
from konductor_core.values.names import check_key, check_name
from konductor_core.work.schedules import cron_job_of

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from koncli.rerun.api import KubernetesApi
    from koncli.rerun.jobs import Json
    from koncli.rerun.saved import SavedJob
    from konductor_core.client import Konductor
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Failure, Status
    from konductor_core.values.identity import ObjectRef

ARRIVALS_READ: Final = 20_000
"""The most arrivals that Redis lists of one object."""
EVENTS_READ: Final = 1_000


class ClusterState:
    """One namespace. `jobs` are by name, and `objects` are the keys of the `run`, if one is given.

    `not_rerunnable` says of failed Jobs why they cannot be started again. `bodies` are the Jobs that exist.
    """

    def __init__(self, api: KubernetesApi, saved: Mapping[str, SavedJob], client: Konductor, run: str) -> None:
        self._client = client
        self._run = run
        self._cron_jobs = api.cron_jobs()
        scene = client.driver.run(read_scene(client.namespace))
        self._listed = scene.statuses
        self._statuses: dict[ObjectRef, Status | None] = {}
        self._histories: dict[ObjectRef, History] = {}
        self.now_ms = scene.awaited.now_ms
        self.gates = [status for status in self._listed if isinstance(status, GateStatus) and status.phase != "Open"]
        self._keyed = [
            status.ref for status in self._listed if status.kind.opens and status.spec.keyed and not status.key
        ]
        self.objects = [status for ref in self._keyed if run and (status := self.read(ref, run))]
        self.saved = saved
        self.bodies = api.jobs()
        self.jobs: dict[str, PipelineJob] = {}
        self.not_rerunnable: dict[str, str] = {}
        self._add_jobs(api.pods())
        for failure in (failure for status in (*self._listed, *self.objects) for failure in failures(status)):
            if failure.job and failure.job not in self.jobs and failure.job not in self.not_rerunnable:
                self._add_deleted(failure)

    def read(self, ref: ObjectRef, run: str) -> Status | None:
        """Return the object that a pod of a run means by a name, or None."""
        if ref not in self._statuses:
            self._statuses[ref] = None
            with suppress(NotFound, InvalidInput):
                self._statuses[ref] = self._client.driver.run(_read_with_arrivals(ref))
        status = self._statuses[ref]
        return self.read(ref._replace(key=run), "") if status and status.spec.keyed and run and not ref.key else status

    def history(self, status: Status) -> History:
        """Return the past of a closed object."""
        ref = status.ref
        if ref not in self._histories:
            past = self._client.driver.run(events(_keys(ref), EVENTS_READ, None))
            self._histories[ref] = History.of(status, self.read(ref.parent, "") or status, past)
        return self._histories[ref]

    def active_jobs(self, cron_job: str) -> list[str]:
        """Return the names of a CronJob's Jobs that have not ended."""
        jobs = map(KubeJob, self.bodies.values())
        return [job.name for job in jobs if cron_job_of(job.metadata) == cron_job and not job.outcome]

    def of_run(self) -> list[PipelineJob]:
        """Return the Jobs of the run. Raises `NotFound` if nothing belongs to it."""
        jobs = [job for job in self.jobs.values() if self._run in _runs_of(job)]
        if not jobs and not self.objects:
            raise self._unknown("run", self._run, {job.run for job in self.jobs.values()} - {""})
        return self._with_interrupted(jobs)

    def of_job(self, name: str) -> list[PipelineJob]:
        """Return all attempts at the work of a Job; none if it is gone and has arrived. Raises `NotFound`."""
        if name in self.not_rerunnable:
            raise NotFound(f"job/{name} {self.not_rerunnable[name]}")
        if name in self.jobs:
            return self._with_interrupted(attempts(self.jobs.values(), self.jobs[name]))
        interrupted = self._with_interrupted([], name)
        if interrupted or any(is_of_job(arrival, name) for status in self._recent() for arrival in arrivals_of(status)):
            return interrupted
        raise self._unknown("Job", name, self.jobs)

    def of_cron_job(self, name: str, moment: datetime, *, force: bool) -> list[PipelineJob]:
        """Return the Jobs of a CronJob for one time, or a new one. Raises `NotFound` and `InvalidInput`."""
        if name not in self._cron_jobs:
            raise self._unknown("CronJob", name, self._cron_jobs)
        job = PipelineJob.scheduled(self._cron_jobs[name], moment)
        jobs = attempts(self.jobs.values(), job)
        if not jobs and job.name in (*self.jobs, *self.not_rerunnable):  # the template has changed its run since
            return self.of_job(job.name)
        if not jobs and not force:
            check_scheduled(self._cron_jobs[name], moment, datetime.fromtimestamp(self.now_ms / 1000, UTC))
        return self._with_interrupted(jobs or [job])

    def _with_interrupted(self, jobs: list[PipelineJob], *more_names: str) -> list[PipelineJob]:
        """Add the Jobs that an interrupted rerun of these was to replace. It has destroyed the proof of their waits."""
        names = {*(job.name for job in jobs), *more_names}
        others = (name for name, saved in self.saved.items() if names.intersection(saved.repair) and name not in names)
        return [*jobs, *(self.jobs[name] for name in others if name in self.jobs)]

    def _add_jobs(self, pods: list[Json]) -> None:
        pods_by_job = defaultdict(list)
        for pod in map(KubePod, pods):
            pods_by_job[pod.controlling_job.uid].append(pod)
        for name, body in ({name: saved.body for name, saved in self.saved.items()} | self.bodies).items():
            job, saved = KubeJob(body), self.saved.get(name)
            try:
                self.jobs[name] = PipelineJob(
                    body,
                    self._cron_jobs.get(cron_job_of(job.metadata)),
                    pods_by_job[job.uid],
                    deleted_ms=saved.at_ms if saved and name not in self.bodies else None,
                    work=saved.work if saved and saved.body["metadata"]["uid"] == job.uid else "",
                )
            except InvalidInput as error:
                self.not_rerunnable[name] = f"cannot start: {error.message}"

    def _add_deleted(self, failure: Failure) -> None:
        """Make a failed Job that was deleted from its CronJob again."""
        try:
            check_name(failure.job)
            moment = time_of(failure.id.partition("/")[0], failure.cron_job)
            self.jobs[failure.job] = PipelineJob.scheduled(
                self._cron_jobs[failure.cron_job], moment or datetime.fromisoformat(failure.scheduled), failure
            )
        except (KeyError, ValueError, InvalidInput):
            self.not_rerunnable[failure.job] = "has failed and was deleted: apply its manifest again"

    def _recent(self) -> Iterator[Status]:
        """Yield the objects, and those of their keys that were used last."""
        yield from self._listed
        for ref in self._keyed:
            if ref.kind in {Kind.BARRIER, Kind.WAITGROUP}:
                with suppress(NotFound):
                    yield from self._client.driver.run(read_keys(_keys(ref), 0, LATEST_READ, items=500)).statuses

    def _unknown(self, what: str, name: str, known: Collection[str]) -> NotFound:
        namespace, guess = self._client.namespace, did_you_mean(name, known)
        hint = f"did you mean {guess}?" if guess else f"koncli explain -n {namespace} shows what has failed"
        return NotFound(f"namespace {namespace} has no {what} {quoted(name)}", hint=hint)


def _runs_of(job: PipelineJob) -> set[str]:
    """Return the run of a Job, or else the keys that it names."""
    return {job.run} if job.run else {ref.key for ref in job.waits | job.arrives}


def _keys(ref: ObjectRef) -> ObjectKeys:
    return ObjectKeys(ref.namespace, Kind(ref.kind), check_name(ref.name), ref.key and check_key(ref.key))


def _read_with_arrivals(ref: ObjectRef) -> Flow[Status]:
    keys = _keys(ref)
    if keys.kind is Kind.BARRIER:
        return read_barrier(keys, ARRIVALS_READ)
    return read_waitgroup(keys, ARRIVALS_READ) if keys.kind is Kind.WAITGROUP else READERS[keys.kind](keys)
