"""The webhook configurations: fail closed for annotated pods, ignore failures for all other requests."""

import pytest

from konductor_core.models import SPECS
from konductor_webhook.server.configuration import configurations
from konductor_webhook.validation.templates import TEMPLATES
from tests.deploy.rendering import against_kubernetes

MUTATING, VALIDATING = configurations("konductor-system")
WEBHOOKS = {each["name"].partition(".")[0]: each for each in (*MUTATING["webhooks"], *VALIDATING["webhooks"])}


@pytest.mark.parametrize("version", ["1.30", "1.36"])
def test_the_configurations_are_valid(version: str) -> None:
    assert against_kubernetes(MUTATING, version) == []
    assert against_kubernetes(VALIDATING, version) == []


def test_only_pods_that_ask_for_something_are_refused_while_the_webhook_is_away() -> None:
    policies = {name: each["failurePolicy"] for name, each in WEBHOOKS.items()}
    assert policies == {
        "pods": "Fail",
        **dict.fromkeys(
            ("environment", "templates", "cronjobs", "barepods", "objects", "endedpods", "endedjobs"), "Ignore"
        ),
    }
    assert "annotations.exists" in WEBHOOKS["pods"]["matchConditions"][0]["expression"]


def test_nothing_is_changed_but_pods_that_are_being_created() -> None:
    for webhook in MUTATING["webhooks"]:
        assert webhook["reinvocationPolicy"] == "IfNeeded"
        for rule in webhook["rules"]:
            assert (rule["operations"], rule["resources"]) == (["CREATE"], ["pods"])


@pytest.mark.parametrize("name", list(WEBHOOKS))
def test_every_webhook_keeps_out_of_its_own_namespace_and_the_systems_and_those_that_opt_out(name: str) -> None:
    webhook = WEBHOOKS[name]
    own, out = webhook["namespaceSelector"]["matchExpressions"][:2]
    assert own == {
        "key": "kubernetes.io/metadata.name",
        "operator": "NotIn",
        "values": ["konductor-system", "kube-system"],
    }
    assert out == {"key": "konductor.io/enabled", "operator": "NotIn", "values": ["false", "False", "FALSE"]}
    assert webhook["sideEffects"] == ("NoneOnDryRun" if name.startswith("ended") else "None")
    assert webhook["timeoutSeconds"] <= 10
    assert "caBundle" not in webhook["clientConfig"]


def test_the_environment_is_for_namespaces_that_ask_for_it() -> None:
    asked = {"key": "konductor.io/enabled", "operator": "In", "values": ["true", "True", "TRUE"]}
    assert WEBHOOKS["environment"]["namespaceSelector"]["matchExpressions"][3:] == [asked]
    assert WEBHOOKS["pods"]["namespaceSelector"]["matchExpressions"][3:] == []


def test_no_pod_is_reviewed_twice_unless_it_changes_in_between() -> None:
    (condition,) = WEBHOOKS["environment"]["matchConditions"]
    assert "!('konductor.io/status' in object.metadata.annotations)" in condition["expression"]
    misplaced = WEBHOOKS["barepods"]["matchConditions"][1]["expression"]
    assert "!k.startsWith('konductor.io/')" in misplaced
    assert "k != 'konductor.io/coordinated'" in misplaced


def test_all_that_can_be_judged_is_sent_to_be_judged() -> None:
    sent = {
        (group, resource)
        for webhook in VALIDATING["webhooks"]
        for rule in webhook["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
    }
    templates = {(group, f"{kind.lower()}s") for group, kind in TEMPLATES}
    assert sent == templates | {("", "pods")} | {("konductor.io", kind.plural) for kind in SPECS}
