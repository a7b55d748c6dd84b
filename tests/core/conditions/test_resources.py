"""Conditions on StatefulSets, DaemonSets, Services and further kinds: their spellings, their rules, and the check."""

from typing import Any

import pytest

from koncli.commands.check import examine
from konductor_core.check.documents import Document
from konductor_core.conditions.evaluate import judge, reference_of
from konductor_core.conditions.observed_states import NO_ENDPOINTS, STATE_FROM_BODY, resource_state, service_state
from konductor_core.conditions.services import EndpointSlice, with_endpoints
from konductor_core.errors import InvalidInput
from konductor_core.models import Condition, GateSpec

Json = dict[str, Any]
CERTIFICATE = {"apiVersion": "cert-manager.io/v1", "kind": "Certificate"}


@pytest.mark.parametrize(
    "words, manifest",
    [
        ("sts/x:2", {"type": "StatefulSet", "value": 2}),
        ("statefulset.apps/x", {"apiVersion": "apps/v1", "kind": "StatefulSet"}),
        ("job/x=Complete", {"apiVersion": "batch/v1", "kind": "Job", "condition": "complete"}),
        ("gate/x", {"apiVersion": "konductor.io/v1", "kind": "Gate"}),
        ("svc/x", {"apiVersion": "v1", "kind": "Service"}),
        ("Service.v1.serving.knative.dev/x", {"apiVersion": "serving.knative.dev/v1", "kind": "Service"}),
        ("b/Certificate.v1.cert-manager.io/x=a.io/Up", CERTIFICATE | {"namespace": "b", "condition": "a.io/Up"}),
        ("certificates.cert-manager.io/x", {"kind": "certificates.cert-manager.io"}),
        ("PersistentVolumeClaim.v1/x", {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}),
    ],
)
def test_koncli_and_manifests_name_the_same_condition(words: str, manifest: Json) -> None:
    condition = Condition.parse(words)
    assert condition == Condition.from_dict(manifest | {"name": "x"}) == Condition.from_dict(condition.to_dict())


@pytest.mark.parametrize(
    "manifest, text",
    [
        ({"type": "Certificate"}, "write its apiVersion and kind"),
        ({"kind": "Certificate"}, "apiVersion is missing"),
        ({"kind": 3}, "is not text"),
        ({"apiVersion": "v1", "kind": "Secret"}, "gates never read"),
        (CERTIFICATE | {"type": "Job"}, "mixes two forms"),
        (CERTIFICATE | {"apiVersion": "cert-manager.io"}, "like cert-manager.io/v1"),
        (CERTIFICATE | {"condition": "Ready=False"}, "must be true"),
        (CERTIFICATE | {"value": 2}, "is counted"),
        (CERTIFICATE | {"key": "a"}, "has a key"),
    ],
)
def test_a_condition_without_meaning_is_refused(manifest: Json, text: str) -> None:
    with pytest.raises(InvalidInput, match=text):
        Condition.from_dict(manifest | {"name": "x"})


def phase(words: str, status: Any, spec: Any = None, **metadata: Any) -> str:
    condition = Condition.parse(words)
    body = {"metadata": {"generation": 2, **metadata}, "spec": spec, "status": status}
    observed_state = STATE_FROM_BODY.get(condition.type, resource_state)(body)
    return judge(GateSpec((condition,)), "etl", {reference_of(condition, "etl"): observed_state}).phase


COUNTS = ("readyReplicas", "updatedReplicas", "availableReplicas")
DAEMON_COUNTS = ("desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable")
ROLLED_OUT = dict.fromkeys((*COUNTS, *DAEMON_COUNTS), 3) | {"observedGeneration": 2}


@pytest.mark.parametrize(
    "words, status, strategy, expected",
    [
        ("sts/x", {}, {}, "Open"),
        ("sts/x", {"observedGeneration": 1}, {}, "Waiting"),
        ("sts/x:1", {"observedGeneration": 1}, {}, "Waiting"),
        ("deploy/x:1", {"observedGeneration": 1}, {}, "Waiting"),
        ("sts/x", {"readyReplicas": 2}, {}, "Waiting"),
        ("sts/x:2", {"readyReplicas": 2}, {}, "Open"),
        ("sts/x", {"updateRevision": "new"}, {}, "Waiting"),
        ("sts/x", {"updateRevision": "new"}, {"type": "OnDelete"}, "Open"),
        ("sts/x", {"updatedReplicas": 2}, {"rollingUpdate": {"partition": 0}}, "Waiting"),
        ("sts/x", {"updatedReplicas": 2}, {"rollingUpdate": {"partition": 1}}, "Open"),
        ("ds/x", {}, {}, "Open"),
        ("ds/x", dict.fromkeys(ROLLED_OUT), {}, "Waiting"),
        ("ds/x", {"updatedNumberScheduled": 2}, {}, "Waiting"),
        ("ds/x", {"numberAvailable": 2}, {}, "Waiting"),
    ],
)
def test_a_workload_must_be_rolled_out(words: str, status: Json, strategy: Json, expected: str) -> None:
    assert phase(words, ROLLED_OUT | status, {"replicas": 3, "updateStrategy": strategy}) == expected


@pytest.mark.parametrize(
    "condition, status, expected",
    [
        ({}, {}, "Open"),
        ({"type": "ready", "status": True}, {}, "Open"),
        ({"status": "False"}, {}, "Waiting"),
        ({"type": "Synced"}, {}, "Waiting"),
        ({"observedGeneration": 1}, {"observedGeneration": 2}, "Waiting"),
        ({"observedGeneration": 2}, {"observedGeneration": 1}, "Open"),
        ({}, {"observedGeneration": -1}, "Waiting"),
        ({}, {"observedGeneration": "1"}, "Waiting"),
        ({}, {"conditions": {"Ready": "True"}}, "Waiting"),
    ],
)
def test_a_status_condition_must_be_true_and_current(condition: Json, status: Json, expected: str) -> None:
    status = {"conditions": [{"type": "Ready", "status": "True"} | condition]} | status
    assert phase("db.example.org/x", status, ["any spec"]) == expected
    assert phase("db.example.org/x", status, deletionTimestamp="2026-01-01T00:00:00Z") == "Waiting"


def endpoint(address: str, owner: str = "uid", **conditions: bool) -> Json:
    owners = [{"kind": "Service", "uid": owner, "controller": True}] if owner else []
    metadata = {"name": "x", "namespace": "etl", "ownerReferences": owners}
    endpoints = [{"addresses": [address], "conditions": conditions}]
    return {"metadata": metadata, "addressType": "IPv6" if ":" in address else "IPv4", "endpoints": endpoints}


@pytest.mark.parametrize(
    "slices, ready",
    [
        ([endpoint("192.0.2.1"), endpoint("192.0.2.2", ready=True)], 2),
        ([endpoint("192.0.2.1"), endpoint("192.0.2.1"), endpoint("2001:db8::1")], 1),
        ([endpoint("192.0.2.1", ready=False)], 0),
        ([endpoint("192.0.2.1", ready=True, serving=False)], 0),
        ([endpoint("192.0.2.1", ready=True, terminating=True)], 0),
        ([endpoint("192.0.2.1", "of-a-deleted-service")], 0),
        ([endpoint("192.0.2.1", owner="")], 1),
    ],
)
def test_each_ready_endpoint_of_the_service_counts_once(slices: list[Json], ready: int) -> None:
    assert with_endpoints(NO_ENDPOINTS, "uid", map(EndpointSlice.of, slices)).amount == ready


@pytest.mark.parametrize(
    "service, endpoints, word, detail",
    [
        ({}, 0, NO_ENDPOINTS.summary, NO_ENDPOINTS.detail),
        ({}, 1, "Ready", "1 ready endpoint"),
        ({"spec": {"type": "ClusterIP"}}, 2, "Ready", "2 ready endpoints"),
        ({"spec": {"type": "ExternalName"}}, 1, "NotReady", "an ExternalName never has endpoints"),
        ({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}, 1, "Terminating", ""),
    ],
)
def test_endpoints_make_a_service_ready_unless_it_is_external_or_deleted(
    service: Json, endpoints: int, word: str, detail: str
) -> None:
    slices = [EndpointSlice.of(endpoint(f"192.0.2.{number}")) for number in range(endpoints)]
    observed_state = with_endpoints(service_state(service), "uid", slices)
    assert (observed_state.summary, observed_state.detail, "Ready" in observed_state.states) == (
        word,
        detail,
        word == "Ready",
    )


def document(api_version: str, kind: str, **spec: Any) -> Json:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": "db"}, "spec": spec}


def template(policy: str, **metadata: Any) -> Json:
    containers = [{"name": "c", "image": "i", "command": ["true"]}]
    return {"metadata": metadata, "spec": {"restartPolicy": policy, "containers": containers}}


WAITS, LABELS = {"konductor.io/wait-gate": "db"}, {"app": "db"}
SERVICE = document("v1", "Service", selector=LABELS)
SERVER = document("apps/v1", "StatefulSet", template=template("Always", labels=LABELS))
WAITING_SERVER = document("apps/v1", "StatefulSet", template=template("Always", labels=LABELS, annotations=WAITS))


@pytest.mark.parametrize(
    "words, others, answer, text",
    [
        ("sts/db", [SERVER], "fine", ""),
        ("ds/db", [SERVER | {"kind": "DaemonSet"}], "fine", ""),
        ("svc/db", [SERVER, SERVICE], "fine", ""),
        ("svc/db:2", [SERVER, SERVICE], "unknown", "do not give it 2 pods"),
        ("sts/db:2", [SERVER], "unknown", "do not give it 2 pods"),
        ("svc/dbb", [SERVER, SERVICE], "never", "did you mean service/db?"),
        ("svc/db", [WAITING_SERVER, SERVICE], "never", "service/db, which waits for statefulset/db"),
        ("svc/db", [SERVICE], "unknown", "selects no pod template"),
        ("svc/db-rw", [document("example.org/v1", "Database")], "unknown", "an operator may"),
        ("other/svc/db", [], "unknown", "nothing of its namespace"),
        ("database.example.org/db", [], "unknown", "cannot judge database.example.org/db"),
    ],
)
def test_the_check_judges_a_condition_or_says_that_it_cannot(
    words: str, others: list[Json], answer: str, text: str
) -> None:
    gate = document("konductor.io/v1", "Gate", conditions=[Condition.parse(words).to_dict()])
    job = document("batch/v1", "Job", template=template("Never", annotations=WAITS))
    report = examine([Document(body, "all.yaml", 1) for body in (gate, job, *others)])
    assert (report.answer, bool(report.findings)) == (answer, answer == "never")
    assert text in " ".join(map(str, report.findings or report.warnings))
