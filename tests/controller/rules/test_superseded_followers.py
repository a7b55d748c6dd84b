"""A Job that is deleted while its `wait-for` selects superseded work needs no action."""

from dataclasses import replace
from functools import partial

import pytest

from konductor_core.controller.pods.arrivals.ledger import Ledger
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
def ledger(world):
    return Ledger(world.view, world.api, world.store.system, lambda: False)


def fail_deploy(ledger, end=SKIPPED, *, uid="deploy", run="", created=CREATED, **fields):
    body = job_body("Failed", uid=uid, created=created)
    body["metadata"]["labels"] = {"example.com/step": "deploy"}
    job = replace(Job.of(body), **fields)
    ledger.living.put(job.key, job)
    if end:
        ledger._put_pod(replace(pod("crash", name=f"pod-{uid}", job=uid), exit=end, run=run))
    return job


def is_excused(ledger, wait_for, run=""):
    waiter = replace(gated(wait_for, run=run, phase="Pending"), gone=True)
    with pytest.raises(StopIteration) as stop:
        next(are_superseded("etl", fatal_waits([waiter]), partial(ledger.find_jobs, "etl")))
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
    ],
)
async def test_only_a_superseded_job_that_keeps_the_pod_waiting_excuses_it(ledger, wait_for, run, deploy, expected):
    fail_deploy(ledger, **deploy)
    assert is_excused(ledger, wait_for, run) == expected


@pytest.mark.parametrize("wait_for", ["job/deploy", SELECTOR])
async def test_a_deleted_job_counts_until_another_attempt_replaces_it(ledger, wait_for):
    ledger.living.put(fail_deploy(ledger).key, None)
    assert is_excused(ledger, wait_for)
    fail_deploy(ledger, CRASHED, uid="deploy#2")
    assert not is_excused(ledger, wait_for)


async def test_a_newer_attempt_under_another_name_decides_in_a_selector(ledger):
    fail_deploy(ledger, CRASHED, uid="repeat", work="deploy", created=CREATED + 1)
    fail_deploy(ledger)
    assert not is_excused(ledger, SELECTOR)


@pytest.mark.parametrize("wait_for", ["job/deploy, job/broken", SELECTOR])
@pytest.mark.parametrize("has_pod", [True, False])
async def test_a_real_failure_beside_superseded_work_needs_action(ledger, wait_for, has_pod):
    fail_deploy(ledger)
    fail_deploy(ledger, CRASHED if has_pod else None, uid="broken")
    assert not is_excused(ledger, wait_for)
