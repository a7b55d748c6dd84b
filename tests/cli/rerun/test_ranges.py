"""`koncli rerun cronjob/NAME --run FIRST..LAST --from-start`."""

import pytest

from konductor_core.errors import Failed, InvalidInput
from tests.cli.rerun.nights import backfill, name_at, refused, stage, stages

FRIDAY, MONDAY, TUESDAY = "2024-12-13", "2024-12-16", "2024-12-17"
RANGE = f"{FRIDAY}..{TUESDAY}"
OF_MONDAY = name_at("extract", 49)


@pytest.fixture
def cluster(empty_cluster, monkeypatch):
    monkeypatch.setattr("koncli.rerun.ranges.FIRST_PAUSE_SECONDS", 0)
    stage(empty_cluster, "extract", 1, more={"schedule": "0 1 * * 1-5"})
    stage(empty_cluster, "report", 3, wait_for="cronjob/extract", more={"schedule": "0 3 * * 1-5"})
    return empty_cluster


def end_one_job_per_list(cluster, end=lambda _: "Complete"):
    """Let `end` return each Job's outcome, or None to delete it. Return the numbers of Jobs that were under way."""
    counts = []

    def before_request(request):
        if request == "list jobs":
            names = [name for name, job in cluster.jobs.items() if not job["status"]["conditions"]]
            counts.append(len(names))
            if outcome := end(names[0]):
                cluster.jobs[names[0]]["status"]["conditions"] = [{"type": outcome, "status": "True"}]
            else:
                del cluster.jobs[names[0]]

    cluster.refuse = before_request
    return counts


@pytest.mark.parametrize("outcome", ["Complete", None])
@pytest.mark.parametrize("parallel, counts", [(None, [2, 1, 2, 1, 2, 1]), (2, [4, 3, 4, 3, 2, 1])])
def test_the_runs_of_the_schedule_take_turns_oldest_first(cluster, capsys, parallel, counts, outcome):
    under_way = end_one_job_per_list(cluster, lambda _: outcome)
    assert backfill(cluster, RANGE, dry_run=True) == []
    backfill(cluster, RANGE, parallel=parallel)
    jobs = [name_at(name, 24 * day + hour) for day in (-1, 2, 3) for name, hour in (("extract", 1), ("report", 3))]
    assert (cluster.created, under_way) == (jobs, counts)
    assert f"run {MONDAY}: 1 of 2 Jobs have ended" in capsys.readouterr().err


@pytest.mark.parametrize("how", ["failure", "deleted failure", "signal"])
def test_a_stopped_range_is_finished_by_the_command_that_it_prints(cluster, capsys, how):
    def end(name):
        if name != OF_MONDAY:
            return "Complete"
        if how == "signal":
            raise KeyboardInterrupt
        cluster.remember(name, MONDAY, "Failed")
        return "Failed" if how == "failure" else None

    end_one_job_per_list(cluster, end)
    with pytest.raises(KeyboardInterrupt if how == "signal" else Failed) as stop:
        backfill(cluster, RANGE, skip_pod_check=True)
    assert stages(cluster) == ["extract", "report"] * 2
    command = f"koncli rerun cronjob/report --run {MONDAY}..{TUESDAY} --from-start --skip-pod-check --namespace etl"
    assert (capsys.readouterr().err.strip() if how == "signal" else stop.value.hint).endswith(command)
    end_one_job_per_list(cluster)
    assert (backfill(cluster, f"{MONDAY}..{TUESDAY}"), cluster.created[0]) == (["extract", "report"] * 2, OF_MONDAY)


@pytest.mark.parametrize(
    "run, text",
    [
        (f"{TUESDAY}..{FRIDAY}", "has no time of the schedule"),
        ("2024-12-14..2024-12-15", "has no time of the schedule"),
        (f"{FRIDAY}..tuesday", "never gives 'tuesday'"),
        (f"{FRIDAY}..", "lacks one end"),
        ("2998-01-01..2999-01-01", "reaches into the future"),
        (f"2024-12-02..{TUESDAY}", "has over 5 runs"),
    ],
)
def test_a_bad_range_starts_nothing(cluster, monkeypatch, run, text):
    monkeypatch.setattr("koncli.rerun.ranges.MAX_RUNS", 5)
    refused(cluster, InvalidInput, text, run=run)


def test_parallel_needs_a_range(cluster):
    refused(cluster, InvalidInput, "--parallel needs a range", run=FRIDAY, parallel=2)
