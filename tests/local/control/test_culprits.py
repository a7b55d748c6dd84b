"""A failed local run names the Job that is the cause, and not one that has only waited for it."""

import re
from typing import TYPE_CHECKING

import pytest

from konductor_core.explain.live.graph import WaitGraph
from konductor_core.flows.reading import origins
from konductor_core.flows.reading.namespace_snapshots import read_with_hosts
from tests.local.control.annotated import annotated, k
from tests.local.running import job, konductor, wait_until

if TYPE_CHECKING:
    from konductor_core.client import Konductor
    from tests.local.running import Local, Manifest

__all__ = ["k"]

NO_RETRY = {"backoffLimit": 0}
FOREVER = "sleep 300"


def until_file(name: str) -> str:
    return f'until [ -e "$HOME/{name}" ]; do sleep 0.05; done'


def second(**annotations: str) -> Manifest:
    return annotated(job("second", "true", job=NO_RETRY), **annotations)


def timing_out(waiter: Manifest) -> Manifest:
    """Return a Job as a CronJob with a `wait-timeout`, which fails only the gated pods of CronJobs."""
    waiter["spec"]["template"]["metadata"]["annotations"]["konductor.io/wait-timeout"] = "1s"
    return waiter | {"kind": "CronJob", "spec": {"schedule": "@hourly", "jobTemplate": {"spec": waiter["spec"]}}}


def test_a_waiter_that_fails_before_the_job_of_a_broken_index_is_not_blamed(local: Local) -> None:
    # Index 1 fails for good. The end of index 0 has that reported, while index 2 keeps the Job running.
    script = f"case $JOB_COMPLETION_INDEX in 0) {until_file('go')};; 1) echo broken; exit 9;; *) {FOREVER};; esac"
    spec = {"completionMode": "Indexed", "completions": 3, "parallelism": 3, "backoffLimitPerIndex": 0}
    first = annotated(job("first", script, job=spec, terminationGracePeriodSeconds=1), arrive_barrier="staged")
    run = local.start(
        konductor("Barrier", "staged", expected=3, onFailure="Fail"), first, second(wait_barrier="staged")
    )
    run.wait_for("failure 1 of 1 of index 1")
    (local.folder / "go").touch()
    result = run.finish()
    assert re.search(r"FAILED job/first: .*pod first-1-\w+, container main: exit code 9; exit code 1$", result.out)
    assert "-- job/second has failed in its wait. Cause: " in result.out
    assert "    broken" in result.lines


def test_a_waiter_that_times_out_behind_a_slow_job_is_the_cause_itself(local: Local) -> None:
    first = job("first", FOREVER, terminationGracePeriodSeconds=1)
    result = local.run(first, timing_out(second(wait_for="job/first")))
    assert re.search(r"FAILED job/second-\d+: BackoffLimitExceeded", result.lines[-1])
    assert "waited in vain for job/first" in result.lines[-1]


def test_a_waiter_that_times_out_at_a_missing_job_is_told_so(local: Local) -> None:
    result = local.run(timing_out(second(wait_for="job/absent")))
    assert re.search(r"FAILED job/second-\d+: BackoffLimitExceeded", result.lines[-1])
    assert "job/absent" in result.lines[-1]


def test_the_pod_that_matches_a_fail_job_rule_is_blamed_and_not_an_earlier_failure(local: Local) -> None:
    script = f"case $JOB_COMPLETION_INDEX in 0) exit 3;; 1) {until_file('go')}; exit 9;; esac"
    policy = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [9]}}]}
    spec = {"completionMode": "Indexed", "completions": 2, "parallelism": 2, "backoffLimitPerIndex": 1}
    run = local.start(job("first", script, job=spec | {"podFailurePolicy": policy}))
    run.wait_for("failure 2 of 2 of index 0")
    (local.folder / "go").touch()
    assert re.search(r"FAILED job/first: PodFailurePolicy: pod first-1-\w+, .* 9;", run.finish().lines[-1])


def test_an_index_that_has_recovered_is_not_blamed_although_it_failed_last(local: Local) -> None:
    flaky = f'{until_file("go")}; mkdir "$HOME/once" || mkdir "$HOME/twice" && exit 3; true'
    script = f"case $JOB_COMPLETION_INDEX in 0) exit 9;; 1) {flaky};; esac"
    spec = {"completionMode": "Indexed", "completions": 2, "parallelism": 2, "backoffLimitPerIndex": 2}
    policy = {"rules": [{"action": "FailIndex", "onExitCodes": {"operator": "In", "values": [9]}}]}
    run = local.start(job("first", script, job=spec | {"podFailurePolicy": policy}))
    run.wait_for("of index 0")
    (local.folder / "go").touch()
    assert re.search(r"FAILED job/first: FailedIndexes: pod first-0-\w+, .* 9;", run.finish().lines[-1])


def test_a_pod_that_is_stopped_with_the_run_is_no_failure_in_redis(local: Local, k: Konductor) -> None:
    first = job("first", "exit 9", job=NO_RETRY)
    args = ("--redis-url", k.settings.redis_url, "-n", k.namespace)
    result = local.run(first, second(wait_for="job/first"), args=args)
    assert "FAILED job/first" in result.lines[-1]
    assert WaitGraph(k.driver.run(read_with_hosts(k.namespace))).failed_jobs.victims() == []


@pytest.mark.parametrize("limit", ["wait-timeout", "activeDeadlineSeconds"])
def test_explain_follows_a_job_that_gave_up_behind_its_gate_to_the_failure(
    local: Local,
    k: Konductor,
    limit: str,
) -> None:
    waiter = second(wait_for="job/first", arrive_barrier="staged")
    if limit == "wait-timeout":
        waiter = timing_out(waiter)
    else:
        waiter["spec"]["activeDeadlineSeconds"] = 1
    args = ("--stay", "--redis-url", k.settings.redis_url, "-n", k.namespace)
    third = annotated(job("third", "true"), wait_barrier="staged")
    first = job("first", f"{until_file('go')}; exit 9", job=NO_RETRY)
    run = local.start(konductor("Barrier", "staged", expected=1), first, waiter, third, args=args)
    assert re.search(r"second\S* has failed in its wait for job/first$", run.wait_for("barrier/staged cannot open"))
    (local.folder / "go").touch()
    run.wait_for("has failed (container main: exit code 9)")

    def results():
        return [origin.result.exit_code for origin in k.driver.run(origins.read(k.namespace)).values()]

    # The controller writes the pods' results, and its list of gated pods, at most once a second.
    assert wait_until(lambda: 9 in results() and len(k.stuck().causes) == 1)
    (cause,) = k.stuck().causes
    assert ("job/first has failed" in cause.text, cause.blocks[0].name.partition("-")[0]) == (True, "second"), cause


def test_a_key_that_a_later_wait_creates_knows_who_is_missing(local: Local, k: Konductor) -> None:
    first = annotated(job("first", f"echo working; {FOREVER}"), arrive_barrier="staged", run="monday")
    waiter = job("second", f"{until_file('go')}; koncli barrier wait staged/monday")
    args = ("--redis-url", k.settings.redis_url, "-n", k.namespace)
    run = local.start(konductor("Barrier", "staged", expected=1, keyed=True), first, waiter, args=args)
    run.wait_for("] working")
    (local.folder / "go").touch()
    wanted = ["first has not finished, so barrier/staged/monday is not open yet"]
    assert wait_until(lambda: [cause.text for cause in k.stuck().causes] == wanted), k.stuck().causes
