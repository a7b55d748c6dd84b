"""In the namespaces for which the webhook is not called, an admission policy refuses Konductor's annotations."""

import json
from typing import TYPE_CHECKING

import pytest

from konductor_core.rules.schedules import FIRST_CREATED
from tests.e2e.cluster import PATIENCE, SYSTEM, Namespace, kubectl, new_namespace, pod
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.e2e.cluster import Document

LOCK = {"konductor.io/acquire-mutex": "m"}
WAIT = {"konductor.io/wait-for": "job/migrate"}
OPT_OUT = {"konductor.io/inject": " False "}
REFUSAL = "would do nothing, because Konductor ignores the namespace"
CHANGEABLE = ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController", "CronJob", "Job")
KINDS = (*CHANGEABLE, "Pod")
AKS = "kubernetes.azure.com/managedby"


def workload(kind: str, annotations: dict[str, str], **metadata: object) -> Document:
    """Return a workload whose pods have these annotations, and stay unscheduled."""
    name = kind.lower()
    labels = {"test": name}
    pod_spec = {**pod(name, "true", env=[])["spec"], "schedulingGates": [{"name": "example.org/test"}]}
    if kind not in {"Pod", "Job", "CronJob"}:
        pod_spec["restartPolicy"] = "Always"
    template = {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod_spec}
    version, spec = {
        "Pod": ("v1", pod_spec),
        "ReplicationController": ("v1", {"template": template}),
        "Job": ("batch/v1", {"suspend": True, "template": template}),
        "CronJob": ("batch/v1", {"schedule": "@yearly", "jobTemplate": {"spec": {"template": template}}}),
    }.get(kind, ("apps/v1", {"selector": {"matchLabels": labels}, "template": template}))
    if kind == "Pod":
        metadata = {"annotations": annotations, **metadata}
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec}


PROBE = workload("Job", LOCK, name="probe")


def is_refused(namespace: Namespace, document: Document) -> bool:
    """Return whether the policy refuses to apply a manifest; fail if anything else refuses it."""
    answer = namespace("apply", "--dry-run=server", "-f", "-", given=json.dumps(document), check=False)
    assert REFUSAL in answer or "(server dry run)" in answer, answer
    return REFUSAL in answer


def bypass(namespace: Namespace, *, is_on: bool) -> None:
    """Set or remove the label `enabled=false`, and wait until admission has seen that."""
    kubectl("label", "namespace", namespace.name, "konductor.io/enabled=false" if is_on else "konductor.io/enabled-")
    until(lambda: is_refused(namespace, PROBE) != is_on, "the label counts", interval=0.2)


@pytest.fixture
def ignored() -> Iterator[Namespace]:
    """A namespace like those of AKS, which a test may fill and label."""
    with new_namespace(is_labelled=False) as namespace:
        kubectl("label", "namespace", namespace.name, f"{AKS}=aks")
        until(lambda: is_refused(namespace, PROBE), "the label counts", interval=0.2)
        until(lambda: namespace.there("serviceaccount/default"), "pods can be created", interval=0.2)
        yield namespace


@pytest.mark.parametrize("name", ["kube-system", SYSTEM])
def test_new_workloads_are_refused_unless_they_opt_out(name):
    namespace = Namespace(name)
    assert [kind for kind in KINDS if not is_refused(namespace, workload(kind, LOCK))] == []
    for allowed in ({}, {"example.org/konductor.io": "x"}, LOCK | OPT_OUT):
        assert [kind for kind in KINDS if is_refused(namespace, workload(kind, allowed))] == []
    assert f"annotation konductor.io/wait-for {REFUSAL} {name}: use another" in namespace.refused(workload("Job", WAIT))


def test_other_namespaces_are_left_to_the_webhook(namespace):
    assert not is_refused(namespace, workload("Job", LOCK))


def test_any_annotation_is_refused_also_above_the_pod_template(ignored):
    for name in ("api", "connect", "arrive-barrier", "aquire-mutex"):
        assert is_refused(ignored, workload("Pod", {f"konductor.io/{name}": "true"}))
    misplaced = workload("Deployment", {})
    misplaced["metadata"]["annotations"] = LOCK
    assert is_refused(ignored, misplaced)
    misplaced = workload("CronJob", {})
    misplaced["spec"]["jobTemplate"]["metadata"] = {"annotations": LOCK}
    assert is_refused(ignored, misplaced)


def test_owned_pods_and_jobs_mirror_pods_and_reruns_pass(ignored):
    owners = [{"apiVersion": "example.org/v1", "kind": "Operator", "name": "o", "uid": "o"}]
    for kind in ("Pod", "Job", "ReplicaSet"):
        assert not is_refused(ignored, workload(kind, LOCK, ownerReferences=owners))
    assert is_refused(ignored, workload("Deployment", LOCK, ownerReferences=owners))

    mirror = workload("Pod", {**LOCK, "kubernetes.io/config.mirror": "hash"})
    mirror["spec"] |= {"nodeName": "any", "schedulingGates": []}
    assert not is_refused(ignored, mirror)

    rerun = workload("Job", LOCK)
    rerun["metadata"]["annotations"] = {FIRST_CREATED: "2026-01-01T00:00:00Z"}
    assert not is_refused(ignored, rerun)


@pytest.mark.parametrize(
    "before, after, refused",
    [
        ({}, LOCK, True),
        (LOCK, LOCK | WAIT, True),
        (LOCK | OPT_OUT, LOCK, True),
        (LOCK, {"konductor.io/acquire-mutex": "other", "example.org/restarted": "now"}, False),
        (LOCK | WAIT, LOCK, False),
        (LOCK, LOCK | WAIT | OPT_OUT, False),
    ],
)
def test_only_an_update_that_adds_an_annotation_is_refused(ignored, before, after, refused):
    bypass(ignored, is_on=True)
    ignored.apply(*(workload(kind, before) for kind in CHANGEABLE))
    bypass(ignored, is_on=False)
    assert {kind: is_refused(ignored, workload(kind, after)) for kind in CHANGEABLE} == dict.fromkeys(
        CHANGEABLE, refused
    )


def test_existing_workloads_still_roll_out_scale_and_start_jobs(ignored):
    bypass(ignored, is_on=True)
    ignored.apply(workload("Deployment", LOCK), workload("CronJob", LOCK), workload("Pod", LOCK))
    bypass(ignored, is_on=False)

    ignored("label", "pod/pod", "changed=yes")
    ignored("scale", "deployment/deployment", "--replicas=2")
    ignored("set", "env", "deployment/deployment", "REVISION=second")
    ignored("create", "job", "tonight", "--from=cronjob/cronjob")
    until(lambda: "second" in ignored("get", "pods", "-o", "json"), "the rollout has a pod", timeout=PATIENCE)
    until(lambda: "tonight" in ignored("get", "pods", "-o", "name"), "the Job has a pod", timeout=PATIENCE)
