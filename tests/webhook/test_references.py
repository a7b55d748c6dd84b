"""Reviews consider the namespace: objects that a template names, and limits for containers."""

from typing import Any

import pytest

from konductor_core.values.quantities import Amount
from konductor_webhook.injection.limits import Limits, fitted, limits_of, problems
from tests.webhook.cluster import JOB, _resource, api_with, warnings, webhook
from tests.webhook.pods import container, named, pod
from tests.webhook.serving import applied, review


@pytest.mark.server
async def test_a_template_is_warned_of_objects_that_do_not_exist() -> None:
    asked = {"wait-barrier": "extract-compleet", "acquire-semaphore": "gpu=2", "arrive-barrier": "loaded"}
    assert await warnings(api_with(semaphore_gpu={"permits": 4}, barrier_loaded={"expected": 1}), asked) == [
        "konductor: barrier/extract-compleet does not exist yet: apply its manifest, or correct the name"
    ]


@pytest.mark.server
async def test_a_template_is_warned_of_too_few_permits() -> None:
    assert await warnings(api_with(semaphore_gpu={"permits": 4}), {"acquire-semaphore": "gpu=5"}) == [
        "konductor: asks for 5 permits of semaphore/gpu, which has 4: the pod would fail"
    ]


@pytest.mark.server
async def test_a_template_is_warned_of_a_missing_key_and_of_one_too_many() -> None:
    api = api_with(barrier_night={"expected": 1, "keyed": True}, mutex_table={"keyed": True}, barrier_b={"expected": 1})
    run = {"run": "$(scheduled:%Y-%m-%d)"}
    for_locks = "konductor: mutex/table is keyed: give it a key, like table/KEY"
    for_latches = "konductor: barrier/night is keyed: give it a key, like night/KEY, or the pods a run with"
    assert await warnings(api, {"wait-barrier": "night"}) == [f"{for_latches} konductor.io/run"]
    assert await warnings(api, {"wait-barrier": "b/x"}) == ["konductor: barrier/b is not keyed: leave out the key"]
    assert await warnings(api, run | {"acquire-mutex": "table"}) == [for_locks]
    assert await warnings(api, run | {"wait-barrier": "night, b", "acquire-mutex": "table/x"}) == []


@pytest.mark.server
async def test_a_correct_job_is_applied_without_a_warning() -> None:
    api = api_with(semaphore_gpu={"permits": 4}, barrier_b={"expected": 1})
    assert await warnings(api, {"wait-barrier": "b", "acquire-semaphore": "gpu=4"}) == []


@pytest.mark.server
async def test_an_update_that_leaves_the_pods_alone_is_not_warned_again() -> None:
    async with webhook(api_with()) as served:
        job = {"metadata": {"name": "load"}, "spec": {"template": pod({"wait-barrier": "b"})}}
        response = await served.ask("/validate", review(job, kind=JOB, operation="UPDATE", oldObject=job))
    assert "warnings" not in response


@pytest.mark.server
async def test_a_pod_gets_containers_that_the_limit_range_of_its_namespace_takes() -> None:
    limits = {"type": "Container", "min": {"memory": "64Mi"}, "max": {"cpu": "400m"}}
    limits["maxLimitRequestRatio"] = {"cpu": "4"}
    async with webhook(api_with(limits={"limits": [limits]})) as served:
        sent = pod({"wait-barrier": "b"})
        found = applied(sent, await served.ask("/mutate", review(sent)))
    assert named(found, "konductor-wait-barrier-b")["resources"] == {
        "requests": {"cpu": "100m", "memory": "64Mi"},
        "limits": {"cpu": "400m", "memory": "128Mi"},
    }


async def test_resources_that_the_pod_names_stay() -> None:
    limits = limits_of([{"spec": {"limits": [{"type": "Container", "max": {"cpu": "100m"}}]}}], [])
    own = (Amount("cpu", "1", "2"),)
    assert fitted(own, limits, own) == own
    assert fitted(own, limits, ()) == (Amount("cpu", "100m", "100m"),)
    assert fitted(own, Limits(), ()) == own


@pytest.mark.parametrize(
    "objects, warning",
    [
        (
            {"quota": {"hard": {"limits.cpu": "1", "pods": "9"}}},
            (
                "konductor: with Konductor's containers a pod asks for more limits.cpu than ResourceQuota team "
                "allows, 1: lower that in konductor.io/resources"
            ),
        ),
        (
            {"limits": {"limits": [{"type": "Pod", "max": {"cpu": "1"}}]}},
            (
                "konductor: with Konductor's containers a pod asks for more limits.cpu than LimitRange team allows, 1: "
                "lower that in konductor.io/resources"
            ),
        ),
    ],
)
@pytest.mark.server
async def test_a_template_is_warned_of_limits_that_only_the_added_containers_exceed(
    objects: dict[str, Any], warning: str
) -> None:
    amounts = {"cpu": "800m"}
    app = container(resources={"requests": amounts, "limits": amounts})
    api = api_with(mutex_m={}, **objects)
    assert await warnings(api, {"acquire-mutex": "m"}, containers=[app]) == [warning]


@pytest.mark.parametrize("prefix", ["", "requests.", "limits."])
@pytest.mark.parametrize("resource, is_wanted", [("cpu", True), ("memory", True), ("ephemeral-storage", False)])
def test_a_quota_wants_only_cpu_and_memory_of_each_container(prefix: str, resource: str, *, is_wanted: bool) -> None:
    limits = limits_of([], [{"metadata": {"name": "team"}, "spec": {"hard": {prefix + resource: "9"}}}])
    own = {"containers": [container(resources={"limits": {resource: "1"}})]}
    injected = {**own, "initContainers": [container("konductor-acquire")]}
    warning = (
        f"ResourceQuota team wants {prefix or 'requests.'}{resource} of each container, which Konductor's lack: "
        "add it to konductor.io/resources"
    )
    assert list(problems(own, injected, limits)) == [warning] * is_wanted


@pytest.mark.server
async def test_a_quota_for_ephemeral_storage_gives_a_warning_only_if_the_added_containers_exceed_it() -> None:
    quota = {"hard": {"requests.ephemeral-storage": "1Gi"}}
    assert await warnings(api_with(mutex_m={}, quota=quota), {"acquire-mutex": "m"}) == []
    too_much = {"acquire-mutex": "m", "resources": "ephemeral-storage=2Gi"}
    (warning,) = await warnings(api_with(mutex_m={}, quota=quota), too_much)
    assert "more requests.ephemeral-storage than ResourceQuota team allows" in warning


@pytest.mark.server
async def test_without_the_api_nothing_is_fitted_or_warned_of() -> None:
    async with webhook(api_with()) as served:
        assert served.server.limits is not None
        served.server.limits._cluster.api._client.configuration.host = "http://127.0.0.1:1"
        job = {"metadata": {"name": "load"}, "spec": {"template": pod({"wait-barrier": "b"})}}
        response = await served.ask("/validate", review(job, kind=JOB))
    assert (response["allowed"], "warnings" in response) == (True, False)


@pytest.mark.parametrize(
    "acquired,added",
    [
        ("api", ["konductor-acquire"]),
        ("api,disk", ["konductor-keeper", "konductor-acquire"]),
        ("disk", ["konductor-keeper", "konductor-acquire"]),
        ("absent", ["konductor-keeper", "konductor-acquire"]),
    ],
)
@pytest.mark.server
async def test_a_pod_that_only_counts_as_a_start_gets_no_keeper(acquired: str, added: list[str]) -> None:
    api = api_with(semaphore_api={"permits": 5, "window": "1s"}, semaphore_disk={"permits": 5})
    async with webhook(api) as served:
        for _ in range(2):
            sent = pod({"konductor.io/acquire-semaphore": acquired})
            changed = applied(sent, await served.ask("/mutate", review(sent)))
            assert [each["name"] for each in changed["spec"]["initContainers"]] == added


@pytest.mark.parametrize(
    "spec, more, is_warned",
    [
        ({"permits": 2}, {}, True),
        ({"permits": 3}, {}, False),
        ({"permits": 2, "window": "1m"}, {}, False),
        ({"permits": 2}, {"strategy": {"type": "Recreate"}}, False),
        ({"permits": 2}, {"strategy": {"rollingUpdate": {"maxUnavailable": 1}}}, False),
    ],
)
@pytest.mark.server
async def test_a_deployment_is_warned_if_its_old_pods_hold_all_permits_of_a_semaphore(spec, more, is_warned):
    template = pod({"acquire-semaphore": "gpu"}, restartPolicy="Always")
    deployment = {"metadata": {"name": "api"}, "spec": {"replicas": 2, "template": template, **more}}
    async with webhook(api_with(semaphore_gpu=spec)) as served:
        response = await served.ask("/validate", review(deployment, kind=("apps", "Deployment")))
    warning = (
        "konductor: deployment/api cannot be updated: its new pods wait for semaphore/gpu, which the old ones hold "
        "until new ones are ready: set maxUnavailable to 1"
    )
    assert response.get("warnings", []) == [warning] * is_warned


@pytest.mark.parametrize("given, expected", [(None, "konductor-run"), ("cache", "cache,konductor-run")])
@pytest.mark.server
async def test_the_added_volume_does_not_keep_the_autoscaler_from_moving_a_pod(given, expected):
    name = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
    sent = pod({"acquire-mutex": "m"})
    sent["metadata"]["annotations"] |= {name: given} if given else {}
    async with webhook(api_with()) as served:
        found = applied(sent, await served.ask("/mutate", review(sent)))
        assert "patch" not in await served.ask("/mutate", review(found))
    assert found["metadata"]["annotations"][name] == expected


@pytest.mark.server
async def test_a_new_job_and_a_cron_job_are_warned_of_a_barrier_that_is_still_open() -> None:
    api, opened = api_with(), {"phase": "Open", "arrived": 1, "openedAt": "2026-01-01T00:00:00Z"}
    barriers = _resource("barrier")
    api.objects[barriers, "etl", "b"] = {"spec": {"expected": 1}, "status": opened}
    keys = {"keys": [{**opened, "key": "v1"}]}
    api.objects[barriers, "etl", "k"] = {"spec": {"expected": 1, "keyed": True}, "status": opened | keys}
    async with webhook(api) as served:

        async def said(kind: str, barrier: str, run: str, **more: Any) -> str:
            spec: dict[str, Any] = {"template": pod({"arrive-barrier": barrier, "run": run})}
            if kind == "CronJob":
                spec = {"schedule": "@daily", "jobTemplate": {"spec": spec}}
            workload = {"metadata": {"name": "load", "creationTimestamp": "2026-01-02T00:00:00Z"}, "spec": spec}
            response = await served.ask("/validate", review(workload, kind=("batch", kind), **more))
            assert response["allowed"]
            return "".join(response.get("warnings", []))

        assert "koncli barrier reset b -n etl" in await said("Job", "b", "v2")
        assert "koncli barrier reset k/v1 -n etl" in await said("Job", "k", "v1")
        to_cron_job = await said("CronJob", "b", "$(scheduled:%Y)")
        assert ("use a keyed barrier" in to_cron_job, "reset" in to_cron_job) == (True, False)
        assert not await said("Job", "k", "v2")
        assert not await said("Job", "b", "v1", operation="UPDATE")
        assert not await said("CronJob", "k", "$(scheduled:%Y)")
