"""The chart with three servers of Redis, and on AKS, GKE and OpenShift."""

import json

import pytest

from konductor_core.settings.redis_url import parse_redis_url
from tests.deploy.rendering import CHART, containers, documents, named, pods, render
from tools.deploy import template

pytestmark = pytest.mark.extended


def variables(rendered, name):
    return {each["name"]: each.get("value") for each in pods(rendered)[name]["spec"]["containers"][0]["env"]}


def test_three_servers_are_spread_have_a_budget_and_acknowledge_grants():
    rendered = render("replicated")
    (spread,) = pods(rendered)["konductor-redis"]["spec"]["topologySpreadConstraints"]
    assert (spread["topologyKey"], spread["whenUnsatisfiable"]) == ("kubernetes.io/hostname", "DoNotSchedule")
    assert named(rendered, "PodDisruptionBudget", "konductor-redis")["spec"]["maxUnavailable"] == 1
    given = variables(rendered, "konductor-controller")
    url = parse_redis_url(given["KONDUCTOR_REDIS_URL"])
    assert (url.topology, url.tls, given["KONDUCTOR_MIN_REPLICAS"]) == ("sentinel", True, "1")
    assert all(named(rendered, "Service", host.partition(".")[0]) for host, _ in url.hosts)
    assert " +sentinel|replicas" in json.dumps(rendered)


def test_two_servers_are_refused():
    with pytest.raises(RuntimeError, match=r"redis[/.]replicas"):
        render("", "redis.replicas=2")


def test_autoscalers_leave_a_single_server_alone_unless_the_values_say_otherwise():
    key = "cluster-autoscaler.kubernetes.io/safe-to-evict"
    assert pods(render())["konductor-redis"]["metadata"]["annotations"][key] == "false"
    assert key not in pods(render("replicated"))["konductor-redis"]["metadata"]["annotations"]
    own = documents(template(CHART, "--set-json", f'redis.podAnnotations={{"{key}": "true"}}'))
    assert pods(own)["konductor-redis"]["metadata"]["annotations"][key] == "true"


@pytest.mark.parametrize("name", ["konductor-controller", "konductor-webhook"])
def test_dns_may_be_anywhere_and_on_openshifts_port(name):
    (rule,) = (each for each in named(render(), "NetworkPolicy", name)["spec"]["egress"] if "53" in str(each["ports"]))
    assert "to" not in rule
    assert {(each["port"], each["protocol"]) for each in rule["ports"]} == {
        (port, protocol) for port in (53, 5353) for protocol in ("UDP", "TCP")
    }


@pytest.mark.parametrize(
    "arguments,has_ids",
    [
        ((), True),
        (("--api-versions=security.openshift.io/v1",), False),
        (("--set=openshift=true",), False),
        (("--api-versions=security.openshift.io/v1", "--set=openshift=false"), True),
    ],
)
def test_on_openshift_the_platform_chooses_the_user_ids(arguments, has_ids):
    render()  # skips without Helm
    rendered = documents(template(CHART, "--set=redis.replicas=3", *arguments))
    for pod in pods(rendered).values():
        contexts = [each["securityContext"] for each in (pod["spec"], *containers(pod))]
        assert any({"runAsUser", "runAsGroup", "fsGroup"} & each.keys() for each in contexts) == has_ids
    assert (variables(rendered, "konductor-webhook")["KONDUCTOR_SIDECAR_USER"] != "none") == has_ids


@pytest.mark.parametrize("settings,port", [((), 10250), (("webhook.hostNetwork=true", "webhook.port=9443"), 9443)])
def test_the_webhook_listens_on_the_port_of_the_values(settings, port):
    rendered = render("", *settings)
    spec = pods(rendered)["konductor-webhook"]["spec"]
    assert spec["containers"][0]["ports"][0] == {"name": "https", "containerPort": port}
    assert variables(rendered, "konductor-webhook")["KONDUCTOR_WEBHOOK_LISTEN"] == f":{port}"
    assert spec.get("hostNetwork", False) == bool(settings)


def test_on_the_hosts_network_the_port_of_the_kubelet_is_refused():
    with pytest.raises(RuntimeError, match="the kubelet has port 10250"):
        render("", "webhook.hostNetwork=true")


@pytest.mark.parametrize("given", [{}, {"cert-manager.io/inject-ca-from": "a/b"}])
def test_aks_leaves_the_webhooks_alone_and_they_spare_only_its_namespaces(given):
    rendered = documents(template(CHART, "--set-json", f"webhook.configurationAnnotations={json.dumps(given)}"))
    policy = named(rendered, "ValidatingAdmissionPolicy", "konductor-guarded-pods")["spec"]["matchConstraints"]
    selectors = [policy["namespaceSelector"]]
    for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"):
        configuration = named(rendered, kind, "konductor-webhook")
        assert configuration["metadata"]["annotations"] == {"admissions.enforcer/disabled": "true", **given}
        selectors += [webhook["namespaceSelector"] for webhook in configuration["webhooks"]]
    for selector in selectors:
        others = [term for term in selector["matchExpressions"] if not term["key"].endswith(("/enabled", ".name"))]
        assert others == [{"key": "kubernetes.azure.com/managedby", "operator": "NotIn", "values": ["aks"]}]


def test_a_policy_covers_each_namespace_that_the_webhook_ignores_and_goes_with_the_release():
    rendered = documents(template(CHART, "--namespace", "elsewhere"))
    policy, *bindings = (each for each in rendered if each["metadata"]["name"].startswith("konductor-ignored-"))
    (webhook, *_) = named(rendered, "MutatingWebhookConfiguration", "konductor-webhook")["webhooks"]
    ignored = {term["key"]: term["values"] for term in webhook["namespaceSelector"]["matchExpressions"]}
    opt_out = {"key": "konductor.io/enabled", "operator": "NotIn", "values": ignored.pop("konductor.io/enabled")}
    assert policy["spec"]["matchConstraints"]["namespaceSelector"] == {"matchExpressions": [opt_out]}
    assert [binding["spec"]["matchResources"]["namespaceSelector"]["matchExpressions"] for binding in bindings] == [
        [{"key": key, "operator": "In", "values": values}] for key, values in ignored.items()
    ]
    assert "elsewhere" in ignored["kubernetes.io/metadata.name"]
    assert not any("annotations" in each["metadata"] for each in (policy, *bindings))  # as helm.sh/resource-policy


@pytest.mark.parametrize("component", ["controller", "webhook"])
def test_extra_env_replaces_a_variable_of_the_chart_and_no_other(component):
    secret = {"secretKeyRef": {"name": "ours", "key": "url"}}
    extra = [{"name": "KONDUCTOR_REDIS_URL", "valueFrom": secret}, {"name": "KONDUCTOR_LOG_LEVEL_2", "value": "1"}]
    changed = documents(template(CHART, "--set-json", f"{component}.extraEnv={json.dumps(extra)}"))
    before, after = (
        pods(each)[f"konductor-{component}"]["spec"]["containers"][0]["env"] for each in (render(), changed)
    )
    assert after == [variable for variable in before if variable["name"] != "KONDUCTOR_REDIS_URL"] + extra


def test_a_number_in_extra_env_becomes_the_text_that_kubernetes_needs():
    given = "controller.extraEnv[0].name=KONDUCTOR_WORKERS,controller.extraEnv[0].value=16"
    (container,) = pods(documents(template(CHART, "--set", given)))["konductor-controller"]["spec"]["containers"]
    assert container["env"][-1] == {"name": "KONDUCTOR_WORKERS", "value": "16"}


def test_the_policy_for_gated_pods_spares_a_bypass_and_goes_with_the_release():
    rendered = documents(template(CHART))
    policy, binding = (each for each in rendered if each["metadata"]["name"] == "konductor-gated-pods")
    constraints = policy["spec"]["matchConstraints"]
    (webhook, *_) = named(rendered, "MutatingWebhookConfiguration", "konductor-webhook")["webhooks"]
    (opt_out,) = constraints["namespaceSelector"]["matchExpressions"]
    assert opt_out["key"] == "konductor.io/enabled"
    assert opt_out in webhook["namespaceSelector"]["matchExpressions"]
    assert [(rule["operations"], rule["resources"]) for rule in constraints["resourceRules"]] == [
        (["UPDATE"], ["pods"])
    ]
    assert not any("annotations" in each["metadata"] for each in (policy, binding))  # as helm.sh/resource-policy
