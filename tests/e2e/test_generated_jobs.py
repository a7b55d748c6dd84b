"""Generated Jobs under Kubernetes' own Job controller, with failures, evictions and deletions.

KONDUCTOR_JOBS_SEED    chooses other Jobs
KONDUCTOR_JOBS_COUNT   the number of Jobs of the long test
KONDUCTOR_JOBS_ONLY    the numbers of the Jobs that the long test runs instead, such as 17,40
"""

import os

import pytest

from tests.e2e.generated_jobs import core
from tests.e2e.generated_jobs.runner import play
from tests.e2e.generated_jobs.scenarios import generate

SEED = int(os.environ.get("KONDUCTOR_JOBS_SEED", "1"))
COUNT = int(os.environ.get("KONDUCTOR_JOBS_COUNT", "200"))
ONLY = [int(number) for number in os.environ.get("KONDUCTOR_JOBS_ONLY", "").split(",") if number]


def judge(namespace, scenarios):
    runs = play(namespace, scenarios)
    if faulty := [run for run in runs if run.faults]:
        headline = f"{len(faulty)} of {len(runs)} Jobs with KONDUCTOR_JOBS_SEED={SEED}:"
        summary = [f"{run.scenario.name}: {run.faults[0]}" for run in faulty]
        pytest.fail("\n".join([headline, *summary, *(f"\n{run.report()}" for run in faulty)]), pytrace=False)


@pytest.mark.core
def test_a_dozen_jobs_open_nothing_early_and_are_reported_if_they_cannot_arrive(namespace):
    judge(namespace, core.pick(SEED))


@pytest.mark.timeout(600 + 6 * COUNT)
def test_many_jobs_open_nothing_early_and_are_reported_if_they_cannot_arrive(namespace):
    judge(namespace, [generate(SEED, number) for number in ONLY or range(COUNT)])
