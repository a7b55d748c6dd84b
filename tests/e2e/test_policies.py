"""Admission policies limit the accounts of the controller and the webhook to what their code does."""

import json
from typing import TYPE_CHECKING, Any

import pytest

from tests.e2e.cluster import SYSTEM, kubectl, pod
from tests.e2e.installation import CONTROLLER
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.e2e.cluster import Document, Namespace

WEBHOOK = f"--as=system:serviceaccount:{SYSTEM}:konductor-webhook"


def _secret(name: str, **more: Any) -> str:
    return json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, **more})


def _gated(name: str, *gates: str, **annotations: str) -> Document:
    found = pod(name, "true", env=[])
    found["metadata"]["annotations"] = annotations
    found["spec"]["schedulingGates"] = [{"name": gate} for gate in gates]
    return found


def test_the_controller_writes_only_opaque_secrets_of_its_own_names(namespace: Namespace) -> None:
    token = {"type": "kubernetes.io/service-account-token"}
    account = {
        "metadata": {"name": "konductor-connection", "annotations": {"kubernetes.io/service-account.name": "default"}}
    }
    for given in (
        _secret("other"),
        _secret("konductor-redis"),
        _secret("konductor-redis-tls"),
        _secret("", **token, **account),
    ):
        assert "denied request" in namespace(CONTROLLER, "create", "-f", "-", given=given, check=False)
    # The controller itself may have been faster.
    said = namespace(CONTROLLER, "create", "-f", "-", given=_secret("konductor-connection"), check=False)
    assert "created" in said or "already exists" in said


def test_the_controller_removes_its_scheduling_gate_and_changes_nothing_else(namespace: Namespace) -> None:
    namespace.apply(_gated("p", "konductor.io/test", "example.org/other"))
    for patch in (
        {"spec": {"containers": [{"name": "main", "image": "evil"}]}},
        {"spec": {"schedulingGates": [{"$patch": "delete", "name": "example.org/other"}]}},
        {"spec": {"activeDeadlineSeconds": 1}},
        {"metadata": {"labels": {"app": "evil"}}},
        {"metadata": {"annotations": {"konductor.io/on-lost": "delete-pod"}}},
    ):
        said = namespace(CONTROLLER, "patch", "pod/p", "-p", json.dumps(patch), check=False)
        assert "denied request: The controller may" in said, said
    own = {"spec": {"schedulingGates": [{"$patch": "delete", "name": "konductor.io/test"}]}}
    namespace(CONTROLLER, "patch", "pod/p", "-p", json.dumps(own))
    assert namespace.get("pod/p")["spec"]["schedulingGates"] == [{"name": "example.org/other"}]


def test_the_controller_deletes_only_pods_that_ask_for_it(namespace: Namespace) -> None:
    kinds = ("semaphore", "mutex", "rwmutex", "lease")
    namespace.apply(
        _gated("kept", "example.org/x", **{"konductor.io/wait-barrier": "b"}),
        *(_gated(kind, "example.org/x", **{f"konductor.io/acquire-{kind}": "m"}) for kind in kinds),
    )
    assert "denied request" in namespace(CONTROLLER, "delete", "pod/kept", check=False)
    namespace(CONTROLLER, "patch", "pod", *kinds, "-p", '{"spec": {"activeDeadlineSeconds": 1}}')
    namespace(CONTROLLER, "delete", "pod", *kinds)
    assert [name for name in ("kept", *kinds) if namespace.there(f"pod/{name}")] == ["kept"]


def test_the_controller_deletes_the_pod_of_a_stateful_set_only_behind_its_gate(namespace: Namespace) -> None:
    cases = {
        "gated": ("StatefulSet", "konductor.io/wait"),
        "passed": ("StatefulSet", "example.org/x"),
        "replica": ("ReplicaSet", "konductor.io/wait"),
    }
    for name, (kind, gate) in cases.items():
        made = _gated(name, gate, **{"konductor.io/wait-for": "job/missing"} if "konductor" in gate else {})
        owner = {"apiVersion": "apps/v1", "kind": kind, "name": "missing", "uid": "missing", "controller": True}
        # The garbage collector deletes a pod whose owner is missing. The finalizer keeps it for the request.
        made["metadata"] |= {"ownerReferences": [owner], "finalizers": ["example.org/test"]}
        namespace.apply(made)
        said = namespace(CONTROLLER, "delete", f"pod/{name}", "--dry-run=server", "--wait=false", check=False)
        namespace("patch", f"pod/{name}", "--type=merge", "-p", '{"metadata": {"finalizers": null}}')
        assert ("denied request" in said) == (name != "gated"), said


@pytest.mark.parametrize("kind", ["mutatingwebhookconfiguration", "validatingwebhookconfiguration"])
def test_the_webhook_changes_only_the_ca_bundles_of_its_configurations(kind: str) -> None:
    found = json.loads(kubectl("get", kind, "konductor-webhook", "-o", "json"))
    first = found["webhooks"][0]
    hook = {**first, "name": "evil.konductor.io"}
    for change in (
        {"op": "add", "path": "/webhooks/-", "value": hook},
        {"op": "replace", "path": "/webhooks/0/clientConfig/service/name", "value": "evil"},
        {"op": "replace", "path": "/webhooks/0/rules/0/resources", "value": ["*"]},
        {"op": "replace", "path": "/webhooks/0/namespaceSelector", "value": {}},
        {"op": "remove", "path": "/webhooks/0"},
    ):
        said = kubectl(
            WEBHOOK, "patch", kind, "konductor-webhook", "--type=json", "-p", json.dumps([change]), check=False
        )
        assert "denied request: The webhook may" in said, said
    bundle = first["clientConfig"].get("caBundle", "")
    same = [{"op": "add", "path": "/webhooks/0/clientConfig/caBundle", "value": bundle}]
    kubectl(WEBHOOK, "patch", kind, "konductor-webhook", "--type=json", "-p", json.dumps(same))


def test_annotated_pods_are_refused_while_the_webhook_is_not_installed(namespace: Namespace) -> None:
    configuration = json.loads(kubectl("get", "mutatingwebhookconfiguration/konductor-webhook", "-o", "json"))
    asking, plain = pod("asking", "true", env=[]), pod("plain", "true", env=[])
    asking["metadata"]["annotations"] = {"konductor.io/wait-barrier": "b"}
    try:
        kubectl("delete", "mutatingwebhookconfiguration/konductor-webhook")
        until(
            lambda: "webhook is not installed" in namespace("create", "-f", "-", given=json.dumps(asking), check=False),
            "the pod is refused",
            interval=0.2,
        )
        assert "created" in namespace.apply(plain)
    finally:
        del configuration["metadata"]["resourceVersion"], configuration["metadata"]["uid"]
        kubectl("create", "-f", "-", given=json.dumps(configuration))


def test_the_api_server_finds_no_mistake_in_the_types_of_a_policy():
    def statuses():
        found = json.loads(kubectl("get", "validatingadmissionpolicies", "-o", "json"))["items"]
        return {
            each["metadata"]["name"]: each.get("status", {})
            for each in found
            if "konductor" in each["metadata"]["name"]
        }

    until(lambda: all(each.get("observedGeneration") for each in statuses().values()), "all are checked", interval=0.5)
    assert len(statuses()) >= 4
    assert {name: each["typeChecking"] for name, each in statuses().items() if each.get("typeChecking")} == {}


def _policy(name, **spec):
    return json.dumps(
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name}, "spec": spec}
    )


REDIS_PODS = {"matchLabels": {"app.kubernetes.io/component": "redis"}}
TOKEN = {
    "type": "kubernetes.io/service-account-token",
    "metadata": {
        "name": "konductor-webhook",
        "annotations": {"kubernetes.io/service-account.name": "konductor-controller"},
    },
}


@pytest.mark.parametrize(
    "account, place, given",
    [
        (WEBHOOK, SYSTEM, _secret("other")),
        (WEBHOOK, SYSTEM, _secret("", **TOKEN)),
        (CONTROLLER, "kube-system", _secret("konductor-connection")),
        (CONTROLLER, SYSTEM, _policy("any", podSelector={}, ingress=[{}])),
        (CONTROLLER, SYSTEM, _policy("konductor-redis-clients", podSelector={})),
        (CONTROLLER, SYSTEM, _policy("konductor-redis-clients", podSelector=REDIS_PODS, ingress=[{}])),
        (CONTROLLER, SYSTEM, _policy("konductor-redis-clients", podSelector=REDIS_PODS, egress=[{}])),
    ],
)
def test_the_accounts_create_nothing_but_their_own_objects(account, place, given):
    assert "denied request" in kubectl(
        account, "-n", place, "create", "--dry-run=server", "-f", "-", given=given, check=False
    )


def test_the_controller_lists_a_namespace_in_its_network_policy_and_has_a_redis_user_of_its_own(namespace):
    policy = ("-n", SYSTEM, "get", "networkpolicy/konductor-redis-clients", "-o", "json")
    until(lambda: namespace.name in kubectl(*policy, check=False), "the namespace may connect", interval=0.5)
    script = ". /etc/redis/settings.sh; cli CLIENT LIST"
    printed = kubectl("-n", SYSTEM, "exec", "konductor-redis-0", "-c", "redis", "--", "sh", "-c", script)
    assert all(" user=controller " in line for line in printed.splitlines() if " name=konductor-controller " in line)
    assert " name=konductor-controller " in printed
