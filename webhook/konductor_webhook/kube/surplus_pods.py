"""Refuses the change after which one Job would bring more arrivals than its Barrier expects.

`konductor_core.check.surplus_pods` has the rule. The Job and the Barrier can be applied in any order, as Helm creates
custom resources last. So the review of each looks up the other. A failed lookup refuses nothing.
"""

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from konductor_core.check.documents import mapping_in
from konductor_core.check.surplus_pods import CountedPods
from konductor_core.errors import InvalidInput
from konductor_core.models import BarrierSpec
from konductor_core.pods.annotations import MIRROR_LABEL
from konductor_core.values.identity import GROUP, Kind, ObjectRef
from konductor_core.values.kube_objects import KubeJob
from konductor_webhook.admit import is_stored
from konductor_webhook.kube.cluster import ApiError
from konductor_webhook.kube.second_runs import is_users_new_job

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json
    from konductor_webhook.kube.cluster import Cluster
    from konductor_webhook.review import Request

__all__ = ["surplus_pods_refusal"]

log = logging.getLogger(__name__)

TIMEOUT_S: Final = 3.0
"""For all lookups of one review. The API server gives the review five seconds."""


async def surplus_pods_refusal(cluster: Cluster, request: Request) -> str:
    """Return the refusal of a valid Job, CronJob or new Barrier that adds the fault. Else return ""."""
    if not is_stored(request):
        return ""
    try:
        async with asyncio.timeout(TIMEOUT_S):
            if request.kind == ("batch", "CronJob") or is_users_new_job(request):
                return await _added_by_workload(cluster, request)
            if request.kind == (GROUP, Kind.BARRIER) and request.operation == "CREATE":
                return await _added_by_barrier(cluster, request)
    except (ApiError, InvalidInput, TimeoutError) as error:
        log.warning("%s; the pods at a barrier are not counted", str(error) or "no answer in time")
    return ""


async def _added_by_workload(cluster: Cluster, request: Request) -> str:
    _, kind = request.kind
    new, old = (CountedPods.read(kind, body, request.namespace) for body in (request.object, request.old))
    refs = sorted(new.barriers) if new != old else []
    for ref, barrier in zip(refs, await asyncio.gather(*(cluster.object(ref) for ref in refs)), strict=True):
        if barrier is None or barrier["metadata"].get("deletionTimestamp"):
            continue
        spec = BarrierSpec.from_dict(barrier.get("spec"))
        if new.fault(ref, spec) and not old.fault(ref, spec):
            return new.fault(ref, spec)
    return ""


async def _added_by_barrier(cluster: Cluster, request: Request) -> str:
    metadata = mapping_in(request.object, "metadata")
    spec = BarrierSpec.from_dict(request.object.get("spec"))
    # The controller creates a *mirror* for a barrier that exists in Redis already. A refusal would only hide that.
    if mapping_in(metadata, "labels").get(MIRROR_LABEL) == "true" or spec.cyclic or spec.quorum is not None:
        return ""
    ref = ObjectRef(Kind.BARRIER, request.namespace, str(metadata.get("name")))

    def fault_of(kind: str, body: Json) -> str:
        is_over = mapping_in(body, "metadata").get("deletionTimestamp") or (kind == "Job" and KubeJob(body).outcome)
        return "" if is_over else CountedPods.read(kind, body, ref.namespace).fault(ref, spec)

    # The selector spares the webhook the Jobs of earlier runs, which may be thousands.
    of_jobs, of_cron_jobs = await asyncio.gather(
        cluster.jobs_as(ref.namespace, lambda job: fault_of("Job", job), fields="status.successful=0"),
        cluster.cron_jobs(ref.namespace, lambda cron_job: fault_of("CronJob", cron_job)),
    )
    return next((fault for fault in (*of_jobs, *of_cron_jobs) if fault), "")
