"""Reads the manifests of a local run into `Documents`, and checks that they can run on this machine.

`_READERS` lists the kinds that run, and those whose content the pods use. Other kinds configure a cluster: they are
left out with a note, or refused if they have pods with annotations of Konductor. To *refuse* is to record a reason why
the manifests cannot run. All reasons are reported together.

A *body* is the parsed YAML of one document. For messages, its *place* is `file:line`, `where` is
`file:line: Kind name`, and a *path* names a field, such as `spec.template`.
"""

import base64
import binascii
import json
import re
import time
import uuid
import zoneinfo
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from koncli.commands.apply import read_texts
from koncli.local.fields import Fields, Refusals
from koncli.local.manifests.admission import Admission, as_pod_of, completions_of, in_run, inject_into
from koncli.local.manifests.checks import check_programs, check_sharing, check_sources
from koncli.local.manifests.namespaces import Namespaces, placed
from koncli.local.manifests.standins import StandIns
from koncli.local.pods.mounts import CLAIM, ELSEWHERE, HOST
from koncli.local.pods.podspec import PodSpec, read_pod
from koncli.local.pods.references import Sources
from koncli.local.pods.volumes import host_folder, written_paths
from koncli.local.workloads.jobs import JobSpec, read_job
from koncli.local.workloads.owners import pod_name
from koncli.local.workloads.replicas import TEMPLATE_HASH, ReplicaSpec, read_replicas, template_hash
from koncli.output.formats import message
from konductor_core.check.check import check
from konductor_core.check.documents import split_files
from konductor_core.check.pipeline import Pipeline
from konductor_core.check.reader import read_pipeline
from konductor_core.conditions.evaluate import reference_of
from konductor_core.errors import InvalidInput, did_you_mean, quoted
from konductor_core.models.manifests import Manifest, is_of_other_group
from konductor_core.pods.annotations import CONNECTION_SECRET, URL_KEY
from konductor_core.pods.dated_runs import DatedRun
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.cron import job_name
from konductor_core.values.guests import listed
from konductor_core.values.identity import GROUP, ObjectRef
from konductor_core.values.kube_objects import KubeJob, job_labels
from konductor_core.values.names import check_name
from konductor_webhook.injection.environment import NO_JOB, PodJob

if TYPE_CHECKING:
    from datetime import tzinfo


_CRON_JOB_FIELDS: Final = (
    "schedule", "timeZone", "startingDeadlineSeconds", "concurrencyPolicy", "suspend", "jobTemplate",
    "successfulJobsHistoryLimit", "failedJobsHistoryLimit",
)  # fmt: skip
_CONFIGURING_KINDS: Final = (
    "Binding", "ComponentStatus", "ControllerRevision", "Endpoints", "Event", "LimitRange", "Namespace", "Node",
    "PersistentVolume", "PodTemplate", "ResourceQuota", "Service", "ServiceAccount",
)  # fmt: skip
"""The kinds that are left out in the API groups of `_READERS`. Any further kind in those groups is a misspelling."""
_HOOKS: Final = {
    "helm.sh/hook": {"pre-install", "post-install", "pre-upgrade", "post-upgrade"},
    "argocd.argoproj.io/hook": {"PreSync", "Sync", "PostSync"},
}
"""The hook annotations of Helm and Argo CD, each with the phases that belong to a deployment. Objects for other phases,
such as tests and removals, are left out."""
_DATA_KEY: Final = re.compile(r"(?!\.\.?$)[-._a-zA-Z0-9]{1,253}")
"""A key of a ConfigMap or Secret, which becomes a file's name."""


@dataclass(slots=True)
class Documents:
    """The content of the manifests, in the order of the files.

    If the run has several namespaces, the names of ConfigMaps, Secrets and claims begin with theirs: `team-a/settings`.
    """

    stand_ins: StandIns = field(default_factory=StandIns)
    """What the command line supplies. Its Secrets and ConfigMaps take precedence over those of the manifests."""
    namespaces: Namespaces = field(default_factory=Namespaces)
    configs: dict[str, dict[str, bytes]] = field(default_factory=dict)
    secrets: dict[str, dict[str, bytes]] = field(default_factory=dict)
    refusals: Refusals = field(default_factory=Refusals)
    objects: list[Manifest] = field(default_factory=list)
    """The resources of Konductor's kinds, such as a Mutex."""
    jobs: list[JobSpec] = field(default_factory=list)
    replicas: list[ReplicaSpec] = field(default_factory=list)
    """The Deployments, StatefulSets and their like."""
    pods: list[tuple[str, PodSpec]] = field(default_factory=list)
    """The name and spec of each *bare* Pod: one without an owner."""
    claims: list[str] = field(default_factory=list)
    connection: dict[str, bytes] = field(default_factory=lambda: {URL_KEY: b""})
    """The content of the Secret with the connection to Redis. The runner fills it in once the server runs."""
    services: dict[tuple[str, str], Mapping[str, Any]] = field(default_factory=dict)
    """The body of each Service, by namespace and name."""
    skipped: dict[str, list[str]] = field(default_factory=dict)
    """Kind → names of the objects that are left out."""
    changed: set[ObjectRef] = field(default_factory=set)
    """The objects that the run changes: those of the manifests, and those that annotations and known commands use other
    than by waiting."""
    pipeline: Pipeline = field(default_factory=Pipeline)
    """The manifests as `koncli check` sees them: the workloads, and what their pods do with objects."""
    admission: Admission = field(init=False)
    _seen: dict[tuple[str, str, str], tuple[str, Mapping[str, Any]]] = field(default_factory=dict)
    """The place and body of each document that was added, by namespace, kind and name."""

    def __post_init__(self) -> None:
        self.admission = Admission(self.refusals)

    def sources(self, namespace: str) -> Sources:
        """Return the ConfigMaps and Secrets of a namespace, with those that every namespace has."""
        prefix = self.namespaces.prefix(namespace)
        configs = _without_prefix(self.configs, prefix)
        secrets = _without_prefix(self.secrets, prefix)
        # Kubernetes puts this ConfigMap into every namespace, so pods may use it without a manifest.
        authorities = {"kube-root-ca.crt": {"ca.crt": b""}}
        return Sources(
            {**authorities, **configs, **self.stand_ins.configs},
            {**secrets, **self.stand_ins.secrets, CONNECTION_SECRET: self.connection},
            prefix,
        )

    def pods_of(self, namespace: str) -> list[PodSpec]:
        """Return the `pod_specs` of one namespace."""
        return [pod for pod in self.pod_specs if pod.namespace == namespace]

    @property
    def pod_specs(self) -> list[PodSpec]:
        """The pods of all Jobs and Deployments, and the bare ones."""
        of_jobs = [job.pod for job in self.jobs]
        of_replicas = [workload.pod for workload in self.replicas]
        bare = [pod for _, pod in self.pods]
        return of_jobs + of_replicas + bare

    @property
    def objects_by_ref(self) -> dict[ObjectRef, Manifest]:
        """The `objects`, each under its reference."""
        return {
            ObjectRef(manifest.kind, manifest.namespace or self.namespaces.home, manifest.name): manifest
            for manifest in self.objects
        }

    @property
    def used_namespaces(self) -> list[str]:
        """The namespaces of the manifests, and those in which their pods are known to change objects.

        These include the namespace of a *guest*'s locks: a guest is a pod that acquires in another namespace than its
        own.
        """
        lock_namespaces = {pod.requested.acquire_namespace for pod in self.pod_specs if pod.is_guest}
        return list(
            dict.fromkeys((*self.namespaces.names, *sorted(lock_namespaces | {ref.namespace for ref in self.changed})))
        )

    @property
    def followed_namespaces(self) -> list[str]:
        """The `used_namespaces`, and those that the conditions of pods and Gates name."""
        conditions = [condition for pod in self.pod_specs for condition in pod.requested.conditions]
        for manifest in self.objects:
            conditions += getattr(manifest.spec, "conditions", ())
        named = {reference_of(condition, self.namespaces.names[0]).namespace for condition in conditions}
        return list(dict.fromkeys((*self.used_namespaces, *sorted(named))))

    @property
    def left_out(self) -> str:
        """The objects that are left out, by kind: `Service web, db; ServiceAccount etl`."""
        return "; ".join(f"{kind} {', '.join(names)}" for kind, names in self.skipped.items())

    def notes(self) -> list[str]:
        """Return notes about objects and fields that are left out, and about volumes that begin empty."""
        notes = [f"left out: {self.left_out}"] if self.skipped else []
        if self.refusals.ignored:
            notes.append(f"ignored: {', '.join(self.refusals.ignored)}")
        lock_namespaces = {pod.requested.acquire_namespace for pod in self.pod_specs if pod.is_guest}
        undeclared = sorted(lock_namespaces - self.namespaces.declared.keys())
        notes += [f"Namespace {name} is not among the manifests: it counts as shared" for name in undeclared]
        return notes + sorted(set(self._volume_notes()))

    def _volume_notes(self) -> Iterator[str]:
        """Yield a note for each volume whose content differs from that in a cluster. Notes may repeat."""
        written = written_paths(self.pod_specs)
        for pod in self.pod_specs:
            for volume in pod.volumes.values():
                if volume.kind == CLAIM:
                    name = self.namespaces.prefix(pod.namespace) + volume.source
                    if not volume.per_pod and name not in self.claims:
                        consequence = "it starts as an empty directory"
                        yield f"PersistentVolumeClaim {name} is not among the manifests: {consequence}"
                elif volume.kind == ELSEWHERE:
                    storage_type = volume.source.partition("-")[0]
                    yield f"volume {volume.name} ({storage_type}) starts as an empty directory"
                elif volume.kind == HOST:
                    yield _host_path_note(volume.source, is_written=volume.source in written)

    def add(self, body: Mapping[str, Any], place: str) -> None:
        """Add one document, or the reason why it cannot run to `refusals`."""
        kind = body.get("kind")
        name = _name(body)
        if not isinstance(kind, str):
            self.refusals.refuse(place, "a manifest needs a kind")
            return
        where = f"{place}: {kind} {name}" if isinstance(name, str) else f"{place}: {kind}"
        group = str(body.get("apiVersion", "")).rpartition("/")[0]
        namespace = self.namespaces.of(body)
        first_place, first_body = self._seen.setdefault((namespace, kind, str(name)), (place, body))
        if first_place != place:  # the object is defined twice, which is harmless only if the content is the same
            if first_body != body:
                self.refusals.refuse(where, f"stands in {first_place} already, with other content")
            return
        # `is_of_other_group` is true for a manifest of another product called Konductor. `_add_object` refuses it.
        # `placed` returns the body with its namespace filled in.
        if group == GROUP or is_of_other_group(body):
            self._add_object(placed(body, namespace), place, where)
        elif (why := _reason_to_refuse(group, kind, name, body)) is not None:
            self.refusals.refuse(where, why)
        elif not _is_used(body):
            if kind != "Namespace" or not self.namespaces.has_effect(str(name)):
                self.skipped.setdefault(kind, []).append(str(name))
            if (group, kind) == ("", "Service"):  # nothing runs for it, but a condition may wait for its endpoints
                self.services[namespace, str(name)] = body
        else:
            body = placed(body, namespace)
            if self.admission.allows(body, where):
                _READERS[group, kind](self, str(name), body, where)

    def _add_object(self, body: Mapping[str, Any], place: str, where: str) -> None:
        """Add a resource of one of Konductor's kinds, unless it is invalid or the webhook refuses it."""
        try:
            manifest = Manifest.from_dict(body)
        except InvalidInput as error:
            self.refusals.refuse(place, error.message)
        else:
            if self.admission.allows(body, where):
                self.objects.append(manifest)

    def add_cron_job(self, name: str, body: Mapping[str, Any], where: str) -> None:
        """Add the Job that the CronJob controller would create now."""
        spec = Fields(body, where, self.refusals).child("spec")
        spec.ignore(*_CRON_JOB_FIELDS, note=False)
        name_of_zone = spec.text("timeZone")
        if (zone := _zone(name_of_zone)) is None:
            spec.refuse("timeZone", f"{quoted(name_of_zone)} is not a time zone: write one like Europe/Berlin")
            return
        spec.done()
        minute = _present_minute(zone)
        scheduled = minute.isoformat().replace("+00:00", "Z")
        template = _mapping(_mapping(body, "spec"), "jobTemplate")
        metadata = _mapping(template, "metadata")
        annotations = {**_mapping(metadata, "annotations"), SCHEDULED: scheduled}
        job = placed({**template, "metadata": {**metadata, "annotations": annotations}}, self.namespaces.of(body))
        self.add_job(job_name(name, minute), job, where, "spec.jobTemplate", cron_job=name)

    def add_job(
        self,
        name: str,
        body: Mapping[str, Any],
        where: str,
        path: str = "",
        owner_labels: Mapping[str, str] | None = None,
        *,
        cron_job: str = "",
    ) -> None:
        """Add the Job at `path` of a document. Its owner adds `owner_labels` to its pods."""
        spec = _mapping(body, "spec")
        template_path = f"{path}.spec.template".removeprefix(".")
        if template := self._template(spec, where, template_path):
            uid = str(uuid.uuid4())
            stamp = _mapping(_mapping(body, "metadata"), "annotations").get(SCHEDULED)
            scheduled = _scheduled_time(stamp)

            def injected_template(index: int | None) -> Fields:
                """Return the pod of a completion index, with its labels and the webhook's containers."""
                pod = as_pod_of(template, {**job_labels(name, uid), **(owner_labels or {})}, index=index)
                pod_job = PodJob(completions_of(spec), scheduled, parallelism=KubeJob({"spec": spec}).parallelism)
                return self._inject(pod, body, where, template_path, pod_job)

            first_pod = injected_template(0 if spec.get("completionMode") == "Indexed" else None)
            job = read_job(Fields(body, where, self.refusals, path), first_pod, name, uid)
            annotations = _mapping(_mapping(template, "metadata"), "annotations")
            restart_policies = (job.pod.restart_policy,)
            labels = _mapping(_mapping(body, "metadata"), "labels") or job.pod.labels  # the API server's default
            self.jobs.append(
                replace(
                    job,
                    annotations=annotations,
                    labels=labels,
                    cron_job=cron_job,
                    scheduled=str(stamp or ""),
                    dated_run=DatedRun.of(job.pod.labels, annotations) if cron_job else None,
                    pod_at=lambda index: read_pod(injected_template(index), restart_policies),
                )
            )

    def add_job_set(self, name: str, body: Mapping[str, Any], where: str) -> None:
        """Add the Jobs of a JobSet. They start together."""
        spec = Fields(body, where, self.refusals).child("spec")
        labels = {"jobset.sigs.k8s.io/jobset-uid": str(uuid.uuid4())}
        for fields in spec.children("replicatedJobs"):
            job_group = fields.name()
            replicas = fields.whole("replicas")
            fields.ignore("dependsOn", "groupName")
            for number in range(1 if replicas is None else replicas):
                path = f"spec.replicatedJobs[{job_group}].template"
                job = placed(fields.mapping("template"), self.namespaces.of(body))
                self.add_job(f"{name}-{job_group}-{number}", job, where, path, labels)
            fields.done()

    def add_replicas(self, name: str, body: Mapping[str, Any], where: str) -> None:
        """Add a Deployment or another workload that keeps pods running."""
        if template := self._template(_mapping(body, "spec"), where, "spec.template"):
            kind = str(body["kind"])
            hashed = template_hash(template)
            pod = as_pod_of(template, {TEMPLATE_HASH: hashed} if kind == "Deployment" else {})
            injected = self._inject(pod, body, where, "spec.template")
            self.replicas.append(read_replicas(Fields(body, where, self.refusals), injected, kind, name, hashed))

    def add_pod(self, name: str, body: Mapping[str, Any], where: str) -> None:
        """Add a bare Pod."""
        self.pods.append((name, read_pod(self._inject(body, body, where), ("Always", "OnFailure", "Never"))))

    def add_claim(self, name: str, body: Mapping[str, Any], _where: str) -> None:
        """Add the name of a PersistentVolumeClaim; its directory is made at its first use."""
        self.claims.append(self._qualified_name(name, body))

    def add_config(self, name: str, body: Mapping[str, Any], where: str) -> None:
        """Add the content of a ConfigMap."""
        fields = Fields(body, where, self.refusals)
        self.configs[self._qualified_name(name, body)] = _text_data(fields, "data") | _binary_data(fields, "binaryData")
        fields.ignore("immutable", note=False)
        fields.metadata()

    def add_secret(self, name: str, body: Mapping[str, Any], where: str) -> None:
        """Add the content of a Secret."""
        fields = Fields(body, where, self.refusals)
        self.secrets[self._qualified_name(name, body)] = _binary_data(fields, "data") | _text_data(fields, "stringData")
        fields.ignore("immutable", "type", note=False)
        fields.metadata()

    def _qualified_name(self, name: str, body: Mapping[str, Any]) -> str:
        """Return the name of a ConfigMap, Secret or claim, behind the prefix of its namespace."""
        return self.namespaces.prefix(self.namespaces.of(body)) + name

    def _template(self, spec: Mapping[str, Any], where: str, path: str) -> Mapping[str, Any] | None:
        """Return the pod template of a workload's spec. If it is missing, refuse the workload and return None."""
        template = spec.get("template")
        if isinstance(template, Mapping):
            return template
        self.refusals.refuse(where, f"{path} is missing")
        return None

    def _inject(
        self, pod: Mapping[str, Any], owner: Mapping[str, Any], where: str, path: str = "", job: PodJob = NO_JOB
    ) -> Fields:
        """Return a pod, or the pod template at `path` of a document, with the webhook's containers.

        The pod is put into the namespace of the document `owner`. `job` describes its Job, if it has one. If the
        injection fails, the pod is refused, and returned without those containers.
        """
        namespace = self.namespaces.of(owner)
        pod = placed(pod, namespace)
        namespace_metadata = self.namespaces.metadata.get(namespace, {})
        try:
            pod = inject_into(in_run(pod, self.stand_ins.run), self.stand_ins.programs, job, namespace_metadata)
        except InvalidInput as error:
            self.refusals.refuse(f"{where}: {path}" if path else where, error.message)
        return Fields(pod, where, self.refusals, path)


_READERS: Final[Mapping[tuple[str, str], Callable[[Documents, str, Mapping[str, Any], str], None]]] = {
    ("batch", "Job"): Documents.add_job,
    ("batch", "CronJob"): Documents.add_cron_job,
    ("jobset.x-k8s.io", "JobSet"): Documents.add_job_set,
    **{("apps", kind): Documents.add_replicas for kind in ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet")},
    ("", "ReplicationController"): Documents.add_replicas,
    ("", "Pod"): Documents.add_pod,
    ("", "PersistentVolumeClaim"): Documents.add_claim,
    ("", "ConfigMap"): Documents.add_config,
    ("", "Secret"): Documents.add_secret,
}
"""For each API group and kind, the method that takes (name, body, where). Kubernetes' own kinds are of version v1."""

_GROUP_OF_KIND: Final = {kind: group for group, kind in _READERS}


def read_documents(
    paths: list[Path], stand_ins: StandIns | None = None, flag: str | None = None, default: str = "default"
) -> Documents:
    """Read all manifests of files and folders, without subfolders. Raises `InvalidInput` if one cannot run.

    A manifest without a namespace is in the only namespace that the others name. If there is no such namespace, it is
    in `flag`, the value of `-n`, or else in `default`. A namespace that shares its locks and has no workloads does not
    count, but `flag` may choose it.
    """
    parts = split_files(read_texts(map(str, paths)))
    namespaces = Namespaces.read([part for part in parts if part.declares or _is_used(part.body)], flag, default)
    documents = Documents(stand_ins or StandIns(), namespaces)
    for part in parts:
        line = part.line_of("apiVersion") if is_of_other_group(part.body) else part.line
        documents.add(part.body, f"{part.source}:{line}")
    for warning in documents.admission.warnings:
        message(f"Warning: {warning}")
    _check(documents, paths)

    # Print the findings of `koncli check`, and note the objects that the run will change.
    documents.pipeline = pipeline = read_pipeline(parts, namespaces.home)
    for finding in check(pipeline).findings:
        message(str(finding))
    changing_steps = (step for workload in pipeline.workloads for step in workload.steps if step.verb != "wait")
    changed_refs = {ref.parent for step in changing_steps for ref in step.objects}
    # `listed` returns only valid names, so this drops the objects of a command with `-n $VARIABLE`.
    documents.changed = {ref for ref in changed_refs if ref.namespace in listed(ref.namespace)}
    documents.changed |= set(documents.objects_by_ref)
    return documents


def _check(documents: Documents, paths: list[Path]) -> None:
    """Check the manifests as a whole. Raise `InvalidInput` if anything was refused, or if there is nothing to run."""
    programs = documents.stand_ins.programs
    check_sharing(documents.pod_specs, documents.namespaces.declared, documents.objects_by_ref, documents.refusals)
    for namespace in documents.namespaces.names:
        pods = documents.pods_of(namespace)
        sources = documents.sources(namespace)
        check_sources(pods, sources, documents.refusals)
        check_programs(pods, sources, programs.path, documents.refusals)
    if documents.pod_specs:
        programs.check([container.name for pod in documents.pod_specs for container in pod.containers])
    documents.refusals.raise_if_any()
    if not documents.pod_specs:
        content = f"only {documents.left_out}" if documents.skipped else "no Job, Deployment or Pod"
        raise InvalidInput(f"nothing to run in {', '.join(map(str, paths))}: there is {content}")


def _host_path_note(path: str, *, is_written: bool) -> str:
    """Return the note that tells the user what pods find in a `hostPath` volume. `is_written` if a pod may write it."""
    if is_written and host_folder(path):  # a directory of the run replaces it
        return f"hostPath {path} starts as an empty directory: pods do not write to this machine"
    if Path(path).exists():
        return f"hostPath {path} is read from this machine"
    return f"hostPath {path} is left out: this machine does not have it"


def _without_prefix(contents: Mapping[str, dict[str, bytes]], prefix: str) -> dict[str, dict[str, bytes]]:
    """Return the ConfigMaps or Secrets whose names begin with a namespace's prefix, under their plain names."""
    return {name.removeprefix(prefix): keys for name, keys in contents.items() if name.startswith(prefix)}


def _is_used(body: Mapping[str, Any]) -> bool:
    """Return whether a document is an object of Konductor, runs here, or has content that pods use."""
    group = str(body.get("apiVersion", "")).rpartition("/")[0]
    return group == GROUP or ((group, str(body.get("kind"))) in _READERS and not _is_for_later(body))


def _reason_to_refuse(group: str, kind: str, name: object, body: Mapping[str, Any]) -> str | None:
    """Return the reason why a document cannot run here; None if it runs or is left out."""
    version = body.get("apiVersion")
    right_group = _GROUP_OF_KIND.get(kind)
    # A group with a dot may be that of a custom resource, which can have a kind of the same name.
    if right_group is not None and "." not in group:
        right_version = f"{right_group}/v1".removeprefix("/")
        if version != right_version:
            return f"apiVersion {quoted(version)} is unknown for a {kind}: write {right_version}"
    if (group, kind) not in _READERS:
        if group in _GROUP_OF_KIND.values() and kind not in _CONFIGURING_KINDS:
            similar_kind = did_you_mean(kind, (*_GROUP_OF_KIND, *_CONFIGURING_KINDS))
            return f"{quoted(version)} has no kind {kind}" + (f": did you mean {similar_kind}?" if similar_kind else "")
        # Another kind is left out, unless it seems to have pods with annotations of Konductor.
        text = json.dumps(body, default=str)
        if f'"{GROUP}/' in text and '"containers"' in text:
            return f"{kind} can't run here, and its pods take part: write them as Jobs, Deployments or Pods"
        return None
    if not isinstance(name, str):
        return "a manifest needs metadata.name" if name is None else f"metadata.name {quoted(name)} needs quotes"
    try:
        check_name(name, "metadata.name")
    except InvalidInput as error:
        return error.message
    return None


def _zone(name: str) -> tzinfo | None:
    """Return a time zone by name, None if there is no such zone. Without a database of zones, all are UTC."""
    if not name or not zoneinfo.available_timezones():
        return UTC
    try:
        return zoneinfo.ZoneInfo(name)
    except zoneinfo.ZoneInfoNotFoundError, ValueError, OSError:
        return None


def _scheduled_time(stamp: object) -> datetime | str:
    """Return the time in a Job's annotation `SCHEDULED`, or as a string the reason why it is invalid.

    Without the annotation, return the present minute.
    """
    try:
        return _present_minute(UTC) if stamp is None else datetime.fromisoformat(str(stamp))
    except ValueError:
        return f"the annotation {SCHEDULED} {quoted(stamp)} is no time like 2026-12-17T23:30:00+01:00"


def _present_minute(zone: tzinfo) -> datetime:
    return datetime.fromtimestamp(time.time() // 60 * 60, zone)  # noqa: TID251 - schedules follow the wall clock


def _is_for_later(body: Mapping[str, Any]) -> bool:
    """Return whether an object belongs to a hook that does not run when its manifests are applied."""
    annotations = _mapping(_mapping(body, "metadata"), "annotations")
    return any(
        name in annotations and deploying_phases.isdisjoint(re.split(r"[,\s]+", str(annotations[name])))
        for name, deploying_phases in _HOOKS.items()
    )


def _name(body: Mapping[str, Any]) -> object:
    """Return the document's name, generated as by the API server if it has only a generateName."""
    metadata = _mapping(body, "metadata")
    name, prefix = metadata.get("name"), metadata.get("generateName")
    return pod_name(prefix.removesuffix("-")) if name is None and isinstance(prefix, str) else name


def _mapping(body: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    """Return the mapping under `key`, or an empty one if the field is absent or of another type."""
    value = body.get(key)
    return value if isinstance(value, Mapping) else {}


def _valid_pairs(fields: Fields, name: str) -> Iterator[tuple[str, str]]:
    """Yield the keys and values in the field `name` of a ConfigMap or Secret. Refuse invalid keys."""
    for key, text in fields.pairs(name).items():
        if _DATA_KEY.fullmatch(key):
            yield key, text
        else:
            fields.refuse(f"{name}[{key}]", "a key has letters, digits, '-', '_' and '.' only")


def _text_data(fields: Fields, name: str) -> dict[str, bytes]:
    return {key: text.encode() for key, text in _valid_pairs(fields, name)}


def _binary_data(fields: Fields, name: str) -> dict[str, bytes]:
    decoded = {}
    for key, text in _valid_pairs(fields, name):
        try:
            decoded[key] = base64.b64decode("".join(text.split()), validate=True)
        except binascii.Error:
            fields.refuse(f"{name}[{key}]", "is not base64")
    return decoded
