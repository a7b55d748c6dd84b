"""When a participant is running, has succeeded, or has finally failed."""

import pytest

from konductor_core.rules.arrivals.outcomes import ParticipantOutcome, outcome_of
from tests.core.rules.bodies import JOB_ENDED, NOW, asked, indexed, job, pod

RUNNING, SUCCEEDED, FAILED = ParticipantOutcome
SIGNAL = asked(acquire_mutex="m", on_lost="signal")
DELETE = asked(acquire_mutex="m", on_lost="delete-pod")


def outcome(lives, its_job, index="", now=NOW, **more):
    pods = [pod(life, name=f"p{at}", job="j", index=index or None, **more) for at, life in enumerate(lives)]
    return outcome_of(pods, its_job, index, round(now * 1000))


@pytest.mark.parametrize(
    "life, policy, wanted",
    [
        ("running", "Never", RUNNING),
        ("running deleted", "Never", RUNNING),
        ("ok", "Never", SUCCEEDED),
        ("ok gone", "Never", SUCCEEDED),
        ("crash", "Never", FAILED),
        ("ok deleted", "Never", FAILED),
        ("ok evicted", "Never", FAILED),
        ("ok signalled", "Never", FAILED),
        ("running gone", "Never", FAILED),
        ("running gone", "Always", RUNNING),
        ("crash", "Always", FAILED),
    ],
)
def test_a_pod_without_a_job_decides_by_itself(life, policy, wanted):
    assert outcome_of([pod(life, spec={"restartPolicy": policy})], None, "", 0) is wanted


@pytest.mark.parametrize(
    "lives, its_job, wanted",
    [
        ([], job(), RUNNING),
        (["ok"], job(), SUCCEEDED),
        (["ok"], None, SUCCEEDED),
        (["crash"], None, RUNNING),
        (["crash"], job(), RUNNING),
        (["crash", "ok"], job(), SUCCEEDED),
        (["crash", "running"], job(), RUNNING),
        (["ok evicted"], job(), RUNNING),
        (["ok evicted"], job(succeeded=1), SUCCEEDED),
        (["running"], job("Complete", succeeded=1), RUNNING),
        (["running gone"], job("Complete", succeeded=1), SUCCEEDED),
        ([], job("Complete", succeeded=1), SUCCEEDED),
        (["crash"], job("Failed"), FAILED),
        (["running"], job("Failed"), FAILED),
        (["ok deleted"], job("Failed"), FAILED),
        ([], job("Failed"), FAILED),
        ([], job("deleted"), FAILED),
        (["crash", "running deleted"], job("deleted"), FAILED),
        (["crash", "running"], job("deleted"), RUNNING),
        (["ok"], job("deleted"), SUCCEEDED),
    ],
)
def test_the_status_of_a_job_decides_and_a_pod_only_makes_a_success_quicker(lives, its_job, wanted):
    assert outcome(lives, its_job) is wanted


@pytest.mark.parametrize(
    "end, status, wanted",
    [
        ("", {"completedIndexes": "0,2", "succeeded": 2}, RUNNING),
        ("", {"completedIndexes": "0-2"}, SUCCEEDED),
        ("", {"failedIndexes": "0,2"}, RUNNING),
        ("", {"failedIndexes": "1"}, FAILED),
        ("Failed", {"completedIndexes": "1"}, SUCCEEDED),
        ("Complete SuccessPolicy", {"completedIndexes": "0", "succeeded": 1}, FAILED),
    ],
)
@pytest.mark.parametrize("lives", [[], ["ok evicted"]])
def test_each_index_has_its_own_outcome(lives, end, status, wanted):
    assert outcome(lives, job(end, spec=indexed(3), **status), "1") is wanted


@pytest.mark.parametrize("counted, wanted", [(["uid-p0"], SUCCEEDED), (["uid-other"], RUNNING)])
def test_a_job_without_indexes_must_count_that_very_pod(counted, wanted):
    its_job = job(spec={"completions": 2}, succeeded=1, uncountedTerminatedPods={"succeeded": counted})
    assert outcome(["ok evicted"], its_job, pool=True) is wanted


@pytest.mark.parametrize(
    "lives, annotations, wanted",
    [
        (["ok"], SIGNAL, SUCCEEDED),
        (["ok signalled"], SIGNAL, FAILED),
        (["ok deleted marked"], DELETE, FAILED),
        (["ok evicted"], DELETE, SUCCEEDED),
        (["running gone"], SIGNAL, FAILED),
        (["crash signalled", "ok evicted"], SIGNAL, SUCCEEDED),
    ],
)
def test_a_pod_that_konductor_has_stopped_is_no_success_although_its_job_says_so(lives, annotations, wanted):
    assert outcome(lives, job("Complete", succeeded=1), annotations=annotations) is wanted


@pytest.mark.parametrize(
    "its_job, seconds, wanted",
    [
        (job("deleted"), 9.999, RUNNING),
        (job("deleted"), 10, FAILED),
        (job("deleted", ended=0), 1e9, RUNNING),
        (job("Failed", owner="JobSet"), 9.999, RUNNING),
        (job("Failed", owner="JobSet"), 10, FAILED),
        (job("Complete", owner="JobSet"), 0, FAILED),
        (job("Failed", owner="CronJob"), 0, FAILED),
        (job("Failed"), -JOB_ENDED, FAILED),
    ],
)
def test_a_job_that_may_be_replaced_runs_for_ten_seconds_more(its_job, seconds, wanted):
    assert outcome(["crash"], its_job, now=JOB_ENDED + seconds) is wanted
