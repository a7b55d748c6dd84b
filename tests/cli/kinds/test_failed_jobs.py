"""koncli says which participant has failed, and fails and reopens objects."""

import pytest

from tests.support.failed_jobs import LOGS, REASON, RERUN, failed, report


@pytest.mark.parametrize(
    "command",
    [
        "explain",
        "explain extract",
        "explain job/extract",
        "explain pod/extract-2-x7k2p",
        "explain barrier/b",
        "explain barrier/b/monday",
        "barrier status b",
        "barrier status b/monday",
        "barrier wait b/monday --timeout 0",
        "top --once",
    ],
)
def test_a_failure_comes_with_its_cause_and_both_commands(cli, command):
    cli.k.barrier("b").define(3, keyed=True)
    cli.k.barrier("b", key="monday").arrive("extract/0", name="extract-0")
    report(cli.k, "barrier/b/monday", failed())
    result = cli(*command.split())
    assert [each for each in ("extract-2", REASON, LOGS, RERUN) if each not in result.out + result.err] == []


def test_top_lists_the_waiters_of_a_key(cli):
    cli.k.barrier("b").define(1, keyed=True)
    cli.start("barrier", "wait", "b/monday", "--holder", "the-report").said("waiting")
    assert "the-report" in cli.ok("top", "--once").out


@pytest.mark.parametrize("kind, more", [("barrier", ["--expected", "1"]), ("waitgroup", [])])
def test_one_run_is_failed_and_reopened(cli, kind, more):
    cli.ok(kind, "create", "x", "--keyed", "--on-failure", "fail", *more)
    cli.ok(kind, "fail", "x", "--reason", "no export", "--run", "monday")
    assert [cli(kind, "wait", f"x/{run}", "--timeout", "0").code for run in ("monday", "tuesday")] == [6, 3]
    assert f"koncli {kind} reopen x/monday" in cli.ok("explain", f"{kind}/x/monday").out
    assert "reopened" in cli.ok(kind, "reopen", "x/monday").out
    assert cli(kind, "wait", "x/monday", "--timeout", "0").code == 3


def test_a_job_whose_wait_has_failed_is_led_to_the_cause(cli):
    cli.k.barrier("b").define(1, on_failure="Fail")
    waiter = cli.start("barrier", "wait", "b", KONDUCTOR_POD_NAME="report-b9w5t")
    waiter.said("waiting")
    report(cli.k, "barrier/b", failed())
    assert waiter.end().code == 6
    assert RERUN in cli.ok("explain", "job/report").out
