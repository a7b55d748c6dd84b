"""Repeated injection of a pod that other webhooks and the API server have changed since."""

import copy
from typing import Any

import pytest

from konductor_webhook.injection.inject import inject
from tests.webhook.pods import (
    DEFAULTS,
    Pod,
    admitted,
    container,
    env,
    init_names,
    injected,
    kubernetes_defaults,
    named,
    pod,
)

ALL = {
    "wait-barrier": "a,b:1m",
    "acquire-semaphore": "s",
    "arrive-barrier": "c",
    "arrive-on": "start",
    "api": "true",
    "holder": "me-$(POD_NAME)",
    "init-first": "mesh",
}
OURS = [
    "konductor-wait-barrier-a",
    "konductor-keeper",
    "konductor-acquire",
    "konductor-arrive-barrier-c",
]


def again(found: Pod) -> Pod:
    return dict(inject(found, DEFAULTS).pod)


def changed(found: Pod, name: str, **fields: Any) -> Pod:
    """Return the pod with other fields in one of its init containers; None takes a field away."""
    found = copy.deepcopy(found)
    for each in found["spec"]["initContainers"]:
        if each["name"] == name:
            each.update(fields)
            for key in [key for key, value in each.items() if value is None]:
                del each[key]
    return found


def test_the_input_is_left_as_it_was() -> None:
    sent = pod(ALL, initContainers=[container("own")])
    before = copy.deepcopy(sent)
    inject(sent, DEFAULTS)
    assert sent == before


def test_what_the_api_server_fills_in_is_no_reason_to_change_anything() -> None:
    filled = kubernetes_defaults()(injected(ALL, initContainers=[container("own")]))
    assert again(filled) == filled


def test_added_containers_have_the_token_that_the_api_server_would_add_and_then_ask_again() -> None:
    token = {"name": "kube-api-access-x7k2p", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}
    volume = {"name": token["name"], "emptyDir": {}}
    found = injected(ALL, containers=[container(volumeMounts=[token])], volumes=[volume])
    assert [each["volumeMounts"].count(token) for each in found["spec"]["initContainers"]] == [1] * 3
    own = injected(ALL, containers=[container(volumeMounts=[{**token, "name": "own"}])], volumes=[{"name": "own"}])
    assert "own" not in {mount["name"] for each in own["spec"]["initContainers"] for mount in each["volumeMounts"]}


def test_what_another_webhook_adds_to_all_containers_stays_in_ours() -> None:
    found = injected(ALL)
    extra = [{"name": "AWS_ROLE_ARN", "value": "x"}]
    mount = {"name": "token", "mountPath": "/var/run/secrets/token"}
    for each in found["spec"]["initContainers"]:
        each["env"] = [*extra, *each["env"]]
        each["volumeMounts"] = [*each["volumeMounts"], mount]
        each["image"] = "mirror.example/" + each["image"]
    found["spec"]["volumes"].append({"name": "token", "emptyDir": {}})
    assert again(found) == found


def test_a_container_that_another_webhook_puts_first_moves_to_its_place() -> None:
    found = injected(ALL, initContainers=[container("own")])
    found["spec"]["initContainers"] = [container("late"), *found["spec"]["initContainers"], container("mesh")]
    assert init_names(again(found)) == ["mesh", *OURS[:1], "late", "own", *OURS[1:]]


def test_containers_that_were_shuffled_or_taken_away_are_put_right() -> None:
    found = injected(ALL, initContainers=[container("own")])
    whole = copy.deepcopy(found)
    found["spec"]["initContainers"] = found["spec"]["initContainers"][-2::-2]
    found["spec"]["volumes"] = []
    assert init_names(again(found)) == [name for name in init_names(whole) if name in {*OURS, *init_names(found)}]
    assert again(found)["spec"]["volumes"] == whole["spec"]["volumes"]


@pytest.mark.parametrize(
    "fields",
    [
        {"args": ["keep"]},
        {"command": ["/vault/vault-env"], "args": ["konductor-sidecar", "keep"]},
        {"env": []},
        {"env": None},
        {"lifecycle": None},
        {"restartPolicy": None},
        {"volumeMounts": [{"name": "konductor-run", "mountPath": "/elsewhere"}]},
    ],
)
def test_what_our_containers_cannot_do_without_comes_back(fields: dict[str, Any]) -> None:
    whole = injected(ALL)
    keeper = named(again(changed(whole, "konductor-keeper", **fields)), "konductor-keeper")
    for key in ("command", "args", "restartPolicy"):
        assert keeper[key] == named(whole, "konductor-keeper")[key]
    assert env(keeper) == env(named(whole, "konductor-keeper"))
    assert {"name": "konductor-run", "mountPath": "/var/run/konductor"} in keeper["volumeMounts"]


def test_a_new_container_of_another_webhook_gets_the_variables_too() -> None:
    found = injected(ALL)
    found["spec"]["containers"].append(container("late"))
    late = named(again(found), "late")
    assert env(late) == env(named(found, "app"))
    assert late["volumeMounts"][0]["readOnly"] is True


def test_a_copied_pod_that_asks_for_something_else_loses_what_it_no_longer_asks_for() -> None:
    copied = injected({"wait-barrier": "a", "acquire-semaphore": "s"})
    copied["metadata"]["annotations"] = {"konductor.io/wait-barrier": "z"}
    assert init_names(again(copied)) == ["konductor-wait-barrier-z"]


def test_a_volume_on_disk_becomes_one_in_memory() -> None:
    found = injected(ALL, volumes=[{"name": "konductor-run", "emptyDir": {}}])
    assert found["spec"]["volumes"] == [
        {"name": "konductor-run", "emptyDir": {"medium": "Memory", "sizeLimit": "4Mi"}},
        {"name": "konductor-files", "secret": {"secretName": "konductor-connection", "optional": True}},
    ]


def test_the_status_annotation_only_reports() -> None:
    sent = pod({**ALL, "status": "waits for nothing"})
    assert admitted(sent).pod == admitted(pod(ALL)).pod


def test_a_startup_probe_of_another_webhook_stays():
    probed = changed(injected(ALL), "konductor-keeper", startupProbe={"exec": {"command": ["/agent/started"]}})
    assert again(probed) == probed


def test_an_image_that_another_webhook_has_moved_to_a_mirror_changes_nothing():
    found = injected(ALL)
    for each in found["spec"]["initContainers"]:
        each["image"] = "mirror.example/slim:1"
    assert again(found) == found
