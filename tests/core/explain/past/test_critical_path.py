"""The critical path ends at the last Job of the pipeline, whatever else runs in the namespace."""

import pytest

from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.past.critical_path import critical_path
from konductor_core.explain.past.history import history
from konductor_core.explain.past.runs import runs
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.models import Condition, GateSpec
from konductor_core.values.identity import Kind
from konductor_core.values.origins import Origin, PastWait
from konductor_core.values.results import Result
from tests.core.explain.past.events import SECOND, START, on, since
from tests.support.snapshots import NOW, status


def pod(job, start, end, **fields):
    """Return the origin of a Job's pod that has worked from `start` to `end`, or still works if that is None."""
    origin = Origin("Job", job, created_ms=START, started_ms=START + int(start * SECOND), **fields)
    return origin if end is None else origin._replace(ended_ms=START + int(end * SECOND), result=Result("succeeded"))


def awaiting(target, until, job=""):
    return {"awaits": (target,), "waited": (PastWait(target, START + int(until * SECOND), job),)}


def lease_of(holder, start, end):
    release = [] if end is None else [(end, "released", holder)]
    return on("semaphore/db", (0, "created"), (start, "granted", holder), *release)


def opening(latch, at, arrival, *waiters):
    waits = [(at, "waited", waiter, since(0)) for waiter in waiters]
    arrivals = [(at, "finished" if latch.startswith("waitgroup") else "arrived", arrival)] if arrival else []
    return on(latch, (0, "created"), *arrivals, *waits, (at, "opened", "", {"detail": "1/1 met"}))


def runs_and_path(pods, *objects, statuses=()):
    graph = WaitGraph(NamespaceSnapshot("etl", tuple(statuses), WaitNotes(now_ms=NOW), origins=pods))
    past = history(dict(objects), graph)
    all_runs = runs(past)
    return all_runs, [f"{step.activity.actor} {step.text}" for step in critical_path(all_runs[0], past, graph).steps]


def path(pods, *objects, statuses=()):
    _, steps = runs_and_path(pods, *objects, statuses=statuses)
    return steps


LINKS = {
    "barrier": ({}, [opening("barrier/b", 2, "extract", "load-1")]),
    "keyed barrier": ({"run": "monday"}, [opening("barrier/b/monday", 2, "extract", "load-1")]),
    "wait group": ({}, [opening("waitgroup/w", 2, "extract", "load-1")]),
    "gate": ({}, [opening("gate/g", 2, "", "load-1")]),
    "wait-for job": (awaiting("job/extract", 2), []),
    "wait-for selector": (awaiting("job[stage=extract]", 2, "extract"), []),
    "wait-for barrier": (awaiting("barrier/b", 2), [opening("barrier/b", 2, "extract")]),
}
"""For each way in which `load` waits two seconds for `extract`: the fields of its origin, and the events."""


@pytest.mark.parametrize("side_end", [5, 30, None], ids=["longer lease", "ends later", "still runs"])
@pytest.mark.parametrize("fields,objects", LINKS.values(), ids=LINKS)
def test_the_path_ends_with_the_work_of_a_job_that_only_waited_and_not_at_an_unrelated_job(fields, objects, side_end):
    run = fields.get("run", "")
    pods = {"extract-1": pod("extract", 0, 2, run=run), "load-1": pod("load", 2, 11, **fields)}
    pods["side-1"] = pod("side", 0, side_end, run=run)
    last, wait, *_ = steps = path(pods, *objects, lease_of("side-1", 0, side_end))
    assert last == "load-1 was the last: it worked 9s"
    assert wait.startswith("load-1 waited 2s for ")
    assert not [step for step in steps if "side" in step]


def test_an_unrelated_job_that_has_delayed_the_pipeline_is_on_the_path():
    turns = (0, "granted", "side-1"), (2, "queued", "load-1"), (8, "released", "side-1"), (8, "granted", "load-1")
    mutex = on("mutex/m", (0, "created"), *turns, (9, "released", "load-1"))
    pods = {"load-1": pod("load", 8, 9), "side-1": pod("side", 0, 30)}
    last, wait = path(pods, opening("barrier/b", 2, "extract", "load-1"), mutex, lease_of("side-1", 0, 30))
    assert last.startswith("load-1 was the last")
    assert wait == "load-1 waited 6s for mutex/m, until side-1 released it"


@pytest.mark.parametrize(
    "fields,objects",
    [
        ({}, [opening("barrier/other", 30, "side")]),
        ({"awaits": ("service/db",)}, []),
        (awaiting("job/prepare", 1), []),
        ({"waits_at": ("gate/open",)}, []),
    ],
    ids=["own barrier", "ready Service", "shorter pipeline", "open gate"],
)
def test_an_unrelated_job_may_have_waits_and_arrivals_of_its_own(fields, objects):
    pods = {"clean-1": pod("clean", 2, 4), "load-1": pod("load", 4, 11), "side-1": pod("side", 1, 30, **fields)}
    stages = opening("barrier/a", 2, "extract", "clean-1"), opening("barrier/b", 4, "clean", "load-1")
    assert path(pods, *stages, *objects) == [
        "load-1 was the last: it worked 7s",
        "load-1 waited 4s for barrier/b, until clean-1 arrived",
        "clean-1 worked 2s",
        "clean-1 waited 2s for barrier/a, until extract arrived",
    ]


@pytest.mark.parametrize(
    "fields",
    [
        {"waits_at": ("barrier/b",)},
        {"awaits": ("barrier/b",)},
        {"awaits": ("job/clean",)},
        {"awaits": ("job[stage=clean]",)},
        {"awaits": ("cronjob/clean",)},
        awaiting("service/web", 5),
    ],
    ids=["open barrier", "met barrier", "complete Job", "complete selector", "complete CronJob", "Service"],
)
def test_the_last_job_belongs_to_the_pipeline_although_no_event_links_it(fields):
    pods = {"clean-1": pod("clean", 2, 4), "load-1": pod("load", 5, 11, **fields)}
    stages = opening("barrier/a", 2, "extract", "clean-1"), opening("barrier/b", 4, "clean")
    assert path(pods, *stages, lease_of("side-1", 0, 30))[0] == "load-1 was the last: it worked 6s"


def test_a_job_that_found_a_key_open_belongs_to_the_run_of_that_key():
    pods = {"load-1": pod("load", 5, 11, waits_at=("barrier/b/monday",))}
    all_runs, steps = runs_and_path(pods, opening("barrier/b/monday", 2, "extract"))
    assert ([run.name for run in all_runs], steps) == (["monday"], ["load-1 was the last: it worked 6s"])


def test_a_gate_links_its_waiters_to_the_jobs_of_its_conditions():
    pods = {"clean-1": pod("clean", 2, 4), "load-1": pod("load", 5, 11, waits_at=("gate/g",))}
    spec = GateSpec(conditions=(Condition("Job", "clean"),))
    statuses = [status(Kind.GATE, "g", spec, phase="Open", verdict="Open", met=1, total=1, waiting=0)]
    steps = path(pods, opening("barrier/a", 2, "extract", "clean-1"), lease_of("side-1", 0, 30), statuses=statuses)
    assert steps == ["load-1 was the last: it worked 6s"]


def test_a_short_last_job_is_the_last_although_kubernetes_rounds_its_times_down():
    pods = {"extract-1": pod("extract", 0, 2), "load-1": pod("load", 2, 2, waits_at=("barrier/b",))}
    assert path(pods, opening("barrier/b", 2.4, "extract"))[0].startswith("load-1 was the last")


def test_a_run_lasts_while_its_last_job_works():
    (run,), steps = runs_and_path({"load-1": pod("load", 2, None)}, opening("barrier/b", 2, "extract", "load-1"))
    assert (run.end_ms, steps[0]) == (None, "load-1 has worked 1h")


def test_a_last_job_that_resets_the_barrier_ends_its_run():
    first, second = opening("barrier/b", 2, "extract", "load-1")[1], (60, "arrived", "extract")
    ref, later = on("barrier/b", (5, "reset"), second)
    all_runs, _ = runs_and_path({"load-1": pod("load", 2, 6)}, (ref, [*first, *later]))
    assert [sorted(run.actors) for run in all_runs] == [["extract"], ["extract", "load-1"]]


def test_without_stages_the_path_ends_at_the_job_that_ended_last():
    once = on("once/setup", (0, "created"), (0, "granted", "setup-1"), (1, "completed", "setup-1"))
    assert path({}, once, lease_of("side-1", 0, 30)) == ["side-1 was the last: it held semaphore/db for 30s"]


def test_the_work_of_the_last_job_begins_after_a_wait_for_a_lock_in_its_app():
    turns = (0, "granted", "side-1"), (3, "queued", "load-1"), (8, "released", "side-1"), (8, "granted", "load-1")
    mutex = on("mutex/m", (0, "created"), *turns, (9, "released", "load-1"))
    assert path({"load-1": pod("load", 2, 11)}, opening("barrier/b", 2, "extract", "load-1"), mutex) == [
        "load-1 was the last: it worked 3s",
        "load-1 waited 5s for mutex/m, until side-1 released it",
    ]
