"""The rules of `wait-for`, and what `explain` and the pipeline's graph make of its waits."""

import json

import fakeredis
import pytest

from koncli.ui.state import State
from koncli.ui.views import holder, pipeline
from konductor_core import Konductor
from konductor_core.conditions.evaluate import forbidden, judge, reference_of
from konductor_core.conditions.observed_states import ObservedState
from konductor_core.conditions.selections import selection_state
from konductor_core.conditions.wait_for import has_changed, unmet_conditions
from konductor_core.errors import NotFound
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading import gated_pods, origins
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import read_namespace_snapshot
from konductor_core.models import Condition, GateSpec
from konductor_core.models.wait_conditions import parse_condition
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.rules.wait_for.awaited_objects import awaited_state
from konductor_core.storage import keys as layout
from konductor_core.values.identity import ObjectRef
from konductor_core.values.origins import Origin
from konductor_core.values.results import Result

FORBIDDEN = forbidden(ObjectRef("Job", "team-b", "x"), "etl")
DELETED_AT = "2027-01-01T00:00:00Z"


def job(outcome="", run="", **metadata):
    template = {"metadata": {"labels": {"version": "v1"}, "annotations": {"konductor.io/run": run} if run else {}}}
    status = (
        {"conditions": [{"type": outcome, "status": "True"}], "succeeded": 1} if outcome else {"active": 1, "ready": 1}
    )
    return awaited_state("Job", {"metadata": metadata, "spec": {"template": template}, "status": status})


def unmet(text, observed_state, run=""):
    condition = parse_condition(text)
    return unmet_conditions(
        [condition], "etl", run, {reference_of(condition, "etl"): observed_state} if observed_state else {}
    )


@pytest.mark.parametrize(
    "observed_state, run, outlook",
    [
        (None, "", "absent"),
        (job(), "", "pending"),
        (job("Failed"), "", "failed"),
        (job("Complete"), "", None),
        (job("Complete").stopped(), "", "failed"),
        (job("Complete", deletionTimestamp=DELETED_AT), "", "pending"),
        (job("Complete", "v1"), "", None),
        (job("Complete"), "v2", None),
        (job("Complete", " v1 "), "v1", None),
        (job("Complete", "v1"), "v2", "absent"),
        (job("Failed", "v1"), "v2", "absent"),
        (job("Complete", "$(label:version)"), "v1", None),
        (job("Complete", "$(label:version)"), "v2", "absent"),
        (job("Complete", "$(label:unknown)"), "v1", "absent"),
        (job("Complete", "$(scheduled:%d)", annotations={SCHEDULED: "2027-01-05T00:30:00+01:00"}), "05", None),
    ],
)
def test_a_pod_needs_the_complete_job_of_its_run(observed_state, run, outlook):
    assert [condition.outlook for condition in unmet("job/migrate", observed_state, run)] == [outlook] * bool(outlook)


@pytest.mark.parametrize(
    "status, runs",
    [({"active": 2}, False), ({"active": 2, "ready": 0}, False), ({"active": 2, "ready": 1}, True), ({}, False)],
)
def test_a_job_runs_only_with_a_ready_pod_for_pods_and_gates(status, runs):
    observed_state, condition = awaited_state("Job", {"status": status}), Condition.parse("job/server=Running")
    verdict = judge(GateSpec(conditions=(condition,)), "etl", {reference_of(condition, "etl"): observed_state})
    assert (not unmet("job/server=Running", observed_state), verdict.phase) == (runs, "Open" if runs else "Waiting")


def test_the_completions_of_another_run_do_not_count():
    assert unmet("job/migrate:1", job("Complete", "v1"), "v2")


def test_another_namespace_does_not_reveal_its_run():
    (condition,) = unmet("team-b/job/migrate", job("Complete", "secret"), "v2")
    assert condition.describe("etl") == "team-b/job/migrate: not of run v2"


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_a_workload_without_replicas_is_ready_only_for_a_gate(kind):
    observed_state, condition = awaited_state(kind, {"spec": {"replicas": 0}}), Condition(kind, "db")
    assert unmet(f"{kind}/db", observed_state)[0].check.message == "scaled to zero"
    assert (
        judge(GateSpec(conditions=(condition,)), "etl", {reference_of(condition, "etl"): observed_state}).phase
        == "Open"
    )


@pytest.fixture
def redis():
    return fakeredis.FakeRedis(server=fakeredis.FakeServer(server_type="redis"), decode_responses=True)


@pytest.fixture
def k(redis):
    with Konductor(redis, namespace="etl") as client:
        yield client


def read_snapshot(k, **jobs):
    """Publish one pod for each Job, as the controller does, and read the namespace."""
    k.driver.run(gated_pods.publish("etl", [GatedPod(f"{name}-x", 1, tuple(waits)) for name, waits in jobs.items()]))
    k.driver.run(origins.publish("etl", {f"{name}-x": Origin("Job", name) for name in jobs}))
    return k.driver.run(read_namespace_snapshot("etl"))


@pytest.mark.parametrize(
    "name, observed_state, cause, command",
    [
        ("job/migrate", None, "job/migrate does not exist", ""),
        ("job/migrate", job("Complete", "v1"), "job/migrate is not of run v2, but of run v1", "describe job/migrate"),
        ("job/migrate", job("Failed"), "job/migrate is not Complete (Failed, 1 completions)", "describe job/migrate"),
        ("job/migrate", job("Failed").superseded(), "job/migrate is not Complete (Superseded)", "delete job app"),
        ("team-b/job/migrate", job(), "team-b/job/migrate is not Complete (Running)", "team-b describe job/migrate"),
        ("service/db", ObservedState("NotReady"), "service/db is not Ready (NotReady)", "describe service/db"),
        ("team-b/job/x", FORBIDDEN, f"team-b/job/x is not Complete ({FORBIDDEN.summary})", ""),
        ("barrier/b", None, "barrier/b does not exist", ""),
        ("job[a/b=c]", selection_state({}, "v2"), "job[a/b=c] matches no Job of run v2", "get jobs --selector=a/b=c"),
        (
            "job[a=b]",
            selection_state({"x": job()}, "v2"),
            "job[a=b] is not Complete (run v2: x is Running, 0/1 Jobs complete)",
            "describe job/x",
        ),
        (
            "job[a=b]",
            selection_state({"x": job("Failed")}, "v2"),
            "job[a=b] is not Complete (run v2: x is Failed, 0/1 Jobs complete)",
            "describe job/x",
        ),
        ("job/x=Finished", job(), "job/x is not Finished (Running, 0 completions)", "describe job/x"),
    ],
)
def test_every_view_names_the_unmet_condition(k, name, observed_state, cause, command):
    snapshot = read_snapshot(k, app=unmet(name, observed_state, "v2"))
    name = name.removesuffix("=Finished")
    page = holder.view(State(snapshot, 0), name)["explanation"]
    for view in (explain(snapshot, "job/app"), explain(snapshot, name), overview(snapshot), page):
        (shown,) = view.causes
        assert (shown.text, shown.stages) == (cause, "app")
        assert command in shown.remedies[0].command
        json.dumps(view.to_dict())


def test_the_first_lines_say_how_to_repeat_a_failed_job(k):
    (cause,) = explain(read_snapshot(k, app=unmet("job/migrate", job("Failed"))), "job/app").causes
    assert dict(cause.rows(0))["Repair"].endswith("to run it again unchanged: koncli rerun job/migrate -n etl")


def test_the_cause_is_found_behind_a_job_that_waits_itself(k):
    k.barrier("b").define(2)
    snapshot = read_snapshot(k, app=unmet("job/migrate", job()), migrate=unmet("barrier/b", ObservedState("Waiting")))
    explanation = explain(snapshot, "job/app")
    assert [link.object for link in explanation.chain[:2]] == ["job/migrate", "barrier/b"]
    assert explanation.causes[0].text.startswith("barrier/b: 0 of 2")
    assert explanation.causes[0].stages == "migrate → app"


def test_the_cause_is_found_behind_a_selected_job_and_the_graph_shows_the_selector(k):
    k.barrier("b").define(2)
    selected = unmet("job[a=b]", selection_state({"migrate": job()}, ""))
    snapshot = read_snapshot(k, app=selected, migrate=unmet("barrier/b", ObservedState("Waiting")))
    assert explain(snapshot, "job/app").causes[0].stages == "migrate → app"
    assert ("job[a=b]", "not met") in [
        (box.name, box.state) for box in pipeline.view(State(snapshot, 0), {})["drawing"].boxes
    ]


def test_jobs_that_wait_for_each_other_are_a_deadlock(k):
    explanation = explain(read_snapshot(k, a=unmet("job/b", job()), b=unmet("job/a", job())), "job/a")
    assert "a-x waits for job/b, which needs b-x to start" in explanation.deadlock_text


def test_the_graph_has_one_box_for_each_job_also_after_the_wait(k):
    k.driver.run(origins.publish("etl", {"migrate-x": Origin("Job", "migrate", awaits=("service/db",))}))
    drawing = pipeline.view(State(read_snapshot(k, app=unmet("job/migrate", job("Failed"))), 0), {})["drawing"]
    boxes = [(box.name, box.state, box.is_object) for box in sorted(drawing.boxes, key=lambda box: box.x)]
    assert boxes == [("service/db", "", True), ("migrate", "failed", False), ("app", "waits", False)]


@pytest.mark.parametrize("note", ["{", "7", '[{"pods": 1, "unmet": []}]', '[{"pods": {"p": 1}, "unmet": [{}]}]'])
def test_a_malformed_note_counts_as_none(k, redis, note):
    redis.set(layout.gated("etl"), note)
    assert k.driver.run(gated_pods.read("etl")) == ()


def test_two_conditions_on_one_object_have_a_cause_each(k):
    snapshot = read_snapshot(k, some=unmet("team-b/job/x:3", FORBIDDEN), all=unmet("team-b/job/x", FORBIDDEN))
    (cause,) = explain(snapshot, "job/all").causes
    assert cause.text.startswith("team-b/job/x is not Complete")
    assert cause.remedies[0].text == "add etl to the annotation konductor.io/gates-from of namespace team-b"
    assert unmet("job/x:3", job())[0].describe("etl") == "3 completions of job/x: Running, 0 completions"


def test_a_job_whose_wait_has_ended_is_known(k):
    k.driver.run(origins.publish("etl", {"app-x": Origin("Job", "app", awaits=("job/migrate",))}))
    assert explain(read_snapshot(k), "job/app").summary.startswith("app is not known to wait for job/migrate now")


@pytest.mark.parametrize(
    "last_try, started_ms, is_named",
    [({}, 0, True), ({}, 5, False), ({"result": Result("succeeded")}, 0, False), ({"run": "v2"}, 0, False)],
)
def test_a_job_that_gave_up_waiting_names_the_failure_before_it(k, last_try, started_ms, is_named):
    failed = Origin("Job", "migrate", run="v1", result=Result("failed", 3))
    app = Origin("Job", "app", run="v1", awaits=("service/db", "job/migrate"), started_ms=started_ms)
    pods = {"migrate-a": failed, "migrate-b": failed._replace(created_ms=1, **last_try), "app-x": app}
    k.driver.run(origins.publish("etl", pods))
    line = "the last known pod of job/migrate: failed (exit code 3); to see why: kubectl -n etl logs pod/migrate-a"
    repair = "if job/migrate has no retries left, fix the cause, and then: koncli rerun job/migrate -n etl"
    assert [link.text for link in explain(read_snapshot(k), "job/app").chain[1:]] == [line, repair] * is_named


@pytest.mark.parametrize(
    "result, has_repair", [(Result("failed", 3), True), (Result("stopped", 7, "Superseded"), False)]
)
def test_a_failed_job_is_known_although_nothing_waits_for_it(k, result, has_repair):
    k.driver.run(origins.publish("etl", {"migrate-a": Origin("Job", "migrate", result=result)}))
    explanation = explain(read_snapshot(k), "job/migrate")
    assert explanation.summary.startswith(f"the last known pod of job/migrate: {result}")
    assert ("koncli rerun" in explanation.chain[-1].text) == has_repair


def test_a_job_whose_pod_has_just_ended_is_not_reported_as_pending():
    pending, running, failed = (
        unmet("job/x", observed_state) for observed_state in (ObservedState("Pending"), job(), job("Failed"))
    )
    assert not has_changed(running, pending)
    assert has_changed(pending, running)
    assert has_changed(failed, pending)


def test_no_command_deletes_the_job_of_another_run_which_may_be_the_newer_one(k):
    remedies = explain(read_snapshot(k, app=unmet("job/migrate", job(run="v3"), "v2")), "job/app").remedies
    assert not any("delete" in remedy.command for remedy in remedies)
    assert "delete job/migrate" in remedies[-1].text
    assert remedies[-1].risk


def test_a_workload_is_not_taken_for_one_of_another_kind(k):
    k.driver.run(origins.publish("etl", {"app-x": Origin("Job", "app", awaits=("job/migrate",))}))
    with pytest.raises(NotFound, match="deploy/app is not known") as raised:
        explain(read_snapshot(k), "deploy/app")
    assert raised.value.hint == "did you mean job/app?"
