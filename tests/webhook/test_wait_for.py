"""A pod with `wait-for` gets the scheduling gate, and nothing that it would not get without."""

import pytest

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import ACQUIRER, ENABLED_LABEL, SCHEDULING_GATE
from konductor_webhook import admit
from konductor_webhook.injection.containers import Defaults
from konductor_webhook.validation.templates import TEMPLATES, inspect
from tests.webhook.pods import admitted, pod
from tests.webhook.serving import applied, review, serving

ALL = "job/migrate-42, service/db, certificate.cert-manager.io/web=Ready"


def warnings(conditions):
    template = pod({"wait-for": conditions}, restartPolicy="Always")
    template["metadata"]["labels"] = {"version": "42"}
    deployment = {"apiVersion": "apps/v1", "metadata": {"name": "web"}, "spec": {"template": template}}
    return inspect(TEMPLATES["apps", "Deployment"], deployment, {}, Defaults("image"))


@pytest.mark.parametrize("more", [{}, {"wait-timeout": "1h"}, {"wait-mode": "init"}, {"wait-mode": "schedule"}])
def test_the_pod_gets_the_gate_and_no_container(more):
    injection = admitted(pod({"wait-for": ALL, **more}))
    assert injection.pod["spec"]["schedulingGates"] == [{"name": SCHEDULING_GATE}]
    assert "initContainers" not in injection.pod["spec"]
    assert injection.warnings == ()


def test_other_annotations_keep_their_containers():
    spec = admitted(pod({"wait-for": ALL, "acquire-mutex": "m"})).pod["spec"]
    assert ACQUIRER in [container["name"] for container in spec["initContainers"]]


def test_names_may_have_variables():
    sent = pod({"wait-for": "job/migrate-$(label:version), $(label:team)/service/db"})
    sent["metadata"]["labels"] = {"version": "1.2", "team": "data"}
    assert admitted(sent).pod["metadata"]["annotations"]["konductor.io/wait-for"] == "job/migrate-1.2, data/service/db"
    assert warnings("job/$(label:version), job/migrate-$(label:version)") == ()


@pytest.mark.parametrize(
    "sent, remedy",
    [
        (pod({"wait-for": ALL}, nodeName="node-1"), "nodeSelector"),
        (pod({"wait-for": "migrate"}), "like job/migrate"),
        (pod({"wait-for": "job/a job/b"}), "commas"),
        (pod({"wait-for": "jbo/migrate"}), "Job"),
        (pod({"wait-for": "job/migrate:10m"}), "a timeout as konductor.io/wait-timeout"),
        (pod({"wait-for": "secret.v1/db"}), "name the object that makes it"),
        (pod({"wait-for": "job/$(annotation:a/b)", "a/b": "x=Failed"}), "name"),
    ],
)
def test_a_refusal_has_its_remedy(sent, remedy):
    with pytest.raises(InvalidInput, match=f"wait-for.*{remedy}"):
        admitted(sent)


def test_a_service_that_is_written_as_an_address_is_warned_of():
    assert warnings("service/db:2") == ()
    assert "leave out a port" in warnings("service/db:5432")[0]
    assert "write data/service/db" in warnings("service/db.data.svc")[0]


@pytest.mark.parametrize(
    "annotations, is_warned",
    [
        ({"wait-for": "service/db, job[app=shop,component=migrate]:1"}, True),
        ({"wait-for": "job/m-$(label:version), job[app=shop]:3"}, True),
        ({"wait-for": "job[app=shop,version=$(label:version)]:1"}, False),
        ({"wait-for": "job[app=shop]:1", "run": "v1"}, False),
        ({"wait-for": "barrier/b/x[1]"}, False),
    ],
)
def test_a_selector_that_the_last_run_would_meet_is_warned_of_in_pods_and_templates(annotations, is_warned):
    sent = pod(annotations)
    sent["metadata"]["labels"] = {"version": "42"}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "app"}, "spec": {"template": sent}}
    for document in (
        job,
        {**sent, "apiVersion": "v1", "kind": "Pod"},
        admitted(sent).pod | {"apiVersion": "v1", "kind": "Pod"},
    ):
        verdict = admit.review(document, Defaults("image"), {})
        is_new = "konductor.io/status" not in document["metadata"].get("annotations", {})
        assert (verdict.refusal, ["last run" in text for text in verdict.warnings]) == (
            None,
            [True] * (is_warned and is_new),
        )


@pytest.mark.parametrize(
    "labels, more, is_connected",
    [({}, {"wait-timeout": "1h"}, False), ({ENABLED_LABEL: "true"}, {}, True), ({}, {"connect": "*"}, True)],
)
@pytest.mark.server
async def test_the_wait_alone_gives_no_connection_to_redis(labels, more, is_connected):
    async def namespace(_name):
        return {"metadata": {"uid": "1", "labels": labels}}

    sent = pod({"wait-for": ALL, **more})
    async with serving() as served:
        served.server.namespaces = namespace
        for _ in range(2):
            sent = applied(sent, await served.ask("/mutate", review(sent)))
            assert ("konductor-connection" in str(sent)) == is_connected


def test_a_deadline_which_is_how_a_job_gives_up_is_not_warned_of():
    job = {"metadata": {"name": "app"}, "spec": {"activeDeadlineSeconds": 60, "template": pod({"wait-for": ALL})}}
    assert inspect(TEMPLATES["batch", "Job"], job, {}, Defaults("image")) == ()
