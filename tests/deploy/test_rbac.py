"""RBAC grants exactly the access that the programs use."""

from typing import TYPE_CHECKING

import pytest

import konductor_webhook.kube.cluster
from konductor_core.controller.watches import access
from konductor_core.kube_client import RbacRule
from konductor_core.models.registry import SPECS
from konductor_core.pods.annotations import CONNECTION_SECRET, CONTROLLER, REDIS_CERTIFICATE, WEBHOOK
from tests.deploy.rendering import base, named, render
from tools.deploy import NAMESPACE

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.deploy.rendering import Document

pytestmark = pytest.mark.extended


def granted(documents: tuple[Document, ...], account: str) -> Iterator[tuple[RbacRule, str, str]]:
    """Yield what a service account may do: the rule, the namespace or nothing for all, the object's name or nothing."""
    for binding in documents:
        if binding["kind"] in {"ClusterRoleBinding", "RoleBinding"} and _is_for(binding, account):
            role = named(documents, binding["roleRef"]["kind"], binding["roleRef"]["name"])
            where = binding["metadata"].get("namespace", "")
            for rule in role["rules"]:
                for name in rule.get("resourceNames", [""]):
                    yield from ((each, where, name) for each in _each(rule))


def _is_for(binding: Document, account: str) -> bool:
    subject = {"kind": "ServiceAccount", "name": account, "namespace": NAMESPACE}
    return bool(binding["subjects"] == [subject])


def _each(rule: Document) -> list[RbacRule]:
    return [
        RbacRule(verb, group, resource)
        for verb in rule["verbs"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
    ]


def test_the_controller_is_granted_exactly_what_its_code_does() -> None:
    assert {rule for rule, _, _ in granted(base(), CONTROLLER)} == access.RULES


def test_nothing_is_granted_by_a_wildcard_or_twice() -> None:
    grants = list(granted(base(), CONTROLLER))
    assert len(grants) == len(set(grants))
    assert "*" not in {word for rule, _, name in grants for word in (*rule, name)}


def test_of_all_secrets_the_controller_reads_and_changes_only_those_that_it_makes() -> None:
    reach = {(where, name) for rule, where, name in granted(base(), CONTROLLER) if _reads(rule, "secrets")}
    assert reach == {("", CONNECTION_SECRET), (NAMESPACE, "konductor-redis"), (NAMESPACE, REDIS_CERTIFICATE)}
    with_own = {
        (where, name) for rule, where, name in granted(render("external"), CONTROLLER) if _reads(rule, "secrets")
    }
    assert with_own == {("", CONNECTION_SECRET)}


def _reads(rule: RbacRule, resource: str) -> bool:
    return rule.resource == resource and rule.verb != "create"


def test_the_webhook_is_granted_exactly_what_its_code_does() -> None:
    assert {rule for rule, _, _ in granted(base(), WEBHOOK)} == konductor_webhook.kube.cluster.RULES
    with_given = {rule for rule, _, _ in granted(render("given-certificate"), WEBHOOK)}
    assert with_given == konductor_webhook.kube.cluster.READ_RULES


def test_of_secrets_and_configurations_the_webhook_reaches_only_its_own() -> None:
    for rule, where, name in granted(base(), WEBHOOK):
        assert where == (NAMESPACE if rule.resource in {"secrets", "configmaps"} else "")
        assert name == ("" if rule.verb == "create" or rule in konductor_webhook.kube.cluster.READ_RULES else WEBHOOK)


def test_who_may_view_or_edit_a_namespace_may_do_so_with_every_kind() -> None:
    for role, verbs in (
        ("view", {"get", "list", "watch"}),
        ("edit", {"create", "update", "patch", "delete", "deletecollection"}),
    ):
        found = named(base(), "ClusterRole", f"konductor-{role}")
        assert found["metadata"]["labels"][f"rbac.authorization.k8s.io/aggregate-to-{role}"] == "true"
        (rule,) = found["rules"]
        assert set(rule["resources"]) == {kind.plural for kind in SPECS} | {"waitrecords"}
        assert set(rule["verbs"]) == verbs


def test_users_may_forward_a_port_to_redis_and_to_no_other_pod() -> None:
    role = named(base(), "Role", "konductor-redis-portforward")
    assert {(rule, *each["resourceNames"]) for each in role["rules"] for rule in _each(each)} == {
        (RbacRule("get", "", "pods"), "konductor-redis-0"),
        (RbacRule("get", "", "pods/portforward"), "konductor-redis-0"),
        (RbacRule("create", "", "pods/portforward"), "konductor-redis-0"),
    }


def test_only_the_users_of_the_value_may_do_so() -> None:
    assert not [
        each for each in base() if each["metadata"]["name"] == "konductor-redis-portforward" and "roleRef" in each
    ]
    binding = named(render("everything"), "RoleBinding", "konductor-redis-portforward")
    assert binding["subjects"] == [{"kind": "Group", "name": "data-engineers"}]


def test_gate_kinds_grant_read_access_to_just_those() -> None:
    documents = render("", "controller.gateKinds={clusters.postgresql.cnpg.io,persistentvolumeclaims}")
    resources = (("postgresql.cnpg.io", "clusters"), ("", "persistentvolumeclaims"))
    added = {rule for rule, _, _ in granted(documents, CONTROLLER)} - access.RULES
    assert added == {RbacRule(verb, *resource) for verb in ("get", "list", "watch") for resource in resources}
    (container,) = named(documents, "Deployment", CONTROLLER)["spec"]["template"]["spec"]["containers"]
    assert {"name": "KONDUCTOR_GATE_KINDS", "value": "clusters.postgresql.cnpg.io,persistentvolumeclaims"} in container[
        "env"
    ]


@pytest.mark.parametrize("entry", ["secrets", "secrets.", "secrets.v1", "*", "pods/exec"])
def test_gate_kinds_never_grant_secrets(entry: str) -> None:
    with pytest.raises(RuntimeError, match="gateKinds"):
        render("", f"controller.gateKinds={{{entry}}}")
