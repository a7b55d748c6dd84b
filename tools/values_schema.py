"""deploy/chart/values.yaml as a JSON schema: names and types from its values, descriptions from its comments.

What the defaults cannot say, such as the choices of a word, is in `_MORE`.
"""

import json
import re
from typing import Any, Final

import yaml

from konductor_core.controller.settings import GATE_KIND_PATTERN
from konductor_core.values.durations import DURATION_PATTERN
from konductor_webhook.injection.environment import POD_VARIABLES

__all__ = ["comments", "values_schema"]

_KEY: Final = re.compile(r"^( *)([A-Za-z]\w*):")
_COMMENT: Final = re.compile(r"^ *# ?(.*)$")
_TYPES: Final = {bool: "boolean", int: "integer", str: "string"}
_PULL: Final = {"enum": ["Always", "IfNotPresent", "Never"]}
_PORT: Final = {"type": "integer", "minimum": 1, "maximum": 65535}
_TEXT: Final = {"type": "string"}
_DIGEST: Final = {"pattern": "^(sha256:[0-9a-f]{64})?$"}
_LABELS: Final = {"type": "object", "properties": {}, "additionalProperties": _TEXT}
_OBJECTS: Final = {"type": "array", "items": {"type": "object"}}
_OR_NUMBER: Final = {"type": ["string", "integer"], "minimum": 0}
_QUOTA: Final = {**_OR_NUMBER, "pattern": "^(100|[1-9]?[0-9])%$|^[0-9]+([kmg]b?)?$"}
_FREE: Final = {"type": "object", "properties": {}, "additionalProperties": True}

_MORE: Final[dict[str, dict[str, Any]]] = {
    "affinity": _FREE,
    "apiServerPorts": {"items": _PORT},
    "extraEnv": _OBJECTS,
    "externalRedis.ports": {"items": _PORT},
    "image.digests.konductor": _DIGEST,
    "image.digests.slim": _DIGEST,
    "image.registry": {"minLength": 1},
    "configurationAnnotations": _LABELS,
    "imagePullPolicy": _PULL,
    "labels": _LABELS,
    "linger": {"pattern": DURATION_PATTERN},
    "logFormat": {"enum": ["text", "json"]},
    "logLevel": {"enum": ["debug", "info", "warning", "error"]},
    "metricsObjects": {"minimum": 0, "maximum": 100_000},
    "maxmemory": {**_OR_NUMBER, "pattern": "^[0-9]+([kmg]b?)?$"},
    "metricsFrom": _OBJECTS,
    "minReplicas": {**_OR_NUMBER, "maximum": 100, "pattern": "^auto$"},
    "nodeSelector": _LABELS,
    "podAnnotations": _LABELS,
    "podLabels": _LABELS,
    "priorityClass.value": {"minimum": -2147483648, "maximum": 1000000000},
    "pullPolicy": _PULL,
    "pullSecrets": {"items": _TEXT},
    "webhook.sidecar.inject": {"enum": ["always", "when-needed"]},
    "webhook.sidecar.resources": {"minLength": 1},
    "webhook.sidecar.user": {"type": ["string", "integer"], "minimum": 1, "pattern": "^(none|[1-9][0-9]*)$"},
    "webhook.connect": {"enum": ["auto", "all", "detected"]},
    "webhook.podVariables": {"items": {"enum": [*POD_VARIABLES]}},
    "controller.gateKinds": {"items": {**_TEXT, "pattern": GATE_KIND_PATTERN}},
    "controller.quotas.connections": _QUOTA,
    "controller.quotas.memory": _QUOTA,
    "controller.quotas.objects": {"minimum": 1, "maximum": 1_000_000},
    "redis.passwordSecret": {"minLength": 1},
    "redis.replicas": {"enum": [1, 3]},
    "openshift": {"type": ["string", "boolean"], "enum": ["auto", True, False]},
    "sentinelResources": _FREE,
    "webhook.healthPort": _PORT,
    "webhook.port": _PORT,
    "redisFrom": _OBJECTS,
    "replicas": {"minimum": 1},
    "resources": _FREE,
    "resync": {"pattern": DURATION_PATTERN},
    "tenancy": {"enum": ["isolated", "shared"]},
    "tolerations": _OBJECTS,
    "waitMode": {"enum": ["init", "schedule"]},
    "portForward": _OBJECTS,
    "userId": {"minimum": 1},
    "workers": {"minimum": 1, "maximum": 64},
}
"""By the path of a value, or by its last name wherever that stands."""


def values_schema(text: str) -> str:
    """Return the schema of the values file `text`, as JSON."""
    described = comments(text)
    schema = {"$schema": "http://json-schema.org/draft-07/schema#", **_schema(yaml.safe_load(text), "", described)}
    schema["properties"]["global"] = {
        "type": "object",
        "description": "What Helm gives to charts that stand in others.",
    }
    return json.dumps(schema, indent=2) + "\n"


def comments(text: str) -> dict[str, str]:
    """Return path -> the comment above it, for every key that stands on a line of its own."""
    found: dict[str, str] = {}
    path: list[tuple[int, str]] = []
    above: list[str] = []
    for line in text.splitlines():
        if comment := _COMMENT.match(line):
            above.append(comment[1])
            continue
        if key := _KEY.match(line):
            path = [step for step in path if step[0] < len(key[1])] + [(len(key[1]), key[2])]
            found[".".join(name for _, name in path)] = " ".join(above)
        above = []
    return found


def _schema(value: Any, path: str, described: dict[str, str]) -> dict[str, Any]:  # noqa: ANN401 - any value of YAML
    more = _MORE.get(path) or _MORE.get(path.rpartition(".")[2], {})
    schema: dict[str, Any] = {"description": described[path]} if described.get(path) else {}
    if isinstance(value, dict):
        properties = {name: _schema(each, f"{path}.{name}".strip("."), described) for name, each in value.items()}
        schema |= {"type": "object", "properties": properties, "additionalProperties": False}
    elif isinstance(value, list):
        schema |= {"type": "array"}
    else:
        schema |= {"type": _TYPES[type(value)]}
    return schema | more
