"""A Job that is deleted while its `wait-for` selects superseded work needs no action."""

from dataclasses import replace
from functools import partial

import pytest

from konductor_core.controller.pods.arrivals.attempt_cache import AttemptCache
from konductor_core.pods.annotations import ACQUIRER
from konductor_core.rule_flows.superseded import are_superseded
from konductor_core.rules.arrivals.attempts import Exit
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.arrivals.outcomes import fatal_waits
from tests.core.rules.bodies import CREATED, job_body, pod
from tests.core.rules.counting import gated

pytestmark = pytest.mark.skipping_loop

SELECTOR = "job[example.com/step=deploy]"
SKIPPED, CRASHED = Exit(ACQUIRER, 7), Exit("main", 1)


@pytest.fixture
def attempt_cache(world):
    return AttemptCache(world.cache, world.api, world.store.system, lambda: False)


def fail_deploy(attempt_cache, end=SKIPPED, *, uid="deploy", run="", created=CREATED, **fields):
    body = job_body("Failed", uid=uid, created=created)
    body["metadata"]["labels"] = {"example.com/step": "deploy"}
    job = replace(Job.of(body), **fields)
    attempt_cache.living.put(job.key, job)
    if end:
        attempt_cache._put_pod(replace(pod("crash", name=f"pod-{uid}", job=uid), exit=end, run=run))
    return job


def is_excused(attempt_cache, wait_for, run=""):
    waiter = replace(gated(wait_for, run=run, phase="Pending"), gone=True)
    with pytest.raises(StopIteration) as stop:
        next(are_superseded("etl", fatal_waits([waiter]), partial(attempt_cache.find_jobs, "etl")))
    return stop.value.value


@pytest.mark.parametrize(
    "wait_for, run, deploy, expected",
    [
        ("job/deploy", "", {}, True),
        ("job/deploy", "v2", {}, True),
        ("job/other", "", {}, False),
        (SELECTOR, "", {}, True),
        (f"{SELECTOR}:2", "", {"run": "v2"}, True),
        (SELECTOR, "fix/a b]", {"run": "fix/a b]"}, True),
        (SELECTOR, "v2", {"run": "v1"}, False),
        (SELECTOR, "v2", {}, False),
        (SELECTOR, "", {"end": CRASHED}, False),
        (SELECTOR, "", {"namespace": "other"}, False),
        (f"other/{SELECTOR}", "", {}, False),
        (f"{SELECTOR}=Finished", "", {}, False),
        ("job[example.com/step=build]", "", {}, False),
        ("cronjob/deploy", "", {"cron_job": "deploy"}, True),
        ("cronjob/deploy", "fix/a b]", {"cron_job": "deploy", "run": "fix/a b]"}, True),
        ("cronjob/deploy", "v2", {"cron_job": "deploy", "run": "v1"}, False),
        ("cronjob/deploy", "", {"cron_job": "deploy", "end": CRASHED}, False),
        ("cronjob/deploy", "", {"cron_job": "build"}, False),
    ],
)
async def test_only_a_superseded_job_that_keeps_the_pod_waiting_excuses_it(
    attempt_cache, wait_for, run, deploy, expected
):
    fail_deploy(attempt_cache, **deploy)
    assert is_excused(attempt_cache, wait_for, run) == expected


@pytest.mark.parametrize("wait_for", ["job/deploy", SELECTOR])
async def test_a_deleted_job_counts_until_another_attempt_replaces_it(attempt_cache, wait_for):
    attempt_cache.living.put(fail_deploy(attempt_cache).key, None)
    assert is_excused(attempt_cache, wait_for)
    fail_deploy(attempt_cache, CRASHED, uid="deploy#2")
    assert not is_excused(attempt_cache, wait_for)


async def test_a_newer_attempt_under_another_name_decides_in_a_selector(attempt_cache):
    fail_deploy(attempt_cache, CRASHED, uid="repeat", work="deploy", created=CREATED + 1)
    fail_deploy(attempt_cache)
    assert not is_excused(attempt_cache, SELECTOR)


@pytest.mark.parametrize("wait_for", ["job/deploy, job/broken", SELECTOR])
@pytest.mark.parametrize("has_pod", [True, False])
async def test_a_real_failure_beside_superseded_work_needs_action(attempt_cache, wait_for, has_pod):
    fail_deploy(attempt_cache)
    fail_deploy(attempt_cache, CRASHED if has_pod else None, uid="broken")
    assert not is_excused(attempt_cache, wait_for)
