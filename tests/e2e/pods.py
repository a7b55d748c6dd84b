"""Pods and Jobs with annotations, and the wait for their end."""

from typing import Any

from konductor_core.pods.annotations import PREFIX
from tests.e2e.cluster import PATIENCE, Document, Namespace, pod
from tests.support.servers import until


def annotated(name: str, script: str, **annotations: str) -> Document:
    """Return a pod without a word of Konductor but its annotations, whose names have underscores here."""
    found = pod(name, script, env=[])
    named = {PREFIX + each.replace("_", "-"): value for each, value in annotations.items()}
    return {**found, "metadata": {"name": name, "annotations": named}}


def job(name: str, template: Document, **spec: Any) -> Document:
    metadata = {"annotations": template["metadata"]["annotations"]}
    of_pods = {"metadata": metadata, "spec": template["spec"]}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"template": of_pods, **spec}}


def ended(namespace: Namespace, *names: str) -> None:
    def phases() -> set[str]:
        return {namespace("get", f"pod/{name}", "-o", "jsonpath={.status.phase}") for name in names}

    until(lambda: phases() == {"Succeeded"}, f"{names} have succeeded", timeout=PATIENCE, interval=0.2)
