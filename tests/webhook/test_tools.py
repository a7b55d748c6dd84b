"""Pods that Airflow, Dagster and Tekton make."""

import json

import pytest

from koncli.reviews import reviews_of
from konductor_core.check.documents import split_documents
from konductor_core.check.reader import read_pipeline
from konductor_core.rules.schedules import FIRST_CREATED
from konductor_webhook import admit
from konductor_webhook.injection.inject import inject
from konductor_webhook.review import Request, Verdict
from tests.webhook.pods import DEFAULTS, container, named, pod


@pytest.mark.parametrize(
    "value, main, watched, warnings",
    [
        ("main-container", "base", ["base"], 0),
        ("true", "base", ["base", "xcom"], 0),
        ("false", "base", [], 0),
        ("main-container", "base, typo", ["base", "xcom"], 1),
        ("main-container", "", ["base", "xcom"], 1),
    ],
)
def test_early_release_leaves_helpers_out_only_on_request(value, main, watched, warnings):
    annotations = {"acquire-mutex": "m", "early-release": value} | ({"main-container": main} if main else {})
    injection = inject(pod(annotations, containers=[container("base"), container("xcom")]), DEFAULTS)
    args = named(injection.pod, "konductor-keeper")["args"]
    assert [arg.partition("=")[2] for arg in args if arg.startswith("--release-after")] == watched
    assert len(injection.warnings) == warnings


EXECUTOR = {"kubernetes_executor": "True"}
DAGSTER = {"dagster/run-id": "1", "app.kubernetes.io/component": "run_worker"}
TEKTON = {"tekton.dev/taskRun": "build"}
ARRIVES, LOCKS = {"arrive-barrier": "b"}, {"acquire-mutex": "m"}
PREPARED = {"initContainers": [container("prepare"), container("place-scripts")]}


def run_worker(fails_pod):
    args = ["dagster", "api", "execute_run", json.dumps({"set_exit_code_on_failure": fails_pod})]
    return {"containers": [container(args=args)]}


def labelled(labels, annotations, spec):
    sent = pod(annotations, **spec)
    sent["metadata"]["labels"] = labels
    return sent


def job(template, **metadata):
    spec = {"template": {"metadata": template["metadata"], "spec": template["spec"]}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "run", **metadata}, "spec": spec}


@pytest.mark.parametrize(
    "labels, annotations, spec, words",
    [
        (EXECUTOR, ARRIVES, {}, "exits with 0"),
        (EXECUTOR, {"done-waitgroup": "g"}, {}, "exits with 0"),
        (EXECUTOR, ARRIVES | {"arrive-on": "completion", "last-try": "false"}, {}, "exits with 0"),
        (EXECUTOR, ARRIVES | {"arrive-on": "completion"}, {}, ""),
        (EXECUTOR, ARRIVES | {"arrive-on": "start"}, {}, ""),
        (EXECUTOR, ARRIVES | LOCKS, {}, "exits with 0"),
        (EXECUTOR, ARRIVES | {"inject": "false"}, {}, ""),
        (EXECUTOR, LOCKS | {"wait-barrier": "a"}, {}, ""),
        ({"kubernetes_pod_operator": "True"}, ARRIVES, {}, ""),
        (DAGSTER, ARRIVES, run_worker(None), "fail_pod_on_run_failure"),
        (DAGSTER, ARRIVES, run_worker(fails_pod=True), ""),
        (DAGSTER, LOCKS | {"wait-barrier": "a"}, run_worker(None), ""),
    ],
)
def test_a_pod_whose_failure_would_arrive_is_refused(labels, annotations, spec, words):
    template = labelled(labels, annotations, spec)
    for document in (template, job(template)):
        verdict = admit.review(document, DEFAULTS, {})
        assert words in verdict.refusal if words else verdict == Verdict()


@pytest.mark.parametrize(
    "labels, annotations, spec, words",
    [
        (TEKTON, LOCKS, PREPARED, "to 2457 bytes"),
        (TEKTON, LOCKS, {}, ""),
        (TEKTON, ARRIVES, PREPARED, ""),
        ({}, LOCKS, PREPARED, ""),
    ],
)
def test_a_pod_of_tekton_is_warned_of_less_room_for_results(labels, annotations, spec, words):
    warnings = inject(labelled(labels, annotations, spec), DEFAULTS).warnings
    assert len(warnings) == bool(words)
    assert all(words in warning and len(warning) <= 256 for warning in warnings)


def owned_by(kind):
    return {"ownerReferences": [{"kind": kind, "name": "owner", "uid": "1", "controller": True}]}


def decided(document, old=None):
    kind = document["apiVersion"].rpartition("/")[0], document["kind"]
    request = Request("", kind, "UPDATE" if old else "CREATE", "etl", "", "", document, old or {})
    return (admit.mutate if document["kind"] == "Pod" else admit.validate)(request, DEFAULTS)


@pytest.mark.parametrize("kind, is_refused", [("Job", False), ("ReplicaSet", False), ("Pod", True), ("Airflow", True)])
def test_only_a_workload_whose_template_was_admitted_keeps_getting_such_pods(kind, is_refused):
    sent = labelled(EXECUTOR, ARRIVES, {})
    sent["metadata"] |= owned_by(kind)
    verdict = decided(sent)
    [text] = [verdict.refusal] if is_refused else verdict.warnings
    assert "exits with 0" in text
    assert len(text) <= 256
    assert bool(verdict.patch) != is_refused


def test_only_the_change_that_adds_the_arrival_to_a_workload_is_refused():
    faulty = labelled(DAGSTER, ARRIVES, run_worker(None))
    sound = labelled(DAGSTER, LOCKS, run_worker(None))
    assert "fail_pod_on_run_failure" in decided(job(faulty), old=job(sound)).refusal
    assert "fail_pod_on_run_failure" in decided(job(faulty, **owned_by("Pod"))).refusal
    assert decided(job(faulty, **owned_by("CronJob"))) == Verdict()

    suspended = job(faulty)
    suspended["spec"]["suspend"] = True
    rerun = job(faulty, annotations={FIRST_CREATED: "2026-12-01T00:00:00Z"})
    for verdict in (decided(suspended, old=job(faulty)), decided(rerun)):
        assert verdict.refusal is None
        assert ["fail_pod_on_run_failure" in warning for warning in verdict.warnings] == [True]


def test_koncli_check_reports_the_refusal():
    documents = split_documents(json.dumps(job(labelled(DAGSTER, ARRIVES, run_worker(None)))), "run.yaml")
    [refusal] = reviews_of(documents, read_pipeline(documents, "etl")).refusals
    assert "a cluster refuses job/run: spec.template: a pod of Dagster's run launcher" in str(refusal)
