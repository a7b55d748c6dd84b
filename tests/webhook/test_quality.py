"""Added containers and the pod's quality of service class."""

from dataclasses import replace
from typing import Any

import pytest

from konductor_core.values.quantities import Amount
from konductor_webhook.injection.inject import inject
from konductor_webhook.injection.limits import Limits
from tests.webhook.pods import DEFAULTS, admitted, container, injected, named, pod

ASKED = {"wait-barrier": "a", "acquire-semaphore": "s"}
ADDED = ("konductor-wait-barrier-a", "konductor-keeper", "konductor-acquire")


def resources(cpu: object = "8", memory: object = "16Gi", **requests: str) -> dict[str, Any]:
    return {"resources": {"limits": {"cpu": cpu, "memory": memory}, **({"requests": requests} if requests else {})}}


@pytest.mark.parametrize("own", [resources(), resources(cpu="8", memory="17179869184"), resources(cpu="8000m")])
def test_a_guaranteed_pod_stays_guaranteed(own: dict[str, Any]) -> None:
    own["resources"]["requests"] = {"cpu": "8", "memory": "16Gi"}
    found = injected(ASKED, containers=[container(**own)], initContainers=[container("own", **resources())])
    for name in ADDED:
        added = named(found, name)["resources"]
        assert added == {"limits": {"cpu": "100m", "memory": "128Mi"}, "requests": {"cpu": "100m", "memory": "128Mi"}}


@pytest.mark.parametrize(
    "annotations, settings, cpu",
    [
        ({"api": "true"}, {}, "500m"),
        ({"resources": "cpu=10m:500m"}, {}, "500m"),
        ({"resources": "cpu=50m"}, {}, "50m"),
        ({"resources": "memory=64Mi"}, {}, "100m"),
        ({}, {"resources": (Amount("cpu", "500m", "500m"),)}, "500m"),
        ({}, {"resources": (Amount("cpu", "10m", "300m"),)}, "300m"),
        ({}, {"resources": (Amount("cpu", "10m", "500m"), Amount("memory", "64Mi", "64Mi"))}, "100m"),
        ({}, {"resources": (Amount("memory", "64Mi", "64Mi"),)}, "100m"),
        ({}, {"limits": Limits(minimum={"cpu": "200m"})}, "200m"),
    ],
)
def test_a_guaranteed_pod_gets_less_cpu_only_in_place_of_the_default_and_without_the_api(annotations, settings, cpu):
    sent = pod({**ASKED, **annotations}, containers=[container(**resources())])
    found = dict(admitted(sent, replace(DEFAULTS, **settings)).pod)
    for name in ("konductor-keeper", "konductor-acquire"):
        added = named(found, name)["resources"]
        assert (added["requests"]["cpu"], added["limits"]["cpu"]) == (cpu, cpu)


def test_in_a_guaranteed_pod_the_limits_of_the_annotation_are_the_requests_too() -> None:
    wanted = {**ASKED, "resources": "cpu=10m:200m, ephemeral-storage=1Mi:2Mi"}
    added = named(injected(wanted, containers=[container(**resources())]), "konductor-keeper")["resources"]
    assert added["requests"] == {"cpu": "200m", "memory": "128Mi", "ephemeral-storage": "1Mi"}


@pytest.mark.parametrize(
    "own", [container(), container(**resources(cpu="4")), container(**resources(memory="1Gi", cpu="8"))]
)
def test_one_container_without_fixed_resources_leaves_the_small_requests(own: dict[str, Any]) -> None:
    own.setdefault("resources", {})["requests"] = {"cpu": "2"}
    found = injected(ASKED, containers=[container("fixed", **resources()), own])
    assert named(found, "konductor-keeper")["resources"]["requests"] == {"cpu": "10m", "memory": "32Mi"}


def test_added_containers_take_no_part_of_resources_that_the_pod_has_as_a_whole() -> None:
    sent = pod(
        {**ASKED, "resources": "memory=64Mi"}, resources={"limits": {"cpu": "8"}, "requests": {"memory": "16Gi"}}
    )
    added = named(dict(inject(sent, DEFAULTS).pod), "konductor-keeper")["resources"]
    assert added == {"requests": {"memory": "64Mi"}, "limits": {"memory": "64Mi"}}


@pytest.mark.parametrize(
    "asked,bounds,wanted,warning",
    [
        ("12Mi:24Mi", Limits(), ("12Mi", "48Mi"), "raised from 24Mi to 48Mi"),
        ("16Mi", Limits(), ("48Mi", "48Mi"), "raised from 16Mi to 48Mi"),
        ("12Mi:24Mi", Limits(ratio={"memory": "2"}), ("24Mi", "48Mi"), "raised from 24Mi to 48Mi"),
        ("16Mi", Limits(maximum={"memory": "32Mi"}), ("32Mi", "32Mi"), "a LimitRange allows 32Mi"),
        ("12Mi:48Mi", Limits(), ("12Mi", "48Mi"), ""),
    ],
)
def test_a_memory_limit_that_is_too_small_is_raised_with_a_warning(asked, bounds, wanted, warning):
    found = admitted(pod({**ASKED, "resources": f"memory={asked}"}), replace(DEFAULTS, limits=bounds))
    for each in found.pod["spec"]["initContainers"]:
        assert (each["resources"]["requests"]["memory"], each["resources"]["limits"]["memory"]) == wanted
    assert [warning in each for each in found.warnings] == [True] * bool(warning)
