"""With `webhook.sidecar.inject=when-needed`, the pods that need no sidecar get `sidecar: "false"`."""

from copy import deepcopy
from dataclasses import replace

import pytest

from konductor_core.pods.annotations import SIDECAR_DROPPED
from konductor_webhook.admit import mutate, validate
from konductor_webhook.injection.connection import namespace_may_decide
from konductor_webhook.injection.inject import inject
from konductor_webhook.review import Request
from tests.webhook.pods import DEFAULTS, admitted, container, env, init_names, kubernetes_defaults, named, pod

WHEN_NEEDED = replace(DEFAULTS, sidecar="when-needed")
MUTEX = {"acquire-mutex": "m"}
SEMAPHORE = {"acquire-semaphore": "s"}
SIDECAR = "konductor.io/sidecar"
PROBE = {"tcpSocket": {"port": 80}}


def request_for(document, kind=("", "Pod")):
    return Request("uid", kind, "CREATE", "etl", "x", "", document, {})


def app(**fields):
    return {"containers": [container(**fields)]}


def init(name="prepare", **fields):
    return {"initContainers": [container(name, **fields)]}


@pytest.mark.parametrize(
    "annotations, spec",
    [
        (MUTEX, {}),
        ({"acquire-semaphore": "s=2,t", "acquire-lease": "l", "acquire-rwmutex": "r/eu=read"}, {}),
        ({**MUTEX, "wait-barrier": "a", "arrive-barrier": "b", "run": "v1"}, {}),
        ({**MUTEX, "wait-for": "job/migrate", "wait-timeout": "1h"}, {}),
        ({**MUTEX, "on-lost": "continue", "priority": "3", "acquire-namespace": "shared", "connect": "none"}, {}),
        ({**MUTEX, "wait-mode": "schedule", "acquire-timeout": "1m"}, {"activeDeadlineSeconds": 60}),
        (MUTEX, init()),
        (MUTEX, {"restartPolicy": "Always"}),
        (MUTEX, app(command=["sh", "-c", "echo $KONDUCTOR_RUN"], args=["$(KONDUCTOR_POD_NAME)"])),
        (MUTEX, app(env=[{"name": "DAY", "value": "$(KONDUCTOR_RUN)"}])),
        ({**SEMAPHORE, "acquire-for": "*"}, init()),
        (SEMAPHORE, init(restartPolicy="Always")),
        (SEMAPHORE, init("istio-validation", env=[{"name": "ANNOTATIONS", "value": "konductor.io/acquire-semaphore"}])),
    ],
    ids=str,
)
def test_a_pod_that_needs_no_sidecar_gets_what_the_annotation_gives(annotations, spec):
    sent = pod(annotations, **spec)
    untouched = deepcopy(sent)
    injection = admitted(sent, WHEN_NEEDED)
    expected = inject(pod({**annotations, "sidecar": "false"}, **spec), DEFAULTS).pod
    expected["metadata"]["annotations"][SIDECAR_DROPPED] = "true"
    assert (injection.pod, injection.warnings, injection.requested.sidecar) == (expected, (), False)
    assert validate(request_for(injection.pod), WHEN_NEEDED).warnings == ()
    assert sent == untouched
    assert "konductor-keeper" in init_names(inject(sent, DEFAULTS).pod)


@pytest.mark.parametrize(
    "annotations, spec",
    [
        # The pod has chosen, or takes no lock.
        ({**MUTEX, "sidecar": "true"}, {}),
        ({**MUTEX, "sidecar": "false"}, {}),
        ({**MUTEX, "early-release": "ready"}, {}),
        ({**MUTEX, "inject": "false"}, {}),
        ({"wait-barrier": "b"}, {}),
        ({}, {}),
        # `sidecar: "false"` would be refused.
        ({**MUTEX, "wait-mode": "init"}, {}),
        ({**MUTEX, "api": "true"}, {}),
        ({**MUTEX, "hold-until": "barrier/done"}, {}),
        ({**MUTEX, "holder": "us"}, {}),
        ({**MUTEX, "ttl": "1m"}, {}),
        ({**MUTEX, "early-release": "true"}, {}),
        ({**MUTEX, "on-lost": "signal"}, {"securityContext": {"runAsUser": 7}}),
        ({**MUTEX, "arrive-barrier": "b", "arrive-on": "start"}, {}),
        ({**MUTEX, "init-first": "prepare"}, init()),
        ({**MUTEX, "acquire-for": "prepare"}, init()),
        (MUTEX, {"nodeName": "n"}),
        (MUTEX, {"volumes": [{"name": "konductor-grants", "emptyDir": {}}]}),
        # An unscheduled pod would wait beyond its limit.
        ({**MUTEX, "acquire-timeout": "1m"}, {}),
        ({**MUTEX, "wait-barrier": "a,b:1m"}, {}),
        (MUTEX, {"activeDeadlineSeconds": 60}),
        # The locks would cover an init container that may wait for other pods.
        (SEMAPHORE, init()),
        (MUTEX, init(restartPolicy="Always", startupProbe=PROBE)),
        (MUTEX, init(restartPolicy="Always", lifecycle={"postStart": {"sleep": {"seconds": 1}}})),
        # The pod's own programs use Konductor.
        (MUTEX, init(command=["koncli", "barrier", "wait", "b"])),
        (MUTEX, app(command=["koncli", "mutex", "lock", "other"])),
        (MUTEX, app(env=[{"name": "KONDUCTOR_HOLDER", "value": "me"}])),
        (MUTEX, app(livenessProbe={"exec": {"command": ["cat", "/var/run/konductor/grants/mutex-m/state"]}})),
        (MUTEX, app(command=["sh", "-c", "cat $KONDUCTOR_RUN_DIRECTORY/grants/mutex-m/state"])),
        ({**MUTEX, "connect": "app"}, {}),
    ],
    ids=str,
)
def test_any_other_pod_is_admitted_as_without_the_setting(annotations, spec):
    sent = pod(annotations, **spec)
    assert admitted(sent, WHEN_NEEDED) == inject(sent, DEFAULTS)


@pytest.mark.parametrize("annotations", [SEMAPHORE, {**SEMAPHORE, **MUTEX}])
def test_a_rate_limit_still_counts_the_pod_on_its_node(annotations):
    rate_limited = replace(WHEN_NEEDED, windows=frozenset({"semaphore/s"}))
    assert "konductor-acquire" in init_names(admitted(pod(annotations), rate_limited).pod)


def test_a_timeout_needs_no_sidecar_where_pods_wait_unscheduled_by_default():
    sent = pod({**MUTEX, "acquire-timeout": "1m"})
    assert init_names(admitted(sent, replace(WHEN_NEEDED, wait_mode="schedule")).pod) == []


@pytest.mark.parametrize(
    "annotations, spec",
    [
        (SEMAPHORE, init()),
        ({**MUTEX, "ttl": "soon"}, {}),
        (MUTEX, {"containers": [container("konductor-acquire")]}),
        (MUTEX, {"os": {"name": "windows"}}),
    ],
)
def test_a_refusal_is_the_same_as_without_the_setting(annotations, spec):
    request = request_for(pod(annotations, **spec))
    assert mutate(request, WHEN_NEEDED).refusal == mutate(request, DEFAULTS).refusal is not None


def test_the_containers_keep_their_connection():
    for_all = replace(WHEN_NEEDED, connect="all", namespace={"labels": {}})
    changed = admitted(pod(MUTEX), for_all).pod
    assert (init_names(changed), "KONDUCTOR_REDIS_URL" in env(named(changed, "app"))) == ([], True)
    assert not namespace_may_decide(changed, "all")


def test_a_template_is_not_warned_about_containers_that_its_pods_do_not_get():
    template = pod(MUTEX)
    policy = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [0]}}]}
    spec = {"template": {"metadata": template["metadata"], "spec": template["spec"]}, "podFailurePolicy": policy}
    request = request_for(
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"}, "spec": spec}, ("batch", "Job")
    )
    assert "also looks at Konductor's containers" in validate(request, DEFAULTS).warnings[0]
    assert (validate(request, WHEN_NEEDED).warnings, mutate(request, WHEN_NEEDED).patch) == ((), ())


def reviewed_again(annotations, spec, defaults=WHEN_NEEDED):
    """Return a pod whose sidecar the webhook has dropped, after another webhook has added to the pod."""
    first = kubernetes_defaults()(admitted(pod(SEMAPHORE), WHEN_NEEDED).pod)
    added = pod(annotations)["metadata"].get("annotations", {})
    metadata = {**first["metadata"], "annotations": first["metadata"]["annotations"] | added}
    sent = {**first, "metadata": metadata, "spec": first["spec"] | spec}
    assert mutate(request_for(sent), defaults).refusal is None
    return admitted(sent, defaults).pod


@pytest.mark.parametrize(
    "annotations, spec, defaults",
    [
        ({"api": "true"}, {}, WHEN_NEEDED),
        ({"sidecar": "true"}, {}, WHEN_NEEDED),
        ({}, {"nodeName": "n"}, WHEN_NEEDED),
        ({}, init("vault-agent-init"), WHEN_NEEDED),
        ({}, {}, DEFAULTS),  # a pod from a backup, after the setting was taken back
    ],
)
def test_a_second_review_gives_the_sidecar_to_a_pod_that_needs_it_by_then(annotations, spec, defaults):
    changed = reviewed_again(annotations, spec, defaults)
    final_annotations = changed["metadata"]["annotations"]
    assert "konductor-keeper" in init_names(changed)
    assert (final_annotations.get(SIDECAR), SIDECAR_DROPPED in final_annotations) == (annotations.get("sidecar"), False)
    assert "schedulingGates" not in changed["spec"]
    assert "konductor-grants" not in str(changed)
    assert "konductor-run" in [mount["name"] for mount in named(changed, "app")["volumeMounts"]]


def test_a_second_review_gives_the_grants_to_a_container_that_needs_no_sidecar_either():
    changed = reviewed_again({}, init("logs", restartPolicy="Always"))
    assert (init_names(changed), changed["metadata"]["annotations"][SIDECAR]) == (["logs"], "false")
    assert "konductor-grants" in [mount["name"] for mount in named(changed, "logs")["volumeMounts"]]


def test_a_pod_that_was_admitted_with_a_sidecar_keeps_it_in_a_second_review():
    first = admitted(pod(MUTEX), DEFAULTS).pod
    assert inject(first, WHEN_NEEDED).pod == first
