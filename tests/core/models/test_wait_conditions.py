"""The forms that `wait-for` has beyond those of a gate: how they are parsed, and what meets them."""

import pytest

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.observed_states import ObservedState
from konductor_core.conditions.selections import selection_state
from konductor_core.conditions.wait_for import has_changed, unmet_conditions
from konductor_core.errors import InvalidInput
from konductor_core.models import Condition
from konductor_core.models.wait_conditions import JobEnd, JobSelector, StatusField, parse_condition
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.variables import Variables
from konductor_core.rules.wait_for.awaited_objects import awaited_state

ROLLOUT = "rollout.argoproj.io"
HEALTHY = f"{ROLLOUT}/api={{.status.phase}}=Healthy"


def parsed(text, **labels):
    annotations = Variables(labels, {"konductor.io/wait-for": text}, "none").replaced()
    return ParsedAnnotations.from_annotations(annotations).conditions


@pytest.mark.parametrize(
    "text, condition",
    [
        ("job[b=2,a=1]", JobSelector("Job", "[a=1,b=2]")),
        ("cronjob/extract", JobSelector("Job", "[@cronjob=extract]")),
        ("data/CronJobs.batch/extract=Finished:2", JobSelector("Job", "[@cronjob=extract]", "data", "Finished", 2)),
        ("jobs.batch[ a = 1,\n  b==2 ]:5", JobSelector("Job", "[a=1,b=2]", value=5)),
        (
            "data/job[app.kubernetes.io/name=]=Finished:2",
            JobSelector("Job", "[app.kubernetes.io/name=]", "data", "Finished", 2),
        ),
        (
            "job[app.kubernetes.io/version=$(label:a/v),b=$(label:a/v)]",
            JobSelector("Job", "[app.kubernetes.io/version=1.2,b=1.2]"),
        ),
        ("data/job/work=Finished", JobEnd("Job", "work", "data", "Finished")),
        (HEALTHY, StatusField(ROLLOUT, "api", None, "{.status.phase}=Healthy")),
        ("po/db='{.status.a.b-c}'=\"x:1/y=z\"", StatusField("Pod", "db", None, "{.status.a.b-c}=x:1/y=z")),
        ("pod/db={.status.image}=$(label:image)", StatusField("Pod", "db", None, "{.status.image}=a:1")),
    ],
)
def test_a_new_form_is_parsed_among_other_conditions(text, condition):
    first, last = Condition("Job", "a"), Condition("Service", "b")
    labels = {"a/v": "1.2", "image": "a:1"}
    assert (
        parsed(f"job/a, {text},service/b", **labels)
        == parsed(f"job/a\n{text}\nservice/b", **labels)
        == (first, condition, last)
    )


@pytest.mark.parametrize(
    "text",
    [
        "barrier/b/x[1,barrier/c/y]",
        "barrier/b/k={.status.phase}=Open",
        "barrier/b/k=Finished1",
        "workload.kueue.x-k8s.io/w=Finished",
        "job/work=Failed,semaphore/s:2",
    ],
)
def test_what_a_gate_accepts_keeps_its_meaning(text):
    assert parsed(text) == tuple(map(Condition.parse, text.split(",")))


def test_a_variable_after_an_equals_sign_stays_part_of_a_key():
    assert parsed("job[a=b], barrier/b/day=$(label:day)", day="Open")[1].key == "day=Open"


@pytest.mark.parametrize(
    "text, remedy",
    [
        ("job[]", "LABEL=VALUE"),
        ("job[@cronjob=extract]", "LABEL=VALUE"),
        ("cronjob/extract=Failed", "other states need a name"),
        ("cronjob/Extract", "Extract"),
        ("job[a]", "only equalities"),
        ("job[a!=b]", "only equalities"),
        ("job[a in (b,c)]", "only equalities"),
        ("job[a=b,a=c]", "name it once"),
        ("job[a=b c]", "no valid value"),
        (f"job[a={'b' * 64}]", "at most 63"),
        ("job[a=b", r"write job\[LABEL=VALUE"),
        ("job[a=b]:0", "least number"),
        ("job[a=b]=Running", "=Finished"),
        ("job[a=b] service/db", "after its selector"),
        ("job/[a=b]", "slash before"),
        ("job/work=finished", "did you mean Finished"),
        ("job/work=Faild", "did you mean Failed"),
        ("import", "condition 'import' has no kind: put the kind before the name, like job/import"),
        ("import=Complete", "put the kind before the name, like job/import"),
        ("import=Finished", "put the kind before the name, like job/import"),
        ("job:import", "condition 'job:import' is not valid: write "),
        ("job/", "condition 'job/' is not valid: write "),
        ("pod/db={.status.n}>=2", "only one ="),
        ("pod/db={.status.n}==2", "only one ="),
        ("pod[a=b]", "only Jobs"),
        ("job[a=$(label:two)]", "no label can have"),
        ("job[a=$(label:dash)]", "no valid value"),
        ("job/work=Finished:2", "leave one of them out"),
        ("pod/db=Finished", "Succeeded"),
        ("job/work={.status.succeeded}=1", "name a state"),
        ("mutex/m={.status.phase}=Locked", "name a state"),
        (f"data/{HEALTHY}", "own namespace"),
        ("secret.v1/db={.status.a}=b", "Secret"),
        ("pod/db={.spec.nodeName}=a", "below .status"),
        ("pod/db={.status}=a", "below .status"),
        ("pod/db={.status.conditions[0].type}=a", "plain path"),
        ("pod/db={.status.phase}", "needs a value"),
        ("pod/db={.status.phase}=in good health", "without spaces"),
        ("pod/db={.status.phase}=a,b", "cannot have a comma"),
        ("pod/db={.status.phase}=$(label:two)", "no spaces, commas"),
    ],
)
def test_a_refusal_has_its_remedy(text, remedy):
    with pytest.raises(InvalidInput, match=f"wait-for.*{remedy}"):
        parsed(text, two="b,job/x", dash="-")


@pytest.mark.parametrize("text", ["job[a=b]", "job/work=Finished", HEALTHY])
def test_a_gate_refuses_the_new_forms(text):
    with pytest.raises(InvalidInput):
        Condition.parse(text)


def job(outcome=""):
    status = {"conditions": [{"type": outcome, "status": "True"}]} if outcome else {"active": 1, "ready": 1}
    return awaited_state("Job", {"status": status})


def unmet(text, observed_state):
    condition = parse_condition(text)
    return unmet_conditions(
        [condition], "etl", "", {reference_of(condition, "etl"): observed_state} if observed_state else {}
    )


DONE, FAILED, RUNNING = job("Complete"), job("Failed"), job()


@pytest.mark.parametrize(
    "observed_state, is_met",
    [
        (None, False),
        (RUNNING, False),
        (job("FailureTarget"), False),
        (ObservedState("Complete", is_final=True, is_deleting=True), False),
    ]
    + [(each, True) for each in (DONE, FAILED, DONE.stopped(), FAILED.superseded(), FAILED.unverified("no Redis"))],
)
def test_a_job_is_finished_after_any_end(observed_state, is_met):
    assert (not unmet("job/work=Finished", observed_state)) == is_met


@pytest.mark.parametrize(
    "ending, jobs, outlook, text",
    [
        ("", {}, "absent", "matches no Job"),
        ("", {"a": DONE, "b": DONE}, None, ""),
        (":2", {"a": DONE, "b": DONE}, None, ""),
        (":3", {"a": DONE, "b": DONE}, "absent", "matches only 2 of 3 Jobs"),
        (":1", {"a": DONE, "b": RUNNING}, "pending", "b is Running, 1/2 Jobs complete"),
        (":5", {"a": RUNNING, "b": FAILED}, "failed", "b is Failed, a is Running, 0/5 Jobs complete"),
        ("", {"a": DONE, "b": DONE.stopped()}, "failed", "b is Stopped, 1/2 Jobs complete"),
        ("=Finished", {"a": DONE, "b": FAILED}, None, ""),
        ("=Finished", {"a": RUNNING, "b": FAILED}, "pending", "a is Running, 1/2 Jobs finished"),
    ],
)
def test_a_selector_needs_enough_jobs_and_all_of_them(ending, jobs, outlook, text):
    found = [(each.outlook, each.describe("etl")) for each in unmet(f"job[a=b]{ending}", selection_state(jobs, ""))]
    assert found == [(outlook, f"job[a=b]: {text}")] * bool(outlook)


def test_another_namespace_reveals_no_names_of_selected_jobs():
    (condition,) = unmet("data/job[a=b]", selection_state({"secret": FAILED}, ""))
    assert (condition.describe("etl"), condition.jobs) == ("data/job[a=b]: Failed", ())


def test_a_second_failure_and_the_last_completions_are_worth_a_report():
    def of(*jobs):
        return unmet("job[a=b]", selection_state(dict(zip("abcd", jobs, strict=False)), ""))

    assert has_changed(of(FAILED, RUNNING), of(FAILED, FAILED))
    assert has_changed(of(RUNNING, RUNNING), of(DONE, RUNNING))
    assert not has_changed(of(*[RUNNING] * 4), of(DONE, *[RUNNING] * 3))


@pytest.mark.parametrize(
    "field, status, metadata, message",
    [
        ("{.status.phase}=Healthy", {"phase": "Healthy"}, {}, ""),
        ("{.status.phase}=Healthy", {"phase": "healthy"}, {}, ".status.phase is healthy, not Healthy"),
        ("{.status.phase}=Healthy", "broken", {}, ".status.phase has no plain value, not Healthy"),
        ("{.status.phase}=Healthy", {"phase": ["Healthy"]}, {}, ".status.phase has no plain value, not Healthy"),
        ("{.status.a.b}=x", {"a.b": "x"}, {}, ".status.a.b has no plain value, not x"),
        ("{.status.a.ready}=true", {"a": {"ready": True}, "conditions": 7}, {}, ""),
        ("{.status.replicas}=0", {"replicas": 0, "observedGeneration": 2}, {"generation": 2}, ""),
        (
            "{.status.n}=1",
            {"n": 1, "observedGeneration": "1"},
            {"generation": 2},
            "its status is of an older generation",
        ),
        ("{.status.n}=1", {"n": 1}, {"deletionTimestamp": "2027-01-01T00:00:00Z"}, "Terminating"),
    ],
)
def test_a_status_field_is_compared_as_text_and_must_be_current(field, status, metadata, message):
    observed_state = awaited_state(ROLLOUT, {"metadata": metadata, "status": status})
    assert [each.check.message for each in unmet(f"{ROLLOUT}/api={field}", observed_state)] == [message] * bool(message)
