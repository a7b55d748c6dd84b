"""Environment variables for the containers of a pod: the connection to Redis and the pod's identity.

Variables are added in *groups*. A container that sets the last variable of a group itself gets none of that group. For
example, one with its own `KONDUCTOR_REDIS_URL` does not get Konductor's certificate authority for Redis.

A Job's *work* is the name that it shares with the Jobs that repeat it, its *attempts*. A *pool* is a Job with several
completions and no indexes. A pod's *run* is its annotation `konductor.io/run`, such as tonight's date. A parameter
`path`, such as `spec.containers.`, only says in error messages where a malformed field is.
"""

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote

from konductor_core.models.mutex import exact_ms
from konductor_core.pods.annotation_values import PLACEHOLDER
from konductor_core.pods.annotations import (
    CA_KEY,
    CONNECTION_DIRECTORY,
    CONNECTION_SECRET,
    MIN_REPLICAS_KEY,
    POOL,
    URL_KEY,
    WORK,
    Annotation,
)
from konductor_core.values.kube_objects import JOB_INDEX, JOB_NAME, JOB_UID, JobId, KubePod
from konductor_core.values.members import JOB_STAMP, JobStamp, PodRole
from konductor_core.values.participants import COPY, VARIABLES, participant_of
from konductor_core.values.process import INSTALLATION
from konductor_core.values.shapes import items, mapping, named, text

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence
    from datetime import datetime

    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.shapes import Json

__all__ = [
    "CONNECTION",
    "INJECTED_VARIABLES",
    "NO_JOB",
    "POD_VARIABLES",
    "PodJob",
    "environment",
    "job_of",
    "plain_identity",
    "role_in_hold",
    "with_missing",
    "work_annotations",
]


@dataclass(frozen=True, slots=True)
class PodJob:
    """What the injection of a pod needs to know of the Job that owns the pod."""

    completions: int | None = None
    """None if unknown. For a work queue, which has no `completions`, it is 1 with one pod, and 0 with several."""
    scheduled: datetime | str = "only pods of Jobs have a scheduled time"
    """The time for which the Job was scheduled, in its CronJob's time zone; or a text that says why it has none."""
    work: str = ""
    """The name that the Job shares with the Jobs that repeat it; empty if unknown."""
    is_unread: bool = False
    """True if the API did not answer."""
    created_ms: int = 0
    """When the first attempt of the Job was created."""
    rerun_ms: int = 0
    """When this Job was created if it is a later attempt; else 0."""
    parallelism: int = 1
    admitted_ms: int = 0
    """When the pod was admitted. For a pod without a Job, this takes the place of the Job's time in its stamp."""

    def stamp(self, uid: str) -> JobStamp:
        """Return the stamp of the Job with this UID, by which a mutex's `onConflict` tells which Job is newer."""
        time_ms = self.created_ms if isinstance(self.scheduled, str) else int(self.scheduled.timestamp()) * 1000
        return JobStamp(uid, max(0, time_ms), self.rerun_ms)


NO_JOB: Final = PodJob()
"""A pod without a Job."""


def _from_secret(name: str, key: str, *, optional: bool) -> dict[str, Any]:
    reference = {"name": CONNECTION_SECRET, "key": key}
    return {"name": name, "valueFrom": {"secretKeyRef": {**reference, "optional": True} if optional else reference}}


def _from_field(name: str, path: str) -> dict[str, Any]:
    return {"name": name, "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": path}}}


CONNECTION: Final = (
    {"name": "KONDUCTOR_CONNECTION_DIR", "value": CONNECTION_DIRECTORY},
    _from_secret("KONDUCTOR_REDIS_CA", CA_KEY, optional=True),
    _from_secret("KONDUCTOR_MIN_REPLICAS", MIN_REPLICAS_KEY, optional=True),
    _from_secret("KONDUCTOR_REDIS_URL", URL_KEY, optional=False),
)
"""The group of variables for the connection to Redis.

The URL is not optional: containers do not start before the Secret has it.
"""
_IDENTITY: Final = (
    _from_field("KONDUCTOR_POD_NAME", "metadata.name"),
    _from_field("KONDUCTOR_POD_NAMESPACE", "metadata.namespace"),
    _from_field("KONDUCTOR_POD_UID", "metadata.uid"),
    _from_field("KONDUCTOR_NODE_NAME", "spec.nodeName"),
)
"""The pod's identity. The prefix protects the app's variables, as `env` overrides those of `envFrom` and the image."""
_UNPREFIXED_IDENTITY: Final = tuple(
    {**variable, "name": variable["name"].removeprefix("KONDUCTOR_")} for variable in _IDENTITY
)
"""The variables of `_IDENTITY` without `KONDUCTOR_`, for apps."""
POD_VARIABLES: Final[tuple[str, ...]] = tuple(variable["name"] for variable in _UNPREFIXED_IDENTITY)


def job_of(metadata: Json) -> JobId:
    """Return the Job of the pod that has this metadata."""
    named(metadata, "ownerReferences", "metadata.")  # the API server validates a pod only after the webhook
    return KubePod({"metadata": metadata}).job


def work_annotations(metadata: Json, job: PodJob) -> dict[str, str]:
    """Return the annotations with the name under which barriers and wait groups count a pod.

    That is the name of its Job's work. A pod without a Job uses its own name, unless that is yet to be generated. If a
    Job's completions are unknown, all its pods share one ID. A barrier may then stay closed, but never opens early.
    """
    job_name, job_uid = job_of(metadata)
    if not job_uid:
        name = text(metadata, "name", "metadata.")
        return {WORK: name} if name else {}
    is_pool = job.completions not in {None, 1} and JOB_INDEX not in mapping(metadata, "annotations", "metadata.")
    return {WORK: job.work or job_name or job_uid, **({POOL: "true"} if is_pool else {})}


def role_in_hold(metadata: Json, requested: ParsedAnnotations, job: PodJob) -> PodRole:
    """Return a pod's role in its *hold*: a lock that, with `hold-until`, passes from pod to pod of a Job or pipeline.

    Redis uses the role to tell a pod that replaces another from one that works beside it. `step` names the work that
    the pod does. `metadata` must include the `work_annotations`.
    """
    annotations = mapping(metadata, "annotations", "metadata.")
    step = annotations.get(WORK, "")
    job_name, job_uid = job_of(metadata)
    if not job_uid:
        return PodRole(annotations.get(Annotation.ARRIVAL_ID, step).strip(), run=requested.run)
    parallelism = job.parallelism if POOL in annotations else 1
    return PodRole(step, job_name, annotations.get(JOB_INDEX, ""), parallelism, requested.run)


def environment(
    metadata: Json, requested: ParsedAnnotations, job: PodJob = NO_JOB, installation: str = ""
) -> list[tuple[dict[str, Any], ...]]:
    """Return the groups of variables for all containers of a pod. `metadata` must include the `work_annotations`."""
    groups = [(variable,) for variable in _IDENTITY]
    if installation:
        groups.append(({"name": INSTALLATION, "value": installation},))
    if requested.holder is not None:
        groups.append(({"name": "KONDUCTOR_HOLDER", "value": PLACEHOLDER.sub(r"$(KONDUCTOR_\1)", requested.holder)},))
    if requested.run:
        groups.append((_from_field("KONDUCTOR_RUN", f"metadata.annotations['{Annotation.RUN}']"),))
    if stamp := _stamp(metadata, requested, job):
        groups.append(({"name": JOB_STAMP, "value": str(stamp)},))
    return [*groups, _participant_variables(metadata)]


def _stamp(metadata: Json, requested: ParsedAnnotations, job: PodJob) -> JobStamp | None:
    """Return the stamp that tells a mutex how new the pod's Job or task is; None if the pod has neither.

    A *task* is the pods without a Job that share a run and an arrival ID. A mutex keeps the time of the task's first
    pod that asks for it.
    """
    if uid := job_of(metadata).uid:
        return job.stamp(uid)
    arrival_id = mapping(metadata, "annotations", "metadata.").get(Annotation.ARRIVAL_ID, "").strip()
    if not (requested.run and arrival_id and job.admitted_ms):
        return None
    parts = text(metadata, "namespace", "metadata."), requested.run, arrival_id
    return JobStamp("task/" + "/".join(quote(part, safe="") for part in parts), exact_ms(job.admitted_ms))


def plain_identity(
    container: Json, path: str, names: Collection[str] = POD_VARIABLES
) -> list[tuple[dict[str, Any], ...]]:
    """Return a group for each unprefixed variable in `names`, unless the container's `envFrom` may define it."""
    prefixes = tuple(text(source, "prefix", f"{path}envFrom.") for source in items(container, "envFrom", path))
    return [
        (variable,)
        for variable in _UNPREFIXED_IDENTITY
        if variable["name"] in names and not variable["name"].startswith(prefixes)
    ]


_FIELDS: Final = {
    "KONDUCTOR_POD_NAME": "metadata.name",
    "KONDUCTOR_POD_UID": "metadata.uid",
    "KONDUCTOR_JOB_UID": f"metadata.labels['{JOB_UID}']",
    "KONDUCTOR_JOB_NAME": f"metadata.labels['{JOB_NAME}']",
    "KONDUCTOR_JOB_INDEX": f"metadata.annotations['{JOB_INDEX}']",
    "KONDUCTOR_JOB_WORK": f"metadata.annotations['{WORK}']",
    "KONDUCTOR_ARRIVAL_ID": f"metadata.annotations['{Annotation.ARRIVAL_ID}']",
}
"""Variable → the field of the pod that it stands for. A pod's participant is built from these fields."""


def _participant_variables(metadata: Json) -> tuple[dict[str, Any], ...]:
    """Return the group of variables that name the pod's participant, which is what a barrier counts.

    Their values refer to fields of the pod, which the kubelet fills in, because a new pod has no UID yet.
    """
    annotations = mapping(metadata, "annotations", "metadata.")
    labels = mapping(metadata, "labels", "metadata.")
    job = job_of(metadata)
    is_indexed = bool(job.uid) and JOB_INDEX in annotations
    # The kubelet can fill in the Job's name and uid only from the pod's labels. Otherwise they are written as text.
    is_labelled = (labels.get(JOB_NAME, ""), labels.get(JOB_UID)) == job
    participant = participant_of(
        ("$(KONDUCTOR_POD_NAME)", "$(KONDUCTOR_POD_UID)"),
        ("$(KONDUCTOR_JOB_NAME)", "$(KONDUCTOR_JOB_UID)") if is_labelled else job,
        work="$(KONDUCTOR_JOB_WORK)" if WORK in annotations else "",
        index="$(KONDUCTOR_JOB_INDEX)" if is_indexed else "",
        is_pool=POOL in annotations,
        given="$(KONDUCTOR_ARRIVAL_ID)" if Annotation.ARRIVAL_ID in annotations else "",
    )
    variables = []
    if is_indexed:
        # The values of an indexed pod combine several fields, so the variables that they refer to must come first.
        name_parts = ("_JOB_",) if is_labelled else ("_JOB_INDEX", "_JOB_WORK")
        for name, source in _FIELDS.items():
            if any(part in name for part in name_parts):
                variables.append(_from_field(name, source))
    for field, name in VARIABLES.items():
        if value := getattr(participant, field):
            path = _FIELDS.get(value[2:-1])  # a value that is only `$(NAME)` is read directly from its field
            variables.append(_from_field(name, path) if path else {"name": name, "value": value})
    return tuple(variables)


INJECTED_VARIABLES: Final = frozenset({
    *(variable["name"] for variable in _IDENTITY), *_FIELDS, *VARIABLES.values(), INSTALLATION, JOB_STAMP, COPY,
    "KONDUCTOR_HOLDER", "KONDUCTOR_RUN", "KONDUCTOR_RUN_DIRECTORY",
})  # fmt: skip
"""The names with `KONDUCTOR_` of all variables that the webhook may give to a container without the connection."""

_HARMLESS_NAMES: Final = "|".join(sorted(INJECTED_VARIABLES - {"KONDUCTOR_RUN_DIRECTORY"}))
"""The directory is left out, because it has the files that only a sidecar writes."""
_READ_VARIABLE: Final = re.compile(rf"\b(?:{_HARMLESS_NAMES})\b(?!=)")
"""Matches the name of an injected variable, unless the variable is being set."""


def without_variable_reads(code: str) -> str:
    """Return a command or a value without `$KONDUCTOR_RUN` and the like. To read those is no sign of using Redis."""
    return _READ_VARIABLE.sub("", code) if "KONDUCTOR_" in code else code


def with_missing(container: Json, groups: Sequence[tuple[dict[str, Any], ...]], path: str) -> Json:
    """Return the container with the missing variables after its own.

    A container that sets the last variable of a group gets none of that group. Only the ID of the installation is
    replaced: a pod from a backup has that of another cluster.
    """
    given = named(container, "env", path)
    replacements = {group[0]["name"]: group[0] for group in groups if group[0]["name"] == INSTALLATION}
    own = [replacements.get(variable["name"], variable) for variable in given]
    names = {variable["name"] for variable in own}
    missing = [
        variable
        for group in groups
        if group[-1]["name"] not in names
        for variable in group
        if variable["name"] not in names
    ]
    return {**container, "env": [*own, *missing]} if missing or own != list(given) else container
