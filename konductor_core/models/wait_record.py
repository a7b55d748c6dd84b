"""WaitRecord: the controller's record that a revision of a workload has passed the Jobs of its `wait-for`.

It has no object in Redis and no status. The revision owns it, so Kubernetes deletes both together.
"""

from __future__ import annotations

from typing import Any, Final

from konductor_core.values.identity import GROUP, VERSION

__all__ = ["KIND", "PLURAL", "WORKLOAD_LABEL", "crd"]

KIND: Final = "WaitRecord"
PLURAL: Final = "waitrecords"
WORKLOAD_LABEL: Final = f"{GROUP}/workload-uid"
"""Label of a record: the uid of the workload that its revision belongs to."""

_SPEC: Final = {
    "type": "object",
    "description": "What the revision has passed.",
    "required": ["passed"],
    "properties": {
        "passed": {
            "type": "array",
            "description": "The conditions that were met, as NAMESPACE/job/NAME=STATE, and perhaps :VALUE.",
            "items": {"type": "string"},
        },
        "run": {"type": "string", "description": "The run of the pod that has passed them; empty for none."},
    },
}


def crd() -> dict[str, Any]:
    """Return the CustomResourceDefinition."""
    schema = {
        "type": "object",
        "description": "Records that its owner, a revision of a workload, no longer has to wait for some Jobs.",
        "required": ["spec"],
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {"type": "object"},
            "spec": _SPEC,
        },
    }
    columns = [
        {"name": "Passed", "type": "string", "jsonPath": ".spec.passed"},
        {"name": "Run", "type": "string", "jsonPath": ".spec.run"},
        {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"},
    ]
    version = {"name": VERSION, "served": True, "storage": True, "additionalPrinterColumns": columns}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{PLURAL}.{GROUP}", "labels": {"app.kubernetes.io/part-of": "konductor"}},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            # It is not in the category `konductor`, or `kubectl delete konductor --all` would block old releases.
            "names": {"kind": KIND, "listKind": f"{KIND}List", "plural": PLURAL, "singular": KIND.lower()},
            "versions": [{**version, "schema": {"openAPIV3Schema": schema}}],
        },
    }
