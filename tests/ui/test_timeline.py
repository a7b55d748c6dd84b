"""The rows of a timeline: their work, their order, and the run to which each pod belongs."""

from dataclasses import replace

import pytest

from koncli.ui.state import State
from koncli.ui.views import timeline
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
from konductor_core.values.origins import Origin
from konductor_core.values.results import Result
from tests.core.explain.past.events import SECOND, START, on, since
from tests.support.snapshots import NOW


def ran(job, start, end, code=0, run=""):
    started_ms, ended_ms = START + start * SECOND, START + end * SECOND
    result = Result("failed" if code else "succeeded", code)
    return Origin("Job", job, run=run, created_ms=started_ms, started_ms=started_ms, ended_ms=ended_ms, result=result)


def shown(pods, *objects, run=""):
    state = replace(State.at(NOW, NamespaceSnapshot("etl", (), origins=pods)), histories=dict(objects))
    view = timeline.view(state, {"run": run})
    return view["taken"], [(row.actor, row.facts[0]) for row in view["rows"]]


def test_rows_follow_the_pipeline_and_a_wait_in_the_app_is_no_work():
    pods = {"load-1": ran("load", 0, 14, code=9), "extract-1": ran("extract", 2, 9)}
    barrier = on("barrier/b", (9, "arrived", "extract"), (9, "waited", "load-1", since(1)), (9, "opened"))
    assert shown(pods, barrier) == ("14s", [("extract-1", "worked 7s"), ("load-1", "worked 6s, failed (exit code 9)")])


def test_a_run_has_only_its_own_pods_even_if_they_have_used_no_object():
    pods = {"a": ran("extract", 0, 5), "b": ran("extract", 20, 29), "c": ran("mail", 30, 32, run="tuesday")}
    pods["forgotten"] = ran("extract", -900, -890)
    nights = on("barrier/b/monday", (5, "arrived", "extract")), on("barrier/b/tuesday", (29, "arrived", "extract"))
    assert shown(pods, *nights, run="monday") == ("5s", [("a", "worked 5s")])
    assert shown(pods, *nights, run="tuesday") == ("12s", [("b", "worked 9s"), ("c", "worked 2s")])


def test_a_pod_without_a_recorded_end_does_not_stretch_an_old_run():
    pods = {"a": Origin("Job", "extract", started_ms=START)}
    assert shown(pods, on("barrier/b", (5, "arrived", "extract"))) == ("5s", [("extract", "worked 5s")])


@pytest.mark.parametrize("unfinished,is_shown", [("side-1", True), ("load-1", False)])
def test_the_critical_path_is_shown_once_the_pipeline_has_ended_even_if_an_unrelated_job_runs_on(unfinished, is_shown):
    pods = {"load-1": ran("load", 2, 9), "side-1": ran("side", 0, 5)}
    pods[unfinished] = pods[unfinished]._replace(ended_ms=0, result=Result())
    barrier = on("barrier/b", (2, "arrived", "extract"), (2, "waited", "load-1", since(0)), (2, "opened"))
    release = [] if unfinished == "side-1" else [(5, "released", "side-1")]
    mutex = on("mutex/m", (0, "created"), (0, "granted", "side-1"), *release)
    state = replace(State.at(NOW, NamespaceSnapshot("etl", (), origins=pods)), histories=dict([barrier, mutex]))
    view = timeline.view(state, {})
    assert (view["chain"][0].activity.actor, view["pipeline"].end_ms is not None) == ("load-1", is_shown)


@pytest.mark.parametrize("start,end", [(0, 60), (-30, 5)], ids=["ends later", "began earlier"])
def test_the_run_takes_as_long_as_its_pipeline_and_not_as_an_unrelated_job(start, end):
    pods = {"extract-1": ran("extract", 0, 2), "load-1": ran("load", 2, 9), "side-1": ran("side", start, end)}
    barrier = on("barrier/b", (2, "arrived", "extract"), (2, "waited", "load-1", since(0)), (2, "opened"))
    mutex = on("mutex/m", (start, "created"), (start, "granted", "side-1"), (end, "released", "side-1"))
    taken, rows = shown(pods, barrier, mutex)
    assert (taken, dict(rows)["side-1"]) == ("9s", "worked 1m" if end == 60 else "worked 35s")


def test_the_work_of_the_last_job_to_arrive_at_the_first_barrier_is_underlined():
    pods = {"a-1": ran("a", 0, 2), "b-1": ran("b", 0, 5), "load-1": ran("load", 5, 9)}
    arrivals = (2, "arrived", "a"), (5, "arrived", "b")
    barrier = on("barrier/b", *arrivals, (5, "waited", "load-1", since(0)), (5, "opened"))
    state = replace(State.at(NOW, NamespaceSnapshot("etl", (), origins=pods)), histories=dict([barrier]))
    rows = timeline.view(state, {})["rows"]
    underlined = [(row.actor, bar.kind) for row in rows for bar in row.bars if bar.is_critical]
    assert underlined == [("b-1", "worked"), ("load-1", "worked"), ("load-1", "waited")]


@pytest.mark.parametrize("side_start,first_actor", [(3, "load-1"), (60, "side-1")], ids=["during", "afterwards"])
def test_an_unrelated_job_during_a_keyed_run_does_not_take_its_place(side_start, first_actor):
    barrier = on("barrier/b/monday", (2, "arrived", "extract"), (2, "waited", "load-1", since(0)), (2, "opened"))
    mutex = on("mutex/m", (0, "created"), (side_start, "granted", "side-1"), (90, "released", "side-1"))
    snapshot = NamespaceSnapshot("etl", (), origins={"load-1": ran("load", 2, 9)})
    view = timeline.view(replace(State.at(NOW, snapshot), histories=dict([barrier, mutex])), {})
    assert (len(view["runs"]), view["chain"][0].activity.actor) == (2, first_actor)
