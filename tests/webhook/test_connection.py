"""Which containers get the password of Redis."""

from dataclasses import replace

import pytest

from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_webhook.injection.containers import Defaults
from konductor_webhook.kube.cluster import ApiError
from tests.webhook.pods import INDEX, JOB, admitted, container, env, named, pod
from tests.webhook.serving import applied, review, serving

PLAIN, ENABLED, UNKNOWN = {"name": "etl"}, {"labels": {ENABLED_LABEL: "true"}}, {}
ALL, CALLER, NONE = {"prepare", "caller", "shipper"}, {"caller"}, set()
LOCKS, RUN, WAITS = {"acquire-mutex": "m"}, {"run": "monday"}, {"wait-for": "job/import"}


def mixed(annotations, **shipper):
    containers = [container("caller", command=["koncli", "get"]), container("shipper", **shipper)]
    return pod(annotations, initContainers=[container("prepare")], containers=containers)


def connected(found):
    names = {name for name in ALL if "KONDUCTOR_REDIS_URL" in env(named(found, name))}
    assert names == {name for name in ALL if "konductor-connection" in str(named(found, name))}
    return names


@pytest.mark.parametrize(
    "annotations, namespace, by_default, with_all, with_detected",
    [
        (LOCKS, PLAIN, CALLER, ALL, CALLER),
        (LOCKS, UNKNOWN, CALLER, ALL, CALLER),
        (LOCKS, ENABLED, ALL, ALL, CALLER),
        ({"arrive-barrier": "b"}, PLAIN, CALLER, ALL, CALLER),
        (WAITS | RUN, PLAIN, CALLER, ALL, CALLER),
        (RUN, PLAIN, CALLER, ALL, CALLER),
        (RUN, ENABLED, ALL, ALL, ALL),
        ({}, ENABLED, ALL, ALL, ALL),
        (WAITS, PLAIN, NONE, NONE, NONE),
        (WAITS, UNKNOWN, CALLER, ALL, CALLER),
        (WAITS, ENABLED, ALL, ALL, CALLER),
        (LOCKS | {"sidecar": "false"}, PLAIN, NONE, NONE, NONE),
        (LOCKS | {"connect": "shipper"}, PLAIN, {"shipper"}, {"shipper"}, {"shipper"}),
        (LOCKS | {"connect": "none"}, ENABLED, NONE, NONE, NONE),
    ],
)
def test_the_annotations_the_namespace_and_the_setting_decide(
    annotations, namespace, by_default, with_all, with_detected
):
    default = Defaults("image", namespace=namespace)
    settings = default, replace(default, connect="all"), replace(default, connect="detected")
    found = [connected(admitted(mixed(annotations), defaults).pod) for defaults in settings]
    assert found == [by_default, with_all, with_detected]


@pytest.mark.parametrize("name", ["KONDUCTOR_HOLDER", "KONDUCTOR_RUN", "KONDUCTOR_NAMESPACE"])
def test_a_variable_that_the_author_has_written_counts(name):
    sent = mixed(LOCKS, env=[{"name": name, "value": "mine"}])
    assert connected(admitted(sent, Defaults("image")).pod) == {"caller", "shipper"}


@pytest.mark.parametrize(
    "fields, is_connected",
    [
        ({"command": ["sh", "-c", 'export --day "$KONDUCTOR_RUN" > ${KONDUCTOR_POD_NAME}.csv']}, False),
        ({"args": ["--shard=$(KONDUCTOR_ARRIVAL_ID)", "os.environ['KONDUCTOR_RUN']"]}, False),
        ({"env": [{"name": "DAY", "value": "$(KONDUCTOR_RUN)"}]}, False),
        ({"command": ["sh", "-c", "koncli barrier wait b/$KONDUCTOR_RUN"]}, True),
        ({"command": ["sh", "-c", "KONDUCTOR_RUN=v1 ./run.sh"]}, True),
        ({"args": ["$(KONDUCTOR_REDIS_URL)"]}, True),
        ({"args": ["$(KONDUCTOR_RUNNER)"]}, True),
    ],
    ids=str,
)
def test_reading_a_variable_that_every_container_gets_is_no_use_of_redis(fields, is_connected):
    assert ("shipper" in connected(admitted(mixed(LOCKS, **fields), Defaults("image")).pod)) == is_connected


def test_no_variable_of_an_earlier_injection_counts_in_a_second_review_or_in_a_copy():
    sent = mixed(LOCKS | RUN | {"holder": "me"}, volumeMounts=[{"name": "run", "mountPath": "/run", "readOnly": True}])
    sent["spec"]["volumes"] = [{"name": "run", "emptyDir": {}}]
    sent["metadata"]["labels"] = JOB
    sent["metadata"]["annotations"][INDEX] = "0"
    first = admitted(sent, Defaults("image", installation="cluster")).pod
    assert "KONDUCTOR_RUN_DIRECTORY" in env(named(first, "shipper"))
    copy = {**first, "metadata": {"name": "debug", "namespace": "etl"}}
    for again in (first, copy):
        assert connected(admitted(again, Defaults("image", namespace=PLAIN)).pod) == CALLER


class Cluster:
    """Answers the webhook's reads of the namespace `etl`."""

    def __init__(self, served, metadata):
        self.served, self.metadata, self.reads = served, metadata, 0
        served.server.defaults = Defaults("image", installation="cluster")
        served.server.namespaces = self.namespace

    async def namespace(self, _name):
        self.reads += 1
        if self.metadata is None:
            raise ApiError("no answer")
        return {"metadata": self.metadata}

    async def admit(self, sent):
        return applied(sent, await self.served.ask("/mutate", review(sent)))


@pytest.mark.server
async def test_the_webhook_follows_the_label_and_keeps_its_last_value_while_the_api_fails():
    async with serving() as served:
        cluster = Cluster(served, None)
        for metadata, names in [(None, CALLER), (ENABLED, ALL), (None, ALL), (PLAIN, CALLER), (None, CALLER)]:
            cluster.metadata = metadata
            assert connected(await cluster.admit(mixed(LOCKS))) == names


@pytest.mark.server
async def test_the_namespace_is_read_only_where_it_decides():
    async with serving() as served:
        cluster = Cluster(served, PLAIN)
        assert connected(await cluster.admit(mixed({}))) == ALL  # only enabled namespaces send such a pod
        await cluster.admit(mixed(LOCKS | {"connect": "caller"}))
        await cluster.admit(pod(LOCKS, containers=[container(command=["koncli"])]))
        assert cluster.reads == 0


@pytest.mark.server
async def test_a_copy_without_annotations_is_not_taken_for_a_pod_of_an_enabled_namespace():
    async with serving() as served:
        cluster = Cluster(served, PLAIN)
        copy = {**await cluster.admit(mixed(LOCKS)), "metadata": {"name": "debug", "namespace": "etl"}}
        assert connected(await cluster.admit(copy)) == CALLER
