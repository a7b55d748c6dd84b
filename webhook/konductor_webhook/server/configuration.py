"""Builds the webhook configurations: which requests the API server sends, and what it does if no answer comes.

While the webhook is down, pods with Konductor's annotations are refused (`Fail`), and all other requests are allowed
(`Ignore`). Deletions of Jobs and of ended pods are never refused. They are sent so that the webhook can write a
*tombstone*, a ConfigMap that records how the object ended.
"""

from typing import TYPE_CHECKING, Any, Final

from konductor_core.check.commands import PROGRAM
from konductor_core.models.registry import SPECS
from konductor_core.pods.annotations import (
    ARRIVES,
    COORDINATED_LABEL,
    ENABLED_LABEL,
    FALSE,
    PREFIX,
    RESEMBLING,
    STOPPED,
    TRUE,
    WEBHOOK,
    WORK,
    Annotation,
)
from konductor_core.values.identity import GROUP, VERSION
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import mapping, named
from konductor_webhook.injection.copies import MARKS, has_marks
from konductor_webhook.validation.objects import IN_USE

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["MUTATE", "SERVICE_PORT", "VALIDATE", "configurations", "ignored_namespaces", "is_sent_for_its_namespace"]

MUTATE: Final = "/mutate"
VALIDATE: Final = "/validate"
SERVICE_PORT: Final = 443

_API: Final = "admissionregistration.k8s.io/v1"
_NAMESPACE_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_AKS_OPT_OUT: Final = "admissions.enforcer/disabled"
"""Without this annotation, AKS rewrites each webhook's selectors, and the next server-side apply has a conflict."""
_AKS_MANAGED: Final = "kubernetes.azure.com/managedby"
"""The label of AKS's own namespaces. Its rewritten selectors would have excluded them, so ours do."""
_LABELS: Final = {"app.kubernetes.io/name": "konductor", "app.kubernetes.io/component": "webhook"}

Json = dict[str, Any]


def configurations(namespace: str, labels: dict[str, str] | None = None) -> tuple[Json, Json]:
    """Return the mutating and the validating configuration of a webhook that runs in `namespace`.

    They have no `caBundle`: the webhook or cert-manager adds it.
    """
    return (
        _configuration("MutatingWebhookConfiguration", [_pods(namespace), _environment(namespace)], labels),
        _configuration(
            "ValidatingWebhookConfiguration",
            [
                _templates(
                    namespace,
                    "templates",
                    "spec.template",
                    [("apps", "deployments", "statefulsets", "daemonsets", "replicasets"), ("batch", "jobs")],
                ),
                _templates(namespace, "cronjobs", "spec.jobTemplate.spec.template", [("batch", "cronjobs")]),
                _bare_pods(namespace),
                _objects(namespace),
                _ended_pods(namespace),
                _ended_jobs(namespace),
            ],
            labels,
        ),
    )


def ignored_namespaces(own_namespace: str) -> dict[str, list[str]]:
    """Return the labels of the namespaces for which the webhook is not called, each with its values."""
    return {
        _NAMESPACE_NAME_LABEL: sorted({"kube-system", own_namespace}),
        ENABLED_LABEL: [*FALSE],
        _AKS_MANAGED: ["aks"],
    }


def _configuration(kind: str, webhooks: list[Json], labels: dict[str, str] | None) -> Json:
    metadata = {"name": WEBHOOK, "annotations": {_AKS_OPT_OUT: "true"}, "labels": _LABELS if labels is None else labels}
    return {"apiVersion": _API, "kind": kind, "metadata": metadata, "webhooks": webhooks}


def _pods(namespace: str) -> Json:
    """Return the webhook for pods with Konductor's annotations, and for ownerless copies of injected pods.

    Both are refused while the webhook is down.
    """
    # `MARKS` are environment variables by which a copy of an injected pod is recognised.
    marked = " && ".join(f"c.env.exists(v, v.name == '{name}')" for name in MARKS)
    is_bare = "!has(object.metadata.ownerReferences) && type(object.spec.containers) == list"
    is_copy = f"{is_bare} && object.spec.containers.exists(c, has(c.env) && {marked})"
    return {
        **_webhook(namespace, "pods", MUTATE, "Fail"),
        "rules": [_rule("", VERSION, ["CREATE"], "pods")],
        "matchConditions": [
            {"name": "annotated", "expression": f"({_has_our_annotation('object.metadata')}) || ({is_copy})"}
        ],
        "reinvocationPolicy": "IfNeeded",
        "timeoutSeconds": 10,
    }


def _environment(namespace: str) -> Json:
    """Return the webhook that gives all pods of enabled namespaces the connection to Redis.

    While the webhook is down, they start without the connection. A pod with the status annotation is skipped: the
    webhook of `_pods` has just changed it, and the API server reinvokes that one too.
    """
    webhook = _webhook(namespace, "environment", MUTATE, "Ignore")
    selector = webhook["namespaceSelector"]
    enabled = {"key": ENABLED_LABEL, "operator": "In", "values": [*TRUE]}
    annotations = "object.metadata.annotations"
    expression = f"!has({annotations}) || !('{Annotation.STATUS}' in {annotations})"
    return {
        **webhook,
        "rules": [_rule("", VERSION, ["CREATE"], "pods")],
        "namespaceSelector": {"matchExpressions": [*selector["matchExpressions"], enabled]},
        "matchConditions": [{"name": "unchanged", "expression": expression}],
        "reinvocationPolicy": "IfNeeded",
    }


def is_sent_for_its_namespace(pod: Mapping[str, Any]) -> bool:
    """Return whether only the webhook of `_environment` matches a pod, which proves that its namespace is enabled.

    Raises `InvalidInput` for a malformed pod.
    """
    sent = KubeObject(pod)
    is_annotated = any(name.startswith(PREFIX) for name in mapping(sent.metadata, "annotations", "metadata."))
    is_copy = not sent.owners and any(has_marks(container) for container in named(sent.spec, "containers", "spec."))
    return not (is_annotated or is_copy)


def _templates(namespace: str, name: str, path: str, resources: list[tuple[str, ...]]) -> Json:
    """Return the webhook for workloads whose pod template is at `path`. Each of `resources` is a group and its plurals.

    A workload is sent if any metadata on the way to its template has an annotation or label that resembles Konductor's.
    That includes names that are misspelt or in the wrong place. A new Job is also sent if a command names koncli,
    because the Job may arrive at a barrier that an earlier run has left open.
    """
    parts = path.split(".")
    prefixes = ["object." + ".".join(parts[:depth]) for depth in range(1, len(parts) + 1)]
    alternatives = [_has_resembling_name("object.metadata")]
    for depth, prefix in enumerate(prefixes, start=1):
        if not prefix.endswith("spec"):
            # CEL fails on a missing field, so test each one on the way.
            exists = " && ".join(f"has({field})" for field in [*prefixes[:depth], f"{prefix}.metadata"])
            alternatives.append(f"{exists} && ({_has_resembling_name(f'{prefix}.metadata')})")
    if ("batch", "jobs") in resources:
        containers = f"(object.{path}.spec.containers + object.{path}.spec.?initContainers.orValue([]))"
        calls = f"(c.?command.orValue([]) + c.?args.orValue([])).exists(w, w.contains('{PROGRAM}'))"
        is_new_job = "request.kind.kind == 'Job' && request.operation == 'CREATE'"
        alternatives.append(f"{is_new_job} && {containers}.exists(c, {calls})")
    expression = " || ".join(f"({alternative})" for alternative in alternatives)
    return {
        **_webhook(namespace, name, VALIDATE, "Ignore"),
        "rules": [_rule(group, "v1", ["CREATE", "UPDATE"], *names) for group, *names in resources],
        "matchConditions": [{"name": "annotated", "expression": expression}],
    }


def _bare_pods(namespace: str) -> Json:
    """Return the webhook for pods without an owner whose annotations are misspelt, or among the labels.

    A user creates such a pod, and sees its warnings. Annotations with the correct prefix are skipped, because they were
    checked when the pod was mutated. So are the annotation and the label that the webhook itself has added.
    """
    metadata = "object.metadata"
    expression = _has_resembling_name(
        metadata, annotations=f"!k.startsWith('{PREFIX}') && k != '{WORK}'", labels=f"k != '{COORDINATED_LABEL}'"
    )
    return {
        **_webhook(namespace, "barepods", VALIDATE, "Ignore"),
        "rules": [_rule("", VERSION, ["CREATE"], "pods")],
        "matchConditions": [
            {"name": "bare", "expression": f"!has({metadata}.ownerReferences)"},
            {"name": "meant", "expression": expression},
        ],
    }


def _objects(namespace: str) -> Json:
    """Return the webhook for Konductor's own objects. A deletion is sent only if the object has holders or waiters."""
    counts = [f"(has(oldObject.status.{name}) && oldObject.status.{name} > 0)" for name in IN_USE]
    in_use = f"has(oldObject.status) && ({' || '.join(counts)})"
    return {
        **_webhook(namespace, "objects", VALIDATE, "Ignore"),
        "rules": [_rule(GROUP, VERSION, ["CREATE", "UPDATE", "DELETE"], *(kind.plural for kind in SPECS))],
        "matchConditions": [{"name": "used", "expression": f"request.operation != 'DELETE' || ({in_use})"}],
    }


def _ended_pods(namespace: str) -> Json:
    """Return the webhook for deletions of injected pods that may need a tombstone.

    Those are all failed pods. They are also the pods that may have succeeded, if a barrier or wait group counts them,
    or if Konductor has stopped them or their sidecars may have.
    """
    annotations = "oldObject.metadata.?annotations.orValue({})"
    names = [str(name) for name in (*ARRIVES.values(), STOPPED)]
    signals = f"{annotations}[?'{Annotation.ON_LOST}'].orValue('').contains('signal')"
    arrives_or_stops = f"({annotations}.exists(k, k in {names}) || {signals})"
    phase = "oldObject.?status.?phase.orValue('')"
    # With `main-container`, a pod may have succeeded while its other containers still run.
    may_have_succeeded = f"{phase} == 'Succeeded' || '{Annotation.MAIN_CONTAINER}' in {annotations}"
    return {
        **_deletions(namespace, "", "pods", f"{phase} == 'Failed' || (({may_have_succeeded}) && {arrives_or_stops})"),
        "objectSelector": {"matchExpressions": [{"key": COORDINATED_LABEL, "operator": "Exists"}]},
    }


def _ended_jobs(namespace: str) -> Json:
    """Return the webhook for deletions of Jobs whose pods have annotations. A deletion ends an unfinished Job."""
    return _deletions(namespace, "batch", "jobs", _has_our_annotation("oldObject.spec.template.metadata"))


def _deletions(namespace: str, group: str, resource: str, expression: str) -> Json:
    return {
        **_webhook(namespace, f"ended{resource}", VALIDATE, "Ignore"),
        "rules": [_rule(group, VERSION, ["DELETE"], resource)],
        "matchConditions": [{"name": "ended", "expression": expression}],
        "sideEffects": "NoneOnDryRun",
    }


def _webhook(namespace: str, name: str, path: str, policy: str) -> Json:
    """Return the fields that all of Konductor's webhooks share. `policy` is the `failurePolicy`."""
    ignored = ignored_namespaces(namespace)
    terms = [{"key": label, "operator": "NotIn", "values": values} for label, values in ignored.items()]
    return {
        "name": f"{name}.webhook.{GROUP}",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {
            "service": {"name": WEBHOOK, "namespace": namespace, "path": path, "port": SERVICE_PORT},
        },
        "failurePolicy": policy,
        "matchPolicy": "Equivalent",
        "namespaceSelector": {"matchExpressions": terms},
        "sideEffects": "None",
        "timeoutSeconds": 5,
    }


def _rule(group: str, version: str, operations: list[str], *resources: str) -> Json:
    return {
        "apiGroups": [group],
        "apiVersions": [version],
        "operations": operations,
        "resources": list(resources),
        "scope": "Namespaced",
    }


def _has_resembling_name(metadata: str, **only: str) -> str:
    """Return a CEL expression that is true if `metadata` has an annotation or a label that resembles Konductor's.

    The keywords `annotations` and `labels` each take a further CEL condition on the name `k`.
    """
    alternatives = []
    for field in ("annotations", "labels"):
        condition = f"k.matches('{RESEMBLING}')"
        if only.get(field):
            condition += f" && {only[field]}"
        alternatives.append(f"(has({metadata}.{field}) && {metadata}.{field}.exists(k, {condition}))")
    return " || ".join(alternatives)


def _has_our_annotation(metadata: str) -> str:
    """Return a CEL expression that finds Konductor's annotations in `metadata`."""
    return f"has({metadata}.annotations) && {metadata}.annotations.exists(k, k.startsWith('{PREFIX}'))"
