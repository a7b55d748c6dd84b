"""A namespace as the plan of `koncli rerun` reads it."""

from dataclasses import replace

from koncli.rerun.graph import Graph
from koncli.rerun.jobs import PipelineJob
from koncli.rerun.plan import make_plan
from koncli.rerun.victims import History
from konductor_core.models import GateStatus
from tests.cli.rerun.given import job_of, spec_of


class Namespace:
    def __init__(self, *contents):
        self.jobs = {job.name: job for job in contents if isinstance(job, PipelineJob)}
        self.statuses = {status.ref: status for status in contents if not isinstance(status, PipelineJob)}
        for status in list(self.statuses.values()):
            if status.key:
                self.statuses.setdefault(
                    status.ref.parent, replace(status, key="", spec=replace(status.spec, keyed=True))
                )
        self.graph = Graph("etl", self.read, self.jobs.values())
        for status in contents:
            if isinstance(status, GateStatus):
                self.graph.add_object(status.ref, "")

    def read(self, ref, run):
        status = self.statuses.get(ref)
        return self.statuses.get(ref.in_run(run, is_keyed=bool(status and status.spec.keyed)))

    def history(self, status):
        return History.of(status, status, [])

    def active_jobs(self, cron_job):
        owned = [job for job in self.jobs.values() if job.cron_job and job.cron_job["metadata"]["name"] == cron_job]
        return [job.name for job in owned if job.is_active]

    def plan(self, *chosen, objects=(), all_indexes=False, force=False):
        jobs = [self.jobs[job] if isinstance(job, str) else job for job in chosen]
        return make_plan(self, jobs, objects, all_indexes=all_indexes, force=force)


def started(plan):
    return [start.job.name for start in plan.start]


def job(name, outcome="Failed", *, pods=(), deleted=None, ended=20, **annotations):
    return job_of(name, spec_of(**annotations), outcome, pods=pods, deleted=deleted, ended=ended)
