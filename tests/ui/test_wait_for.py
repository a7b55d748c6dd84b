"""Pods with `wait-for` in the timeline, the critical path and the graph."""

from dataclasses import replace

import pytest

from koncli.ui.state import State
from koncli.ui.views import pipeline
from konductor_core.conditions.wait_for import Unmet
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.values.origins import Origin, PastWait
from konductor_core.values.results import Result
from tests.core.explain.live.given import check
from tests.core.explain.past.events import SECOND, on
from tests.support.snapshots import NOW

START = NOW - 20 * SECOND


def pod(job, start, end=None, awaits="", until=None, **more):
    waited = (PastWait(awaits, START + until * SECOND, more.pop("last", "")),) if until else ()
    ended = {"ended_ms": START + end * SECOND, "result": Result("succeeded")} if end else {}
    started_ms = 0 if start is None else START + start * SECOND
    return Origin(
        "Job", job, created_ms=START, started_ms=started_ms, awaits=(awaits,) * bool(awaits), waited=waited
    )._replace(**ended, **more)


def shown(pods, *objects, gated=(), run=""):
    snapshot = NamespaceSnapshot("etl", (), WaitNotes(gated=gated), origins=pods)
    return pipeline.view(replace(State.at(NOW, snapshot), histories=dict(objects)), {"run": run})


def path(view):
    return [f"{step.activity.actor} {step.text}" for step in view["chain"]]


def boxes(view):
    return {box.name: box.state for box in view["drawing"].boxes}


@pytest.mark.parametrize(
    "target, ending",
    [
        ("job/import", ""),
        ("job[a=b,c=d/e]", ", until job/import had ended"),
        ("cronjob/import", ", until job/import had ended"),
    ],
)
def test_the_job_that_ended_last_has_its_wait_its_work_and_the_critical_path(target, ending):
    view = shown({"i": pod("import", 0, 4), "r": pod("report", 4, 9, target, until=4, last="import")})
    assert view["taken"] == "9s"
    assert [(row.actor, row.facts) for row in view["rows"]] == [
        ("i", ["worked 4s"]),
        ("r", ["worked 5s", f"waited 4s for {target}"]),
    ]
    assert path(view) == ["r was the last: it worked 5s", f"r waited 4s for {target}{ending}", "i worked 4s"]
    assert all(bar.is_critical for row in view["rows"] for bar in row.bars)


def test_of_two_conditions_the_later_one_is_critical():
    waited = PastWait("job/import", START + 2 * SECOND), PastWait("other/service/db", START + 6 * SECOND)
    view = shown({"i": pod("import", 0, 2), "r": pod("report", 6, 9, "job/import", waited=waited)})
    assert path(view)[1:] == ["r waited 6s for other/service/db"]


def test_a_job_that_did_not_have_to_wait_has_its_work():
    assert path(shown({"r": pod("report", 1, 4, "job/import")})) == ["r was the last: it worked 3s"]


def test_a_present_wait_leads_to_the_job_that_runs():
    gated = (GatedPod("r", START, (Unmet(check("Job", "import", "Complete", "Running"), "pending", "Running"),)),)
    waiter = {"r": pod("report", None, awaits="job/import")}
    view = shown({"i": pod("import", 0), **waiter}, gated=gated)
    assert path(view) == ["r has waited 20s for job/import: it is not Complete (Running)", "i has worked 20s"]
    assert boxes(view) == boxes(shown(waiter, gated=gated)) == {"import": "running", "report": "waits"}


def test_the_graph_tells_a_running_job_from_an_ended_one():
    view = shown({"i": pod("import", 0, 4), "r": pod("report", 4, None, "job/import", until=4)})
    assert (boxes(view), view["is_over"]) == ({"import": "ended", "report": "running"}, False)


def test_each_run_has_its_own_timeline():
    pods = {}
    for run, at in (("1", 0), ("2", 10)):
        pods[f"i{run}"] = pod("import", at, at + 2, run=run)
        pods[f"r{run}"] = pod("report", at + 2, at + 3, "job/import", until=at + 2, run=run)
    assert [row.actor for row in shown(pods, run="1")["rows"]] == ["i1", "r1"]


def test_a_replica_that_starts_at_once_begins_no_run():
    replica = pod("web", 1, None, "job/migrate")._replace(kind="Deployment")
    assert shown({"w": replica}, on("mutex/m"))["run"] is None


def test_the_critical_path_leads_through_the_work_of_the_pod_that_had_the_lock():
    pods = {"a": pod("load", 0, 4, "job/x"), "b": pod("load", 4, 7, "job/x")}
    turns = (0, "granted", "a"), (1, "queued", "b"), (4, "released", "a"), (4, "granted", "b"), (7, "released", "b")
    view = shown(pods, on("mutex/m", *turns, start_ms=START))
    assert path(view)[1:] == ["b waited 3s for mutex/m, until a released it", "a worked 4s"]


def test_a_job_runs_while_one_of_its_pods_waits_and_another_works():
    gated = (GatedPod("b", START, (Unmet(check("Service", "db", "Ready", "no endpoints"), "pending", "NotReady"),)),)
    pods = {"a": pod("load", 0, awaits="service/db"), "b": pod("load", None, awaits="service/db")}
    assert boxes(shown(pods, gated=gated))["load"] == "running"
