"""Injection breaks no valid pod: read-only mounts above Konductor's paths, and resources of the pod as a whole."""

from dataclasses import replace

import pytest

from konductor_webhook.injection.inject import inject
from konductor_webhook.injection.limits import limits_of, size_of
from tests.webhook.pods import DEFAULTS, admitted, container, env, named, pod

MUTEX = {"acquire-mutex": "m"}
USUAL = {"/var/run/konductor", "/var/run/konductor-connection"}
MOVED = {"/konductor-run", "/konductor-connection"}


def mounting(annotations, path, source, **mount):
    app = container(volumeMounts=[{"name": "own", "mountPath": path, **mount}])
    return admitted(pod(annotations, containers=[app], volumes=[{"name": "own", **source}]))


@pytest.mark.parametrize(
    "path, source, mount, paths",
    [
        ("/var/run", {"emptyDir": {}}, {"readOnly": True}, MOVED),
        ("/run/", {"hostPath": {"path": "/run"}}, {"readOnly": True}, MOVED),
        ("/var", {"configMap": {"name": "c"}}, {}, MOVED),
        ("/var/run", {"persistentVolumeClaim": {"claimName": "c", "readOnly": True}}, {}, MOVED),
        ("/var/run", {"emptyDir": {}}, {}, {"/var/run/konductor", "/konductor-connection"}),
        ("/var/run/docker.sock", {"hostPath": {"path": "/s"}}, {"readOnly": True}, USUAL),
        ("/var/runner", {"secret": {"secretName": "s"}}, {}, USUAL),
    ],
)
def test_mounts_avoid_a_read_only_volume_above_them(path, source, mount, paths):
    injection = mounting(MUTEX, path, source, **mount)
    app = named(injection.pod, "app")
    assert {each["mountPath"] for each in app["volumeMounts"]} == {path, *paths}
    assert {
        env(app)["KONDUCTOR_CONNECTION_DIR"],
        env(app).get("KONDUCTOR_RUN_DIRECTORY", "/var/run/konductor"),
    } == paths
    assert any("its grants are in /konductor-run" in each for each in injection.warnings) == (paths == MOVED)


def test_so_does_the_connection_of_a_pod_without_annotations():
    injection = mounting(None, "/var/run", {"emptyDir": {}}, readOnly=True)
    assert [each["mountPath"] for each in named(injection.pod, "app")["volumeMounts"]][1:] == ["/konductor-connection"]
    assert not injection.warnings


@pytest.mark.parametrize("names", [(), ("POD_NAME", "POD_UID")])
def test_the_administrator_chooses_the_variables_that_override_those_of_an_image(names):
    variables = env(named(inject(pod(MUTEX), replace(DEFAULTS, pod_variables=names)).pod, "app"))
    assert tuple(name for name in variables if not name.startswith("KONDUCTOR_")) == names
    assert "KONDUCTOR_NODE_NAME" in variables


@pytest.mark.parametrize("annotations", [None, MUTEX])
@pytest.mark.parametrize(
    "program, limit, warns", [("koncli", "24Mi", True), ("koncli", "32Mi", False), ("app", "24Mi", False)]
)
def test_a_memory_limit_that_is_too_low_for_koncli_gets_a_warning(annotations, program, limit, warns):
    app = container(command=[program, "exec"], resources={"limits": {"memory": limit}})
    assert ("koncli needs 32Mi" in str(admitted(pod(annotations, containers=[app])).warnings)) == warns


def with_range(whole, own, **bounds):
    filled = {"default": {"cpu": "1", "memory": "512Mi"}, "defaultRequest": {"cpu": "100m", "memory": "256Mi"}}
    limits = limits_of([{"spec": {"limits": [{"type": "Container", **filled, **bounds}]}}], [])
    sent = pod(MUTEX, resources=whole, containers=[container(resources={"requests": own})])
    injection = inject(sent, replace(DEFAULTS, limits=limits))
    assert inject(injection.pod, replace(DEFAULTS, limits=limits)).pod == injection.pod
    return injection


@pytest.mark.parametrize(
    "whole",
    [
        {"requests": {"cpu": "200m", "memory": "128Mi"}, "limits": {"cpu": "500m", "memory": "256Mi"}},
        {"requests": {"cpu": "50m", "memory": "64Mi"}, "limits": {"cpu": "100m", "memory": "100Mi"}},
        {"requests": {"cpu": "55m", "memory": "70Mi"}},
        {"limits": {"cpu": "100m", "memory": "100Mi"}},
    ],
)
def test_added_containers_get_no_defaults_of_a_limit_range_and_fit_into_the_pod(whole):
    own = {"cpu": "50m", "memory": "64Mi"}
    injection = with_range(whole, own)
    assert not injection.warnings
    for added in injection.pod["spec"]["initContainers"]:
        for name, amount in own.items():
            request, limit = (size_of(added["resources"][part][name]) for part in ("requests", "limits"))
            assert request + size_of(amount) <= size_of(whole.get("requests", own)[name])
            assert 2 * request <= size_of(whole.get("requests", own)[name]), "the keeper runs beside the acquire"
            assert request <= limit <= size_of(whole.get("limits", {}).get(name, "1Ti"))


@pytest.mark.parametrize("bounds", [{"min": {"cpu": "20m"}}, {"maxLimitRequestRatio": {"cpu": "10"}}])
def test_a_pod_without_room_for_what_a_limit_range_demands_gets_a_warning(bounds):
    (warning,) = with_range({"requests": {"cpu": "50m"}}, {"cpu": "50m"}, **bounds).warnings
    assert "request cpu, which spec.resources has no room for" in warning
    assert not with_range({"requests": {"cpu": "100m"}}, {"cpu": "50m"}, **bounds).warnings


@pytest.mark.parametrize("kind", ["Container", "Pod"])
@pytest.mark.parametrize("whole", [{}, {"requests": {"cpu": "300m", "memory": "256Mi"}}])
def test_added_containers_keep_to_a_ratio_that_comes_without_defaults(kind, whole):
    bounds = {"type": kind, "maxLimitRequestRatio": {"cpu": "2", "memory": "2"}}
    defaults = replace(DEFAULTS, limits=limits_of([{"spec": {"limits": [bounds]}}], []))
    app = container(resources={"requests": {"cpu": "100m", "memory": "64Mi"}})
    injection = inject(pod(MUTEX, resources=whole, containers=[app]), defaults)
    resources = named(injection.pod, "konductor-keeper")["resources"]
    assert (set(resources["requests"]), injection.warnings) == (
        set() if whole and kind == "Pod" else {"cpu", "memory"},
        (),
    )
    assert all(
        size_of(limit) <= 2 * size_of(resources["requests"][name]) for name, limit in resources["limits"].items()
    )
