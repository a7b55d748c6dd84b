"""`hold-until` and `onConflict` at admission."""

from datetime import UTC, datetime

import pytest

from konductor_core.errors import InvalidInput
from konductor_core.values.kube_objects import JOB_INDEX
from konductor_core.values.members import ACQUIRE_IN_KEEPER, HOLD_ROLE, JOB_STAMP, RESTARTS_ALWAYS, PodRole
from konductor_core.values.participants import NEVER_RESTARTS
from konductor_webhook.injection.environment import PodJob
from konductor_webhook.injection.inject import inject
from tests.webhook.cluster import api_with, warnings, webhook
from tests.webhook.pods import DEFAULTS, JOB, admitted, named, pod
from tests.webhook.serving import review

MUTEX = {"acquire-mutex": "m"}


def of_job(annotations):
    made = pod(annotations)
    made["metadata"]["labels"] = {**JOB, "release": "a/b"}
    return made


@pytest.mark.parametrize(
    "annotations,holder",
    [
        ({"hold-until": "job"}, "job/load/job-uid"),
        ({"hold-until": "barrier/tested"}, "barrier/tested"),
        ({"hold-until": "barrier/tested", "run": "v42"}, "barrier/tested/v42"),
        ({"hold-until": "barrier/tested/$(label:release)", "run": "v42"}, "barrier/tested/a/b"),
    ],
)
def test_the_acquire_container_gets_the_holder_of_the_hold(annotations, holder):
    found = admitted(of_job({**MUTEX, **annotations})).pod
    assert named(found, "konductor-acquire")["args"] == [
        "acquire",
        "mutex/m",
        "--holder",
        holder,
        "--hold",
        "--hand-over",
    ]


@pytest.mark.parametrize(
    "annotations,error",
    [
        ({**MUTEX, "hold-until": "job"}, "is for the pods of a Job"),
        ({**MUTEX, "hold-until": "tested"}, "use job or barrier/NAME"),
        ({**MUTEX, "hold-until": "job, barrier/b"}, "use job or barrier/NAME"),
        ({**MUTEX, "hold-until": "barrier/B"}, "name"),
        ({**MUTEX, "hold-until": "barrier/$(label:x)"}, "is not in a key"),
        ({**MUTEX, "hold-until": "barrier/b", "run": "x" * 250}, "with its key or run"),
        ({**MUTEX, "hold-until": "barrier/b", "holder": "h"}, "leave out konductor.io/holder"),
        ({"hold-until": "barrier/b"}, "has no effect alone"),
    ],
)
def test_a_hold_without_a_meaning_is_refused(annotations, error):
    sent = pod(annotations)
    sent["metadata"]["labels"] = {"x": "b"}
    with pytest.raises(InvalidInput, match=error):
        inject(sent, DEFAULTS)


@pytest.mark.parametrize(
    "job,stamp",
    [
        (PodJob(1, datetime.fromtimestamp(60, UTC), created_ms=70_000, rerun_ms=90_000), "job-uid 60000 90000"),
        (PodJob(1, "of a JobSet", created_ms=70_000), "job-uid 70000 0"),
        (PodJob(is_unread=True), "job-uid 0 0"),
    ],
)
def test_the_containers_of_a_job_know_how_new_it_is(job, stamp):
    assert {"name": JOB_STAMP, "value": stamp} in named(inject(of_job(MUTEX), DEFAULTS, job).pod, "app")["env"]


def acquirer_variables(made, job):
    container = named(inject(made, DEFAULTS, job).pod, "konductor-acquire")
    return {variable["name"]: variable.get("value") for variable in container["env"]}


@pytest.mark.parametrize(
    "annotations,stamp",
    [
        ({"run": "v1", "arrival-id": "sales/load"}, "task/etl/v1/sales%2Fload 70001 0"),
        ({"run": "v1"}, None),
        ({"arrival-id": "load"}, None),
    ],
)
def test_a_pod_with_a_run_and_an_arrival_id_competes_as_its_task(annotations, stamp):
    made = pod(MUTEX | annotations)
    made["metadata"]["namespace"] = "etl"
    assert acquirer_variables(made, PodJob(admitted_ms=70_000)).get(JOB_STAMP) == stamp


@pytest.mark.parametrize("policy", ["Always", "OnFailure", "Never"])
def test_a_pod_that_never_ends_may_ask_again_after_a_skip(policy):
    made = pod(MUTEX)
    made["spec"]["restartPolicy"] = policy
    assert (RESTARTS_ALWAYS in acquirer_variables(made, PodJob())) == (policy == "Always")


@pytest.mark.parametrize("path,kind", [("/validate", ("batch", "Job")), ("/mutate", ("", "Pod"))])
@pytest.mark.server
async def test_a_barrier_without_a_timeout_is_refused(path, kind):
    sent = pod({**MUTEX, "hold-until": "barrier/b"})
    sent = {"metadata": {"name": "load"}, "spec": {"template": sent}} if kind[1] == "Job" else sent
    async with webhook(api_with(barrier_b={"expected": 1})) as served:
        response = await served.ask(path, review(sent, kind=kind))
    assert "barrier/b has no timeout, so that a hold might last for ever" in response["status"]["message"]


@pytest.mark.server
async def test_a_job_is_told_the_rule_that_spares_it_the_retries_of_a_loser():
    api = api_with(mutex_m={"onConflict": "KeepNewest"})
    (warning,) = await warnings(api, {**MUTEX, "hold-until": "job"})
    assert warning.endswith("podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: In, values: [7]}}]}")
    rule = {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [7]}}
    job = {"metadata": {"name": "load"}, "spec": {"template": pod(MUTEX), "podFailurePolicy": {"rules": [rule]}}}
    async with webhook(api_with(mutex_m={"onConflict": "KeepNewest"})) as served:
        assert "warnings" not in await served.ask("/validate", review(job, kind=("batch", "Job")))


@pytest.mark.parametrize(
    "job,index,role",
    [
        (PodJob(1), None, PodRole("load", "load")),
        (PodJob(5, parallelism=3), None, PodRole("load", "load", parallelism=3)),
        (PodJob(5, parallelism=3), "2", PodRole("load", "load", "2")),
        (None, None, PodRole("task$$1")),
    ],
)
def test_the_acquire_container_gets_the_role_of_its_pod(job, index, role):
    annotations = {**MUTEX, "hold-until": "barrier/b", "run": "v 1"}
    sent = of_job(annotations) if job else pod({**annotations, "arrival-id": role.step})
    sent["metadata"]["annotations"] |= {JOB_INDEX: index} if index else {}
    variables = named(inject(sent, DEFAULTS, job=job or PodJob()).pod, "konductor-acquire")["env"]
    (value,) = [variable["value"] for variable in variables if variable["name"] == HOLD_ROLE]
    assert (PodRole.parse(value), "$" in value) == (role._replace(run="v 1"), False)


@pytest.mark.parametrize(
    "annotations,in_keeper",
    [
        ({}, True),
        ({"hold-until": "barrier/tested", "run": "v1"}, True),
        ({"api": "true"}, False),
        ({"image": "mirror.example/slim:1"}, True),
    ],
)
def test_a_keeper_that_runs_the_acquire_has_all_its_variables(annotations, in_keeper):
    made = admitted(of_job(MUTEX | annotations)).pod
    acquirer, keeper = (named(made, f"konductor-{name}")["env"] for name in ("acquire", "keeper"))
    assert ({"name": ACQUIRE_IN_KEEPER, "value": "true"} in acquirer) == in_keeper
    assert [variable for variable in keeper if variable["name"] != NEVER_RESTARTS] == acquirer
