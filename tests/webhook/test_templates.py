"""Pod templates: errors are refused when a workload is applied, before its pods are created."""

from typing import Any

import pytest

from konductor_core.pods.annotations import PREFIX
from konductor_webhook.admit import mutate, validate
from konductor_webhook.review import Request, Verdict
from tests.webhook.pods import DEFAULTS, container, pod

KINDS = {
    **dict.fromkeys(("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"), ("apps", "Always")),
    "Job": ("batch", "Never"),
}


def template(annotations: dict[str, str], restart_policy: str = "Never", **spec: Any) -> dict[str, Any]:
    metadata = {"annotations": {PREFIX + name: value for name, value in annotations.items()}}
    return {"metadata": metadata, "spec": {"restartPolicy": restart_policy, "containers": [container()], **spec}}


def maker(kind: str, annotations: dict[str, str], **spec: Any) -> dict[str, Any]:
    """Return a document of a kind; a CronJob has the Job's spec in it."""
    found = {"template": template(annotations, KINDS[kind][1] if kind in KINDS else "Never"), **spec}
    return {"metadata": {"name": "load"}, "spec": {"jobTemplate": {"spec": found}} if kind == "CronJob" else found}


def verdict(
    kind: str, document: dict[str, Any], old: dict[str, Any] | None = None, operation: str = "CREATE"
) -> Verdict:
    group = KINDS[kind][0] if kind in KINDS else "batch"
    return validate(Request("uid", (group, kind), operation, "etl", "x", "", document, old or {}), DEFAULTS)


def said(found: Verdict) -> list[str]:
    assert found.refusal is None
    return [warning.removeprefix("konductor: ") for warning in found.warnings]


@pytest.mark.parametrize("kind", [*KINDS, "CronJob"])
def test_a_bad_template_is_refused_with_its_place_and_a_good_one_passes_without_a_word(kind: str) -> None:
    place = "spec.jobTemplate.spec.template" if kind == "CronJob" else "spec.template"
    refusal = verdict(kind, maker(kind, {"wait-barier": "a"})).refusal
    assert refusal == (
        f"{place}: annotation 'konductor.io/wait-barier' is unknown: did you mean konductor.io/wait-barrier?"
    )
    assert said(verdict(kind, maker(kind, {"wait-barrier": "a"}))) == []


@pytest.mark.parametrize("kind", [*KINDS, "CronJob"])
def test_a_document_without_annotations_passes_without_a_word(kind: str) -> None:
    assert verdict(kind, maker(kind, {})) == Verdict()


def test_the_variables_of_a_template_are_shown_as_they_are_and_checked_like_those_of_pods() -> None:
    keyed = {"acquire-mutex": "table/$(label:batch.kubernetes.io/job-name)", "run": "$(scheduled:%Y-%m-%d)"}
    for kind in ("Job", "CronJob"):
        assert said(verdict(kind, maker(kind, keyed))) == []
    refusal = verdict("Job", maker("Job", {"run": "$(scheduled:%A)"})).refusal
    assert refusal is not None
    assert refusal.startswith("spec.template: annotation konductor.io/run: '$(scheduled:%A)' has no valid time format")


def test_the_pods_of_a_deployment_have_no_scheduled_time() -> None:
    refusal = verdict("Deployment", maker("Deployment", {"run": "$(scheduled:%Y)"})).refusal
    assert refusal is not None
    assert refusal.endswith("'$(scheduled:%Y)' has no value: only pods of Jobs have a scheduled time")


def test_a_template_without_the_label_of_a_variable_gets_a_warning() -> None:
    assert said(verdict("Job", maker("Job", {"run": "$(label:region)"}))) == [
        (
            "its pods are refused unless something gives them the label region: add that to the pod template, or "
            "replace the variable"
        )
    ]


def test_pods_that_never_succeed_cannot_arrive_on_success() -> None:
    refusal = verdict("Deployment", maker("Deployment", {"arrive-barrier": "a"})).refusal
    assert refusal is not None
    assert "which restartPolicy Always prevents" in refusal


@pytest.mark.parametrize(
    "kind,path,target",
    [
        ("Job", (), "spec.template.metadata.annotations"),
        ("Deployment", (), "spec.template.metadata.annotations"),
        ("CronJob", (), "spec.jobTemplate.spec.template.metadata.annotations"),
        ("CronJob", ("spec", "jobTemplate"), "spec.jobTemplate.spec.template.metadata.annotations"),
    ],
)
def test_an_annotation_beside_the_template_is_refused_because_nothing_reads_it(
    kind: str, path: tuple[str, ...], target: str
) -> None:
    document = maker(kind, {})
    place = document
    for key in path:
        place = place[key]
    place.setdefault("metadata", {})["annotations"] = {f"{PREFIX}wait-barrier": "a", "example.org/x": "y"}
    refusal = verdict(kind, document).refusal
    where = ".".join((*path, "metadata"))
    assert (
        refusal
        == f"annotation konductor.io/wait-barrier stands in {where}, where nothing reads it: move it to {target}"
    )


@pytest.mark.parametrize("kind", [*KINDS, "CronJob"])
def test_an_annotation_among_the_labels_of_the_pods_is_refused(kind: str) -> None:
    document = maker(kind, {})
    place = document["spec"]["jobTemplate"]["spec"] if kind == "CronJob" else document["spec"]
    place["template"]["metadata"]["labels"] = {f"{PREFIX}acquire-semaphore": "s", "app": "x"}
    refusal = verdict(kind, document).refusal
    assert refusal is not None
    assert refusal.startswith("label konductor.io/acquire-semaphore stands in spec.")
    assert refusal.endswith("template.metadata.annotations")


@pytest.mark.parametrize("kind", [*KINDS, "CronJob"])
@pytest.mark.parametrize("names", ["annotations", "labels"])
@pytest.mark.parametrize("above", [True, False])
def test_a_misspelt_domain_is_found_wherever_it_stands(kind: str, names: str, *, above: bool) -> None:
    document = maker(kind, {})
    place = document["spec"]["jobTemplate"]["spec"] if kind == "CronJob" else document["spec"]
    (document if above else place["template"])["metadata"][names] = {"konduktor.io/acquire-semaphore": "s"}
    found = verdict(kind, document)
    (text,) = [found.refusal] if names == "annotations" else said(found)
    assert f"{names[:-1]} konduktor.io/acquire-semaphore has no effect: did you mean konductor.io/" in text
    assert text.endswith("template.metadata.annotations?")


def test_a_pod_that_a_user_creates_is_told_once_of_what_nothing_reads() -> None:
    sent = pod({"konductor.com/wait-timeout": "1m"})
    request = Request("uid", ("", "Pod"), "CREATE", "etl", "pods", "", sent, {})
    assert len(said(validate(request, DEFAULTS))) == 1
    assert mutate(request, DEFAULTS).warnings == ()
    sent["metadata"]["labels"] = {f"{PREFIX}wait-barrier": "a"}
    assert "move it to metadata.annotations" in (validate(request, DEFAULTS).refusal or "")


def test_what_a_cronjob_or_deployment_makes_was_looked_at_with_it() -> None:
    document = maker("ReplicaSet", {"wait-barier": "a"})
    document["metadata"]["ownerReferences"] = [{"kind": "Deployment", "controller": True}]
    assert verdict("ReplicaSet", document) == Verdict()


def policy(*rules: tuple[str, str, list[int]], **more: Any) -> dict[str, Any]:
    """Return a Job's failure policy of rules like ("FailJob", "In", [3])."""
    codes = [{"operator": operator, "values": values, **more} for _, operator, values in rules]
    return {
        "podFailurePolicy": {
            "rules": [
                {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]},
                *({"action": rule[0], "onExitCodes": each} for rule, each in zip(rules, codes, strict=True)),
            ]
        }
    }


def test_a_failure_policy_that_looks_at_our_containers_gets_a_warning() -> None:
    for kind in ("Job", "CronJob"):
        spec = policy(("Count", "In", [3, 4]), ("FailJob", "NotIn", [1, 40, 41]), ("Ignore", "In", [3]))
        (warning,) = said(verdict(kind, maker(kind, {"wait-barrier": "a:10m"}, **spec)))
        assert warning == (
            "podFailurePolicy.rules[2] (FailJob) also looks at Konductor's containers, which fail with 2, 5, 6, 64: "
            "add the app's containerName to its onExitCodes"
        )


@pytest.mark.parametrize(
    "spec",
    [
        policy(("FailJob", "NotIn", [40]), containerName="app"),
        policy(("FailJob", "In", [42, 137])),
        policy(("Count", "NotIn", [40]), ("FailJob", "In", [3])),
    ],
)
def test_a_failure_policy_for_the_app_alone_is_fine(spec: dict[str, Any]) -> None:
    assert said(verdict("Job", maker("Job", {"wait-barrier": "a"}, **spec))) == []


def test_an_annotation_in_both_places_was_put_there_by_a_tool_and_passes() -> None:
    document = maker("Job", {"wait-barrier": "a"})
    document["metadata"]["annotations"] = {f"{PREFIX}wait-barrier": "a"}
    assert said(verdict("Job", document)) == []


def test_what_was_stored_before_the_rules_can_still_be_scaled_and_deleted() -> None:
    old = maker("Deployment", {"wait-barier": "a"}, replicas=1)
    scaled = maker("Deployment", {"wait-barier": "a"}, replicas=5)
    assert verdict("Deployment", scaled, old, "UPDATE") == Verdict()
    changed = maker("Deployment", {"wait-barier": "b"})
    assert verdict("Deployment", changed, old, "UPDATE").refusal is not None
    changed["metadata"]["deletionTimestamp"] = "2030-01-01T00:00:00Z"
    assert verdict("Deployment", changed, old, "UPDATE") == Verdict()


WARNED: list[tuple[str, dict[str, str], dict[str, Any], str]] = [
    (
        "Job",
        {"wait-barrier": "a:10m"},
        {"activeDeadlineSeconds": 60},
        "activeDeadlineSeconds 60 ends the Job meanwhile",
    ),
    (
        "Job",
        {"wait-barrier": "a", "wait-mode": "schedule"},
        {"activeDeadlineSeconds": 60},
        "may wait without end, and activeDeadlineSeconds 60 ends the Job meanwhile",
    ),
    (
        "Job",
        {"acquire-semaphore": "s", "holder": "nightly"},
        {"parallelism": 3},
        "all pods of this template hold as 'nightly', so that they share one lease",
    ),
    (
        "Deployment",
        {"acquire-semaphore": "s", "holder": "web"},
        {"replicas": 2},
        "all pods of this template hold as 'web', so that they share one lease",
    ),
    (
        "Deployment",
        {"acquire-mutex": "m"},
        {"replicas": 2},
        "2 pods of deployment/load hold mutex/m as long as they run, and it cannot be granted to all of them",
    ),
    (
        "Deployment",
        {"acquire-mutex": "m"},
        {"replicas": 1},
        "its new pods wait for mutex/m, which the old ones hold until new ones are ready: set maxUnavailable to 1",
    ),
    ("DaemonSet", {"acquire-semaphore": "s", "holder": "agent"}, {}, "hold as 'agent', so that they share one lease"),
    (
        "CronJob",
        {"arrive-barrier": "a", "arrive-on": "start"},
        {"completions": 3},
        "that replaces a failed one arrives again: with completionMode: Indexed, each index arrives once",
    ),
]


@pytest.mark.parametrize("kind,annotations,spec,warning", WARNED)
def test_what_may_surprise_later_is_said_when_the_template_is_applied(
    kind: str, annotations: dict[str, str], spec: dict[str, Any], warning: str
) -> None:
    assert said(verdict(kind, maker(kind, annotations, **spec)))[-1].endswith(warning)


QUIET: list[tuple[str, dict[str, str], dict[str, Any]]] = [
    ("Job", {"acquire-semaphore": "s", "holder": "a-$(POD_NAME)"}, {"parallelism": 3}),
    ("Job", {"acquire-semaphore": "s", "holder": "nightly"}, {}),
    ("Job", {"acquire-mutex": "m"}, {"parallelism": 3}),
    ("Deployment", {"acquire-lease": "l"}, {"replicas": 1, "strategy": {"rollingUpdate": {"maxUnavailable": 1}}}),
    ("Deployment", {"acquire-lease": "l"}, {"replicas": 1, "strategy": {"type": "Recreate"}}),
    ("Deployment", {"acquire-lease": "l"}, {"replicas": 1, "strategy": {"rollingUpdate": {"maxSurge": 0}}}),
    ("StatefulSet", {"acquire-lease": "l"}, {"replicas": 1}),
    ("Job", {"arrive-barrier": "a", "arrive-on": "start"}, {"completions": 3, "completionMode": "Indexed"}),
    ("Job", {"arrive-barrier": "a", "arrive-on": "start"}, {"completions": 1}),
]


@pytest.mark.parametrize("kind,annotations,spec", QUIET)
def test_what_is_as_it_should_be_passes_without_a_word(
    kind: str, annotations: dict[str, str], spec: dict[str, Any]
) -> None:
    assert said(verdict(kind, maker(kind, annotations, **spec))) == []
