"""Warns of annotations that are valid, but probably not what the user meant. Does no I/O.

An example is `wait-for: service/db:5432`, which waits for 5432 endpoints and not for a port.

A *run* names one execution of a pipeline or one release. A pod with the annotation `run` waits only for the Jobs, and
the keys of barriers and gates, of that same run.
"""

import re
from typing import TYPE_CHECKING, Final

from konductor_core.errors import quoted
from konductor_core.models.gate import WORKLOADS
from konductor_core.models.wait_conditions import StatusField, is_in_redis
from konductor_core.pods.annotation_values import AnnotationValues
from konductor_core.pods.annotations import ACQUIRES, ARRIVES, WAITS, Annotation
from konductor_core.pods.variables import need_schedule
from konductor_core.values.api_kinds import ApiKind
from konductor_core.values.identity import Kind
from konductor_core.values.references import Typo, amount_doubt, key_doubt, split_timeout

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from konductor_core.models.gate import Condition
    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.pods.variables import TemplateVariables

__all__ = ["forbid_warnings", "kind_doubt", "run_warnings", "typo_warnings"]

_TEXTS: Final = (Annotation.RUN, Annotation.ARRIVAL_ID)
_LOWEST_PORT: Final = 80
"""From this number on, the value of a Service's condition is more likely meant as a port."""


def typo_warnings(annotations: Mapping[str, str], written: Mapping[str, str]) -> list[tuple[Annotation, str]]:
    """Return the warnings about a pod's valid annotations, each with its annotation.

    `annotations` have values in place of the variables that `written` has. A sure mistake has the class `Typo`.
    """
    # A run has no escapes. So the value of a variable is taken as it is, and is the way to write such a run on purpose.
    values = AnnotationValues({**annotations, **{name: written[name] for name in _TEXTS if name in written}})
    warnings = []
    for annotation in Annotation:
        if annotation not in values:
            continue
        own_warnings = [warning for warning in _warnings_about(annotation, values) if warning]
        warnings += [(annotation, type(warning)(f"annotation {annotation}: {warning}")) for warning in own_warnings]
    return sorted(warnings)


def forbid_warnings(spec: Mapping[str, object], requested: ParsedAnnotations, written: Mapping[str, str]) -> list[str]:
    """Return a warning if the pods of a CronJob with `concurrencyPolicy: Forbid` wait for work of their own run.

    `spec` is the workload's, and `written` are its pods' annotations before their variables are replaced. A wait for a
    Service gets no warning, because it would hold back the later Jobs too.
    """
    waits_for_run = requested.waits or any(_can_depend_on_run(condition) for condition in requested.conditions)
    if spec.get("concurrencyPolicy") != "Forbid" or not waits_for_run or not need_schedule(written):
        return []
    text = (
        "with concurrencyPolicy: Forbid, Kubernetes skips all later runs while one Job waits, as after a failure of "
        f"the awaited work: leave it out, and keep the runs apart with {Annotation.ACQUIRE_MUTEX}"
    )
    return [text]


def run_warnings(app: ParsedAnnotations, variables: TemplateVariables) -> list[str]:
    """Return a warning if the `run` of an app has no effect on what the app waits for.

    The caller passes the pod of a Deployment or the like. If that only has `wait-for: deployment/api`, the user may
    expect it to wait for the `api` of the same release. But workloads have no run, so the former release meets the
    condition.
    """
    if not app.run or app.waits or any(_can_depend_on_run(condition) for condition in app.conditions):
        return []
    for condition in filter(_is_workload, app.conditions):
        # A variable can make the condition differ from release to release, so look at the text as it was written.
        if "$(" not in variables.restored(f"{condition}={condition.wanted}"):
            text = (
                f"{Annotation.RUN} does not apply to {condition}, so the last release can meet that condition: if "
                "this release must come first, also wait for a Job of the same run"
            )
            return [text]
    return []


def _can_depend_on_run(condition: Condition) -> bool:
    """Return whether a condition names Jobs, a key, or a barrier, gate or the like, which may have a key per run."""
    if is_in_redis(condition):
        return bool(condition.key) or Kind(condition.type).opens
    return condition.type == "Job"


def _is_workload(condition: Condition) -> bool:
    """Return whether a condition names a workload of Kubernetes, or a Rollout of Argo."""
    kind = ApiKind.parse(condition.type.lower())
    return condition.type in WORKLOADS or (kind.group == "argoproj.io" and kind.name in {"rollout", "rollouts", "ro"})


def kind_doubt(condition: Condition) -> str:
    """Return a warning if a condition waits for a status condition of a kind that has none. Else ""."""
    instead = ApiKind.parse(condition.type).instead_of_waiting
    if not instead or isinstance(condition, StatusField):
        return ""
    return f"{condition} never becomes {condition.wanted}: {instead}"


def _warnings_about(annotation: Annotation, values: AnnotationValues) -> Iterator[str]:
    """Yield the warnings about one annotation, among empty texts for the entries that are fine.

    An entry is `name/key:timeout` for a wait, and `name/key=amount` for a lock. `key_doubt` and `amount_doubt` return a
    warning if the key or the `=` is probably not read as the user meant it.
    """
    if annotation in WAITS.values():
        yield from (key_doubt(split_timeout(entry)[0]) for entry in values.words(annotation))
    elif annotation is Annotation.WAIT_FOR:
        yield from map(_address_warning, values.conditions(annotation))
        yield from map(kind_doubt, values.conditions(annotation))
    elif annotation in ARRIVES.values():
        yield from map(key_doubt, values.words(annotation))
    elif annotation in ACQUIRES.values():
        kind = next(kind for kind, acquiring in ACQUIRES.items() if acquiring == annotation)
        yield from (amount_doubt(kind, entry) for entry in values.words(annotation))
    elif annotation in _TEXTS and re.search(r"\$[{A-Z]|\{\{", values[annotation]):
        # It looks like a variable of a shell or of a template, such as `${RUN}`, `$RUN` or `{{ run }}`.
        yield Typo(
            f"{quoted(values[annotation])} has a variable that nothing has replaced, so it is the same text for all "
            "pods: have your tool replace it, or write $(label:NAME); if the text is meant, put it into an annotation "
            "of your own, and write $(annotation:NAME)"
        )


def _address_warning(condition: Condition) -> str:
    """Return a warning if a Service is written as its clients' address, such as `db.data.svc` or `db:5432`."""
    if condition.type != "Service":
        return ""
    name, *domain = condition.name.split(".")
    if domain:
        return f"no Service has a dot in its name: for {condition.name}, write {domain[0]}/service/{name}"
    if (condition.value or 0) >= _LOWEST_PORT:
        return f"{condition}:{condition.value} needs {condition.value} ready endpoints; leave out a port"
    return ""
