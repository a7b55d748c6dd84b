"""Validation of pod templates in Jobs, Deployments and other workloads, before pods are created from them.

`requested` is a template's parsed annotations. A pod *arrives* when a barrier or wait group counts it. A pod is
*superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of another Job.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from konductor_core import errors
from konductor_core.check.check import check_alone
from konductor_core.check.selector_faults import Waiter
from konductor_core.errors import InvalidInput, KonductorError, Superseded, quoted
from konductor_core.pods.annotations import Annotation, resembled
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import Plan
from konductor_core.pods.typo_warnings import forbid_warnings, run_warnings
from konductor_core.pods.variables import TemplateVariables, missing_values
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import items, mapping
from konductor_webhook.injection.checks import overrun
from konductor_webhook.injection.environment import NO_JOB
from konductor_webhook.injection.inject import inject
from konductor_webhook.injection.limits import problems
from konductor_webhook.validation.faults import Fault, faults_of, is_made_by_workload, is_surely_meant, refuse_added

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults
    from konductor_webhook.injection.inject import Injection

__all__ = [
    "TEMPLATES",
    "Template",
    "acquire_namespace",
    "inspect",
    "is_known",
    "misplaced",
    "parse_annotations",
    "superseded_warning",
]


@dataclass(frozen=True, slots=True)
class Template:
    """Where a kind of workload has its pod template."""

    kind: str
    maker: tuple[str, ...] = ("spec",)
    """The path of the spec that has the pod template, and that sets the number of pods."""

    @property
    def template(self) -> tuple[str, ...]:
        """The path of the pod template."""
        return (*self.maker, "template")


TEMPLATES: Final = {
    ("apps", "Deployment"): Template("Deployment"),
    ("apps", "StatefulSet"): Template("StatefulSet"),
    ("apps", "DaemonSet"): Template("DaemonSet"),
    ("apps", "ReplicaSet"): Template("ReplicaSet"),
    ("batch", "Job"): Template("Job"),
    ("batch", "CronJob"): Template("CronJob", ("spec", "jobTemplate", "spec")),
}
"""Workloads by (group, kind)."""


def inspect(where: Template, document: Json, old: Json, defaults: Defaults) -> tuple[str, ...]:
    """Return warnings about a workload; none for an update that does not change its pods.

    Raises `InvalidInput` if its pods would be refused, and for annotations in the wrong place. `old` is the workload
    before an update, and empty for a new one.
    """
    if is_known(where, document, old):
        return ()
    warnings, _ = misplaced(document, where.template)

    template = KubeObject(_at(document, where.template))
    injection, variables = _inject_template(where, document, defaults)
    faults = _faults(where, document, injection, variables)
    try:
        warnings += refuse_added(document, faults, _known_subjects(where, old, faults, defaults))
    except InvalidInput as error:
        raise InvalidInput(f"{'.'.join(where.template)}: {error.message}") from None

    if injection.requested.inject:  # the pods have not opted out
        missing = missing_values(template.labels, template.annotations, where.kind, _at(document, where.maker))
        warnings += [missing_value_warning(value) for value in missing]
    if not where.kind.endswith("Job") and template.spec.get("restartPolicy", "Always") == "Always":
        warnings += run_warnings(injection.requested, variables)
    if injection.requested.asks:  # the pods wait, acquire, arrive, or want the local API
        warnings += Waiter.of(where.kind, document).warnings()
        warnings += forbid_warnings(KubeObject(document).spec, injection.requested, template.annotations)
        warnings += _workload_warnings(where, injection.requested, _at(document, where.maker))
        # What a LimitRange or ResourceQuota would refuse, and what `koncli check` finds in this workload alone.
        warnings += problems(template.spec, mapping(injection.pod, "spec"), defaults.limits)
        warnings += check_alone({**document, "kind": where.kind})
    injection_warnings = [variables.restored(warning) for warning in injection.warnings]
    return (*injection_warnings, *(f"konductor: {warning}" for warning in warnings))


def _inject_template(where: Template, document: Json, defaults: Defaults) -> tuple[Injection, TemplateVariables]:
    """Inject a pod made from a workload's template. Raises `InvalidInput` if the pod would be refused.

    The pod has stand-ins for what only real pods have: the values of variables, and a Job.
    """
    template = KubeObject(_at(document, where.template))
    scheduled = _ANY_TIME if where.kind.endswith("Job") else NO_JOB.scheduled
    variables = TemplateVariables(template.labels, template.annotations, scheduled)
    try:
        metadata = {**template.metadata, "annotations": variables.replaced()}
        if where.kind.endswith("Job") and Annotation.HOLD_UNTIL in template.annotations:
            metadata["ownerReferences"] = [_ANY_JOB]
        return inject({**template.body, "metadata": metadata}, defaults), variables
    except InvalidInput as error:
        message = f"{'.'.join(where.template)}: {variables.restored(error.message)}"
        raise InvalidInput(message, hint=error.hint) from None


def _faults(where: Template, document: Json, injection: Injection, variables: TemplateVariables) -> list[Fault]:
    """Return the faults of a workload, given the results of `_inject_template`."""
    _, misspellings = misplaced(document, where.template)
    faults = [*misspellings, *faults_of(where.kind, document, injection)]
    return [fault._replace(text=variables.restored(fault.text)) for fault in faults]


def _known_subjects(where: Template, old: Json, faults: list[Fault], defaults: Defaults) -> set[str]:
    """Return the subjects of the faults that a workload had before an update. `faults` are its present ones."""
    if not old or not faults:
        return set()
    # If the old template is invalid, this update repairs it, and must not be refused for what it may have kept.
    with suppress(InvalidInput):
        faults = _faults(where, old, *_inject_template(where, old, defaults))
    return {fault.subject for fault in faults}


def missing_value_warning(value: str) -> str:
    """Return the warning for a template whose variable needs a `value` that its pods lack, such as `label version`."""
    return (
        f"its pods are refused unless something gives them the {value}: add that to the pod template, or "
        "replace the variable"
    )


def is_known(where: Template, document: Json, old: Json) -> bool:
    """Return whether a workload's template was checked before: in the workload that owns it, or before this update."""
    return is_made_by_workload(document) or bool(old and _checked_parts(where, document) == _checked_parts(where, old))


def parse_annotations(where: Template, document: Json) -> ParsedAnnotations:
    """Return the parsed annotations of a valid template, with stand-ins for the values of variables."""
    template = KubeObject(_at(document, where.template))
    return ParsedAnnotations.from_annotations(
        TemplateVariables(template.labels, template.annotations, _ANY_TIME).replaced()
    )


def acquire_namespace(where: Template, document: Json) -> str:
    """Return a template's annotation `acquire-namespace`, with variables as written; an empty string if it has none."""
    annotations = KubeObject(_at(document, where.template)).annotations
    return str(annotations.get(Annotation.ACQUIRE_NAMESPACE, "")).strip()


_ANY_TIME: Final = datetime(2000, 1, 1, tzinfo=UTC)
"""Stands in for the scheduled time of the Jobs that do not exist yet."""
_ANY_JOB: Final = {"kind": "Job", "name": "any", "uid": "any", "controller": True}
"""Stands in for the owner reference of a Job's pods."""


def _at(document: Json, path: tuple[str, ...]) -> Json:
    """Return the mapping at a path; an empty one if it is missing. Raises `InvalidInput` for any other type."""
    place = ""
    for key in path:
        document = mapping(document, key, place)
        place += f"{key}."
    return document


def _checked_parts(where: Template, document: Json) -> tuple[object, ...]:
    """Return the parts of a workload whose change calls for a new check. Scaling it changes none of them."""
    spec = {key: value for key, value in _at(document, where.maker).items() if key != "replicas"}
    concurrency_policy = mapping(document, "spec").get("concurrencyPolicy")
    return spec, concurrency_policy, mapping(mapping(document, "metadata"), "annotations", "metadata.")


def _workload_warnings(where: Template, requested: ParsedAnnotations, maker: Json) -> list[str]:
    """Return the warnings that depend on the workload's spec `maker`, such as on its number of pods."""
    warnings = []
    pod_counts = [maker.get(key) for key in ("completions", "parallelism", "replicas")]
    has_several_pods = where.kind == "DaemonSet" or any(isinstance(number, int) and number > 1 for number in pod_counts)
    if requested.holder is not None and has_several_pods and "$(POD_" not in requested.holder:
        warnings.append(f"all pods of this template hold as {quoted(requested.holder)}, so that they share one lease")
    # `TemplateVariables` has replaced each variable with a word that begins with `_variable`.
    if has_several_pods and requested.arrival_id and "_variable" not in requested.arrival_id:
        warnings.append(
            f"all pods of this template arrive as {quoted(requested.arrival_id)}, so that the first counts for all: "
            f"put a variable into {Annotation.ARRIVAL_ID}, or leave it out"
        )
    if not where.kind.endswith("Job"):
        return warnings
    if deadline_warning := overrun(requested, maker.get("activeDeadlineSeconds"), ends="the Job"):
        warnings.append(deadline_warning)
    if Plan.of(requested).adds_containers:
        warnings += _failure_policy_warnings(maker)
    if (
        has_several_pods
        and requested.arrives
        and requested.arrive_on == "start"
        and maker.get("completionMode") != "Indexed"
    ):
        warnings.append(
            "a pod of this Job that replaces a failed one arrives again: "
            "with completionMode: Indexed, each index arrives once"
        )
    return warnings


_FAILURE_EXIT_CODES: Final = frozenset(
    error.exit_code for error in vars(errors).values() if isinstance(error, type) and issubclass(error, KonductorError)
) - {Superseded.exit_code}
"""The exit codes with which Konductor's containers fail, except that of `Superseded`: a rule for it is intended."""


def _failure_policy_warnings(job: Json) -> Iterator[str]:
    """Yield a warning for each `podFailurePolicy` rule, other than `Count`, that matches Konductor's containers.

    A rule without a `containerName` applies to all containers, and the first matching rule decides.
    """
    undecided = _FAILURE_EXIT_CODES
    for index, rule in enumerate(items(mapping(job, "podFailurePolicy", "spec."), "rules", "spec.podFailurePolicy.")):
        matched = {code for code in undecided if _matches_any_container(rule, code)}
        undecided -= matched
        if matched and rule.get("action") != "Count":
            yield (
                f"podFailurePolicy.rules[{index}] ({rule.get('action')}) also looks at Konductor's containers, which "
                f"fail with {', '.join(map(str, sorted(matched)))}: add the app's containerName to its onExitCodes"
            )


def _matches_any_container(rule: Json, exit_code: int) -> bool:
    """Return whether a rule of a `podFailurePolicy` applies to an exit code, whichever container ends with it."""
    codes = mapping(rule, "onExitCodes", "spec.podFailurePolicy.rules.")
    if codes.get("containerName") or not isinstance(codes.get("values"), list):
        return False
    return (exit_code in codes["values"]) == (codes.get("operator") == "In")


def superseded_warning(mutex: ObjectRef, workload: Json) -> str:
    """Return a warning if a Job or CronJob would retry a pod that the mutex's `onConflict` has ended; else ""."""
    where = TEMPLATES.get(("batch", str(workload.get("kind"))))
    if where is None:
        return ""
    job = _at(workload, where.maker)
    rules = items(mapping(job, "podFailurePolicy", "spec."), "rules", "spec.podFailurePolicy.")
    if job.get("backoffLimit") == 0 or any(_matches_any_container(rule, Superseded.exit_code) for rule in rules):
        return ""
    restart_policy = _at(workload, (*where.template, "spec")).get("restartPolicy")
    policy = "" if restart_policy == "Never" else "restartPolicy Never and "
    remedy = f"add {policy}podFailurePolicy: {{rules: [{SUPERSEDED_RULE}]}}"
    return f"{mutex.id} has onConflict, and the Job would retry a superseded pod: {remedy}"


SUPERSEDED_RULE: Final = f"{{action: FailJob, onExitCodes: {{operator: In, values: [{Superseded.exit_code}]}}}}"
"""The `podFailurePolicy` rule that ends a superseded Job. It has no `containerName`, because the API server accepts
only names from the template, which lacks Konductor's containers."""

_ANNOTATION_NAMES: Final = frozenset(Annotation)


def misplaced(document: Json, template: tuple[str, ...] = ()) -> tuple[list[str], list[Fault]]:
    """Return a warning or a fault for each annotation or label that resembles an annotation of Konductor.

    `template` is the path of the pod template, and empty for a pod. Raises `InvalidInput` if one of Konductor's
    annotations is among labels or in metadata above the template, unless the template has that annotation too.
    """
    target = ".".join((*template, "metadata.annotations"))
    levels = list(_metadata_levels(document, template))
    pod_place, pod_metadata = levels[-1]
    pod_annotations = mapping(pod_metadata, "annotations", f"{pod_place}.")
    warnings, faults = [], []
    for place, metadata in levels:
        for what in ("annotation", "label"):
            for name in mapping(metadata, f"{what}s", f"{place}."):
                if name in _ANNOTATION_NAMES and name not in pod_annotations:
                    raise InvalidInput(f"{what} {name} stands in {place}, where nothing reads it: move it to {target}")
                similar = resembled(str(name))
                if similar is None:
                    continue
                text = f"{what} {name} has no effect: did you mean {similar} in {target}?"
                if what == "annotation" and is_surely_meant(str(name), similar):
                    faults.append(Fault(name, text))
                else:
                    warnings.append(text)
    return warnings, faults


def _metadata_levels(document: Json, template: tuple[str, ...]) -> Iterator[tuple[str, Json]]:
    """Yield the metadata of the document and of each part on the way to the template, with its path."""
    place = ""
    yield "metadata", mapping(document, "metadata")
    for key in template:
        document = mapping(document, key, place)
        place += f"{key}."
        yield f"{place}metadata", mapping(document, "metadata", place)
