"""With `sidecar: "false"`, a pod gets the scheduling gate and its grant files, and nothing that runs."""

from dataclasses import replace

import pytest

from konductor_core import InvalidInput
from tests.webhook.pods import DEFAULTS, admitted, container, env, init_names, injected, named, pod

BARE = {"sidecar": "false", "acquire-semaphore": "s"}
UNTIL_READY = {"early-release": "ready", "acquire-semaphore": "s"}
PROBE = {"tcpSocket": {"port": 80}}


def test_the_pod_gets_no_container_and_reads_its_grants_from_its_annotations():
    sent = pod({**BARE, "wait-barrier": "b", "acquire-mutex": "m/eu/1"}, initContainers=[container("migrate")])
    changed = admitted(sent, replace(DEFAULTS, namespace={"name": "etl"})).pod
    assert (init_names(changed), changed["spec"]["schedulingGates"]) == (["migrate"], [{"name": "konductor.io/wait"}])
    (volume,) = changed["spec"]["volumes"]
    assert {item["path"]: item["fieldRef"]["fieldPath"].split("'")[1] for item in volume["downwardAPI"]["items"]} == {
        "grants/semaphore-s/token": "grant.konductor.io/token",
        "grants/semaphore-s/slot": "grant.konductor.io/slot",
        "grants/mutex-m/eu%2F1/token": "grant.konductor.io/token-2",
        "grants/mutex-m/eu%2F1/slot": "grant.konductor.io/slot-2",
    }
    for name in ("migrate", "app"):
        assert [mount["mountPath"] for mount in named(changed, name)["volumeMounts"]] == ["/var/run/konductor"]


@pytest.mark.parametrize(
    "more, label, is_connected",
    [({}, "", False), ({}, "true", True), ({"connect": "app"}, "", True), ({"connect": "none"}, "true", False)],
)
def test_the_pod_gets_the_connection_only_on_request(more, label, is_connected):
    defaults = replace(DEFAULTS, namespace={"labels": {"konductor.io/enabled": label}})
    app = named(admitted(pod({**BARE, **more}), defaults).pod, "app")
    assert ("KONDUCTOR_REDIS_URL" in env(app)) == is_connected


def test_a_copy_does_not_inherit_the_grants():
    assert (
        "grant.konductor.io/token" not in injected({**BARE, "grant.konductor.io/token": "7"})["metadata"]["annotations"]
    )


@pytest.mark.parametrize(
    "setting",
    [
        "wait-mode=init",
        "init-first=vpn",
        "acquire-for=app",
        "ttl=1m",
        "arrive-on=start",
        "on-lost=signal",
        "early-release=true",
        "api=true",
        "holder=all",
        "hold-until=job",
    ],
)
def test_what_needs_a_container_is_refused(setting):
    name, value = setting.split("=")
    with pytest.raises(InvalidInput, match=f"{name} '{value}' does not go with konductor.io/sidecar 'false', because"):
        injected({**BARE, "arrive-barrier": "b", name: value})


def test_a_pod_that_names_its_node_is_refused():
    with pytest.raises(InvalidInput, match="sidecar 'false' cannot hold back"):
        injected(BARE, nodeName="node-1")


@pytest.mark.parametrize("more", [{}, {"sidecar": "false"}, {"acquire-for": "*"}, {"early-release": " ready\n"}])
def test_a_release_when_ready_changes_a_pod_as_sidecar_false_does(more):
    defaults = replace(DEFAULTS, namespace={"name": "etl"})
    copied = {**UNTIL_READY, **more, "grant.konductor.io/released": "ready"}
    changed, bare = (admitted(pod(wanted, restartPolicy="Always"), defaults).pod for wanted in (copied, BARE))
    assert changed["spec"] == bare["spec"]
    assert "grant.konductor.io/released" not in changed["metadata"]["annotations"]
    assert changed["metadata"]["annotations"]["konductor.io/status"].endswith(" until it is ready")


@pytest.mark.parametrize("setting", ["sidecar=true", "wait-mode=init", "acquire-for=app", "ttl=1m", "on-lost=signal"])
def test_a_refusal_names_the_release_when_ready_as_its_cause(setting):
    name, value = setting.split("=")
    with pytest.raises(InvalidInput, match=f"{name} '{value}' does not go with konductor.io/early-release 'ready', "):
        injected({**UNTIL_READY, name: value})


@pytest.mark.parametrize(
    "of_app, of_sidecar, warns",
    [
        ("livenessProbe", "livenessProbe", True),
        ("livenessProbe", "startupProbe", True),
        ("livenessProbe", "readinessProbe", False),
        ("startupProbe", "livenessProbe", False),
        ("readinessProbe", "livenessProbe", False),
    ],
)
def test_a_release_when_ready_needs_a_probe_that_waits_for_the_app(of_app, of_sidecar, warns):
    proxy = container("proxy") | {"restartPolicy": "Always", of_sidecar: PROBE}
    apps = [container("logs"), container("app") | {of_app: PROBE}]
    warnings = admitted(pod(UNTIL_READY, containers=apps, initContainers=[proxy]), DEFAULTS).warnings
    assert ["starts can overlap" in warning for warning in warnings] == [True] * warns


def test_a_hold_until_ready_is_told_the_right_annotation():
    with pytest.raises(InvalidInput, match="early-release: ready"):
        injected({"acquire-mutex": "m", "hold-until": "ready"})
