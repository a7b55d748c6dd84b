"""Gates, and the workloads that their conditions name."""

from typing import Any

from tests.e2e.cluster import Document, pod


def gate(name: str, *conditions: str, **spec: Any) -> Document:
    """Return a gate; a condition is written as `Job/x` or `other/Job/x`."""
    found = []
    for condition in conditions:
        *where, kind, target = condition.split("/")
        found.append({"type": kind, "name": target, **({"namespace": where[0]} if where else {})})
    document = {"apiVersion": "konductor.io/v1", "kind": "Gate", "metadata": {"name": name}}
    return {**document, "spec": {"conditions": found, **spec}}


def job(name: str, script: str, **spec: Any) -> Document:
    template = {"spec": pod(name, script, env=[])["spec"]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {"template": template, "backoffLimit": 0, **spec},
    }


def deployment(name: str, replicas: int) -> Document:
    spec = {**pod(name, "sleep 600", env=[])["spec"], "restartPolicy": "Always"}
    labels = {"app": name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec},
        },
    }
