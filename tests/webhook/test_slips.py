"""A slip that would leave a pod without its lock, or in the wrong run, is refused in the change that adds it."""

from copy import deepcopy

import pytest

from konductor_core.rules.schedules import FIRST_CREATED
from konductor_webhook.admit import mutate, review, validate
from konductor_webhook.injection.inject import inject
from konductor_webhook.review import Request
from tests.webhook.pods import DEFAULTS, container

SLIPS = {
    "konduktor.io/acquire-mutex=db": "did you mean konductor.io/acquire-mutex",
    "konductor.dev/wait-for=job/migrate": "did you mean konductor.io/wait-for",
    "konductor/done-waitgroup=parts": "did you mean konductor.io/done-waitgroup",
    "acquire-mutex=db": "did you mean konductor.io/acquire-mutex",
    "konductor.io/acquire-mutex=table/orders:10m": "write table/orders%3A10m",
    "konductor.io/acquire-mutex=table/a table/b": "write table/a%20table/b",
    "konductor.io/run=${CI_PIPELINE_ID}": "write $(annotation:NAME)",
    "konductor.io/arrival-id={{ task }}": "nothing has replaced",
}
KINDS = {"Pod": "", "Job": "batch", "CronJob": "batch", "Deployment": "apps"}
slips = pytest.mark.parametrize("slip", SLIPS)


def manifest(kind, *annotations, **metadata):
    """Return a pod or a workload whose pods have annotations such as `name=value`."""
    spec = {"restartPolicy": "Always" if kind == "Deployment" else "Never", "containers": [container()]}
    pod = {"metadata": {"annotations": dict(each.split("=", 1) for each in annotations)}, "spec": spec}
    body = {
        "Pod": pod,
        "Job": {"spec": {"template": pod}},
        "CronJob": {"spec": {"jobTemplate": {"spec": {"template": pod}}}},
        "Deployment": {"spec": {"template": pod, "strategy": {"type": "Recreate"}}},
    }[kind]
    metadata = {"name": "load", **body.get("metadata", {}), **metadata}
    return {**body, "apiVersion": f"{KINDS[kind]}/v1".lstrip("/"), "kind": kind, "metadata": metadata}


def created(document):
    return review(document, DEFAULTS, {}, "etl")


def updated(document, old):
    kind = document["kind"]
    return validate(Request("uid", (KINDS[kind], kind), "UPDATE", "etl", "x", "", document, old), DEFAULTS)


def owner(kind):
    return [{"kind": kind, "name": "parent", "uid": "u", "controller": True}]


@slips
@pytest.mark.parametrize("kind", KINDS)
def test_a_new_slip_is_refused_with_its_remedy(kind, slip):
    assert SLIPS[slip] in created(manifest(kind, slip)).refusal


@slips
def test_an_update_is_refused_only_if_it_adds_the_slip(slip):
    old = manifest("Deployment", slip)
    new_image = deepcopy(old)
    new_image["spec"]["template"]["spec"]["containers"][0]["image"] = "example.org/app:2"
    other_value = manifest("Deployment", slip.replace("=", "=x", 1))
    for verdict in (updated(new_image, old), updated(other_value, old)):
        assert (verdict.refusal, len(verdict.warnings)) == (None, 1)
    assert SLIPS[slip] in updated(old, manifest("Deployment")).refusal
    assert "wait-gate" in updated(manifest("Deployment", slip, "wait-gate=open"), old).refusal


@slips
def test_what_no_person_creates_is_never_refused_for_a_slip(slip):
    documents = [
        manifest("Job", slip, ownerReferences=owner("CronJob")),
        manifest("Job", slip, ownerReferences=owner("JobSet")),
        manifest("Job", slip, annotations={FIRST_CREATED: "2026-12-14T23:30:00Z"}),
        manifest("Pod", slip, ownerReferences=owner("ReplicaSet")),
        manifest("Pod", slip, ownerReferences=owner("Workflow")),
    ]
    assert [created(document).refusal for document in documents] == [None] * len(documents)


@pytest.mark.parametrize("slip", [slip for slip in SLIPS if slip.startswith("konductor.io/")])
def test_a_pod_from_a_backup_keeps_its_slip(slip):
    restored = inject(manifest("Pod", slip), DEFAULTS).pod
    assert mutate(Request("uid", ("", "Pod"), "CREATE", "etl", "x", "", restored, {}), DEFAULTS).refusal is None


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    "annotations, warning_count",
    [
        (["wait-for=postgres:5432"], 1),
        (["disabled.konductor.io/acquire-mutex=db"], 1),
        (["konduktor.io/ttl=1m"], 1),
        (["conductor.example.com/wait-for=x"], 1),
        (["konductor.io/acquire-mutex=table/2026-12-24T02:30"], 1),
        (["konductor.io/acquire-mutex=table/logs%3A30d"], 0),
        (["konductor.io/acquire-mutex=table/$(annotation:name)", "name=logs:30d"], 0),
        (["konductor.io/run=$(annotation:price)", "price=$USD"], 0),
    ],
    ids=str,
)
def test_what_right_manifests_have_is_admitted(kind, annotations, warning_count):
    verdict = created(manifest(kind, *annotations))
    assert (verdict.refusal, len(verdict.warnings)) == (None, warning_count), verdict.warnings
