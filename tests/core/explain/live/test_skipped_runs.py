"""A Job that waits makes a CronJob with `concurrencyPolicy: Forbid` skip later runs."""

from datetime import datetime
from types import SimpleNamespace

import pytest

from koncli.cluster.awaited_pods import PodReader
from koncli.ui.state import State
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.values.origins import Origin
from tests.core.explain.live.awaited import pending

JOB = "report-29953410"


def snapshot(now="2026-12-17T12:00+01:00", *, run="$(scheduled:%Y-%m-%d)", active=JOB, waits=True, **spec):
    """The report of 14 December, 00:30 in Berlin, has not ended. `mail` waits for something else."""
    template = {"spec": {"template": {"metadata": {"annotations": {"konductor.io/run": run}}}}}
    defaults = {"schedule": "30 0 * * *", "timeZone": "Europe/Berlin", "concurrencyPolicy": "Forbid"}
    report = {
        "metadata": {"name": "report"},
        "spec": {**defaults, "jobTemplate": template, **spec},
        "status": {"active": [{"name": active}] if active else [], "lastScheduleTime": "2026-12-13T23:30:00Z"},
    }
    cluster = SimpleNamespace(
        has_redis=True, get=lambda _, kind, *__: {"items": [report]} if kind == "cronjobs" else {}
    )
    now_ms = int(datetime.fromisoformat(now).timestamp() * 1000)
    origins = {
        "r": Origin("Job", JOB, run="2026-12-14"),
        "r2": Origin("Job", JOB, run="2026-12-14"),
        "m": Origin("Job", "mail"),
    }
    gated = tuple(GatedPod(pod, now_ms, (pending("Job", "load"),)) for pod in origins if waits or pod == "m")
    return PodReader(cluster).add_pods(NamespaceSnapshot("etl", (), WaitNotes(now_ms, gated=gated), origins=origins))


def skips(causes):
    return [cause for cause in causes if cause.type == "skipped"]


def test_each_tool_names_the_skipped_runs_and_their_backfill():
    night = snapshot()
    (cause,) = skips(overview(night).causes)
    assert cause.needs_action
    assert cause.text == (
        f"cronjob/report has skipped the runs 2026-12-15 to 2026-12-16, because job/{JOB} waits and concurrencyPolicy "
        "is Forbid; if that Job ends now, Kubernetes starts only the latest missed Job, of run 2026-12-17"
    )
    rows = dict(cause.rows(0))
    assert rows["Repair"] == "koncli rerun cronjob/report --run 2026-12-15..2026-12-16 --from-start -n etl"
    assert "a Mutex" in rows["Advice"]
    assert skips(explain(night, "cronjob/report").causes) == skips(State.at(0, night).causes) == [cause]
    assert not skips(explain(night, "job/mail").causes)


@pytest.mark.parametrize(
    "now, deadline, runs, has_late_start",
    [
        ("2026-12-16T00:30+01:00", None, "2026-12-15", True),
        ("2026-12-16T00:39+01:00", 600, "2026-12-15", True),
        ("2026-12-16T00:41+01:00", 600, "2026-12-15..2026-12-16", False),
        ("2026-12-15T00:31+01:00", 0, "2026-12-15", False),
    ],
)
def test_the_latest_time_is_lost_only_after_the_starting_deadline(now, deadline, runs, has_late_start):
    (cause,) = skips(overview(snapshot(now, startingDeadlineSeconds=deadline)).causes)
    assert f"--run {runs} " in cause.remedies[0].command
    assert ("starts only" in cause.text) == has_late_start


@pytest.mark.parametrize(
    "changes",
    [
        {"now": "2026-12-14T12:00+01:00"},
        {"now": "2026-12-16T00:29+01:00"},
        {"concurrencyPolicy": "Allow"},
        {"suspend": True},
        {"active": ""},
        {"active": "report-29954850"},
        {"waits": False},
        {"run": "$(scheduled:%H)"},
        {"schedule": "@every 1h"},
        {"schedule": "0 0 31 2 *"},
        {"timeZone": "Mars/Base"},
    ],
    ids=str,
)
def test_no_cause_unless_a_wait_is_known_to_have_cost_a_run(changes):
    assert not skips(overview(snapshot(**changes)).causes)
