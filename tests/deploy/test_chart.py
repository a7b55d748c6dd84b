"""The chart says what it can be told, refuses the rest, and is kept with the code."""

import json
import re
from typing import TYPE_CHECKING, Any

import pytest
import yaml

import konductor_core.controller.main
import konductor_webhook.main
from konductor_core import __version__
from konductor_core.pods.annotations import REDIS_CERTIFICATE
from konductor_core.settings.config import IN_CLUSTER_URL
from tests.deploy.rendering import CHART, VALUES, containers, documents, named, pods, render, run
from tests.support import needs
from tools.deploy import template
from tools.stamps import REGISTRY, VERSION
from tools.values_schema import comments

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    import click

    from tests.deploy.rendering import Document

pytestmark = pytest.mark.extended


TEXT = (CHART / "values.yaml").read_text(encoding="utf-8")


def leaves(values: Document, path: str = "") -> Iterator[str]:
    """Yield the path of every value; a group of which no line has a comment is one value."""
    described = comments(TEXT)
    for name, value in values.items():
        here = f"{path}.{name}".strip(".")
        if isinstance(value, dict) and any(described.get(f"{here}.{each}") for each in value):
            yield from leaves(value, here)
        else:
            yield here


def env(documents: tuple[Document, ...]) -> dict[str, Any]:
    """Return the variables of the controller."""
    (controller,) = pods(documents)["konductor-controller"]["spec"]["containers"]
    return {each["name"]: each.get("value", each.get("valueFrom")) for each in controller["env"]}


@pytest.mark.parametrize("values", ["", *VALUES])
def test_helm_finds_nothing_to_complain_about(values: str) -> None:
    arguments = ["--values", str(VALUES[values])] if values else []
    done = run("helm", "lint", "--strict", str(CHART), *arguments)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "[WARNING]" not in done.stdout


def test_every_value_has_a_comment() -> None:
    assert [path for path in leaves(yaml.safe_load(TEXT)) if not comments(TEXT).get(path)] == []


def test_the_chart_is_of_the_version_of_the_code_and_so_are_its_images() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text(encoding="utf-8"))
    assert (chart["version"], chart["appVersion"]) == (VERSION, VERSION)
    for container in containers(pods(render())["konductor-controller"]):
        assert container["image"] == f"{REGISTRY}/konductor:{VERSION}"


def test_a_digest_pins_an_image_until_another_tag_is_chosen() -> None:
    digest = f"sha256:{'a' * 64}"
    pinned = (f"image.digests.konductor={digest}", f"image.digests.slim={digest}", "image.registry=r.example")
    (webhook,) = containers(pods(render("", *pinned))["konductor-webhook"])
    assert webhook["image"] == f"r.example/konductor:{VERSION}@{digest}"
    sidecar = next(each["value"] for each in webhook["env"] if each["name"] == "KONDUCTOR_SIDECAR_IMAGE")
    assert sidecar == f"r.example/konductor-slim:{VERSION}@{digest}"
    (webhook,) = containers(pods(render("", *pinned, "image.tag=main"))["konductor-webhook"])
    assert webhook["image"] == "r.example/konductor:main"


@pytest.mark.parametrize(
    "setting",
    [
        "controller.replica=3",
        "image.digests.slim=latest",
        "controller.replicas=0",
        "controller.replicas=two",
        "controller.tenancy=each",
        "webhook.connect=none",
        "webhook.sidecar.inject=never",
        "redis.maxmemory=lots",
        "redis.userId=0",
        "image.pullPolicy=always",
        "networkPolicy.apiServerPorts={0}",
    ],
)
def test_a_bad_value_is_refused_by_its_name(setting: str) -> None:
    done = run("helm", "template", "konductor", str(CHART), "--set", setting)
    assert done.returncode != 0
    assert re.split(r"[.=]", setting)[1] in done.stderr


def test_images_with_names_of_their_own_are_pulled_by_tag():
    digest = "sha256:" + "0" * 64
    made = render("", "image.full=example.org/a", "image.slim=example.org/b", f"image.digests.konductor={digest}")
    controller, webhook = (containers(pods(made)[f"konductor-{name}"]) for name in ("controller", "webhook"))
    assert {each["image"] for each in (*controller, *webhook)} == {f"example.org/a:{__version__}"}
    assert {"name": "KONDUCTOR_SIDECAR_IMAGE", "value": f"example.org/b:{__version__}"} in webhook[0]["env"]


def test_an_empty_list_of_ports_allows_all_ports():
    needs.program("helm")
    own = ("--set", "redis.enabled=false,externalRedis.secretName=s")
    made = documents(template(CHART, *own, "--set-json", "externalRedis.ports=[],networkPolicy.apiServerPorts=[]"))
    assert named(made, "NetworkPolicy", "konductor-controller")["spec"]["egress"][1:] == [{"ports": None}] * 2


def test_an_amount_can_be_a_number(tmp_path: Path) -> None:
    needs.program("helm")
    values = tmp_path / "values.yaml"
    values.write_text(
        "controller: {quotas: {connections: 1000000, memory: 0}}\n"
        "redis: {maxmemory: 2147483648}\n"
        "webhook: {sidecar: {user: 1000660000}}\n",
        encoding="utf-8",
    )
    made = documents(template(CHART, "--values", str(values)))
    assert "maxmemory 2147483648" in named(made, "ConfigMap", "konductor-redis")["data"]["redis.conf"].splitlines()
    variables = env(made)
    assert variables["KONDUCTOR_REDIS_MAXMEMORY"] == "2147483648"
    assert variables["KONDUCTOR_CONNECTION_QUOTA"] == "1000000"
    assert variables["KONDUCTOR_MEMORY_QUOTA"] == "0"
    (webhook,) = containers(pods(made)["konductor-webhook"])
    assert {"name": "KONDUCTOR_SIDECAR_USER", "value": "1000660000"} in webhook["env"]


def test_without_peers_that_may_read_them_metrics_are_closed() -> None:
    made = render("", "networkPolicy.metricsFrom=null")
    for name in ("konductor-controller", "konductor-webhook"):
        rules = named(made, "NetworkPolicy", name)["spec"].get("ingress") or []
        assert {"port": "http"} not in [port for rule in rules for port in rule["ports"]]


def test_without_its_own_redis_the_chart_asks_for_another() -> None:
    done = run("helm", "template", "konductor", str(CHART), "--set", "redis.enabled=false")
    assert "externalRedis.secretName is empty: with redis.enabled=false, name the Secret" in done.stderr


def test_the_schema_describes_every_value_and_allows_no_other() -> None:
    schema = json.loads((CHART / "values.schema.json").read_text(encoding="utf-8"))

    def check(node: Document, value: Any) -> None:
        if isinstance(value, dict) and node["additionalProperties"] is False:
            assert node["properties"].keys() - {"global"} == value.keys()
            for name, each in value.items():
                check(node["properties"][name], each)

    check(schema, yaml.safe_load(TEXT))


FIXED = {"KONDUCTOR_LISTEN", "KONDUCTOR_WEBHOOK_LISTEN", "KONDUCTOR_WEBHOOK_HEALTH_PORT", "KUBECONFIG"}
"""Ports that Services and probes know, and what is only for outside a cluster."""


@pytest.mark.parametrize(
    "name, program",
    [("controller", konductor_core.controller.main.command), ("webhook", konductor_webhook.main.command)],
)
def test_whatever_a_program_can_be_told_can_be_a_value(name: str, program: click.Command) -> None:
    (container,) = pods(render("given-certificate"))[f"konductor-{name}"]["spec"]["containers"]
    known = {str(each.envvar) for each in program.params if each.envvar} - FIXED
    assert known - {each["name"] for each in container["env"]} == set()


def test_the_controller_finds_redis_where_clients_in_the_cluster_look_for_it() -> None:
    assert env(render())["KONDUCTOR_REDIS_URL"] == IN_CLUSTER_URL


@pytest.mark.parametrize(
    "values, secret, whose",
    [("everything", REDIS_CERTIFICATE, "own"), ("given-certificate", "certificate-of-redis", "given")],
)
def test_with_tls_redis_and_the_controller_share_a_certificate(values: str, secret: str, whose: str) -> None:
    documents = render(values)
    config = named(documents, "ConfigMap", "konductor-redis")["data"]["redis.conf"].splitlines()
    assert {"tls-port 6380", "tls-auth-clients no"} <= set(config)
    (volume,) = (each for each in pods(documents)["konductor-redis"]["spec"]["volumes"] if "secret" in each)
    assert volume["secret"]["secretName"] == secret
    assert {each["key"] for each in volume["secret"]["items"]} == {"tls.crt", "tls.key", "ca.crt"}
    assert env(documents)["KONDUCTOR_REDIS_URL"] == "rediss://konductor-redis.konductor-system.svc:6380/0"
    assert env(documents)["KONDUCTOR_REDIS_CA"]["secretKeyRef"]["name"] == secret
    assert env(documents)["KONDUCTOR_REDIS_TLS"] == whose


def test_a_redis_of_ones_own_replaces_the_one_that_comes_with_konductor() -> None:
    documents = render("external")
    assert not [each for each in documents if each["metadata"]["name"] == "konductor-redis"]
    assert env(documents)["KONDUCTOR_REDIS_URL"] == {"secretKeyRef": {"name": "our-redis", "key": "redis-url"}}
    assert "initContainers" not in pods(documents)["konductor-controller"]["spec"]
    assert env(documents).keys() >= {"KONDUCTOR_REDIS_CA", "KONDUCTOR_REDIS_CERT_FILE", "KONDUCTOR_REDIS_KEY_FILE"}


def test_redis_forgets_nothing_and_evicts_nothing() -> None:
    config = named(render(), "ConfigMap", "konductor-redis")["data"]["redis.conf"].splitlines()
    assert {"appendonly yes", "appendfsync always", "maxmemory-policy noeviction", "dir /data"} <= set(config)


def test_redis_without_a_volume_does_not_wait_for_the_disk() -> None:
    documents = render("", "redis.persistence.enabled=false")
    assert "appendfsync everysec" in named(documents, "ConfigMap", "konductor-redis")["data"]["redis.conf"]


@pytest.mark.parametrize(
    "values, number",
    [
        ((), None),
        (("redis.enabled=false", "externalRedis.secretName=ours"), None),
        (("controller.minReplicas=0",), "0"),
        (("controller.minReplicas=2",), "2"),
        (("redis.replicas=3",), "1"),
        (("redis.replicas=3", "controller.minReplicas=0"), "1"),
        (("redis.replicas=3", "controller.minReplicas=2"), "2"),
    ],
)
def test_the_controller_gets_a_number_of_replicas_only_if_one_is_written_or_the_chart_has_replicas(values, number):
    assert env(render("", *values)).get("KONDUCTOR_MIN_REPLICAS") == number


def test_a_change_of_the_configuration_restarts_redis() -> None:
    def checksum(*settings: str) -> str:
        annotations = pods(render("", *settings))["konductor-redis"]["metadata"]["annotations"]
        return str(annotations["checksum/config"])

    assert checksum() == checksum("controller.replicas=3")
    assert checksum() != checksum("redis.maxmemory=1gb")


def test_no_password_is_in_what_the_chart_makes() -> None:
    for values in ("", *VALUES):
        assert not [each for each in render(values) if each["kind"] == "Secret"]


def test_the_notes_say_what_to_do_next() -> None:
    done = run("helm", "install", "konductor", str(CHART), "--dry-run=client", "--namespace", "konductor-system")
    assert done.returncode == 0, done.stderr
    notes = done.stdout.partition("NOTES:")[2]
    assert "kubectl -n konductor-system rollout status deployment/konductor-controller" in notes
