"""Refuses a new Job that would pass a barrier, gate or wait group which an earlier run has left open.

`konductor_core.rules.arrivals.openers` has the rule. A *latch* is one of those three, and an *opener* a Job that has
helped to open it. The webhook has no access to Redis, so it reads the latch's status, which follows a reset only after
a moment. It therefore refuses only if the status stays open for `STATUS_LAG_S`.
"""

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.rules.arrivals.openers import (
    ExistingJob,
    Opener,
    awaited_latches,
    deleted_openers,
    earlier_run_refusal,
    openers_of,
)
from konductor_core.rules.schedules import FIRST_CREATED
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeJob
from konductor_core.values.shapes import mapping
from konductor_webhook.kube.cluster import ApiError

if TYPE_CHECKING:
    from konductor_webhook.kube.cluster import Cluster
    from konductor_webhook.review import Request

__all__ = ["is_users_new_job", "second_run_refusal"]

log = logging.getLogger(__name__)

TIMEOUT_S: Final = 4.0
"""For all lookups of one review. The API server gives the review five seconds."""
STATUS_LAG_S: Final = 2.5
STATUS_POLL_S: Final = 0.1
MAX_LOOKUPS_BY_NAME: Final = 10
"""With more openers, one list of the namespace's Jobs replaces the lookups."""


def is_users_new_job(request: Request) -> bool:
    """Return whether a request creates a Job that has no owner, such as a CronJob, and is no rerun."""
    if request.kind != ("batch", "Job") or request.operation != "CREATE":
        return False
    job = KubeJob(request.object)
    return not job.owners and FIRST_CREATED not in job.annotations


async def second_run_refusal(cluster: Cluster, request: Request) -> str:
    """Return the refusal of a valid workload, or "". A failed lookup refuses nothing."""
    try:
        if not is_users_new_job(request):
            return ""
        metadata = {"name": "", **mapping(request.object, "metadata"), "namespace": request.namespace, "uid": "new"}
        latches = awaited_latches(KubeJob({**request.object, "metadata": metadata}))
    except InvalidInput:
        return ""
    refusals = await asyncio.gather(*(_refusal_at(cluster, ref) for ref in latches))
    return next((refusal for refusal in refusals if refusal), "")


async def _refusal_at(cluster: Cluster, ref: ObjectRef) -> str:
    loop = asyncio.get_running_loop()
    settled_at = loop.time() + STATUS_LAG_S
    try:
        async with asyncio.timeout(TIMEOUT_S):
            openers = openers_of(ref, await cluster.object(ref))
            deleted = await _deleted(cluster, ref.namespace, openers)
            while deleted:
                is_settled = loop.time() >= settled_at
                present_openers = set(openers_of(ref, await cluster.object(ref)))
                deleted = [opener for opener in deleted if opener in present_openers]
                if deleted and is_settled:
                    return earlier_run_refusal(ref, deleted[0])
                await asyncio.sleep(STATUS_POLL_S if deleted else 0)
    except (ApiError, InvalidInput, TimeoutError) as error:
        log.warning("%s: %s; a Job is not checked for an earlier run", ref, str(error) or "no answer in time")
    return ""


async def _deleted(cluster: Cluster, namespace: str, openers: list[Opener]) -> list[Opener]:
    """Return the openers that no longer exist. If all have their names, the cost does not grow with the namespace."""
    names = {opener.name for opener in openers}
    if len(names) <= MAX_LOOKUPS_BY_NAME:
        bodies = await asyncio.gather(*(_named(cluster, "Job", namespace, name) for name in names))
        openers = deleted_openers(openers, filter(None, (ExistingJob.of(body) for body in bodies if body)))
    if openers:  # a Job with `arrival-id` is counted under another name than its own
        openers = deleted_openers(openers, filter(None, await cluster.jobs_as(namespace, ExistingJob.of)))
    # A pod without a Job is counted under its name. That of a StatefulSet may have been replaced since.
    suspects = openers[:MAX_LOOKUPS_BY_NAME]
    pods = await asyncio.gather(*(_named(cluster, "Pod", namespace, opener.name) for opener in suspects))
    return [opener for opener, pod in zip(suspects, pods, strict=True) if not (pod and opener.uids)]


async def _named(cluster: Cluster, kind: str, namespace: str, name: str) -> dict[str, object] | None:
    """Return the Job or pod with a name, or None. An arrival ID may be no name of Kubernetes at all."""
    is_name = all(character.isascii() and (character.isalnum() or character in "-.") for character in name)
    return await cluster.object(ObjectRef(kind, namespace, name)) if is_name and name.strip(".") else None
