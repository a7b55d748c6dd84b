"""Every way to wait for a Job gives the graph an arrow from that Job, and orders the stages of the grid."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from koncli.ui.state import State
from koncli.ui.uses import Use
from koncli.ui.views import pipeline
from koncli.ui.views.grid import grid
from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.causes import Victim
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.values.origins import Origin, PastWait
from konductor_core.values.results import Result
from konductor_core.values.selectors import owner_selector, selector_text
from tests.core.explain.live.given import check, gate
from tests.core.explain.past.events import SECOND, on
from tests.support.snapshots import NOW, barrier, listener

START = NOW - 20 * SECOND
SELECTORS = ["[stage=extract]", "[a.io/app=etl,a.io/stage=extract]"]
BY_OWNER = owner_selector("extract")
NAMES = ["extract", *SELECTORS, BY_OWNER]
CRASH = Result("failed", 9)


def target(name):
    return selector_text(name) if name.startswith("[") else f"job/{name}"


def worker(job="extract", result=None, **more):
    """The pod of a Job that has started, and with a `result` has ended."""
    ended = {"result": result, "ended_ms": START + 2 * SECOND} if result else {}
    return Origin("Job", job, created_ms=START, started_ms=START, run="monday")._replace(**ended, **more)


def waiter(name, job="report", selected="extract", *, is_met=None, **more):
    """The pod of a Job with `wait-for`. It still waits, unless `is_met` says how its wait has ended."""
    origin = Origin("Job", job, created_ms=START, run="monday", awaits=(target(name),))
    if is_met is None:
        return origin
    wait = PastWait(target(name), START + 5 * SECOND, selected if name.startswith("[") else "", is_met, **more)
    if is_met:
        return origin._replace(waited=(wait,), started_ms=wait.until_ms)
    return origin._replace(waited=(wait,), result=Result("failed", reason="DeadlineExceeded"), ended_ms=wait.until_ms)


def waits(name, outlook, pod="r", jobs=("extract",), state="Complete", **more):
    condition = replace(check("Job", name, state), **more)
    return GatedPod(pod, START, (Unmet(condition, outlook, "", jobs if name.startswith("[") else ()),))


def shown(pods, *gated, statuses=(), histories=(), run="", planned=(), phases=None):
    snapshot = NamespaceSnapshot("etl", tuple(statuses), WaitNotes(gated=gated), origins=pods)
    return pipeline.view(replace(State.at(NOW, snapshot), histories=dict(histories)), {"run": run}, planned, phases)


def boxes(view):
    return {box.name: box.state for box in view["drawing"].boxes}


def leads(view, first, last):
    """Return whether a chain of arrows leads from one box to another, and the second is further right."""
    x = {box.name: box.x for box in view["drawing"].boxes}
    reached = {first}
    for _ in x:
        for use in view["uses"]:
            source, sink = (use.object, use.actor) if use.how in {"waits", "follows"} else (use.actor, use.object)
            reached |= {sink} if source in reached else set()
    return last in reached and x[first] < x[last]


@pytest.mark.parametrize("name", NAMES)
def test_a_failed_job_has_an_arrow_to_the_job_that_waits(name):
    lock = on("mutex/db", (0, "granted", "e"), (2, "released", "e"), start_ms=START)
    view = shown({"e": worker(result=CRASH), "r": waiter(name)}, waits(name, "failed"), histories=[lock])
    assert leads(view, "extract", "report")
    assert boxes(view).items() >= {"extract": "failed", "report": "waits"}.items()


@pytest.mark.parametrize("run", ["", "monday"])
@pytest.mark.parametrize("name", NAMES)
def test_after_the_timeouts_only_the_job_that_crashed_has_failed(name, run):
    second = name.replace("extract", "load")
    pods = {
        "e": worker(result=CRASH),
        "l": waiter(name, "load", is_met=False),
        "r": waiter(second, selected="load", is_met=False),
    }
    view = shown(pods, run=run)
    assert leads(view, "extract", "load")
    assert leads(view, "load", "report")
    assert boxes(view).items() >= {"extract": "failed", "load": "upstream failed", "report": "upstream failed"}.items()
    assert {box.name for box in view["drawing"].boxes if box.tone == "failed"} <= {"extract", target(name)}


@pytest.mark.parametrize("name", NAMES)
def test_a_job_that_has_timed_out_is_no_cause_while_the_next_still_waits(name):
    pods = {"e": waiter("import", "extract", is_met=False), "r": waiter(name)}
    view = shown(pods, waits(name, "failed"))
    assert boxes(view)["extract"] == "upstream failed"
    assert "failed" not in {box.tone for box in view["drawing"].boxes}


@pytest.mark.parametrize("run", ["", "monday"])
@pytest.mark.parametrize("name", NAMES)
def test_the_arrow_stays_after_the_wait_is_met(name, run):
    report = waiter(name, is_met=True)._replace(result=Result("succeeded"), ended_ms=START + 6 * SECOND)
    view = shown({"e": worker(result=Result("succeeded")), "r": report}, run=run)
    assert leads(view, "extract", "report")
    assert boxes(view).items() >= {"extract": "ended", "report": "ended"}.items()


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize(
    "result, outlook, more, state",
    [
        (None, "pending", {}, "running"),
        (CRASH, "pending", {}, "not met"),  # the Job will try again
        (Result("stopped", reason=SUPERSEDED), "failed", {"is_superseded": True}, "superseded"),
        (Result("succeeded"), "failed", {"state": "Failed"}, "not met"),
    ],
)
def test_an_awaited_job_is_called_failed_only_if_it_has_failed(name, result, outlook, more, state):
    view = shown({"e": worker(result=result), "r": waiter(name)}, waits(name, outlook, **more))
    assert boxes(view)["extract"] == state
    assert "failed" not in boxes(view).values()


def test_a_local_run_tells_the_job_that_crashed_from_the_job_that_timed_out():
    pods = {"e": worker(result=CRASH), "r": waiter("extract", is_met=False)}
    view = shown(pods, phases={"extract": "Failed", "report": "Failed"})
    assert boxes(view) == {"extract": "failed", "report": "upstream failed"}


@pytest.mark.parametrize("ended_ms, state", [(0, "stopped"), (START, "upstream failed")])
def test_a_deleted_pod_has_failed_upstream_only_if_it_had_timed_out_before(ended_ms, state):
    report = waiter("extract", is_met=False)._replace(result=Result("stopped"), ended_ms=ended_ms, gone_ms=NOW)
    assert boxes(shown({"r": report}))["report"] == state


def test_a_job_that_explain_lists_as_blocked_has_failed_upstream(monkeypatch):
    blocks = (Victim(name="extract", pod="e", pods=1, stage=1, failed=True),)
    monkeypatch.setattr(State, "causes", (SimpleNamespace(blocks=blocks, needs_action=True),))
    view = shown({"e": worker(result=Result("failed", 3)), "r": waiter("extract")}, waits("extract", "failed"))
    assert boxes(view)["extract"] == "upstream failed"


@pytest.mark.parametrize("run", ["", "monday"])
def test_a_job_that_has_timed_out_at_a_barrier_keeps_its_arrow(run):
    load = worker("load", Result("failed", 3), unfinished_waits=("barrier/extracted/monday",))._replace(started_ms=0)
    pods = {"l": load, "r": waiter("load", is_met=False)}
    view = shown(pods, statuses=[barrier("extracted", 1)], run=run)
    assert leads(view, "barrier/extracted", "report")
    assert boxes(view)["load"] == "upstream failed"


def test_a_job_that_only_handles_a_failure_has_not_failed_upstream():
    pods = {"e": worker(result=Result("succeeded")), "r": waiter("extract", is_met=False, may_stay_unmet=True)}
    assert boxes(shown(pods)) == {"extract": "ended", "report": "gave up"}


def test_each_known_job_of_a_selector_has_an_arrow_even_without_annotations():
    name = SELECTORS[0]
    view = shown({"r": waiter(name)}, waits(name, "failed", jobs=("eu", "us")))
    assert [line.text for line in view["drawing"].lines] == [
        "eu belongs to job[stage=extract]",
        "report waits for job[stage=extract]",
        "us belongs to job[stage=extract]",
    ]
    assert boxes(view).items() >= {"eu": "failed", "us": "failed"}.items()


@pytest.mark.parametrize("name", [SELECTORS[0], BY_OWNER])
def test_a_selector_in_another_namespace_has_no_arrow_from_a_job_of_this_one(name):
    report = waiter(name)._replace(awaits=(f"other/{target(name)}",))
    view = shown({"e": worker(), "r": report}, waits(name, "failed", namespace="other"))
    assert boxes(view) == {f"other/{target(name)}": "failed", "report": "waits"}


@pytest.mark.parametrize("name", [*SELECTORS, BY_OWNER])
def test_the_box_of_a_selector_shows_its_labels_or_its_cron_job(name):
    view = shown({"r": waiter(name)}, waits(name, "absent", jobs=()))
    (box,) = (box for box in view["drawing"].boxes if box.is_object)
    assert box.lines() == (("cronjob", "extract", "missing") if name == BY_OWNER else ("job", name, "missing"))


@pytest.mark.parametrize("name", NAMES)
def test_each_index_of_a_job_has_an_arrow_and_many_share_a_box(name):
    def indexes(count):
        pods = {f"e{index}": worker(job_index=str(index)) for index in range(count)}
        return shown({**pods, "r": waiter(name)}, waits(name, "pending"))

    assert leads(indexes(2), "extract-0", "report")
    assert leads(indexes(2), "extract-1", "report")
    assert sorted(box.count for box in indexes(30)["drawing"].boxes) == [1, 1, 30]


@pytest.mark.parametrize(
    "awaited, origin",
    [
        ("statefulset/queue", Origin("Pod", "queue-0", owners=("statefulset/queue",))),
        ("pod/queue-0", Origin("Pod", "queue-0")),
        ("deployment/queue-0", Origin("Deployment", "queue-0")),
    ],
)
def test_an_awaited_workload_or_pod_has_an_arrow(awaited, origin):
    report = Origin("Job", "report", awaits=(awaited,))
    assert leads(shown({"queue-0": origin, "r": report}), "queue-0", "report")


@pytest.mark.parametrize(
    "pods, state", [({"e": worker(result=CRASH)}, "failed"), ({"e": worker()}, "running"), ({}, "not met")]
)
def test_the_job_in_the_condition_of_a_gate_has_one_box(pods, state):
    ready = gate("ready", check("Job", "extract", "Complete"), waiters=(listener("r", "r"),))
    view = shown({**pods, "r": Origin("Job", "report")}, statuses=[ready])
    assert leads(view, "extract", "report")
    assert boxes(view) == {"extract": state, "gate/ready": "0 of 1 met", "report": "waits"}
    assert [box.name for box in view["drawing"].boxes if box.is_object] == ["gate/ready"]


@pytest.mark.parametrize("names", [("first", "second"), ("second", "first")])
@pytest.mark.parametrize("link", [*NAMES, "gate"])
def test_the_stage_before_an_awaited_job_comes_first_in_the_grid(link, names):
    stages = [barrier(name, 1, key="monday") for name in names]
    planned = [Use("extract", "barrier/first/monday", "waits"), Use("report", "barrier/second/monday", "arrives")]
    if link == "gate":
        ready = gate("ready", check("Job", "extract", "Complete"), waiters=(listener("r", "r"),))
        view = shown({"r": Origin("Job", "report")}, statuses=[ready], planned=planned)
    else:
        view = shown({"r": waiter(link)}, waits(link, "pending"), planned=planned)
    assert grid(stages, view["uses"]).stages == ["barrier/first", "barrier/second"]


@pytest.mark.parametrize("names", [("first", "second"), ("second", "first")])
def test_selectors_that_begin_alike_are_different_links_of_the_grid(names):
    before, after = (f"job[a.io/app=etl,a.io/stage={stage}]" for stage in ("import", "report"))
    uses = [
        Use("extract", before, "waits"),
        Use("extract", "barrier/first", "arrives"),
        Use("load", "barrier/first", "waits"),
        Use("load", "barrier/second", "arrives"),
        Use("report", "barrier/second", "waits"),
        Use("report", after, "belongs"),
    ]
    assert grid([barrier(name, 1, key="monday") for name in names], uses).stages == ["barrier/first", "barrier/second"]


def two_runs(name=SELECTORS[0], *, is_met=None):
    """Return the pods of two runs whose reports wait for the same selector, and their waits."""
    pods = {}
    for run, result in (("monday", CRASH), ("tuesday", None)):
        pods[f"e-{run}"] = worker(f"extract-{run}", result, run=run)
        pods[f"r-{run}"] = waiter(name, f"report-{run}", f"extract-{run}", is_met=is_met)._replace(run=run)
    gated = [
        waits(name, "failed", "r-monday", ("extract-monday",)),
        waits(name, "pending", "r-tuesday", ("extract-tuesday",)),
    ]
    return pods, gated if is_met is None else []


@pytest.mark.parametrize("is_met", [None, True, False])
@pytest.mark.parametrize("name", [SELECTORS[0], BY_OWNER])
def test_a_selector_leads_only_from_the_jobs_of_the_run_that_waits(name, is_met):
    pods, gated = two_runs(name, is_met=is_met)
    view = shown(pods, *gated)
    days = ("monday", "tuesday")
    linked = {(first, last) for first in days for last in days if leads(view, f"extract-{first}", f"report-{last}")}
    assert linked == {("monday", "monday"), ("tuesday", "tuesday")}


def test_a_selector_has_a_state_for_each_run():
    pods, gated = two_runs()
    states = {name: state for name, state in boxes(shown(pods, *gated)).items() if name.startswith("job[")}
    assert states == {"job[stage=extract] of run monday": "failed", "job[stage=extract] of run tuesday": "not met"}


@pytest.mark.parametrize("run, selector, job", [("monday", "failed", "failed"), ("tuesday", "not met", "running")])
def test_the_graph_of_a_chosen_run_has_only_its_own_selected_jobs(run, selector, job):
    pods, gated = two_runs()
    expected = {f"extract-{run}": job, "job[stage=extract]": selector, f"report-{run}": "waits"}
    assert boxes(shown(pods, *gated, run=run)) == expected


@pytest.mark.parametrize("name", NAMES)
def test_a_job_of_the_same_name_from_another_run_is_not_blamed(name):
    lock = on("mutex/db", (0, "granted", "e"), start_ms=START)
    pods = {"e": worker(run="tuesday"), "r": waiter(name)}
    view = shown(pods, waits(name, "failed"), histories=[lock], planned=[Use("extract", "mutex/db", "holds")])
    assert boxes(view)["extract"] == "running"
    assert not [use for use in view["uses"] if use.how == "belongs"]
