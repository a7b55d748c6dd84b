"""Entries of what a cluster offers: annotations, injected variables, routes, chart values, CRD fields and metrics."""

import json
import re
from typing import TYPE_CHECKING, Any

import yaml

from konductor_core.conditions.evaluate import GATES_FROM
from konductor_core.controller.observability.monitoring import Metrics
from konductor_core.models.crd_schema import crds
from konductor_core.pods import annotations as marks
from konductor_core.values.guests import SHARED_WITH
from konductor_core.values.kube_objects import JOB_INDEX, JOB_UID
from konductor_webhook.injection.containers import Defaults
from konductor_webhook.injection.inject import inject
from konductor_webhook.server.app import Metrics as WebhookMetrics
from tools.surface.entries import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from tools.surface.entries import Entry

__all__ = ["entries"]


def entries() -> Iterator[Entry]:
    """Yield the entries."""
    names = [
        *marks.Annotation,
        GATES_FROM,
        SHARED_WITH,
        *(each for each in vars(marks).values() if isinstance(each, str)),
    ]
    yield from (("annotations and labels", str(name)) for name in names if re.fullmatch(r"konductor\.io/\S+", name))
    yield from _injected()
    yield from _routes()
    for name, schema in json.loads(_read("deploy/chart/values.schema.json"))["properties"].items():
        yield from (("chart " + name, item) for item in _fields(schema, name))
    for kind, crd in crds().items():
        yield from ((f"crd {kind}", name) for name in crd["spec"]["names"]["shortNames"])
        for version in crd["spec"]["versions"]:
            for part in ("spec", "status"):
                schema = version["schema"]["openAPIV3Schema"]["properties"][part]
                yield from ((f"crd {kind} {version['name']} {part}", item) for item in _fields(schema, ""))
    for registry in (Metrics(1).registry, WebhookMetrics().registry):
        for collector in registry._collector_to_names:  # noqa: SLF001 - only a collector knows its labels
            for family in collector.collect():
                labels = getattr(collector, "_labelnames", None) or getattr(family, "_labelnames", ())
                yield from ((f"metric {family.name}", item) for item in (f"type={family.type}", *labels))
    yield from (("alerts", name) for name in re.findall(r"alert: (\w+)", _read("deploy/chart/files/alerts.yaml")))


def _injected() -> Iterator[Entry]:
    """Yield the variables and mounts that an app gets whose command does not name Konductor."""
    asking = {"konductor.io/acquire-mutex": "m", "konductor.io/holder": "h"}
    pods = {
        "plain pod": {},
        "annotated pod": {"annotations": asking},
        "pod of a run": {"annotations": {"konductor.io/run": "r"}},
        "pod of an Indexed Job": {"annotations": {JOB_INDEX: "0"}, "labels": {JOB_UID: "u"}},
    }
    spec = {"restartPolicy": "Never", "containers": [{"name": "app", "image": "app", "command": ["python", "app.py"]}]}
    defaults = Defaults("image", namespace={"labels": {"konductor.io/enabled": "true"}})  # which gives every variable
    for name, metadata in pods.items():
        (app,) = inject({"metadata": metadata, "spec": spec}, defaults).pod["spec"]["containers"]
        yield from ((f"injected {name}", each["name"]) for each in app["env"])
        yield from ((f"injected {name}", each["mountPath"]) for each in app.get("volumeMounts", ()))


def _routes() -> Iterator[Entry]:
    """Yield the routes of the servers. The tests of the local API validate its replies against the description."""
    for server in ("konductor_core/controller", "webhook"):
        source = "".join(path.read_text(encoding="utf-8") for path in (ROOT / server).rglob("*.py"))
        found = re.findall(r'add_get\("(/\w+)"', source)
        yield from ((f"routes of the {server.rpartition('/')[2]}", path) for path in found)
    api = yaml.safe_load(_read("docs/local-api.yaml"))
    for path, methods in api["paths"].items():
        for method in methods.keys() - {"parameters"}:
            subject, operation = f"route {method.upper()} {path}", methods[method]
            for place, message in (("body", operation.get("requestBody")), ("reply", operation["responses"]["200"])):
                content = _resolved(message or {}, api).get("content", {}).get("application/json", {})
                yield from ((subject, item) for item in _fields(content.get("schema", {}), place, api))


def _fields(schema: Mapping[str, Any], path: str, document: Mapping[str, Any] | None = None) -> Iterator[str]:
    """Yield the paths of a JSON schema, and the choices of each. References lead into `document`."""
    schema = _resolved(schema, document or {})
    yield from [path] if path else []
    yield from (f"{path}={choice}" for choice in schema.get("enum", ()))
    for name, each in schema.get("properties", {}).items():
        yield from _fields(each, f"{path}.{name}", document)
    if "items" in schema:
        yield from _fields(schema["items"], f"{path}[]", document)
    for each in (*schema.get("allOf", ()), *schema.get("anyOf", ()), *schema.get("oneOf", ())):
        yield from _fields(each, path, document)


def _resolved(node: Mapping[str, Any], document: Mapping[str, Any]) -> Mapping[str, Any]:
    if "$ref" not in node:
        return node
    for name in node["$ref"].split("/")[1:]:
        document = document[name]
    return document


def _read(name: str) -> str:
    return (ROOT / name).read_text(encoding="utf-8")
