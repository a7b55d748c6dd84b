"""Whichever way the stages of a pipeline are linked, the tools name the Job that has failed, and no other.

`KONDUCTOR_CHAINS=500` plays more chains than `make test` does.
"""

import asyncio
import html
import os
import re
from types import SimpleNamespace

import pytest
from prometheus_client.parser import text_string_to_metric_families

from koncli.cluster.awaited_pods import PodReader
from koncli.rerun.plan import make_plan
from koncli.rerun.state import ClusterState
from koncli.screen.board import Board
from koncli.ui.feeds import Feed
from koncli.ui.pages import Pages
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.namespace_snapshots import read_with_hosts
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.chains.kubernetes import Kubernetes
from tests.controller.wiring.fault_sweep.replicas import Replicas
from tests.controller.wiring.waiting.revisions import create
from tests.support.chains import EXIT_CODE, ON_CLUSTER, Chain, Link

FIRST_SEED = 260
"""From this seed on, few chains suffice to have each link in each setting."""
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("KONDUCTOR_CHAINS", "24")))
CHAINS = {f"seed {seed}": Chain.random(seed) for seed in SEEDS} | ON_CLUSTER
WORK_SECONDS = 40
"""Longer than the interval of the controller's check for long waits."""
SETTLING_SECONDS = 15
POD_SPEC = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "example.org/app:1"}]}

pytestmark = pytest.mark.skipping_loop


class Night:
    """One chain under a whole replica, and the tools with which an operator looks at it."""

    def __init__(self, world, monkeypatch, chain):
        self._world = world
        self._chain = chain
        self._replicas = Replicas(world, monkeypatch, None, None)
        self.kubernetes = Kubernetes(world, self._replicas.api_changed)
        self._feed = None
        source = SimpleNamespace(where="", runnable=str, planned=lambda _: (), phases=lambda _: {})
        self._pages = Pages(source, SimpleNamespace(get=lambda _: self._feed))

    async def start(self):
        chain, world = self._chain, self._world
        election = f"{world.store.system}:semaphore/{CONTROLLER}"
        world.handle(election).define(1)
        world.hold(election, "controller-0", pod="", uid="")
        for resource in chain.resources():
            name = f"{resource['kind'].lower()}/{resource['metadata']['name']}"
            world.add_resource(name, resource["spec"], uid=f"uid-{name}")
        await world.wait(5)
        for name, adder in chain.waitgroups().items():
            self.kubernetes.tasks.append(asyncio.create_task(self._add_member(name, adder)))
        for stage in chain.stages:
            if chain.has_cron_jobs:
                create(world, ObjectRef("CronJob", "etl", stage), {"spec": {"schedule": "30 23 * * *"}})
            job = chain.job(stage, POD_SPEC, cron_job_uid=f"uid-{stage}")
            self.kubernetes.add_job(job, seconds=WORK_SECONDS, exit_code=EXIT_CODE * (stage == chain.broken))

    async def _add_member(self, waitgroup, adder):
        await self.kubernetes.until(lambda: not adder or self.kubernetes.outcomes.get(adder) == "Complete")
        self._world.handle(f"waitgroup/{waitgroup}").add()

    async def until(self, condition, seconds=SETTLING_SECONDS):
        """Wait for a condition, and then for some seconds more."""
        async with asyncio.timeout(1_000):
            await self.kubernetes.until(condition)
        await self._world.wait(seconds)
        assert not self._replicas.ended_tasks()
        assert not [task.exception() for task in self.kubernetes.tasks if task.done() and task.exception()]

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

    def graph(self, job):
        """Return the Jobs that the web UI's graph draws as failed, and the boxes that arrows connect with `job`.

        Call `causes` first, which reads the data.
        """
        page = self._pages.render("/etl/pipeline", {}).html
        arrows = re.findall(r'marker-end="url\(#arrow\)"><title>(\S+) .*? (\S+)</title>', page)
        connected = {job}
        for _ in arrows:
            connected.update(*(arrow for arrow in arrows if connected.intersection(arrow)))
        return re.findall(r'class="box job failed"><title>([^:]+):', page), connected

    def repeated_jobs(self, name):
        """Return the Jobs that `koncli rerun job/NAME` would start."""

        def by_name(plural):
            return {body["metadata"]["name"]: body for body in self.kubernetes.get("etl", plural)["items"]}

        api = SimpleNamespace(
            jobs=lambda: by_name("jobs"), cron_jobs=lambda: by_name("cronjobs"), pods=by_name("pods").values
        )
        state = ClusterState(api, {}, self._world.k, "")
        plan = make_plan(state, state.of_job(name), (), all_indexes=False, force=False)
        return {start.job.name for start in plan.start}

    def alarms(self):
        """Return the warning Events, and the series that an alert reports after some minutes."""
        alarms = [event["message"] for event in self._world.events() if event["type"] == "Warning"]
        for family in text_string_to_metric_families(self._replicas.leader.metrics_text().decode()):
            for sample in family.samples:
                is_bad_wait = sample.labels.get("state") in {"failed", "stalled"}
                is_failure = sample.name.endswith(("_failed", "_failed_arrivals")) and sample.value
                if is_bad_wait or is_failure or sample.name == "konductor_undefined_wait_seconds":
                    alarms.append(f"{sample.name}{sample.labels}")
        return alarms


@pytest.mark.parametrize("chain", CHAINS.values(), ids=CHAINS)
async def test_the_tools_name_the_broken_stage_and_nothing_else(world, monkeypatch, chain):
    night = Night(world, monkeypatch, chain)
    outcomes = night.kubernetes.outcomes
    await night.start()

    # Until a program fails, each tool names the stage that works, and none reports a fault.
    for stage in chain.stages:
        await night.until(lambda stage=stage: chain.job_name(stage) in night.kubernetes.working, WORK_SECONDS - 5)
        causes = night.causes()
        assert [cause["text"] for cause in causes if cause["needsAction"] or stage not in cause["text"]] == [], chain
        assert night.alarms() == [], chain
        if stage == chain.broken:
            break
    if not chain.broken:
        await night.until(lambda: len(outcomes) == len(chain.stages))
        assert (set(outcomes.values()), night.causes(), night.alarms()) == ({"Complete"}, [], []), chain
        return

    broken_job = chain.job_name(chain.broken)
    first_pod = f"{broken_job}-try0"
    await night.until(lambda: broken_job in outcomes)
    if chain.broken == chain.stages[-1]:  # nothing waits for it
        assert night.causes() == [], chain
        about_job = str(explain(night.snapshot(), f"job/{broken_job}").to_dict())
        assert f"logs pod/{first_pod} -c main" in about_job, chain
        assert f"koncli rerun job/{broken_job}" in about_job, chain
        return

    # Judge while the later stages wait, and again each time that a pod of theirs has given up.
    while True:
        assert chain.complaints(night.causes(), first_pod) == [], (chain, outcomes)
        failed_boxes, connected_boxes = night.graph(broken_job)
        assert failed_boxes == [broken_job], (chain, outcomes)
        assert chain.job_name(chain.stages[-1]) in connected_boxes, (chain, outcomes)
        about_last_job = explain(night.snapshot(), f"job/{chain.job_name(chain.stages[-1])}").to_dict()
        assert chain.complaints(about_last_job["causes"], first_pod) == [], (chain, outcomes)
        failed_jobs = {job for job, outcome in outcomes.items() if outcome == "Failed"}
        assert night.repeated_jobs(broken_job) == failed_jobs, (chain, outcomes)
        if len(outcomes) == len(chain.stages):
            return
        failed_pods = night.kubernetes.failed_pods
        await night.until(lambda failed_pods=failed_pods: night.kubernetes.failed_pods > failed_pods)


def test_the_chains_have_each_link_behind_a_failure_with_and_without_runs_and_cron_jobs():
    cases = set()
    for chain in map(Chain.random, SEEDS):
        behind_failure = chain.links[chain.stages.index(chain.broken) :] if chain.broken else ()
        cases |= {(link, "run", chain.has_run) for link in behind_failure}
        cases |= {(link, "cron", chain.has_cron_jobs) for link in behind_failure}
    assert len(cases) == 4 * len(Link)
