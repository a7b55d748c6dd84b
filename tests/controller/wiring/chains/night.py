"""Plays generated chains under a whole replica, and judges what the tools say of them."""

import asyncio
import html
import os
import re
from contextlib import suppress
from types import SimpleNamespace

from prometheus_client.parser import text_string_to_metric_families

from koncli.cluster.awaited_pods import PodReader
from koncli.rerun.backfill import plan_of_run
from koncli.rerun.plan import make_plan
from koncli.rerun.state import ClusterState
from koncli.screen.board import Board
from koncli.ui.feeds import Feed
from koncli.ui.pages import Pages
from konductor_core.errors import NotFound
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.namespace_snapshots import read_with_hosts
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.chains.kubernetes import Kubernetes
from tests.controller.wiring.fault_sweep.replicas import Replicas
from tests.controller.wiring.waiting.revisions import create
from tests.support.chains import EXIT_CODE, UNRELATED

FIRST_SEED = 260
"""From this seed on, few chains suffice to have each link in each setting."""
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("KONDUCTOR_CHAINS", "24")))
WORK_SECONDS = 40
"""Longer than the interval of the controller's check for long waits."""
SETTLING_SECONDS = 15
POD_SPEC = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "example.org/app:1"}]}


class Night:
    """A namespace under a whole replica, and the tools with which an operator looks at it."""

    def __init__(self, world, monkeypatch):
        self._world = world
        self._replicas = Replicas(world, monkeypatch, None, None)
        self.kubernetes = Kubernetes(world, self._replicas.api_changed)
        self._feed = None
        self._earlier_events = []
        source = SimpleNamespace(where="", restart_command="", runnable=str, planned=lambda _: (), phases=lambda _: {})
        self._pages = Pages(source, SimpleNamespace(get=lambda _: self._feed))

    async def install(self, *chains):
        """Apply the resources and the CronJobs of some nights of one pipeline."""
        world = self._world
        election = f"{world.store.system}:semaphore/{CONTROLLER}"
        world.handle(election).define(1)
        world.hold(election, "controller-0", pod="", uid="")
        specs = {_name_of(resource): resource["spec"] for chain in chains for resource in chain.resources()}
        for name, spec in specs.items():
            world.add_resource(name, spec, uid=f"uid-{name}")
        for stage in chains[0].stages if chains and chains[0].has_cron_jobs else ():
            create(world, ObjectRef("CronJob", "etl", stage), chains[0].cron_job(stage, POD_SPEC))
        await world.wait(5)

    def start(self, chain, slow=""):
        """Create all Jobs of a night. The stage `slow` works for hours."""
        self.add_members(chain)
        for stage in chain.stages:
            self.add_job(chain, stage, seconds=10_000 if stage == slow else WORK_SECONDS)

    def add_job(self, chain, stage, seconds=WORK_SECONDS):
        job = chain.job(stage, POD_SPEC, cron_job_uid=f"uid-{stage}")
        self.kubernetes.add_job(job, seconds=seconds, exit_code=EXIT_CODE * (stage == chain.broken))

    def add_members(self, chain):
        """Have each wait group of a night get its members."""
        for name, size, adder in chain.waitgroups():
            self.kubernetes.tasks.append(asyncio.create_task(self._add_members(name, size, adder)))

    async def clear(self, chain, stop_seconds=0):
        """Prepare the repetition of a night: delete its Jobs, and a second later reset its resources.

        The programs that still run finish their work `stop_seconds` after the deletion.
        """
        for task in self.kubernetes.tasks:  # a wait group may still await the Job that adds its member
            task.cancel()
        self.kubernetes.tasks.clear()
        for stage in reversed(chain.stages):
            self.kubernetes.delete_job(chain.job_name(stage), stop_seconds)
        self.kubernetes.starts.clear()
        await self._world.wait(1)
        for resource in chain.resources():
            with suppress(NotFound):  # nothing has used the key
                self._world.handle(_name_of(resource) + (f"/{chain.run}" if chain.has_run else "")).reset()
        await self._world.wait(1)
        self._earlier_events = self._world.events()

    async def _add_members(self, waitgroup, size, adder):
        await self.kubernetes.until(lambda: not adder or self.kubernetes.outcomes.get(adder) == "Complete")
        self._world.handle(f"waitgroup/{waitgroup}").add(count=size)

    async def until(self, condition, seconds=SETTLING_SECONDS):
        """Wait for a condition, and then for some seconds more."""
        async with asyncio.timeout(1_000):
            await self.kubernetes.until(condition)
        await self._world.wait(seconds)
        assert not self._replicas.ended_tasks()
        for task in self.kubernetes.tasks:
            if task.done():
                task.result()  # raises the task's exception, if it has one

    def snapshot(self):
        return PodReader(self.kubernetes).add_pods(self._world.k.driver.run(read_with_hosts("etl")))

    def causes(self):
        """Return the causes of `koncli explain`, after a check that `top` and the web UI show the same."""
        causes = overview(self.snapshot()).causes
        board = Board(self._world.k, cluster=self.kubernetes)
        board.follower.read_all()
        assert board.frame().causes == causes
        feed = self._feed = Feed(self._world.k, lambda: None, self.kubernetes)
        feed._live.follower.read_all()  # in place of the feed's thread, which would not follow the virtual time
        feed._feeder.ready.set()
        page = html.unescape(self._pages.render("/etl", {}).html)
        assert page.count('<article class="cause') == len(causes)
        for cause in causes:
            assert all(text in page for text in (cause.text, *(remedy.command for remedy in cause.remedies)))
        return [cause.to_dict() for cause in causes]

    def pipeline_page(self):
        """Return the web UI's page of the pipeline. Call `causes` first, which reads the data."""
        return self._pages.render("/etl/pipeline", {}).html

    def connected_boxes(self, job):
        """Return the boxes that the arrows of the web UI's graph connect with the box `job`."""
        arrows = re.findall(r'marker-end="url\(#arrow\)"><title>(\S+) .*? (\S+)</title>', self.pipeline_page())
        connected = {job}
        for _ in arrows:
            connected.update(*(arrow for arrow in arrows if connected.intersection(arrow)))
        return connected

    def first_pod(self, chain):
        """Return the first of the pods that fail for good."""
        pods = self.kubernetes.pods[chain.job_name(chain.broken)]
        return next(pod for pod in pods if pod.startswith(chain.culprit()))

    def repeated_jobs(self, name):
        """Return the Jobs that `koncli rerun job/NAME` would start."""
        state = self._cluster_state("")
        plan = make_plan(state, state.of_job(name), (), all_indexes=False, force=False)
        return {start.job.name for start in plan.start}

    def jobs_of_rerun(self, run):
        """Return the Jobs that `koncli rerun --run RUN` would start."""
        state = self._cluster_state(run)
        return {start.job.name for start in plan_of_run(state, state.of_run(), all_indexes=False, force=False).start}

    def _cluster_state(self, run):
        def by_name(plural):
            return {body["metadata"]["name"]: body for body in self.kubernetes.get("etl", plural)["items"]}

        api = SimpleNamespace(
            jobs=lambda: by_name("jobs"), cron_jobs=lambda: by_name("cronjobs"), pods=by_name("pods").values
        )
        api.latest_outcomes = dict  # the Jobs that have succeeded still exist
        return ClusterState(api, {}, self._world.k, run)

    def alarms(self):
        """Return the warning Events, and the series that an alert reports after some minutes."""
        events = [event for event in self._world.events() if event not in self._earlier_events]
        alarms = [event["message"] for event in events if event["type"] == "Warning"]
        for family in text_string_to_metric_families(self._replicas.leader.metrics_text().decode()):
            for sample in family.samples:
                is_bad_wait = sample.labels.get("state") in {"failed", "stalled"}
                is_failure = sample.name.endswith(("_failed", "_failed_arrivals")) and sample.value
                if is_bad_wait or is_failure or sample.name == "konductor_undefined_wait_seconds":
                    alarms.append(f"{sample.name}{sample.labels}")
        return alarms

    async def judge(self, chain):
        """Follow a chain that has just begun to its end. Nothing else may wait in the namespace."""
        outcomes = self.kubernetes.outcomes
        semaphore = self._world.handle(f"semaphore/{UNRELATED}")
        semaphore.define(1)
        self._world.hold(f"semaphore/{UNRELATED}", UNRELATED, pod="", uid="")
        # Until a program fails, each tool names the stage that works, and none reports a fault.
        for stage in chain.stages:
            await self.until(lambda stage=stage: self.kubernetes.working[chain.job_name(stage)], WORK_SECONDS - 5)
            wrong = [cause["text"] for cause in self.causes() if cause["needsAction"] or stage not in cause["text"]]
            assert wrong == [], chain
            assert self.alarms() == [], (self.alarms(), chain)
            if stage == chain.broken:
                break
        if not chain.broken:
            await self.until(lambda: len(outcomes) == len(chain.stages))
            assert (set(outcomes.values()), self.causes(), self.alarms()) == ({"Complete"}, [], []), chain
            assert not (complaints := chain.path_complaints(self.pipeline_page())), (complaints, chain)
            semaphore.release(holder=UNRELATED)
            assert not (complaints := self.causes() + chain.path_complaints(self.pipeline_page())), (complaints, chain)
            return

        broken_job = chain.job_name(chain.broken)
        first_pod = self.first_pod(chain)
        await self.until(lambda: broken_job in outcomes)
        if chain.broken == chain.stages[-1]:  # nothing waits for it
            assert self.causes() == [], chain
            assert not (complaints := chain.path_complaints(self.pipeline_page())), (complaints, chain)
            about_job = str(explain(self.snapshot(), f"job/{broken_job}").to_dict())
            assert f"logs pod/{first_pod} -c main" in about_job, chain
            assert f"koncli rerun job/{broken_job}" in about_job, chain
            return

        # Judge while the later stages wait, and again each time that a pod of theirs has given up.
        while True:
            assert not (complaints := chain.complaints(self.causes(), first_pod)), (complaints, chain, outcomes)
            page = self.pipeline_page()
            complaints = chain.graph_complaints(page) + chain.path_complaints(page)
            assert not complaints, (complaints, chain, outcomes)
            connected_boxes = self.connected_boxes(chain.culprit()) | self.connected_boxes(broken_job)
            assert any(box.startswith(chain.job_name(chain.stages[-1])) for box in connected_boxes), (chain, outcomes)
            about_culprit = str(explain(self.snapshot(), f"job/{broken_job}").to_dict())  # the page offers this command
            assert f"code {EXIT_CODE}" in about_culprit, (about_culprit, chain, outcomes)
            about_last_job = explain(self.snapshot(), f"job/{chain.job_name(chain.stages[-1])}").to_dict()
            assert chain.complaints(about_last_job["causes"], first_pod) == [], (chain, outcomes)
            failed_jobs = {job for job, outcome in outcomes.items() if outcome == "Failed"}
            assert self.repeated_jobs(broken_job) == failed_jobs, (chain, outcomes)
            if len(outcomes) == len(chain.stages):
                return
            failed_pods = self.kubernetes.failed_pods
            await self.until(lambda failed_pods=failed_pods: self.kubernetes.failed_pods > failed_pods)


def _name_of(resource):
    return f"{resource['kind'].lower()}/{resource['metadata']['name']}"
