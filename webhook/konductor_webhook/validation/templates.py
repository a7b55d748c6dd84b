"""Validation of pod templates in Jobs, Deployments and other workloads, before pods are created from them."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from konductor_core import errors
from konductor_core.check.check import check_alone
from konductor_core.errors import InvalidInput, KonductorError, Superseded, quoted
from konductor_core.pods.annotations import Annotation, resembled
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import Plan
from konductor_core.pods.typo_warnings import run_warnings, selector_warnings
from konductor_core.pods.variables import TemplateVariables, missing_values
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import items, mapping
from konductor_webhook.injection.checks import overrun
from konductor_webhook.injection.environment import NO_JOB
from konductor_webhook.injection.inject import inject
from konductor_webhook.injection.limits import problems

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults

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
    """The path of the spec that has a kind's pod template, and controls the number of pods."""

    kind: str
    maker: tuple[str, ...] = ("spec",)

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

    Raises `InvalidInput` if its pods would be refused, and for annotations in the wrong place.
    """
    if is_known(where, document, old):
        return ()
    found = misplaced(document, where.template)
    template = KubeObject(_at(document, where.template))
    scheduled = _ANY_TIME if where.kind.endswith("Job") else NO_JOB.scheduled
    variables = TemplateVariables(template.labels, template.annotations, scheduled)
    try:
        metadata = {**template.metadata, "annotations": variables.replaced()}
        if where.kind.endswith("Job") and Annotation.HOLD_UNTIL in template.annotations:
            metadata["ownerReferences"] = [_ANY_JOB]
        injection = inject({**template.body, "metadata": metadata}, defaults)
    except InvalidInput as error:
        message = f"{'.'.join(where.template)}: {variables.restored(error.message)}"
        raise InvalidInput(message, hint=error.hint) from None
    if injection.requested.inject:
        missing = missing_values(template.labels, template.annotations, where.kind, _at(document, where.maker))
        found += [missing_value_warning(value) for value in missing]
    if not where.kind.endswith("Job") and template.spec.get("restartPolicy", "Always") == "Always":
        found += run_warnings(injection.requested, variables)
    if injection.requested.asks:
        found += selector_warnings(template.annotations)
        found += _warnings(where, injection.requested, _at(document, where.maker))
        found += problems(template.spec, mapping(injection.pod, "spec"), defaults.limits)
        found += check_alone({**document, "kind": where.kind})
    return (*map(variables.restored, injection.warnings), *(f"konductor: {each}" for each in found))


def missing_value_warning(value: str) -> str:
    """Return the warning for a template whose variable needs a `value` that its pods lack, such as `label version`."""
    return (
        f"its pods are refused unless something gives them the {value}: add that to the pod template, or "
        "replace the variable"
    )


def is_known(where: Template, document: Json, old: Json) -> bool:
    """Return whether a template was checked before: another workload's, or one that does not change."""
    return _is_made_by_another(document) or bool(old and _relevant(where, document) == _relevant(where, old))


def parse_annotations(where: Template, document: Json) -> ParsedAnnotations:
    """Return the coordination that the annotations of a valid template ask for."""
    template = KubeObject(_at(document, where.template))
    return ParsedAnnotations.from_annotations(
        TemplateVariables(template.labels, template.annotations, _ANY_TIME).replaced()
    )


def acquire_namespace(where: Template, document: Json) -> str:
    """Return the namespace in which a template's pods acquire, as it is written; nothing for their own."""
    annotations = KubeObject(_at(document, where.template)).annotations
    return str(annotations.get(Annotation.ACQUIRE_NAMESPACE, "")).strip()


_ANY_TIME: Final = datetime(2000, 1, 1, tzinfo=UTC)
"""The scheduled time of Jobs that a template has not made yet."""
_ANY_JOB: Final = {"kind": "Job", "name": "any", "uid": "any", "controller": True}


def _is_made_by_another(document: Json) -> bool:
    """Return whether another workload, whose template was checked already, created the document."""
    return KubeObject(document).controller.get("kind") in _MAKERS


_MAKERS: Final = frozenset(kind for _, kind in TEMPLATES)


def _at(document: Json, path: tuple[str, ...]) -> Json:
    place = ""
    for key in path:
        document = mapping(document, key, place)
        place += f"{key}."
    return document


def _relevant(where: Template, document: Json) -> tuple[object, ...]:
    spec = {key: value for key, value in _at(document, where.maker).items() if key != "replicas"}
    return spec, mapping(mapping(document, "metadata"), "annotations", "metadata.")


def _warnings(where: Template, requested: ParsedAnnotations, maker: Json) -> list[str]:
    found = []
    pods = [maker.get(key) for key in ("completions", "parallelism", "replicas")]
    several = where.kind == "DaemonSet" or any(isinstance(number, int) and number > 1 for number in pods)
    if requested.holder is not None and several and "$(POD_" not in requested.holder:
        found.append(f"all pods of this template hold as {quoted(requested.holder)}, so that they share one lease")
    if several and requested.arrival_id and "_variable" not in requested.arrival_id:
        found.append(
            f"all pods of this template arrive as {quoted(requested.arrival_id)}, so that the first counts for all: "
            f"put a variable into {Annotation.ARRIVAL_ID}, or leave it out"
        )
    if not where.kind.endswith("Job"):
        return found
    if overran := overrun(requested, maker.get("activeDeadlineSeconds"), ends="the Job"):
        found.append(overran)
    if Plan.of(requested).adds_containers:
        found += _misjudged(maker)
    if several and requested.arrives and requested.arrive_on == "start" and maker.get("completionMode") != "Indexed":
        found.append(
            "a pod of this Job that replaces a failed one arrives again: "
            "with completionMode: Indexed, each index arrives once"
        )
    return found


_CODES: Final = frozenset(
    each.exit_code for each in vars(errors).values() if isinstance(each, type) and issubclass(each, KonductorError)
) - {Superseded.exit_code}
"""Exit codes of added containers that fail. A rule for superseded pods is meant for them."""


def _misjudged(job: Json) -> Iterator[str]:
    """Yield a warning for each rule that reacts to failures of Konductor's containers, other than by counting them.

    A rule without a containerName applies to all containers, and the first matching rule decides.
    """
    undecided = _CODES
    for index, rule in enumerate(items(mapping(job, "podFailurePolicy", "spec."), "rules", "spec.podFailurePolicy.")):
        matched = {code for code in undecided if _matches_any_container(rule, code)}
        undecided -= matched
        if matched and rule.get("action") != "Count":
            yield (
                f"podFailurePolicy.rules[{index}] ({rule.get('action')}) also looks at Konductor's containers, which "
                f"fail with {', '.join(map(str, sorted(matched)))}: add the app's containerName to its onExitCodes"
            )


def _matches_any_container(rule: Json, exit_code: int) -> bool:
    """Tell if a rule of a `podFailurePolicy` applies to an exit code, whichever container ends with it."""
    codes = mapping(rule, "onExitCodes", "spec.podFailurePolicy.rules.")
    if codes.get("containerName") or not isinstance(codes.get("values"), list):
        return False
    return (exit_code in codes["values"]) == (codes.get("operator") == "In")


def superseded_warning(mutex: ObjectRef, workload: Json) -> str:
    """Return a warning if a Job or CronJob would replace a pod that this mutex has superseded; else nothing."""
    where = TEMPLATES.get(("batch", str(workload.get("kind"))))
    if where is None:
        return ""
    job = _at(workload, where.maker)
    rules = items(mapping(job, "podFailurePolicy", "spec."), "rules", "spec.podFailurePolicy.")
    if job.get("backoffLimit") == 0 or any(_matches_any_container(rule, Superseded.exit_code) for rule in rules):
        return ""
    policy = (
        "" if _at(workload, (*where.template, "spec")).get("restartPolicy") == "Never" else "restartPolicy Never and "
    )
    remedy = f"add {policy}podFailurePolicy: {{rules: [{SUPERSEDED_RULE}]}}"
    return f"{mutex.id} has onConflict, and the Job would retry a superseded pod: {remedy}"


SUPERSEDED_RULE: Final = f"{{action: FailJob, onExitCodes: {{operator: In, values: [{Superseded.exit_code}]}}}}"
"""It names no container: the API server accepts only those of the template."""

_KNOWN: Final = frozenset(Annotation)


def misplaced(document: Json, template: tuple[str, ...] = ()) -> list[str]:
    """Return a warning for each annotation or label that resembles an annotation of Konductor.

    `template` is the path of the pod template; a pod is its own. Raises `InvalidInput` for annotations of Konductor
    above the template and among labels, unless the template has them, too.
    """
    target = ".".join((*template, "metadata.annotations"))
    levels = list(_metadata(document, template))
    meant = mapping(levels[-1][1], "annotations", f"{levels[-1][0]}.")
    found = []
    for place, metadata in levels:
        for what in ("annotation", "label"):
            for name in mapping(metadata, f"{what}s", f"{place}."):
                if name in _KNOWN and name not in meant:
                    raise InvalidInput(f"{what} {name} stands in {place}, where nothing reads it: move it to {target}")
                if (similar := resembled(str(name))) is not None:
                    found.append(f"{what} {name} has no effect: did you mean {similar} in {target}?")
    return found


def _metadata(document: Json, template: tuple[str, ...]) -> Iterator[tuple[str, Json]]:
    """Yield the metadata of the document and of each part on the way to the template, with its path."""
    place = ""
    yield "metadata", mapping(document, "metadata")
    for key in template:
        document = mapping(document, key, place)
        place += f"{key}."
        yield f"{place}metadata", mapping(document, "metadata", place)
