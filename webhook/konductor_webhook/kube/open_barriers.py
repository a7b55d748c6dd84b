"""Warns if an earlier run has left a barrier open that a new Job or a CronJob uses.

A barrier stays open until it is reset. If a pipeline is applied again, its second stage would start before the first
has run. A *run* is one execution of the pipeline. A *keyed* barrier has a copy for each *key*, such as the run's name.
"""

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.models import BarrierSpec
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.earlier_runs import BarrierUse, barrier_uses, earlier_run_warning
from konductor_core.rules.arrivals.jobs import pod_of
from konductor_core.rules.arrivals.openers import openers_of
from konductor_core.rules.schedules import cron_job_of, is_by_hand
from konductor_core.values.kube_objects import KubeJob
from konductor_core.values.shapes import items, mapping
from konductor_webhook.kube.cluster import ApiError
from konductor_webhook.kube.second_runs import is_users_new_job
from konductor_webhook.validation.templates import TEMPLATES, is_known

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json
    from konductor_webhook.kube.cluster import Cluster
    from konductor_webhook.review import Request

__all__ = ["open_barrier_warnings"]

log = logging.getLogger(__name__)

LOOKED_UP: Final = 5
"""The most barriers that are looked up for one Job."""
TIMEOUT: Final = 1.0
"""Seconds for the lookups. A warning must not make the review of a Job time out."""


async def open_barrier_warnings(cluster: Cluster, request: Request) -> list[str]:
    """Return the warnings for a valid workload. If a lookup fails, return none: the controller also writes an Event."""
    try:
        job = _new_job(request)
        if job is None:
            return []
        async with asyncio.timeout(TIMEOUT):
            return await _warnings(cluster, job, request)
    except (ApiError, InvalidInput, TimeoutError) as error:
        log.debug("a Job was not checked for open barriers: %r", error)
        return []


def _new_job(request: Request) -> KubeJob | None:
    """Return the Job that a user creates, or one that a new or changed CronJob would create; else None."""
    metadata = {"name": "", **mapping(request.object, "metadata"), "namespace": request.namespace, "uid": "new"}
    if request.kind == ("batch", "Job") and request.operation == "CREATE":
        is_scheduled = cron_job_of(metadata) and not is_by_hand(metadata)  # no user would see its warning
        return None if is_scheduled else KubeJob({**request.object, "metadata": metadata})
    if request.kind == ("batch", "CronJob") and not is_known(TEMPLATES[request.kind], request.object, request.old):
        metadata["ownerReferences"] = [{"kind": "CronJob", "name": metadata["name"]}]
        return KubeJob({**mapping(mapping(request.object, "spec"), "jobTemplate"), "metadata": metadata})
    return None


async def _warnings(cluster: Cluster, job: KubeJob, request: Request) -> list[str]:
    """Look up the Job's barriers concurrently, and return a warning for each that an earlier run has left open."""
    _, kind = request.kind
    is_cron_job = kind == "CronJob"
    cron_job: Json | None = None
    if is_cron_job:
        cron_job = request.object
    elif name := cron_job_of(job.metadata):
        cron_job = await cluster.cron_job(job.namespace, name)  # its time zone decides the run

    async def warning(use: BarrierUse) -> str:
        barrier = await cluster.object(use.ref.parent)  # the resource, whose name has no key
        if barrier is None:
            return ""
        spec = BarrierSpec.from_dict(barrier.get("spec"))
        status = mapping(barrier, "status")
        if spec.keyed and is_cron_job:
            return ""  # the keys of its future Jobs are not known
        if spec.keyed:
            status = next((key for key in items(status, "keys", "status.") if key.get("key") == use.ref.key), {})
        replaces_opener = any(opener.name == job.name for opener in openers_of(use.ref.parent, barrier))
        if replaces_opener and not use.is_hold and is_users_new_job(request):
            return ""  # `second_runs.py` refuses the Jobs that would wait there
        return earlier_run_warning(job, use, spec, status)

    # Make a pod as the Job would, to find the barriers that its annotations and commands use.
    pod = Attempt.read(pod_of(job, cron_job))
    uses = barrier_uses(pod)[:LOOKED_UP] if pod else []
    warnings = await asyncio.gather(*(warning(use) for use in uses))
    return [text for text in warnings if text]
