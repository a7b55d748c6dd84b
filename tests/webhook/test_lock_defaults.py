"""With no option set, a pod's locks cover its init containers, and the pod is stopped if it loses them."""

import pytest

from konductor_core.rules.schedules import FIRST_CREATED
from konductor_webhook import admit
from konductor_webhook.review import Request
from tests.webhook.pods import DEFAULTS, admitted, container, init_names, injected, pod

MUTEX, SEMAPHORE = {"acquire-mutex": "schema"}, {"acquire-semaphore": "s"}
MIGRATE, PROXY = container("migrate"), container("proxy", restartPolicy="Always")
ARGO, TEKTON = {"workflows.argoproj.io/workflow": "w"}, {"tekton.dev/taskRun": "t"}


def running(name, script):
    return container(name, command=["sh", "-c", script])


WAIT = running("wait", "koncli barrier wait loaded")


def order(changed):
    return " ".join(init_names(changed)).replace("konductor-", "")


def written(changed, word):
    return changed["metadata"]["annotations"].get(f"konductor.io/{word}")


@pytest.mark.parametrize(
    "annotations,init,expected",
    [
        (MUTEX, [], "keeper acquire"),
        (MUTEX, [MIGRATE, container("seed")], "keeper acquire migrate seed init-done"),
        ({"acquire-rwmutex": "r=read"}, [MIGRATE], "keeper acquire migrate init-done"),
        ({"acquire-lease": "l", "wait-mode": "schedule"}, [MIGRATE], "keeper acquire migrate init-done"),
        (MUTEX | SEMAPHORE, [MIGRATE], "keeper acquire migrate init-done"),
        (MUTEX, [PROXY], "proxy keeper acquire"),
        (MUTEX, [PROXY, WAIT, MIGRATE], "proxy wait keeper acquire migrate init-done"),
        (MUTEX, [MIGRATE, PROXY, WAIT], "keeper acquire migrate proxy wait init-done"),
        (MUTEX, [running("both", "koncli gate wait g && ./migrate")], "keeper acquire both init-done"),
        (MUTEX, [running("nap", "sleep 1")], "keeper acquire nap init-done"),
        (MUTEX, [container("istio-validation"), MIGRATE], "istio-validation keeper acquire migrate init-done"),
        (MUTEX, [container("istio-init")], "keeper acquire istio-init"),
        (MUTEX | {"init-first": "migrate"}, [MIGRATE], "migrate keeper acquire"),
        (MUTEX | {"acquire-for": "app"}, [MIGRATE], "migrate keeper acquire"),
        (MUTEX | {"early-release": "true"}, [MIGRATE, PROXY], "keeper acquire migrate proxy init-done"),
        (MUTEX | {"hold-until": "barrier/b", "api": "true"}, [MIGRATE], "keeper acquire migrate init-done"),
        (MUTEX | {"sidecar": "false"}, [MIGRATE], "migrate"),
        (SEMAPHORE, [MIGRATE], "migrate keeper acquire"),
    ],
)
def test_the_locks_begin_at_the_first_init_container_that_may_work(annotations, init, expected):
    changed = injected(annotations, initContainers=init)
    assert order(changed) == expected
    assert admitted(changed).pod == changed


@pytest.mark.parametrize(
    "labels,init,expected",
    [
        (ARGO, ["init"], "init keeper acquire"),
        (ARGO, ["init", "migrate"], "init keeper acquire migrate init-done"),
        (TEKTON, ["prepare", "place-scripts"], "prepare place-scripts keeper acquire"),
        ({}, ["init"], "keeper acquire init init-done"),
    ],
)
def test_the_containers_of_argo_and_tekton_stay_outside(labels, init, expected):
    sent = pod(MUTEX, initContainers=[container(name) for name in init])
    sent["metadata"]["labels"] = labels
    assert order(admitted(sent).pod) == expected


@pytest.mark.parametrize(
    "annotations,init,on_lost,acquire_for",
    [
        (MUTEX, [], "delete-pod", None),
        (MUTEX, [MIGRATE], "delete-pod", "migrate,app"),
        (MUTEX | {"on-lost": "continue", "acquire-for": "*"}, [MIGRATE], "continue", "*"),
        (MUTEX | {"early-release": "main-container", "main-container": "b"}, [MIGRATE], "delete-pod", "migrate,b"),
        (SEMAPHORE | {"sidecar": "false"}, [MIGRATE], "delete-pod", None),
        ({"wait-barrier": "b"}, [MIGRATE], None, None),
    ],
)
def test_a_new_pod_records_the_values_that_are_in_effect(annotations, init, on_lost, acquire_for):
    changed = injected(annotations, initContainers=init, containers=[container(), container("b")])
    assert (written(changed, "on-lost"), written(changed, "acquire-for")) == (on_lost, acquire_for)


def test_a_pod_with_signal_is_not_refused_for_the_user_of_an_init_container_that_it_has_not_named():
    init = [container("chown", securityContext={"runAsUser": 0})]
    changed = injected(MUTEX | {"on-lost": "signal"}, initContainers=init, securityContext={"runAsUser": 1000})
    assert order(admitted(changed).pod) == "keeper acquire chown init-done"


# ---- only semaphores


def job(annotations=SEMAPHORE, init=(MIGRATE,), metadata=(), **spec):
    template = pod(annotations, initContainers=list(init))
    return {"kind": "Job", "metadata": {"name": "j", **dict(metadata)}, "spec": {"template": template, **spec}}


def owned_by(kind):
    return {"ownerReferences": [{"kind": kind, "name": "owner", "uid": "u", "controller": True}]}


def refusal(document, old=None):
    kind = ("batch" if document["kind"] == "Job" else "", document["kind"])
    request = Request("", kind, "UPDATE" if old else "CREATE", "etl", "", "", document, old or {})
    return admit.mutate(request, DEFAULTS).refusal or admit.validate(request, DEFAULTS).refusal


def test_the_refusal_names_both_remedies_and_each_works():
    assert refusal(job()) == (
        "spec.template: init container migrate may need semaphore/s or not: add konductor.io/acquire-for: "
        '"migrate,app" if it does the limited work, or "app" if it only prepares or waits'
    )
    for names in ("migrate,app", "app"):
        assert not refusal(job(SEMAPHORE | {"acquire-for": names}))


@pytest.mark.parametrize(
    "document,old,is_refused",
    [
        pytest.param(job(init=[PROXY, WAIT]), None, False, id="nothing would be covered"),
        pytest.param(job(SEMAPHORE | {"sidecar": "false"}), None, False, id="no sidecar"),
        pytest.param(job(), job(init=[]), True, id="adds the init container"),
        pytest.param(job(), job({}), True, id="adds the semaphore"),
        pytest.param(job(), job(MUTEX | SEMAPHORE), True, id="removes the mutex"),
        pytest.param(job(suspend=True), job(), False, id="another update"),
        pytest.param(job(init=[container("load")]), job(), False, id="another init container"),
        pytest.param(job(metadata=owned_by("CronJob")), None, False, id="a CronJob's Job"),
        pytest.param(job(metadata=owned_by("JobSet")), None, False, id="an operator's Job"),
        pytest.param(job(metadata={"annotations": {FIRST_CREATED: "2026-01-01T00:00:00Z"}}), None, False, id="rerun"),
    ],
)
def test_only_the_change_that_adds_the_ambiguity_is_refused(document, old, is_refused):
    assert bool(refusal(document, old)) == is_refused


def test_a_pod_is_refused_only_if_it_has_no_workload_and_is_new():
    bare = pod(SEMAPHORE, initContainers=[MIGRATE]) | {"kind": "Pod"}
    assert "acquire-for" in refusal(bare)
    assert not refusal(admitted(bare).pod)
    assert not refusal(bare | {"metadata": bare["metadata"] | owned_by("ReplicaSet")})
