"""Annotations on a real cluster: what kubectl says of them, and what pods do."""

import json
from typing import TYPE_CHECKING

import pytest

from konductor_core.pods.annotations import PREFIX, SYSTEM_NAMESPACE, WEBHOOK
from tests.deploy.rendering import ROOT
from tests.e2e.cluster import PATIENCE, environment, kubectl
from tests.e2e.objects import barrier, semaphore
from tests.e2e.pods import annotated, ended, job
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.e2e.cluster import Namespace

RESTRICTED = "pod-security.kubernetes.io/enforce=restricted"


def test_kubectl_says_what_was_done_and_refuses_a_mistake_wherever_it_stands(namespace: Namespace) -> None:
    good = annotated("good", "true", wait_barrier="b", acquire_semaphore="s")
    for document in (good, job("good", good)):
        said = namespace("apply", "--dry-run=server", "-f", "-", given=json.dumps(document))
        is_job = document["kind"] == "Job"
        assert ("Warning: konductor: barrier/b does not exist yet: apply its manifest" in said) == is_job
    bad = annotated("bad", "true", wait_barier="b")
    for document in (bad, job("bad", bad)):
        assert "'konductor.io/wait-barier' is unknown: did you mean konductor.io/wait-barrier?" in namespace.refused(
            document
        )
    beside = {
        **job("beside", annotated("x", "true")),
        "metadata": {"name": "beside", "annotations": {f"{PREFIX}ttl": "1m"}},
    }
    assert "where nothing reads it: move it to spec.template.metadata.annotations" in namespace.refused(beside)


def test_input_as_people_write_it_is_taken_or_answered_with_what_to_write(namespace):
    def resource(kind, **spec):
        return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec}

    assert "write" in namespace.refused(annotated("slip", "true", acquire_rwmutex="table/orders=ro"))
    assert "table/orders%3A10m" in namespace.refused(annotated("doubt", "true", acquire_mutex="table/orders:10m"))
    assert "24h" in namespace.refused(resource("Mutex", ttl="1d"))
    assert "has no effect" in namespace.apply(resource("Lease", priority=3))
    assert "has no effect" in namespace.apply(resource("WaitGroup", ttl="1h"))
    namespace.apply(resource("Mutex", keyed=True))
    keys = "a/dt=2026-12-24,\na/2026-12-24T02:30,\n"
    assert "a/2026-12-24T02%3A30" in namespace.apply(annotated("keys", "true", acquire_mutex=keys, ttl="1 hour"))
    ended(namespace, "keys")


def test_the_api_server_asks_once_about_a_pod(namespace: Namespace) -> None:
    before = reviews()
    namespace.apply(annotated("asked", "true", wait_barrier="b", acquire_semaphore="s"))
    assert reviews() - before == 1


def reviews() -> int:
    """Return how many pods with annotations the API server has sent to the webhook."""
    metrics = kubectl("get", "--raw", "/metrics").splitlines()
    mine = [each for each in metrics if each.startswith("apiserver_admission_webhook_request_total{")]
    return sum(int(each.rpartition(" ")[2]) for each in mine if 'name="pods.webhook.konductor.io"' in each)


def test_kubectl_tells_of_a_misspelt_domain_wherever_it_stands(namespace: Namespace) -> None:
    plain = annotated("plain", "true")
    spec = job("plain", plain)["spec"]
    for names in ("annotations", "labels"):
        wrong = {names: {"konduktor.io/acquire-semaphore": "s"}}
        cron = {"schedule": "@daily", "jobTemplate": {"metadata": wrong, "spec": spec}}
        for document in (
            {**plain, "metadata": {"name": "bare", **wrong}},
            {**job("above", plain), "metadata": {"name": "above", **wrong}},
            {**job("within", plain), "spec": {"template": {**spec["template"], "metadata": wrong}}},
            {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "between"}, "spec": cron},
        ):
            if names == "annotations":
                said = namespace.refused(document)
            else:
                said = namespace("apply", "--dry-run=server", "-f", "-", given=json.dumps(document))
            assert said.count("has no effect: did you mean konductor.io/acquire-semaphore in ") == 1


def test_kubectl_warns_of_an_open_barrier_that_only_the_command_of_a_job_names(namespace):
    kubectl("label", "namespace", namespace.name, f"{PREFIX}enabled=true")
    namespace.apply(barrier("extracted", expected=1))
    pod = annotated("extract", "koncli barrier arrive extracted")
    assert "still open" not in namespace.apply(job("extract", pod))
    namespace.until_status("barrier/extracted", {"phase": "Open"})
    assert "barrier/extracted is still open from an earlier run" in namespace.apply(job("extract-2", pod))


def test_pods_under_the_restricted_standard_meet_at_a_barrier_and_take_turns(namespace: Namespace) -> None:
    kubectl("label", "namespace", namespace.name, RESTRICTED)
    namespace.apply(barrier("together", expected=2), semaphore("turns", permits=1))
    both = {
        "wait_barrier": "together",
        "arrive_barrier": "together",
        "arrive_on": "start",
        "acquire_semaphore": "turns",
    }
    script = "cat /var/run/konductor/grants/semaphore-turns/holder; koncli semaphore holders turns | sed -n 2p"
    namespace.apply(*(annotated(name, script, **both) for name in ("one", "two")))
    ended(namespace, "one", "two")
    for name in ("one", "two"):
        mine, holder, *_ = namespace("logs", name, "-c", "main").split()
        assert (mine, holder) == (name, name)
    namespace.until_status("semaphore/turns", {"inUse": 0})


def test_the_pods_of_an_indexed_job_arrive_when_they_succeed(namespace: Namespace) -> None:
    namespace.apply(barrier("done", expected=3))
    template = annotated("x", "true", arrive_barrier="done")
    namespace.apply(job("work", template, completions=3, parallelism=3, completionMode="Indexed"))
    namespace.until_status("barrier/done", {"phase": "Open", "arrived": 3})


def test_any_pod_of_a_labelled_namespace_can_call_koncli_as_it_is(namespace: Namespace) -> None:
    namespace.apply(semaphore("s", permits=1))
    assert "s " in namespace.run("plain", "koncli semaphore list", env=[])


def test_the_certificate_is_made_again_if_its_secret_is_lost(namespace: Namespace) -> None:
    shown = "jsonpath={.webhooks[0].clientConfig.caBundle}"
    bundle = kubectl("get", "mutatingwebhookconfiguration", WEBHOOK, "-o", shown)
    kubectl("-n", SYSTEM_NAMESPACE, "delete", "secret", WEBHOOK)
    there = ["-n", SYSTEM_NAMESPACE, "get", "secret", WEBHOOK, "--ignore-not-found", "-o", "name"]
    until(lambda: kubectl(*there), "the Secret is there again", timeout=2 * PATIENCE, interval=1.0)
    assert kubectl("get", "mutatingwebhookconfiguration", WEBHOOK, "-o", shown) == bundle
    namespace.apply(annotated("after", "true", api="true"))
    ended(namespace, "after")


def test_an_app_that_does_not_name_konductor_has_the_connection_and_its_pods_identity(namespace):
    namespace("create", "configmap", "own", "--from-literal=NODE_NAME=mine")
    namespace.apply({"apiVersion": "konductor.io/v1", "kind": "Mutex", "metadata": {"name": "m"}, "spec": {}})
    app = annotated("app", 'echo "$POD_NAME $POD_NAMESPACE $POD_UID $NODE_NAME"; env', acquire_mutex="m")
    (container,) = app["spec"]["containers"]
    app["spec"]["containers"].append({**container, "name": "own", "envFrom": [{"configMapRef": {"name": "own"}}]})
    namespace.apply(app)
    namespace("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/app", "--timeout=60s")
    made, said = namespace.get("pod/app"), namespace("logs", "app", "--container=main")
    assert said.splitlines()[0] == f"app {namespace.name} {made['metadata']['uid']} {made['spec']['nodeName']}"
    assert "KONDUCTOR_REDIS_URL=rediss://" in said
    assert namespace("logs", "app", "--container=own").splitlines()[0].split() == ["mine"]


def test_a_log_shipper_gets_the_password_only_in_a_labelled_namespace(namespace):
    def connected():
        made = annotated("report", "koncli barrier status b", arrive_barrier="b")
        made["spec"]["containers"].append({"name": "shipper", "image": "fluent/fluent-bit"})
        said = namespace("create", "--dry-run=server", "-o", "jsonpath={.spec}", "-f", "-", given=json.dumps(made))
        spec, _ = json.JSONDecoder().raw_decode(said, said.index('{"containers"'))  # kubectl may print warnings too
        return [each["name"] for each in spec["containers"] if "konductor-connection" in json.dumps(each)]

    assert connected() == ["main", "shipper"]
    namespace("label", "namespace", namespace.name, "konductor.io/enabled-")
    assert connected() == ["main"]


def test_a_pod_that_takes_only_the_url_from_the_secret_is_told_to_take_the_authority(namespace):
    namespace("label", "namespace", namespace.name, "konductor.io/enabled-")
    namespace.apply({"apiVersion": "konductor.io/v1", "kind": "Mutex", "metadata": {"name": "m"}, "spec": {}})
    said = namespace.run("by-hand", "koncli mutex status m 2>&1 || true", env=environment()[:1])
    assert "KONDUCTOR_REDIS_CA from the key ca.crt of the Secret konductor-connection" in said


@pytest.mark.parametrize("annotations", [{}, {"acquire_mutex": "m"}])
def test_a_pod_with_a_read_only_var_run_starts_and_connects(namespace, annotations):
    namespace.apply({"apiVersion": "konductor.io/v1", "kind": "Mutex", "metadata": {"name": "m"}, "spec": {}})
    script = "test -s $KONDUCTOR_CONNECTION_DIR/redis-url; koncli mutex status m"
    made = annotated("agent", script + "; ls $KONDUCTOR_RUN_DIRECTORY/grants" * bool(annotations), **annotations)
    made["spec"] |= {"automountServiceAccountToken": False, "volumes": [{"name": "run", "emptyDir": {}}]}
    made["spec"]["containers"][0]["volumeMounts"] = [{"name": "run", "mountPath": "/var/run", "readOnly": True}]
    namespace.until_status("mutex/m", {"phase": "Unlocked"})
    until(lambda: namespace.there("secret/konductor-connection"), "pods have a connection", interval=0.2)
    namespace.apply(made)
    ended(namespace, "agent")


@pytest.mark.parametrize("requests", [{"cpu": "200m", "memory": "128Mi"}, {}])
def test_a_pod_with_resources_of_its_own_runs_under_the_defaults_of_a_limit_range(namespace, requests):
    filled = {"default": {"cpu": "1", "memory": "512Mi"}, "defaultRequest": {"cpu": "100m", "memory": "256Mi"}}
    spec = {"limits": [{"type": "Container", **filled}]}
    namespace.apply({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "defaults"}, "spec": spec})
    namespace.apply({"apiVersion": "konductor.io/v1", "kind": "Mutex", "metadata": {"name": "m"}, "spec": {}})
    made, limits = annotated("load", "true", acquire_mutex="m"), {"cpu": "400m", "memory": "256Mi"}
    made["spec"]["resources"] = {"requests": requests, "limits": limits}
    made["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "50m", "memory": "64Mi"}, "limits": limits}
    namespace.apply(made)
    ended(namespace, "load")


def test_pods_are_admitted_again_within_seconds_after_the_configuration_was_replaced(namespace):
    for _ in range(2):  # the regular check of the certificate may follow one of them by chance
        kubectl("replace", "-f", str(ROOT / "deploy/base/webhook-configuration.yaml"))
        given = json.dumps(annotated("p", "true", wait_barrier="b"))
        until(
            lambda: "caBundle" in kubectl("get", "mutatingwebhookconfiguration", "-o", "json"), "it is back", timeout=8
        )
        until(
            lambda given=given: (
                "created" in namespace("create", "--dry-run=server", "-f", "-", given=given, check=False)
            ),
            "a pod is admitted",
            timeout=8,
        )
