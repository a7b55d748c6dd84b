"""Defines the CustomResourceDefinition of WaitRecord, in which the controller remembers Jobs for `wait-for`.

A pod with `wait-for: job/migrate` must be able to start after `migrate` was deleted. A record has one of three
contents: the conditions that a workload's revision has passed, the *outcome* of a Job, or the *proof* that certain
outcomes count for a workload. Kubernetes deletes a record together with its owner. A record has no object in Redis, and
no status.
"""

from typing import Any, Final

from konductor_core.values.identity import GROUP, VERSION

__all__ = ["CONTENT_LABEL", "HOME_ANNOTATION", "JOB_LABEL", "KIND", "PLURAL", "WORKLOAD_LABEL", "crd"]

KIND: Final = "WaitRecord"
PLURAL: Final = "waitrecords"
WORKLOAD_LABEL: Final = f"{GROUP}/workload-uid"
"""Label of a record: the uid of the workload that its revision belongs to."""
HOME_ANNOTATION: Final = f"{GROUP}/written-in"
"""Annotation of a record: the namespace for which its conditions are spelled. A restore may put it into another."""
CONTENT_LABEL: Final = f"{GROUP}/record"
"""Label of a record: `outcome` or `proof`, if it has one of those."""
JOB_LABEL: Final = f"{GROUP}/outcome-of"
"""Label of an outcome: the name of its Job, as far as a label can hold it."""


def _text(description: str) -> dict[str, Any]:
    return {"type": "string", "description": description}


def _texts(description: str) -> dict[str, Any]:
    return {"type": "array", "description": description, "items": {"type": "string"}}


_OUTCOME: Final = {
    "type": "object",
    "description": "What one Job of this namespace did.",
    "required": ["job", "uid", "state", "work", "createdAt", "version"],
    "properties": {
        "job": _text("The Job's name."),
        "uid": _text("The Job's uid."),
        "state": {
            **_text("How the Job has ended. Finished is a failure that may have been a cancellation."),
            "enum": ["Unfinished", "Finished", "Complete", "Failed", "Stopped", "Superseded"],
        },
        "succeeded": {"type": "integer", "format": "int64", "description": "The Job's completions."},
        "work": _text("What all attempts of the Job share."),
        "cronJob": _text("The name of the Job's CronJob."),
        "labels": {"type": "object", "description": "The Job's labels.", "additionalProperties": {"type": "string"}},
        "createdAt": {**_text("When the Job was created."), "format": "date-time"},
        "endedAt": {**_text("When the Job has ended."), "format": "date-time"},
        "version": {"type": "integer", "format": "int64", "description": "The Job's resource version."},
        "witnesses": _texts("The outcome counts for the owners of the proofs with these IDs."),
    },
}
_PROOF: Final = {
    "type": "object",
    "description": "Which outcomes count for the record's owner.",
    "required": ["kind", "witness"],
    "properties": {
        "kind": {
            **_text("The kind of the owner."),
            "enum": [
                "Deployment",
                "StatefulSet",
                "DaemonSet",
                "ReplicaSet",
                "ControllerRevision",
                "Job",
                "Pod",
                "CronJob",
            ],
        },
        "witness": _text("The ID under which outcomes name the owner."),
        "jobs": _texts("The uids of further Jobs whose outcomes count."),
        "since": {**_text("When the CronJob's own Job of the run had last succeeded."), "format": "date-time"},
    },
}
_SPEC: Final = {
    "type": "object",
    "description": "What a revision has passed, or an outcome, or a proof.",
    "required": ["passed"],
    "properties": {
        "passed": {
            "type": "array",
            "description": "The conditions that were met, as NAMESPACE/job/NAME=STATE, and perhaps :VALUE.",
            "items": {"type": "string"},
        },
        "run": {"type": "string", "description": "The run of the pod, or of the Job; empty for none."},
        "outcome": _OUTCOME,
        "proof": _PROOF,
    },
}


def crd() -> dict[str, Any]:
    """Return the CustomResourceDefinition."""
    schema = {
        "type": "object",
        "description": "Remembers awaited Jobs, so that pods can start after those Jobs are deleted.",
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
        {"name": "Outcome", "type": "string", "jsonPath": ".spec.outcome.state"},
        {"name": "Proof for", "type": "string", "jsonPath": ".spec.proof.kind"},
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
            # It is not in the category `konductor`. Otherwise `kubectl delete konductor --all` would delete the
            # records, and block the pods of earlier revisions.
            "names": {"kind": KIND, "listKind": f"{KIND}List", "plural": PLURAL, "singular": KIND.lower()},
            "versions": [{**version, "schema": {"openAPIV3Schema": schema}}],
        },
    }
