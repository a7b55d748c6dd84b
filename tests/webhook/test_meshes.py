"""Pods in service meshes: Konductor's containers run while Redis can be reached, or the author is warned."""

from typing import Any

import pytest

from konductor_webhook.injection.containers import Defaults
from konductor_webhook.injection.inject import inject
from tests.webhook.api import Api, cluster_of
from tests.webhook.pods import DEFAULTS, admitted, container, init_names, pod
from tests.webhook.serving import review, serving

ASKED = {"wait-barrier": "a", "acquire-semaphore": "s"}
OURS = ["konductor-wait-barrier-a", "konductor-keeper", "konductor-acquire"]
ISTIO = "traffic.sidecar.istio.io/excludeOutboundPorts"
LINKERD = "config.linkerd.io/skip-outbound-ports"
MESHES = [
    ("istio-init", "istio-proxy", ISTIO),
    ("linkerd-init", "linkerd-proxy", LINKERD),
    (
        "consul-connect-inject-init",
        "consul-dataplane",
        "consul.hashicorp.com/transparent-proxy-exclude-outbound-ports",
    ),
    ("kuma-init", "kuma-sidecar", "traffic.kuma.io/exclude-outbound-ports"),
]


def classic(redirect: str = "istio-init", proxy: str = "istio-proxy") -> dict[str, Any]:
    """Return the spec of a pod whose proxy is an ordinary container."""
    return {
        "initContainers": [container(redirect), container("own")],
        "containers": [container(proxy), container()],
    }


def warnings(annotations: dict[str, str], defaults: Defaults = DEFAULTS, **spec: Any) -> list[str]:
    return list(admitted(pod({**ASKED, **annotations}, **spec), defaults).warnings)


@pytest.mark.parametrize("redirect,proxy,annotation", MESHES)
def test_redirection_to_an_ordinary_proxy_begins_after_our_containers_with_a_warning(
    redirect: str, proxy: str, annotation: str
) -> None:
    injection = admitted(pod(ASKED, **classic(redirect, proxy)))
    assert init_names(dict(injection.pod)) == [OURS[0], "own", *OURS[1:], redirect]
    (warning,) = injection.warnings
    assert warning.endswith(f'after it ends: add the annotation {annotation}: "6379"')
    assert len(warning) <= 256


@pytest.mark.parametrize("redirect,proxy,_annotation", MESHES)
def test_a_proxy_that_is_a_native_sidecar_runs_before_our_containers(
    redirect: str, proxy: str, _annotation: str
) -> None:
    own = [container("own"), container(redirect), container(proxy, restartPolicy="Always")]
    injection = admitted(pod(ASKED, initContainers=own))
    assert init_names(dict(injection.pod)) == [redirect, proxy, OURS[0], "own", *OURS[1:]]
    assert injection.warnings == ()


@pytest.mark.parametrize("at", [0, 4])
def test_a_mesh_that_comes_after_konductor_takes_the_same_place(at: int) -> None:
    found = dict(admitted(pod(ASKED, initContainers=[container("own")])).pod)
    found["spec"]["initContainers"].insert(at, container("linkerd-init"))
    found["spec"]["containers"].append(container("linkerd-proxy"))
    again = admitted(found)
    assert init_names(dict(again.pod)) == [OURS[0], "own", *OURS[1:], "linkerd-init"]
    assert LINKERD in again.warnings[0]


def test_init_first_goes_before_the_place_in_the_mesh() -> None:
    found = admitted(pod({**ASKED, "init-first": "istio-init"}, **classic())).pod
    assert init_names(dict(found))[:2] == ["istio-init", OURS[0]]


def test_a_validator_of_redirection_stays_in_its_place_and_says_that_there_is_a_mesh() -> None:
    injection = admitted(pod(ASKED, initContainers=[container("istio-validation"), container("own")]))
    assert init_names(dict(injection.pod)) == [OURS[0], "istio-validation", "own", *OURS[1:]]
    assert ISTIO in injection.warnings[0]


@pytest.mark.parametrize("ports", ["6379", "443, 6379", "6000-7000"])
def test_excluded_ports_need_no_warning(ports: str) -> None:
    assert warnings({LINKERD: ports}, **classic("linkerd-init", "linkerd-proxy")) == []


def test_the_warning_adds_the_ports_of_redis_to_those_that_are_excluded() -> None:
    defaults = Defaults(image="i", redis_ports=(6379, 26379))
    (warning,) = warnings({ISTIO: "443,6379"}, defaults, **classic())
    assert warning.endswith(f'{ISTIO}: "443,6379,26379"')


def test_a_pod_that_asks_for_a_proxy_is_warned_before_it_has_one() -> None:
    (warning,) = warnings({"linkerd.io/inject": "enabled"})
    assert "linkerd-proxy starts and after it ends, unless it is a native sidecar: add" in warning
    assert warnings({"linkerd.io/inject": "disabled"}) == []
    assert warnings({"sidecar.istio.io/inject": "true", "sidecar.istio.io/nativeSidecar": "true"}) == []
    labelled = pod(ASKED)
    labelled["metadata"]["labels"] = {"sidecar.istio.io/inject": "true"}
    assert ISTIO in inject(labelled, DEFAULTS).warnings[0]


@pytest.mark.parametrize(
    "labels,annotations,own,annotation",
    [
        ({"istio-injection": "enabled"}, {}, {}, ISTIO),
        ({"istio.io/rev": "stable"}, {}, {}, ISTIO),
        ({}, {"linkerd.io/inject": "enabled"}, {}, LINKERD),
        ({"istio-injection": "enabled"}, {}, {"sidecar.istio.io/inject": "false"}, None),
        ({}, {"linkerd.io/inject": "enabled", "config.beta.linkerd.io/proxy-enable-native-sidecar": "true"}, {}, None),
        ({"istio-injection": "disabled"}, {}, {}, None),
    ],
)
@pytest.mark.server
async def test_a_template_is_warned_of_the_mesh_that_its_namespace_is_in(
    labels: dict[str, str], annotations: dict[str, str], own: dict[str, str], annotation: str | None
) -> None:
    api = Api()
    api["/api/v1/namespaces/etl"] << {"metadata": {"name": "etl", "labels": labels, "annotations": annotations}}
    job = {"metadata": {"name": "load"}, "spec": {"template": pod({**ASKED, **own})}}
    async with cluster_of(api) as cluster, serving() as served:
        served.server.namespaces = cluster.namespace
        response = await served.ask("/validate", review(job, kind=("batch", "Job")))
    assert [annotation in each for each in response.get("warnings", [])] == ([True] if annotation else [])


@pytest.mark.server
async def test_without_the_api_a_template_is_checked_without_its_namespace() -> None:
    async with cluster_of(Api()) as cluster, serving() as served:
        served.server.namespaces = cluster.namespace
        cluster.api._client.configuration.host = "http://127.0.0.1:1"
        response = await served.ask("/validate", review({"spec": {"template": pod(ASKED)}}, kind=("batch", "Job")))
    assert (response["allowed"], "warnings" in response) == (True, False)


def test_a_pod_without_added_containers_keeps_its_order_and_needs_no_warning() -> None:
    injection = admitted(pod({"arrive-barrier": "a"}, **classic()))
    assert init_names(dict(injection.pod)) == ["istio-init", "own"]
    assert injection.warnings == ()
