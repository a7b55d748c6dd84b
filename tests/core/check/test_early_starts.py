"""`koncli check` fails for the CronJobs that would start early from their second run on."""

import pytest

from tests.core.check.nights import DAY, checked, cron, job, thing

SELECTOR = "job[stage=extract]"


def nightly(name, script="true", **annotations):
    return cron("0 1 * * *", job(name, "sh", "-c", script, **annotations))


def errors(*documents):
    report = checked(*documents)
    assert (report.answer == "never") == bool(report.findings)
    return [finding.text for finding in report.findings]


def test_a_constant_selector_is_an_error_in_a_cron_job_without_a_run():
    (text,) = errors(nightly("report", wait_for=SELECTOR))
    assert text.startswith("a cluster refuses cronjob/report: ")
    assert f'add konductor.io/run: "{DAY}"' in text
    assert errors(nightly("report", wait_for=SELECTOR, run=DAY)) == []


@pytest.mark.parametrize(
    "waiter",
    [{"wait_barrier": "b"}, {"wait_for": "barrier/b"}, {"script": "koncli barrier wait b && report"}],
    ids=str,
)
@pytest.mark.parametrize("arriver", [{"arrive_barrier": "b"}, {"script": "load && koncli barrier arrive b"}], ids=str)
@pytest.mark.parametrize("cyclic", [False, True])
def test_a_barrier_between_cron_jobs_is_an_error_unless_it_is_keyed(waiter, arriver, cyclic):
    cron_jobs = [nightly("extract", **arriver), nightly("report", **waiter), nightly("mail", **waiter)]
    (text,) = errors(thing("Barrier", "b", expected=1, cyclic=cyclic), *cron_jobs)
    assert text.startswith("barrier/b is not keyed, so cronjob/report ")
    assert "does not wait for cronjob/extract: write keyed: true" in text

    with_runs = [nightly("extract", run=DAY, **arriver), nightly("report", run=DAY, **waiter)]
    assert errors(thing("Barrier", "b", expected=1, keyed=True), *with_runs) == []


def test_the_error_about_a_barrier_is_not_repeated_as_a_warning():
    cron_jobs = [nightly("extract", arrive_barrier="b"), nightly("report", wait_barrier="b")]
    assert checked(thing("Barrier", "b", expected=1), *cron_jobs).warnings == ()


def test_a_reset_in_a_script_is_no_remedy():
    extract = nightly("extract", "koncli barrier reset b; load; koncli barrier arrive b")
    assert len(errors(thing("Barrier", "b", expected=1), extract, nightly("report", wait_barrier="b"))) == 1


@pytest.mark.parametrize("cyclic", [False, True])
def test_cron_jobs_may_meet_only_at_a_cyclic_barrier(cyclic):
    workers = [nightly(name, "koncli barrier arrive b --wait") for name in ("left", "right")]
    assert len(errors(thing("Barrier", "b", expected=2, cyclic=cyclic), *workers)) == (not cyclic)


def test_a_cron_job_may_wait_for_a_job_that_runs_once():
    setup = job("setup", arrive_barrier="b")
    assert errors(thing("Barrier", "b", expected=1), setup, nightly("report", wait_barrier="b")) == []


def test_a_run_that_only_pods_know_does_not_hide_the_barrier():
    run = "$(label:added-by-another-webhook)"
    cron_jobs = [nightly("extract", arrive_barrier="b", run=run), nightly("report", wait_barrier="b", run=run)]
    assert len(errors(thing("Barrier", "b", expected=1), *cron_jobs)) == 1
