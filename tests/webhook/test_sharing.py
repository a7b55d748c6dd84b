"""Pods that acquire in another namespace are admitted only with an invitation."""

from contextlib import asynccontextmanager

import kmock
import pytest

from konductor_core.errors import InvalidInput
from konductor_core.values.identity import GROUP, VERSION, Kind
from konductor_webhook.kube.references import ObjectLookup
from tests.webhook.api import cluster_of
from tests.webhook.cluster import JOB, api_with
from tests.webhook.pods import init_names, injected, named, pod
from tests.webhook.serving import applied, review, serving

ASKS = {"acquire-namespace": "warehouse", "acquire-semaphore": "db"}


def cluster(guests, db=None, **own):
    """Return an API with the namespace `warehouse` and its semaphore `db`, and objects of the namespace `etl`."""
    api = api_with(**own)
    annotations = {} if guests is None else {"konductor.io/shared-with": guests}
    api.namespaces = {"warehouse": {"metadata": {"name": "warehouse", "annotations": annotations}}}
    semaphores = kmock.resource(GROUP, VERSION, Kind.SEMAPHORE.plural)
    api.objects[semaphores, "warehouse", "db"] = {"metadata": {"name": "db"}, "spec": db or {"permits": 4}}
    return api


@asynccontextmanager
async def webhook(api):
    async def namespace(name):  # the emulator serves no single namespace
        return api.namespaces.get(name)

    async with cluster_of(api) as found, serving() as served:
        found.namespace, served.server.objects = namespace, ObjectLookup(found)
        yield served


def job(annotations, **spec):
    return {"metadata": {"name": "load"}, "spec": {"template": pod(annotations), **spec}}


async def answers(api, annotations):
    """Return the responses for a pod and for a Job."""
    async with webhook(api) as served:
        return [
            await served.ask("/mutate", review(pod(annotations))),
            await served.ask("/validate", review(job(annotations), kind=JOB)),
        ]


def test_the_acquire_and_the_keeper_get_the_namespace_and_arrivals_do_not():
    found = injected({**ASKS, "arrive-barrier": "b", "arrive-on": "start", "wait-barrier": "b"})
    has_it = {name: "--namespace" in named(found, name)["args"] for name in init_names(found)}
    assert has_it == {"konductor-arrive-barrier-b": False, "konductor-acquire": True, "konductor-keeper": True}
    assert named(found, "konductor-acquire")["args"][:4] == ["acquire", "semaphore/db=1", "--namespace", "warehouse"]
    assert "holds semaphore/db in namespace warehouse" in found["metadata"]["annotations"]["konductor.io/status"]


@pytest.mark.parametrize(
    "annotations, reason",
    [
        ({**ASKS, "acquire-namespace": "warehouse, etl"}, "several namespaces: a request is granted atomically"),
        ({**ASKS, "acquire-namespace": "Warehouse"}, "'Warehouse' is not valid"),
        ({**ASKS, "acquire-namespace": ""}, "has an empty entry"),
        ({"acquire-namespace": "warehouse", "wait-barrier": "b"}, "has no effect alone"),
    ],
)
def test_a_malformed_namespace_is_refused(annotations, reason):
    with pytest.raises(InvalidInput, match=reason):
        injected(annotations)


@pytest.mark.parametrize("guests", ["etl", "team-a, etl", "team-a\netl\n", " etl ,"])
@pytest.mark.server
async def test_an_invited_namespace_is_admitted_without_warnings(guests):
    for response in await answers(cluster(guests), ASKS):
        assert response["allowed"]
        assert not response.get("warnings")


@pytest.mark.server
async def test_a_pod_may_name_its_own_namespace():
    for response in await answers(api_with(semaphore_db={"permits": 1}), {**ASKS, "acquire-namespace": "etl"}):
        assert response["allowed"]


@pytest.mark.parametrize("guests, value", [(None, "etl"), ("etl-2, team-a", "etl,etl-2,team-a"), ("*", "etl")])
@pytest.mark.server
async def test_a_namespace_without_an_invitation_is_refused_with_the_command(guests, value):
    for response in await answers(cluster(guests), ASKS):
        assert not response["allowed"]
        assert response["status"]["message"].endswith(
            "namespace warehouse is not shared with etl: have an administrator run: "
            f"kubectl annotate namespace warehouse --overwrite konductor.io/shared-with={value}"
        )


@pytest.mark.server
async def test_a_namespace_that_does_not_exist_is_refused():
    for response in await answers(cluster("etl"), {**ASKS, "acquire-namespace": "wharehouse"}):
        assert "namespace wharehouse does not exist: correct the name" in response["status"]["message"]


@pytest.mark.server
async def test_a_request_across_two_namespaces_is_refused_with_the_reason():
    for response in await answers(cluster("etl", mutex_table={}), {**ASKS, "acquire-mutex": "table"}):
        assert (
            "semaphore/db is in namespace warehouse and mutex/table in etl, but a request is granted atomically"
            in response["status"]["message"]
        )


@pytest.mark.server
async def test_a_withdrawal_counts_at_once_and_a_job_can_still_be_suspended():
    api = cluster("etl")
    async with webhook(api) as served:
        assert (await served.ask("/mutate", review(pod(ASKS))))["allowed"]
        api.namespaces["warehouse"] = {"metadata": {"name": "warehouse"}}
        assert not (await served.ask("/mutate", review(pod(ASKS))))["allowed"]
        update = review(job(ASKS, suspend=True), kind=JOB, operation="UPDATE", oldObject=job(ASKS))
        response = await served.ask("/validate", update)
    assert response["allowed"]
    assert response["warnings"][0].startswith("konductor: its new pods are refused")


@pytest.mark.server
async def test_a_template_is_warned_of_what_the_shared_namespace_has():
    api = cluster("etl", {"permits": 4, "maxPerNamespace": 2})
    _, response = await answers(api, {**ASKS, "acquire-semaphore": "db=3, gpu"})
    assert response["warnings"] == [
        "konductor: asks for 3 permits of warehouse/semaphore/db, which has 2 for each namespace: the pod would fail",
        "konductor: warehouse/semaphore/gpu does not exist yet: apply its manifest, or correct the name",
    ]


@pytest.mark.parametrize("has_window", [True, False])
@pytest.mark.server
async def test_the_semaphore_of_the_shared_namespace_decides_about_the_keeper(has_window):
    plain, window = {"permits": 4}, {"permits": 4, "window": "1m"}
    api = cluster("etl", window if has_window else plain, semaphore_db=plain if has_window else window)
    response, _ = await answers(api, ASKS)
    assert ("konductor-keeper" in init_names(applied(pod(ASKS), response))) != has_window
