"""Work that another tool retries: what its failures decide, and what `explain` advises."""

from dataclasses import replace

import pytest

from konductor_core.rules.arrivals.tombstones import data_of
from tests.core.rules.bodies import ENDED, asked, indexed, job, pod
from tests.core.rules.counting import LATER, THREE, TIMES, buried, counted, explained, of_job, summary
from tests.support.snapshots import commands

EARLY = asked(last_try="False")
FIRST = asked(last_try="false", arrive_on="completion", arrival_id="x")
LAST = FIRST | asked(last_try="True")


@pytest.mark.parametrize(
    "life, next_life, wanted",
    [("ok", "", "x |  | "), ("crash", "", " |  | x:0"), ("crash", "running", " | x | "), ("crash", "ok", "x |  | ")],
)
def test_only_the_success_of_an_early_try_completes_the_work(life, next_life, wanted):
    later = [pod(next_life, name="q", annotations=LAST, created=LATER, ended=LATER + 1)] if next_life else []
    assert summary(pod(life, annotations=FIRST), *later) == wanted


def test_the_failure_of_the_last_try_completes_the_work():
    last = pod("crash", name="q", annotations=LAST, created=LATER, ended=LATER + 1)
    roster = counted(pod("crash", annotations=FIRST), last)
    assert ([entry.pod.name for entry in roster.done], roster.repeats) == (["q"], {})


@pytest.mark.parametrize("end", ["Failed", "deleted"])
@pytest.mark.parametrize("spec", [{}, indexed(2), THREE])
def test_a_job_with_tries_left_loses_no_arrival_and_needs_no_rerun(end, spec):
    rows = counted(job(end, spec=spec, annotations=EARLY)).expected.values()
    assert {(row.pending_arrivals, row.is_final, row.failure.lost) for row in rows} == {(0, False, 0)}
    assert not any("again" in row.failure.sentence("etl") for row in rows)


def test_explain_waits_for_the_next_try_unless_the_barrier_has_failed():
    work = job("Failed", annotations=EARLY), *of_job("crash", annotations=EARLY)
    [cause] = explained(*work).causes
    assert cause.text == "Job j failed: container main exited with code 7; it has tries left"
    assert (cause.needs_action, [remedy.type for remedy in cause.remedies]) == (False, ["logs", "inspect"])
    late = explained(*work, phase="Failed", reason="timed out")
    assert late.causes[0].needs_action
    assert "koncli barrier reopen b" in commands(late)


def test_a_tombstone_keeps_the_try():
    for deleted in (job("Failed", annotations=EARLY), pod("crash", annotations=EARLY)):
        assert buried(data_of(deleted)) == deleted


@pytest.mark.parametrize(
    "work, logs",
    [
        ([pod("crash")], ["kubectl -n etl logs pod/p -c main"]),
        ([pod("crash gone")], []),
        ([job("Failed")], ["kubectl -n etl describe job/j"]),
        ([job("deleted")], []),
    ],
)
def test_no_command_names_what_is_gone(work, logs):
    assert [remedy.command for remedy in explained(*work).remedies if remedy.type == "logs"] == logs
    assert not any(row.failure.sentence("etl").endswith("()") for row in counted(*work).expected.values())


def test_a_task_that_is_deleted_before_its_start_has_failed_at_that_time():
    task = replace(pod("running deleted gone"), phase="Pending")
    assert explained(task).causes[0].text == "Pod p failed: the pod was stopped (Deleted) before it started"
    assert counted(task).expected["p"].failure.at_ms == ENDED * 1000
    assert not counted(task, times=TIMES._replace(epoch_ms=LATER * 1000)).expected
    assert not counted(replace(task, restarts=True)).expected
