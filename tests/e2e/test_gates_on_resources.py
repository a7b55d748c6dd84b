"""A migration waits for its database on a real cluster: a StatefulSet, its Service, and a custom resource."""

import json
from typing import TYPE_CHECKING

import pytest

from tests.e2e.cluster import SYSTEM, Document, kubectl
from tests.e2e.gates import deployment, gate, job

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.e2e.cluster import Namespace

GROUP = "e2e.example.org"
RESOURCE = f"databases.{GROUP}"
DATABASE = {"apiVersion": f"{GROUP}/v1beta1", "kind": "Database"}
READY_FILE = "/dev/shm/ready"
CRD = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": RESOURCE},
    "spec": {
        "group": GROUP,
        "scope": "Namespaced",
        "names": {"kind": "Database", "plural": "databases"},
        "versions": [
            {
                "name": "v1beta1",
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}


def set_variable(setting: str) -> None:
    kubectl("-n", SYSTEM, "set", "env", "deployment/konductor-controller", "-c", "controller", setting)
    kubectl("-n", SYSTEM, "rollout", "status", "deployment/konductor-controller", "--timeout=180s")


@pytest.fixture
def _listed() -> Iterator[None]:
    """Do what the chart value controller.gateKinds does."""
    rule = {"apiGroups": [GROUP], "resources": ["databases"], "verbs": ["get", "list", "watch"]}
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": RESOURCE}}
    account = f"--serviceaccount={SYSTEM}:konductor-controller"
    try:
        kubectl("apply", "-f", "-", given=json.dumps({**role, "rules": [rule]}))
        kubectl("create", "clusterrolebinding", RESOURCE, f"--clusterrole={RESOURCE}", account)
        set_variable(f"KONDUCTOR_GATE_KINDS={RESOURCE}")
        yield
    finally:
        kubectl("delete", "crd,clusterrole,clusterrolebinding", RESOURCE, "--ignore-not-found")
        set_variable("KONDUCTOR_GATE_KINDS-")


def server(kind: str, probe: str) -> Document:
    """Return a workload `db` whose pods are ready when a shell command succeeds."""
    workload = {**deployment("db", 1), "kind": kind}
    del workload["spec"]["replicas"]
    spec = workload["spec"]["template"]["spec"]
    spec["terminationGracePeriodSeconds"] = 1
    spec["containers"][0]["readinessProbe"] = {"exec": {"command": ["sh", "-c", probe]}, "periodSeconds": 1}
    return workload


def report_ready(namespace: Namespace, generation: int) -> None:
    status = {"conditions": [{"type": "Ready", "status": "True", "observedGeneration": generation}]}
    namespace("patch", f"{RESOURCE}/db", "--subresource=status", "--type=merge", "-p", json.dumps({"status": status}))


def until_it_says(namespace: Namespace, index: int, message: str) -> None:
    namespace("wait", f"--for=jsonpath={{.status.checks[{index}].message}}={message}", "gate/db", "--timeout=90s")


@pytest.mark.usefixtures("_listed")
def test_a_migration_waits_for_a_statefulset_its_service_and_a_resource_of_a_later_crd(namespace: Namespace) -> None:
    waiting, migration = gate("db", "StatefulSet/db", "Service/db"), job("migrate", "true")
    waiting["spec"]["conditions"].append({**DATABASE, "name": "db"})
    migration["spec"]["template"]["metadata"] = {"annotations": {"konductor.io/wait-gate": "db"}}
    namespace.apply(waiting, migration)
    namespace.until_status("gate/db", {"progress": "0/3", "waiting": 1})
    remedy = f"install the CRD of Database.v1beta1.{GROUP}, and list it in the chart value controller.gateKinds"
    until_it_says(namespace, 2, f"its kind is not installed: {remedy} as PLURAL.GROUP")
    assert remedy in namespace("get", "events", "--field-selector=reason=UnreadableKind")
    assert remedy in namespace.run("explain", f"koncli gate create own --condition {RESOURCE}/db; koncli explain")

    spec = {"selector": {"app": "db"}, "clusterIP": "None", "publishNotReadyAddresses": True}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": spec}
    namespace.apply(service, server("StatefulSet", f"test -e {READY_FILE}"))
    namespace.until_status("statefulset/db", {"replicas": 1})
    namespace.until_status("pod/db-0", {"phase": "Running"})
    namespace.apply(CRD)
    until_it_says(namespace, 2, "does not exist")
    for size in (1, 2):
        namespace.apply({**DATABASE, "metadata": {"name": "db"}, "spec": {"size": size}})
    report_ready(namespace, generation=1)
    until_it_says(namespace, 2, "Ready is of an older generation")
    assert namespace.get("gate/db")["status"]["progress"] == "0/3"

    namespace("exec", "db-0", "--", "touch", READY_FILE)
    namespace.until_status("gate/db", {"progress": "2/3", "phase": "Waiting", "waiting": 1})
    report_ready(namespace, generation=2)
    namespace("wait", "--for=condition=Complete", "job/migrate", "--timeout=90s")
    namespace.until_status("gate/own", {"phase": "Open"})


@pytest.mark.parametrize("kind", ["StatefulSet", "DaemonSet"])
def test_a_gate_that_is_applied_with_a_rolling_update_waits_for_the_new_pods(namespace: Namespace, kind: str) -> None:
    namespace.apply(server(kind, "true"), gate("first", f"{kind}/db"))
    namespace.apply(gate("keeps-the-watch", f"{kind}/absent"))
    namespace.until_status("gate/first", {"phase": "Open"})
    namespace.apply(server(kind, "false"), gate("db", f"{kind}/db"))
    updated = "updatedReplicas" if kind == "StatefulSet" else "updatedNumberScheduled"
    namespace.until_status(f"{kind}/db", {"observedGeneration": 2, updated: 1})
    namespace.until_status("gate/db", {"phase": "Waiting", "progress": "0/1"})
    namespace.apply(server(kind, "true"))
    namespace.until_status(f"{kind}/db", {"observedGeneration": 3})
    namespace("delete", "pod", "-l", "app=db", "--wait=false")  # a StatefulSet does not replace a pod that is not ready
    namespace.until_status("gate/db", {"phase": "Open"})
