"""Which outcomes of Jobs are stored, and that each is read as it was written."""

import pytest

from konductor_core.rules.wait_for.outcomes import KEPT_OF_CRON_JOB, JobOutcome, certainty, needed_outcomes


def stored(number, state="Complete", **more):
    job = {"job": "migrate", "uid": str(number), "state": state, "work": "migrate", "labels": {"a": "b"}, "cronJob": ""}
    end = {} if state == "Unfinished" else {"endedAt": "2027-01-01T00:00:09.000Z", "succeeded": 2}
    return {**job, "createdAt": "2027-01-01T00:00:00.000Z", "version": number, "witnesses": ["w"], **end, **more}


@pytest.mark.parametrize("state", ["Unfinished", "Finished", "Complete", "Failed", "Stopped", "Superseded"])
def test_an_outcome_keeps_its_content_and_only_a_success_is_one(state):
    outcome = JobOutcome.of(stored(1, state), "v1")
    assert (outcome.stored(), "Complete" in outcome.job.observed_state.states) == (
        stored(1, state),
        state == "Complete",
    )


@pytest.mark.parametrize("better, worse", [("Complete", "Unfinished"), ("Stopped", "Complete"), ("Failed", "Finished")])
def test_a_replica_that_knows_less_loses_even_with_a_later_version(better, worse):
    assert certainty(JobOutcome.of(stored(1, better), "").job) > certainty(JobOutcome.of(stored(2, worse), "").job)


@pytest.mark.parametrize(
    "runs, dependents, needed",
    [
        (["v1"], {}, ""),
        (["v1"], {"0": ["v1"]}, "0"),
        (["v1", "v1", "v1"], {"0": ["v1"]}, "02"),
        (["v1", "v1"], {"0": ["v1"], "1": ["v1"]}, "1"),
        (["v1", "v2"], {"0": ["v1"]}, "0"),
        (["v1", "v2"], {"0": ["v1"], "1": ["v2"]}, "01"),
        (["v1", "v2"], {"0": [""]}, "01"),
        (["v1", ""], {"0": ["v1"]}, "01"),
    ],
    ids=str,
)
def test_an_outcome_is_needed_if_it_counts_or_is_the_last_to_void_one(runs, dependents, needed):
    attempts = [JobOutcome.of(stored(number), run) for number, run in enumerate(runs)]
    assert needed_outcomes(attempts, lambda outcome: dependents.get(outcome.job.uid, [])) == set(needed)


@pytest.mark.parametrize("repeat_name, needed", [("tick-1", "1"), ("tick-1-again", "01")])
def test_a_void_outcome_stays_if_the_repeat_of_its_cron_job_has_another_name(repeat_name, needed):
    attempts = [
        JobOutcome.of(stored(number, job=name, attempt_group="tick-1/", cronJob="tick"), "v1")
        for number, name in enumerate(["tick-1", repeat_name])
    ]
    assert needed_outcomes(attempts, lambda _: ["v1"]) == set(needed)


@pytest.mark.parametrize("cron_job, is_deleted, dropped", [("tick", True, 2), ("tick", False, 0), ("", True, 0)])
def test_only_the_oldest_deleted_jobs_of_a_cron_job_are_dropped(cron_job, is_deleted, dropped):
    numbers = range(KEPT_OF_CRON_JOB + 2)
    jobs = [
        JobOutcome.of(stored(at, job=f"j{at}", attempt_group=f"j{at}", cronJob=cron_job), "v1").job for at in numbers
    ]
    outcomes = [JobOutcome(job._replace(is_deleted=is_deleted)) for job in jobs]
    assert needed_outcomes(outcomes, lambda _: ["v1"]) == set(map(str, numbers[dropped:]))
