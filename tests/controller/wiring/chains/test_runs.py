"""Generated chains that run more than once: overlapping, repeated, or with a history of one Job."""

import json
import random

import pytest

from konductor_core.explain.live.explanation import explain
from tests.controller.wiring.chains.night import POD_SPEC, SEEDS, WORK_SECONDS, Night
from tests.support.chains import EXIT_CODE, Chain, Link

FEWER_SEEDS = SEEDS[: len(SEEDS) // 3]

pytestmark = pytest.mark.skipping_loop


def about_last_job(night, chain):
    return explain(night.snapshot(), f"job/{chain.job_name(chain.stages[-1])}").to_dict()


def add_trials_by_hand(night, chain):
    """Add a Job without a run that has the label of each stage, and fails. It counts for no night."""
    for stage in chain.stages:
        metadata = {"name": f"trial-of-{stage}", "labels": {"stage": stage}}
        spec = {"backoffLimit": 0, "template": {"metadata": {"annotations": {}}, "spec": POD_SPEC}}
        night.kubernetes.add_job({"metadata": metadata, "spec": spec}, seconds=1, exit_code=EXIT_CODE)


@pytest.mark.parametrize("seed", FEWER_SEEDS)
async def test_the_explanation_of_a_run_has_nothing_of_another_that_overlaps_it(world, monkeypatch, seed):
    choose = random.Random(f"overlap {seed}")
    tonight = Chain.random(seed)._replace(has_run=True)
    tonight = tonight._replace(broken=choose.choice(tonight.stages[:-1]))
    stuck, is_slow = choose.choice(tonight.stages[:-1]), choose.random() < 0.5
    last_night = tonight._replace(days_ago=1, broken="" if is_slow else stuck)
    night = Night(world, monkeypatch)
    kubernetes = night.kubernetes
    await night.install(tonight, last_night)
    add_trials_by_hand(night, tonight)
    night.start(last_night, slow=stuck if is_slow else "")
    await world.wait(5)
    night.start(tonight)

    broken_jobs = {chain.job_name(chain.broken) for chain in (tonight, last_night) if chain.broken}
    await night.until(lambda: broken_jobs <= kubernetes.outcomes.keys())
    while True:
        shown_causes = [cause["text"] for cause in night.causes()]
        for chain, other in ((tonight, last_night), (last_night, tonight)):
            found = about_last_job(night, chain)
            said = json.dumps([found["chain"], found["causes"]])
            assert [name for name in (other.run, "trial", *map(other.job_name, other.stages)) if name in said] == []
            if chain.broken:
                first_pod = night.first_pod(chain)
                assert chain.complaints(found["causes"], first_pod) == [], (chain, kubernetes.outcomes)
                # The overview may leave out last night's failure once nothing waits for it: see `past_failures`.
                if chain is tonight or found["waiting"]:
                    assert found["causes"][0]["text"] in shown_causes, (chain, kubernetes.outcomes)
        if {*map(tonight.job_name, tonight.stages)} <= kubernetes.outcomes.keys():
            return
        failed_pods = kubernetes.failed_pods
        await night.until(lambda failed_pods=failed_pods: kubernetes.failed_pods > failed_pods)


@pytest.mark.parametrize("seed", FEWER_SEEDS)
async def test_a_repeated_run_is_judged_by_its_new_jobs_alone(world, monkeypatch, seed):
    first = Chain.random(seed)
    others = [stage for stage in ("", *first.stages) if stage != first.broken]
    second = first._replace(broken=random.Random(f"repeat {seed}").choice(others))
    night = Night(world, monkeypatch)
    await night.install(first)
    night.start(first)
    await night.until(lambda: len(night.kubernetes.outcomes) == len(first.stages))
    await night.clear(first)
    night.start(second)
    await night.judge(second)


@pytest.mark.parametrize("seed", FEWER_SEEDS)
async def test_with_a_history_of_one_job_each_stage_follows_that_of_its_own_night(world, monkeypatch, seed):
    """Each CronJob makes its Jobs of three nights, and keeps the last, before the next CronJob makes its first."""
    chain = Chain.random(seed)._replace(
        has_run=True, has_cron_jobs=True, broken="", latch_timeout=0, adds_late=False, indexed=""
    )
    # The template of a CronJob cannot name the Job of one night.
    links = tuple(Link.SELECTOR if link in {Link.NAME, Link.GATE_ON_JOB} else link for link in chain.links)
    *good_nights, bad_night = [chain._replace(links=links, days_ago=days) for days in range(3)]
    bad_night = bad_night._replace(broken=random.Random(f"history {seed}").choice(chain.stages[:-1]))
    nights = [good_nights[0], bad_night, good_nights[1]]
    night = Night(world, monkeypatch)
    outcomes = night.kubernetes.outcomes
    await night.install(*nights)
    for each in nights:
        night.add_members(each)

    for number, stage in enumerate(chain.stages):
        kept = {}
        for each in nights:
            job = each.job_name(stage)
            night.add_job(each, stage, seconds=WORK_SECONDS // 4)
            await night.until(lambda job=job: job in outcomes, 1)
            has_failed = each.broken in chain.stages[: number + 1]
            assert outcomes[job] == ("Failed" if has_failed else "Complete"), (each, stage)
            if outcomes[job] in kept:
                night.kubernetes.delete_job(kept[outcomes[job]])
            kept[outcomes[job]] = job
