"""Tells, without a cluster, which manifests a cluster would refuse, and which warnings kubectl would print.

`koncli check` uses this before its own searches. The module runs the webhook's code on each manifest, and adds the API
server's rules for names. A *finding* is a mistake that fails the check, and a *warning* does not fail it.
"""

from collections import ChainMap, defaultdict
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, cast

from konductor_core.check.check import check_alone
from konductor_core.check.documents import mapping_in
from konductor_core.check.findings import Finding, finding
from konductor_core.check.templates import JOB_MAKERS, templates_in
from konductor_core.check.warnings import CheckWarning
from konductor_core.errors import InvalidInput
from konductor_core.models.manifests import is_of_other_group
from konductor_core.values.identity import API_VERSION
from konductor_core.values.names import NAME_MAX, check_name
from konductor_webhook.admit import review
from konductor_webhook.injection.containers import Defaults
from konductor_webhook.injection.limits import limits_of
from konductor_webhook.validation.templates import (
    TEMPLATES,
    Template,
    inspect,
    missing_value_warning,
    superseded_warning,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from konductor_core.check.documents import Document, Json
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.templates import PodTemplate
    from konductor_core.values.identity import ObjectRef
    from konductor_webhook.review import Verdict

__all__ = ["Reviews", "reviews_of"]

_WORKLOAD_VERSIONS: Final = ("v1", "apps/v1", "batch/v1")
"""The API versions of Kubernetes' own workloads. A kind `Job` of another group has other rules."""
_NAME_LENGTHS: Final = {"CronJob": 52, "Job": 63, **dict.fromkeys(("Deployment", "StatefulSet", "Pod"), NAME_MAX)}
"""The most characters that the API server allows in the name of a workload."""


@dataclass(slots=True)
class Reviews:
    """The refusals and warnings of all manifests, each with its place in a file."""

    known: set[str]
    """Texts of warnings to leave out, because the check already reports them as findings."""
    is_whole: bool = False
    """True if the manifests are a whole release, as with `--strict`, so that nothing else will be applied."""
    refusals: list[Finding] = field(default_factory=list)
    warnings: list[CheckWarning] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    """The warnings that are mistakes in a whole release. Unlike a refusal, they do not end the check."""

    def warn(self, document: Document, warnings: Iterable[str], workload: Json | None = None) -> None:
        """Add the webhook's warnings about a document.

        The webhook checks a `workload` without the other manifests. Those warnings are left out, because the check of
        all manifests together reports the same problems better.
        """
        texts = [warning.removeprefix("konductor: ") for warning in warnings]
        texts_of_lone_check = check_alone(workload) if texts and workload else []
        # The webhook warns if an annotation uses `$(label:x)` and the pod template lacks the label x. If the workload
        # itself has x, the label is misplaced: a finding. Otherwise it stays a warning, because another webhook may
        # give the label to the pods.
        own_labels = _labels_by_warning(document) if self.is_whole else {}
        for text in texts:
            if text in own_labels:
                self.findings.append(_misplaced_label_finding(document, own_labels[text]))
            elif text not in self.known and text not in texts_of_lone_check:
                self.warnings.append(CheckWarning(document, document.anchor_in(text), f"{document.id}: {text}"))


class _Reviewer:
    """Gives documents to the webhook's code in their order, and keeps the Gates, among which it looks for cycles."""

    def __init__(self) -> None:
        self._gates: dict[ObjectRef, list[ObjectRef]] = {}
        """Each Gate so far, with the Gates that it waits for."""
        self._awaited_names: set[str] = set()
        """The names of the Gates that those wait for."""

    def review(self, document: Document, defaults: Defaults, namespace: str) -> Verdict:
        """Return the webhook's verdict on a document, which is in `namespace` unless it names one."""
        # A Gate that no earlier one waits for closes no cycle with them, so save the walk along their chain.
        may_close_cycle = str(mapping_in(document.body, "metadata").get("name")) in self._awaited_names
        gates = ChainMap({}, self._gates if may_close_cycle else {})
        verdict = review(document.body, defaults, cast("dict[ObjectRef, list[ObjectRef]]", gates), namespace)
        for gate, targets in gates.maps[0].items():
            self._gates[gate] = targets
            self._awaited_names.update(target.name for target in targets)
        return verdict


def reviews_of(documents: Sequence[Document], pipeline: Pipeline) -> Reviews:
    """Review documents in their order, as a webhook with the default settings would.

    `pipeline` is what the check has read from the same documents: their objects, workloads and namespaces.
    """
    reviews = Reviews({text for *_, text in pipeline.typos}, is_whole=pipeline.is_whole)
    reviewer = _Reviewer()
    defaults_by_namespace = _defaults(pipeline)
    namespaces = {id(document): ref.namespace for ref, document in pipeline.definitions}
    for document in documents:
        namespace = namespaces.get(id(document), "")
        defaults = defaults_by_namespace.get(namespace, Defaults(image=""))
        _review_document(reviews, document, reviewer.review(document, defaults, namespace), defaults)
        if is_of_other_group(document.body):
            text = f"{document.id} is for LogicIQ's Konductor: write apiVersion: {API_VERSION}"
            reviews.refusals.append(finding(document, ("apiVersion",), text))
    if not reviews.refusals:
        _warn_of_retries(reviews, pipeline)
    return reviews


def _review_document(reviews: Reviews, document: Document, verdict: Verdict, defaults: Defaults) -> None:
    """Add the refusal of one document, or else its warnings."""
    templates = list(templates_in(document.body))
    # A message's line number is looked up in the first pod template, where the annotations are.
    place = replace(document, template=templates[0].path if templates else ())
    if refusal := _refused_name(document) or verdict.refusal:
        text = f"a cluster refuses {document.id}: {refusal}"
        reviews.refusals.append(finding(place, (document.anchor_in(refusal),), text))
    elif _webhook_sees_template(document):
        reviews.warn(place, verdict.warnings, document.body if templates else None)
    else:
        reviews.warn(place, verdict.warnings)
        for template in templates:
            _review_foreign(reviews, replace(document, template=template.path), template, defaults, len(templates))


def _labels_by_warning(document: Document) -> dict[str, str]:
    """Return a workload's own labels, each under the warning that the webhook gives if the pods lack that label."""
    owners = document.body, mapping_in(document.spec, "jobTemplate")
    labels = [label for owner in owners for label in mapping_in(mapping_in(owner, "metadata"), "labels")]
    return {missing_value_warning(f"label {label}"): label for label in labels}


def _misplaced_label_finding(document: Document, label: str) -> Finding:
    """Return the finding for a label that is on the workload, although `$(label:…)` needs it on the pod template."""
    text = (
        f"{document.id} has the label {label}, but its pod template does not, so every pod is refused: add the label "
        "to the pod template, or replace the variable"
    )
    return finding(document, (f"$(label:{label})",), text)


def _defaults(pipeline: Pipeline) -> dict[str, Defaults]:
    """Return the webhook's defaults for each namespace, with the Namespace and the limits that the manifests have."""
    bodies: dict[tuple[str, str], list[Json]] = defaultdict(list)
    for ref, document in pipeline.definitions:
        bodies[ref.namespace, ref.kind].append(document.body)
    defaults = {}
    for name in {ref.namespace for ref, _ in pipeline.definitions}:
        namespace = mapping_in(pipeline.namespaces[name].body, "metadata") if name in pipeline.namespaces else {}
        with suppress(InvalidInput):
            namespace_limits = limits_of(bodies[name, "LimitRange"], bodies[name, "ResourceQuota"])
            defaults[name] = Defaults(image="", namespace=namespace, limits=namespace_limits)
    return defaults


def _webhook_sees_template(document: Document) -> bool:
    """Return whether the webhook sees the document's pod template. Of other kinds, it sees only the pods."""
    group, _, _ = str(document.body.get("apiVersion")).rpartition("/")
    kind = str(document.body.get("kind"))
    return (group, kind) in TEMPLATES or (group, kind) == ("", "Pod")


def _review_foreign(
    reviews: Reviews, document: Document, template: PodTemplate, defaults: Defaults, count: int
) -> None:
    """Review a pod template in another project's custom resource, such as a JobSet, which has `count` templates.

    The webhook does not know the kind, so the template is wrapped in a Job or a long-running workload. The resource's
    operator may change the pods, so a refusal becomes only a warning.
    """
    kind = str(document.body.get("kind"))
    spec = mapping_in(template.body, "spec")
    # The template's `maker` is the mapping that contains the template, as a Job's spec does.
    has_job_fields = any(name in template.maker for name in ("completions", "parallelism", "backoffLimit"))
    is_job = kind in JOB_MAKERS or has_job_fields
    policy = template.maker.get("restartPolicy") or ("OnFailure" if is_job else "Always")
    pod = {**template.body, "spec": {"restartPolicy": policy, **spec}}
    metadata = {
        "name": document.id.partition("/")[2],
        "annotations": document.annotations if count == 1 else {},
        "ownerReferences": [{"kind": kind, "controller": True}],  # most faults are not refused in an operator's pods
    }
    where = Template("Job" if is_job else "Workload")
    maker = {**template.maker, "template": pod}
    if kind == "JobSet":
        maker.setdefault("completionMode", "Indexed")  # as JobSet's own webhook does
    workload = {"kind": where.kind, "metadata": metadata, "spec": maker}
    try:
        reviews.warn(document, inspect(where, workload, {}, defaults), workload)
    except InvalidInput as error:
        reviews.warn(document, [f"its pods may be refused: {error.message.removeprefix('spec.template: ')}"])


def _warn_of_retries(reviews: Reviews, pipeline: Pipeline) -> None:
    """Warn of Jobs that would retry a pod which a mutex's `onConflict` has ended.

    In a cluster, the webhook looks up the mutex for this warning. Here the mutex comes from the manifests. No search
    of the check gives this warning.
    """
    for workload in pipeline.workloads:
        if not _webhook_sees_template(workload.document):
            continue
        for acquire in workload.requested.acquires:
            lock = acquire.ref(workload.ref.namespace).parent  # `mutex/table` for its key `mutex/table/orders`
            # Queue, the default, never ends a pod. It also stands in for other kinds, and for locks without a manifest.
            if getattr(pipeline.objects.get(lock), "on_conflict", "Queue") == "Queue":
                continue
            if warning := superseded_warning(lock, workload.document.body):
                reviews.warn(workload.document, [warning])
            break  # one warning for each workload is enough


def _refused_name(document: Document) -> str:
    """Return why the API server would refuse the name of a Konductor object or a workload, or ""."""
    kind = str(document.body.get("kind"))
    is_ours = document.body.get("apiVersion") == API_VERSION
    is_workload = kind in _NAME_LENGTHS and document.body.get("apiVersion") in _WORKLOAD_VERSIONS
    metadata = document.body.get("metadata")
    name = metadata.get("name") if isinstance(metadata, dict) else None
    if name is None or not (is_ours or is_workload):
        return ""
    try:
        check_name(name, "metadata.name")
    except InvalidInput as error:
        return error.message
    max_length = NAME_MAX if is_ours else _NAME_LENGTHS[kind]
    return f"metadata.name has {len(name)} characters: use at most {max_length}" if len(name) > max_length else ""
