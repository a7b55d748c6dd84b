"""Reads the documents of manifests into a `Pipeline`: workloads with the steps of their pods, and objects.

A *step* is one thing that a pod does with an object, such as a wait. Documents that the webhook would refuse count as
far as they can be read. A program whose steps are unknown is noted as *opaque*. A *run*, such as tonight's date, is the
default *key* of a keyed barrier, gate, wait group or Once.
"""

from dataclasses import replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from konductor_core.check.commands import PROGRAM, steps_of, unseen
from konductor_core.check.documents import Document, Json, annotations_of, items_in, list_in, mapping_in, whole_in
from konductor_core.check.lock_scope import default_acquire_for
from konductor_core.check.pipeline import Pipeline
from konductor_core.check.steps import PodStep, planned, release
from konductor_core.check.templates import REPLICATED, PodTemplate, job_labels, pod_counts, templates_in
from konductor_core.check.workloads import Workload
from konductor_core.conditions.evaluate import reference_of
from konductor_core.errors import InvalidInput
from konductor_core.models.manifests import Manifest
from konductor_core.pods.added_metadata import JOB_NAME_LABELS
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.due_jobs import CronJobSchedule
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import Plan, is_sidecar
from konductor_core.pods.typo_warnings import typo_warnings
from konductor_core.pods.variables import Variables, missing_values
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import GROUP, ObjectRef
from konductor_core.values.kube_objects import KubeObject, KubePod

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

__all__ = ["home_of", "hosts_of", "read_pipeline"]

_ANY_TIME: Final = datetime(2026, 1, 1, tzinfo=UTC)
"""Stands for the time for which a CronJob is scheduled."""


def hosts_of(documents: Sequence[Document]) -> set[str]:
    """Return the namespaces that documents share, or in which the annotations of their pods acquire."""
    templates = (template.body for document in documents for template in templates_in(document.body))
    acquiring = {str(annotations_of(body).get(Annotation.ACQUIRE_NAMESPACE, "")).strip() for body in templates}
    return (acquiring | {document.declares for document in documents if document.shared_with is not None}) - {""}


def home_of(documents: Sequence[Document], given: str | None = None) -> str | None:
    """Return the namespace of the documents that name none: the only one that the others name, else the `given` one.

    Shared namespaces without workloads do not count, unless they are given.
    """
    named = {document.namespace for document in documents} - {""}
    with_workloads = {document.namespace for document in documents if any(templates_in(document.body))}
    only_shared = hosts_of(documents) - with_workloads
    own = named - only_shared
    return own.pop() if len(own) == 1 and given not in named else given


def read_pipeline(documents: Iterable[Document], home: str | None = None) -> Pipeline:
    """Read documents. Those without a namespace are in `home`, by default in that of the others."""
    pipeline = Pipeline()
    documents = list(documents)
    home = home or home_of(documents)
    for document in documents:
        _add(pipeline, document, document.namespace or home or "default")
    pipeline.namespaces = {document.declares: document for document in documents if document.declares}

    # Keys and selectors can be resolved only now that all objects and Jobs are known.
    pipeline.workloads = [
        replace(
            workload,
            steps=tuple(_with_key(pipeline, step) for step in workload.steps),
            placed=bool(workload.document.namespace or home),
        )
        for workload in pipeline.workloads
    ]
    pipeline.workloads = [pipeline.selections.with_selected_jobs(workload) for workload in pipeline.workloads]

    # Note the steps that open objects, and the objects that commands create.
    for index, workload in enumerate(pipeline.workloads):
        for step_index, step in enumerate(workload.steps):
            if step.verb in {"arrive", "open"}:
                pipeline.sources[step.ref].append((index, step_index))
            elif step.verb == "define":
                pipeline.objects.setdefault(step.ref, None)

    # An object in a namespace of which the manifests have nothing is assumed to exist, with any spec.
    seen_namespaces = pipeline.known_namespaces
    uses = (step for workload in pipeline.workloads for step in workload.steps if step.verb in {"acquire", "arrive"})
    pipeline.unseen = {ref for step in uses for ref in step.objects if ref.namespace not in seen_namespaces}
    pipeline.objects |= dict.fromkeys(pipeline.unseen)
    _note_unjudged(pipeline)
    return pipeline


def _note_unjudged(pipeline: Pipeline) -> None:
    """Note the objects of `wait-for` that may exist in a cluster, although no manifest defines them."""
    known = pipeline.known | pipeline.services.keys()
    namespaces = {ref.namespace for ref in known}
    job_owners = {(ref.namespace, ref.name) for ref in known if ref.kind in {"CronJob", "JobSet"}}
    for ref in {ref for workload in pipeline.workloads for ref, _ in workload.conditions} - known:
        if ref.namespace not in namespaces:
            pipeline.unjudged[ref] = "these manifests have nothing of its namespace"
        elif ref.kind == "Pod" or _may_be_created(ref, job_owners):
            pipeline.unjudged[ref] = "no manifest defines it, but a workload may create it"


def _with_key(pipeline: Pipeline, step: PodStep) -> PodStep:
    """Return a step with its run as the key of keyed objects, and add each key to the pipeline as an object."""
    objects = {}
    for ref, permits in step.objects.items():
        spec = pipeline.objects.get(ref.parent)
        keyed_ref = ref.in_run(step.run, is_keyed=spec is not None and spec.keyed)
        if ref.parent in pipeline.objects:
            pipeline.objects.setdefault(keyed_ref, spec and spec.of_key(keyed_ref.key))
        if ref.parent in pipeline.documents:
            pipeline.documents.setdefault(keyed_ref, pipeline.documents[ref.parent])
        objects[keyed_ref] = permits
    return replace(step, objects=objects)


def _add(pipeline: Pipeline, document: Document, namespace: str) -> None:
    """Add the object, the Service or the workloads that a document defines."""
    body = document.body
    if str(body.get("apiVersion", "")).partition("/")[0] == GROUP:
        try:
            manifest = Manifest.from_dict(body)
        except InvalidInput:
            return
        ref = ObjectRef(manifest.kind, namespace, manifest.name)
        pipeline.objects[ref], pipeline.documents[ref] = manifest.spec, document
        pipeline.definitions.append((ref, document))
        pipeline.note_typos(document, manifest.spec.warnings(body.get("spec")))
        return
    metadata = mapping_in(body, "metadata")
    ref = ObjectRef(str(body.get("kind")), namespace, str(metadata.get("name") or metadata.get("generateName") or ""))
    pipeline.definitions.append((ref, document))
    group = str(body.get("apiVersion", "")).rpartition("/")[0]
    if (group, ref.kind) == ("", "Service"):
        pipeline.services[ref] = KubeObject(
            {"spec": {"selector": mapping_in(document.spec, "selector"), "type": document.spec.get("type")}}
        )
    elif "." in group and not group.endswith(".k8s.io"):  # a custom resource
        pipeline.operated.add(namespace)
    for template in templates_in(body):
        pipeline.workloads.append(_workload(pipeline, ref, replace(document, template=template.path), template))


def _plan(requested: ParsedAnnotations, template: Json) -> Plan:
    """Return the plan of a template's pods, with the `acquire-for` that the webhook gives them by default."""
    spec = mapping_in(template, "spec")
    init_containers = items_in(spec, "initContainers")
    plan = Plan.of(requested, init_containers)
    if requested.acquire_for or not init_containers:
        return plan
    metadata = {"labels": mapping_in(mapping_in(template, "metadata"), "labels")}
    pod = KubePod({"metadata": metadata, "spec": {"containers": items_in(spec, "containers")}})
    try:
        return Plan.of(replace(requested, acquire_for=default_acquire_for(plan, pod)), init_containers)
    except InvalidInput:  # the webhook refuses a malformed container, and says why
        return plan


def _workload(pipeline: Pipeline, ref: ObjectRef, document: Document, pod_template: PodTemplate) -> Workload:
    """Return the workload of one pod template, with the steps of its annotations and commands in their order."""
    template, maker = pod_template.body, pod_template.maker
    spec = mapping_in(template, "spec")
    requested = _parse_annotations(pipeline, ref, document, pod_template)
    plan = _plan(requested, template)
    endless = ref.kind in REPLICATED or spec.get("restartPolicy", "Always") == "Always"
    before_app, at_end = planned(
        plan, ref.namespace, lambda init: _commands(pipeline, [init], ref.namespace, are_init=True)
    )
    in_app = _commands(pipeline, items_in(spec, "containers"), ref.namespace)
    # Containers run side by side, so a wait in one does not delay an arrival in another. Put the blocking steps last.
    if len(items_in(spec, "containers")) > 1:
        in_app.sort(key=lambda step: step.blocks)
    if requested.releases_when_ready:
        # If the app itself waits or acquires, it may become ready only after that. Then this early release is not sure.
        before_app.append(release(requested, ref.namespace, is_unconditional=not any(step.blocks for step in in_app)))
    if requested.api:  # the app can use any object through the sidecar's API
        pipeline.note_opaque()
    steps = tuple(replace(step, run=requested.run) for step in (*before_app, *in_app, *at_end))
    pipeline.warn(document, PROGRAM, [step.reason for step in steps if step.verb == "warned"])
    deadlines_s = [whole_in(maker, "activeDeadlineSeconds", 0)]
    if requested.wait_mode != "schedule":  # the pod's own deadline counts only from when the pod is scheduled
        deadlines_s.append(whole_in(spec, "activeDeadlineSeconds", 0))
    return Workload(
        ref=ref,
        document=document,
        steps=steps,
        ready=len(before_app) if endless else len(steps),
        endless=endless,
        host=requested.acquire_namespace,
        run=requested.run,
        pod_spec=spec,
        requested=requested,
        labels=mapping_in(mapping_in(template, "metadata"), "labels"),
        job_labels=job_labels(ref.kind, document.body, template),
        annotations=annotations_of(template),
        cron_schedule=_cron_schedule(ref, document),
        deadline_ms=min((seconds * SECOND for seconds in deadlines_s if seconds), default=None),
        **pod_counts(ref.kind, pod_template),
    )


def _cron_schedule(ref: ObjectRef, document: Document) -> CronJobSchedule | None:
    try:
        return CronJobSchedule.of(document.body) if ref.kind == "CronJob" else None
    except InvalidInput:  # the webhook refuses a malformed CronJob, and says why
        return None


def _parse_annotations(
    pipeline: Pipeline, ref: ObjectRef, document: Document, template: PodTemplate
) -> ParsedAnnotations:
    """Parse the annotations of a template, with the values that their variables have in its pods."""
    metadata = mapping_in(template.body, "metadata")
    labels, annotations = mapping_in(metadata, "labels"), mapping_in(metadata, "annotations")
    names = dict.fromkeys(JOB_NAME_LABELS, ref.name)
    if "$(" in str(annotations.get(Annotation.ARRIVAL_ID)):  # it may differ from pod to pod; `*` stands for that
        annotations = {**annotations, Annotation.ARRIVAL_ID: "*"}
    wait_for = str(annotations.get(Annotation.WAIT_FOR, ""))
    try:
        plain = Variables({**names, **labels}, annotations, _ANY_TIME).replaced()
        requested = ParsedAnnotations.from_annotations(plain)
        if requested.inject:
            pipeline.note_typos(document, [text for _, text in typo_warnings(plain, annotations)])
    except InvalidInput:  # refused, or a value that only pods have
        pipeline.note_opaque(*map(str, annotations.values()))
        if wait_for:
            pipeline.has_unread_conditions = True
        # Warn only if the pods will have the values. If they lack one too, the webhook's review reports that.
        if wait_for and not missing_values(labels, annotations, ref.kind, template.maker):
            text = f"cannot judge what {ref.id} waits for: only its pods have the values of its variables"
            pipeline.warn(document, Annotation.WAIT_FOR, [text])
        return ParsedAnnotations()
    for condition in requested.conditions:
        if "$(scheduled" in wait_for and condition.name not in wait_for:
            pipeline.unjudged[reference_of(condition, ref.namespace)] = "its name depends on the scheduled time"
    return requested


def _commands(
    pipeline: Pipeline, containers: Sequence[Json], namespace: str, *, are_init: bool = False
) -> list[PodStep]:
    """Return the steps of the containers' commands, and note the programs whose steps are unknown."""
    steps: list[PodStep] = []
    for container in containers:
        words = [str(word) for field in ("command", "args") for word in list_in(container, field)]
        if are_init and is_sidecar(container):
            # A native sidecar runs beside the app, so its releases need not come before the app starts. Leave them out.
            steps += [step for step in steps_of(words, namespace, is_unconditional=False) if step.verb != "release"]
        else:
            steps += steps_of(words, namespace)
        # Without a `command`, the image's entrypoint runs, which is unknown here.
        if text := unseen(words if list_in(container, "command") else []):
            values = [str(variable.get("value", "")) for variable in items_in(container, "env")]
            pipeline.note_opaque(text, *values)
    return steps


def _may_be_created(job: ObjectRef, owners: Collection[tuple[str, str]]) -> bool:
    """Return whether `job` is named like a Job of a CronJob or JobSet: `nightly-29953290`, `train-workers-0`.

    `owners` has the namespace and the name of each CronJob and JobSet.
    """
    if job.kind != "Job" or not job.name[-1].isdigit():
        return False
    prefixes = (job.name[:position] for position, character in enumerate(job.name) if character == "-")
    return any((job.namespace, prefix) in owners for prefix in prefixes)
