"""The command `record-started`, which writes WaitRecords for pods that have started without the controller.

That happens while an administrator bypasses Konductor. The revisions of such pods, such as their ReplicaSets, have no
record that they have started, so their next pods would wait for Jobs that may be gone.

Only this command writes such records. If the controller did so by itself, removing the scheduling gate of one pod would
let all pods of its revision skip their Jobs.
"""

from typing import TYPE_CHECKING

import click

from konductor_core.conditions.wait_for import is_remembered
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache
from konductor_core.controller.watches.access import configuration, connect
from konductor_core.errors import InvalidInput, NotFound
from konductor_core.kube_client import KubernetesClient, Scope
from konductor_core.models.gate import REPLICATED
from konductor_core.models.wait_record import KIND
from konductor_core.pods.annotations import SCHEDULING_GATE, Annotation
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.variables import Variables
from konductor_core.rules.schedules import cron_job_of, is_by_hand, scheduled_time
from konductor_core.rules.wait_for.records import record_key, record_spec
from konductor_core.rules.wait_for.revisions import Revision, revision_of, template_of
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeJob, KubeObject, KubePod
from konductor_core.values.shapes import Json, items

if TYPE_CHECKING:
    from collections.abc import AsyncIterator
    from datetime import datetime

    from konductor_core.controller.settings import ControllerSettings

__all__ = ["record_started", "run_command"]


async def run_command(settings: ControllerSettings, namespace: str) -> None:
    """Run `konductor-controller record-started`. Raises `KonductorError`."""
    async with connect(await configuration(settings.kubeconfig, settings.context)) as api:
        # A misspelled name would seem to need no record, and an empty name would list the pods of all namespaces.
        if namespace not in await api.list("Namespace", lambda body: KubeObject(body).name):
            raise NotFound(f"namespace {namespace!r} does not exist", hint="name the namespace that you have bypassed")
        async for line in record_started(api, namespace):
            click.echo(line)


async def record_started(api: KubernetesClient, namespace: str) -> AsyncIterator[str]:
    """Write the missing records of a namespace. Yield a line for each, and warnings. Raises `ApiError`."""
    # Record the revision of each started pod.
    records = WaitRecordCache(api)
    record_names, _ = await api.snapshot(Scope(KIND, namespace), lambda body: KubeObject(body).name)
    recorded_names = set(record_names)
    started_workload_uids = set()
    pods, _ = await api.snapshot(Scope("Pod", namespace), _started_pod)
    for pod in filter(None, pods):
        revision_and_time = await _read_revision(api, pod)
        if revision_and_time is None:
            continue
        revision, scheduled = revision_and_time
        started_workload_uids.add(revision.workload_uid)
        try:
            requested = _parse_annotations(pod, scheduled)
        except InvalidInput as error:
            yield f"warning: the webhook will refuse a replacement of pod/{pod.name}: {error.message}"
            continue
        key = record_key(revision, record_spec(requested.conditions, namespace, requested.run), is_complete=True)
        awaits_jobs = any(is_remembered(condition) for condition in requested.conditions)
        if awaits_jobs and key.name not in recorded_names:
            await records.write_complete(revision, requested.conditions, requested.run)
            recorded_names.add(key.name)
            yield f"{revision.ref.kind.lower()}/{revision.ref.name} recorded"

    # Warn of the workloads for which there is no started pod to record.
    for kind in REPLICATED:
        workloads, _ = await api.snapshot(Scope(kind, namespace), KubeObject)
        for workload in workloads:
            has_wait_for = Annotation.WAIT_FOR in template_of(kind, workload.body).annotations
            if has_wait_for and workload.uid not in started_workload_uids:
                yield (
                    f"warning: {kind.lower()}/{workload.name} has no started pod: "
                    "if it has changed during the bypass, start one pod and repeat this command"
                )


def _started_pod(body: Json) -> KubePod | None:
    """Return the metadata of a pod that has `wait-for` and no scheduling gate of Konductor. Otherwise return None."""
    pod = KubePod(body)
    is_gated = any(gate["name"] == SCHEDULING_GATE for gate in items(pod.spec, "schedulingGates", "spec."))
    if is_gated or Annotation.WAIT_FOR not in pod.annotations:
        return None
    return KubePod({"metadata": pod.metadata})


async def _read_revision(api: KubernetesClient, pod: KubePod) -> tuple[Revision, datetime | str] | None:
    """Return a pod's revision, and its scheduled time or the reason why it has none.

    Return None if the pod has no revision, or no further pod will be made from that revision.
    """
    reference = revision_of(pod)
    if reference is None:
        return None
    body = await api.get(reference.ref)
    if body is None:
        return None
    revision = Revision.of(reference.ref.kind, body)
    # The pod of a deleted workload must not count for a reinstalled workload of the same name.
    if reference.owner_uid not in {revision.uid, revision.workload_uid}:
        return None
    if reference.ref.kind != "Job":
        return revision, "it has no schedule"
    job = KubeJob(body)
    # A Job that has completed or failed makes no further pod.
    if job.outcome:
        return None
    cron_job = None
    if is_by_hand(job.metadata):
        cron_job = await api.get(ObjectRef("CronJob", job.namespace, cron_job_of(job.metadata)))
    return revision, scheduled_time(job.metadata, cron_job)


def _parse_annotations(pod: KubePod, scheduled: datetime | str) -> ParsedAnnotations:
    """Return what a replacement of the pod will wait for. Raises `InvalidInput`."""
    # The webhook normally replaces the variables in the annotations, but a pod that it has not seen still has them.
    return ParsedAnnotations.from_annotations(Variables(pod.labels, pod.annotations, scheduled).replaced())
